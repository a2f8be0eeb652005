//! Reads a tenant's catalog and lists its other objects, from the paths that servers use. This works for the servers' bucket, a
//! file-by-file copy of it, and a backup without manifests. The listed objects are not read, so the results have no checksums.

use anyhow::{bail, ensure};
use flamelake_admin::TenantsAndTokensSnapshot;
use flamelake_catalog::CatalogState;
use flamelake_catalog::delete_objects::{self, EMPTIED_BLOCK_RECORD_PREFIX, REMOVED_BLOCK_RECORD_PREFIX};
use flamelake_model::TenantId;
use flamelake_object_storage::StoredObjectMetadata;

use crate::index::{Index, IndexEntry, OwnedObjects};
use crate::place::PlaceKind;
use crate::{ProgressReporter, StorageOrBackup};

pub(crate) const ADMIN: &str = "admin/";
/// The subfolders of a tenant that a backup does not copy object by object. They need special handling, cannot be read, or are
/// recreated by the compactor.
const NOT_DOCUMENTS: [&str; 6] = ["blocks", "catalog", "damaged", "deletes", "grace", "live"];
/// The folders outside `tenants/` that list which tenants have findings or recording rules. They hold one empty object for each such
/// tenant.
const INDEXES: [&str; 2] = ["findings", "recording-rules"];
/// Maximum number of attempts to read or copy data that servers are changing concurrently.
pub(crate) const ATTEMPTS_MAX: u32 = 10;

impl StorageOrBackup {
    pub(crate) fn objects_of<'a>(&'a self, owner: &'a str) -> OwnedObjects<'a> {
        OwnedObjects { bucket: &self.bucket, owner }
    }

    /// Returns a tenant's catalog and documents. The objects of its deletes are consistent with that version of the catalog.
    pub(crate) async fn read_tenant(
        &self,
        tenant: &TenantId,
        kind: PlaceKind,
        report: ProgressReporter<'_>,
    ) -> anyhow::Result<(CatalogState, Vec<IndexEntry>)> {
        // In a backup, read the catalog exactly as it is stored. The normal way of reading repairs a catalog by adding unlisted blocks.
        // Here that would add the leftovers of an interrupted backup run.
        let copy = if kind == PlaceKind::Storage { None } else { self.catalog.read_backup_copy(tenant).await? };
        let (state, mut documents) = match copy {
            Some(state) => {
                ensure!(
                    state.version > 0,
                    "the backup has no complete copy of this tenant, because the first backup of the tenant did not finish. \
                     Use another backup, or run `flamelake admin backup` again if the original storage still exists"
                );
                (state, self.list_deletes(tenant).await?)
            }
            None => self.read_catalog_and_deletes(tenant, report).await?,
        };
        documents.extend(self.list_documents(tenant).await?);
        Ok((state, documents.into_iter().map(IndexEntry::from_listing).collect()))
    }

    async fn read_catalog_and_deletes(
        &self,
        tenant: &TenantId,
        report: ProgressReporter<'_>,
    ) -> anyhow::Result<(CatalogState, Vec<StoredObjectMetadata>)> {
        // The catalog and the progress of delete requests must be from the same moment. Otherwise a delete request could appear to be
        // finished while the catalog still lists the blocks with its rows. So list the objects of the delete requests before and after
        // reading the catalog, and retry if they have progressed.
        let count_steps = |deletes: &[StoredObjectMetadata]| {
            let names = deletes.iter().filter_map(|entry| entry.key.rsplit('/').next());
            names
                .filter(|name| {
                    !name.starts_with(REMOVED_BLOCK_RECORD_PREFIX) && !name.starts_with(EMPTIED_BLOCK_RECORD_PREFIX)
                })
                .count()
        };
        for _ in 0..ATTEMPTS_MAX {
            let before = self.list_deletes(tenant).await?;
            let preview = self.catalog.preview_repair(tenant).await?;
            let deletes = self.list_deletes(tenant).await?;
            if count_steps(&before) == count_steps(&deletes) {
                for (block, reason) in preview.kept_outside_catalog {
                    report.note(format!("{tenant}: block {block} is not in the catalog, and is skipped: {reason}"));
                }
                return Ok((preview.state.into_backup_copy(), deletes));
            }
        }
        bail!("cannot read a consistent state of the tenant, because its delete requests keep changing: try again")
    }

    pub(crate) async fn list_deletes(&self, tenant: &TenantId) -> anyhow::Result<Vec<StoredObjectMetadata>> {
        Ok(self.bucket.list(&delete_objects::delete_requests_folder(tenant)).await?)
    }

    /// Lists the documents other than deletes: settings, rules, findings, uploaded files and symbols.
    pub(crate) async fn list_documents(&self, tenant: &TenantId) -> anyhow::Result<Vec<StoredObjectMetadata>> {
        let root = format!("tenants/{tenant}/");
        let mut documents = Vec::new();
        for folder in
            self.bucket.list_folders(&root).await?.iter().filter(|name| !NOT_DOCUMENTS.contains(&name.as_str()))
        {
            documents.extend(self.bucket.list(&format!("{root}{folder}/")).await?);
            if INDEXES.contains(&folder.as_str()) {
                documents.extend(self.bucket.get_object_metadata(&format!("{folder}/{tenant}")).await?);
            }
        }
        Ok(documents)
    }

    /// Lists what a snapshot must copy besides the tenants' data. That is the list of tenants and tokens in `directory`, the stored changes
    /// that led to this list, and the usage records.
    pub(crate) async fn list_directory(&self, directory: &TenantsAndTokensSnapshot) -> anyhow::Result<Index> {
        let mut entries = self.bucket.list(ADMIN).await?;
        entries.retain(|entry| !directory.is_older_than_change(&entry.key));
        let objects = entries.into_iter().map(IndexEntry::from_listing).collect();
        Ok(Index { state: serde_json::to_string(directory)?, objects, ..Index::default() })
    }
}

/// Returns the object key `key` with its tenant name replaced by `tenant`. For example, `tenants/old/settings/1` becomes
/// `tenants/new/settings/1`.
pub(crate) fn key_for_tenant(key: &str, tenant: &TenantId) -> String {
    let mut words: Vec<_> = key.split('/').collect();
    if let Some(name) = words.get_mut(1) {
        *name = tenant.as_str();
    }
    words.join("/")
}
