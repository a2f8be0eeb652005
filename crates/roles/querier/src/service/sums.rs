//! Finds, from the tenants' catalogs, the hours whose individual profiles have been replaced by one sum per hour.

use std::sync::Arc;
use std::time::Duration;

use flamelake_catalog::CatalogState;
use flamelake_model::hourly::HourlySumsBlock;
use flamelake_model::{HOUR_MS, StatusError, TenantId, TimestampNs};

use super::Querier;
use crate::request::RequestState;

impl Querier {
    /// Returns a catalog that lists all hourly sums from `start_ms` on. It reloads the catalog only if that time is old enough to have such
    /// sums. So queries of recent data need no extra request to the bucket.
    pub(super) async fn catalog_with_current_sums(
        &self,
        request: &RequestState,
        tenant: &TenantId,
        start_ms: i64,
    ) -> Result<Option<Arc<CatalogState>>, StatusError> {
        let catalog = &self.shared.fan_out.catalog;
        let now_ms = TimestampNs(self.shared.clock.unix_nanos()).to_ms().0;
        let age = Duration::from_millis(u64::try_from(now_ms.saturating_sub(start_ms)).unwrap_or(0));
        let known = catalog.cached_state(tenant);
        let can_have_sums = match &known {
            Some(state) => state.blocks.values().any(|block| block.is_hourly && start_ms <= block.whole_hours().1),
            None => start_ms < now_ms - 2 * HOUR_MS,
        };
        let summed_after = self.shared.limits.for_tenant(tenant).profile_age_for_hourly_sums();
        let is_due = summed_after.is_some_and(|summed_after| age > summed_after);
        // Do not load the catalog if the range's start is 0, which means "not set". Such a request is either rejected, or covers only the
        // last hour.
        if start_ms == 0 || !(can_have_sums || is_due) {
            return Ok(known);
        }
        let ring_epoch = self.shared.fan_out.ingesters.all().epoch;
        match request.is_background.then(|| self.shared.fan_out.find_recent_catalog(tenant, ring_epoch)).flatten() {
            Some(recent) => Ok(Some(recent)),
            None => request.view.load(&**catalog, tenant, ring_epoch).await.map(Some),
        }
    }
}

/// Lists the blocks of the catalogs that hold hourly sums.
pub(super) fn list_hourly_blocks(catalogs: impl Iterator<Item = Arc<CatalogState>>) -> Vec<Arc<dyn HourlySumsBlock>> {
    let mut blocks = Vec::new();
    for catalog in catalogs {
        let hourly = catalog.blocks.values().filter(|block| block.is_hourly && block.profile_count() > 0);
        blocks.extend(hourly.map(|block| Arc::clone(block) as Arc<dyn HourlySumsBlock>));
    }
    blocks
}
