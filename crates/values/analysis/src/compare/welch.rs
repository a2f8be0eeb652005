//! Welch's t-test for two means, and Holm's correction for multiple tests.

use super::student;

/// The weight of the pooled variance, in degrees of freedom, when the variance of one side is shrunk towards it.
const POOLED_WEIGHT: f64 = 3.0;
/// Values that differ by less than this fraction are equal but for rounding.
const ROUNDING: f64 = 1e-6;

/// The summary statistics of one side. Most of its values may be 0.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Sample {
    /// Number of values, including zeros. It is at least 2.
    pub(super) count: usize,
    pub(super) mean: f64,
    /// The unbiased sample variance.
    pub(super) variance: f64,
}

impl Sample {
    /// Computes the statistics from the non-zero values and the total number of values.
    pub(super) fn of(values: &[f64], count: usize) -> Self {
        let all = count as f64;
        let mean = values.iter().sum::<f64>() / all;
        let squares: f64 = values.iter().map(|value| (value - mean).powi(2)).sum();
        let of_zeros = (all - values.len() as f64).max(0.0) * mean.powi(2);
        Self { count, mean, variance: (squares + of_zeros) / (all - 1.0) }
    }

    /// Shrinks the variance towards the pooled variance of both sides, so that a few values that agree by luck do not appear exact.
    pub(super) fn shrunk_towards(&self, other: &Self) -> Self {
        let [own, others] = [self, other].map(|sample| sample.count as f64 - 1.0);
        let pooled = (own * self.variance + others * other.variance) / (own + others);
        Self { variance: (own * self.variance + POOLED_WEIGHT * pooled) / (own + POOLED_WEIGHT), ..*self }
    }

    fn variance_of_mean(&self) -> f64 {
        self.variance / self.count as f64
    }
}

/// The result of testing a difference.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct TestResult {
    /// The value after minus the value before.
    pub(super) difference: f64,
    /// Standard error of the difference.
    error: f64,
    freedom: f64,
    /// The probability of a difference at least this large by chance alone.
    pub(super) p: f64,
}

impl TestResult {
    /// Runs a t-test on the difference of two values with this standard error.
    pub(super) fn of([before, after]: [f64; 2], error: f64, freedom: f64) -> Self {
        let (difference, freedom) = (after - before, freedom.max(1.0));
        // If both sides are constant, the t distribution does not apply. Any difference beyond rounding errors is then certain.
        let rounding = ROUNDING * before.abs().max(after.abs());
        let p = match (difference.abs() <= rounding, error > f64::EPSILON * difference.abs()) {
            (true, _) => 1.0,
            (false, true) => student::two_sided(difference / error, freedom),
            (false, false) => 0.0,
        };
        Self { difference, error, freedom, p }
    }

    /// The bounds of the confidence interval of the difference. They take far longer to compute than `p`.
    pub(super) fn interval(&self, confidence: f64) -> [f64; 2] {
        let reach = student::quantile(1.0 - confidence, self.freedom) * self.error;
        [self.difference - reach, self.difference + reach]
    }
}

/// The distance between two means, measured in standard errors.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Statistic {
    /// Standard error of the difference.
    pub(super) error: f64,
    /// The absolute difference divided by `error`. It is infinite if the means differ and the error is 0.
    pub(super) t: f64,
    /// Degrees of freedom.
    pub(super) freedom: f64,
}

impl Statistic {
    pub(super) fn of(before: &Sample, after: &Sample) -> Self {
        let (difference, error) =
            ((after.mean - before.mean).abs(), (before.variance_of_mean() + after.variance_of_mean()).sqrt());
        if error <= 0.0 {
            return Self { error, t: if difference > 0.0 { f64::INFINITY } else { 0.0 }, freedom: 1.0 };
        }
        let t = difference / error;
        Self {
            error,
            t,
            freedom: freedom(before, after).min(freedom(&before.shrunk_towards(after), &after.shrunk_towards(before))),
        }
    }

    /// A score that rises as the p-value falls, and is cheaper to compute. It uses Wallace's approximation of the square of the normal
    /// deviate with the same probability.
    pub(super) fn rarity(&self) -> f64 {
        let scale = (8.0 * self.freedom + 1.0) / (8.0 * self.freedom + 3.0);
        scale.powi(2) * self.freedom * (self.t.powi(2) / self.freedom).ln_1p()
    }
}

/// The Welch–Satterthwaite degrees of freedom.
fn freedom(before: &Sample, after: &Sample) -> f64 {
    let (left, right) = (before.variance_of_mean(), after.variance_of_mean());
    let parts = left.powi(2) / (before.count as f64 - 1.0) + right.powi(2) / (after.count as f64 - 1.0);
    (left + right).powi(2) / parts
}

