//! Counts the work of a request towards the usage of its tenants.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use flamelake_api::roles::meter::UsageMeter;
use flamelake_model::selector::{MatchOp, Matcher};
use flamelake_model::{TenantId, label_name};
use flamelake_query_model::query::{Query, QueryStats};
use parking_lot::Mutex;

/// The meter of one request.
pub(crate) struct RequestMeter {
    usage: Arc<UsageMeter>,
    /// All work counts for the day on which the request began.
    began_ms: i64,
    /// The work for each tenant that was read, as its rows plus its queries.
    work: Mutex<BTreeMap<TenantId, u64>>,
}

impl RequestMeter {
    pub(crate) fn new(usage: Arc<UsageMeter>, began_ms: i64) -> Self {
        Self { usage, began_ms, work: Mutex::default() }
    }

    /// Counts the request for the tenants that it has read, and divides its time by their work. A request for one tenant always counts.
    pub(crate) fn count_request(&self, tenants: &[TenantId], took: Duration) {
        let mut work_by_tenant = std::mem::take(&mut *self.work.lock());
        if let [only] = tenants {
            work_by_tenant.entry(only.clone()).or_insert(1);
        }
        let all_work: u64 = work_by_tenant.values().sum();
        for (tenant, own_work) in &work_by_tenant {
            let part_ms = (took.as_secs_f64() * 1000.0 * *own_work as f64 / all_work as f64).round() as u64;
            self.usage.record_usage(self.began_ms, tenant, "", |work| {
                work.queries += 1;
                work.query_ms += part_ms;
            });
        }
    }

    /// Counts the rows that a query has read. They belong to a service if the selector names exactly that service.
    pub(crate) fn count_rows(&self, tenant: &TenantId, query: &Query, stats: &QueryStats) {
        let names_service =
            |matcher: &&Matcher| (matcher.name(), matcher.op()) == (label_name::SERVICE_NAME, MatchOp::Equal);
        let service = query.selection.selector.matchers().iter().find(names_service).map_or("", Matcher::value);
        let rows = stats.samples + stats.profiles;
        *self.work.lock().entry(tenant.clone()).or_default() += rows + 1;
        if rows > 0 {
            self.usage.record_usage(self.began_ms, tenant, service, |work| work.query_rows += rows);
        }
    }
}
