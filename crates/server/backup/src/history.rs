//! Reads the list of snapshots in a backup. A plain copy without manifests is treated as a single snapshot.

use anyhow::bail;
use flamelake_admin::TenantsAndTokensSnapshot;
use flamelake_catalog::CatalogState;
use flamelake_model::{ErrorCode, TenantId};

use crate::index::IndexEntry;
use crate::manifest::{DIRECTORY, MANIFESTS, Manifest, Part};
use crate::objects::{DamagedObject, is_not_found};
use crate::place::PlaceKind;
use crate::timeline::{SnapshotTime, find_misdated};
use crate::{ProgressReporter, StorageOrBackup, format_timestamp};

/// All snapshots of one backup.
#[derive(Debug)]
pub(crate) struct History<'a> {
    place: &'a StorageOrBackup,
    pub(crate) kind: PlaceKind,
    /// The readable manifests, oldest first.
    pub(crate) manifests: Vec<Manifest>,
    /// The keys of the manifests that cannot be read.
    pub(crate) damaged: Vec<String>,
    report: ProgressReporter<'a>,
}

/// One copy of a tenant, or of the list of tenants and tokens. Later snapshots refer to the same copy until a backup run makes a new one.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PartVersion<'a> {
    /// The first snapshot that contains this copy.
    pub(crate) manifest: &'a Manifest,
    pub(crate) part: &'a Part,
}

impl PartVersion<'_> {
    pub(crate) fn date(self) -> SnapshotTime {
        // If the backup is a file-by-file copy of a server's bucket, `index` is empty and all times are estimates. Use the time of the
        // whole snapshot then, instead of the tenant's, because only the snapshot's time takes the write-ahead logs into account.
        let at_ms = if self.part.index.is_empty() { self.manifest.at_ms } else { self.part.at_ms };
        SnapshotTime { at_ms, is_misdated: self.manifest.is_misdated }
    }
}

impl<'a> History<'a> {
    pub(crate) async fn read(place: &'a StorageOrBackup, report: ProgressReporter<'a>) -> anyhow::Result<Self> {
        let mut history = Self { place, kind: place.kind().await?, manifests: Vec::new(), damaged: Vec::new(), report };
        if history.kind != PlaceKind::Snapshots {
            history.manifests.push(history.describe_layout().await?);
            return Ok(history);
        }
        for entry in place.bucket.list(MANIFESTS).await? {
            match Manifest::read(&place.bucket, &entry).await {
                Ok(manifest) => history.manifests.push(manifest),
                Err(error) if error.is::<DamagedObject>() => history.damaged.push(entry.key),
                // A concurrent backup run has removed the manifest since the listing.
                Err(error) if is_not_found(&error) => {}
                Err(error) => return Err(error),
            }
        }
        let times: Vec<_> = history.manifests.iter().map(|manifest| manifest.at_ms).collect();
        for (manifest, is_misdated) in history.manifests.iter_mut().zip(find_misdated(&times)) {
            manifest.is_misdated = is_misdated;
        }
        Ok(history)
    }

    /// Builds a manifest for a plain copy that has no manifests. The time of each tenant's copy is estimated from the newest object in its
    /// catalog.
    async fn describe_layout(&self) -> anyhow::Result<Manifest> {
        let StorageOrBackup { bucket, catalog, .. } = self.place;
        let mut manifest = Manifest { number: 1, ..Manifest::default() };
        let directory = self.read_directory_if_intact().await?;
        for tenant in catalog.tenants().await? {
            let written = bucket.list(&format!("tenants/{tenant}/catalog/")).await?;
            let at_ms = written.iter().map(|entry| entry.last_modified_ms).max().unwrap_or_default();
            let state = catalog.read_backup_copy(&tenant).await?.unwrap_or_default();
            let part = Part { at_ms, settings: directory.tenant_settings(&tenant), ..Part::measure(&state) };
            manifest.at_ms = manifest.at_ms.max(at_ms);
            manifest.tenants.insert(tenant.to_string(), part);
        }
        manifest.directory = Some(Part { at_ms: manifest.at_ms, ..Part::default() });
        Ok(manifest)
    }

