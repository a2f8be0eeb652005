//! Restores the tenants that the operator has named. Servers may use the storage meanwhile.

use std::collections::BTreeSet;

use anyhow::{Context as _, ensure};
use flamelake_admin::{TenantsAndTokensSnapshot, TenantsInRestoreTarget};
use flamelake_model::TenantId;
use futures::stream::{self, StreamExt as _};

use super::choice::{Candidate, SnapshotCriteria, choose};
use super::deletes::{KnownDeletes, group_by_delete};
use super::plan::RestoreMode;
use super::{RestoreRequest, RestoredProfileCounts, Run, TENANTS_AT_ONCE, TenantOutcome};
use crate::history::PartVersion;
use crate::index::IndexEntry;
use crate::objects::is_missing_or_damaged;

impl Run<'_> {
    pub(super) async fn restore_named(&self) -> anyhow::Result<RestoredProfileCounts> {
        let RestoreRequest { storage, tenants, undo, report, .. } = self.request;
        ensure!(
            undo.tokens.is_empty(),
            "--undo token:NAME brings back a revoked token, which works only in a restore of all tenants, but this command names tenants. \
             Remove --undo token:NAME, and create a new token after the restore"
        );
        let newest = self.history.manifests.last().context("the backup has no snapshot: check the --backup.* flags")?;
        // If the backup has no manifests, the tenants' settings come from its list of tenants and tokens, so that list must be readable.
        if let Some(part) = newest.directory.as_ref().filter(|part| part.index.is_empty()) {
            self.history
                .read_directory(part)
                .await
                .context("the limits of the tenants to restore cannot be read from the backup")?;
        }

        let mut outcomes = Vec::new();
        let mut chosen = Vec::new();
        for tenant in tenants {
            match self.choose_versions(tenant).await {
                Ok(versions) => chosen.push((tenant.clone(), versions)),
                Err(error) => {
                    report.fault(format!("{tenant}: {error:#}"));
                    outcomes.push(TenantOutcome { target: self.request.target_of(tenant).clone(), restored: None });
                }
            }
        }
        if !chosen.is_empty() {
            let stored = TenantsAndTokensSnapshot::read(&storage.bucket).await?;
            self.check_undone_deletes(&chosen, &stored, RestoreMode::Named).await?;
        }

        let directory = TenantsInRestoreTarget::open(&storage.bucket, &storage.clock).await?;
        let restore = async |(tenant, versions): &(TenantId, Vec<PartVersion<'_>>)| {
            Box::pin(self.restore_tenant(tenant, versions, &directory, None)).await
        };
        outcomes.extend(stream::iter(&chosen).map(restore).buffer_unordered(TENANTS_AT_ONCE).collect::<Vec<_>>().await);
        // Record the restore, so that the next backup run does not refuse the tenants because their catalogs differ from the last snapshot.
        // Do this only in the installation that the backup was taken from. In any other installation, the record would let a backup run
        // overwrite this backup.
        if newest.source.is_empty() || self.is_storage_of(newest) {
            self.record_restores(outcomes.iter()).await?;
        }
        self.conclude(&outcomes)
    }

    /// Returns the copies of a tenant that the restore reads, newest first.
    pub(super) async fn choose_versions(&self, tenant: &TenantId) -> anyhow::Result<Vec<PartVersion<'_>>> {
        let RestoreRequest { at_ms, undo, .. } = self.request;
        let mut versions = self.history.list_versions(tenant.as_str());
        let newest = versions
            .last()
            .with_context(|| format!("the backup has no tenant {tenant}: check the name and the --backup.* flags"))?
            .manifest;
        // Snapshots of an installation that was overwritten with `--replace` are used only if `--at` selects them.
        versions.retain(|version| at_ms.is_some() || version.manifest.installation == newest.installation);

        // Only `--undo` needs to know which deletes each snapshot has.
        let needs_deletes = at_ms.is_none() && !undo.deletes.is_empty();
        let mut readable = Vec::new();
        let mut candidates = Vec::new();
        for version in versions {
            let mut deletes = KnownDeletes::default();
            if needs_deletes {
                match self.history.read_tenant(tenant, version.part).await {
                    Ok((_, documents)) => deletes.add(&group_by_delete(documents)),
                    Err(error) if is_missing_or_damaged(&error) => continue,
                    Err(error) => return Err(error),
                }
            }
            readable.push(version);
            candidates.push(Candidate { date: version.date(), settings: &version.part.settings, deletes });
        }
        let mut stored = KnownDeletes::default();
        for name in BTreeSet::from([tenant, self.request.target_of(tenant)]).into_iter().filter(|_| needs_deletes) {
            let listed = self.request.storage.list_deletes(name).await?;
            stored.add(&group_by_delete(listed.into_iter().map(IndexEntry::from_listing)));
        }

        let criteria = SnapshotCriteria { tenant, at_ms: *at_ms, undo: &undo.deletes, stored: &stored };
        Ok(choose(&candidates, criteria)?.into_iter().map(|position| readable[position]).collect())
    }
}
