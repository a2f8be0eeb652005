//! Tracks the cost of each service: profiles, bytes, samples and decoding time. The totals cover this process since its start.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use flamelake_model::{TenantId, TenantLives};
use flamelake_runtime::clock::SharedClock;
use flamelake_wire::pushes::{LateProfiles, ServiceIngestionTotals};

use crate::late_arrivals::LateArrivals;
use crate::per_tenant::PerTenant;

/// Maximum number of tracked services per tenant. Further services are counted as `other`.
const SERVICES_MAX: usize = 10_000;
const OTHER: &str = "other";

/// The costs of all services, by tenant.
#[derive(Debug)]
pub(crate) struct Costs {
    clock: SharedClock,
    /// The entries by service name.
    tenants: PerTenant<HashMap<String, Entry, foldhash::fast::RandomState>>,
}

#[derive(Debug, Default)]
struct Entry {
    /// The field `service_name` stays empty here, and is filled in when the costs are listed.
    totals: ServiceIngestionTotals,
    /// Whether a delete may have removed all profiles of the service since its last push.
    is_hidden: bool,
    last_push_ms: i64,
    /// When the server last failed to store a profile of the service.
    last_failure_ms: Option<i64>,
    late: LateArrivals,
}

impl Entry {
    fn is_shown(&self) -> bool {
        !self.is_hidden && self.totals.profiles > 0
    }
}

/// What one profile adds to the costs of its service.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct AcceptedProfile {
    pub(crate) start_ms: Option<i64>,
    pub(crate) bytes: u64,
    pub(crate) samples: u64,
    pub(crate) took: Duration,
}

impl Costs {
    pub(crate) fn new(clock: SharedClock, lives: TenantLives) -> Self {
        Self { clock, tenants: PerTenant::new(lives) }
    }

    pub(crate) fn add(&self, tenant: &TenantId, service: &str, profile: AcceptedProfile) {
        let AcceptedProfile { start_ms, bytes, samples, took } = profile;
        self.update(tenant, service, |entry, now_ms| {
            entry.last_push_ms = now_ms;
            entry.late.add(start_ms.unwrap_or(now_ms), now_ms);
            entry.totals.profiles += 1;
            entry.totals.bytes += bytes;
            entry.totals.samples += samples;
            entry.totals.decode_seconds += took.as_secs_f64();
        });
    }

    /// Records that the server has failed to store a profile. The list of refusals is too short to keep this for every tenant in an outage.
    pub(crate) fn add_failure(&self, tenant: &TenantId, service: &str) {
        self.update(tenant, service, |entry, now_ms| entry.last_failure_ms = Some(now_ms));
    }

    fn update(&self, tenant: &TenantId, service: &str, edit: impl FnOnce(&mut Entry, i64)) {
        let services = self.tenants.get_or_create(tenant, HashMap::default);
        let mut services = services.lock();
        let name = if services.len() < SERVICES_MAX || services.contains_key(service) { service } else { OTHER };
        if !services.contains_key(name) {
            services.insert(name.to_owned(), Entry::default());
        }
        let Some(entry) = services.get_mut(name) else { return };
        entry.is_hidden = false;
        edit(entry, self.clock.unix_nanos() / 1_000_000);
    }

    /// Returns the time at which the server last failed to store a profile, for each service that it has failed.
    pub(crate) fn list_last_failures(&self, tenant: &TenantId) -> BTreeMap<String, i64> {
        let Some(services) = self.tenants.get(tenant) else { return BTreeMap::new() };
        let services = services.lock();
        services.iter().filter_map(|(name, entry)| Some((name.clone(), entry.last_failure_ms?))).collect()
    }

    /// Returns the time at which each service last pushed a profile that was accepted.
    pub(crate) fn list_last_pushes(&self, tenant: &TenantId) -> BTreeMap<String, i64> {
        let Some(services) = self.tenants.get(tenant) else { return BTreeMap::new() };
        let services = services.lock();
        let shown = services.iter().filter(|(_, entry)| entry.is_shown());
        shown.map(|(name, entry)| (name.clone(), entry.last_push_ms)).collect()
    }

