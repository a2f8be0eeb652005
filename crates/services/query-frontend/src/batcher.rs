//! Holds the queries of a batch of detectors until all of them wait, so that they can be asked together
//! (docs/design/findings.md#asking-once).

use std::sync::Arc;

use flamelake_model::StatusError;
use flamelake_query_model::query::{Kind, PartialResult, Query};
use parking_lot::Mutex;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, oneshot};

/// Collects the queries of the detectors of one batch, which run on behalf of an `Owner`.
#[derive(Debug)]
pub struct QueryBatcher<Owner> {
    owner: Owner,
    state: Mutex<BatcherState>,
    /// Signals that a detector has begun to wait, or has ended.
    has_changed: Notify,
    /// A detector needs a permit to compute.
    permits: Arc<Semaphore>,
}

#[derive(Debug, Default)]
struct BatcherState {
    /// The number of detectors that have not ended.
    handles: usize,
    batch: Vec<PendingQuery>,
}

/// A query that waits for its result.
#[derive(Debug)]
pub struct PendingQuery {
    /// The query.
    pub query: Query,
    /// Receives the result.
    pub reply: oneshot::Sender<Result<PartialResult, StatusError>>,
}

/// One detector's handle to the batcher. The others wait for its next query until it is dropped.
#[derive(Debug)]
pub struct BatcherHandle<Owner> {
    batcher: Arc<QueryBatcher<Owner>>,
    permit: Mutex<Option<OwnedSemaphorePermit>>,
}

impl<Owner> QueryBatcher<Owner> {
    /// Creates a room in which at most `permits` detectors compute at once.
    pub fn new(owner: Owner, permits: usize) -> Arc<Self> {
        let permits = Arc::new(Semaphore::new(permits));
        Arc::new(Self { owner, state: Mutex::default(), has_changed: Notify::new(), permits })
    }

    /// Returns on whose behalf the queries run.
    pub fn owner(&self) -> &Owner {
        &self.owner
    }

    /// Adds a detector.
    pub fn add_handle(self: &Arc<Self>) -> Arc<BatcherHandle<Owner>> {
        self.state.lock().handles += 1;
        Arc::new(BatcherHandle { batcher: Arc::clone(self), permit: Mutex::default() })
    }

    /// Adds a query to those that wait.
    pub fn add_pending(&self, pending: PendingQuery) {
        self.state.lock().batch.push(pending);
    }

    /// Waits until every detector waits. Returns nothing when all of them have ended.
    pub async fn wait_for_batch(&self) -> Option<Vec<PendingQuery>> {
        while self.state.lock().handles > 0 {
            let batch = self.state.lock().take_batch();
            if !batch.is_empty() {
                return Some(batch);
            }
            self.has_changed.notified().await;
        }
        None
    }
}

impl BatcherState {
    /// Returns nothing while a detector computes.
    fn take_batch(&mut self) -> Vec<PendingQuery> {
        if self.batch.len() < self.handles {
            return Vec::new();
        }
        // Each kind of measurement begins with its coverage. That waits, so that the services which need further queries catch up.
        let begins_kind = |pending: &PendingQuery| matches!(pending.query.kind, Kind::Coverage(_));
        let are_level = self.batch.iter().all(begins_kind);
        self.batch.extract_if(.., |pending| are_level || !begins_kind(pending)).collect()
    }
}

impl<Owner> BatcherHandle<Owner> {
    pub(crate) fn owner(&self) -> &Owner {
        self.batcher.owner()
    }

    /// The query.
    pub async fn ask(&self, query: Query) -> Result<PartialResult, StatusError> {
        let (reply, answer) = oneshot::channel();
        self.batcher.add_pending(PendingQuery { query, reply });
        drop(self.permit.lock().take());
        self.batcher.has_changed.notify_one();
        let answer = answer.await;
        let permit = Arc::clone(&self.batcher.permits).acquire_owned().await.ok();
        *self.permit.lock() = permit;
        answer.map_err(|_| {
            StatusError::internal("internal error: a batched query was not answered; please report this")
        })?
    }
}

impl<Owner> Drop for BatcherHandle<Owner> {
    fn drop(&mut self) {
        self.batcher.state.lock().handles -= 1;
        self.batcher.has_changed.notify_one();
    }
}
