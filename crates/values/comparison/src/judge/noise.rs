//! Estimates how much a function's cost can differ by chance between a baseline and a candidate that run the same code.
//!
//! The profiles of one process are not independent, so their number says little about the noise. The noise has four sources:
//!
//! 1. The variation from one time slice to the next, which averages out.
//! 2. Slow variation, which does not average out.
//! 3. The differences between processes.
//! 4. All other differences between baseline and candidate. They appear as scatter among the functions, most of which did not change.

/// Minimum number of values for a robust estimate. With fewer, their scatter cannot be distinguished from real changes
/// of single values.
pub(crate) const ROBUST_COUNT_MIN: usize = 8;
/// The median of the square of a standard normal value.
pub(crate) const MEDIAN_SQUARE: f64 = 0.4549;
/// A measured variance counts as clearly larger than an expected one if the difference is at least this many standard errors.
pub(super) const CLEARLY: f64 = 2.0;
/// The statistical efficiency of a median compared with a mean. For example, a variance that is estimated from the median of 100 values
/// gets only 40 degrees of freedom.
const MEDIAN_EFFICIENCY: f64 = 0.4;
/// Values that deviate by more than this many standard errors are left out of trimmed estimates. `TRIMMED_SQUARE` is
/// the mean square of a standard normal value after that trimming.
pub(crate) const TRIM_STANDARD_ERRORS: f64 = 2.7;
const TRIMMED_SQUARE: f64 = 0.943;

/// A function's cost per unit of traffic in one of the two compared sets of profiles, the baseline or the candidate. There is one row per
/// time slice or process. A row holds that cost, and the amount of traffic as its weight.
#[derive(Debug, Default)]
pub struct WeightedLevels(Vec<(f64, f64)>);

impl WeightedLevels {
    /// Takes the cost and the traffic of each time slice or process, and computes the cost per unit of traffic. The cost of an entry
    /// without traffic is added to the next entry.
    pub(crate) fn new(costs_and_work: impl Iterator<Item = (f64, f64)>) -> Self {
        let mut carried = 0.0;
        let rows = costs_and_work.filter_map(|(cost, work)| {
            carried += cost;
            (work > 0.0).then(|| (std::mem::take(&mut carried) / work, work))
        });
        Self(rows.collect())
    }

    /// Creates the rows from one cost per time slice or process. All rows get the same weight.
    pub fn from_levels(levels: impl Iterator<Item = f64>) -> Self {
        Self(levels.map(|level| (level, 1.0)).collect())
    }

    fn work(&self) -> f64 {
        self.0.iter().map(|(_, work)| work).sum::<f64>().max(f64::MIN_POSITIVE)
    }

    /// Returns the mean cost, weighted by the traffic.
    pub fn mean(&self) -> f64 {
        self.0.iter().map(|(level, work)| level * work).sum::<f64>() / self.work()
    }

    /// Whether each of these levels is more than `factor` times each level of `other`. That is also true if either has none.
    pub(crate) fn lie_above(&self, other: &Self, factor: f64) -> bool {
        let highest = other.0.iter().map(|(level, _)| *level).fold(f64::NEG_INFINITY, f64::max);
        self.0.iter().all(|(level, _)| *level > factor * highest)
    }

    /// Returns the variance of the weighted mean cost, assuming that the time slices or processes are independent.
    fn variance(&self) -> Variance {
        let mean = self.mean();
        let whole = self.work();
        let mut value = 0.0;
        let mut squares = 0.0;
        for (level, weight) in self.0.iter().map(|(level, work)| (level, work / whole)) {
            // A time slice or process with a large weight pulls the mean towards itself, so its deviation from the mean looks too small.
            // Dividing by `1 - weight` corrects that.
            value += ((level - mean) * weight).powi(2) / (1.0 - weight).max(0.05);
            squares += weight * weight;
        }
        Variance { value, freedom: if self.0.len() < 2 { 0.0 } else { (1.0 / squares - 1.0).max(1.0) } }
    }

    pub(crate) fn count_freedom(&self) -> f64 {
        self.variance().freedom
    }

    /// Returns half the squared difference in cost for each pair of consecutive time slices. Each such value estimates the variance of the
    /// cost, and is unaffected by slow trends.
    fn jumps(&self) -> impl Iterator<Item = f64> {
        self.0.windows(2).map(|pair| (pair[1].0 - pair[0].0).powi(2) / 2.0)
    }

