//! One run of a restore (docs/design/backup.md#restoring).
//!
//! For each tenant, a restore determines which profiles the storage must hold, adds the missing ones, and counts the result. The remaining
//! work is derived only from the stored profiles, so it is safe to interrupt a restore at any time and to repeat it.
//!
//! Deletes that were requested after the snapshot are applied before any restored row becomes visible (promise P10 in ARCHITECTURE.md).

mod undo;
mod named;
mod installation;
mod directory;
mod choice;
mod snapshot;
mod permission;
mod plan;
mod deletes;
mod tenant;
mod transfer;
mod checkpoint;
mod additions;
mod divided_pushes;
mod repair;
mod damaged;
mod salvage;
mod profile_set;
mod kept_files;
mod room;
mod documents;
mod uploads;
mod rewrite;
mod reconciler;
mod comparison;

use std::collections::BTreeSet;

use anyhow::ensure;
use flamelake_model::TenantId;
use futures::future::LocalBoxFuture;

pub use self::repair::{RepairCounts, RepairRequest};
pub use self::undo::ChangesToUndo;
use crate::history::History;
use crate::lease::{Lease, LeaseKind};
use crate::manifest::Manifest;
use crate::place::PlaceKind;
use crate::spool::Spool;
use crate::{ProgressCounters, ProgressReporter, StorageOrBackup};

const TENANTS_AT_ONCE: usize = 4;
/// Maximum number of blocks or documents of one tenant that are read or copied at the same time.
const OBJECTS_AT_ONCE: usize = 4;

/// The parameters of a restore, which copies a snapshot from a backup into a storage.
#[derive(Debug)]
pub struct RestoreRequest<'a> {
    /// A backup, or a plain copy of a storage.
    pub backup: &'a StorageOrBackup,
    /// The storage to restore into.
    pub storage: &'a StorageOrBackup,
    /// The tenants to restore. If the set is empty, all tenants are restored, together with the list of tenants and tokens.
    pub tenants: BTreeSet<TenantId>,
    /// The flag `--as`: restore the tenant under this name. `tenants` must then have exactly one entry.
    pub new_name: Option<TenantId>,
    /// The flag `--at`: use the newest snapshot up to this time. With `None`, the newest snapshot that contains the requested data is used.
    pub at_ms: Option<i64>,
    /// The flag `--undo`: changes made after the snapshot that the restore must revert. These are delete requests, token revocations, and
    /// suspensions and removals of tenants.
    pub undo: ChangesToUndo,
    /// Set if the caller has found that servers use the storage. The text describes the evidence, for error messages.
    pub evidence_of_use: Option<String>,
    /// Receives progress and events.
    pub report: ProgressReporter<'a>,
}

/// The result of a restore's final check: how many profiles were expected, and how many were found.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RestoredProfileCounts {
    /// The number of profiles from the snapshots that the storage should contain.
    pub expected: u64,
    /// The number of expected profiles that were found in the storage after the restore.
    pub found: u64,
}

/// The state that all steps of one restore share.
#[derive(Debug)]
struct Run<'a> {
    request: &'a RestoreRequest<'a>,
    history: &'a History<'a>,
    /// The rows in the write-ahead logs of the backup. There are some only if the backup is a file-by-file copy of the servers' bucket.
    backup_logs: Spool,
    /// The rows in the storage's write-ahead logs. The restore treats them as already present.
    storage_logs: Spool,
    /// The evidence that servers are using the storage, or `None` if no evidence was found.
    evidence_of_use: Option<String>,
    /// What earlier restores have written into this storage: the names of tenants, and an `installation_key` for each restore of a whole
    /// installation.
    earlier_restores: BTreeSet<String>,
}

/// The result of restoring one tenant.
#[derive(Debug)]
struct TenantOutcome {
    target: TenantId,
    /// `None` if the restore failed. The cause has already been reported.
    restored: Option<RestoredProfileCounts>,
}

