//! Keeps this process's copy of the member list current. It lists the store's keys at one revision, watches for later changes, and lists
//! again after any error. Meanwhile, the last valid member list stays in use.

use std::sync::Arc;
use std::time::Duration;

use flamelake_runtime::Backoff;
use futures::StreamExt as _;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::error::MemberStoreError;
use crate::shared::Shared;
use crate::store::{MemberStore, MemberStoreChangeBatch, MemberStoreChangeStream};
use crate::view::View;

const FIRST_WAIT: Duration = Duration::from_millis(100);
const LONGEST_WAIT: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub(crate) struct Reader {
    pub(crate) shared: Arc<Shared>,
    pub(crate) store: Arc<dyn MemberStore>,
    pub(crate) stop: CancellationToken,
}

impl Reader {
    /// Lists the store's keys and starts watching them. Before it returns, it hands the listed members to the rest of the process.
    pub(crate) async fn begin(&self) -> Result<(View, MemberStoreChangeStream), MemberStoreError> {
        let listing = self.store.list().await?;
        let revision = listing.revision;
        let view = View::from(listing);
        let changes = self.store.watch(revision).await?;
        self.shared.publish(view.clone());
        self.shared.metrics.connected.set(1);
        Ok((view, changes))
    }

    /// Retries [`begin`](Self::begin) for as long as the store is unavailable. Fails only on errors that waiting cannot fix.
    pub(crate) async fn begin_with_retries(&self) -> Result<(View, MemberStoreChangeStream), MemberStoreError> {
        let mut backoff = Backoff::new(FIRST_WAIT, LONGEST_WAIT);
        loop {
            match self.begin().await {
                Err(error @ MemberStoreError::Unavailable { .. }) => {
                    warn!(%error, "cannot read the member list from etcd at startup; retrying");
                }
                Ok(begun) => return Ok(begun),
                Err(error) => return Err(error),
            }
            self.shared.clock.sleep(backoff.next_pause()).await;
        }
    }

    /// Applies the store's changes to the local member list until `stop` is cancelled.
    pub(crate) async fn run(self, begun: (View, MemberStoreChangeStream)) {
        let (mut view, mut changes) = begun;
        loop {
            let error = tokio::select! {
                biased;
                () = self.stop.cancelled() => return,
                error = self.follow(&mut view, &mut changes) => error,
            };
            self.shared.metrics.connected.set(0);
            // etcd routinely discards old revisions (a compaction), which can end the stream of changes. That cause is logged at level
            // info, and any other as a warning.
            match &error {
                MemberStoreError::Compacted { .. } => {
                    info!(%error, "restarting the watch of the member list after a compaction in etcd")
                }
                _ => {
                    warn!(%error, "the watch of the member list in etcd ended; using the last known list until it reconnects")
                }
            }
            tokio::select! {
                biased;
                () = self.stop.cancelled() => return,
                begun = self.reconnect() => (view, changes) = begun,
            }
        }
    }

    /// Applies changes until the watch ends, and returns the reason.
    async fn follow(&self, view: &mut View, changes: &mut MemberStoreChangeStream) -> MemberStoreError {
        // An implausible member list, such as one in which most members have vanished, is not used at once. `held` is the time left until
        // it is used anyway.
        let mut held = self.shared.retry_held_view();
        loop {
            let next = async {
                match held {
                    Some(wait) => self.shared.clock.sleep(wait).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                biased;
                batch = changes.next() => match batch {
                    Some(Ok(batch)) => held = self.apply(view, batch),
                    Some(Err(error)) => return error,
                    None => {
                        let message = "etcd stopped sending updates of the cluster's member list. If this keeps happening, check etcd and the network connection to it".to_owned();
                        return MemberStoreError::Unavailable { action: "watch members", message };
                    }
                },
                () = next => held = self.shared.retry_held_view(),
            }
        }
    }

    fn apply(&self, view: &mut View, batch: MemberStoreChangeBatch) -> Option<Duration> {
        for change in batch.changes {
            view.apply(change);
        }
        self.shared.publish(view.clone())
    }

    async fn reconnect(&self) -> (View, MemberStoreChangeStream) {
        let mut backoff = Backoff::new(FIRST_WAIT, LONGEST_WAIT);
        let mut failures = 0_u32;
        loop {
            self.shared.metrics.relists_total.inc();
            match self.begin().await {
                Ok(begun) => {
                    info!(failures, "reconnected to etcd; watching the member list again");
                    return begun;
                }
                Err(error) => {
                    failures += 1;
                    // Log the first failure and then ever less often, so that a long outage does not flood the server logs.
                    if failures.is_power_of_two() {
                        warn!(%error, failures, "cannot read the member list from etcd; using the last known list");
                    }
                }
            }
            self.shared.clock.sleep(backoff.next_pause()).await;
        }
    }
}
