//! One run of a restore (docs/design/backup.md#restoring).
//!
//! For each tenant, it works out which profiles the target must hold, adds those that are missing, and counts the result. Nothing but the
//! stored profiles says what is left to do, so a restore can be interrupted at any time, and run again.
//!
//! No row is made live before the later deletes have been applied to it (promise P10).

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
mod documents;
mod rewrite;
mod census;
mod comparison;

use std::collections::BTreeSet;

use anyhow::ensure;
use flamelake_model::TenantId;
use futures::future::LocalBoxFuture;

pub use self::undo::Undo;
use crate::history::History;
use crate::lease::{Activity, Lease};
use crate::manifest::Manifest;
use crate::place::PlaceKind;
use crate::spool::Spool;
use crate::{Place, Progress, Report};

const TENANTS_AT_ONCE: usize = 4;
/// Maximum number of blocks or documents of one tenant that are read or copied at the same time.
const OBJECTS_AT_ONCE: usize = 4;

/// A request to bring a snapshot back.
#[derive(Debug)]
pub struct Restore<'a> {
    /// A backup, or a plain copy of a storage.
    pub backup: &'a Place,
    /// The place that is written.
    pub storage: &'a Place,
    /// The tenants to restore. If the set is empty, all tenants and the directory are restored.
    pub tenants: BTreeSet<TenantId>,
    /// The flag `--as`: restore the tenant under this name. `tenants` must then have exactly one entry.
    pub new_name: Option<TenantId>,
    /// Selects the newest snapshot up to this time. `None`: the newest that has what is asked for.
    pub at_ms: Option<i64>,
    /// The flag `--undo`: later deletes, revocations and removals that the restore must not apply.
    pub undo: Undo,
    /// Set if the caller has found that servers use the storage. The text describes the evidence, for error messages.
    pub sign_of_use: Option<String>,
    /// Receives progress and events.
    pub report: Report<'a>,
}

/// The count with which a restore ends.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Restored {
    /// The number of profiles that the storage must have of the snapshots.
    pub expected: u64,
    /// How many of these were found in its blocks afterwards.
    pub found: u64,
}

/// What the steps of one run share.
#[derive(Debug)]
struct Run<'a> {
    request: &'a Restore<'a>,
    history: &'a History<'a>,
    /// The rows in the logs of a plain copy.
    backup_logs: Spool,
    /// The rows in the logs of the storage. They count as stored.
    storage_logs: Spool,
    /// Says why servers seem to use the storage, if they do.
    sign_of_use: Option<String>,
    /// The names in the storage's record of restores.
    earlier_restores: BTreeSet<String>,
}

/// How the restore of one tenant has ended.
#[derive(Debug)]
struct TenantOutcome {
    target: TenantId,
    /// `None` if it has failed. The cause has been reported.
    restored: Option<Restored>,
}

