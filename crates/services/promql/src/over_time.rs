//! Functions over the samples in a window `(end - range, end]`.
//!
//! `rate` and `increase` differ from Prometheus, because profiles are not cumulative counters. Each value covers only the duration of its
//! own profile. The increase is therefore the sum of the window's values, and the rate is that sum divided by the window's length in
//! seconds. Nothing is extrapolated here.
//!
//! For `rate`, the storage may know how much time each value covers. It then returns one total per window instead of single values.

use flamelake_model::StatusError;

use crate::values::{
    Budget, EvaluationTimes, ObservedTimestamps, PointRepresentation, Series, SeriesWithSamples, TimedValue, Vector,
};

/// A function that reduces the samples of a non-empty window to one value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OverTime {
    Sum,
    Avg,
    Min,
    Max,
    Count,
    Last,
    Present,
    StdDev,
    StdVar,
    /// The sum of the values in the window. Unlike `Sum`, it is meant only for values that add up, such as CPU time, and not for levels
    /// such as memory in use.
    Increase,
    /// The sum divided by the window's length in seconds.
    Rate,
}

impl OverTime {
    /// Whether the function gives the same result if the samples are first added up per time bucket, such as per minute.
    pub(crate) fn allows_bucket_sums(self) -> bool {
        matches!(self, Self::Sum | Self::Increase | Self::Rate | Self::Present)
    }

    /// Whether the function commutes with a sum over series, as `rate` does: the rate of `a + b` equals the rate of `a` plus the rate of
    /// `b`.
    pub(crate) fn is_linear(self) -> bool {
        matches!(self, Self::Sum | Self::Increase | Self::Rate)
    }

    fn apply(self, points: &[TimedValue], range_ms: i64) -> Option<f64> {
        let last = points.last()?.1;
        let values = || points.iter().map(|(_, value)| *value);
        Some(match self {
            Self::Sum | Self::Increase => sum(values()),
            Self::Rate => sum(values()) / (range_ms as f64 / 1000.0),
            Self::Avg => mean(values(), points.len()),
            Self::Min => values().fold(f64::NAN, min_ignoring_nan),
            Self::Max => values().fold(f64::NAN, max_ignoring_nan),
            Self::Count => points.len() as f64,
            Self::Last => last,
            Self::Present => 1.0,
            Self::StdVar => variance(values(), points.len()),
            Self::StdDev => variance(values(), points.len()).sqrt(),
        })
    }
}

/// A range vector: series with their samples, and the windows to evaluate.
#[derive(Debug)]
pub(crate) struct Windows {
    pub(crate) series: Vec<SeriesWithSamples>,
    /// The end of the time window, such as the 5 minutes of `x[5m]`, for each evaluation time. With the `@` modifier, there is a single end
    /// that applies to all evaluation times.
    pub(crate) ends: EvaluationTimes,
    pub(crate) range_ms: i64,
}

impl Windows {
    /// Computes one value per series and window.
    pub(crate) fn over_time(
        &self,
        what: OverTime,
        steps: EvaluationTimes,
        budget: &Budget,
    ) -> Result<Vector, StatusError> {
        let series = self.columns(steps, budget, |_, points| what.apply(points, self.range_ms))?;
        // `last_over_time` returns an actual sample, so it keeps the metric name. All other functions drop it.
        if what == OverTime::Last { Vector::new(series, budget) } else { Vector::without_names(series, budget) }
    }

    /// The quantile of each window. `quantiles` has one entry per step.
    pub(crate) fn quantile(
        &self,
        quantiles: &[f64],
        steps: EvaluationTimes,
        budget: &Budget,
    ) -> Result<Vector, StatusError> {
        let series = self.columns(steps, budget, |at, points| {
            let mut values: Vec<f64> = points.iter().map(|(_, value)| *value).collect();
            (!values.is_empty()).then(|| quantile(quantiles.get(at).copied().unwrap_or(f64::NAN), &mut values))
        })?;
        Vector::without_names(series, budget)
    }

    /// For each step, whether any series has a sample in its window.
    pub(crate) fn any(&self, steps: EvaluationTimes, budget: &Budget) -> Result<Vec<bool>, StatusError> {
        let mut any = vec![false; steps.count];
        for series in &self.columns(steps, budget, |_, points| points.last().map(|_| 1.0))? {
            for (any, value) in any.iter_mut().zip(&series.values) {
                *any |= value.is_some();
            }
        }
        Ok(any)
    }

