//! Measures the ingestion rate of services or of whole tenants, and derives the number of ingesters that each needs
//! (docs/design/pushes.md#routing).
//!
//! Here, a *shard* is the part of a service's or tenant's pushes that goes to one ingester. When the rate exceeds what the current shards
//! accept, their number doubles to 2, 4, 8 or more. This is one distributor's estimate. Routing follows the highest estimate of all
//! distributors.

use std::collections::HashMap;
use std::time::Duration;

use flamelake_model::TenantId;
use flamelake_runtime::clock::SharedClock;
use parking_lot::Mutex;
use prometheus::IntGauge;

use crate::distributors::DistributorCountFn;

/// The time constant of the exponential moving average of a rate.
const WINDOW_SECONDS: f64 = 60.0;
/// Maximum number of services whose push rate is measured. Further services are not spread over several ingesters.
const SERVICES_MAX: usize = 100_000;
/// Minimum time between two passes that remove services with a low push rate. Such a pass runs when the number of tracked services is at
/// its limit.
const SWEEP_EVERY: Duration = Duration::from_secs(10);
/// A service moves to fewer ingesters only if the capacity of its current ingesters exceeds its push rate by this factor. The margin keeps
/// the number of ingesters from oscillating.
const SHRINK_BELOW: f64 = 4.0;
const SHARDS_MAX: u32 = 1 << 10;

/// Measures the push rate of each service on this distributor. To measure whole tenants, a separate instance treats each tenant as one
/// service.
#[derive(Debug)]
pub(crate) struct ShardRates {
    clock: SharedClock,
    distributors: DistributorCountFn,
    /// The push rate, in bytes per second, that one ingester accepts for one service. 0 = services are never spread over several ingesters.
    bytes_per_shard: f64,
    spread: IntGauge,
    services: Mutex<RateTable>,
}

#[derive(Debug, Default)]
struct RateTable {
    by_tenant: HashMap<TenantId, HashMap<String, Rate>>,
    count: usize,
    swept_at: Duration,
}

#[derive(Clone, Copy, Debug)]
struct Rate {
    bytes_per_second: f64,
    at: Duration,
    shards: u32,
}

impl Rate {
    /// The rate at `now`, decayed exponentially since the last push.
    fn decayed(self, now: Duration) -> f64 {
        self.bytes_per_second * (-now.saturating_sub(self.at).as_secs_f64() / WINDOW_SECONDS).exp()
    }

    fn add(&mut self, bytes: u64, now: Duration) {
        self.bytes_per_second = self.decayed(now) + bytes as f64 / WINDOW_SECONDS;
        self.at = now;
    }

    fn adapt(&mut self, rate: f64, per_shard: f64) {
        while rate > per_shard * f64::from(self.shards) && self.shards < SHARDS_MAX {
            self.shards *= 2;
        }
        while self.shards > 1 && rate * SHRINK_BELOW < per_shard * f64::from(self.shards) {
            self.shards /= 2;
        }
    }
}

impl ShardRates {
    pub(crate) fn new(
        clock: SharedClock,
        distributors: DistributorCountFn,
        bytes_per_shard: u64,
        spread: IntGauge,
    ) -> Self {
        let services = Mutex::default();
        Self { clock, distributors, bytes_per_shard: bytes_per_shard as f64, spread, services }
    }

    /// Records pushed bytes of a tenant. Returns the number of ingesters that it needs, or `None` if every tenant uses all ingesters.
    pub(crate) fn tenant_shards(&self, tenant: &TenantId, bytes: u64) -> Option<usize> {
        (self.bytes_per_shard > 0.0).then(|| self.shards(tenant, "", bytes))
    }

    /// Records pushed bytes of a service. Returns the number of ingesters over which it is now spread, which is a power of two.
    pub(crate) fn shards(&self, tenant: &TenantId, service: &str, bytes: u64) -> usize {
        if self.bytes_per_shard <= 0.0 {
            return 1;
        }
        // Pushes are spread over all distributors, so scale up the rate that this one sees.
        let distributors = (self.distributors.0)().max(1) as f64;
        let now = self.clock.monotonic();
        let mut services = self.services.lock();
        let Some(rate) = services.rate(tenant, service, now, self) else { return 1 };
        rate.add(bytes, now);
        let before = rate.shards;
        rate.adapt(rate.bytes_per_second * distributors, self.bytes_per_shard);
        self.spread.add(i64::from(rate.shards > 1) - i64::from(before > 1));
        rate.shards as usize
    }
}

