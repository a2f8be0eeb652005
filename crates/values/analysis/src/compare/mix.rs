//! Learns how the mix of work varies, from the functions that rise and fall together within each side.
//!
//! When one kind of request becomes more frequent, all functions that serve it cost more. Such a pattern in time is a *factor*: a
//! principal component of the functions' deviations. A function's *loading* says how strongly it follows the factor. A difference between
//! the sides that is proportional to the loadings is a change of the mix, not of the code.

use super::algebra::{add_multiple, dot, group, median};
use super::noise::Variance;
use super::series::{Scale, Series};

/// Each side is divided into at most this many periods.
pub(super) const PERIODS: usize = 24;
const FACTORS_MAX: usize = 8;
/// Each factor needs this many functions and periods, and at least this many functions must follow it.
const SUPPORT_MIN: usize = 3;
const POWER_ROUNDS: usize = 24;
/// A factor is unknown in the baseline if it has less than this fraction of the strength there that an even spread would give.
const BASELINE_STRENGTH_MIN: f64 = 0.05;
/// A factor that is confined to fewer periods than this is a short event, such as the warm-up after a start.
const EVENT_PERIODS: f64 = 3.0;
/// A higher correlation of neighbouring periods cannot be told from a change.
const CORRELATION_MAX: f64 = 0.7;
/// An episode must explain this fraction of what the factors leave, with this many degrees of freedom. Otherwise it can be chance.
const EPISODE_PART_MIN: f64 = 0.7;
const EPISODE_FREEDOM_MIN: usize = 16;

/// The factors of the mix.
pub(super) struct Mix {
    /// Each period's fraction of its side's base.
    pub(super) periods: [Vec<f64>; 2],
    /// The relative deviation that all functions share in each period. One function's burst causes it by raising the base.
    common: Vec<f64>,
    /// Orthonormal vectors with one value per period, those of the baseline first.
    factors: Vec<Vec<f64>>,
    /// Where an episode can be.
    spans: Vec<Span>,
}

/// Consecutive periods of one side, from `start` up to but excluding `end`.
struct Span {
    start: usize,
    end: usize,
    /// The sum of squares of its indicator that neither the side's mean nor the factors explain.
    unexplained: f64,
}

/// How a function relates to the mix.
pub(super) struct Explanation {
    pub(super) loadings: Vec<f64>,
    /// The variance of each loading, and of each side's mean, if the periods are independent.
    pub(super) error: Variance,
    /// The factor by which these variances are larger because they are not.
    pub(super) persistence: f64,
    /// Its deviations in each period that the factors do not explain.
    pub(super) rest: [Vec<f64>; 2],
}

/// What an episode contributes to a function's deviations.
struct Episode {
    /// Its part of the sum of squares.
    explained: f64,
    /// Its part of each loading.
    corrections: Vec<f64>,
}

impl Mix {
    /// Finds the factors one after the other, the strongest first. Without any functions, the mix is constant.
    pub(super) fn learn(scale: &Scale<'_>, functions: &[&Series]) -> Self {
        let periods = [0, 1].map(|side| group(&scale.steps[side], PERIODS));
        let mut mix = Self {
            common: vec![0.0; periods[0].len() + periods[1].len()],
            periods,
            factors: Vec::new(),
            spans: Vec::new(),
        };
        if functions.len() >= SUPPORT_MIN + 2 {
            mix.common = mix.find_common(functions);
        }
        let mut rests: Vec<Vec<f64>> = functions.iter().map(|series| mix.deviations(series)).collect();
        let dimensions = (mix.periods[0].len() + mix.periods[1].len()).saturating_sub(2);
        let supported = (functions.len().saturating_sub(2).min(dimensions)) / SUPPORT_MIN;
        for _ in 0..supported.min(FACTORS_MAX) {
            // What is left of a function after rounding is not a signal.
            let varying =
                rests.iter().zip(functions).map(|(rest, series)| (rest, dot(rest, rest).sqrt(), series.size()));
            let units: Vec<Vec<f64>> = varying
                .filter(|(_, length, size)| *length > 1e-6 * size)
                .map(|(rest, length, _)| rest.iter().map(|value| value / length).collect())
                .collect();
            let Some(factor) = find_component(&units, mix.count_dimensions(&units)) else { break };
            for rest in &mut rests {
                let loading = dot(rest, &factor);
                add_multiple(rest, -loading, &factor);
            }
            if !mix.starts_in_candidate(&factor) {
                mix.factors.push(factor);
            }
        }
        mix.spans = mix.list_spans();
        mix
    }

