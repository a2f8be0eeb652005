//! Finds, from the tenants' catalogs, the hours whose individual profiles have been replaced by one sum per hour.

use flamelake_model::{HOUR_MS, StatusError};

use super::{Caller, Querier};
use crate::hourly_sums::{HourlySums, block_hours};

impl Querier {
    /// Returns the blocks in which old profiles are stored as one sum per hour, according to the cached catalogs. The cache is up to date
    /// after a query, or after [`Self::hourly_sums`].
    pub(crate) fn cached_hourly_sums(&self, caller: &Caller) -> HourlySums {
        HourlySums::from_catalogs(
            caller.tenants.iter().filter_map(|tenant| self.fan_out().catalog.cached_state(tenant)),
        )
    }

    /// Returns the blocks in which old profiles are stored as one sum per hour, for a range that begins at `start`. It reloads a catalog
    /// only if the range is old enough to have such blocks. So queries of recent data need no extra request to the bucket.
    pub(crate) async fn hourly_sums(&self, caller: &Caller, start: i64) -> Result<HourlySums, StatusError> {
        let catalog = &self.fan_out().catalog;
        let now = self.now();
        let read = caller.tenants.iter().map(|tenant| async move {
            let known = catalog.cached_state(tenant);
            let can_have_sums = match &known {
                Some(state) => state.blocks.values().any(|block| block.is_hourly && start <= block_hours(block).1),
                None => start < now.0.0 - 2 * HOUR_MS,
            };
            let is_due =
                self.tenant_limits(tenant).profile_age_for_hourly_sums().is_some_and(|age| start < now.before(age).0);
            // Do not load the catalog if the range's start is 0, which means "not set". Such a request is either rejected, or covers only
            // the last hour.
            if start != 0 && (can_have_sums || is_due) { catalog.load(tenant).await.map(Some) } else { Ok(known) }
        });
        let read = Vec::from_iter(read);
        Ok(HourlySums::from_catalogs(futures::future::try_join_all(read).await?.into_iter().flatten()))
    }
}
