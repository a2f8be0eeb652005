//! Follows the cluster's secret while the process runs, so that an operator can replace it.

use std::time::Duration;

use anyhow::ensure;
use flamelake_object_storage::Bucket;
use flamelake_rpc::tls::MemberTls;
use flamelake_runtime::clock::SharedClock;
use tokio::sync::watch;
use tracing::{info, warn};

use super::document::{KEY, SecretDocument};
use super::now_ms;

const INTERVAL: Duration = Duration::from_secs(10);

/// Keeps the TLS state of this process in line with the stored secret.
pub(super) struct Refresher {
    /// The last valid version.
    document: watch::Sender<SecretDocument>,
    tls: MemberTls,
    bucket: Bucket,
    clock: SharedClock,
}

impl Refresher {
    /// Puts `document` in force.
    pub(super) fn new(
        document: SecretDocument,
        tls: MemberTls,
        bucket: Bucket,
        clock: SharedClock,
    ) -> anyhow::Result<Self> {
        let refresher = Self { document: watch::Sender::new(document), tls, bucket, clock };
        refresher.apply()?;
        Ok(refresher)
    }

    pub(super) fn subscribe(&self) -> watch::Receiver<SecretDocument> {
        self.document.subscribe()
    }

    /// Reads and applies in two loops, so that a bucket that hangs does not delay a rotation that this process already knows.
    pub(super) async fn run(self) {
        let read = self.repeat(|| self.read());
        let apply = self.repeat(|| std::future::ready(self.apply()));
        tokio::join!(read, apply);
    }

    async fn repeat<F: Future<Output = anyhow::Result<()>>>(&self, step: impl Fn() -> F) {
        let mut is_failing = false;
        loop {
            self.clock.sleep(INTERVAL).await;
            let outcome = step().await;
            if let Err(error) = &outcome
                && !is_failing
            {
                warn!(
                    error = format!("{error:#}"),
                    "cannot refresh the cluster's secret; its last version stays in use"
                );
            }
            is_failing = outcome.is_err();
        }
    }

    async fn read(&self) -> anyhow::Result<()> {
        let known = self.document.borrow().clone();
        let Some(stored) = SecretDocument::read(&self.bucket).await? else {
            // Without the object, the next process would found another cluster, and could not join this one.
            known.create(&self.bucket).await?;
            warn!(
                "{KEY} was missing from the bucket, and is written again. To replace the secret, run `flamelake admin rotate-secret`"
            );
            return Ok(());
        };
        ensure!(
            stored.cluster_id == known.cluster_id,
            "{KEY} now belongs to another cluster, whose members cannot join this one: delete it, or restart all members"
        );
        if stored != known {
            self.document.send_replace(stored);
            self.apply()?;
            info!("the cluster's secret is being replaced");
        }
        Ok(())
    }

    fn apply(&self) -> anyhow::Result<()> {
        let secret = self.document.borrow().secret_at(now_ms(&self.clock))?;
        Ok(self.tls.set_secret(&secret)?)
    }
}
