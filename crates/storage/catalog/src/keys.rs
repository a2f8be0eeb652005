//! The object keys under which catalogs are stored. Every key contains the tenant id, so that tenants never see each other's data (promise
//! P4).

use flamelake_model::TenantId;
use flamelake_object_storage::StoredObjectMetadata;

/// The folder of all tenants.
pub(crate) const TENANTS: &str = "tenants/";

/// The folder of the write-ahead logs in the bucket (docs/design/log.md#format-version-1).
pub(crate) const LOGS: &str = "log/";

pub(crate) fn segment(log: &str, seq: u64) -> String {
    format!("{LOGS}{log}/{seq:020}")
}

/// Whether an object below `log/` may contain profiles. Each such object is one segment of a write-ahead log, and the first segment of a
/// log in a bucket is always empty.
pub(crate) fn may_hold_rows(key: &str) -> bool {
    key.split('/').nth(3).is_some_and(|name| name.parse() != Ok(1_u64))
}

pub(crate) fn catalog_folder(tenant: &TenantId) -> String {
    format!("tenants/{tenant}/catalog/")
}

pub(crate) fn commit(tenant: &TenantId, version: u64) -> String {
    format!("tenants/{tenant}/catalog/{version:020}.json")
}

pub(crate) fn checkpoint(tenant: &TenantId, version: u64) -> String {
    format!("tenants/{tenant}/catalog/checkpoints/{version:020}.json")
}

pub(crate) fn blocks_folder(tenant: &TenantId) -> String {
    format!("tenants/{tenant}/blocks/")
}

/// Returns the folder that keeps the files of the damaged blocks which a repair has replaced.
pub fn damaged_blocks_folder(tenant: &TenantId) -> String {
    format!("{TENANTS}{tenant}/damaged/")
}

pub(crate) fn grace(tenant: &TenantId, name: &str) -> String {
    format!("tenants/{tenant}/grace/{name}.json")
}

/// A listing of the catalog's objects. Commits and checkpoints are each sorted by version.
#[derive(Debug, Default)]
pub(crate) struct CatalogListing {
    pub(crate) commits: Vec<(u64, StoredObjectMetadata)>,
    pub(crate) checkpoints: Vec<(u64, StoredObjectMetadata)>,
}

impl CatalogListing {
    pub(crate) fn from_entries(tenant: &TenantId, entries: Vec<StoredObjectMetadata>) -> Self {
        let folder = catalog_folder(tenant);
        let mut listed = Self::default();
        for entry in entries {
            let Some(name) = entry.key.strip_prefix(&folder) else { continue };
            let (list, name) = match name.strip_prefix("checkpoints/") {
                Some(name) => (&mut listed.checkpoints, name),
                None => (&mut listed.commits, name),
            };
            if let Some(version) =
                name.strip_suffix(".json").filter(|stem| stem.len() == 20).and_then(|stem| stem.parse().ok())
            {
                list.push((version, entry));
            }
        }
        listed
    }

    /// Returns the highest version of any object, or 0 if there are no objects.
    pub(crate) fn last_version(&self) -> u64 {
        let last_commit = self.commits.last().map_or(0, |(version, _)| *version);
        last_commit.max(self.last_checkpoint())
    }

    /// Returns the version of the newest checkpoint, or 0 if there are no checkpoints.
    pub(crate) fn last_checkpoint(&self) -> u64 {
        self.checkpoints.last().map_or(0, |(version, _)| *version)
    }
}
