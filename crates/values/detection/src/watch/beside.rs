//! Compares the total cost of processes of an old and a new version that run at the same time. Both get similar traffic, so a higher cost
//! of the new processes means slower code. This detects a uniform slowdown of all code without request counts.

use flamelake_comparison::judge::contrast::STANDARD_ERRORS_MIN;
use flamelake_comparison::judge::growth::CostGrowth;
use flamelake_comparison::judge::noise::{Variance, WeightedLevels};
use flamelake_model::TimeRange;

use super::fleet::{ServiceUsageHistory, USAGE_HISTORY_STEP_MS};

/// Each version needs at least this many processes, so that the normal variation between processes can be estimated.
const PROCESSES_MIN: f64 = 3.0;
/// The cost of processes with equal traffic is assumed to vary by at least this fraction, because they run on different machines.
const SPREAD_MIN: f64 = 0.08;

/// Returns how much more the new version's processes cost than the old version's within `span`. Returns `None` if normal variation between
/// processes can explain the difference. `fleets` holds the old and then the new processes, and `since_ms` is when the new version started.
pub(super) fn compare_processes(
    fleets: [&ServiceUsageHistory; 2],
    since_ms: i64,
    span: TimeRange,
) -> Option<CostGrowth> {
    // Logarithms turn the ratio of the costs into a difference of two means, whose standard error is easy to estimate.
    let logs = fleets.map(|fleet| -> Vec<f64> {
        let running =
            fleet.processes.iter().filter(|process| process.time_in(span) + USAGE_HISTORY_STEP_MS >= span.length_ms());
        running.map(|process| (process.amount_in(span) / process.time_in(span) as f64).ln()).collect()
    });
    let counts = logs.each_ref().map(|logs| logs.len() as f64);
    let rows = logs.map(|logs| WeightedLevels::from_levels(logs.into_iter()));
    let variance = Variance::from_processes(&rows).value.max(SPREAD_MIN.powi(2));
    let error = (variance * (1.0 / counts[0] + 1.0 / counts[1])).sqrt().max(SPREAD_MIN / 2.0);
    // The new processes may cost more only because a load balancer moved requests to them from the old processes. That would not change the
    // combined cost of old and new processes. So require that the combined cost has grown since the release.
    let [before, after] = [
        TimeRange::half_open(since_ms - 2 * USAGE_HISTORY_STEP_MS, since_ms),
        TimeRange::half_open(span.from_ms, span.from_ms + 2 * USAGE_HISTORY_STEP_MS),
    ]
    .map(|span| fleets[0].amount_in(span) + fleets[1].amount_in(span));
    let factor = (rows[1].mean() - rows[0].mean()).exp();
    let has_sum_grown = after / before - 1.0 >= (factor - 1.0) * counts[1] / (counts[0] + counts[1]) / 2.0;
    (counts[0].min(counts[1]) >= PROCESSES_MIN && factor.ln() >= STANDARD_ERRORS_MIN * error && has_sum_grown)
        .then_some(
            CostGrowth { actual: 1.0, expected: 1.0 / factor }
                .times(fleets[1].average_resource_usage_in(span).total_of_all_processes()),
        )
}