    /// Estimates how much of the variance between time slices comes from slow drift. As in von Neumann's ratio test, it compares the
    /// overall variance with the differences between consecutive slices.
    fn drift(&self) -> f64 {
        let mean = self.mean();
        let count = self.0.len().max(1) as f64;
        let squares: f64 = self.0.iter().map(|(level, _)| (level - mean).powi(2)).sum();
        (squares * (1.0 - CLEARLY / count.sqrt()) - self.jumps().sum::<f64>()).max(0.0) / count
    }

    /// Estimates how much short-term jitter adds to the variance of the mean cost. It uses medians, so that a few unusual time slices do
    /// not count as noise. In a benchmark, for example, such slices come from its phases or periodic jobs, which are part of the load.
    pub(crate) fn jitter(&self) -> Variance {
        let middle = quantile(self.0.iter().map(|row| row.0), 0.5);
        let count = self.0.len() as f64;
        let square = quantile(self.0.iter().map(|row| (row.0 - middle).powi(2)), 0.5).min(quantile(self.jumps(), 0.5));
        // `square` is the minimum of two estimates of the same quantity. Such a minimum is about 25 % too low on average, and dividing by
        // 0.75 corrects that.
        let value = if count < 3.0 { 0.0 } else { square / MEDIAN_SQUARE / 0.75 / count };
        Variance { value, freedom: (MEDIAN_EFFICIENCY * count).max(1.0) }
    }
}

/// A variance, and the degrees of freedom that it was estimated with.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Variance {
    /// The variance itself.
    pub value: f64,
    pub(crate) freedom: f64,
}

impl Variance {
    /// Returns the variance of the sum of two independent quantities. Its degrees of freedom come from the Welch-Satterthwaite equation.
    pub(crate) fn plus(self, other: Self) -> Self {
        if self.value <= 0.0 || other.value <= 0.0 {
            return if other.value > 0.0 { other } else { self };
        }
        let value = self.value + other.value;
        let part = |one: Self| (one.value / value).powi(2) / one.freedom.max(1.0);
        Self { value, freedom: 1.0 / (part(self) + part(other)) }
    }

    pub(crate) fn times(self, factor: f64) -> Self {
        Self { value: self.value * factor, ..self }
    }

    pub(crate) fn at_most(self, value: f64) -> Self {
        Self { value: self.value.min(value), ..self }
    }

    /// Returns by how much this measured variance exceeds the variance `expected`, after allowing a margin for chance. The result is 0 if
    /// it is not clearly larger.
    pub(crate) fn excess_over(self, expected: f64) -> Self {
        let margin = 1.0 + CLEARLY * (2.0 / self.freedom.max(1.0)).sqrt();
        Self { value: (self.value - margin * expected).max(0.0), ..self }
    }

    /// Returns the variance of the difference between the baseline's mean and the candidate's mean, assuming that their time slices are
    /// independent.
    pub(crate) fn from_slices(sides: &[WeightedLevels; 2]) -> Self {
        let [short, long] =
            if sides[0].work() < sides[1].work() { [&sides[0], &sides[1]] } else { [&sides[1], &sides[0]] };
        let mut own = short.variance();
        let other = long.variance();
        let ratio = long.work() / short.work();
        // A short time range can miss the rare peaks of a function, and then looks cheap and steady by luck. So if one of the two compared
        // ranges is much shorter and cheaper, assume that it varies at least as much as the longer range.
        if ratio > 2.0 && short.mean() < long.mean() {
            own.value = own.value.max(other.value * ratio);
        }
        let sum = own.plus(other);
        Self { freedom: sum.freedom.min(own.freedom * (1.0 + 1.0 / ratio).powi(2)), ..sum }
    }

    /// Estimates the variance that slow drift adds to the difference between the baseline and the candidate. The drift is modelled as a
    /// random walk, so the result is four times the drift variance within one time range. The range with less drift is used, because the
    /// other one may contain a real change, such as a release.
    pub(crate) fn from_drift(sides: &[WeightedLevels; 2]) -> Self {
        Self { value: 4.0 * sides[0].drift().min(sides[1].drift()), freedom: 4.0 }
    }

    /// Estimates the variance between processes. The baseline and the candidate are pooled, so that there is an estimate even if one of
    /// them has only a single process.
    pub fn from_processes(sides: &[WeightedLevels; 2]) -> Self {
        let of_means = sides.each_ref().map(WeightedLevels::variance);
        let squares: f64 = of_means.iter().map(|side| side.value * (side.freedom + 1.0) * side.freedom).sum();
        let freedom = of_means[0].freedom + of_means[1].freedom;
        Self { value: squares / freedom.max(1.0), freedom }
    }

