//! Closes leftover marks in the catalog, which no ingester will ever close (docs/design/pushes.md#marks-that-are-lost-or-left-over).
//!
//! An ingester opens a mark in a tenant's catalog while it holds rows that are not in blocks, so that queries are sent to it. A mark is
//! left over if its ingester has left the ring. A repair of the catalog replaces all marks with a single mark that sends queries to every
//! ingester.

use flamelake_catalog::{CatalogError, CatalogState, Commit, IngesterMark};
use flamelake_model::TenantId;
use futures::future::join_all;
use tracing::{info, warn};

use crate::Compactor;

impl Compactor {
    /// Removes the entries in the tenant's catalog that direct queries to an ingester (marks), if no ingester will ever remove them itself.
    /// A catalog repair leaves a special mark that directs queries to all ingesters. Returns `true` if that mark had to stay, so that the
    /// next round must try again.
    pub(crate) async fn close_stray_marks(
        &self,
        tenant: &TenantId,
        state: &CatalogState,
    ) -> Result<bool, CatalogError> {
        let members = self.deps.ingesters.all_ingesters();
        let mut close = Vec::<IngesterMark>::new();
        let mut is_unfinished = false;
        for mark in &state.marks {
            match mark.ingester() {
                Some(name) if members.iter().any(|member| member.name == name) => {}
                // The ingester has left the cluster, but its mark in the catalog still directs queries to it. Close the mark if the
                // ingester has no write-ahead log left in the bucket. Its rows are then all in blocks, because a log is not deleted
                // earlier. Logs on local disks have no marks.
                Some(name) if self.deps.bucket.list(&format!("log/{name}/")).await?.is_empty() => {
                    close.push(mark.clone())
                }
                Some(_) => {}
                None if self.collect_marks(tenant).await => close.push(mark.clone()),
                None => is_unfinished = true,
            }
        }
        if !close.is_empty() {
            self.deps.catalog.commit(tenant, Commit::from_mark_changes(&[], &close)).await?;
            info!(%tenant, marks = close.len(), "closed leftover catalog marks, so queries are no longer sent to ingesters that have no rows of the tenant");
        }
        Ok(is_unfinished)
    }

    /// Makes every ingester flush the tenant, and returns whether all succeeded. In doing so, each ingester recreates its mark (the catalog
    /// entry that directs queries to it) if the catalog has lost it.
    async fn collect_marks(&self, tenant: &TenantId) -> bool {
        let members = self.deps.ingesters.all_ingesters();
        let flushed = join_all(members.iter().map(|member| member.api.flush(Some(tenant.clone())))).await;
        let failed = members.iter().zip(flushed).find_map(|(member, outcome)| Some((&member.name, outcome.err()?)));
        if let Some((ingester, error)) = &failed {
            warn!(%tenant, ingester, %error, "cannot finish repairing the tenant's list of blocks, because an ingester failed to store its recent profiles; will retry. Until then, the tenant's queries go to all ingesters and may be slower. If this continues, check that ingester");
        }
        // An empty list of ingesters means that this process has not read the cluster's member list yet. It does not show that all
        // ingesters have flushed.
        failed.is_none() && !members.is_empty()
    }
}
