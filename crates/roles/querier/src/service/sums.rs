//! Finds the hourly sums of a request's tenants in their catalogs.

use flamelake_model::{HOUR_MS, StatusError};

use super::{Caller, Querier};
use crate::hourly_sums::{HourlySums, hours_of};

impl Querier {
    /// Returns the sums in the cached catalogs. They are up to date once a query has run, or [`Self::hourly_sums`] has.
    pub(crate) fn known_sums(&self, caller: &Caller) -> HourlySums {
        HourlySums::of(caller.tenants.iter().filter_map(|tenant| self.fan_out().catalog.known(tenant)))
    }

    /// Returns the sums for a range that begins at `start`. It waits for the catalog only if such a range can have any, so that queries of
    /// recent data need no further round trip to the bucket.
    pub(crate) async fn hourly_sums(&self, caller: &Caller, start: i64) -> Result<HourlySums, StatusError> {
        let catalog = &self.fan_out().catalog;
        let now = self.now();
        let read = caller.tenants.iter().map(|tenant| async move {
            let known = catalog.known(tenant);
            let can_have_sums = match &known {
                Some(state) => state.blocks.values().any(|block| block.is_hourly && start <= hours_of(block).1),
                None => start < now.0.0 - 2 * HOUR_MS,
            };
            let is_due = self.limits_of(tenant).hourly_after().is_some_and(|age| start < now.before(age).0);
            // A start of 0 is refused, or stands for the last hour.
            if start != 0 && (can_have_sums || is_due) { catalog.load(tenant).await.map(Some) } else { Ok(known) }
        });
        let read = Vec::from_iter(read);
        Ok(HourlySums::of(futures::future::try_join_all(read).await?.into_iter().flatten()))
    }
}
