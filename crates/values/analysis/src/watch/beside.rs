//! Compares the whole cost of old and new processes that run side by side. Only there can slower code as a whole be told from more work.

use super::fleet::{CELL_MS, Fleet, Span};
use crate::judge::contrast::ERRORS;
use crate::judge::growth::Growth;
use crate::judge::noise::{Rows, Variance};

/// Each version needs this many processes, so that their spread is known.
const PROCESSES_MIN: f64 = 3.0;
/// Processes with equal traffic differ by at least this much, because of their machines.
const SPREAD_MIN: f64 = 0.08;

/// Returns the growth of the new processes within `span` if it is beyond the spread between processes.
pub(super) fn compare_processes(fleets: [&Fleet; 2], since_ms: i64, span: Span) -> Option<Growth> {
    // Logarithms turn the ratio of the costs into a difference of two means, whose standard error is easy to estimate.
    let logs = fleets.map(|fleet| -> Vec<f64> {
        let running = fleet.processes.iter().filter(|process| process.time_in(span) + CELL_MS >= span.length_ms());
        running.map(|process| (process.amount_in(span) / process.time_in(span) as f64).ln()).collect()
    });
    let counts = logs.each_ref().map(|logs| logs.len() as f64);
    let rows = logs.map(|logs| Rows::of_levels(logs.into_iter()));
    let variance = Variance::of_process(&rows).value.max(SPREAD_MIN.powi(2));
    let error = (variance * (1.0 / counts[0] + 1.0 / counts[1])).sqrt().max(SPREAD_MIN / 2.0);
    // A load balancer that favours the new processes also makes them cost more, but leaves the total unchanged. So the total must have
    // grown too.
    let [before, after] =
        [Span::new(since_ms - 2 * CELL_MS, since_ms), Span::new(span.from_ms, span.from_ms + 2 * CELL_MS)]
            .map(|span| fleets[0].amount_in(span) + fleets[1].amount_in(span));
    let factor = (rows[1].mean() - rows[0].mean()).exp();
    let has_sum_grown = after / before - 1.0 >= (factor - 1.0) * counts[1] / (counts[0] + counts[1]) / 2.0;
    (counts[0].min(counts[1]) >= PROCESSES_MIN && factor.ln() >= ERRORS * error && has_sum_grown)
        .then_some(Growth { actual: 1.0, expected: 1.0 / factor }.times(fleets[1].usage(span).together()))
}
