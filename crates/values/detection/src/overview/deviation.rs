//! The bands that the charts of an overview draw.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use flamelake_model::TimeRange;

use crate::incident::minutes::median;
use crate::incident::verdict::{Symptom, Verdict};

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

impl BaselineDeviation {
    /// Returns the band for a verdict about the level of the whole service. The chart has a value of `series` at each of the `timestamps`.
    pub fn from_verdict(verdict: &Verdict, timestamps: &[i64], series: &[Option<f64>]) -> Option<Self> {
        let TimeRange { from_ms, until_ms } = verdict.span;
        // A short incident can lie within one step.
        let first = timestamps.partition_point(|at_ms| *at_ms <= from_ms).saturating_sub(1);
        let end = timestamps.partition_point(|at_ms| *at_ms < until_ms);
        let values: Vec<_> = series.get(first..end)?.iter().flatten().collect();
        let value = values.iter().copied().sum::<f64>().max(0.0) / values.len().max(1) as f64;
        let is_drawn = verdict.pods.is_empty() && verdict.symptom != Symptom::Climb;
        is_drawn.then_some(Self { from_ms, until_ms, value, is_spike: verdict.is_spike })
    }
}

/// Returns the usual value of a chart without bands.
pub fn find_usual_level(series: &[Option<f64>]) -> Option<f64> {
    median(series.iter().flatten().copied())
}
