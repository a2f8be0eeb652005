//! One run of a backup: copies new objects, writes the manifest, and removes the objects that no retained snapshot needs.
//!
//! Nothing that an older snapshot needs is removed before the new manifest is written, so an interrupted run leaves all snapshots intact.
//! If a tenant cannot be copied, the new snapshot reuses that tenant's previous copy, and the other tenants are still copied.

mod guards;
mod tenant;
mod directory;
mod copies;
mod mirror;
mod expiry;
mod prune;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{anyhow, ensure};
use flamelake_admin::TenantsAndTokensSnapshot;
use flamelake_model::TenantId;
use futures::future::LocalBoxFuture;
use futures::stream::{self, StreamExt as _};

use crate::history::History;
use crate::lease::Lease;
use crate::manifest::{DIRECTORY, LOGS, MANIFESTS, Manifest, Part};
use crate::place::PlaceKind;
use crate::spool::Spool;
use crate::{ProgressReporter, StorageOrBackup, format_timestamp};

const TENANTS_AT_ONCE: usize = 4;

/// The parameters of a backup run, which adds one snapshot to a backup.
#[derive(Debug)]
pub struct BackupRequest<'a> {
    /// The storage to back up. It is only read.
    pub storage: &'a StorageOrBackup,
    /// Where the snapshot is written. The folder or bucket must be empty or hold an earlier backup.
    pub backup: &'a StorageOrBackup,
    /// The tenants to copy. If the set is empty, all tenants are copied, together with the directory of tenants and tokens.
    pub tenants: BTreeSet<TenantId>,
    /// The flag `--keep`: how long a tenant's snapshot is retained after a newer one was taken. `None` reuses the value of the tenant's
    /// last run.
    pub keep: Option<Duration>,
    /// The flag `--replace`: continue even if the storage seems to have lost data that is in the backup.
    pub force_replace: bool,
    /// The flag `--verify`: check the checksums of all objects of the snapshot, not only of the new ones.
    pub verify_all: bool,
    /// Receives progress and events.
    pub report: ProgressReporter<'a>,
}

/// The result of a backup run: which tenants failed, and which were found to be erased. Tenants that were copied successfully are not
/// listed.
#[derive(Debug, Default)]
pub struct BackupReport {
    /// The tenants that could not be copied, or whose old snapshots could not be removed.
    pub failed: BTreeSet<TenantId>,
    /// The tenants that were erased in the storage, so that no further run is needed for them.
    pub erased: BTreeSet<TenantId>,
    /// Whether a step failed that belongs to no single tenant, such as copying the list of tenants and tokens or reading a write-ahead log.
    pub has_shared_fault: bool,
}

/// The state that all steps of one backup run share.
#[derive(Debug)]
struct Run<'a> {
    request: &'a BackupRequest<'a>,
    history: &'a History<'a>,
    /// The manifest of the previous snapshot. It is empty in the first run.
    earlier: Manifest,
    /// Whether the backup was taken from a different Flamelake installation, and the run continues only because of `--replace`.
    is_foreign: bool,
    at_ms: i64,
    /// The tenants and tokens of the storage.
    directory: TenantsAndTokensSnapshot,
    /// The rows read from the storage's write-ahead logs.
    spool: Spool,
    /// When each tenant was last restored into the storage, in Unix milliseconds.
    restore_times: BTreeMap<String, i64>,
}

