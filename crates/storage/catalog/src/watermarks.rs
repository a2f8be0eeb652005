//! Removes from the catalog the watermarks (the last flushed segment of each write-ahead log) of ingesters that have left the cluster for
//! good. An ingester that restarts removes its old watermarks itself.

use std::collections::BTreeSet;

use flamelake_model::TenantId;

use crate::{CatalogError, CatalogState, CatalogStore, Commit, keys};

impl CatalogStore {
    /// Removes the watermark (the last flushed segment) of each write-ahead log whose ingester is not among `members`. It does so only once
    /// the bucket has no segment of that log, and no block with its rows.
    ///
    /// Such a log may be on a disk that is attached again later, and would then be replayed from its start. That counts nothing twice,
    /// because the rows that were flushed from it have all expired. Rows before `retention_cutoff_ms`, in Unix milliseconds, are past the
    /// retention.
    pub async fn drop_old_watermarks(
        &self,
        tenant: &TenantId,
        state: &CatalogState,
        members: &BTreeSet<&str>,
        retention_cutoff_ms: i64,
    ) -> Result<(), CatalogError> {
        let mut logs: BTreeSet<&str> = state.covered.keys().map(String::as_str).collect();
        logs.retain(|log| log.split_once('/').is_some_and(|(ingester, _)| !members.contains(ingester)));
        for range in state.blocks.values().flat_map(|meta| &meta.log_ranges).chain(&state.lost) {
            logs.remove(range.log.as_str());
        }
        if logs.is_empty() {
            return Ok(());
        }
        // Without its watermark (last flushed segment), a log would be replayed in full, including rows that a user has deleted. So keep
        // the watermark until those rows would have expired anyway.
        let erasures = self.read_stored_deletes(tenant).await?;
        if erasures.is_emptied_incomplete {
            return Ok(());
        }
        logs.retain(|log| erasures.emptied_at_ms.get(*log).is_none_or(|at_ms| *at_ms < retention_cutoff_ms));
        let mut drop_logs = Vec::new();
        for log in logs {
            if self.inner.bucket.list(&format!("{}{log}/", keys::LOGS)).await?.is_empty() {
                drop_logs.push(log.to_owned());
            }
        }
        self.commit(tenant, Commit { drop_logs, ..Commit::default() }).await.map(drop)
    }
}