    /// Lists the services that have recently sent late profiles.
    pub(crate) fn list_late_profiles(&self, tenant: &TenantId) -> BTreeMap<String, Vec<LateProfiles>> {
        let Some(services) = self.tenants.get(tenant) else { return BTreeMap::new() };
        let now_ms = self.clock.unix_nanos() / 1_000_000;
        let services = services.lock();
        let all = services.iter().map(|(name, entry)| (name, entry.late.list(now_ms)));
        all.filter(|(_, late)| !late.is_empty()).map(|(name, late)| (name.clone(), late)).collect()
    }

    /// Hides services until they push again. Their totals stay, because most deletes remove only a part of a service.
    pub(crate) fn hide_services(&self, tenant: &TenantId, is_affected: impl Fn(&str) -> bool) {
        let Some(services) = self.tenants.get(tenant) else { return };
        for (name, entry) in services.lock().iter_mut() {
            entry.is_hidden |= is_affected(name);
        }
    }

    /// The costs of a tenant's services, sorted by bytes in descending order.
    pub(crate) fn for_tenant(&self, tenant: &TenantId) -> Vec<ServiceIngestionTotals> {
        let Some(services) = self.tenants.get(tenant) else { return Vec::new() };
        let named =
            |(name, entry): (&String, &Entry)| ServiceIngestionTotals { service_name: name.clone(), ..entry.totals };
        let costs = services.lock().iter().filter(|(_, entry)| entry.is_shown()).map(named).collect();
        sum_by_service(costs)
    }
}

/// Adds up the costs that have the same service name, and sorts the result by bytes in descending order.
pub(crate) fn sum_by_service(mut costs: Vec<ServiceIngestionTotals>) -> Vec<ServiceIngestionTotals> {
    costs.sort_by(|a, b| a.service_name.cmp(&b.service_name));
    costs.dedup_by(|next, sum| {
        if next.service_name == sum.service_name {
            sum.profiles += next.profiles;
            sum.bytes += next.bytes;
            sum.samples += next.samples;
            sum.decode_seconds += next.decode_seconds;
        }
        next.service_name == sum.service_name
    });
    costs.sort_by_key(|cost| std::cmp::Reverse(cost.bytes));
    costs
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_costliest_come_first_and_services_are_bounded() {
        let costs = Costs::new(flamelake_runtime::clock::SystemClock::shared(), TenantLives::default());
        let tenant = TenantId::parse("a").unwrap();
        costs.add(
            &tenant,
            "small",
            AcceptedProfile { start_ms: None, bytes: 1, samples: 1, took: Duration::from_millis(500) },
        );
        costs.add(&tenant, "large", AcceptedProfile { start_ms: None, bytes: 5, samples: 2, took: Duration::ZERO });
        costs.add(
            &tenant,
            "small",
            AcceptedProfile { start_ms: None, bytes: 2, samples: 3, took: Duration::from_millis(500) },
        );
        let listed: Vec<_> =
            costs.for_tenant(&tenant).into_iter().map(|one| (one.service_name, one.profiles, one.bytes)).collect();
        assert_eq!(listed, [("large".to_owned(), 1, 5), ("small".to_owned(), 2, 3)]);
        assert_eq!(costs.for_tenant(&TenantId::parse("b").unwrap()), []);
        for at in 0..SERVICES_MAX + 10 {
            costs.add(
                &tenant,
                &format!("s{at}"),
                AcceptedProfile { start_ms: None, bytes: 1, samples: 1, took: Duration::ZERO },
            );
        }
        let listed = costs.for_tenant(&tenant);
        assert_eq!((listed.len(), &listed[0].service_name[..], listed[0].profiles), (SERVICES_MAX + 1, OTHER, 12));
        let later = TenantId::parse("later").unwrap();
        costs.add(&later, "shop", AcceptedProfile { start_ms: None, bytes: 1, samples: 1, took: Duration::ZERO });
        assert_eq!(costs.for_tenant(&later)[0].service_name, "shop", "each tenant has its own bound");
    }
}