/// Applies the weighted Holm step-down procedure. Returns the adjusted p-values in the order of the input; they can all be compared with
/// one significance level. The weights must be positive, and their expected sum must be at most 1. The remainder is kept in reserve.
pub(super) fn holm(probabilities: &[f64], weights: &[f64]) -> Vec<f64> {
    let weighted: Vec<f64> = probabilities.iter().zip(weights).map(|(p, weight)| p / weight).collect();
    let mut order: Vec<usize> = (0..weighted.len()).collect();
    order.sort_by(|left, right| weighted[*left].total_cmp(&weighted[*right]));
    let sum: f64 = weights.iter().sum();
    let mut adjusted = vec![1.0; weighted.len()];
    let (mut highest, mut done): (f64, f64) = (0.0, 0.0);
    for &at in &order {
        highest = highest.max((sum - done) / sum * weighted[at]).max(probabilities[at]).min(1.0);
        adjusted[at] = highest;
        done += weights[at];
    }
    adjusted
}

#[cfg(test)]
mod tests {
    use super::*;

    fn near(found: f64, expected: f64) {
        assert!((found - expected).abs() < 5e-5 * expected.abs().max(1e-3), "{found} is not {expected}");
    }

    fn test(before: &Sample, after: &Sample) -> TestResult {
        let statistic = Statistic::of(before, after);
        TestResult::of([before.mean, after.mean], statistic.error, statistic.freedom)
    }

    /// Two samples with very different variances, whose t and degrees of freedom are worked out below.
    #[test]
    fn unequal_variances() {
        let before = Sample::of(&[1.0, 2.0, 3.0, 4.0, 5.0], 5);
        let after = Sample::of(&[10.0, 20.0, 30.0], 3);
        assert_eq!((before.mean, before.variance), (3.0, 2.5));
        assert_eq!((after.mean, after.variance), (20.0, 100.0));
        let result = test(&before, &after);
        // t = 17 / sqrt(0.5 + 100 / 3) = 2.92265 with (0.5 + 100 / 3)² / (0.5² / 4 + (100 / 3)² / 2) = 2.06022 degrees of freedom.
        let (t, freedom): (f64, f64) = (17.0 / (0.5_f64 + 100.0 / 3.0).sqrt(), 2.0602);
        near(t, 2.922_65);
        near(
            result.p,
            student::two_sided(t, (0.5 + 100.0 / 3.0_f64).powi(2) / (0.0625 + (100.0 / 3.0_f64).powi(2) / 2.0)),
        );
        assert!((result.p - student::two_sided(t, freedom)).abs() < 1e-3);
        let interval = result.interval(0.95);
        near(interval[0] + interval[1], 34.0);
        assert!(interval[0] < 0.0, "p is above 5 %, so 0 lies in the interval: {result:?}");
    }

    #[test]
    fn zeros_are_values() {
        let sparse = Sample::of(&[4.0, 2.0], 6);
        let dense = Sample::of(&[0.0, 4.0, 0.0, 2.0, 0.0, 0.0], 6);
        near(sparse.mean, dense.mean);
        near(sparse.variance, dense.variance);
    }

    #[test]
    fn constants_differ_for_certain_or_not_at_all() {
        let constant = |value: f64| Sample::of(&[value; 7], 7);
        assert_eq!(test(&constant(0.1), &constant(0.1)).p, 1.0);
        assert_eq!(test(&constant(0.0), &constant(0.0)).p, 1.0);
        assert_eq!(test(&constant(0.1), &constant(0.2)).p, 0.0);
    }

    #[test]
    fn holm_steps_down() {
        let adjusted = holm(&[0.01, 0.04, 0.03, 0.005], &[0.25; 4]);
        for (found, expected) in adjusted.iter().zip([0.03, 0.06, 0.06, 0.02]) {
            near(*found, expected);
        }
        assert_eq!(holm(&[0.9, 0.8], &[0.5; 2]), [1.0, 1.0]);
        assert_eq!(holm(&[], &[]), [0.0; 0]);
    }

    #[test]
    fn weights_share_out_the_level() {
        // The first test may use half of the significance level, and the others a fifth and a tenth. The remaining fifth is never used.
        let adjusted = holm(&[0.01, 0.02, 0.02], &[0.5, 0.2, 0.1]);
        for (found, expected) in adjusted.iter().zip([0.02, 0.3 / 0.8 * 0.1, 0.3 / 0.8 * 0.1]) {
            near(*found, expected);
        }
        let alone = holm(&[0.03], &[0.8]);
        near(alone[0], 0.0375);
    }

    /// Five values that agree by luck are less certain than four hundred, so they give only a little more than 4 degrees of freedom.
    #[test]
    fn agreement_by_luck_gives_no_degrees_of_freedom() {
        let sample = |count, variance| Sample { count, mean: 0.0, variance };
        let lucky = Statistic::of(&sample(5, 0.01), &sample(400, 1.0));
        assert!((4.0..9.0).contains(&lucky.freedom), "{lucky:?}");
        let as_many = Statistic::of(&sample(200, 1.0), &sample(200, 1.0));
        near(as_many.freedom, 398.0);
        let noisy = Statistic::of(&sample(20, 1.0), &sample(400, 0.01));
        assert!((19.0..20.0).contains(&noisy.freedom), "{noisy:?}");
    }
}
