//! The metrics of the distributor.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use flamelake_model::TenantId;
use flamelake_telemetry::{TenantLabels, remove_tenant_series};
use flamelake_tenant_rules::usage_group::{FALLBACK_USAGE_GROUP_NAME, UsageGroup};
use parking_lot::Mutex;
use prometheus::core::Collector as _;
use prometheus::{IntCounterVec, Registry};

use crate::costs::Costs;
use crate::error::DiscardReason;
use crate::refusals::{DiscardReport, Refusals};

/// Maximum number of usage groups that get their own counters, over all tenants. A usage group is a named set of a tenant's profiles whose
/// bytes are counted separately.
const USAGE_GROUPS_MAX: usize = 1000;
/// Each tenant gets counters for at least this many usage groups, even if other tenants have used up [`USAGE_GROUPS_MAX`].
const USAGE_GROUPS_RESERVED: usize = 20;

flamelake_runtime::metrics! {
    /// The Prometheus metrics of the distributor. A profile is one pprof message. Bytes are uncompressed and include labels, unless the
    /// name says otherwise.
    pub(crate) struct Counters {
        received_profiles: IntCounterVec = "flamelake_distributor_received_profiles_total",
            "Received profiles that could be decompressed.", &["tenant"];
        received_bytes: IntCounterVec = "flamelake_distributor_received_bytes_total",
            "Uncompressed bytes of received profiles and their labels.", &["tenant"];
        received_samples: IntCounterVec = "flamelake_distributor_received_samples_total",
            "Samples sent to ingesters, after normalisation.", &["tenant"];
        discarded_profiles: IntCounterVec = "flamelake_discarded_profiles_total", "Profiles that a rule or a limit refused.",
            &["tenant", "reason"];
        discarded_bytes: IntCounterVec = "flamelake_discarded_bytes_total",
            "Uncompressed bytes of profiles that a rule or a limit refused.", &["tenant", "reason"];
        usage_group_received_bytes: IntCounterVec = "flamelake_usage_group_received_bytes_total",
            "Uncompressed bytes of received profiles and their labels, by usage group; `other` if no group matches.",
            &["tenant", "usage_group"];
        usage_group_discarded_bytes: IntCounterVec = "flamelake_usage_group_discarded_bytes_total",
            "Uncompressed bytes of profiles that were refused for other reasons than the rate, by usage group.",
            &["tenant", "usage_group", "reason"];
        sanitized_label_names: IntCounterVec = "flamelake_sanitized_label_names_total",
            "Label names that were changed because validation.disable-label-sanitization is false.", &["tenant"];
        inflight_bytes: IntGauge = "flamelake_distributor_inflight_bytes", "Uncompressed bytes of profiles that are being processed.";
        inflight_bytes_max: IntGauge = "flamelake_distributor_inflight_bytes_max", "Limit of flamelake_distributor_inflight_bytes.";
    }
}

impl Counters {
    fn by_tenant(&self) -> [&IntCounterVec; 8] {
        // Destructure every field, so that adding a counter without listing it here is a compile error.
        let Self {
            received_profiles,
            received_bytes,
            received_samples,
            discarded_profiles,
            discarded_bytes,
            usage_group_received_bytes,
            usage_group_discarded_bytes,
            sanitized_label_names,
            inflight_bytes: _,
            inflight_bytes_max: _,
        } = self;
        [
            received_profiles,
            received_bytes,
            received_samples,
            discarded_profiles,
            discarded_bytes,
            usage_group_received_bytes,
            usage_group_discarded_bytes,
            sanitized_label_names,
        ]
    }
}

/// The usage groups that have their own counters.
#[derive(Debug, Default)]
struct CountedGroups {
    by_tenant: HashMap<String, HashSet<String>>,
    count: usize,
}

impl CountedGroups {
    /// Gives a usage group its own counters if the limits allow, and returns whether it has them. `tenant` is the value of the metric label
    /// `tenant`.
    fn admit(&mut self, tenant: &str, group: &str) -> bool {
        if self.by_tenant.get(tenant).is_some_and(|groups| groups.contains(group)) {
            return true;
        }
        let groups = self.by_tenant.entry(tenant.to_owned()).or_default();
        let has_room = self.count < USAGE_GROUPS_MAX || groups.len() < USAGE_GROUPS_RESERVED;
        if has_room {
            groups.insert(group.to_owned());
            self.count += 1;
        }
        has_room
    }

    fn forget(&mut self, tenant: &str) {
        self.count -= self.by_tenant.remove(tenant).map_or(0, |groups| groups.len());
    }
}