impl<'a> RestoreRequest<'a> {
    /// Restores as much as possible. Fails at the end unless every tenant has all expected profiles and documents.
    pub fn run(self) -> LocalBoxFuture<'a, anyhow::Result<RestoredProfileCounts>> {
        Box::pin(async move {
            let restore = async |run: &Run<'_>| {
                if run.request.tenants.is_empty() {
                    Box::pin(run.restore_installation()).await
                } else {
                    Box::pin(run.restore_named()).await
                }
            };
            let counts = self.with_lease(Box::pin(self.with_run(restore))).await?;
            self.storage.catalog.record_restored_format().await?;
            Ok(counts)
        })
    }

    /// Does `work` while no backup run can remove a snapshot.
    async fn with_lease<T>(&self, work: LocalBoxFuture<'_, anyhow::Result<T>>) -> anyhow::Result<T> {
        ensure!(
            self.storage.kind().await? == PlaceKind::Storage,
            "cannot restore, because the destination is a backup. Check that you have not swapped the flags: \
             --storage.* is where to restore to, and --backup.* is where to restore from"
        );
        // A plain copy of a storage needs no lease, because no backup run removes objects from it.
        if self.backup.kind().await? == PlaceKind::Storage {
            return work.await;
        }
        match Lease::announce(self.backup, LeaseKind::Reading).await {
            Ok(lease) => {
                let wait_and_work = async {
                    lease.wait_for_end(LeaseKind::Removing).await?;
                    work.await
                };
                lease.hold(wait_and_work).await
            }
            Err(error) => {
                let advice = "Do not run a backup to this location until the restore has finished, because it could remove the snapshot";
                self.report.note(format!("cannot write this restore's lease to the backup: {error:#}. {advice}"));
                work.await
            }
        }
    }

    /// Reads the backup's history and the write-ahead logs, and passes them to `work`.
    async fn with_run<T>(&self, work: impl AsyncFnOnce(&Run<'_>) -> anyhow::Result<T>) -> anyhow::Result<T> {
        let backup_logs = Spool::read_logs(self.backup, &self.tenants, self.report).await?;
        for damage in &backup_logs.damage {
            self.report.fault(damage.clone());
        }
        let mut history = History::read(self.backup, self.report).await?;
        if history.kind == PlaceKind::Storage {
            history.add_logged_tenants(backup_logs.tenants()).await?;
        }
        self.check_manifests(&history)?;

        // Read the write-ahead logs before any catalog. A row that is flushed in between is then listed in the catalog, and cannot be
        // missed.
        let targets = self.tenants.iter().map(|tenant| self.target_of(tenant).clone()).collect();
        let storage_logs =
            Spool::read_logs(self.storage, &targets, ProgressReporter::silent(&ProgressCounters::default())).await?;
        let open_log = self.storage.find_open_log().await?.map(|log| format!("the write-ahead log {log} is open"));
        let run = Run {
            request: self,
            history: &history,
            backup_logs,
            storage_logs,
            evidence_of_use: self.evidence_of_use.clone().or(open_log),
            earlier_restores: self.storage.read_restore_times().await?.into_keys().collect(),
        };
        work(&run).await
    }

    /// Fails if there is no snapshot, or if the newest is damaged and `--at` is not set. An operator who wants the newest state must not
    /// silently get an older one.
    fn check_manifests(&self, history: &History<'_>) -> anyhow::Result<()> {
        ensure!(
            !history.manifests.is_empty(),
            "cannot restore, because the backup has no readable snapshot. Either the first backup run has not finished, or the backup is damaged. \
             If a backup is running, wait for it to finish; otherwise use another backup"
        );
        for key in &history.damaged {
            self.report.note(format!("the manifest {key} is damaged"));
        }
        ensure!(
            self.at_ms.is_some() || !history.is_newest_damaged(),
            "cannot read the newest snapshot, because its manifest is damaged: choose an earlier snapshot with --at"
        );
        Ok(())
    }

    fn target_of<'t>(&'t self, tenant: &'t TenantId) -> &'t TenantId {
        self.new_name.as_ref().unwrap_or(tenant)
    }
}

impl Run<'_> {
    /// Whether the restore's destination is the Flamelake installation that the snapshot was taken from. It is also true if that whole
    /// installation was restored into the destination earlier.
    fn is_storage_of(&self, snapshot: &Manifest) -> bool {
        let manifests = self.history.manifests.iter();
        let mut same_installation = manifests.filter(|manifest| manifest.installation == snapshot.installation);
        same_installation.any(|manifest| manifest.source == self.request.storage.name)
            || self.earlier_restores.contains(&installation_key(snapshot))
    }

    /// Adds up the counts of all tenants. Fails if the restore of any tenant has failed.
    fn conclude(&self, outcomes: &[TenantOutcome]) -> anyhow::Result<RestoredProfileCounts> {
        let failed = outcomes.iter().filter(|outcome| outcome.restored.is_none());
        let failed: BTreeSet<_> = failed.map(|outcome| outcome.target.as_str()).collect();
        ensure!(
            failed.is_empty(),
            "the restore of {} is incomplete: fix the errors in the lines marked FAILED, and run the command again",
            failed.into_iter().collect::<Vec<_>>().join(", ")
        );
        ensure!(
            self.backup_logs.damage.is_empty(),
            "the restore is incomplete: the backup contains damaged write-ahead log files, and the profiles in them were not restored. \
             The lines marked FAILED name these logs. To get the missing profiles, restore from an undamaged backup"
        );
        let mut sum = RestoredProfileCounts::default();
        for restored in outcomes.iter().filter_map(|outcome| outcome.restored) {
            sum.add(restored);
        }
        Ok(sum)
    }

    /// Records which tenants were restored, so that the next backup run accepts that their catalogs differ from the previous snapshot.
    async fn record_restores(&self, outcomes: impl Iterator<Item = &TenantOutcome>) -> anyhow::Result<()> {
        let restored = outcomes.filter(|outcome| outcome.restored.is_some());
        self.request.storage.record_restore(restored.map(|outcome| outcome.target.to_string()).collect()).await
    }
}

impl RestoredProfileCounts {
    fn add(&mut self, more: Self) {
        self.expected += more.expected;
        self.found += more.found;
    }
}

/// Returns the name under which the destination records that a whole installation was restored into it from `snapshot`. The name cannot
/// clash with a tenant's name.
fn installation_key(snapshot: &Manifest) -> String {
    format!("@installation/{}", snapshot.installation)
}
