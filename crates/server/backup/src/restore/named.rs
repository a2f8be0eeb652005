//! Restores the tenants that the operator has named. Servers may use the storage meanwhile.

use std::collections::BTreeSet;

use anyhow::{Context as _, ensure};
use flamelake_admin::{DirectoryCopy, TargetDirectory};
use flamelake_model::TenantId;
use futures::stream::{self, StreamExt as _};

use super::choice::{Candidate, Wish, choose};
use super::deletes::{KnownDeletes, group_by_delete};
use super::plan::Manner;
use super::{Restore, Restored, Run, TENANTS_AT_ONCE, TenantOutcome};
use crate::history::Version;
use crate::index::Object;
use crate::objects::is_lost;

impl Run<'_> {
    pub(super) async fn restore_named(&self) -> anyhow::Result<Restored> {
        let Restore { storage, tenants, undo, report, .. } = self.request;
        ensure!(undo.tokens.is_empty(), "named tenants are restored without their tokens: create a new one");
        let newest = self.history.manifests.last().context("the backup has no snapshot")?;
        // Without manifests, the settings of the tenants come from the directory.
        if let Some(part) = newest.directory.as_ref().filter(|part| part.index.is_empty()) {
            self.history.read_directory(part).await.context("the limits of these tenants cannot be read")?;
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
            let stored = DirectoryCopy::read(&storage.bucket).await?;
            self.check_undone_deletes(&chosen, &stored, Manner::Named).await?;
        }

        let directory = TargetDirectory::open(&storage.bucket, &storage.clock).await?;
        let restore = async |(tenant, versions): &(TenantId, Vec<Version<'_>>)| {
            Box::pin(self.restore_tenant(tenant, versions, &directory, None)).await
        };
        outcomes.extend(stream::iter(&chosen).map(restore).buffer_unordered(TENANTS_AT_ONCE).collect::<Vec<_>>().await);
        // The record tells the next backup to accept a changed catalog. Write it only in the installation that this backup belongs to, so
        // that another one cannot overwrite the backup unnoticed.
        if newest.source.is_empty() || self.is_storage_of(newest) {
            self.record_restores(outcomes.iter()).await?;
        }
        self.conclude(&outcomes)
    }

    /// Returns the states of a tenant from which it is restored, the newest first.
    async fn choose_versions(&self, tenant: &TenantId) -> anyhow::Result<Vec<Version<'_>>> {
        let Restore { at_ms, undo, .. } = self.request;
        let mut versions = self.history.list_versions(tenant.as_str());
        let newest = versions.last().with_context(|| format!("the source has no tenant {tenant}"))?.manifest;
        // The snapshots of an installation that `--replace` has overwritten are only taken on request.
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
                    Err(error) if is_lost(&error) => continue,
                    Err(error) => return Err(error),
                }
            }
            readable.push(version);
            candidates.push(Candidate { date: version.date(), settings: &version.part.settings, deletes });
        }
        let mut stored = KnownDeletes::default();
        for name in BTreeSet::from([tenant, self.request.target_of(tenant)]).into_iter().filter(|_| needs_deletes) {
            let listed = self.request.storage.list_deletes(name).await?;
            stored.add(&group_by_delete(listed.into_iter().map(Object::listed)));
        }

        let wish = Wish { tenant, at_ms: *at_ms, undo: &undo.deletes, stored: &stored };
        Ok(choose(&candidates, wish)?.into_iter().map(|position| readable[position]).collect())
    }
}
