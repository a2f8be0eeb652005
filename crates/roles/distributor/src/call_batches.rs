//! Sends the concurrent pushes of a tenant to an ingester in one call (docs/design/pushes.md#batches).
//!
//! A *lane* is a pair of an ingester and a tenant. A push is sent at once if its lane is idle. Otherwise it waits until the lane's previous
//! call is answered, but at most for [`WAIT_MAX`]. A batch is an ordinary append request, so the ingester does not know about batches.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::Arc;
use std::time::Duration;

use flamelake_api::roles::{AppendRequest, ClusterMemberClient, IngesterAppendApi, ProfileToAppend};
use flamelake_model::{StatusError, TenantId};
use flamelake_runtime::clock::SharedClock;
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tracing::{Instrument as _, Span};

/// How long a push may wait for other pushes. It is well below the 250 ms between two writes of a log in the bucket, so most pushes still
/// reach the same write.
const WAIT_MAX: Duration = Duration::from_millis(100);
/// A batch is sent as soon as it has this size.
const FULL_BYTES: usize = 512 << 10;
/// A push of this size gains little from a batch, and is sent alone. A batch thus stays below the 1 MiB from which a request counts as large.
const ALONE_BYTES: usize = 256 << 10;

type Outcome = Result<(), StatusError>;
/// The name of an ingester, and a tenant.
type Lane = (String, TenantId);

/// Collects pushes into batches. Clones share them.
#[derive(Clone)]
pub(crate) struct CallBatcher {
    clock: SharedClock,
    /// The next batch of each lane that is not idle. Each entry belongs to a task, which runs [`Self::run_lane`].
    waiting: Arc<Mutex<HashMap<Lane, Batch>>>,
}

#[derive(Default)]
struct Batch {
    pushes: Vec<WaitingPush>,
    bytes: usize,
}

struct WaitingPush {
    ingester: Arc<dyn IngesterAppendApi>,
    frames: Vec<ProfileToAppend>,
    span: Span,
    reply: oneshot::Sender<Vec<Outcome>>,
}

impl CallBatcher {
    pub(crate) fn new(clock: SharedClock) -> Self {
        Self { clock, waiting: Arc::default() }
    }

    /// Sends the frames to the ingester, and returns one outcome per frame. If the caller is cancelled while the frames wait, they are not
    /// sent.
    pub(crate) async fn append(
        &self,
        ingester: &ClusterMemberClient<dyn IngesterAppendApi>,
        tenant: &TenantId,
        frames: Vec<ProfileToAppend>,
    ) -> Vec<Outcome> {
        let bytes = frames.iter().map(|frame| frame.encoded.len()).sum();
        let span = Span::current();
        // A call can continue only one trace.
        if bytes >= ALONE_BYTES || flamelake_telemetry::ids_of_span_if_sampled(&span).is_some() {
            return call(&*ingester.api, tenant.clone(), frames).await;
        }
        let count = frames.len();
        let (reply, outcomes) = oneshot::channel();
        let push = WaitingPush { ingester: Arc::clone(&ingester.api), frames, span, reply };
        self.enqueue((ingester.name.clone(), tenant.clone()), push, bytes);
        let ended = || StatusError::unavailable("the call to the ingester ended without an answer: try again");
        outcomes.await.unwrap_or_else(|_| vec![Err(ended()); count])
    }

    fn enqueue(&self, lane: Lane, push: WaitingPush, bytes: usize) {
        match self.waiting.lock().entry(lane.clone()) {
            Entry::Vacant(idle) => {
                idle.insert(Batch::default());
                tokio::spawn(self.clone().run_lane(lane, push));
            }
            Entry::Occupied(mut busy) => {
                let batch = busy.get_mut();
                batch.pushes.push(push);
                batch.bytes += bytes;
                if batch.bytes >= FULL_BYTES {
                    tokio::spawn(send_batch(lane.1, std::mem::take(batch).pushes));
                }
            }
        }
    }

    /// Sends one batch after the other, until no push has arrived during a call.
    async fn run_lane(self, lane: Lane, first: WaitingPush) {
        let mut next = Some(vec![first]);
        while let Some(pushes) = next {
            // The call has a task of its own, because it goes on when the wait ends.
            let call = tokio::spawn(send_batch(lane.1.clone(), pushes));
            tokio::select! {
                biased;
                _ = call => {}
                () = self.clock.sleep(WAIT_MAX) => {}
            }
            next = self.take_batch_or_close(&lane);
        }
    }

    /// Takes the pushes that wait in the lane. An empty lane becomes idle.
    fn take_batch_or_close(&self, lane: &Lane) -> Option<Vec<WaitingPush>> {
        let mut waiting = self.waiting.lock();
        let batch = std::mem::take(waiting.get_mut(lane)?);
        if batch.pushes.is_empty() {
            waiting.remove(lane);
            return None;
        }
        Some(batch.pushes)
    }
}

/// Makes one call, and gives each push the outcomes of its own frames. The call is cancelled when all pushes are, because the memory of
/// their frames is then no longer reserved.
async fn send_batch(tenant: TenantId, mut pushes: Vec<WaitingPush>) {
    pushes.retain(|push| !push.reply.is_closed());
    // The newest push has the newest address of the ingester.
    let Some(newest) = pushes.last() else { return };
    let ingester = Arc::clone(&newest.ingester);
    let span = newest.span.clone();
    let mut frames = Vec::new();
    let mut replies = Vec::with_capacity(pushes.len());
    for push in pushes {
        replies.push((push.reply, push.frames.len()));
        frames.extend(push.frames);
    }
    let all_cancelled = async {
        for (reply, _) in &mut replies {
            reply.closed().await;
        }
    };
    let mut outcomes = tokio::select! {
        biased;
        outcomes = call(&*ingester, tenant, frames).instrument(span) => outcomes.into_iter(),
        () = all_cancelled => return,
    };
    for (reply, count) in replies {
        // Sending fails if this push was cancelled.
        let _ = reply.send(outcomes.by_ref().take(count).collect());
    }
}

/// Calls the ingester, and returns one outcome per frame. If the whole call fails, every frame gets its error.
async fn call(ingester: &dyn IngesterAppendApi, tenant: TenantId, frames: Vec<ProfileToAppend>) -> Vec<Outcome> {
    let count = frames.len();
    match ingester.append(AppendRequest { tenant, frames }).await {
        Ok(outcomes) if outcomes.len() == count => outcomes,
        Ok(_) => vec![
            Err(StatusError::internal(
                "internal error: the ingester did not return a result for every profile; please report this"
            ));
            count
        ],
        Err(error) => vec![Err(error); count],
    }
}

#[cfg(test)]
mod tests;