    /// Averages the relative deviations of functions. Steady functions weigh most.
    fn find_common(&self, functions: &[&Series]) -> Vec<f64> {
        let relative = |series: &&Series| -> Vec<f64> {
            self.deviations(series).iter().zip(self.means(series)).map(|(deviation, mean)| deviation / mean).collect()
        };
        let all: Vec<Vec<f64>> = functions.iter().map(relative).collect();
        let typical = median(all.iter().map(|one| dot(one, one))).max(1e-12);
        let weights: Vec<f64> = all.iter().map(|one| dot(one, one).max(typical).powi(-2)).collect();
        let (mut common, sum) = (vec![0.0; self.common.len()], weights.iter().sum::<f64>());
        all.iter().zip(&weights).for_each(|(one, weight)| add_multiple(&mut common, weight / sum, one));
        common
    }

    /// The number of dimensions over which noise would spread if all were as noisy as those of the noisier side.
    fn count_dimensions(&self, units: &[Vec<f64>]) -> f64 {
        let count = self.periods[0].len();
        let before = units.iter().map(|unit| dot(&unit[..count], &unit[..count])).sum::<f64>() / units.len() as f64;
        let used = self.freedom_used();
        let free = [0, 1].map(|side| (self.periods[side].len() as f64 - 1.0 - used[side]).max(1.0));
        (free[0] / before.max(1e-9)).min(free[1] / (1.0 - before).max(1e-9))
    }

    /// Whether a lasting pattern exists in the candidate alone. That is what a release in the middle of the range looks like, so it must
    /// not be explained away.
    fn starts_in_candidate(&self, factor: &[f64]) -> bool {
        let before = &factor[..self.periods[0].len()];
        let even = before.len() as f64 / factor.len() as f64;
        dot(before, before) < BASELINE_STRENGTH_MIN * even && count_carriers(factor) >= EVENT_PERIODS
    }

    pub(super) fn count_factors(&self) -> usize {
        self.factors.len()
    }

    /// A function's deviations per period, scaled so that each has about the variance of its side's mean.
    fn deviations(&self, series: &Series) -> Vec<f64> {
        let sums = series.steps.iter().flat_map(|steps| group(steps, PERIODS));
        let own = sums.zip(self.periods.iter().flatten()).map(|(sum, weight)| sum / weight.sqrt());
        own.zip(self.means(series).zip(&self.common)).map(|(own, (mean, common))| own - mean * common).collect()
    }

    /// For each period, the function's mean on that period's side.
    fn means(&self, series: &Series) -> impl Iterator<Item = f64> {
        self.periods.iter().zip(series.means).flat_map(|(periods, mean)| std::iter::repeat_n(mean, periods.len()))
    }

    /// Splits a function's deviations into what the factors explain and the rest.
    pub(super) fn explain(&self, series: &Series) -> Explanation {
        let mut rest = self.deviations(series);
        let mut loadings: Vec<f64> = self.factors.iter().map(|factor| dot(&rest, factor)).collect();
        for (factor, loading) in self.factors.iter().zip(&loadings) {
            add_multiple(&mut rest, -loading, factor);
        }
        let mut squares = dot(&rest, &rest);
        if let Some(Episode { explained, corrections }) = self.find_episode(&rest) {
            squares -= explained;
            add_multiple(&mut loadings, -1.0, &corrections);
            self.factors
                .iter()
                .zip(corrections)
                .for_each(|(factor, correction)| add_multiple(&mut rest, correction, factor));
        }
        let freedom = rest.len().saturating_sub(2 + self.factors.len()).max(1) as f64;
        let error = Variance { value: squares.max(0.0) / freedom, freedom };
        let persistence = if self.factors.is_empty() { 1.0 } else { self.measure_persistence(&rest, squares) };
        rest.iter_mut().zip(self.periods.iter().flatten()).for_each(|(rest, weight)| *rest *= weight.sqrt());
        let after = rest.split_off(self.periods[0].len());
        Explanation { loadings, rest: [rest, after], error, persistence }
    }

    /// Returns the factor by which the similarity of neighbouring periods multiplies the variance of a mean or a loading.
    fn measure_persistence(&self, rest: &[f64], squares: f64) -> f64 {
        let (before, after) = rest.split_at(self.periods[0].len());
        let jumps: f64 = before.windows(2).chain(after.windows(2)).map(|pair| (pair[1] - pair[0]).powi(2)).sum();
        let correlation = (1.0 - jumps / (2.0 * squares.max(f64::MIN_POSITIVE))).clamp(0.0, CORRELATION_MAX);
        (1.0 + correlation) / (1.0 - correlation)
    }

