//! Counts the usage, such as pushes and queries, of each tenant and service for today and yesterday (docs/design/admin.md#usage). The
//! distributor and the querier each keep their own counters, even when they run in one process.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};

use flamelake_model::{DAY_MS, TenantId, TenantLife, TenantLives};
use flamelake_wire::admin::ServiceUsageCounters;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

/// The maximum number of services per tenant that are counted by name. Further services are counted as [`OVERFLOW_SERVICE_NAME`].
pub const USAGE_SERVICES_PER_TENANT_MAX: usize = 10_000;
/// The service name under which a tenant's services beyond [`USAGE_SERVICES_PER_TENANT_MAX`] are counted.
pub const OVERFLOW_SERVICE_NAME: &str = "other";
/// Limits the memory that one day's usage counters take. An entry holds the counters of one pair of tenant and service. As the number of
/// entries grows, less detail is recorded:
///
/// - At 50,000 entries, only [`SERVICES_RESERVED`] services per tenant are still counted by name.
/// - At 75,000 entries, all new services are counted as [`OVERFLOW_SERVICE_NAME`].
/// - At 100,000 entries, new tenants are not counted.
const ENTRIES_MAX: usize = 50_000;
/// The number of services per tenant that are still counted by name after the day has reached [`ENTRIES_MAX`] entries.
const SERVICES_RESERVED: usize = 100;
const NAME_BYTES_MAX: usize = 256;

/// The usage counters of one tenant, by service name.
pub type UsageByService = BTreeMap<String, ServiceUsageCounters>;
/// The usage counters of several tenants. Each key is a [`TenantLife`] as text.
pub type UsageByTenant = BTreeMap<String, UsageByService>;

/// The usage counters of one day, by tenant and service. The outer key is a [`TenantLife`] as text: `acme` for the first tenant of that
/// name, or `acme@1` after it was removed and created again. The old and the new tenant are therefore counted separately.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct DailyUsage(pub UsageByTenant);

impl DailyUsage {
    /// Adds the usage counters of `other` to these. If `only_tenant` is given, only its counters are added, including those of any other
    /// tenant that has had the same name. For `acme`, these are the keys `acme`, `acme@1` and so on.
    pub fn add_counters_from(&mut self, other: &Self, only_tenant: Option<&str>) {
        let first = only_tenant.and_then(|tenant| other.0.get_key_value(tenant));
        // In ASCII, `A` comes right after `@`. So this range has exactly the keys that begin with `name@`.
        let later =
            only_tenant.into_iter().flat_map(|tenant| other.0.range(format!("{tenant}@")..format!("{tenant}A")));
        for (tenant, services) in other.0.iter().take_while(|_| only_tenant.is_none()).chain(first).chain(later) {
            let own = self.0.entry(tenant.clone()).or_default();
            for (service, work) in services {
                own.entry(service.clone()).or_default().add(work);
            }
        }
    }
}

/// In-memory usage counters per day, tenant and service. Days are numbered from 1970, in UTC.
#[derive(Debug)]
pub struct UsageMeter {
    lives: TenantLives,
    /// The counts of each day, and how many pairs of tenant and service they contain. Days are in UTC, counted from 1 January 1970.
    days: Mutex<BTreeMap<i64, (DailyUsage, usize)>>,
    stored_bytes: Mutex<BTreeMap<TenantLife, u64>>,
    monthly_bytes: Mutex<BTreeMap<TenantLife, MonthlyBytes>>,
    stores_sizes: AtomicBool,
}

/// The bytes that a tenant has pushed to the whole cluster in one month.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MonthlyBytes {
    /// The uncompressed size of the profiles.
    pub bytes: u64,
    /// The end of the month, in Unix milliseconds.
    pub until_ms: i64,
}

impl UsageMeter {
    /// Creates empty usage counters. `tenant_lives` tells a recreated tenant apart from a removed one with the same name, so that the two
    /// are counted separately.
    pub fn new(tenant_lives: TenantLives) -> Self {
        let (days, stored_bytes, monthly_bytes, stores_sizes) = Default::default();
        Self { lives: tenant_lives, days, stored_bytes, monthly_bytes, stores_sizes }
    }

