//! Follows each request from its arrival to its outcome (docs/design/queries.md#seeing-and-stopping-queries). Every request is counted
//! once, also if its future is dropped. That of a client is also listed while it runs, can be cancelled, and writes one log line.

mod metrics;

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use async_trait::async_trait;
use flamelake_api::roles::broadcast::{
    ClusterBroadcastHandler, decode_cluster_message_from_json, encode_cluster_message_as_json,
};
use flamelake_api::roles::{QueryDescription, QueryListRequest};
use flamelake_model::{ErrorCode, StatusError, TenantId, TenantLives};
use flamelake_runtime::clock::SharedClock;
use flamelake_wire::moment::format_rfc_3339;
use flamelake_wire::queries::ListedQuery;
use parking_lot::Mutex;
use prometheus::Registry;
use tokio::sync::Notify;

use self::metrics::QueryMetrics;
use crate::request::{ReadTotals, RequestState};

/// The outcome of a query that the limit `blocked_queries` has refused.
pub(crate) const BLOCKED: &str = "blocked";
/// The outcome of a query whose future was dropped, usually because its client has stopped waiting.
const ABANDONED: &str = "abandoned";

/// A query that took at least this long, including its time in the queue, stays in the list.
const SLOW_FROM: Duration = Duration::from_secs(1);
const SLOW_QUERIES_MAX: usize = 200;
/// A selector can have 256 KiB, and a query can have 10,000 tenants.
const TEXT_BYTES_MAX: usize = 2000;

/// The requests of one querier.
#[derive(Debug)]
pub struct QueryTracker {
    clock: SharedClock,
    metrics: QueryMetrics,
    lists: Mutex<Lists>,
}

/// The queries of clients. One lock covers both lists, so that a query which ends is always in one of them.
#[derive(Debug, Default)]
struct Lists {
    /// By id. The querier's queue limits their number.
    running: BTreeMap<String, Arc<ClientQuery>>,
    /// The oldest first.
    slow: VecDeque<(Arc<[TenantId]>, ListedQuery)>,
}

/// A query of a client that has not ended yet.
#[derive(Debug)]
struct ClientQuery {
    tenants: Arc<[TenantId]>,
    /// The fields that are known from the start.
    asked: ListedQuery,
    /// This time and `admitted` are on the monotonic clock.
    started: Duration,
    admitted: OnceLock<Duration>,
    read: Arc<Mutex<ReadTotals>>,
    cancel: Notify,
}

/// Records the outcome of a request when it is dropped.
pub(crate) struct TrackedQuery<'a> {
    tracker: &'a QueryTracker,
    method: &'static str,
    started: Duration,
    /// `None` for a request of the server itself.
    client: Option<Arc<ClientQuery>>,
    outcome: &'static str,
}

impl QueryTracker {
    pub(crate) fn new(clock: SharedClock, lives: TenantLives, registry: &Registry) -> Self {
        Self { clock, metrics: QueryMetrics::register(lives, registry), lists: Mutex::default() }
    }

    pub(crate) fn begin(
        &self,
        request: &RequestState,
        description: &QueryDescription,
        caller: &str,
    ) -> TrackedQuery<'_> {
        let started = self.clock.monotonic();
        let client = request.is_of_client().then(|| {
            let query = Arc::new(ClientQuery {
                tenants: Arc::clone(&request.tenants),
                asked: self.describe(&request.tenants, description, caller),
                started,
                admitted: OnceLock::new(),
                read: Arc::clone(&request.read),
                cancel: Notify::new(),
            });
            self.lists.lock().running.insert(query.asked.id.clone(), Arc::clone(&query));
            query
        });
        TrackedQuery { tracker: self, method: description.method, started, client, outcome: ABANDONED }
    }

    fn describe(&self, tenants: &[TenantId], description: &QueryDescription, caller: &str) -> ListedQuery {
        let (from_ms, until_ms) = description.covering_range().unzip();
        ListedQuery {
            id: format!("{:016x}", self.clock.random() as u64),
            tenant: shorten(&tenants.iter().map(TenantId::as_str).collect::<Vec<_>>().join("|")),
            caller: shorten(caller),
            method: description.method.to_owned(),
            selector: shorten(&description.selector()),
            from_ms,
            until_ms,
            started_at_ms: self.clock.unix_nanos() / 1_000_000,
            ..ListedQuery::default()
        }
    }

    fn finish(&self, query: &ClientQuery, outcome: &str, now: Duration) {
        let ended = ListedQuery { state: outcome.to_owned(), ..query.show(now) };
        // A request can pass the queue twice, and each pass has its own line.
        *query.read.lock() = ReadTotals::default();
        log(&ended);
        let mut lists = self.lists.lock();
        lists.running.remove(&ended.id);
        if now.saturating_sub(query.started) >= SLOW_FROM {
            if lists.slow.len() == SLOW_QUERIES_MAX {
                lists.slow.pop_front();
            }
            lists.slow.push_back((Arc::clone(&query.tenants), ended));
        }
    }

    fn list(&self, only_tenant: Option<&str>) -> Vec<ListedQuery> {
        let is_wanted =
            |tenants: &[TenantId]| only_tenant.is_none_or(|name| tenants.iter().any(|tenant| tenant.as_str() == name));
        let lists = self.lists.lock();
        let now = self.clock.monotonic();
        let running = lists.running.values().filter(|query| is_wanted(&query.tenants)).map(|query| query.show(now));
        let slow = lists.slow.iter().filter(|(tenants, _)| is_wanted(tenants)).map(|(_, query)| query.clone());
        running.chain(slow).collect()
    }

    /// Returns the query as it was before, or `None` if it is in neither list.
    fn cancel(&self, id: &str) -> Option<ListedQuery> {
        let lists = self.lists.lock();
        let Some(query) = lists.running.get(id) else {
            return lists.slow.iter().map(|(_, query)| query).find(|query| query.id == id).cloned();
        };
        query.cancel.notify_one();
        Some(query.show(self.clock.monotonic()))
    }

    /// Drops the slow queries of a tenant that was removed.
    pub(crate) fn forget(&self, tenant: &TenantId) {
        self.lists.lock().slow.retain(|(tenants, _)| !tenants.contains(tenant));
    }
}

