//! A time series of costs, and the band in which its values count as calm.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::judge::noise::quantile;
use crate::watch::TimeSpan;

/// Minimum number of values from which a level is computed.
pub(super) const VALUES_MIN: usize = 4;
/// A value is above a level if it exceeds it by more than the fraction `PART_MIN`, and by more than `SPREADS_MIN` standard deviations.
pub(super) const PART_MIN: f64 = 0.35;
const SPREADS_MIN: f64 = 3.0;
/// Multiplying the median absolute deviation of normally distributed values by this factor gives their standard deviation.
const MAD_TO_SPREAD: f64 = 1.48;
/// Frequent peaks do not raise the standard deviation above. So a value must also be `PEAK_FACTOR` times as far from the level as the
/// quantile `PEAKS` of the calm values.
const PEAKS: f64 = 0.9;
const PEAK_FACTOR: f64 = 1.5;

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

/// The rates or averages of some profiles in consecutive time steps.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Levels {
    /// The start of the first step.
    pub from_ms: i64,
    /// The length of each step.
    pub step_ms: i64,
    /// The value of each step, or `None` if it has no profiles.
    pub values: Vec<Option<f64>>,
}

impl Levels {
    /// Removes the zeros before the first step with a cost, because a profiler of a machine reports the same for a process that is idle and
    /// for one that has not started.
    pub(super) fn begin_at_first_cost(&mut self) {
        remove_zeros(self.values.iter_mut());
    }

    /// Likewise removes the zeros after the last step with a cost.
    pub(super) fn end_at_last_cost(&mut self) {
        remove_zeros(self.values.iter_mut().rev());
    }

    pub(super) fn list_steps(&self) -> impl DoubleEndedIterator<Item = (TimeSpan, Option<f64>)> {
        let first = TimeSpan::new(self.from_ms, self.from_ms + self.step_ms);
        self.values.iter().enumerate().map(move |(at, value)| (first.shifted(at as i64 * self.step_ms), *value))
    }

    /// Returns the steps that begin within `span`.
    pub(super) fn slice(&self, span: TimeSpan) -> &[Option<f64>] {
        let index = |at_ms: i64| {
            let steps = (at_ms - self.from_ms).max(0).unsigned_abs().div_ceil(self.step_ms.max(1).unsigned_abs());
            (steps as usize).min(self.values.len())
        };
        &self.values[index(span.from_ms)..index(span.until_ms.max(span.from_ms))]
    }

    pub(super) fn list_values(&self, span: TimeSpan) -> Vec<f64> {
        self.slice(span).iter().flatten().copied().collect()
    }

    /// Returns the mean of the steps within `span` that have profiles.
    pub(super) fn mean(&self, span: TimeSpan) -> Option<f64> {
        let values = self.list_values(span);
        (!values.is_empty()).then(|| values.iter().sum::<f64>() / values.len() as f64)
    }

    /// Returns the time from the first step with profiles to the end of the last one.
    pub(super) fn lifetime(&self) -> Option<TimeSpan> {
        let (first, _) = self.list_steps().find(|(_, value)| value.is_some())?;
        let (last, _) = self.list_steps().rfind(|(_, value)| value.is_some())?;
        Some(TimeSpan::new(first.from_ms, last.until_ms))
    }
}

fn remove_zeros<'a>(values: impl Iterator<Item = &'a mut Option<f64>>) {
    values.take_while(|value| value.is_none_or(|value| value == 0.0)).for_each(|value| *value = None);
}

/// The calm level of a time series, and how far above it a value is still calm.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct CalmBand {
    pub(super) level: f64,
    pub(super) margin: f64,
}

impl CalmBand {
    pub(super) fn from_values(values: &[f64], least: f64) -> Self {
        let level = median(values);
        let spread = MAD_TO_SPREAD * quantile(values.iter().map(|value| (value - level).abs()), 0.5);
        let peak = quantile(values.iter().copied(), PEAKS) - level;
        Self { level, margin: (PART_MIN * level).max(SPREADS_MIN * spread).max(PEAK_FACTOR * peak).max(least) }
    }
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

/// Returns the height of the usual peaks among `values`. A single spike does not count.
pub(super) fn find_peak(values: impl IntoIterator<Item = f64>) -> f64 {
    quantile(values, 0.95)
}

pub(super) fn median(values: &[f64]) -> f64 {
    quantile(values.iter().copied(), 0.5)
}
