//! Limits the bytes of profiles that are being processed, over all tenants and requests. One tenant can use at most half of the limit, so
//! that its overload does not cause the pushes of other tenants to be refused.

use std::collections::HashMap;
use std::sync::Arc;

use flamelake_model::TenantId;
use parking_lot::Mutex;
use prometheus::IntGauge;

/// Counts reserved bytes against a maximum. Clones share the count.
#[derive(Clone, Debug)]
pub(crate) struct InflightBytes {
    used: Arc<Mutex<ReservedBytes>>,
    max: u64,
    gauge: IntGauge,
}

#[derive(Debug, Default)]
struct ReservedBytes {
    all: u64,
    /// Reserved bytes by tenant. An entry is removed when it reaches 0.
    by_tenant: HashMap<TenantId, u64>,
}

/// Reserved bytes, which are released on drop.
#[derive(Debug)]
pub(crate) struct InflightReservation {
    from: InflightBytes,
    tenant: TenantId,
    bytes: u64,
}

impl InflightBytes {
    /// Creates a counter with a limit of `max` bytes. 0 = no limit.
    pub(crate) fn new(max: u64, gauge: IntGauge) -> Self {
        Self { used: Arc::default(), max: if max == 0 { u64::MAX } else { max }, gauge }
    }

    /// Reserves bytes, or fails with the number of bytes in use. A request that exceeds a limit by itself is admitted when no other bytes
    /// count against that limit. Otherwise it could never succeed.
    pub(crate) fn reserve(&self, tenant: &TenantId, bytes: u64) -> Result<InflightReservation, u64> {
        let mut used = self.used.lock();
        let own = used.by_tenant.get(tenant).copied().unwrap_or_default();
        let fits = |used: u64, max: u64| used == 0 || used.saturating_add(bytes) <= max;
        if !fits(used.all, self.max) || !fits(own, self.max / 2) {
            return Err(used.all);
        }
        if bytes > 0 {
            used.all = used.all.saturating_add(bytes);
            used.by_tenant.insert(tenant.clone(), own.saturating_add(bytes));
        }
        self.gauge.add(bytes as i64);
        Ok(InflightReservation { from: self.clone(), tenant: tenant.clone(), bytes })
    }
}

impl Drop for InflightReservation {
    fn drop(&mut self) {
        let mut used = self.from.used.lock();
        used.all = used.all.saturating_sub(self.bytes);
        if let Some(own) = used.by_tenant.get_mut(&self.tenant) {
            *own = own.saturating_sub(self.bytes);
            if *own == 0 {
                used.by_tenant.remove(&self.tenant);
            }
        }
        self.from.gauge.sub(self.bytes as i64);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn gauge() -> IntGauge {
        IntGauge::new("inflight", "help").unwrap()
    }

    fn tenant(name: &str) -> TenantId {
        TenantId::parse(name).unwrap()
    }

    #[test]
    fn reservations_come_back() {
        let inflight = InflightBytes::new(10, gauge());
        let a = tenant("a");
        let b = tenant("b");
        let first = inflight.reserve(&a, 5).unwrap();
        let second = inflight.reserve(&b, 3).unwrap();
        assert_eq!(inflight.reserve(&b, 3).unwrap_err(), 8, "the error reports the bytes of all tenants");
        drop(first);
        drop(second);
        assert!(inflight.reserve(&a, 5).is_ok());
        assert!(inflight.used.lock().by_tenant.is_empty());
    }

    #[test]
    fn a_flood_leaves_half_to_the_others() {
        let inflight = InflightBytes::new(10, gauge());
        let flood = tenant("flood");
        let other = tenant("other");
        let of_flood: Vec<_> = (0..100).filter_map(|_| inflight.reserve(&flood, 1).ok()).collect();
        assert_eq!(of_flood.len(), 5);
        assert!(inflight.reserve(&other, 5).is_ok());
    }

    #[test]
    fn something_huge_passes_alone() {
        let inflight = InflightBytes::new(10, gauge());
        let a = tenant("a");
        let b = tenant("b");
        let huge = inflight.reserve(&a, 11).unwrap();
        assert!(inflight.reserve(&b, 1).is_err());
        drop(huge);
        assert!(inflight.reserve(&b, 1).is_ok());
    }
}