    /// Estimates the noise that the known sources do not explain, from how widely the changes of the functions scatter. Each entry holds a
    /// function's residual (its unexplained change) and the variance from the known sources.
    pub(crate) fn from_scatter(functions: &[(f64, f64)]) -> Self {
        // Start with an estimate of the variance from the median, which is robust but imprecise. This starting value decides which
        // functions the first iteration ignores as outliers.
        let mut value = quantile(functions.iter().map(|(one, known)| one * one / MEDIAN_SQUARE - known), 0.5).max(0.0);
        for _ in 0..ROBUST_COUNT_MIN {
            let mut sum = 0.0;
            let mut weights = f64::MIN_POSITIVE;
            for (one, known) in functions
                .iter()
                .filter(|(one, known)| one * one <= TRIM_STANDARD_ERRORS * TRIM_STANDARD_ERRORS * (known + value))
            {
                let weight = (known + value).max(f64::EPSILON).powi(-2);
                sum += weight * (one * one / TRIMMED_SQUARE - known);
                weights += weight;
            }
            value = (sum / weights).max(0.0);
        }
        let freedom = functions.len() as f64 / 2.0;
        let is_clear = functions.len() >= ROBUST_COUNT_MIN
            && value > quantile(functions.iter().map(|function| function.1), 0.5) / freedom.sqrt();
        Self { value: if is_clear { value } else { 0.0 }, freedom }
    }
}

/// Returns the quantile `part` of `values`, where 0.5 is the median. Returns 0 if there are no values.
pub fn quantile(values: impl IntoIterator<Item = f64>, part: f64) -> f64 {
    let mut values: Vec<f64> = values.into_iter().collect();
    let Some(last) = values.len().checked_sub(1) else { return 0.0 };
    *values.select_nth_unstable_by((last as f64 * part).round() as usize, f64::total_cmp).1
}

#[cfg(test)]
mod tests {
    use super::*;

    fn near(found: f64, expected: f64) {
        assert!((found - expected).abs() <= 1e-5 * expected.abs(), "{found} is not {expected}");
    }

    fn rows(values: &[f64]) -> WeightedLevels {
        WeightedLevels::from_levels(values.iter().copied())
    }

    #[test]
    fn equal_rows_give_the_textbook_variances() {
        let sides = [rows(&[1.0, 2.0, 3.0, 4.0, 5.0]), rows(&[10.0, 20.0, 30.0])];
        let slices = Variance::from_slices(&sides);
        let process = Variance::from_processes(&sides);
        near(slices.value, 2.5 / 5.0 + 100.0 / 3.0);
        near(slices.freedom, 2.060_22);
        near(process.value, (4.0 * 2.5 + 2.0 * 100.0) / 6.0);
        near(process.freedom, 6.0);
    }

    #[test]
    fn zeros_are_values() {
        let sparse = WeightedLevels::new([0.0, 4.0, 0.0, 2.0, 0.0, 0.0].into_iter().zip([1.0; 6]));
        near(sparse.mean(), 1.0);
        near(sparse.variance().value, 2.8 / 6.0);
    }

    /// Five values that agree by luck are less certain than four hundred, so they give only a little more than 4 degrees of freedom.
    #[test]
    fn agreement_by_luck_gives_no_degrees_of_freedom() {
        let side =
            |(count, spread): (usize, f64)| WeightedLevels::from_levels((0..count).map(|at| [spread, -spread][at % 2]));
        let freedom = |sides: [(usize, f64); 2]| Variance::from_slices(&sides.map(side)).freedom;
        assert!((4.0..9.0).contains(&freedom([(5, 0.1), (400, 1.0)])));
        near(freedom([(200, 1.0), (200, 1.0)]), 398.0);
        assert!((19.0..20.0).contains(&freedom([(20, 1.0), (400, 0.1)])));
    }

    #[test]
    fn a_periodic_job_and_a_new_phase_are_not_jitter() {
        let job = WeightedLevels::from_levels((0..40).map(|at| if at % 4 == 0 { 9.0 } else { 0.0 }));
        let phases = WeightedLevels::from_levels((0..40).map(|at| f64::from(at / 10)));
        assert_eq!((job.jitter().value, phases.jitter().value), (0.0, 0.0));
    }

    #[test]
    fn scatter_ignores_the_functions_that_changed() {
        let mut functions: Vec<(f64, f64)> = (0..20).map(|at| (if at % 2 == 0 { 0.1 } else { -0.1 }, 0.001)).collect();
        functions.extend([(2.0, 0.001); 4]);
        near(Variance::from_scatter(&functions).value, 0.01 / TRIMMED_SQUARE - 0.001);
        for (_, known) in &mut functions {
            *known = 0.011;
        }
        assert_eq!(Variance::from_scatter(&functions).value, 0.0, "what is known explains it");
    }
}