    /// Returns each series with only its samples in the last time window. An instant query has no other windows.
    pub(crate) fn last(&self) -> Vec<SeriesWithSamples> {
        let within = |series: &SeriesWithSamples| {
            let points = Window::over(series, self.range_ms).at(self.ends.last_ms());
            SeriesWithSamples { points: points.into(), ..series.clone() }
        };
        self.series.iter().map(within).filter(|series| !series.points.is_empty()).collect()
    }

    /// Returns the end of the time window for the evaluation time with the index `step`, in Unix milliseconds.
    pub(crate) fn end(&self, step: usize) -> i64 {
        if self.ends.count == 1 { self.ends.start } else { self.ends.at(step) }
    }

    /// Computes one value per series and evaluation time. It calls `of` with the index of the evaluation time and the samples in its
    /// window.
    pub(crate) fn columns(
        &self,
        steps: EvaluationTimes,
        budget: &Budget,
        of: impl Fn(usize, &[TimedValue]) -> Option<f64>,
    ) -> Result<Vec<Series>, StatusError> {
        let mut all = Vec::new();
        for series in &self.series {
            let mut windows = Window::over(series, self.range_ms);
            let mut values = Vec::with_capacity(steps.count);
            if self.ends.count == 1 {
                let points = windows.at(self.ends.start);
                values.extend((0..steps.count).map(|at| of(at, points)));
            } else {
                for (at, end) in self.ends.iter().enumerate() {
                    budget.check()?;
                    values.push(of(at, windows.at(end)));
                }
            }
            let series = Series { name: series.name.clone(), labels: series.labels.clone(), values };
            if !series.is_empty() {
                all.push(series);
            }
        }
        Ok(all)
    }
}

/// A window that moves forward over the samples of a series.
pub(crate) struct Window<'a> {
    points: &'a [TimedValue],
    range_ms: i64,
    presence: Option<&'a ObservedTimestamps>,
    from: usize,
    to: usize,
}

impl<'a> Window<'a> {
    fn new(points: &'a [TimedValue], range_ms: i64) -> Self {
        Self { points, range_ms, presence: None, from: 0, to: 0 }
    }

    /// Creates a sliding window of `range_ms` over a series. The series' field `layout` determines which of its points belong to a window.
    pub(crate) fn over(series: &'a SeriesWithSamples, range_ms: i64) -> Self {
        match &series.layout {
            PointRepresentation::Samples => Self::new(&series.points, range_ms),
            PointRepresentation::Filled(presence) => {
                Self { presence: Some(presence), ..Self::new(&series.points, range_ms) }
            }
            PointRepresentation::WindowAmounts => Self::new(&series.points, 1),
        }
    }

    /// The samples in `(end - range, end]`. `end` must not decrease from one call to the next.
    pub(crate) fn at(&mut self, end: i64) -> &'a [TimedValue] {
        let ahead = |from: usize, until: i64| {
            let rest = self.points.get(from..).unwrap_or_default();
            from + rest.iter().take_while(|(at, _)| *at <= until).count()
        };
        let after = end.saturating_sub(self.range_ms);
        self.to = ahead(self.to, end);
        self.from = ahead(self.from, after);
        if self.presence.is_some_and(|presence| !presence.exists_in_window(after, end)) {
            return &[];
        }
        self.points.get(self.from..self.to).unwrap_or_default()
    }
}

/// A compensated sum, which carries the rounding error of each addition along. Whole numbers below 2^53 sum exactly in any order.
pub(crate) fn sum(values: impl Iterator<Item = f64>) -> f64 {
    let (sum, error) = values.fold((0.0_f64, 0.0_f64), |(sum, error), value| {
        let next = sum + value;
        let lost = match () {
            () if next.is_infinite() => return (next, 0.0),
            () if sum.abs() >= value.abs() => (sum - next) + value,
            () => (value - next) + sum,
        };
        (next, error + lost)
    });
    if sum.is_infinite() { sum } else { sum + error }
}

/// The mean. If the sum overflows, the values are divided before they are added.
pub(crate) fn mean(values: impl Iterator<Item = f64> + Clone, count: usize) -> f64 {
    let all = sum(values.clone());
    if all.is_infinite() && values.clone().all(f64::is_finite) {
        return sum(values.map(|value| value / count as f64));
    }
    all / count as f64
}

