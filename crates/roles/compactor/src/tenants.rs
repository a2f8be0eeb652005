//! Finds the tenants that this process owns, and follows the changes of their catalogs with as few requests as possible.

use std::collections::BTreeMap;
use std::sync::Arc;

use flamelake_api::roles::broadcast::{
    ClusterBroadcastHandler, decode_cluster_message_from_json, encode_cluster_message_as_json,
};
use flamelake_catalog::{CatalogError, CatalogState};
use flamelake_model::{StatusError, TenantId};

use crate::Compactor;
use crate::schedule::CatalogSummary;

impl Compactor {
    /// Returns the tenants that this compactor is responsible for, sorted by name. It also forgets the scheduled work of all other tenants,
    /// and stops the timers that delay the removal of their expired blocks.
    pub(crate) async fn owned_tenants(&self) -> Result<Vec<TenantId>, CatalogError> {
        let all = self.deps.catalog.tenants().await?;
        let (owned, others): (Vec<_>, Vec<_>) = all.into_iter().partition(|tenant| self.deps.ownership.owns(tenant));
        let is_owned = |tenant: &TenantId| owned.binary_search(tenant).is_ok();
        for tenant in others.iter().chain(&self.schedule.retain(is_owned)) {
            self.deps.catalog.pause_grace_periods(tenant);
        }
        self.excluded.lock().retain(|tenant, _| is_owned(tenant) || self.shared.contains(tenant));
        self.upload_bytes.lock().retain(|tenant, _| is_owned(tenant));
        Ok(owned)
    }

    /// Returns a summary of the newest known catalog state of a tenant. It sends requests to the bucket only if the tenant has no summary
    /// yet, or a poll is due.
    pub(crate) async fn facts(&self, tenant: &TenantId) -> Result<CatalogSummary, CatalogError> {
        let catalog = &self.deps.catalog;
        let Some(known) = self.schedule.facts(tenant) else {
            return Ok(self.record_state(tenant, &*catalog.load(tenant).await?));
        };
        // Other components of this process, such as its ingester, share the catalog cache, so their commits are seen without a request.
        let cached = catalog.peek_cached_state(tenant);
        if let Some(newer) = cached.as_ref().filter(|cached| cached.version > known.version) {
            return Ok(self.record_state(tenant, newer));
        }
        let now = self.deps.clock.monotonic();
        if !self.schedule.is_poll_due(tenant, now) {
            return Ok(known);
        }
        // If the catalog is in the cache, update it instead of only checking for a newer version. Both cost one request. The update also
        // keeps the cached copy recent, which avoids a full reload later.
        if cached.is_some() || catalog.has_version_after(tenant, known.version).await? {
            return Ok(self.record_state(tenant, &*catalog.load_without_periodic_listing(tenant).await?));
        }
        self.schedule.record_poll(tenant, known, now);
        Ok(known)
    }

    /// Updates the summaries of tenants with a size limit from the cache. The admin service loads the catalog of a tenant that is near its
    /// limit, and the limit must not wait for the next round, which a long merge can delay.
    fn record_newer_cached_states(&self) {
        for (tenant, _) in self.schedule.sizes() {
            if self.deps.limits.for_tenant(&tenant).max_stored_bytes.0 > 0
                && let Some(cached) = self.deps.catalog.peek_cached_state(&tenant)
                && self.schedule.facts(&tenant).is_some_and(|known| known.version < cached.version)
            {
                self.record_state(&tenant, &cached);
            }
        }
    }

    /// Returns a catalog state whose version is at least `version`, from the cache if possible.
    pub(crate) async fn state_at_least(
        &self,
        tenant: &TenantId,
        version: u64,
    ) -> Result<Arc<CatalogState>, CatalogError> {
        match self.deps.catalog.cached_state(tenant).filter(|cached| cached.version >= version) {
            Some(cached) => Ok(cached),
            None => self.deps.catalog.load_without_periodic_listing(tenant).await,
        }
    }

    /// Records a freshly read catalog state in the schedule, and returns its summary.
    pub(crate) fn record_state(&self, tenant: &TenantId, state: &CatalogState) -> CatalogSummary {
        let facts = CatalogSummary::from_state(&self.deps.catalog, state);
        self.schedule.record_poll(tenant, facts, self.deps.clock.monotonic());
        facts
    }
}

/// Answers requests for the stored size of each tenant that this compactor is responsible for. The request can restrict the answer to
/// tenants that have a size limit.
#[async_trait::async_trait]
impl ClusterBroadcastHandler for Compactor {
    async fn answer(&self, request: &[u8]) -> Result<Vec<u8>, StatusError> {
        let only_limited = decode_cluster_message_from_json::<bool>(request)?;
        if only_limited {
            self.record_newer_cached_states();
        }
        let mut sizes = self.schedule.sizes();
        sizes.retain(|(tenant, _)| {
            (!only_limited || self.deps.limits.for_tenant(tenant).max_stored_bytes.0 > 0)
                && self.deps.ownership.owns(tenant)
        });
        let uploads = self.upload_bytes.lock();
        Ok(encode_cluster_message_as_json(
            &sizes
                .iter()
                .map(|(tenant, bytes)| (tenant.as_str(), bytes + uploads.get(tenant).unwrap_or(&0)))
                .collect::<BTreeMap<_, _>>(),
        ))
    }
}