/// Records metrics per tenant, and limits the number of Prometheus series that they create.
#[derive(Clone, Debug)]
pub(crate) struct Metrics {
    pub(crate) counters: Counters,
    /// The totals per service, for `/api/v1/costs`.
    pub(crate) costs: Arc<Costs>,
    tenants: Arc<TenantLabels>,
    usage_groups: Arc<Mutex<CountedGroups>>,
    /// The details of recently discarded profiles, for `/api/v1/discarded`.
    pub(crate) refusals: Arc<Refusals>,
}

impl Metrics {
    pub(crate) fn register(registry: &Registry, refusals: Refusals, tenants_max: usize) -> Self {
        let own = Registry::new();
        let counters = Counters::register(&own);
        let usage_groups = Arc::<Mutex<CountedGroups>>::default();
        let tenants = TenantLabels::new(refusals.lives.clone(), tenants_max, {
            let counters = counters.clone();
            let usage_groups = Arc::clone(&usage_groups);
            move |removed| {
                for tenant in removed {
                    usage_groups.lock().forget(tenant);
                }
                for counter in counters.by_tenant() {
                    remove_tenant_series(counter, removed);
                }
            }
        });
        tenants.export(own, counters.by_tenant().into_iter().flat_map(|counter| counter.desc()).collect(), registry);
        let costs = Arc::new(Costs::new(Arc::clone(&refusals.clock), refusals.lives.clone()));
        Self { counters, costs, tenants, usage_groups, refusals: Arc::new(refusals) }
    }

    fn label<'a>(&self, tenant: &'a TenantId) -> &'a str {
        self.tenants.label(tenant)
    }

    pub(crate) fn record_received(&self, tenant: &TenantId, bytes: u64) {
        let tenant = self.label(tenant);
        self.counters.received_profiles.with_label_values(&[tenant]).inc();
        self.counters.received_bytes.with_label_values(&[tenant]).inc_by(bytes);
    }

    pub(crate) fn record_samples(&self, tenant: &TenantId, samples: u64) {
        self.counters.received_samples.with_label_values(&[self.label(tenant)]).inc_by(samples);
    }

    /// Counts the bytes of a received profile for each of its usage groups.
    pub(crate) fn record_usage_received(&self, tenant: &TenantId, groups: &[UsageGroup], bytes: u64) {
        self.each_group(tenant, groups, |group| {
            self.counters.usage_group_received_bytes.with_label_values(&[self.label(tenant), group]).inc_by(bytes);
        });
    }

    /// Counts the bytes of a refused profile for each of its usage groups.
    pub(crate) fn record_usage_discarded(
        &self,
        tenant: &TenantId,
        groups: &[UsageGroup],
        reason: DiscardReason,
        bytes: u64,
    ) {
        self.each_group(tenant, groups, |group| {
            let labels = [self.label(tenant), group, reason.name()];
            self.counters.usage_group_discarded_bytes.with_label_values(&labels).inc_by(bytes);
        });
    }

    /// Calls `count` with the metric label value of each usage group. Group names can be built from clients' label values, so their number
    /// is limited. Groups beyond the limit count as `other`.
    fn each_group(&self, tenant: &TenantId, groups: &[UsageGroup], mut count: impl FnMut(&str)) {
        if groups.is_empty() {
            return count(FALLBACK_USAGE_GROUP_NAME);
        }
        let tenant = self.label(tenant);
        for group in groups {
            let has_counter = self.usage_groups.lock().admit(tenant, &group.name);
            count(if has_counter { &group.name } else { FALLBACK_USAGE_GROUP_NAME });
        }
    }

    pub(crate) fn record_sanitized(&self, tenant: &TenantId, names: usize) {
        if names > 0 {
            self.counters.sanitized_label_names.with_label_values(&[self.label(tenant)]).inc_by(names as u64);
        }
    }

    /// Counts discarded profiles and records them for `/api/v1/discarded`.
    pub(crate) fn record_discarded(&self, tenant: &TenantId, refused: DiscardReport<'_>) {
        let labels = [self.label(tenant), refused.reason.name()];
        self.counters.discarded_profiles.with_label_values(&labels).inc_by(refused.profiles);
        self.counters.discarded_bytes.with_label_values(&labels).inc_by(refused.bytes);
        // The alert FlamelakeDiscarding divides by this counter, so it must exist even if all of a tenant's profiles are refused.
        self.counters.received_profiles.with_label_values(&labels[..1]).inc_by(0);
        self.refusals.add(tenant, refused);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tenant_with_many_usage_groups_leaves_another_its_own() {
        let mut groups = CountedGroups::default();
        let mut count_admitted = |tenant| (0..2000).filter(|group| groups.admit(tenant, &group.to_string())).count();
        assert_eq!(count_admitted("busy"), USAGE_GROUPS_MAX);
        assert_eq!(count_admitted("quiet"), USAGE_GROUPS_RESERVED);
    }
}
