//! Reads what a place has in the layout of a storage: the source of a backup, a plain copy, or a backup without manifests. The results are
//! indexes whose documents have only been listed.

use anyhow::{bail, ensure};
use flamelake_admin::DirectoryCopy;
use flamelake_catalog::CatalogState;
use flamelake_catalog::delete_objects::{self, EMPTIED, REMOVED};
use flamelake_model::TenantId;
use flamelake_object_storage::ObjectEntry;

use crate::index::{Index, Object, OwnedObjects};
use crate::place::PlaceKind;
use crate::{Place, Report};

pub(crate) const ADMIN: &str = "admin/";
/// The folders of a tenant that are copied in another way, or that a compactor writes again. All others hold documents.
const NOT_DOCUMENTS: [&str; 5] = ["blocks", "catalog", "deletes", "grace", "live"];
/// The folders outside `tenants/` with an empty object for each tenant that has such documents.
const INDEXES: [&str; 2] = ["findings", "recording-rules"];
/// Maximum number of attempts while the source changes.
pub(crate) const ATTEMPTS_MAX: u32 = 10;

impl Place {
    pub(crate) fn objects_of<'a>(&'a self, owner: &'a str) -> OwnedObjects<'a> {
        OwnedObjects { bucket: &self.bucket, owner }
    }

    /// Returns a tenant's catalog and documents. The objects of deletes are those that belong to that version of the catalog.
    pub(crate) async fn read_tenant(
        &self,
        tenant: &TenantId,
        kind: PlaceKind,
        report: Report<'_>,
    ) -> anyhow::Result<(CatalogState, Vec<Object>)> {
        // The blocks that an interrupted backup has left must not be adopted.
        let copy = if kind == PlaceKind::Storage { None } else { self.catalog.read_copy(tenant).await? };
        let (state, mut documents) = match copy {
            Some(state) => {
                ensure!(state.version > 0, "its first backup has not been completed");
                (state, self.list_deletes(tenant).await?)
            }
            None => self.read_catalog_and_deletes(tenant, report).await?,
        };
        documents.extend(self.list_documents(tenant).await?);
        Ok((state, documents.into_iter().map(Object::listed).collect()))
    }

    async fn read_catalog_and_deletes(
        &self,
        tenant: &TenantId,
        report: Report<'_>,
    ) -> anyhow::Result<(CatalogState, Vec<ObjectEntry>)> {
        // The catalog and the deletes must be from the same moment. If a delete advanced between the two reads, it could claim to have
        // rewritten blocks that the catalog still lists. So list the deletes before and after, and compare.
        let count_steps = |deletes: &[ObjectEntry]| {
            let names = deletes.iter().filter_map(|entry| entry.key.rsplit('/').next());
            names.filter(|name| !name.starts_with(REMOVED) && !name.starts_with(EMPTIED)).count()
        };
        for _ in 0..ATTEMPTS_MAX {
            let before = self.list_deletes(tenant).await?;
            let (state, kept) = self.catalog.read_repaired(tenant).await?;
            let deletes = self.list_deletes(tenant).await?;
            if count_steps(&before) == count_steps(&deletes) {
                for (block, reason) in kept {
                    report.note(format!("{tenant}: block {block} is not live, and is left out: {reason}"));
                }
                return Ok((state.into_copy(), deletes));
            }
        }
        bail!("its deletes changed each time that the catalog was read: try again")
    }

    pub(crate) async fn list_deletes(&self, tenant: &TenantId) -> anyhow::Result<Vec<ObjectEntry>> {
        Ok(self.bucket.list(&delete_objects::folder(tenant)).await?)
    }

    /// Lists the documents other than deletes: settings, rules, findings, uploaded files and symbols.
    pub(crate) async fn list_documents(&self, tenant: &TenantId) -> anyhow::Result<Vec<ObjectEntry>> {
        let root = format!("tenants/{tenant}/");
        let mut documents = Vec::new();
        for folder in
            self.bucket.list_folders(&root).await?.iter().filter(|name| !NOT_DOCUMENTS.contains(&name.as_str()))
        {
            documents.extend(self.bucket.list(&format!("{root}{folder}/")).await?);
            if INDEXES.contains(&folder.as_str()) {
                documents.extend(self.bucket.head(&format!("{folder}/{tenant}")).await?);
            }
        }
        Ok(documents)
    }

    /// Returns the index of the directory, with its changes up to the version of `directory`, and the usage.
    pub(crate) async fn list_directory(&self, directory: &DirectoryCopy) -> anyhow::Result<Index> {
        let mut entries = self.bucket.list(ADMIN).await?;
        entries.retain(|entry| !directory.is_later_change(&entry.key));
        let objects = entries.into_iter().map(Object::listed).collect();
        Ok(Index { state: serde_json::to_string(directory)?, objects, ..Index::default() })
    }
}

/// Returns the key that a tenant's document has for another tenant.
pub(crate) fn key_for(key: &str, tenant: &TenantId) -> String {
    let mut words = Vec::from_iter(key.split('/'));
    if let Some(name) = words.get_mut(1) {
        *name = tenant.as_str();
    }
    words.join("/")
}
