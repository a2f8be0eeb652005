//! Sets the fence of a delete: the position in each write-ahead log up to which the delete applies.

use std::collections::BTreeMap;

use flamelake_catalog::CatalogState;
use flamelake_model::TenantId;
use futures::future::join_all;

use super::objects::{Fence, Folder};
use crate::Compactor;
use crate::error::DeleteError;

impl Compactor {
    /// Returns the delete's fence, and sets it first if necessary. Setting it requires every ingester to flush.
    pub(super) async fn fence(&self, tenant: &TenantId, folder: &Folder) -> Result<Fence, DeleteError> {
        if let Some(fence) = folder.fence().await? {
            return Ok(fence);
        }
        let members = self.deps.ingesters.all_for_admin();
        let flushed = join_all(members.iter().map(|member| member.api.flush(Some(tenant.clone())))).await;
        for (member, flushed) in members.iter().zip(flushed) {
            flushed.map_err(|error| DeleteError::Ingester { name: member.name.clone(), error })?;
        }
        // Rebuild the catalog first. If it lacked some stored blocks, the fence would miss their rows.
        let (_, state) = self.deps.catalog.rebuild(tenant).await?;
        folder.put_or_get(&Fence::new(self.now_ms(), state.version, logs(&state))).await
    }
}

/// The covered position of each log: its watermark, or the end of its rows in any live block if that is higher or the log has no watermark.
fn logs(state: &CatalogState) -> BTreeMap<String, u64> {
    let mut logs = state.covered.clone();
    for range in state.blocks.values().flat_map(|meta| &meta.log_ranges) {
        let through = logs.entry(range.log.clone()).or_default();
        *through = range.to.max(*through);
    }
    logs
}