#[async_trait]
impl ClusterBroadcastHandler for QueryTracker {
    async fn answer(&self, request: &[u8]) -> Result<Vec<u8>, StatusError> {
        let queries = match decode_cluster_message_from_json(request)? {
            QueryListRequest::List(tenant) => self.list(tenant.as_deref()),
            QueryListRequest::Cancel(id) => self.cancel(&id).into_iter().collect(),
        };
        Ok(encode_cluster_message_as_json(&queries))
    }
}

impl ClientQuery {
    fn show(&self, now: Duration) -> ListedQuery {
        let admitted = self.admitted.get().copied();
        let queue_end = admitted.unwrap_or(now);
        let read = *self.read.lock();
        ListedQuery {
            state: if admitted.is_some() { ListedQuery::RUNNING } else { ListedQuery::QUEUED }.to_owned(),
            queued_ms: queue_end.saturating_sub(self.started).as_millis() as u64,
            running_ms: now.saturating_sub(queue_end).as_millis() as u64,
            rows_read: read.rows,
            bytes_read: read.bytes,
            ..self.asked.clone()
        }
    }
}

impl TrackedQuery<'_> {
    /// Records that the request has left the queue.
    pub(crate) fn admit(&self) {
        if let Some(query) = &self.client {
            query.admitted.get_or_init(|| self.tracker.clock.monotonic());
        }
    }

    /// Completes when an operator cancels the request.
    pub(crate) async fn cancelled(&self) {
        match &self.client {
            Some(query) => query.cancel.notified().await,
            None => std::future::pending().await,
        }
    }

    pub(crate) fn end(mut self, outcome: &'static str) {
        self.outcome = outcome;
    }
}

impl Drop for TrackedQuery<'_> {
    fn drop(&mut self) {
        let outcome = if std::thread::panicking() { ErrorCode::Internal.name() } else { self.outcome };
        let now = self.tracker.clock.monotonic();
        let took = now.saturating_sub(self.started);
        match &self.client {
            Some(query) => {
                self.tracker.metrics.count_client_query(&query.tenants, self.method, outcome, took);
                self.tracker.finish(query, outcome, now);
            }
            None => self.tracker.metrics.count_own_query(self.method, outcome, took),
        }
    }
}

fn log(query: &ListedQuery) {
    // Log pipelines and `log.level` select these lines by the target, so it does not follow the module path.
    tracing::info!(
        target: "flamelake::queries",
        id = query.id,
        tenant = query.tenant,
        caller = query.caller,
        method = query.method,
        selector = query.selector,
        from = query.from_ms.map(format_rfc_3339),
        until = query.until_ms.map(format_rfc_3339),
        queued_ms = query.queued_ms,
        running_ms = query.running_ms,
        rows_read = query.rows_read,
        bytes_read = query.bytes_read,
        outcome = query.state,
        "a query has ended"
    );
}

fn shorten(text: &str) -> String {
    if text.len() <= TEXT_BYTES_MAX {
        return text.to_owned();
    }
    format!("{}…", &text[..text.floor_char_boundary(TEXT_BYTES_MAX)])
}

#[cfg(test)]
mod tests;
