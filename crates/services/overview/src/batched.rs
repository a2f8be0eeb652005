//! Asks once for many services (docs/design/findings.md#asking-once).
//!
//! The detectors of a batch of services run side by side, and each asks as if it were alone. Their queries wait until every detector
//! waits. Those that differ only in their service then run as one *batched query*, and `split` gives each service its part of the answer.

mod split;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, HashMap};
use std::hash::{BuildHasher as _, RandomState};
use std::sync::Arc;

use flamelake_model::{ErrorCode, StatusError};
use flamelake_query_frontend::QueryFrontend;
use flamelake_query_frontend::batcher::{BatcherHandle, PendingQuery, QueryBatcher};
use flamelake_query_frontend::request::BatchOwner;
use flamelake_query_model::query::{PartialResult, Query};
use flamelake_runtime::query_memory::QueryMemoryAccount;
use futures::{StreamExt as _, stream};
use parking_lot::Mutex;

use self::split::{Part, find_service, join_queries, split_result, to_common_form};

/// At most this many detectors compute at once, and this many queries run. More would delay pushes and the tenant's own requests.
const AT_ONCE: usize = 2;

/// Runs the queries of a check or a request, for the services of a single tenant.
#[derive(Debug)]
pub(crate) struct BatchedQueries {
    api: QueryFrontend,
    batcher: Arc<QueryBatcher<BatchOwner>>,
    /// The answers that concern no single service, by the keys of their queries.
    of_tenant: Mutex<HashMap<u64, PartialResult>>,
    hasher: RandomState,
}

impl BatchedQueries {
    pub(crate) fn new(api: &QueryFrontend, owner: BatchOwner) -> Self {
        Self {
            api: api.clone(),
            batcher: QueryBatcher::new(owner, AT_ONCE),
            of_tenant: Mutex::default(),
            hasher: RandomState::new(),
        }
    }

    pub(crate) fn add_handle(&self) -> Arc<BatcherHandle<BatchOwner>> {
        self.batcher.add_handle()
    }

    /// Answers the pending queries of all handles, until the last one is dropped.
    pub(crate) async fn serve(&self) {
        while let Some(batch) = self.batcher.wait_for_batch().await {
            let mut groups = BTreeMap::<u64, Vec<PendingQuery>>::new();
            for pending in batch {
                groups.entry(self.make_key(&pending.query)).or_default().push(pending);
            }
            let answers: Vec<_> = groups.into_iter().map(|(key, group)| self.answer(key, group)).collect();
            stream::iter(answers).buffer_unordered(AT_ONCE).count().await;
        }
    }

    /// Queries with the same key can be asked together.
    fn make_key(&self, query: &Query) -> u64 {
        self.hasher.hash_one((find_service(query).is_some(), to_common_form(query)))
    }

    async fn answer(&self, key: u64, mut group: Vec<PendingQuery>) {
        if group.len() > 1 && find_service(&group[0].query).is_some() {
            group = self.answer_jointly(group).await;
        }
        for PendingQuery { query, reply } in group {
            drop(reply.send(self.answer_alone(key, query).await));
        }
    }

    /// Returns the pending queries that must be asked alone, so that one service that is too large or damaged does not fail the others.
    async fn answer_jointly(&self, group: Vec<PendingQuery>) -> Vec<PendingQuery> {
        let queries: Vec<_> = group.iter().map(|pending| &pending.query).collect();
        let Some(batched) = join_queries(&queries) else { return group };
        let parts = match self.run(batched).await {
            Ok(result) => split_result(&queries, result),
            Err(error) if error.code == ErrorCode::Unavailable => vec![Part::Answer(Err(error)); group.len()],
            Err(_) => return group,
        };
        let mut alone = Vec::new();
        for (pending, part) in group.into_iter().zip(parts) {
            match part {
                Part::Answer(answer) => drop(pending.reply.send(answer)),
                Part::AskAgain => self.batcher.add_pending(pending),
                Part::AskAlone => alone.push(pending),
            }
        }
        alone
    }

    async fn answer_alone(&self, key: u64, query: Query) -> Result<PartialResult, StatusError> {
        if let Some(known) = self.of_tenant.lock().get(&key) {
            return Ok(known.clone());
        }
        let is_of_tenant = find_service(&query).is_none();
        let result = self.run(query).await?;
        if is_of_tenant {
            self.of_tenant.lock().insert(key, result.clone());
        }
        Ok(result)
    }

    async fn run(&self, query: Query) -> Result<PartialResult, StatusError> {
        self.api.execute_for_owner(self.batcher.owner(), query, &QueryMemoryAccount::default()).await
    }
}
