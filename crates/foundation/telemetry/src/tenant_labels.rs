//! Bounds the series of metrics that have the label `tenant`, and removes those of a tenant that was removed.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use flamelake_model::{TenantId, TenantLives};
use flamelake_runtime::metrics::register_metrics_collector;
use parking_lot::RwLock;
use prometheus::Registry;
use prometheus::core::{Collector, Desc, MetricVec, MetricVecBuilder};
use prometheus::proto::MetricFamily;

use crate::OTHER_TENANTS_LABEL_VALUE;

/// Removes all series of the tenants with these names.
type RemoveSeries = Box<dyn Fn(&HashSet<String>) + Send + Sync>;

/// Decides which tenants get their own value of the label `tenant`.
pub struct TenantLabels {
    lives: TenantLives,
    /// The tenants that have their own series. The number beside each tenant changes when the tenant is erased and its name is used again.
    known: RwLock<HashMap<TenantId, u64>>,
    tenants_max: usize,
    remove_series: RemoveSeries,
}

impl std::fmt::Debug for TenantLabels {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("TenantLabels").field("tenants_max", &self.tenants_max).finish_non_exhaustive()
    }
}

impl TenantLabels {
    /// Gives the first `tenants_max` tenants their own label value. `remove_series` gets the names of tenants that were removed.
    pub fn new(
        lives: TenantLives,
        tenants_max: usize,
        remove_series: impl Fn(&HashSet<String>) + Send + Sync + 'static,
    ) -> Arc<Self> {
        Arc::new(Self { lives, known: RwLock::default(), tenants_max, remove_series: Box::new(remove_series) })
    }

    /// Exports the metrics of `own` through `registry`, without the series of removed tenants. `described` lists these metrics.
    pub fn export(self: &Arc<Self>, own: Registry, described: Vec<&Desc>, registry: &Registry) {
        let exporter = Exporter { labels: Arc::clone(self), own, described: described.into_iter().cloned().collect() };
        register_metrics_collector(registry, Box::new(exporter));
    }

    /// Returns the value of the label `tenant`. Without authentication, clients can invent any number of tenants, so tenants beyond the
    /// limit share one value.
    pub fn label<'a>(&self, tenant: &'a TenantId) -> &'a str {
        let life = self.lives.current_life_number(tenant);
        let known = self.known.read();
        let counted = known.get(tenant).copied();
        let is_full = known.len() >= self.tenants_max;
        drop(known);
        match counted {
            Some(counted) if counted == life => return tenant.as_str(),
            Some(_) => self.drop_ended_lives(),
            None if is_full => return OTHER_TENANTS_LABEL_VALUE,
            None => {}
        }
        let mut known = self.known.write();
        if known.len() < self.tenants_max {
            known.insert(tenant.clone(), life);
        }
        if known.contains_key(tenant) { tenant.as_str() } else { OTHER_TENANTS_LABEL_VALUE }
    }

    /// Removes the series of removed tenants. A new tenant with the same name could otherwise read them, and their labels can reveal
    /// service names.
    fn drop_ended_lives(&self) {
        let mut known = self.known.write();
        let ended = known.extract_if(|tenant, life| *life != self.lives.current_life_number(tenant));
        let ended: HashSet<String> = ended.map(|(tenant, _)| tenant.to_string()).collect();
        if !ended.is_empty() {
            (self.remove_series)(&ended);
        }
    }
}

/// Removes the series of a metric whose label `tenant` is one of `tenants`.
pub fn remove_tenant_series<T: MetricVecBuilder>(metric: &MetricVec<T>, tenants: &HashSet<String>) {
    for series in metric.collect().iter().flat_map(|family| family.get_metric()) {
        let labels: HashMap<&str, &str> =
            series.get_label().iter().map(|label| (label.name(), label.value())).collect();
        if labels.get("tenant").is_some_and(|tenant| tenants.contains(*tenant)) {
            metric.remove(&labels).ok();
        }
    }
}

struct Exporter {
    labels: Arc<TenantLabels>,
    own: Registry,
    described: Vec<Desc>,
}

impl Collector for Exporter {
    fn desc(&self) -> Vec<&Desc> {
        self.described.iter().collect()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        self.labels.drop_ended_lives();
        self.own.gather()
    }
}
