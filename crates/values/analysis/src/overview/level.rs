//! Finds the periods in which a time series differs from its usual level. Also detects steady growth of a snapshot value, such as memory in
//! use.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::reading::TimedValue;

/// Minimum number of values from which a usual level is computed.
const VALUES_MIN: usize = 4;
/// Thresholds for an unusual value in a time series. The value must differ from the usual level by more than the fraction `PART_MIN` of
/// that level. It must also differ by more than `SPREADS_MIN` standard deviations.
const PART_MIN: f64 = 0.35;
const SPREADS_MIN: f64 = 3.0;
/// A deviation from the usual level is normally reported only if it lasts at least `LASTING_STEPS` time steps. A shorter one is reported as
/// a spike if it rises above the usual level by more than `SPIKE_FACTOR` times the normal threshold.
const LASTING_STEPS: usize = 5;
const SPIKE_FACTOR: f64 = 4.0;
/// Multiplying the median absolute deviation of normally distributed values by this factor gives their standard deviation.
const MAD_TO_SPREAD: f64 = 1.48;
/// A snapshot value, such as memory in use, counts as growing only if it rises by at least this fraction. The medians of the first and the
/// last quarter of the series are compared.
const GROWTH_MIN: f64 = 0.25;

/// A period in which a time series differs from its usual level. It consists of consecutive time steps.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Deviation")]
pub struct BaselineDeviation {
    /// The start of the deviation's first time step, in Unix milliseconds.
    pub from_ms: i64,
    /// The end of the deviation's last time step, in Unix milliseconds.
    pub until_ms: i64,
    /// The mean value of the series during the deviation.
    pub value: f64,
    /// Whether the deviation is a short spike instead of a lasting change of level.
    pub is_spike: bool,
}

/// The usual value of a time series, and how much the series normally varies around it.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct SeriesBaseline {
    /// The median of the values of the time series.
    pub value: f64,
    spread: f64,
}

/// Returns the smallest change of a value that is worth reporting to an on-call engineer. The change is absolute, and in `value_unit`,
/// such as `cores` or `bytes/s`.
pub fn min_reportable_absolute_change(value_unit: &str) -> f64 {
    match value_unit {
        "cores" => 0.01,
        "seconds/s" => 0.1,
        "bytes/s" => f64::from(1 << 20),
        "bytes" => f64::from(8 << 20),
        _ => 10.0,
    }
}

fn median(values: &[f64]) -> f64 {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    sorted[sorted.len() / 2]
}

impl SeriesBaseline {
    /// Computes the usual level of `values`. Returns `None` if there are too few values.
    pub fn from_values(values: &[f64]) -> Option<Self> {
        let value = (values.len() >= VALUES_MIN).then(|| median(values))?;
        let distances = Vec::from_iter(values.iter().map(|one| (one - value).abs()));
        Some(Self { value, spread: MAD_TO_SPREAD * median(&distances) })
    }

    /// Lists the periods in which a series differs from this usual level, the largest difference first. Each of `points` is the start of a
    /// time step and the value in that step.
    pub fn find_deviations(self, points: &[TimedValue], step_ms: i64, value_unit: &str) -> Vec<BaselineDeviation> {
        let margin =
            (PART_MIN * self.value).max(SPREADS_MIN * self.spread).max(min_reportable_absolute_change(value_unit));
        let side = |value: f64| ((value - self.value).abs() > margin).then_some(value > self.value);
        let mut found = Vec::new();
        for run in points.chunk_by(|one, next| side(one.1) == side(next.1)) {
            let is_spike = run.len() < LASTING_STEPS;
            let is_steep = run.iter().any(|(_, value)| value - self.value > SPIKE_FACTOR * margin);
            if side(run[0].1).is_none() || (is_spike && !is_steep) {
                continue;
            }
            let value = run.iter().map(|(_, value)| value).sum::<f64>() / run.len() as f64;
            found.push(BaselineDeviation {
                from_ms: run[0].0,
                until_ms: run[run.len() - 1].0 + step_ms,
                value,
                is_spike,
            });
        }
        let size = |deviation: &BaselineDeviation| (deviation.value - self.value).abs();
        found.sort_by(|one, other| size(other).total_cmp(&size(one)));
        found
    }
}

/// The levels between which a time series grew steadily.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct SteadyGrowth {
    /// The median of the first quarter of the series.
    pub start_level: f64,
    /// The median of the last quarter of the series.
    pub end_level: f64,
}

/// Checks whether `values` grow steadily, so that the median of each quarter is clearly above that of the previous quarter.
/// `value_unit`, such as `bytes`, decides how much growth is worth reporting.
pub fn detect_steady_growth(values: &[f64], value_unit: &str) -> Option<SteadyGrowth> {
    let count = Some(values.len()).filter(|count| *count >= 2 * VALUES_MIN)?;
    let quarters = [0, 1, 2, 3].map(|at| median(&values[at * count / 4..(at + 1) * count / 4]));
    let growth = quarters[3] - quarters[0];
    let is_large = growth >= (GROWTH_MIN * quarters[0]).max(min_reportable_absolute_change(value_unit));
    let is_steady = quarters.windows(2).all(|pair| pair[1] - pair[0] >= growth / 10.0);
    (is_large && is_steady).then_some(SteadyGrowth { start_level: quarters[0], end_level: quarters[3] })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn deviations(change: impl Fn(i64) -> f64) -> Vec<(i64, i64, bool)> {
        let points = Vec::from_iter((0..60).map(|at| (at, (1.0 + 0.02 * (at * 7 % 5) as f64) * change(at))));
        let level = SeriesBaseline::from_values(&Vec::from_iter(points[..20].iter().map(|point| point.1))).unwrap();
        level.find_deviations(&points, 1, "cores").iter().map(|it| (it.from_ms, it.until_ms, it.is_spike)).collect()
    }

    #[test]
    fn spikes_and_new_levels_are_marked_and_noise_is_not() {
        assert_eq!(deviations(|_| 1.0), []);
        assert_eq!(deviations(|at| if at == 30 { 1.6 } else { 1.0 }), []);
        assert_eq!(deviations(|at| if at == 59 { 0.1 } else { 1.0 }), []);
        assert_eq!(deviations(|at| if at == 5 { 4.0 } else { 1.0 }), [(5, 6, true)]);
        assert_eq!(deviations(|at| if at >= 40 { 1.6 } else { 1.0 }), [(40, 60, false)]);
        assert_eq!(deviations(|at| if at >= 40 { 0.3 } else { 1.0 }), [(40, 60, false)]);
    }

    #[test]
    fn only_a_steady_rise_is_growth() {
        let of =
            |value: fn(f64) -> f64| detect_steady_growth(&Vec::from_iter((0..40).map(f64::from).map(value)), "count");
        assert_eq!(of(|at| 20.0 + at), Some(SteadyGrowth { start_level: 25.0, end_level: 55.0 }));
        assert_eq!(of(|at| if at < 10.0 { 20.0 } else { 90.0 }), None);
        assert_eq!(of(|at| 1000.0 + at), None);
    }
}
