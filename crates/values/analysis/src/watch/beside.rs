//! Compares the total cost of old and new processes that run side by side. In that situation, uniformly slower code can
//! be distinguished from more work without counting requests.

use super::fleet::{CELL_MS, Fleet, TimeSpan};
use crate::judge::contrast::STANDARD_ERRORS_MIN;
use crate::judge::growth::CostGrowth;
use crate::judge::noise::{Variance, WeightedLevels};

/// Each version needs this many processes, so that their spread is known.
const PROCESSES_MIN: f64 = 3.0;
/// The minimum assumed relative spread between processes with equal traffic, which their different machines cause.
const SPREAD_MIN: f64 = 0.08;

/// Returns the growth of the new processes within `span` if it is beyond the spread between processes.
pub(super) fn compare_processes(fleets: [&Fleet; 2], since_ms: i64, span: TimeSpan) -> Option<CostGrowth> {
    // Logarithms turn the ratio of the costs into a difference of two means, whose standard error is easy to estimate.
    let logs = fleets.map(|fleet| -> Vec<f64> {
        let running = fleet.processes.iter().filter(|process| process.time_in(span) + CELL_MS >= span.length_ms());
        running.map(|process| (process.amount_in(span) / process.time_in(span) as f64).ln()).collect()
    });
    let counts = logs.each_ref().map(|logs| logs.len() as f64);
    let rows = logs.map(|logs| WeightedLevels::from_levels(logs.into_iter()));
    let variance = Variance::from_processes(&rows).value.max(SPREAD_MIN.powi(2));
    let error = (variance * (1.0 / counts[0] + 1.0 / counts[1])).sqrt().max(SPREAD_MIN / 2.0);
    // A load balancer that favours the new processes also makes them cost more, but leaves the total unchanged. So the total must have
    // grown too.
    let [before, after] =
        [TimeSpan::new(since_ms - 2 * CELL_MS, since_ms), TimeSpan::new(span.from_ms, span.from_ms + 2 * CELL_MS)]
            .map(|span| fleets[0].amount_in(span) + fleets[1].amount_in(span));
    let factor = (rows[1].mean() - rows[0].mean()).exp();
    let has_sum_grown = after / before - 1.0 >= (factor - 1.0) * counts[1] / (counts[0] + counts[1]) / 2.0;
    (counts[0].min(counts[1]) >= PROCESSES_MIN && factor.ln() >= STANDARD_ERRORS_MIN * error && has_sum_grown)
        .then_some(CostGrowth { actual: 1.0, expected: 1.0 / factor }.times(fleets[1].usage(span).together()))
}
