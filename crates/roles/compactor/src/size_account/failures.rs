//! Decides when room is made without a tenant whose catalog cannot be read.

use std::collections::BTreeMap;

use flamelake_model::TenantId;

/// How many times in a row the catalog of a tenant may fail to load before space is freed without that tenant.
const TRIES_BEFORE_SKIPPING: u32 = 3;

/// For each tenant, how many times in a row its catalog failed to load.
///
/// A count is reset only when that tenant's catalog loads. So a permanently damaged catalog delays freeing space only the first time.
#[derive(Debug, Default)]
pub(crate) struct CatalogFailures(BTreeMap<TenantId, u32>);

impl CatalogFailures {
    pub(crate) fn record(&mut self, tenant: &TenantId) {
        *self.0.entry(tenant.clone()).or_default() += 1;
    }

    pub(crate) fn reset(&mut self, tenant: &TenantId) {
        self.0.remove(tenant);
    }

    /// Whether the tenant's catalog has failed so often that space may be freed without it.
    pub(crate) fn may_skip(&self, tenant: &TenantId) -> bool {
        self.0.get(tenant).is_some_and(|count| *count >= TRIES_BEFORE_SKIPPING)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failing_tenant_is_skipped_until_its_own_catalog_loads() {
        let damaged = TenantId::parse("damaged").unwrap();
        let healthy = TenantId::parse("healthy").unwrap();
        let mut failures = CatalogFailures::default();
        for _ in 0..TRIES_BEFORE_SKIPPING {
            assert!(!failures.may_skip(&damaged));
            failures.record(&damaged);
            failures.reset(&healthy);
        }
        assert!(failures.may_skip(&damaged));

        // The first failure of another tenant is still retried.
        failures.record(&healthy);
        assert!(!failures.may_skip(&healthy));

        failures.reset(&healthy);
        assert!(failures.may_skip(&damaged));

        failures.reset(&damaged);
        assert!(!failures.may_skip(&damaged));
    }
}
