//! Creates the budget of this process, and reports its memory at every scrape.

use std::sync::Arc;

use flamelake_api::roles::Budget;
use flamelake_runtime::memory::MemoryPressure;
use flamelake_runtime::metrics::{Metric as _, register_metrics_collector};
use flamelake_runtime::query_memory::{QueryMemoryBudget, QueryRestartAndRefusalCounts};
use prometheus::core::{Collector, Desc};
use prometheus::proto::MetricFamily;
use prometheus::{IntCounter, IntGauge};

use crate::process::Process;

struct BudgetMetrics {
    budget: Arc<QueryMemoryBudget>,
    bytes: IntGauge,
    restarts: IntCounter,
    refusals: IntCounter,
    /// Keeps two concurrent scrapes from both adding the same events to the counters.
    updating: std::sync::Mutex<()>,
}

/// Creates the budget. All queries together may hold 5/8 of `memory.limit`. They also get no more memory once the whole
/// process uses 13/16 of the limit. Queries are thus held back before pushes are refused, which happens at 14/16.
pub(crate) fn create(process: &Process) -> Budget {
    let limit = process.settings.memory_limit.0;
    let budget = QueryMemoryBudget::new(
        limit / 8 * 5,
        MemoryPressure::with_limit_bytes(limit / 16 * 13),
        Arc::clone(&process.clock),
    );
    let shared = Budget::new(Arc::clone(&budget));
    register_metrics_collector(
        &process.registry,
        Box::new(BudgetMetrics {
            budget,
            bytes: IntGauge::named(
                "flamelake_query_memory_bytes",
                "Memory that the results of running queries hold.",
                &[],
            ),
            restarts: IntCounter::named(
                "flamelake_query_memory_restarts_total",
                "Queries that were started again because they were the largest when memory ran out.",
                &[],
            ),
            refusals: IntCounter::named(
                "flamelake_query_memory_refusals_total",
                "Queries that failed because they need more memory than is free.",
                &[],
            ),
            updating: std::sync::Mutex::default(),
        }),
    );
    shared
}

impl Collector for BudgetMetrics {
    fn desc(&self) -> Vec<&Desc> {
        [self.bytes.desc(), self.restarts.desc(), self.refusals.desc()].concat()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let _updating = self.updating.lock();
        let QueryRestartAndRefusalCounts { restarts, refusals } = self.budget.restarted_and_refused_query_counts();
        self.bytes.set(i64::try_from(self.budget.reserved_bytes()).unwrap_or(i64::MAX));
        self.restarts.inc_by(restarts - self.restarts.get());
        self.refusals.inc_by(refusals - self.refusals.get());
        [self.bytes.collect(), self.restarts.collect(), self.refusals.collect()].concat()
    }
}
