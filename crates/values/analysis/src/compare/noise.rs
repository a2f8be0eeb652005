//! Estimates how far a function can differ between two sides that run the same code.
//!
//! The profiles of one process are not independent, so their number says little. The noise has four sources:
//!
//! 1. The variation from one step to the next, which averages out.
//! 2. Slow variation in time, which shows between longer parts of a side.
//! 3. The differences between processes.
//! 4. Whatever else makes functions differ between the sides. It shows as scatter among the functions, most of which did not change.
//!
//! A few processes say little about one function, so sources 2 to 4 are pooled over functions, relative to their cost. A function's own
//! estimate counts as far as it clearly exceeds the pooled one.

use super::algebra::{dot, group, median};
use super::welch::{Sample, Statistic};
use super::work::{MEDIAN_SQUARE, SCATTER_ANCHORS_MIN};

/// Slow variation is measured between this many parts of a side.
const PARTS: usize = 4;
/// The mean of the smaller of two variances with three degrees of freedom each, as a fraction of the true variance.
const SMALLER_OF_TWO: f64 = 0.576;
/// An estimate clearly exceeds another from this many of its standard errors on.
const CLEARLY: f64 = 2.0;
/// The efficiency of a median: the fraction of the degrees of freedom that it retains.
const MEDIAN_EFFICIENCY: f64 = 0.4;
/// Functions beyond this many standard errors are left out of the scatter. The others have this mean square and this efficiency.
const TRIM: f64 = 2.7;
const TRIMMED_SQUARE: f64 = 0.943;
const TRIMMED_EFFICIENCY: f64 = 0.75;

/// A variance, and the degrees of freedom that it was estimated with.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct Variance {
    pub(super) value: f64,
    pub(super) freedom: f64,
}

impl Variance {
    /// Adds an independent variance. The degrees of freedom are those of Welch and Satterthwaite.
    pub(super) fn plus(self, other: Self) -> Self {
        if self.value <= 0.0 || other.value <= 0.0 {
            return if other.value > 0.0 { other } else { self };
        }
        let value = self.value + other.value;
        let part = |one: Self| (one.value / value).powi(2) / one.freedom.max(1.0);
        Self { value, freedom: 1.0 / (part(self) + part(other)) }
    }

    pub(super) fn times(self, factor: f64) -> Self {
        Self { value: self.value * factor, ..self }
    }

    pub(super) fn at_most(self, value: f64) -> Self {
        Self { value: self.value.min(value), ..self }
    }

    /// The part of this estimate that clearly exceeds the expected variance.
    pub(super) fn beyond(self, expected: f64) -> Self {
        let margin = 1.0 + CLEARLY * (2.0 / self.freedom.max(1.0)).sqrt();
        Self { value: (self.value - margin * expected).max(0.0), ..self }
    }

    /// The variance of the difference of two means, if the rows are independent. `used` is the freedom that each side has lost already.
    pub(super) fn of_rows(deviations: &[Vec<f64>; 2], weights: &[Vec<f64>; 2], used: [f64; 2]) -> Self {
        let [before, after] = [0, 1].map(|side| {
            let Self { value, freedom } = Self::of_mean(&deviations[side], &weights[side]);
            let left = (freedom - used[side]).max(1.0);
            let count = left.round() as usize + 1;
            Sample { count, mean: 0.0, variance: value * (freedom / left).max(1.0) * count as f64 }
        });
        let statistic = Statistic::of(&before, &after);
        Self { value: statistic.error.powi(2), freedom: statistic.freedom }
    }

    /// The variance of a mean whose rows have these weights, which sum to 1.
    fn of_mean(deviations: &[f64], weights: &[f64]) -> Self {
        if weights.len() < 2 {
            return Self::default();
        }
        // A heavy row pulls the mean towards itself, which hides a part of its deviation.
        let value = deviations.iter().zip(weights).map(|(one, weight)| one * one / (1.0 - weight).max(0.05)).sum();
        Self { value, freedom: (1.0 / dot(weights, weights) - 1.0).max(1.0) }
    }

    /// The variance of the difference that slow variation causes. The steadier side counts, because a release in the middle of the other
    /// side is a change, not noise.
    pub(super) fn of_drift(deviations: &[Vec<f64>; 2], weights: &[Vec<f64>; 2]) -> Self {
        let [before, after] =
            [0, 1].map(|side| Self::of_mean(&group(&deviations[side], PARTS), &group(&weights[side], PARTS)));
        Self { value: 2.0 * before.value.min(after.value) / SMALLER_OF_TWO, freedom: PARTS as f64 }
    }

    /// The variance of one process. Both sides are pooled, so that a single process is judged by the spread of the other side.
    pub(super) fn of_process(deviations: &[Vec<f64>; 2], weights: &[Vec<f64>; 2]) -> Self {
        let (mut squares, mut freedom) = (0.0, 0.0);
        for (deviations, weights) in deviations.iter().zip(weights).filter(|(_, weights)| weights.len() > 1) {
            let of_mean = Self::of_mean(deviations, weights);
            squares += of_mean.freedom * of_mean.value / dot(weights, weights);
            freedom += of_mean.freedom;
        }
        if freedom > 0.0 { Self { value: squares / freedom, freedom } } else { Self::default() }
    }