impl<'a> Restore<'a> {
    /// Restores all that it can. It fails unless every tenant has all expected profiles and documents.
    pub fn run(self) -> LocalBoxFuture<'a, anyhow::Result<Restored>> {
        Box::pin(async move {
            ensure!(
                self.storage.kind().await? == PlaceKind::Storage,
                "the storage to restore into is a backup: --storage.… names the target, and --backup.… the source"
            );
            // A plain copy of a storage needs no lease, because no backup run removes objects from it.
            if self.backup.kind().await? == PlaceKind::Storage {
                return Box::pin(self.restore()).await;
            }
            match Lease::announce(self.backup, Activity::Reading).await {
                Ok(lease) => {
                    let work = async {
                        lease.wait_for_end(Activity::Removing).await?;
                        Box::pin(self.restore()).await
                    };
                    lease.hold(work).await
                }
                Err(error) => {
                    let advice =
                        "Do not let a backup run to that place meanwhile, because it could remove the snapshot";
                    self.report.note(format!("this restore cannot announce itself in the backup: {error:#}. {advice}"));
                    Box::pin(self.restore()).await
                }
            }
        })
    }

    async fn restore(&self) -> anyhow::Result<Restored> {
        let backup_logs = Spool::read_logs(self.backup, &self.tenants, self.report).await?;
        backup_logs.damage.iter().for_each(|damage| self.report.fault(damage.clone()));
        let mut history = History::read(self.backup, self.report).await?;
        if history.kind == PlaceKind::Storage {
            history.add_logged_tenants(backup_logs.tenants()).await?;
        }
        self.check_manifests(&history)?;

        // As in a backup, the logs are read before any catalog.
        let targets = self.tenants.iter().map(|tenant| self.target_of(tenant).clone()).collect();
        let storage_logs = Spool::read_logs(self.storage, &targets, Report::silent(&Progress::default())).await?;
        let open_log = self.storage.find_open_log().await?.map(|log| format!("{log} is open"));
        let run = Run {
            request: self,
            history: &history,
            backup_logs,
            storage_logs,
            sign_of_use: self.sign_of_use.clone().or(open_log),
            earlier_restores: self.storage.read_restore_times().await?.into_keys().collect(),
        };
        if self.tenants.is_empty() {
            Box::pin(run.restore_installation()).await
        } else {
            Box::pin(run.restore_named()).await
        }
    }

    /// Fails if there is no snapshot, or if the newest is damaged and `--at` is not set. An operator who wants the newest state must not
    /// silently get an older one.
    fn check_manifests(&self, history: &History<'_>) -> anyhow::Result<()> {
        ensure!(
            !history.manifests.is_empty(),
            "the backup has no readable snapshot: its first run has not been completed, or it is damaged"
        );
        for key in &history.damaged {
            self.report.note(format!("the manifest {key} is damaged"));
        }
        ensure!(
            self.at_ms.is_some() || !history.is_newest_damaged(),
            "the newest manifest is damaged: choose an earlier snapshot with --at"
        );
        Ok(())
    }

    fn target_of<'t>(&'t self, tenant: &'t TenantId) -> &'t TenantId {
        self.new_name.as_ref().unwrap_or(tenant)
    }
}

impl Run<'_> {
    /// Whether the storage is the installation of which the snapshot was taken, or was restored as a whole from its backup.
    fn is_storage_of(&self, snapshot: &Manifest) -> bool {
        let manifests = self.history.manifests.iter();
        let mut same_installation = manifests.filter(|manifest| manifest.installation == snapshot.installation);
        same_installation.any(|manifest| manifest.source == self.request.storage.name)
            || self.earlier_restores.contains(&name_installation(snapshot))
    }

    /// Adds up the outcomes, and fails if any tenant has.
    fn conclude(&self, outcomes: &[TenantOutcome]) -> anyhow::Result<Restored> {
        let failed = outcomes.iter().filter(|outcome| outcome.restored.is_none());
        let failed = BTreeSet::from_iter(failed.map(|outcome| outcome.target.as_str()));
        ensure!(
            failed.is_empty(),
            "the restore of {} is incomplete: correct what the lines with FAILED name, and run the command again",
            Vec::from_iter(failed).join(", ")
        );
        ensure!(
            self.backup_logs.damage.is_empty(),
            "the profiles in the damaged segments of the logs are not restored"
        );
        let mut sum = Restored::default();
        outcomes.iter().filter_map(|outcome| outcome.restored).for_each(|restored| sum.add(restored));
        Ok(sum)
    }

    /// Tells the next backup that the catalogs of these tenants differ from their last snapshots on purpose.
    async fn record_restores(&self, outcomes: impl Iterator<Item = &TenantOutcome>) -> anyhow::Result<()> {
        let restored = outcomes.filter(|outcome| outcome.restored.is_some());
        self.request.storage.record_restore(restored.map(|outcome| outcome.target.to_string()).collect()).await
    }
}

impl Restored {
    fn add(&mut self, more: Self) {
        self.expected += more.expected;
        self.found += more.found;
    }
}

/// The name under which a storage records that it got a whole snapshot of this backup. No tenant can have it.
fn name_installation(snapshot: &Manifest) -> String {
    format!("@installation/{}", snapshot.installation)
}