    /// Applies `update_counters` to today's counters for a tenant's service, and drops the days before yesterday.
    pub fn record_usage(
        &self,
        now_ms: i64,
        tenant: &TenantId,
        service: &str,
        update_counters: impl FnOnce(&mut ServiceUsageCounters),
    ) {
        let life = self.lives.current(tenant).to_string();
        let mut days = self.days.lock();
        let today = now_ms.div_euclid(DAY_MS);
        let service = Self::truncate_service_name(service);
        days.retain(|day, _| *day >= today - 1);
        let (DailyUsage(tenants), entries) = days.entry(today).or_default();
        if let Some(work) = tenants.get_mut(&life).and_then(|services| services.get_mut(service)) {
            return update_counters(work);
        }
        if *entries < 2 * ENTRIES_MAX || tenants.contains_key(&life) {
            let services = tenants.entry(life).or_default();
            let name = if services.len() < count_named_services(*entries) { service } else { OVERFLOW_SERVICE_NAME };
            *entries += usize::from(!services.contains_key(name));
            update_counters(services.entry(name.to_owned()).or_default());
        }
    }

    /// Truncates a service name to at most 256 bytes, as it is stored in the usage counters.
    pub fn truncate_service_name(service: &str) -> &str {
        &service[..service.floor_char_boundary(NAME_BYTES_MAX)]
    }

    /// Adds these usage counters to `destination`, for one tenant or, if `only_tenant` is `None`, for all. Its keys are days since
    /// 1 January 1970.
    pub fn add_daily_usage_into(&self, destination: &mut BTreeMap<i64, DailyUsage>, only_tenant: Option<&str>) {
        for (day, (own, _)) in self.days.lock().iter() {
            destination.entry(*day).or_default().add_counters_from(own, only_tenant);
        }
    }

    /// Lists the bytes that each tenant has pushed, as its [`TenantLife`] in text, the day and the sum over its services.
    pub fn list_received_bytes(&self) -> Vec<(String, i64, u64)> {
        let mut sums = Vec::new();
        for (day, (DailyUsage(tenants), _)) in self.days.lock().iter() {
            for (life, services) in tenants {
                sums.push((life.clone(), *day, services.values().map(|work| work.bytes).sum()));
            }
        }
        sums
    }

    /// What a tenant has pushed in the current month, as a compactor last reported it. This is reported only for tenants with a quota.
    pub fn monthly_bytes(&self, tenant: &TenantId, now_ms: i64) -> Option<MonthlyBytes> {
        self.monthly_bytes.lock().get(&self.lives.current(tenant)).copied().filter(|used| now_ms < used.until_ms)
    }

    /// Records what tenants have pushed in the current month. A tenant that is missing keeps its last figure.
    pub fn record_monthly_bytes(&self, latest: &BTreeMap<TenantLife, MonthlyBytes>) {
        self.monthly_bytes.lock().extend(latest.iter().map(|(life, used)| (life.clone(), *used)));
    }

    /// Whether the size of each profile is stored with it (docs/design/billing.md#exact-bytes).
    pub fn stores_sizes(&self) -> bool {
        self.stores_sizes.load(Ordering::Relaxed)
    }

    /// Sets [`stores_sizes`](Self::stores_sizes). All members of the cluster must be able to read such profiles.
    pub fn set_stores_sizes(&self, stores_sizes: bool) {
        self.stores_sizes.store(stores_sizes, Ordering::Relaxed);
    }

    /// The size of a tenant's blocks, as a compactor last reported it. Sizes are reported only for tenants with a storage limit.
    pub fn stored_bytes(&self, tenant: &TenantId) -> Option<u64> {
        self.stored_bytes.lock().get(&self.lives.current(tenant)).copied()
    }

    /// Records the latest size of each tenant's blocks, by tenant name.
    pub fn record_stored_bytes(&self, latest_bytes_by_tenant: &BTreeMap<String, u64>) {
        let of_life = |(name, bytes): (&String, &u64)| Some((self.lives.current(&TenantId::parse(name).ok()?), *bytes));
        self.stored_bytes.lock().extend(latest_bytes_by_tenant.iter().filter_map(of_life));
    }
}

/// Returns how many services per tenant get usage counters under their own name. `entries` is the number of pairs of tenant and service
/// that today's counters already hold.
fn count_named_services(entries: usize) -> usize {
    if entries < ENTRIES_MAX {
        USAGE_SERVICES_PER_TENANT_MAX
    } else if entries < ENTRIES_MAX * 3 / 2 {
        SERVICES_RESERVED
    } else {
        0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tenants_with_many_services_leave_another_its_names() {
        let meter = UsageMeter::new(TenantLives::default());
        for entry in 0..2 * ENTRIES_MAX {
            let tenant = TenantId::parse(&format!("busy-{}", entry % 8)).unwrap();
            meter.record_usage(0, &tenant, &entry.to_string(), |_| {});
        }
        meter.record_usage(0, &TenantId::parse("quiet").unwrap(), "shop", |_| {});
        let mut days = BTreeMap::new();
        meter.add_daily_usage_into(&mut days, Some("quiet"));
        assert_eq!(days[&0].0["quiet"].keys().collect::<Vec<_>>(), ["shop"]);
    }
}
