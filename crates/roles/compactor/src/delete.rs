//! Deletes by selector. An accepted delete is durable, and it is done when no stored copy of its rows is left
//! (docs/design/deletes.md#format-version-1).
//!
//! The objects in a delete's folder alone determine its progress. Each step is a put-if-absent or a catalog commit, so any process can
//! perform it at any time, even twice.

mod request;
mod http;
mod objects;
mod fence;
mod block_rewrite;
mod rewrite;
mod remaining;
mod purge;
mod notices;

use std::collections::{BTreeMap, BTreeSet};

use flamelake_api::roles::DeletedProfiles;
use flamelake_block::meta::Ulid;
use flamelake_catalog::CatalogState;
use flamelake_catalog::delete_objects::StoredDeleteRequest;
use flamelake_model::TenantId;
use flamelake_runtime::boxed;
use flamelake_wire::deletes::DeleteRequestStatus;
use futures::stream::{self, StreamExt};
use tracing::{info, warn};

pub use self::block_rewrite::{BlockAfterDelete, BlockRewrite};
pub use self::http::delete_api_routes;
use self::objects::{DeleteFolder, Rewritten};
pub use self::request::DeleteRequest;
use crate::Compactor;
use crate::config::TENANTS_AT_ONCE;
use crate::error::ProfileDeletionError;
use crate::service::DeleteRequestFilter;

impl Compactor {
    /// Accepts a delete. Once this succeeds, the delete is durable and will be completed. If all ingesters respond, it also sets the fence:
    /// the position in each write-ahead log up to which the delete applies.
    #[boxed]
    pub async fn create_delete_request(
        &self,
        tenant: &TenantId,
        request: &DeleteRequest,
    ) -> Result<DeleteRequestStatus, ProfileDeletionError> {
        let max = self.config.deletes_pending_max;
        if self.pending_deletes(tenant).await?.len() >= max {
            return Err(ProfileDeletionError::TooMany { max });
        }
        let id = Ulid::from_parts(u64::try_from(self.now_ms()).unwrap_or(0), self.deps.clock.random());
        let folder = DeleteFolder::new(&self.deps.bucket, tenant, id);
        let DeleteRequest { by, selector, predicate } = request.clone();
        folder.put_new(&StoredDeleteRequest::new(id, self.now_ms(), by, selector, &predicate)).await?;
        self.metrics.deletes_total.with_label_values(&["accepted"]).inc();
        info!(%tenant, delete = %id, selector = request.selector, "delete accepted");
        // The delete request is durable from here on. Failures of the next two steps are only logged, because a later round of the
        // compactor completes the request anyway.
        if let Err(error) = notices::put(&self.deps.bucket, tenant, id).await {
            warn!(%tenant, delete = %id, error = &error as &dyn std::error::Error, "the delete request is saved, but notifying the other compactors failed. The request will still run, but may finish later than usual");
        }
        if let Err(error) = self.fence(tenant, &folder).await {
            warn!(%tenant, delete = %id, error = &error as &dyn std::error::Error, "the delete request is saved, but its first step failed: making all ingesters write their recent profiles to storage. The compactor will retry; if this continues, check the ingesters and the bucket");
        }
        // Start the delete in this process at once, without waiting for the next round of the compactor that is responsible for the tenant.
        self.new_delete_tenants.lock().insert(tenant.clone());
        self.delete_accepted.notify_one();
        self.read_status(&folder).await?.ok_or_else(|| folder.damaged("request.json", "the object is missing"))
    }

    /// Reads the status of a delete, and estimates when it will be done.
    async fn read_status(&self, folder: &DeleteFolder) -> Result<Option<DeleteRequestStatus>, ProfileDeletionError> {
        let wait = self.deps.catalog.removed_block_delete_delay().saturating_add(self.config.cleanup_interval);
        let wait_ms = i64::try_from(wait.as_millis()).unwrap_or(i64::MAX);
        Ok(folder.status().await?.map(|status| {
            let done_ms = status.rewritten_at_ms.unwrap_or_else(|| self.now_ms()).saturating_add(wait_ms);
            DeleteRequestStatus { expected_done_at_ms: status.receipt.is_none().then_some(done_ms), ..status }
        }))
    }

