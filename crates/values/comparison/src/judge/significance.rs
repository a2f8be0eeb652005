//! The t-test for a difference, and Holm's correction for multiple tests.

use statrs::distribution::{ContinuousCDF, StudentsT};

/// The t-test treats two values as equal if they differ by less than this fraction, so that rounding errors are not significant.
const ROUNDING: f64 = 1e-6;
/// The cap on degrees of freedom. Higher values do not change the result noticeably, but make the t distribution slower
/// to compute.
const FREEDOM_MAX: f64 = 10_000.0;

/// The result of a statistical test of whether a cost differs between the baseline and the candidate.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct TestResult {
    /// The candidate's value minus the baseline's value.
    pub(crate) difference: f64,
    /// Standard error of the difference.
    pub(crate) error: f64,
    freedom: f64,
    /// The probability of a difference at least this large by chance alone.
    pub(crate) p: f64,
}

impl TestResult {
    /// Runs a t-test on the difference of two values with this standard error.
    pub(crate) fn from_t_test([before, after]: [f64; 2], error: f64, freedom: f64) -> Self {
        let difference = after - before;
        let freedom = freedom.clamp(1.0, FREEDOM_MAX);
        // If the values do not vary at all, the standard error is zero and the t distribution does not apply. Any difference larger than a
        // rounding error is then significant.
        let rounding = ROUNDING * before.abs().max(after.abs());
        let p = match (difference.abs() <= rounding, error > f64::EPSILON * difference.abs()) {
            (true, _) => 1.0,
            (false, true) => two_sided(difference / error, freedom),
            (false, false) => 0.0,
        };
        Self { difference, error, freedom, p }
    }

    /// The bounds of the confidence interval of the difference. They take far longer to compute than `p`.
    pub(crate) fn interval(&self, confidence: f64) -> [f64; 2] {
        let reach = quantile(1.0 - confidence, self.freedom) * self.error;
        [self.difference - reach, self.difference + reach]
    }

    /// Whether a one-sided test shows with this confidence that the true difference is below `bound`.
    pub(crate) fn is_below(&self, bound: f64, confidence: f64) -> bool {
        let distance = Self::from_t_test([self.difference, bound], self.error, self.freedom);
        self.difference < bound && distance.p / 2.0 < 1.0 - confidence
    }

    /// Returns the largest standard error at which this difference would be significant at the significance level `level`. A smaller error
    /// requires more profiles, so the calculation assumes twice the current degrees of freedom.
    pub(crate) fn find_deciding_error(&self, level: f64) -> f64 {
        self.difference.abs() / quantile(level, 2.0 * self.freedom)
    }
}

fn two_sided(t: f64, freedom: f64) -> f64 {
    StudentsT::new(0.0, 1.0, freedom).ok().filter(|_| !t.is_nan()).map_or(1.0, |student| 2.0 * student.sf(t.abs()))
}

fn quantile(two_sided: f64, freedom: f64) -> f64 {
    StudentsT::new(0.0, 1.0, freedom).map_or(0.0, |student| -student.inverse_cdf(two_sided / 2.0))
}

