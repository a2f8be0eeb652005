//! Merges partial answers.

use flamelake_model::StatusError;
use flamelake_query_model::merge::QueryResultMerger;
use flamelake_query_model::query::{PartialAnswer, Query};
use flamelake_rpc::large_answers::run_blocking;
use flamelake_runtime::query_memory::{MemoryReservation, QueryMemoryAccount};

/// Merges partial answers into one answer over all their rows.
pub(crate) async fn merge(
    query: &Query,
    mut parts: Vec<PartialAnswer>,
    memory: &QueryMemoryAccount,
) -> Result<PartialAnswer, StatusError> {
    if parts.len() == 1 {
        return Ok(parts.remove(0));
    }
    let mut merger = QueryResultMerger::new(query, flamelake_runtime::memory::memory_limit_bytes());
    let is_quick = parts.is_empty() || merger.is_quick_to_merge(&parts);
    let held: usize = parts.iter().map(|part| part.result.memory_bytes()).sum();
    let charge = memory.reserve(held + merger.estimate_merge_memory_bytes(&parts)).await;
    let merge = move || {
        let _charge = charge;
        for part in parts {
            merger.add(part)?;
        }
        merger.finish()
    };
    if is_quick { merge() } else { run_blocking(merge).await? }
}

/// Runs the calls concurrently. Each result is charged to the memory budget while it waits for the others.
pub(crate) async fn gather<F: Future<Output = Result<PartialAnswer, StatusError>>>(
    calls: impl IntoIterator<Item = F>,
    memory: &QueryMemoryAccount,
) -> Result<Vec<PartialAnswer>, StatusError> {
    let charged =
        futures::future::try_join_all(calls.into_iter().map(|call| await_and_charge(call, memory)).collect::<Vec<_>>())
            .await?;
    Ok(charged.into_iter().map(|(part, _)| part).collect())
}

/// Awaits a call and charges the size of its result to the memory budget.
pub(crate) async fn await_and_charge(
    call: impl Future<Output = Result<PartialAnswer, StatusError>>,
    memory: &QueryMemoryAccount,
) -> Result<(PartialAnswer, MemoryReservation), StatusError> {
    let part = call.await?;
    let charge = memory.reserve(part.result.memory_bytes()).await;
    Ok((part, charge))
}
