//! Cleans up the catalog after ingesters have left the cluster for good. For each write-ahead log, the catalog records the last segment
//! that was flushed to blocks, called the watermark. This module removes the watermarks of those ingesters. An ingester that restarts
//! removes its old watermarks itself.

use std::collections::BTreeSet;

use flamelake_model::TenantId;

use crate::{CatalogError, CatalogState, CatalogStore, Commit, keys};

/// The name prefix of the placeholder write-ahead logs that a restore from a backup records as the origin of its blocks. No real log has
/// such a name, because ingester names cannot contain `@`.
pub const BACKUP_RESTORE_LOG_NAME_PREFIX: &str = "@restore";

impl CatalogStore {
    /// Removes the catalog's record of the last flushed segment for the write-ahead logs of ingesters that are not in
    /// `cluster_member_names`. A log's record is removed only when the bucket has no segment of the log, and no block in the catalog has
    /// rows from it.
    ///
    /// The log may still be on a disk that is attached again later, and would then be replayed from its start. No row is counted twice,
    /// because the rows that were flushed from the log have all expired.
    ///
    /// `rows_expired_before_ms` is the Unix time in milliseconds before which rows have expired. If a delete request has emptied one of the
    /// log's blocks after that time, the record stays, so that a replay cannot bring back deleted rows.
    pub async fn prune_obsolete_watermarks(
        &self,
        tenant: &TenantId,
        state: &CatalogState,
        cluster_member_names: &BTreeSet<&str>,
        rows_expired_before_ms: i64,
    ) -> Result<(), CatalogError> {
        let mut logs: BTreeSet<&str> = state.covered.keys().map(String::as_str).collect();
        logs.retain(|log| log.split_once('/').is_some_and(|(ingester, _)| !cluster_member_names.contains(ingester)));
        // Keep the placeholder logs of restores from a backup. A restore is never in the list of cluster members, even while it is running.
        // Its next commit would fail if the catalog forgot the last flushed segment of its log now.
        logs.retain(|log| !log.starts_with(BACKUP_RESTORE_LOG_NAME_PREFIX));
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
        logs.retain(|log| erasures.emptied_at_ms.get(*log).is_none_or(|at_ms| *at_ms < rows_expired_before_ms));
        let mut drop_logs = Vec::new();
        for log in logs {
            if self.inner.bucket.list(&format!("{}{log}/", keys::LOGS)).await?.is_empty() {
                drop_logs.push(log.to_owned());
            }
        }
        self.commit(tenant, Commit { drop_logs, ..Commit::default() }).await.map(drop)
    }
}
