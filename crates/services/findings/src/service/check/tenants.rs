//! Lists the tenants for both checks. The bucket is listed seldom, because the ingesters know every tenant that is new.

use std::collections::BTreeSet;

use flamelake_model::{MINUTE_MS, StatusError, TenantId};
use parking_lot::Mutex;

use crate::service::FindingsService;

/// The bucket is listed again after this time, or after three rounds if that is sooner.
const LIST_EVERY_MS: i64 = 15 * MINUTE_MS;

/// The tenants that the bucket had at the last listing, and those that the ingesters have named since.
#[derive(Debug, Default)]
pub(crate) struct TenantListing(Mutex<Option<(BTreeSet<TenantId>, i64)>>);

impl FindingsService {
    /// Lists the tenants that may have findings enabled. The `unflushed` ones may have no folder in the bucket yet.
    pub(super) async fn list_tenants_to_check(
        &self,
        unflushed: &BTreeSet<TenantId>,
    ) -> Result<BTreeSet<TenantId>, StatusError> {
        let limits = &self.deps.limits;
        if !limits.limits_of_unlisted_tenants().iter().any(|shared| shared.findings_enabled) {
            return Ok(limits.tenants_with_overrides().into_iter().chain(unflushed.iter().cloned()).collect());
        }
        let now_ms = self.now_ms();
        let every_ms = LIST_EVERY_MS.min(i64::try_from(3 * self.interval.as_millis()).unwrap_or(i64::MAX));
        let known = self.listing.0.lock().clone();
        let (mut tenants, at_ms) = match known {
            Some((tenants, at_ms)) if (now_ms - at_ms).abs() < every_ms => (tenants, at_ms),
            // The checks go on while the bucket fails.
            _ => match self.store.list_tenants().await {
                Ok(listed) => (listed.into_iter().collect(), now_ms),
                Err(error) => known.ok_or(error)?,
            },
        };
        tenants.extend(unflushed.iter().cloned());
        *self.listing.0.lock() = Some((tenants.clone(), at_ms));
        Ok(tenants)
    }
}