    /// Adds the tenants that have rows only in the write-ahead logs, and no catalog yet. A plain copy of a storage can have such tenants.
    pub(crate) async fn add_logged_tenants(&mut self, tenants: impl Iterator<Item = &TenantId>) -> anyhow::Result<()> {
        let directory = self.read_directory_if_intact().await?;
        if let Some(manifest) = self.manifests.last_mut() {
            for tenant in tenants {
                let part = || Part { settings: directory.tenant_settings(tenant), ..Part::default() };
                manifest.tenants.entry(tenant.to_string()).or_insert_with(part);
            }
            let segments = self.place.bucket.list("log/").await?;
            manifest.at_ms = segments.iter().map(|entry| entry.last_modified_ms).fold(manifest.at_ms, i64::max);
        }
        Ok(())
    }

    /// Reads the list of tenants and tokens, and returns an empty list if it is damaged. A restore reads it again later, and reports the
    /// damage then.
    async fn read_directory_if_intact(&self) -> anyhow::Result<TenantsAndTokensSnapshot> {
        match TenantsAndTokensSnapshot::read(&self.place.bucket).await {
            Err(error) if error.code == ErrorCode::DataLoss => Ok(TenantsAndTokensSnapshot::default()),
            read => Ok(read?),
        }
    }

    /// Lists the distinct copies of `owner` in the backup, oldest first. `owner` is a tenant's name, or `@directory` for the list of
    /// tenants and tokens.
    pub(crate) fn list_versions(&self, owner: &str) -> Vec<PartVersion<'_>> {
        let all =
            self.manifests.iter().filter_map(|manifest| Some(PartVersion { manifest, part: manifest.part(owner)? }));
        let mut versions: Vec<_> = all.into_iter().collect();
        versions.dedup_by(|later, earlier| later.part.is_same_as(earlier.part));
        versions
    }

    /// A tenant name can be reused after its tenant was erased. If the backup has several tenants with this name, returns a text that
    /// explains how to select each one with `--at`.
    pub(crate) fn describe_lives(&self, tenant: &str) -> Option<String> {
        let versions = self.list_versions(tenant);
        let lives = versions.chunk_by(|a, b| {
            a.part.settings.earlier_tenants_with_same_name() == b.part.settings.earlier_tenants_with_same_name()
        });
        let describe = |version: &PartVersion<'_>| {
            format!(
                "life {} with --at {}",
                version.part.settings.earlier_tenants_with_same_name(),
                format_timestamp(version.date().at_ms)
            )
        };
        let lives: Vec<_> = lives.filter_map(<[_]>::last).map(describe).collect();
        (lives.len() > 1).then(|| format!("this tenant name was used more than once. Select {}", lives.join(", or ")))
    }

    /// Whether the newest manifest is damaged.
    pub(crate) fn is_newest_damaged(&self) -> bool {
        let newest = self.manifests.last().map(Manifest::key).unwrap_or_default();
        self.damaged.iter().any(|key| *key > newest)
    }

    /// Returns a tenant's catalog and its documents, such as settings and rules, from the copy that `part` describes.
    pub(crate) async fn read_tenant(
        &self,
        tenant: &TenantId,
        part: &Part,
    ) -> anyhow::Result<(CatalogState, Vec<IndexEntry>)> {
        if part.index.is_empty() {
            return self.place.read_tenant(tenant, self.kind, self.report).await;
        }
        let index = self.place.objects_of(tenant.as_str()).read_index(&part.index).await?;
        Ok((index.catalog()?, index.documents().cloned().collect()))
    }

    /// Reads the list of tenants and tokens from the manifest entry `part`. Also returns the objects that hold its change history and the
    /// usage records. If the backup is a file-by-file copy of a bucket, `part` has no index, so everything is read from the paths that
    /// servers use.
    pub(crate) async fn read_directory(
        &self,
        part: &Part,
    ) -> anyhow::Result<(TenantsAndTokensSnapshot, Vec<IndexEntry>)> {
        let index = if part.index.is_empty() {
            let directory = match TenantsAndTokensSnapshot::read(&self.place.bucket).await {
                Err(error) if error.code == ErrorCode::DataLoss => bail!(DamagedObject(error.message)),
                read => read?,
            };
            self.place.list_directory(&directory).await?
        } else {
            self.place.objects_of(DIRECTORY).read_index(&part.index).await?
        };
        Ok((index.directory()?, index.objects))
    }
}
