//! Merges the partial answers of one query, and counts the growing result against the query's memory budget.

use flamelake_model::StatusError;
use flamelake_query_engine::PartialAnswerMerger;
use flamelake_query_model::query::{PartialAnswer, Query};
use flamelake_rpc::large_answers::run_blocking;
use flamelake_runtime::query_memory::{MemoryReservation, QueryMemoryAccount};

/// Partial answers that are waiting to be merged, with their reservations in the query's memory budget.
#[derive(Debug, Default)]
pub(crate) struct PartialAnswers {
    answers: Vec<PartialAnswer>,
    charges: Vec<MemoryReservation>,
}

impl PartialAnswers {
    pub(crate) async fn push(&mut self, answer: PartialAnswer, memory: &QueryMemoryAccount) {
        self.charges.push(memory.reserve(answer.result.memory_bytes()).await);
        self.answers.push(answer);
    }

    pub(crate) fn append(&mut self, other: Self) {
        self.answers.extend(other.answers);
        self.charges.extend(other.charges);
    }
}

/// The answer of a query, merged from the partial answers received so far.
#[derive(Debug)]
pub(crate) struct MergedAnswer {
    merger: PartialAnswerMerger,
    charge: MemoryReservation,
    is_complete: bool,
}

impl MergedAnswer {
    pub(crate) fn new(query: &Query, memory: &QueryMemoryAccount) -> Self {
        Self {
            merger: PartialAnswerMerger::new(query, flamelake_runtime::memory::memory_limit_bytes()),
            charge: memory.reserve_nothing(),
            is_complete: true,
        }
    }

    /// Records that an unreadable block was skipped, which makes the answer incomplete. `note` names the block and the reason.
    pub(crate) fn exclude(&mut self, note: String) {
        self.merger.record_unreadable_data(note);
        self.is_complete = false;
    }

    /// Whether the answer covers all blocks, that is, none was skipped because it is damaged or missing.
    pub(crate) fn is_complete(&self) -> bool {
        self.is_complete
    }

    /// Merges more partial answers into the total. Large trees and profiles take milliseconds, so they are merged on a blocking thread to
    /// keep the async runtime responsive.
    pub(crate) async fn add(mut self, parts: PartialAnswers) -> Result<Self, StatusError> {
        self.charge
            .resize_to_bytes(self.merger.memory_bytes() + self.merger.estimate_merge_memory_bytes(&parts.answers))
            .await;
        let is_quick = self.merger.is_quick_to_merge(&parts.answers);
        // Move the memory reservations into the closure, because it keeps running and using the memory even if the query is cancelled.
        let add = move || {
            let PartialAnswers { answers, charges: _charges } = parts;
            answers.into_iter().try_for_each(|part| self.merger.add(part)).map(|()| self)
        };
        let mut total = if is_quick { add()? } else { run_blocking(add).await?? };
        total.charge.resize_to_bytes(total.merger.memory_bytes()).await;
        Ok(total)
    }

    /// Returns the merged answer. It first reserves the memory that is needed to encode it for another process.
    pub(crate) async fn finish(mut self) -> Result<PartialAnswer, StatusError> {
        self.charge.resize_to_bytes(self.merger.estimate_send_memory_bytes()).await;
        self.merger.finish()
    }
}