impl RateTable {
    fn rate(&mut self, tenant: &TenantId, service: &str, now: Duration, rates: &ShardRates) -> Option<&mut Rate> {
        let known = self.by_tenant.get(tenant).is_some_and(|services| services.contains_key(service));
        if !known {
            if self.count >= SERVICES_MAX {
                self.sweep(now, rates);
            }
            if self.count >= SERVICES_MAX {
                return None;
            }
            let fresh = Rate { bytes_per_second: 0.0, at: now, shards: 1 };
            self.by_tenant.entry(tenant.clone()).or_default().insert(service.to_owned(), fresh);
            self.count += 1;
        }
        self.by_tenant.get_mut(tenant)?.get_mut(service)
    }

    /// Stops tracking the services whose push rate is far too low to need several ingesters.
    fn sweep(&mut self, now: Duration, rates: &ShardRates) {
        if now.saturating_sub(self.swept_at) < SWEEP_EVERY {
            return;
        }
        self.swept_at = now;
        for services in self.by_tenant.values_mut() {
            services.retain(|_, rate| {
                let warm = rate.decayed(now) * SHRINK_BELOW * 2.0 >= rates.bytes_per_shard;
                rates.spread.sub(i64::from(!warm && rate.shards > 1));
                warm
            });
        }
        self.by_tenant.retain(|_, services| !services.is_empty());
        self.count = self.by_tenant.values().map(HashMap::len).sum();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use flamelake_testkit::FakeClock;

    use super::*;

    fn rates(clock: &FakeClock, distributors: usize) -> ShardRates {
        let gauge = IntGauge::new("spread", "of a test").unwrap();
        ShardRates::new(Arc::new(clock.clone()), DistributorCountFn(Arc::new(move || distributors)), 1000, gauge)
    }

    /// Pushes at a steady rate for `seconds`, and returns the final number of shards.
    fn after(rates: &ShardRates, clock: &FakeClock, bytes_per_second: u64, seconds: u64) -> usize {
        let mut shards = 0;
        for _ in 0..seconds {
            clock.advance(Duration::from_secs(1));
            shards = rates.shards(&TenantId::anonymous(), "a", bytes_per_second);
        }
        shards
    }

    #[test]
    fn shards_double_with_the_rate_and_go_back_late() {
        let clock = FakeClock::default();
        let rates = rates(&clock, 1);
        assert_eq!(after(&rates, &clock, 900, 300), 1);
        assert_eq!(after(&rates, &clock, 1500, 300), 2);
        assert_eq!(rates.spread.get(), 1);
        assert_eq!(after(&rates, &clock, 7000, 300), 8);
        assert_eq!(after(&rates, &clock, 2500, 300), 8, "within the hysteresis");
        assert_eq!(after(&rates, &clock, 1500, 300), 4);
        assert_eq!(after(&rates, &clock, 0, 300), 1);
        assert_eq!(rates.spread.get(), 0);
        assert_eq!(rates.shards(&TenantId::anonymous(), "b", 10), 1, "each service by itself");
    }

    #[test]
    fn nothing_is_spread_without_end_or_without_a_rate_per_shard() {
        let clock = FakeClock::default();
        assert_eq!(after(&rates(&clock, 1), &clock, 1 << 60, 1), SHARDS_MAX as usize);
        let never = ShardRates { bytes_per_shard: 0.0, ..rates(&clock, 1) };
        assert_eq!(after(&never, &clock, 1 << 60, 1), 1);
    }

    #[test]
    fn a_distributor_sees_its_part_of_the_pushes() {
        let clock = FakeClock::default();
        assert_eq!(after(&rates(&clock, 4), &clock, 900, 300), 4);
    }

    #[test]
    fn the_number_of_services_is_bounded() {
        let clock = FakeClock::default();
        let rates = rates(&clock, 1);
        for service in 0..SERVICES_MAX + 10 {
            rates.shards(&TenantId::anonymous(), &service.to_string(), 1);
        }
        assert_eq!(rates.services.lock().count, SERVICES_MAX, "nothing is swept within ten seconds");
        clock.advance(SWEEP_EVERY);
        rates.shards(&TenantId::anonymous(), "hot", 1_000_000);
        assert_eq!(rates.services.lock().count, 1);
    }
}
