//! Upgrades a backup that Flamelake 0.2.0 wrote. Such a backup has no manifest, the file that describes a snapshot. Writing one turns it
//! into an ordinary snapshot, without copying or moving any object.

use flamelake_admin::TenantsAndTokensSnapshot;
use flamelake_model::{ErrorCode, TenantId};

use super::BackupRequest;
use crate::history::History;
use crate::index::{Index, IndexEntry};
use crate::manifest::{DIRECTORY, MANIFESTS, Manifest, Part};
use crate::place::PlaceKind;
use crate::stored_block::block_json_key;

impl BackupRequest<'_> {
    pub(super) async fn adopt_mirror(&self) -> anyhow::Result<()> {
        // An interrupted run may have written the manifest already, but not yet the marker object which says that this backup has
        // manifests.
        if self.backup.bucket.list(MANIFESTS).await?.is_empty() {
            self.describe_mirror().await?.create(&self.backup.bucket).await?;
        }
        self.backup.mark_as_backup().await
    }

    async fn describe_mirror(&self) -> anyhow::Result<Manifest> {
        let mut manifest = History::read(self.backup, self.report).await?.manifests.pop().unwrap_or_default();
        manifest.installation = format!("{:032x}", self.backup.clock.random());
        for (name, part) in std::mem::take(&mut manifest.tenants) {
            if let Some(index) = self.index_tenant(&TenantId::parse(&name)?).await? {
                // Release 0.2.0 did not verify blocks, so make the next run verify all of them.
                manifest.tenants.insert(name, Part { index, verified_ms: Some(i64::MIN), ..part });
            }
        }
        match TenantsAndTokensSnapshot::read(&self.backup.bucket).await {
            Err(error) if error.code == ErrorCode::DataLoss => {
                self.report.note(format!(
                    "the tenants and tokens in the backup are damaged, and will be copied again: {}",
                    error.message
                ));
                manifest.directory = None;
            }
            read => {
                let index = self.backup.list_directory(&read?).await?;
                manifest.directory.get_or_insert_default().index = self.write_listed_index(DIRECTORY, index).await?;
            }
        }
        Ok(manifest)
    }

    /// Writes the index that lists a tenant's objects in the backup, and returns its checksum. Returns `None` if the tenant's first backup
    /// was interrupted.
    async fn index_tenant(&self, tenant: &TenantId) -> anyhow::Result<Option<String>> {
        let Self { backup, report, .. } = self;
        if backup.catalog.read_backup_copy(tenant).await?.is_some_and(|state| state.version == 0) {
            return Ok(None);
        }
        let (state, mut objects) = backup.read_tenant(tenant, PlaceKind::Mirror, *report).await?;
        for &block in state.blocks.keys() {
            objects.extend(
                backup.bucket.get_object_metadata(&block_json_key(tenant, block)).await?.map(IndexEntry::from_listing),
            );
        }
        let index = Index { state: String::from_utf8(state.to_checkpoint())?, objects, ..Index::default() };
        self.write_listed_index(tenant.as_str(), index).await.map(Some)
    }

    /// Reads each object in `index` to compute its checksum. Then it stores the index in the backup, and returns the index's own checksum.
    async fn write_listed_index(&self, owner: &str, mut index: Index) -> anyhow::Result<String> {
        for object in &mut index.objects {
            let digest = object.source_at(&self.backup.bucket, &object.key).verify().await?;
            // The listing gives the modification time of the copy, not that of the original, so discard it.
            *object = IndexEntry { modified_ms: 0, ..object.with_digest(digest) };
        }
        self.backup.objects_of(owner).write_index(index, None).await
    }
}