    /// The status of a delete, or `None` if the id is unknown.
    #[boxed]
    pub async fn delete_request_status(
        &self,
        tenant: &TenantId,
        id: Ulid,
    ) -> Result<Option<DeleteRequestStatus>, ProfileDeletionError> {
        self.read_status(&DeleteFolder::new(&self.deps.bucket, tenant, id)).await
    }

    /// Returns the status of the tenant's newest `count` delete requests, newest first.
    #[boxed]
    pub async fn list_delete_requests(
        &self,
        tenant: &TenantId,
        count: usize,
    ) -> Result<Vec<DeleteRequestStatus>, ProfileDeletionError> {
        let mut out = Vec::new();
        for id in DeleteFolder::list(&self.deps.bucket, tenant).await?.keys().rev().take(count) {
            out.extend(self.read_status(&DeleteFolder::new(&self.deps.bucket, tenant, *id)).await?);
        }
        Ok(out)
    }

    /// Advances each pending delete of a tenant as far as possible, and returns how many are still pending.
    #[boxed]
    pub async fn process_tenant_deletes(&self, tenant: &TenantId) -> Result<usize, ProfileDeletionError> {
        let mut pending = 0;
        let mut failed = None;
        for id in self.pending_deletes(tenant).await? {
            match self.work_on_delete(tenant, id).await {
                Ok(true) => {}
                Ok(false) => pending += 1,
                Err(error) => {
                    pending += 1;
                    warn!(%tenant, delete = %id, error = &error as &dyn std::error::Error, "a step of a delete request failed; the compactor will retry it in its next round");
                    failed.get_or_insert(error);
                }
            }
        }
        failed.map_or(Ok(pending), Err)
    }

    /// Advances one delete, and returns whether it is done.
    async fn work_on_delete(&self, tenant: &TenantId, id: Ulid) -> Result<bool, ProfileDeletionError> {
        let folder = DeleteFolder::new(&self.deps.bucket, tenant, id);
        let Some((request, predicate)) = folder.predicate().await? else { return Ok(false) };
        let fence = self.fence(tenant, &folder).await?;
        let rewritten = match folder.rewritten().await? {
            Some(rewritten) => rewritten,
            None => self.rewrite_blocks(tenant, &folder, &fence, &predicate).await?,
        };
        // The matching rows have been removed, but a catalog repair or a restored backup may have brought an old block back afterwards.
        // Check such blocks before the delete request is reported as done.
        let suspects = |state: &CatalogState| rewritten.suspects(&fence, state);
        let state = self.rewrite_until_clean(tenant, &folder, &predicate, suspects).await?;
        let deleted = DeletedProfiles {
            id: id.to_string(),
            selector: predicate.selector.clone(),
            range: predicate.range,
            services: folder.list_affected_services().await?,
        };
        for data in &self.derived {
            data.erase(tenant, &deleted).await.map_err(ProfileDeletionError::Derived)?;
        }
        let remaining = match rewritten.knows_remaining {
            true => rewritten.remaining.clone(),
            false => self.find_remaining(tenant, &state, &fence, &predicate).await?,
        };
        self.purge(tenant, &folder, &request, &Rewritten { remaining, ..rewritten }, &state).await
    }

    async fn pending_deletes(&self, tenant: &TenantId) -> Result<Vec<Ulid>, ProfileDeletionError> {
        let all = DeleteFolder::list(&self.deps.bucket, tenant).await?;
        Ok(all.into_iter().filter(|(_, files)| !files.contains("receipt.json")).map(|(id, _)| id).collect())
    }

