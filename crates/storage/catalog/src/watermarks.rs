//! Cleans up the catalog after ingesters have left the cluster for good. For each write-ahead log, the catalog records the last segment
//! that was flushed to blocks, called the watermark. This module removes the watermarks of those ingesters. An ingester that restarts
//! removes its old watermarks itself.

use std::collections::BTreeSet;

use flamelake_model::TenantId;

use crate::{CatalogError, CatalogState, CatalogStore, Commit, keys};

/// How the names of the write-ahead logs begin that a restore from a backup invents for its blocks. Ingester names cannot contain `@`.
pub const RESTORE_LOG_PREFIX: &str = "@restore";

impl CatalogStore {
    /// Makes the catalog forget how far the write-ahead logs of departed ingesters were flushed. An ingester has departed if it is not in
    /// `cluster_member_names`. A log is forgotten only when the bucket has no segment of it, and the catalog has no block with its rows.
    ///
    /// Such a log may be on a disk that is attached again later, and would then be replayed from its start. No row is counted twice,
    /// because the rows that were flushed from the log have all expired. Rows before `retention_cutoff_ms`, in Unix milliseconds, are past
    /// the retention.
    pub async fn forget_departed_ingesters(
        &self,
        tenant: &TenantId,
        state: &CatalogState,
        cluster_member_names: &BTreeSet<&str>,
        retention_cutoff_ms: i64,
    ) -> Result<(), CatalogError> {
        let mut logs: BTreeSet<&str> = state.covered.keys().map(String::as_str).collect();
        logs.retain(|log| log.split_once('/').is_some_and(|(ingester, _)| !cluster_member_names.contains(ingester)));
        // A restore is never a member of the cluster, so its absence does not show that it has ended. It may be about to commit a block that
        // continues its log, and that commit would fail if the log were forgotten now.
        logs.retain(|log| !log.starts_with(RESTORE_LOG_PREFIX));
        for range in state.blocks.values().flat_map(|meta| &meta.log_ranges).chain(&state.lost) {
            logs.remove(range.log.as_str());
        }
        if logs.is_empty() {
            return Ok(());
        }
        // If the catalog forgets how far a log was flushed, the log could be replayed in full. That would bring back rows that a user has
        // deleted. So keep the log's flush position until those rows would have expired anyway.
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
