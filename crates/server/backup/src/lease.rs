//! Leases that coordinate concurrent runs on the same backup (docs/design/backup.md#runs-at-the-same-time).
//!
//! Each run writes its own lease object, and then lists the lease objects of other runs. If two runs overlap, at least one of them
//! therefore sees the other. This needs no conditional puts, and uses only the object store's clock.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use bytes::Bytes;
use futures::future::{Either, select};

use crate::{ProgressReporter, StorageOrBackup};

const RENEW_EVERY: Duration = Duration::from_secs(3);
const TAKEN_OVER: &str =
    "this run's lease on the backup expired, and another run has taken over: run the command again";

/// The kind of access to a backup for which a run holds a lease.
#[derive(Clone, Copy, Debug)]
pub(crate) enum LeaseKind {
    /// Only one run at a time may add to a backup.
    Writing,
    /// A backup run is removing old snapshots. It skips this step while a restore is reading.
    Removing,
    /// A restore is reading the backup. It first waits until no run is removing snapshots.
    Reading,
}

impl LeaseKind {
    fn folder(self) -> &'static str {
        match self {
            Self::Writing => "running/",
            Self::Removing => "removing/",
            Self::Reading => "reading/",
        }
    }

    /// How long a lease may go without renewal before its run is presumed dead.
    fn abandoned_ms(self) -> u64 {
        match self {
            // Keep the timeout short, because other runs wait that long for the lease of a crashed run. A slow run may lose its lease this
            // way. That is safe, because it checks the lease before it removes anything.
            Self::Writing | Self::Removing => 15_000,
            // The lease of a killed restore only postpones the removal of old snapshots, so a long timeout does no harm.
            Self::Reading => 600_000,
        }
    }
}

/// A lease on a backup. It is valid for as long as its object is rewritten regularly.
#[derive(Debug)]
pub(crate) struct Lease<'a> {
    place: &'a StorageOrBackup,
    key: String,
}

impl<'a> Lease<'a> {
    pub(crate) async fn announce(place: &'a StorageOrBackup, activity: LeaseKind) -> anyhow::Result<Self> {
        // Use a new key for each lease, because some object stores allow a key to be written only once per second.
        let key = format!("{}{:032x}", activity.folder(), place.clock.random());
        place.bucket.put(&key, Bytes::new()).await?;
        Ok(Self { place, key })
    }

    /// Acquires the lease for writing, and waits while another backup run holds it.
    pub(crate) async fn take_for_writing(
        place: &'a StorageOrBackup,
        report: ProgressReporter<'_>,
    ) -> anyhow::Result<Self> {
        let mut has_waited = false;
        loop {
            let lease = Self::announce(place, LeaseKind::Writing).await?;
            if !lease.is_held_by_another(LeaseKind::Writing).await? {
                return Ok(lease);
            }
            // Another backup run wants the lease too. Both may have seen each other's lease object, so each deletes its own. They try again
            // after pauses of different lengths.
            place.bucket.delete(&lease.key).await?;
            if !std::mem::replace(&mut has_waited, true) {
                report.note("another backup to this place is running, or was just killed: waiting for it".to_owned());
            }
            lease.pause().await;
        }
    }

    /// Waits until no other run holds a lease for `activity`.
    pub(crate) async fn wait_for_end(&self, activity: LeaseKind) -> anyhow::Result<()> {
        while self.is_held_by_another(activity).await? {
            self.pause().await;
        }
        Ok(())
    }

    async fn pause(&self) {
        let clock = &self.place.clock;
        clock.sleep(Duration::from_millis(200 + clock.random() as u64 % 1000)).await;
    }

    /// Whether another run holds a lease for `activity`. If all such leases have expired, their objects are deleted.
    pub(crate) async fn is_held_by_another(&self, activity: LeaseKind) -> anyhow::Result<bool> {
        let bucket = &self.place.bucket;
        let mut others = bucket.list(activity.folder()).await?;
        others.retain(|other| other.key != self.key);
        if others.is_empty() {
            return Ok(false);
        }
        // Use the modification time of our own lease as the current time, so that only the object store's clock matters.
        let own = bucket.get_object_metadata(&self.key).await?.context(TAKEN_OVER)?;
        if others.iter().any(|other| own.last_modified_ms.abs_diff(other.last_modified_ms) <= activity.abandoned_ms()) {
            return Ok(true);
        }
        bucket.delete_all(&others.into_iter().map(|other| other.key).collect::<Vec<_>>()).await?;
        Ok(false)
    }

    /// Runs `work` while the lease is renewed, and then ends the lease.
    pub(crate) async fn hold<T>(&self, work: impl Future<Output = T>) -> T {
        let bucket = &self.place.bucket;
        let (sender, mut work_ended) = futures::channel::oneshot::channel::<()>();
        let work = async {
            let outcome = work.await;
            drop(sender);
            outcome
        };
        // Let a renewal of the lease finish instead of cancelling it. A cancelled write could still arrive after the lease object is
        // deleted below, and would recreate it.
        let renew = async {
            while let Either::Right(_) = select(&mut work_ended, self.place.clock.sleep(RENEW_EVERY)).await {
                if self.check().await.is_ok() {
                    let _ = bucket.put(&self.key, Bytes::new()).await;
                }
            }
        };
        let (outcome, ()) = futures::join!(work, renew);
        // If the delete fails, the lease expires by itself.
        let _ = bucket.delete(&self.key).await;
        outcome
    }

    /// Fails if another run has deleted this lease as expired. Call it before writing a manifest or removing objects.
    pub(crate) async fn check(&self) -> anyhow::Result<()> {
        ensure!(self.place.bucket.get_object_metadata(&self.key).await?.is_some(), TAKEN_OVER);
        Ok(())
    }
}
