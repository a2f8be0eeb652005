//! Gives a backup of release 0.2.0 its first manifest, so that it counts as a snapshot like any other. No object is copied or moved.

use flamelake_admin::DirectoryCopy;
use flamelake_model::{ErrorCode, TenantId};

use super::Backup;
use crate::history::History;
use crate::index::{Index, Object};
use crate::manifest::{DIRECTORY, MANIFESTS, Manifest, Part};
use crate::place::PlaceKind;
use crate::stored_block::description_key;

impl Backup<'_> {
    pub(super) async fn adopt_mirror(&self) -> anyhow::Result<()> {
        // An interrupted run may have written the manifest already, but not yet marked the place as a backup with snapshots.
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
                // Its blocks have not been verified yet.
                manifest.tenants.insert(name, Part { index, verified_ms: Some(i64::MIN), ..part });
            }
        }
        match DirectoryCopy::read(&self.backup.bucket).await {
            Err(error) if error.code == ErrorCode::DataLoss => {
                self.report.note(format!("the tenants and tokens in the backup are copied again: {}", error.message));
                manifest.directory = None;
            }
            read => {
                let index = self.backup.list_directory(&read?).await?;
                manifest.directory.get_or_insert_default().index = self.write_listed_index(DIRECTORY, index).await?;
            }
        }
        Ok(manifest)
    }

    /// Returns `None` if the first backup of the tenant was interrupted.
    async fn index_tenant(&self, tenant: &TenantId) -> anyhow::Result<Option<String>> {
        let Self { backup, report, .. } = self;
        if backup.catalog.read_copy(tenant).await?.is_some_and(|state| state.version == 0) {
            return Ok(None);
        }
        let (state, mut objects) = backup.read_tenant(tenant, PlaceKind::Mirror, *report).await?;
        for &block in state.blocks.keys() {
            objects.extend(backup.bucket.head(&description_key(tenant, block)).await?.map(Object::listed));
        }
        let index = Index { state: String::from_utf8(state.to_checkpoint())?, objects, ..Index::default() };
        self.write_listed_index(tenant.as_str(), index).await.map(Some)
    }

    /// Reads the checksums of the objects, and stores the index.
    async fn write_listed_index(&self, owner: &str, mut index: Index) -> anyhow::Result<String> {
        for object in &mut index.objects {
            let digest = object.at(&self.backup.bucket, &object.key).verify().await?;
            // The listed time is that of the copy, and says nothing about the storage.
            *object = Object { modified_ms: 0, ..object.with_digest(digest) };
        }
        self.backup.objects_of(owner).write_index(index, None).await
    }
}