/// The population variance, by Welford's algorithm.
pub(crate) fn variance(values: impl Iterator<Item = f64>, count: usize) -> f64 {
    let (_, _, squares) = values.fold((0.0, 0.0, 0.0), |(seen, mean, squares), value| {
        let seen = seen + 1.0;
        let delta = value - mean;
        let mean = mean + delta / seen;
        (seen, mean, squares + delta * (value - mean))
    });
    squares / count as f64
}

/// The smaller value, ignoring NaN.
pub(crate) fn min_ignoring_nan(one: f64, other: f64) -> f64 {
    if one.is_nan() || other < one { other } else { one }
}

/// The larger value, ignoring NaN.
pub(crate) fn max_ignoring_nan(one: f64, other: f64) -> f64 {
    if one.is_nan() || other > one { other } else { one }
}

/// Interpolates linearly between the two nearest values. Sorts `values` in place.
pub(crate) fn quantile(quantile: f64, values: &mut [f64]) -> f64 {
    if quantile.is_nan() || values.is_empty() {
        return f64::NAN;
    }
    if !(0.0..=1.0).contains(&quantile) {
        return if quantile < 0.0 { f64::NEG_INFINITY } else { f64::INFINITY };
    }
    values.sort_by(|one, other| other.is_nan().cmp(&one.is_nan()).then_with(|| one.total_cmp(other)));
    let rank = quantile * (values.len() - 1) as f64;
    let below = rank.floor() as usize;
    let part = rank.fract();
    let above = (below + 1).min(values.len() - 1);
    values[below] * (1.0 - part) + values[above] * part
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn windows_are_open_at_their_start() {
        let points = [(10, 1.0), (20, 2.0), (30, 4.0), (31, 8.0)];
        let mut window = Window::new(&points, 10);
        let mut sums = Vec::new();
        for end in [5, 10, 19, 20, 30, 40, 41, 99] {
            sums.push(window.at(end).iter().map(|(_, value)| *value).sum::<f64>());
        }
        assert_eq!(sums, [0.0, 1.0, 1.0, 2.0, 4.0, 8.0, 0.0, 0.0]);
    }

    #[test]
    fn the_layout_decides_what_a_window_holds() {
        let sums = |layout: PointRepresentation| {
            let points = [(10, 0.0), (20, 5.0), (30, 0.0), (40, 0.0), (50, 0.0)].into();
            let series = SeriesWithSamples { name: None, labels: Default::default(), points, layout };
            let mut window = Window::over(&series, 20);
            [10, 20, 30, 40, 50].map(|end| OverTime::Sum.apply(window.at(end), 20))
        };
        let filled = |unless| PointRepresentation::Filled(ObservedTimestamps { observed: [20].into(), unless });
        assert_eq!(sums(PointRepresentation::Samples), [0.0, 5.0, 5.0, 0.0, 0.0].map(Some));
        assert_eq!(sums(PointRepresentation::WindowAmounts), [0.0, 5.0, 0.0, 0.0, 0.0].map(Some));
        assert_eq!(sums(filled(None)), [None, Some(5.0), Some(5.0), None, None]);
        assert_eq!(sums(filled(Some([20, 50].into()))), [Some(0.0), Some(5.0), Some(5.0), Some(0.0), None]);
    }

    #[test]
    fn sums_lose_nothing() {
        assert_eq!(sum([1e100, 1.0, -1e100].into_iter()), 1.0);
        assert_eq!(sum([f64::MAX, f64::MAX].into_iter()), f64::INFINITY);
        assert_eq!(mean([f64::MAX, f64::MAX].into_iter(), 2), f64::MAX);
        assert!(sum([f64::INFINITY, f64::NEG_INFINITY].into_iter()).is_nan());
    }

    #[test]
    fn quantiles_lie_between_their_neighbours() {
        let of = |q: f64| quantile(q, &mut [4.0, 1.0, 3.0, 2.0]);
        assert_eq!([of(0.0), of(0.5), of(1.0), of(-1.0), of(2.0)], [1.0, 2.5, 4.0, f64::NEG_INFINITY, f64::INFINITY]);
        assert!(of(f64::NAN).is_nan() && quantile(0.5, &mut []).is_nan());
    }
}
