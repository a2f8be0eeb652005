//! Counts the work of a request towards the usage of its tenants.

use std::sync::Arc;
use std::time::Duration;

use flamelake_api::roles::meter::UsageMeter;
use flamelake_model::query::{Query, QueryStats};
use flamelake_model::selector::{MatchOp, Matcher};
use flamelake_model::{TenantId, label_name};

/// The meter of one request.
pub(crate) struct RequestMeter {
    pub(crate) usage: Arc<UsageMeter>,
    /// All work counts for the day on which the request began.
    pub(crate) began_ms: i64,
}

impl RequestMeter {
    /// Counts the request. Its time is split equally among its tenants.
    pub(crate) fn count_request(&self, tenants: &[TenantId], took: Duration) {
        let part_ms = (took.as_secs_f64() * 1000.0 / tenants.len() as f64).round() as u64;
        for tenant in tenants {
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
        if rows > 0 {
            self.usage.record_usage(self.began_ms, tenant, service, |work| work.query_rows += rows);
        }
    }
}
