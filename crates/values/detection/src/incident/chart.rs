//! Draws the small chart for the row of a finding.

use flamelake_model::MINUTE_MS;

use super::grid::Grid;
use super::minutes::{Minutes, mean};
use crate::finding::FindingChart;

/// A chart has at least this many minutes, so that it shows enough of the usual before a new trouble.
const MINUTES_MIN: usize = 30;
/// A chart has at most this many values, because it is stored with its finding.
const VALUES_MAX: usize = 45;
/// A chart needs no more precision than this part of its highest value.
const LEVELS: f64 = 1000.0;

impl Grid {
    /// Draws `costs` since the minute `onset`, and for at least as long before it.
    pub(super) fn draw(&self, costs: &[Option<f64>], onset: usize) -> FindingChart {
        let length = (2 * costs.len().saturating_sub(onset)).max(MINUTES_MIN).min(costs.len());
        let step = length.div_ceil(VALUES_MAX).max(1);
        let first = costs.len() - length / step * step;
        let means: Vec<_> = costs[first..].chunks(step).map(mean).collect();
        let top = means.iter().flatten().copied().fold(f64::EPSILON, f64::max);
        let scale = 10_f64.powf((LEVELS / top).log10().ceil().max(0.0));
        FindingChart {
            from_ms: self.span.from_ms + first as i64 * MINUTE_MS,
            step_ms: step as i64 * MINUTE_MS,
            values: means.into_iter().map(|mean| Some((mean? * scale).round() / scale)).collect(),
            unit: self.measure.unit.clone(),
        }
    }

    /// Returns for each minute the highest cost of `function` in any pod, or `None` if the function is not watched.
    pub(super) fn list_highest_costs(&self, function: &str) -> Option<Minutes> {
        self.pods.values().find(|pod| pod.functions.contains_key(function))?;
        let of_pods: Vec<_> = self.pods.values().map(|pod| pod.list_costs(function)).collect();
        let find_highest = |minute: usize| of_pods.iter().filter_map(|costs| costs[minute]).reduce(f64::max);
        Some((0..self.count_minutes()).map(find_highest).collect())
    }
}
