//! Drops the watermarks of ingesters that have left the cluster for good. An ingester that restarts drops its own old
//! watermarks.

use std::collections::BTreeSet;

use flamelake_model::TenantId;

use crate::{CatalogError, CatalogState, CatalogStore, Commit, keys};

impl CatalogStore {
    /// Drops the watermark of each log whose ingester is not among `members`, once no segment and no block of that log
    /// is left.
    ///
    /// Such a log may be on a disk that is attached again later. Its covered rows have all expired by then, so
    /// replaying them counts nothing twice. `expired_ms` is the time, in Unix milliseconds, before which rows are past
    /// the retention.
    pub async fn drop_old_watermarks(
        &self,
        tenant: &TenantId,
        state: &CatalogState,
        members: &BTreeSet<&str>,
        expired_ms: i64,
    ) -> Result<(), CatalogError> {
        let mut logs: BTreeSet<&str> = state.covered.keys().map(String::as_str).collect();
        logs.retain(|log| log.split_once('/').is_some_and(|(ingester, _)| !members.contains(ingester)));
        for range in state.blocks.values().flat_map(|meta| &meta.log_ranges).chain(&state.lost) {
            logs.remove(range.log.as_str());
        }
        if logs.is_empty() {
            return Ok(());
        }
        // Deleted rows must never be replayed, so keep the watermark of their log until they would have expired.
        let erasures = self.read_stored_deletes(tenant).await?;
        if erasures.is_emptied_incomplete {
            return Ok(());
        }
        logs.retain(|log| erasures.emptied_at_ms.get(*log).is_none_or(|at_ms| *at_ms < expired_ms));
        let mut drop_logs = Vec::new();
        for log in logs {
            if self.inner.bucket.list(&format!("{}{log}/", keys::LOGS)).await?.is_empty() {
                drop_logs.push(log.to_owned());
            }
        }
        self.commit(tenant, Commit { drop_logs, ..Commit::default() }).await.map(drop)
    }
}