    /// Returns the blocks that must not be merged while delete requests are pending. Call this function after `state` was loaded.
    ///
    /// A request applies to each write-ahead log up to a certain position. If these positions are not yet stored for some request, the
    /// result is `None`. No block of the tenant may be merged then.
    pub(crate) async fn blocks_held_by_deletes(
        &self,
        tenant: &TenantId,
        state: &CatalogState,
    ) -> Result<Option<BTreeSet<Ulid>>, ProfileDeletionError> {
        let mut apart = BTreeSet::new();
        for (id, files) in DeleteFolder::list(&self.deps.bucket, tenant).await? {
            if files.contains("receipt.json") {
                continue;
            }
            self.schedule.record_pending_delete(tenant);
            let folder = DeleteFolder::new(&self.deps.bucket, tenant, id);
            let Some(fence) = folder.fence().await? else { return Ok(None) };
            let rewritten = if files.contains("rewritten.json") { folder.rewritten().await? } else { None };
            match rewritten {
                Some(rewritten) => apart.extend(rewritten.suspects(&fence, state).iter().map(|meta| meta.ulid)),
                None => apart.extend(
                    state
                        .blocks
                        .values()
                        .filter(|meta| fence.may_cover_any_rows(&meta.log_ranges))
                        .map(|meta| meta.ulid),
                ),
            }
        }
        Ok(Some(apart))
    }

    /// Advances the delete requests in `scope` as far as possible.
    #[boxed]
    pub async fn process_delete_requests(&self, scope: DeleteRequestFilter) {
        let mut tenants = std::mem::take(&mut *self.new_delete_tenants.lock());
        let mut notices = BTreeMap::new();
        if scope == DeleteRequestFilter::AllOwnedTenants {
            notices = notices::list(&self.deps.bucket).await.unwrap_or_else(|error| {
                self.metrics.delete_failures_total.inc();
                warn!(
                    error = &error as &dyn std::error::Error,
                    "cannot list the pending delete requests; the compactor will continue them in a later round"
                );
                BTreeMap::new()
            });
            tenants.extend(notices.keys().filter(|tenant| self.deps.ownership.owns(tenant)).cloned());
            tenants.extend(self.tenants_with_deletes().await);
        }
        let mut pending = 0;
        // Process one tenant at a time, because rewriting a block without its deleted rows needs as much memory as a merge.
        for tenant in &tenants {
            self.schedule.record_pending_delete(tenant);
            match self.process_tenant_deletes(tenant).await {
                Ok(0) => {
                    self.schedule.record_no_pending_delete(tenant, self.deps.clock.monotonic());
                    // The tenant has no pending delete request now, so remove the marker objects that announced its requests. The markers
                    // were listed before this check, so none of them belongs to a newer request.
                    if let Err(error) = self.deps.bucket.delete_all(&notices.remove(tenant).unwrap_or_default()).await {
                        info!(%tenant, error = &error as &dyn std::error::Error, "cannot remove the markers of finished deletes; this will be retried");
                    }
                }
                Ok(left) => pending += left,
                // `process_tenant_deletes` has already logged each failure.
                Err(_) => {
                    pending += 1;
                    self.metrics.delete_failures_total.inc();
                }
            }
        }
        if scope == DeleteRequestFilter::AllOwnedTenants {
            self.metrics.deletes_pending.set(i64::try_from(pending).unwrap_or(i64::MAX));
        }
    }

    /// Returns this compactor's tenants that have unfinished delete requests. Only the tenants whose periodic check is due are examined.
    /// The check reads the requests themselves, so it also finds one whose marker in `pending-deletes/` was never written.
    async fn tenants_with_deletes(&self) -> Vec<TenantId> {
        let mut owned = self.owned_tenants().await.unwrap_or_else(|error| {
            self.metrics.delete_failures_total.inc();
            warn!(
                error = &error as &dyn std::error::Error,
                "cannot list the tenants; the compactor will continue their delete requests in a later round"
            );
            Vec::new()
        });
        let now = self.deps.clock.monotonic();
        owned.retain(|tenant| self.schedule.is_delete_check_due(tenant, now));
        let check = |tenant: TenantId| async move {
            // If the tenant's delete requests cannot be read, treat the tenant as having some. The caller then tries again, and counts the
            // failure in the metrics.
            if !self.pending_deletes(&tenant).await.is_ok_and(|pending| pending.is_empty()) {
                return Some(tenant);
            }
            self.schedule.record_no_pending_delete(&tenant, now);
            None
        };
        let found: Vec<Option<TenantId>> = stream::iter(owned).map(check).buffered(TENANTS_AT_ONCE).collect().await;
        found.into_iter().flatten().collect()
    }

    pub(crate) fn now_ms(&self) -> i64 {
        self.deps.clock.unix_nanos() / 1_000_000
    }
}

#[cfg(test)]
mod tests;