/// Corrects p-values for multiple tests with the weighted Holm step-down procedure. Returns the adjusted p-values in the order of the
/// input. They can all be compared with the same significance level.
///
/// `weights` divides the significance level among the tests: a test with the weight 0.1 gets a tenth of it. The weights must be positive,
/// and their expected sum must be at most 1. A smaller sum makes the tests stricter than necessary.
pub(crate) fn adjust_by_holm(probabilities: &[f64], weights: &[f64]) -> Vec<f64> {
    let weighted: Vec<f64> = probabilities.iter().zip(weights).map(|(p, weight)| p / weight).collect();
    let mut order: Vec<usize> = (0..weighted.len()).collect();
    order.sort_by(|left, right| weighted[*left].total_cmp(&weighted[*right]));
    let sum: f64 = weights.iter().sum();
    let mut adjusted = vec![1.0; weighted.len()];
    let mut highest: f64 = 0.0;
    let mut done: f64 = 0.0;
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

    fn within(found: f64, expected: f64, digits: f64) {
        assert!((found - expected).abs() <= digits * expected.abs(), "{found} is not {expected}");
    }

    /// Closed forms exist for one and two degrees of freedom. With very many degrees of freedom, the distribution becomes normal.
    #[test]
    fn probabilities_in_closed_form() {
        for t in [0.0_f64, 0.3, 1.0, 2.5, 12.706, 1e4] {
            within(two_sided(t, 1.0), 1.0 - 2.0 / std::f64::consts::PI * t.atan(), 1e-9);
            within(two_sided(t, 2.0), 1.0 - t / (2.0 + t * t).sqrt(), 1e-7);
        }
        within(two_sided(1.959_963_984_540_054, FREEDOM_MAX), 0.05, 1e-3);
        assert_eq!((two_sided(f64::INFINITY, 7.0), two_sided(0.0, 7.0)), (0.0, 1.0));
    }

    /// Each case is from a printed table of the t distribution: degrees of freedom, two-sided probability, critical value.
    #[test]
    fn probabilities_of_printed_tables() {
        for (freedom, probability, t) in [
            (1.0, 0.05, 12.706_2),
            (4.0, 0.10, 2.131_8),
            (5.0, 0.01, 4.032_1),
            (10.0, 0.05, 2.228_1),
            (10.0, 0.001, 4.586_9),
            (30.0, 0.02, 2.457_3),
            (60.0, 0.05, 2.000_3),
            (120.0, 0.01, 2.617_4),
            (1000.0, 0.001, 3.300_3),
        ] {
            within(two_sided(t, freedom), probability, 2e-4);
            within(quantile(probability, freedom), t, 5e-5);
            within(two_sided(-t, freedom), probability, 2e-4);
        }
    }

    #[test]
    fn quantiles_invert_probabilities() {
        for freedom in [1.5, 7.3, 399.0, 4_000.0] {
            for probability in [0.5, 0.05, 1e-6] {
                within(two_sided(quantile(probability, freedom), freedom), probability, 1e-6);
            }
        }
    }

    #[test]
    fn an_interval_holds_zero_if_p_is_large() {
        let result = TestResult::from_t_test([3.0, 20.0], (0.5_f64 + 100.0 / 3.0).sqrt(), 2.0602);
        near(result.p, two_sided(2.922_65, 2.0602));
        let interval = result.interval(0.95);
        near(interval[0] + interval[1], 34.0);
        assert!(result.p > 0.05 && interval[0] < 0.0, "{result:?}");
    }

    #[test]
    fn constants_differ_for_certain_or_not_at_all() {
        assert_eq!(
            [[0.1, 0.1], [0.0, 0.0], [0.1, 0.2]].map(|means| TestResult::from_t_test(means, 0.0, 6.0).p),
            [1.0, 1.0, 0.0]
        );
    }

    #[test]
    fn holm_steps_down() {
        let adjusted = adjust_by_holm(&[0.01, 0.04, 0.03, 0.005], &[0.25; 4]);
        for (found, expected) in adjusted.iter().zip([0.03, 0.06, 0.06, 0.02]) {
            near(*found, expected);
        }
        assert_eq!(adjust_by_holm(&[0.9, 0.8], &[0.5; 2]), [1.0, 1.0]);
        assert_eq!(adjust_by_holm(&[], &[]), [0.0; 0]);
    }

    #[test]
    fn weights_share_out_the_level() {
        // The first test may use half of the significance level, and the others a fifth and a tenth. The remaining fifth is never used.
        let adjusted = adjust_by_holm(&[0.01, 0.02, 0.02], &[0.5, 0.2, 0.1]);
        for (found, expected) in adjusted.iter().zip([0.02, 0.3 / 0.8 * 0.1, 0.3 / 0.8 * 0.1]) {
            near(*found, expected);
        }
        let alone = adjust_by_holm(&[0.03], &[0.8]);
        near(alone[0], 0.0375);
    }
}
