//! Asks once for many services (docs/design/findings.md#asking-once).
//!
//! The detectors of a batch of services run side by side, and each asks as if it were alone. Their queries wait here until every detector
//! waits. Those that differ only in their service then run as one *joint query*, and `split` gives each service its part of the answer.

mod split;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, HashMap};
use std::hash::{BuildHasher as _, RandomState};
use std::sync::Arc;

use flamelake_api::roles::QueryPriority;
use flamelake_model::query::{Kind, PartialResult, Query};
use flamelake_model::{ErrorCode, StatusError, TenantId};
use flamelake_runtime::query_memory::QueryMemoryAccount;
use futures::future::BoxFuture;
use futures::{StreamExt as _, stream};
use parking_lot::Mutex;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, oneshot};

use self::split::{Part, find_service, join_queries, split_result, to_common_form};
use crate::QueryApi;
use crate::request::Request;

/// At most this many detectors compute at once, and this many queries run. More would delay pushes and the tenant's own requests.
const AT_ONCE: usize = 2;

/// Runs the queries of one check of a tenant.
#[derive(Debug)]
pub(crate) struct JointQueries {
    api: QueryApi,
    tenant: TenantId,
    room: Mutex<WaitingRoom>,
    /// Signals that a detector has begun to wait, or has ended.
    has_changed: Notify,
    turns: Arc<Semaphore>,
    /// The answers that concern no single service, by the keys of their queries.
    of_tenant: Mutex<HashMap<u64, PartialResult>>,
    hasher: RandomState,
}

#[derive(Debug, Default)]
struct WaitingRoom {
    /// The number of detectors that have not ended.
    seats: usize,
    questions: Vec<Question>,
}

#[derive(Debug)]
struct Question {
    /// Questions with the same key can be asked together.
    key: u64,
    query: Query,
    reply: oneshot::Sender<Result<PartialResult, StatusError>>,
}

/// The place of one detector. The others wait for its next query until it is dropped.
#[derive(Debug)]
pub(crate) struct Seat {
    queries: Arc<JointQueries>,
    turn: Mutex<Option<OwnedSemaphorePermit>>,
}

impl JointQueries {
    pub(crate) fn new(api: &QueryApi, tenant: &TenantId) -> Arc<Self> {
        Arc::new(Self {
            api: api.clone(),
            tenant: tenant.clone(),
            room: Mutex::default(),
            has_changed: Notify::new(),
            turns: Arc::new(Semaphore::new(AT_ONCE)),
            of_tenant: Mutex::default(),
            hasher: RandomState::new(),
        })
    }

    pub(crate) fn add_seat(self: &Arc<Self>) -> Arc<Seat> {
        self.room.lock().seats += 1;
        Arc::new(Seat { queries: Arc::clone(self), turn: Mutex::default() })
    }

    /// Answers the questions of all seats, until the last one is dropped.
    pub(crate) async fn serve(&self) {
        while self.room.lock().seats > 0 {
            let groups = self.room.lock().take_due_groups();
            if groups.is_empty() {
                self.has_changed.notified().await;
            }
            let answers = Vec::from_iter(groups.into_iter().map(|group| self.answer(group)));
            stream::iter(answers).buffer_unordered(AT_ONCE).count().await;
        }
    }

    async fn answer(&self, mut group: Vec<Question>) {
        if group.len() > 1 && find_service(&group[0].query).is_some() {
            group = self.answer_jointly(group).await;
        }
        for Question { key, query, reply } in group {
            drop(reply.send(self.answer_alone(key, query).await));
        }
    }

    /// Returns the questions that must be asked alone, so that one service that is too large or damaged does not fail the others.
    async fn answer_jointly(&self, group: Vec<Question>) -> Vec<Question> {
        let queries = Vec::from_iter(group.iter().map(|question| &question.query));
        let Some(joint) = join_queries(&queries) else { return group };
        let parts = match self.run(joint, &QueryMemoryAccount::default()).await {
            Ok(result) => split_result(&queries, result),
            Err(error) if error.code == ErrorCode::Unavailable => vec![Part::Answer(Err(error)); group.len()],
            Err(_) => return group,
        };
        let mut alone = Vec::new();
        for (question, part) in group.into_iter().zip(parts) {
            match part {
                Part::Answer(answer) => drop(question.reply.send(answer)),
                Part::AskAgain => self.room.lock().questions.push(question),
                Part::AskAlone => alone.push(question),
            }
        }
        alone
    }

    async fn answer_alone(&self, key: u64, query: Query) -> Result<PartialResult, StatusError> {
        if let Some(known) = self.of_tenant.lock().get(&key) {
            return Ok(known.clone());
        }
        let is_of_tenant = find_service(&query).is_none();
        let result = self.run(query, &QueryMemoryAccount::default()).await?;
        if is_of_tenant {
            self.of_tenant.lock().insert(key, result.clone());
        }
        Ok(result)
    }

    /// Each query has a turn in the tenant's queue and a deadline of its own. It fails if its answer is incomplete.
    fn run(&self, query: Query, memory: &QueryMemoryAccount) -> BoxFuture<'_, Result<PartialResult, StatusError>> {
        let request = Request { memory: memory.clone(), ..self.api.begin_background_request(&self.tenant) };
        Box::pin(async move {
            let execute = self.api.execute_any_kind(&request, query);
            // An incident must be found within minutes, so the query does not wait for the querier to become idle.
            self.api.run_complete(&request, QueryPriority::Interactive, execute).await
        })
    }
}

impl WaitingRoom {
    /// Returns nothing while a detector computes.
    fn take_due_groups(&mut self) -> Vec<Vec<Question>> {
        if self.questions.len() < self.seats {
            return Vec::new();
        }
        // Each kind of measurement begins with its coverage. That waits, so that the services which need further queries catch up.
        let begins_kind = |question: &Question| matches!(question.query.kind, Kind::Coverage(_));
        let are_level = self.questions.iter().all(begins_kind);
        let mut groups = BTreeMap::<u64, Vec<Question>>::new();
        for question in self.questions.extract_if(.., |question| are_level || !begins_kind(question)) {
            groups.entry(question.key).or_default().push(question);
        }
        groups.into_values().collect()
    }
}

impl Seat {
    pub(crate) async fn ask(&self, query: Query, memory: &QueryMemoryAccount) -> Result<PartialResult, StatusError> {
        let queries = &*self.queries;
        // An attempt that was restarted for lack of memory keeps other such attempts waiting, so it must not wait for them.
        if memory.should_minimise_memory_use() {
            return queries.run(query, memory).await;
        }
        let (reply, answer) = oneshot::channel();
        let key = queries.hasher.hash_one((find_service(&query).is_some(), to_common_form(&query)));
        queries.room.lock().questions.push(Question { key, query, reply });
        drop(self.turn.lock().take());
        queries.has_changed.notify_one();
        let answer = answer.await;
        let turn = Arc::clone(&queries.turns).acquire_owned().await.ok();
        *self.turn.lock() = turn;
        answer
            .map_err(|_| StatusError::internal("internal error: a joint query was not answered; please report this"))?
    }
}

impl Drop for Seat {
    fn drop(&mut self) {
        self.queries.room.lock().seats -= 1;
        self.queries.has_changed.notify_one();
    }
}
