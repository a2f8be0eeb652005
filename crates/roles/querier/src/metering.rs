//! Counts the work of queries towards each tenant's usage. Queries that the server starts itself, for findings and recording rules, are not
//! counted.

use std::sync::Arc;

use flamelake_api::roles::meter::UsageMeter;
use flamelake_model::query::{PartialQuery, QueryStats};
use flamelake_model::selector::MatchOp;
use flamelake_model::{TenantId, label_name};
use flamelake_runtime::clock::SharedClock;

/// The names of the query methods that the server calls itself. They do not count towards a tenant's usage.
const OWN_METHODS: [&str; 2] = ["Findings", "RecordingRule"];

tokio::task_local! {
    /// The usage meter of the request that this task serves, and the request's start time in Unix milliseconds.
    static CURRENT: (Arc<UsageMeter>, i64);
}

/// Runs a call and adds it to the usage of its tenants. If it has several tenants, its duration is split equally among them.
pub(crate) async fn run_metered<T>(
    meter: &Arc<UsageMeter>,
    clock: &SharedClock,
    tenants: &[TenantId],
    method: &str,
    call: impl Future<Output = T>,
) -> T {
    if OWN_METHODS.contains(&method) {
        return call.await;
    }
    let now_ms = clock.unix_nanos() / 1_000_000;
    let started = clock.monotonic();
    let answer = CURRENT.scope((Arc::clone(meter), now_ms), call).await;
    let part_ms =
        (clock.monotonic().saturating_sub(started).as_secs_f64() * 1000.0 / tenants.len() as f64).round() as u64;
    for tenant in tenants {
        meter.record_usage(now_ms, tenant, "", |work| {
            work.queries += 1;
            work.query_ms += part_ms;
        });
    }
    answer
}

/// Adds the rows that a query has read to the tenant's usage. They are attributed to a service if the selector names exactly that service.
pub(crate) fn count_rows(tenant: &TenantId, query: &PartialQuery, stats: &QueryStats) {
    let named = query
        .selection()
        .selector
        .matchers()
        .iter()
        .find(|it| (it.name(), it.op()) == (label_name::SERVICE_NAME, MatchOp::Equal));
    let service = named.map_or("", |matcher| matcher.value());
    let rows = stats.samples + stats.profiles;
    if rows > 0 {
        let _ = CURRENT
            .try_with(|(meter, now_ms)| meter.record_usage(*now_ms, tenant, service, |work| work.query_rows += rows));
    }
}