    /// Finds consecutive periods in which a function had another level, such as a burst or the time after a release. The episode resembles
    /// some factor by chance, and would distort the function's loadings.
    fn find_episode(&self, rest: &[f64]) -> Option<Episode> {
        if self.spans.is_empty() {
            return None;
        }
        let with_rest = self.accumulate(rest);
        let (mut best, mut explained) = (None, EPISODE_PART_MIN * dot(rest, rest));
        for span in &self.spans {
            let product = with_rest[span.end] - with_rest[span.start];
            if product * product > explained * span.unexplained {
                let height = product / span.unexplained;
                (best, explained) = (Some((span, height)), height * product);
            }
        }
        let (span, height) = best?;
        let with_factors = self.factors.iter().map(|factor| self.accumulate(factor));
        let corrections = with_factors.map(|sums| height * (sums[span.end] - sums[span.start])).collect();
        Some(Episode { explained, corrections })
    }

    /// Lists the spans that can be told from the factors. They are the same for all functions.
    fn list_spans(&self) -> Vec<Span> {
        let freedom = self.common.len().saturating_sub(2 + self.factors.len());
        if self.factors.is_empty() || freedom < EPISODE_FREEDOM_MIN {
            return Vec::new();
        }
        let with_factors: Vec<Vec<f64>> = self.factors.iter().map(|factor| self.accumulate(factor)).collect();
        let mut spans = Vec::new();
        for (weights, offset) in self.periods.iter().zip([0, self.periods[0].len()]) {
            for start in offset..offset + weights.len() {
                let mut length = 0.0;
                for (end, weight) in (start + 1..).zip(&weights[start - offset..]) {
                    length += weight;
                    let explained: f64 = with_factors.iter().map(|sums| (sums[end] - sums[start]).powi(2)).sum();
                    let unexplained = length * (1.0 - length) - explained;
                    if unexplained > 0.02 * length {
                        spans.push(Span { start, end, unexplained });
                    }
                }
            }
        }
        spans
    }

    /// Returns running sums, so that the product of `values` with the indicator of a span is the difference of two of them.
    fn accumulate(&self, values: &[f64]) -> Vec<f64> {
        let mut sums = vec![0.0; values.len() + 1];
        for (at, (value, weight)) in values.iter().zip(self.periods.iter().flatten()).enumerate() {
            sums[at + 1] = sums[at] + value * weight.sqrt();
        }
        sums
    }

    /// The degrees of freedom that the factors take from each side.
    pub(super) fn freedom_used(&self) -> [f64; 2] {
        let count = self.periods[0].len();
        let before: f64 = self.factors.iter().map(|factor| dot(&factor[..count], &factor[..count])).sum();
        [before, self.factors.len() as f64 - before]
    }
}

/// Returns the first principal component of unit vectors, unless noise or a single function explains it.
fn find_component(units: &[Vec<f64>], dimensions: f64) -> Option<Vec<f64>> {
    // The sum with irregular signs is orthogonal to the component only by a rare accident.
    let mut scores: Vec<f64> = (0..units.len()).map(|at| (at as f64 * 2.4).cos()).collect();
    let mut component = vec![0.0; units.first()?.len()];
    for _ in 0..POWER_ROUNDS {
        component.fill(0.0);
        units.iter().zip(&scores).for_each(|(unit, score)| add_multiple(&mut component, *score, unit));
        let length = dot(&component, &component).sqrt().max(f64::MIN_POSITIVE);
        component.iter_mut().for_each(|value| *value /= length);
        scores = units.iter().map(|unit| dot(unit, &component)).collect();
    }
    // The upper edge of the Marchenko–Pastur distribution.
    let of_noise = (1.0 + (units.len() as f64 / dimensions).sqrt()).powi(2);
    (dot(&scores, &scores) > of_noise && count_carriers(&scores) >= SUPPORT_MIN as f64).then_some(component)
}

/// The effective number of values that carry a vector: `n` if `n` values are equally large and the others are 0.
fn count_carriers(values: &[f64]) -> f64 {
    dot(values, values).powi(2) / values.iter().map(|value| value.powi(4)).sum::<f64>()
}
