//! Restores a whole installation. The list of tenants and tokens is written before the tenants' data, so that each tenant's retention is
//! known before its blocks appear.
//!
//! At first, no server may use the destination, and it must have none of the tenants. The restore then records there that it has begun. If
//! it is interrupted, the same command can therefore finish it, even if servers have been started in the meantime.

use anyhow::{Context as _, bail, ensure};
use flamelake_admin::{TenantsAndTokensSnapshot, TenantsInRestoreTarget};
use flamelake_model::TenantId;
use futures::stream::{self, StreamExt as _};

use super::choice::describe_too_early;
use super::directory::WantedDirectory;
use super::plan::RestoreMode;
use super::tenant::RestoredDirectory;
use super::{RestoreRequest, RestoredProfileCounts, Run, TENANTS_AT_ONCE, installation_key};
use crate::format_timestamp;
use crate::history::PartVersion;
use crate::manifest::{DIRECTORY, Manifest};
use crate::timeline::{SnapshotTime, select};

impl Run<'_> {
    pub(super) async fn restore_installation(&self) -> anyhow::Result<RestoredProfileCounts> {
        let RestoreRequest { storage, report, .. } = self.request;
        let chosen = self.choose_manifest()?;
        let is_repeated = self.earlier_restores.contains(&installation_key(chosen));
        if !is_repeated {
            self.check_no_server()?;
        }
        report.note(format!("restoring the snapshot of {}", format_timestamp(chosen.at_ms)));
        let manifests = &self.history.manifests;
        let newest = manifests.iter().rfind(|manifest| manifest.installation == chosen.installation).unwrap_or(chosen);
        let wanted = self.roll_back_directory(chosen, newest).await?;
        ensure!(
            !chosen.tenants.is_empty() || !wanted.documents.is_empty(),
            "there is nothing to restore, because the backup has no tenants: check that the --backup.* flags point to your backup"
        );

        let own = self.read_own_directory(&wanted).await?;
        let records = own.as_ref().unwrap_or(&wanted.records);
        let tenants = self.list_remaining_tenants(chosen, &[records, &wanted.records]);
        for (tenant, _) in tenants.iter().filter(|_| !is_repeated) {
            ensure!(
                self.is_unused(tenant).await?,
                "cannot restore all tenants: the destination storage already has data of tenant {tenant}. Restore into an empty bucket or folder, or restore other tenants with `flamelake admin restore TENANT`"
            );
        }
        self.check_undone_deletes(&tenants, records, RestoreMode::Installation).await?;
        self.report_gaps(chosen, newest, records);

        let mut restored_names = vec![installation_key(chosen)];
        if !is_repeated {
            // The restore leaves out the tenants that were created after this snapshot. Record them as restored anyway, so that the next
            // backup does not report their absence as data loss.
            let later = newest.tenants.keys().filter(|name| !chosen.tenants.contains_key(*name));
            restored_names.extend(later.cloned());
        }
        storage.record_restore(restored_names).await?;
        self.install_directory(chosen, &wanted, own.is_some()).await?;
        let has_usage = own.is_none() && chosen.directory.is_some() && !wanted.is_damaged;
        let installation = RestoredDirectory { records, is_own: own.is_some(), has_usage };
        let directory = TenantsInRestoreTarget::open(&storage.bucket, &storage.clock).await?;
        let restore = async |(tenant, versions): &(TenantId, Vec<PartVersion<'_>>)| {
            Box::pin(self.restore_tenant(tenant, versions, &directory, Some(installation))).await
        };
        let outcomes: Vec<_> = stream::iter(&tenants).map(restore).buffer_unordered(TENANTS_AT_ONCE).collect().await;
        self.record_restores(outcomes.iter()).await?;

        // Tell the operator up to which time the backup knows about changes. Use the time at which the list of tenants and tokens was last
        // copied. A later snapshot may cover only selected tenants.
        let known = newest.directory.as_ref().filter(|part| !part.index.is_empty());
        report.note(format!(
            "the backup contains no changes after {}: repeat later deletes and tenant removals, and revoke again any tokens that were revoked later",
            format_timestamp(known.map_or(newest.at_ms, |part| part.at_ms))
        ));
        let restored = self.conclude(&outcomes)?;
        ensure!(
            !wanted.is_damaged,
            "the profiles were restored, but the backup's list of tenants and tokens is damaged and could not be restored. \
             Create the tokens again, and check each tenant's retention period"
        );
        Ok(restored)
    }

    fn check_no_server(&self) -> anyhow::Result<()> {
        match &self.evidence_of_use {
            Some(evidence) => bail!(
                "cannot restore all tenants, because the destination storage is in use by a server ({evidence}). \
                 Shut down all its servers cleanly, restore into an empty storage, or restore single tenants with `flamelake admin restore TENANT`"
            ),
            None => Ok(()),
        }
    }

    fn choose_manifest(&self) -> anyhow::Result<&Manifest> {
        let RestoreRequest { at_ms, undo, .. } = self.request;
        let manifests = &self.history.manifests;
        let find_missing =
            |manifest: &Manifest| undo.tenants.iter().find(|tenant| !manifest.tenants.contains_key(tenant.as_str()));
        let chosen = match *at_ms {
            Some(at_ms) => {
                let date_of =
                    |manifest: &Manifest| SnapshotTime { at_ms: manifest.at_ms, is_misdated: manifest.is_misdated };
                let dates: Vec<_> = manifests.iter().map(date_of).collect();
                &manifests[select(&dates, at_ms).with_context(|| describe_too_early(at_ms, manifests[0].at_ms))?]
            }
            None => {
                // The id of a delete is a ULID, which contains the time of the request.
                let is_early_enough = |manifest: &&Manifest| {
                    undo.deletes.iter().all(|id| !manifest.is_misdated && manifest.at_ms < id.timestamp_ms() as i64)
                };
                let early: Vec<_> = manifests.iter().filter(is_early_enough).collect();
                let with_tenants = early.iter().rfind(|manifest| find_missing(manifest).is_none());
                *with_tenants
                    .or(early.last())
                    .context("the backup has no snapshot from before the delete request given to --undo, so the deleted profiles cannot be restored")?
            }
        };
        let time = format_timestamp(chosen.at_ms);
        if let Some(unknown) = find_missing(chosen) {
            bail!(
                "the backup has no tenant {unknown} in its snapshot of {time}: check the name, or choose another snapshot with --at"
            );
        }
        ensure!(
            !chosen.expired.contains(DIRECTORY),
            "cannot restore all tenants from the snapshot of {time}, because part of that snapshot has expired. \
             Choose a later snapshot with --at, or name the tenants to restore. `flamelake admin snapshots` lists what the backup still has"
        );
        Ok(chosen)
    }

    /// Lists the snapshot's tenants. A tenant is left out if any of the lists of tenants in `directories` shows that it was erased after
    /// the snapshot.
    fn list_remaining_tenants<'m>(
        &self,
        chosen: &'m Manifest,
        directories: &[&TenantsAndTokensSnapshot],
    ) -> Vec<(TenantId, Vec<PartVersion<'m>>)> {
        let mut tenants = Vec::new();
        for tenant in chosen.tenant_ids() {
            let part = &chosen.tenants[tenant.as_str()];
            if directories.iter().any(|directory| directory.was_tenant_erased_since(&tenant, &part.settings)) {
                let note = format!(
                    "{tenant}: the tenant was removed, and is left out. To get it back, restore it by its name"
                );
                self.request.report.note(note);
            } else {
                tenants.push((tenant, vec![PartVersion { manifest: chosen, part }]));
            }
        }
        tenants
    }

    /// Reports each tenant whose copy is older than the chosen snapshot, or is missing from it.
    fn report_gaps(&self, chosen: &Manifest, newest: &Manifest, records: &TenantsAndTokensSnapshot) {
        let report = self.request.report;
        for (owner, why) in &chosen.failures {
            report.note(format!("{owner}: the backup run for this snapshot could not copy it: {why}"));
        }
        for (name, part) in &chosen.tenants {
            if part.at_ms != chosen.at_ms && !part.index.is_empty() {
                let time = format_timestamp(part.at_ms);
                report.note(format!(
                    "{name}: the snapshot has an older copy of this tenant from {time}, which lacks later profiles and deletes"
                ));
            }
            if let Some(lives) = self.history.describe_lives(name) {
                report.note(format!(
                    "{name}: this snapshot has life {}, and {lives}",
                    part.settings.earlier_tenants_with_same_name()
                ));
            }
        }
        for tenant in newest.tenant_ids().filter(|tenant| !chosen.tenants.contains_key(tenant.as_str())) {
            if !records.tenant_settings(&tenant).has_erasure_begun() {
                report.note(format!(
                    "{tenant}: only later snapshots have its profiles. To get them, restore it by its name"
                ));
            }
        }
    }

    async fn install_directory(
        &self,
        chosen: &Manifest,
        wanted: &WantedDirectory,
        has_own: bool,
    ) -> anyhow::Result<()> {
        if has_own {
            let note = "the storage has its own tenants and tokens, so those of the backup are not restored";
            self.request.report.note(note.to_owned());
            return Ok(());
        }
        // An interrupted restore may already have written the list of tenants and tokens, and servers may have been started afterwards. If
        // the stored list is the wanted one, leave it as it is.
        if self.evidence_of_use.is_some() {
            let stored = TenantsAndTokensSnapshot::read(&self.request.storage.bucket).await;
            if stored.is_ok_and(|stored| stored.has_same_tenants_and_tokens(&wanted.records)) {
                return Ok(());
            }
        }
        self.check_no_server()?;
        self.write_directory(chosen, wanted).await
    }
}