    /// The variance of the mean of a series that is due to jitter. The phases and periodic jobs of a benchmark do not count, because they
    /// are a part of its load.
    pub(super) fn of_jitter(values: &[f64]) -> Self {
        if values.len() < 3 {
            return Self::default();
        }
        let middle = median(values.iter().copied());
        let around_middle = median(values.iter().map(|value| (value - middle).powi(2)));
        let between_neighbours = median(values.windows(2).map(|pair| (pair[1] - pair[0]).powi(2) / 2.0));
        let count = values.len() as f64;
        Self {
            // The smaller of two medians is too small by about a quarter.
            value: around_middle.min(between_neighbours) / MEDIAN_SQUARE / 0.75 / count,
            freedom: (MEDIAN_EFFICIENCY * count).max(1.0),
        }
    }

    /// Pools one source of noise over functions. Each has its own estimate, and the variance that its steps explain already.
    pub(super) fn pool(functions: &[(Self, f64)]) -> Self {
        let freedom = median(functions.iter().map(|(own, _)| own.freedom));
        if freedom <= 0.0 {
            return Self::default();
        }
        // The median of a chi-squared value per degree of freedom, by Wilson and Hilferty.
        let bias = (1.0 - 2.0 / (9.0 * freedom)).powi(3);
        Self {
            value: median(functions.iter().map(|(own, explained)| own.value / bias - explained)).max(0.0),
            freedom: freedom * (MEDIAN_EFFICIENCY * functions.len() as f64).max(1.0),
        }
    }

    /// The variance that must be added to explain how functions scatter. Each has its residual and the variance that is known already.
    /// Unless there is a reason to expect scatter, it must be clear, because its estimate is itself noisy.
    pub(super) fn of_scatter(functions: &[(f64, f64)], is_expected: bool) -> Self {
        let errors = if is_expected { 0.0 } else { CLEARLY };
        if functions.len() < SCATTER_ANCHORS_MIN {
            return Self::default();
        }
        let mut value = median(functions.iter().map(|(one, known)| one * one / MEDIAN_SQUARE - known)).max(0.0);
        let mut freedom = 0.0;
        // The median is robust but imprecise, so it only decides which functions are left out at first.
        for _ in 0..3 {
            let is_usual = |(one, known): &&(f64, f64)| one * one <= TRIM * TRIM * (known + value);
            let usual: Vec<&(f64, f64)> = functions.iter().filter(is_usual).collect();
            let mean_square = |added: f64| {
                let squares = usual.iter().map(|(one, known)| one * one / (known + added).max(f64::MIN_POSITIVE));
                squares.sum::<f64>() / usual.len() as f64 / TRIMMED_SQUARE
            };
            freedom = TRIMMED_EFFICIENCY * usual.len() as f64;
            let (mut low, mut high) =
                (0.0, usual.iter().map(|(one, _)| one * one).fold(0.0, f64::max) / TRIMMED_SQUARE);
            if mean_square(0.0) <= 1.0 + errors * (2.0 / freedom).sqrt() {
                return Self::default();
            }
            for _ in 0..24 {
                let middle = f64::midpoint(low, high);
                (low, high) = if mean_square(middle) > 1.0 { (middle, high) } else { (low, middle) };
            }
            value = high;
        }
        Self { value, freedom }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn near(found: f64, expected: f64) {
        assert!((found - expected).abs() <= 1e-6 * expected.abs(), "{found} is not {expected}");
    }

    /// The deviations of equally heavy rows with these values.
    fn rows(values: &[f64]) -> (Vec<f64>, Vec<f64>) {
        let count = values.len() as f64;
        let mean = values.iter().sum::<f64>() / count;
        (values.iter().map(|value| (value - mean) / count).collect(), vec![1.0 / count; values.len()])
    }

    #[test]
    fn equal_rows_give_the_textbook_variances() {
        let (before, after) = (rows(&[1.0, 2.0, 3.0, 4.0, 5.0]), rows(&[10.0, 20.0, 30.0]));
        let (deviations, weights) = ([before.0, after.0], [before.1, after.1]);
        near(Variance::of_rows(&deviations, &weights, [0.0; 2]).value, 2.5 / 5.0 + 100.0 / 3.0);
        let process = Variance::of_process(&deviations, &weights);
        near(process.value, (4.0 * 2.5 + 2.0 * 100.0) / 6.0);
        near(process.freedom, 6.0);
    }

    #[test]
    fn a_periodic_job_and_a_new_phase_are_not_jitter() {
        let job: Vec<f64> = (0..40).map(|at| if at % 4 == 0 { 9.0 } else { 0.0 }).collect();
        let phases: Vec<f64> = (0..40).map(|at| f64::from(at / 10)).collect();
        assert_eq!((Variance::of_jitter(&job).value, Variance::of_jitter(&phases).value), (0.0, 0.0));
    }

    #[test]
    fn scatter_ignores_the_functions_that_changed() {
        let mut functions: Vec<(f64, f64)> = (0..20).map(|at| (if at % 2 == 0 { 0.1 } else { -0.1 }, 0.001)).collect();
        functions.extend([(2.0, 0.001); 4]);
        near(Variance::of_scatter(&functions, false).value, 0.01 / TRIMMED_SQUARE - 0.001);
        functions.iter_mut().for_each(|(_, known)| *known = 0.01);
        assert_eq!(Variance::of_scatter(&functions, false), Variance::default(), "what is known explains it");
    }
}