impl<'a> BackupRequest<'a> {
    /// Takes a snapshot of everything that can be read. If this returns an error, the snapshot may not have been created. It is safe to
    /// interrupt a run at any time and to repeat it.
    pub fn run(self) -> LocalBoxFuture<'a, anyhow::Result<BackupReport>> {
        Box::pin(async move {
            self.check_source().await?;
            // The destination does not have the marker object of a backup yet. Before marking it, make sure that it holds no data of a
            // server, because later backup runs delete objects in it.
            if self.backup.kind().await? == PlaceKind::Storage {
                ensure!(
                    !self.backup.has_had_server().await? && self.backup.catalog.tenants().await?.is_empty(),
                    "cannot back up to this location: it already holds the data of a server (or a copy of such data), which a backup could delete. Point the --backup.* flags to an empty folder, bucket or prefix"
                );
                self.backup.mark_as_backup().await?;
            }
            let lease = Lease::take_for_writing(self.backup, self.report).await?;
            lease.hold(Box::pin(self.take_snapshot(&lease))).await
        })
    }

    async fn take_snapshot(&self, lease: &Lease<'_>) -> anyhow::Result<BackupReport> {
        if self.backup.kind().await? == PlaceKind::Mirror {
            self.adopt_mirror().await?;
        }
        let mut history = History::read(self.backup, self.report).await?;
        let mut run = Run {
            request: self,
            history: &history,
            earlier: history.manifests.last().cloned().unwrap_or_default(),
            is_foreign: false,
            at_ms: self.storage.now_ms(),
            directory: TenantsAndTokensSnapshot::read(&self.storage.bucket).await?,
            // Read the write-ahead logs before any catalog. If a row is flushed in between, the catalog lists its block, so the row cannot
            // be missed.
            spool: Spool::read_logs(self.storage, &self.tenants, self.report).await?,
            restore_times: self.storage.read_restore_times().await?,
        };
        let mut manifest = run.copy_parts().await?;
        let mut outcomes = run.list_outcomes(&manifest);
        if !run.has_changes(&manifest) {
            self.report.note(
                "no snapshot was taken, because nothing could be copied; earlier snapshots are unchanged".to_owned(),
            );
            return Ok(outcomes);
        }

        // If this process was suspended, another run may have taken over the lease and removed objects that the manifest refers to.
        lease.check().await?;
        manifest.number = last_number(&history) + 1;
        manifest.create(&self.backup.bucket).await?;
        self.report.note(describe_snapshot(&manifest));
        history.manifests.push(manifest);
        self.prune(history, lease, &mut outcomes).await?;
        Ok(outcomes)
    }

    /// Whether this run backs up `owner`. That is the name of a tenant, or `@directory` for the list of tenants and tokens.
    fn covers(&self, owner: &str) -> bool {
        self.tenants.is_empty() || self.tenants.iter().any(|tenant| tenant.as_str() == owner)
    }

    fn keep_ms(&self) -> Option<u64> {
        self.keep.map(|keep| keep.as_millis() as u64)
    }
}

impl BackupReport {
    fn add_failure(&mut self, owner: &str) {
        match TenantId::parse(owner) {
            Ok(tenant) => _ = self.failed.insert(tenant),
            Err(_) => self.has_shared_fault = true,
        }
    }
}

