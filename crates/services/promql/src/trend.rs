//! Functions that describe how a state, such as memory in use, changes within a window. They are defined as for gauges in Prometheus.

use flamelake_model::StatusError;

use crate::over_time::{Windows, sum};
use crate::values::{Budget, EvaluationTimes, TimedValue, Vector};

/// How near to the edge of its time window a sample must be for `delta` to extrapolate to that edge. The unit is the average interval
/// between samples. With samples every 10 seconds, the limit is 11 seconds.
const NEAR_EDGE: f64 = 1.1;

/// A function that needs at least two samples in its window.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Trend {
    /// The change from the first to the last sample, extrapolated to the edges of the time window, as in `delta`.
    Delta,
    /// The change between the last two samples.
    LastDelta,
    /// The slope of the regression line, per second.
    Slope,
    /// The value that the regression line predicts for a given number of seconds after the evaluation time.
    Prediction,
}

impl Trend {
    /// Computes one value per series and window. For a prediction, `ahead` has the number of seconds to look ahead, with one entry per
    /// evaluation time.
    pub(crate) fn evaluate(
        self,
        windows: &Windows,
        ahead: &[f64],
        steps: EvaluationTimes,
        budget: &Budget,
    ) -> Result<Vector, StatusError> {
        let series = windows.columns(steps, budget, |at, points| {
            let [.., previous, last] = points else { return None };
            Some(match self {
                Self::Delta => delta(points, windows.end(at), windows.range_ms),
                Self::LastDelta => last.1 - previous.1,
                Self::Slope => Line::fit(points, points[0].0).slope,
                Self::Prediction => {
                    // The prediction is relative to the evaluation time, even if `offset` or `@` has moved the window.
                    let line = Line::fit(points, steps.at(at));
                    line.slope * ahead.get(at).copied().unwrap_or(f64::NAN) + line.intercept
                }
            })
        })?;
        Vector::without_names(series, budget)
    }
}

fn seconds(ms: i64) -> f64 {
    ms as f64 / 1000.0
}

/// Computes `delta` for one window. The change between the first and last sample is extrapolated to both edges of the window. If an edge is
/// far from the nearest sample, the extrapolation on that side covers only half of the average interval between samples.
fn delta(points: &[TimedValue], end: i64, range_ms: i64) -> f64 {
    let first = points[0];
    let last = points[points.len() - 1];
    let sampled = seconds(last.0 - first.0);
    let interval = sampled / (points.len() - 1) as f64;
    let reach = |gap_ms: i64| if seconds(gap_ms) < interval * NEAR_EDGE { seconds(gap_ms) } else { interval / 2.0 };
    let covered = sampled + reach(first.0 - (end - range_ms)) + reach(end - last.0);
    (last.1 - first.1) * (covered / sampled)
}

/// A straight line over time in seconds.
struct Line {
    slope: f64,
    intercept: f64,
}

impl Line {
    /// Fits a line by least squares. Its intercept is the value at `origin_ms`.
    fn fit(points: &[TimedValue], origin_ms: i64) -> Self {
        let level = points[0].1;
        if level.is_finite() && points.iter().all(|(_, value)| *value == level) {
            // Return an exact slope of 0 for a constant series, because rounding errors could otherwise give it a trend.
            return Self { slope: 0.0, intercept: level };
        }
        let count = points.len() as f64;
        let pairs = || points.iter().map(|(at, value)| (seconds(at - origin_ms), *value));
        let time = sum(pairs().map(|pair| pair.0)) / count;
        let value = sum(pairs().map(|pair| pair.1)) / count;
        let covariance = sum(pairs().map(|pair| (pair.0 - time) * (pair.1 - value)));
        let slope = covariance / sum(pairs().map(|pair| (pair.0 - time).powi(2)));
        Self { slope, intercept: value - slope * time }
    }
}
