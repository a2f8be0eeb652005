//! Checks that prevent a good backup from being overwritten by a storage that has lost data (docs/design/backup.md#what-a-run-refuses).

use std::collections::BTreeSet;

use anyhow::{bail, ensure};
use flamelake_block::meta::{BlockMeta, WriteAheadLogRange};
use flamelake_catalog::CatalogState;
use flamelake_model::TenantId;

use super::tenant::LastCopy;
use super::{BackupRequest, Run};
use crate::manifest::Manifest;

const ADVICE: &str = "Restore from it, back up to another place, or overwrite it with --replace";

impl BackupRequest<'_> {
    /// Fails if no server has ever written to the storage. A wrong prefix or an unmounted volume would otherwise be backed up as empty.
    pub(super) async fn check_source(&self) -> anyhow::Result<()> {
        let folders = self.storage.bucket.list_folders("").await?;
        ensure!(
            folders.iter().any(|folder| ["tenants", "admin", "log", "server"].contains(&folder.as_str())),
            "no server has written to {}: check the --storage.* flags, and that the volume is mounted",
            self.storage.name
        );
        Ok(())
    }
}

impl Run<'_> {
    /// Fails if the storage is not the installation that the previous snapshot was taken from, or has lost its tenants. With `--replace`,
    /// the run continues and starts a new series of snapshots.
    pub(super) async fn check_installation(&mut self, stored: &BTreeSet<TenantId>) -> anyhow::Result<()> {
        let BackupRequest { storage, tenants: named, force_replace, .. } = self.request;
        let backed_up = self.read_last_directory().await?.map(|last| last.directory).unwrap_or_default();
        // Decide which of the backup's tenants the storage should still have. A tenant may be absent because it was erased, or because
        // an older snapshot was restored. For example, restoring Monday's snapshot leaves out a tenant that was created on Tuesday.
        let is_expected = |tenant: &TenantId| {
            let settings = &self.earlier.tenants[tenant.as_str()].settings;
            !self.directory.was_tenant_erased_since(tenant, settings) && !self.was_restored(tenant)
        };
        let expected: Vec<_> = self.earlier.tenant_ids().filter(is_expected).collect();
        let lacks_all = !expected.is_empty() && !expected.iter().any(|tenant| stored.contains(tenant));

        let why = if !backed_up.is_ancestor_of(&self.directory, &storage.bucket).await? {
            "its history of tenant and token changes differs from the backup's"
        } else if named.is_empty() && lacks_all {
            "it has none of the backup's tenants"
        } else {
            return Ok(());
        };
        ensure!(*force_replace, self.describe_other_installation(why));
        self.is_foreign = true;
        // Forget the previous snapshot only if this run backs up all tenants. If it backs up selected tenants, the backups of the other
        // tenants must stay, even with `--replace`.
        if named.is_empty() {
            self.earlier = Manifest::default();
        }
        Ok(())
    }

    /// Fails if the storage seems to be a different installation that uses the same tenant names. The evidence is that the storage has a
    /// new address, and that copying has failed for every tenant that is already in the backup. This check is needed for installations
    /// without a stored list of tenants and tokens.
    pub(super) fn check_some_tenant_continues(
        &self,
        stored: &BTreeSet<TenantId>,
        manifest: &Manifest,
    ) -> anyhow::Result<()> {
        let shared: Vec<_> = self.earlier.tenant_ids().filter(|tenant| stored.contains(tenant)).collect();
        let has_failed = |tenant: &TenantId| manifest.failures.contains_key(tenant.as_str());
        ensure!(
            self.has_same_source() || shared.is_empty() || !shared.iter().all(has_failed),
            self.describe_other_installation("none of the tenants that it shares with the backup could be copied")
        );
        Ok(())
    }

    pub(super) fn has_same_source(&self) -> bool {
        self.earlier.source.is_empty() || self.earlier.source == self.request.storage.name
    }

    fn describe_other_installation(&self, why: &str) -> String {
        let backup = match self.earlier.source.as_str() {
            "" => "The backup".to_owned(),
            source => format!("The backup of {source}"),
        };
        let storage = &self.request.storage.name;
        format!("{storage} is another installation, or has lost data: {why}. {backup} was not changed. {ADVICE}")
    }

    /// Compares a tenant's catalog with the one in its last snapshot, before anything is copied.
    pub(super) async fn check_catalog(
        &self,
        tenant: &TenantId,
        state: &CatalogState,
        last: &LastCopy<'_>,
    ) -> anyhow::Result<()> {
        // Skip the comparison if the tenant was restored after its last snapshot. A restore changes the catalog's version and its list of
        // write-ahead logs, and may have recreated the tenant.
        if self.was_restored(tenant) {
            return Ok(());
        }
        if self.directory.was_tenant_erased_since(tenant, &last.part.settings) {
            return self.check_drop(tenant, 0, last.count_lasting());
        }
        let spool = &self.spool;
        let is_logged = |log: &str| spool.has_log(tenant, log);
        let found = if self.has_same_source() {
            self.request.storage.catalog.detect_loss_since_backup(tenant, state, &last.state, &is_logged).await?
        } else {
            state.suspected_loss_since_backup(&last.state, &is_logged)
        };
        if let Some(why) = found.filter(|_| !self.request.force_replace) {
            bail!("{why}. {ADVICE}");
        }
        Ok(())
    }

    /// Fails if too many of the previously backed-up profiles are missing from the storage. `state` must include the rows of the
    /// write-ahead logs.
    pub(super) fn check_profiles(
        &self,
        tenant: &TenantId,
        state: &CatalogState,
        last: &LastCopy<'_>,
    ) -> anyhow::Result<()> {
        // Count only the profiles that already existed at the last snapshot, so that new profiles cannot hide a loss. They are recognised
        // by their positions in the write-ahead logs. A restore changes these positions, so after a restore, count all profiles.
        let is_restored = self.was_restored(tenant);
        let is_old_range = |range: &WriteAheadLogRange| range.from < last.state.last_flushed_segment(&range.log);
        let is_old = |meta: &BlockMeta| meta.log_ranges.is_empty() || meta.log_ranges.iter().any(is_old_range);
        let counted = state.blocks.values().filter(|meta| is_restored || is_old(meta));
        self.check_drop(tenant, counted.map(|meta| meta.profile_count()).sum(), last.count_lasting())
    }

    /// Whether the tenant was restored after its last snapshot.
    pub(super) fn was_restored(&self, tenant: &TenantId) -> bool {
        let Some(&restored_ms) = self.restore_times.get(tenant.as_str()) else { return false };
        let Some(part) = self.earlier.tenants.get(tenant.as_str()) else { return false };
        // Snapshots of release 0.3.0 do not record when the tenant was last restored. For these, compare the time of the restore with that
        // of the snapshot, although they come from different clocks.
        part.restored_ms.map_or(restored_ms > part.at_ms, |seen_ms| seen_ms != restored_ms)
    }

    /// Fails if this run would immediately drop more than half of a tenant's profiles from the backup. The backup had `before` profiles,
    /// and `left` would remain. The check passes with `--replace`, or if `--keep` retains the old snapshot.
    pub(super) fn check_drop(&self, tenant: &TenantId, left: u64, before: u64) -> anyhow::Result<()> {
        ensure!(
            self.keep_ms_of(tenant.as_str()) > 0 || self.request.force_replace || left >= before.div_ceil(2),
            "this run would drop {} of the {before} profiles from the backup, because the server's storage no longer has them. If they were lost by mistake, run `flamelake admin restore`. \
             Otherwise back up with --keep 7d (keeps them for a week) or --replace (drops them now)",
            before - left
        );
        Ok(())
    }
}
