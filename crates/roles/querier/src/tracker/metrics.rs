//! Counts every request by its outcome, and those of clients also by tenant.

use std::sync::Arc;
use std::time::Duration;

use flamelake_model::{TenantId, TenantLives};
use flamelake_telemetry::{OTHER_TENANTS_LABEL_VALUE, TenantLabels, remove_tenant_series};
use prometheus::Registry;
use prometheus::core::Collector as _;

/// The number of tenants that get their own series.
pub(super) const TENANTS_MAX: usize = 1000;

flamelake_runtime::metrics! {
    struct Values {
        seconds: HistogramVec = "flamelake_querier_query_seconds",
            "Duration of queries, including the time in the queue. The origin is `client`, or `server` for findings and recording rules. The outcome is `ok`, `abandoned`, `blocked` or an error code.",
            &["method", "origin", "outcome"], buckets vec![0.002, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0];
        tenant_queries: IntCounterVec = "flamelake_querier_tenant_queries_total",
            "Queries of clients, by tenant and outcome. The tenant is `other` for a query of several tenants, and beyond the first 1,000 tenants.",
            &["tenant", "outcome"];
        tenant_seconds: HistogramVec = "flamelake_querier_tenant_query_seconds",
            "Duration of the queries of clients by tenant, including the time in the queue, whatever their outcome.",
            &["tenant"], buckets vec![0.25, 1.0, 2.5, 10.0, 30.0];
    }
}

#[derive(Debug)]
pub(super) struct QueryMetrics {
    values: Values,
    tenants: Arc<TenantLabels>,
}

impl QueryMetrics {
    pub(super) fn register(lives: TenantLives, registry: &Registry) -> Self {
        let own = Registry::new();
        let values = Values::register(&own);
        let Values { tenant_queries, tenant_seconds, .. } = values.clone();
        let tenants = TenantLabels::new(lives, TENANTS_MAX, move |removed| {
            remove_tenant_series(&tenant_queries, removed);
            remove_tenant_series(&tenant_seconds, removed);
        });
        let described = [values.seconds.desc(), values.tenant_queries.desc(), values.tenant_seconds.desc()].concat();
        tenants.export(own, described, registry);
        Self { values, tenants }
    }

    pub(super) fn count_own_query(&self, method: &str, outcome: &str, took: Duration) {
        self.values.seconds.with_label_values(&[method, "server", outcome]).observe(took.as_secs_f64());
    }

    pub(super) fn count_client_query(&self, tenants: &[TenantId], method: &str, outcome: &str, took: Duration) {
        self.values.seconds.with_label_values(&[method, "client", outcome]).observe(took.as_secs_f64());
        let tenant = match tenants {
            [only] => self.tenants.label(only),
            _ => OTHER_TENANTS_LABEL_VALUE,
        };
        self.values.tenant_queries.with_label_values(&[tenant, outcome]).inc();
        self.values.tenant_seconds.with_label_values(&[tenant]).observe(took.as_secs_f64());
    }
}
