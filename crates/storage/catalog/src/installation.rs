//! Switches the whole installation to storage format 4 (docs/design/shards.md#upgrading-the-format).
//!
//! Earlier formats concern one tenant's catalog at a time. Format 4 begins at the distributors, which read no catalogs. So an object in the
//! bucket records the switch, and a process that restarts does not wait for `catalog.upgrade-delay` again.

use flamelake_block::meta::BLOCK_VERSION_WITH_SIZES;
use flamelake_runtime::boxed;

use crate::{CatalogError, CatalogStore};

/// An empty object that exists once the installation uses format 4.
const FORMAT_4_MARKER: &str = "cluster/format-4";

impl CatalogStore {
    /// Whether this process may write what format 4 has added: the sizes of profiles, plans and closed months.
    pub fn uses_format_4(&self) -> bool {
        self.inner.upgrade.is_in_use(&self.inner.config, BLOCK_VERSION_WITH_SIZES)
    }

    /// Switches this process to format 4 if the installation has switched or may do so now. Call it regularly until it returns true.
    /// With `may_write`, it also records the switch in the bucket.
    #[boxed]
    pub async fn try_format_4(&self, may_write: bool) -> Result<bool, CatalogError> {
        let inner = &self.inner;
        if inner.config.format_max < BLOCK_VERSION_WITH_SIZES {
            return Ok(false);
        }
        if inner.bucket.get_object_metadata(FORMAT_4_MARKER).await?.is_none() {
            // A listing of the tenants reveals a new installation, which need not wait.
            if !inner.upgrade.has_checked_installation() && !self.tenants().await?.is_empty() {
                self.disable_immediate_format_upgrade();
            }
            if self.max_writable_format_version() < BLOCK_VERSION_WITH_SIZES {
                return Ok(false);
            }
            if may_write {
                inner.bucket.put(FORMAT_4_MARKER, Vec::new().into()).await?;
            }
        }
        inner.upgrade.record_stored_format(BLOCK_VERSION_WITH_SIZES);
        Ok(true)
    }

    /// Records the switch if this store has read or written a catalog in format 4. After a restore, servers then store sizes from their
    /// first push on, and not only once they have come across such a catalog.
    #[boxed]
    pub async fn record_restored_format(&self) -> Result<(), CatalogError> {
        if self.uses_format_4() {
            self.inner.bucket.put(FORMAT_4_MARKER, Vec::new().into()).await?;
        }
        Ok(())
    }
}