impl Run<'_> {
    /// Builds the new manifest. It starts as a copy of the previous one, and the entry of each tenant that is copied successfully is
    /// replaced.
    async fn copy_parts(&mut self) -> anyhow::Result<Manifest> {
        let stored = self.list_stored_tenants().await?;
        self.check_installation(&stored).await?;
        let mut manifest = self.begin_manifest();
        for damage in &self.spool.damage {
            self.fail(&mut manifest, LOGS, &anyhow!("{damage}"));
        }
        self.settle_absent_tenants(&stored, &mut manifest).await;

        let copy = async |tenant: &TenantId| (tenant.clone(), Box::pin(self.copy_tenant(tenant)).await);
        let copied: Vec<_> = stream::iter(&stored).map(copy).buffer_unordered(TENANTS_AT_ONCE).collect().await;
        // Read the list of tenants and tokens again, so that the snapshot includes the tokens that were revoked and the tenants that were
        // erased during a long run.
        let directory = TenantsAndTokensSnapshot::read(&self.request.storage.bucket).await?;
        for (tenant, outcome) in copied {
            match outcome {
                Ok(part) if directory.was_tenant_erased_since(&tenant, &part.settings) => {
                    self.fail(&mut manifest, tenant.as_str(), &anyhow!("this run did not back up the tenant, because it was erased (permanently deleted) while the backup was running"));
                }
                Ok(part) => {
                    manifest.erased.remove(tenant.as_str());
                    manifest.tenants.insert(tenant.to_string(), part);
                }
                Err(error) => self.fail(&mut manifest, tenant.as_str(), &error),
            }
        }
        self.check_some_tenant_continues(&stored, &manifest)?;

        if self.request.covers(DIRECTORY) {
            match self.copy_directory(&directory).await {
                Ok(part) => {
                    manifest.directory = Some(part);
                    // Shorten the manifest's list of erased tenants to those that were still in the previous snapshot. Older erasures need
                    // no entry, because the list of tenants and tokens, which was just copied, records them.
                    manifest.erased.retain(|name, _| self.earlier.tenants.contains_key(name));
                }
                Err(error) => self.fail(&mut manifest, DIRECTORY, &error),
            }
        }
        Ok(manifest)
    }

    /// Returns the tenants to copy. Leftover objects of erased tenants are not copied.
    async fn list_stored_tenants(&self) -> anyhow::Result<BTreeSet<TenantId>> {
        let mut tenants: BTreeSet<_> = self.request.storage.catalog.tenants().await?.into_iter().collect();
        tenants.extend(self.spool.tenants().cloned());
        tenants.retain(|tenant| {
            self.request.covers(tenant.as_str()) && !self.directory.tenant_settings(tenant).has_erasure_begun()
        });
        Ok(tenants)
    }

    fn begin_manifest(&self) -> Manifest {
        let BackupRequest { storage, report, .. } = self.request;
        let earlier = &self.earlier;
        if self.request.keep.is_none() && earlier.keep_ms > 0 {
            // Without `--keep`, the value of the previous backup run applies. A manual run must not remove the older snapshots that a
            // scheduled job keeps.
            report.note(
                "--keep is not set, so older snapshots are kept for as long as in the last run; --keep 0 removes them"
                    .to_owned(),
            );
        }
        // Decide whether this run's `--keep` becomes the backup's default for how long old snapshots are kept. It does if the run backs up
        // all tenants, or if no run so far has done that.
        let sets_default = self.request.covers(DIRECTORY) || earlier.directory.is_none();
        let installation = match earlier.installation.as_str() {
            "" => format!("{:032x}", storage.clock.random()),
            known => known.to_owned(),
        };
        Manifest {
            at_ms: self.at_ms,
            source: storage.name.clone(),
            installation,
            keep_ms: self.request.keep_ms().filter(|_| sets_default).unwrap_or(earlier.keep_ms),
            directory: earlier.directory.clone(),
            tenants: earlier.tenants.clone(),
            erased: earlier.erased.clone(),
            ..Manifest::default()
        }
    }

    /// Updates `manifest` for tenants that have no data to copy, although the operator has named them or the previous snapshot contains
    /// them. An erased tenant is removed from it, an unknown name is reported as a failure, and other tenants keep their last copy.
    async fn settle_absent_tenants(&self, stored: &BTreeSet<TenantId>, manifest: &mut Manifest) {
        let known: BTreeSet<_> = self.earlier.tenant_ids().chain(self.request.tenants.iter().cloned()).collect();
        for tenant in known.difference(stored) {
            let settled = match self.earlier.tenants.get(tenant.as_str()) {
                Some(part) => self.settle_absent_part(tenant, part, manifest).await,
                None if self.directory.has_tenant(tenant) => {
                    self.request
                        .report
                        .note(format!("{tenant}: nothing to back up, because the storage has no data for this tenant"));
                    Ok(())
                }
                None => Err(anyhow!(
                    "cannot back up tenant {tenant}, because the storage has no tenant of that name. Check the name, and that the --storage.* flags point to your servers' storage"
                )),
            };
            if let Err(error) = settled {
                self.fail(manifest, tenant.as_str(), &error);
            }
        }
    }

    async fn settle_absent_part(&self, tenant: &TenantId, part: &Part, manifest: &mut Manifest) -> anyhow::Result<()> {
        let BackupRequest { report, force_replace, .. } = self.request;
        let is_covered = self.request.covers(tenant.as_str());
        // Remove an erased tenant from the backup even if this run backs up only other tenants. Operators usually take an erased tenant out
        // of the backup job, so no later run would remove its data.
        let may_judge = is_covered || (self.has_same_source() && !self.is_foreign);
        if may_judge && self.was_erased(tenant, part) {
            self.check_drop(tenant, 0, part.profiles)?;
            report.note(format!(
                "{tenant}: the tenant was erased, and is removed from the backup when its older snapshots expire"
            ));
            manifest.tenants.remove(tenant.as_str());
            manifest.erased.insert(tenant.to_string(), part.settings.earlier_tenants_with_same_name());
        } else if is_covered {
            // The storage may have lost the tenant by accident, so keep the tenant's backup.
            report.note(format!("{tenant}: the storage no longer has this tenant, so its last backup is kept"));
            match self.verify_part(tenant, part).await {
                Err(_) if *force_replace => drop(manifest.tenants.remove(tenant.as_str())),
                verified => verified?,
            }
        }
        Ok(())
    }

    fn was_erased(&self, tenant: &TenantId, part: &Part) -> bool {
        let now = self.directory.tenant_settings(tenant);
        let life = part.settings.earlier_tenants_with_same_name();
        now.earlier_tenants_with_same_name() > life
            || (now.earlier_tenants_with_same_name() == life && now.has_erasure_begun())
    }

    /// Returns for how many milliseconds the backup keeps old copies of `owner`. `owner` is a tenant's name, or `@directory` for the list
    /// of tenants and tokens. The value comes from `--keep`, or else from the previous backup run.
    fn keep_ms_of(&self, owner: &str) -> u64 {
        let of_flag = self.request.keep_ms().filter(|_| self.request.covers(owner));
        let of_last_run = self.earlier.part(owner).and_then(|part| part.keep_ms);
        of_flag.or(of_last_run).unwrap_or(self.earlier.keep_ms)
    }

    fn fail(&self, manifest: &mut Manifest, owner: &str, error: &anyhow::Error) {
        let kept = manifest
            .part(owner)
            .map(|part| format!(". The backup keeps the copy from {}", format_timestamp(part.at_ms)));
        self.request.report.fault(format!("{owner}: {error:#}{}", kept.unwrap_or_default()));
        manifest.failures.insert(owner.to_owned(), format!("{error:#}"));
    }

    fn list_outcomes(&self, manifest: &Manifest) -> BackupReport {
        let mut outcomes = BackupReport::default();
        for owner in manifest.failures.keys() {
            outcomes.add_failure(owner);
        }
        let known = self.earlier.tenant_ids().chain(self.request.tenants.iter().cloned());
        let has_left = |tenant: &TenantId| {
            let is_erased =
                self.directory.tenant_settings(tenant).has_erasure_begun() || !self.request.covers(tenant.as_str());
            is_erased && !manifest.tenants.contains_key(tenant.as_str())
        };
        outcomes.erased = known.filter(has_left).collect();
        outcomes
    }

    /// Whether the manifest should be written. A run in which every copy has failed does not add a snapshot.
    fn has_changes(&self, manifest: &Manifest) -> bool {
        let is_new = |owner: &str| match (self.earlier.part(owner), manifest.part(owner)) {
            (Some(before), Some(now)) => !before.is_same_as(now),
            _ => true,
        };
        // A run that has copied nothing still writes a manifest, provided that nothing has failed. For example, if all selected tenants
        // were erased, there is nothing to copy, but their expired snapshots must still be removed.
        let has_something_to_remove = manifest.failures.is_empty() && !self.history.manifests.is_empty();
        has_something_to_remove || self.earlier.list_owners().chain(manifest.list_owners()).any(is_new)
    }
}

fn describe_snapshot(manifest: &Manifest) -> String {
    let time = format_timestamp(manifest.at_ms);
    if manifest.failures.is_empty() {
        return format!("the snapshot of {time} is complete");
    }
    let owners: Vec<_> = manifest.failures.keys().map(String::as_str).collect();
    format!("the snapshot of {time} is stored, but could not copy {}", owners.join(", "))
}

/// Returns the highest number of any manifest. Damaged ones count too, so that a new manifest does not overwrite them.
fn last_number(history: &History<'_>) -> u64 {
    let parse = |key: &String| key.strip_prefix(MANIFESTS)?.strip_suffix(".json")?.parse().ok();
    let numbers = history.manifests.iter().map(|manifest| manifest.number);
    numbers.chain(history.damaged.iter().filter_map(parse)).max().unwrap_or(0)
}
