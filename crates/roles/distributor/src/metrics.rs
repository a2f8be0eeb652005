//! The metrics of the distributor.

use std::collections::HashSet;
use std::sync::Arc;

use flamelake_model::TenantId;
use flamelake_model::usage_group::{OTHER_GROUP, UsageGroup};
use flamelake_telemetry::OTHER_TENANTS;
use parking_lot::{Mutex, RwLock};
use prometheus::Registry;

use crate::costs::Costs;
use crate::error::Reason;
use crate::refusals::{DiscardReport, Refusals};

/// Maximum number of usage groups with their own counters, over all tenants.
const USAGE_GROUPS_MAX: usize = 1000;

flamelake_runtime::metrics! {
    /// A profile is one pprof message. Bytes are uncompressed and include labels, unless the name says otherwise.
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

/// Counts by tenant, with a limit on the number of series.
#[derive(Clone, Debug)]
pub(crate) struct Metrics {
    pub(crate) counters: Counters,
    /// The totals per service, for `/api/v1/costs`.
    pub(crate) costs: Arc<Costs>,
    /// The tenants that have their own counters.
    tenants: Arc<RwLock<HashSet<TenantId>>>,
    tenants_max: usize,
    /// The pairs of tenant and usage group that have their own counters.
    usage_groups: Arc<Mutex<HashSet<(TenantId, String)>>>,
    /// The details of recently discarded profiles, for `/api/v1/discarded`.
    pub(crate) refusals: Arc<Refusals>,
}

impl Metrics {
    pub(crate) fn register(registry: &Registry, refusals: Refusals, tenants_max: usize) -> Self {
        Self {
            counters: Counters::register(registry),
            costs: Arc::default(),
            tenants: Arc::default(),
            tenants_max,
            usage_groups: Arc::default(),
            refusals: Arc::new(refusals),
        }
    }

    /// The value of the `tenant` label. Without authentication, clients can invent any number of tenants, so those beyond the limit share
    /// one value.
    fn label<'a>(&self, tenant: &'a TenantId) -> &'a str {
        let known = self.tenants.read();
        if known.contains(tenant) {
            return tenant.as_str();
        }
        if known.len() >= self.tenants_max {
            return OTHER_TENANTS;
        }
        drop(known);
        let mut known = self.tenants.write();
        if known.len() < self.tenants_max {
            known.insert(tenant.clone());
        }
        if known.contains(tenant) { tenant.as_str() } else { OTHER_TENANTS }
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
    pub(crate) fn record_usage_discarded(&self, tenant: &TenantId, groups: &[UsageGroup], reason: Reason, bytes: u64) {
        self.each_group(tenant, groups, |group| {
            let labels = [self.label(tenant), group, reason.name()];
            self.counters.usage_group_discarded_bytes.with_label_values(&labels).inc_by(bytes);
        });
    }

    /// Calls `count` with the label value of each group. Group names can be built from label values, so those beyond the limit count as
    /// `other`.
    fn each_group(&self, tenant: &TenantId, groups: &[UsageGroup], mut count: impl FnMut(&str)) {
        if groups.is_empty() {
            return count(OTHER_GROUP);
        }
        for group in groups {
            let mut known = self.usage_groups.lock();
            let key = (tenant.clone(), group.name.clone());
            let has_counter = known.contains(&key) || (known.len() < USAGE_GROUPS_MAX && known.insert(key));
            drop(known);
            count(if has_counter { &group.name } else { OTHER_GROUP });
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
        self.refusals.add(tenant, refused);
    }
}
