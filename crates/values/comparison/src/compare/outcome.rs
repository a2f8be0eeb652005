//! Decides whether a comparison passes a CI check that limits how much the cost may grow. The outcome is "slower", "not slower by more than
//! the limit" or "cannot tell". Other code calls the check the *gate*, and its limit the *bound*.

use flamelake_readings::percent::{NEGLIGIBLE_FRACTION, format_percent, format_percent_change};

use super::result::{Comparison, CostGrowthUpperBound, SlowdownOrMoreTraffic};
use crate::judge::growth::describe_doubt;
use crate::judge::significance::TestResult;

/// If a CI check cannot decide, its message suggests how many benchmark runs to record. If more than this many runs would be needed, it
/// suggests allowing more growth or using a less noisy machine instead.
const RUNS_MAX: f64 = 1000.0;
/// This margin is added to the allowed growth. Otherwise a rounding error could fail a check that allows no growth at all.
const ROUNDING: f64 = 1e-9;

/// A growth in cost that exceeds what a CI check allows.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct ExcessiveCostGrowth<'a> {
    /// The function that explains the growth. `None` if the total cost grew by more than is allowed, but no single function did.
    pub function: Option<&'a str>,
    /// The growth as a fraction of the baseline's total.
    pub growth: f64,
}

/// The result of a CI check, which allows the cost to grow by at most a threshold (the bound). All numbers except `profiles_factor` are
/// fractions of the baseline's total cost.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum RegressionCheckOutcome<'a> {
    /// The cost grew by more than is allowed. If there are enough profiles for a test, the growth is also statistically significant.
    Slower(ExcessiveCostGrowth<'a>),
    /// The cost did not grow by more than is allowed. The value is the upper end of the growth's confidence interval.
    NotSlower(f64),
    /// Cannot tell, because the profiles are so noisy that the growth's confidence interval reaches above the allowed growth.
    TooNoisy {
        /// The upper end of the growth's confidence interval.
        high: f64,
        /// The factor by which the number of profiles must grow for a decision. `None` if more profiles would not help.
        profiles_factor: Option<f64>,
    },
    /// Cannot tell: no cost grew by more than is allowed, but there are too few profiles to measure the noise.
    TooFew,
    /// Cannot tell: the cost of one kind of request grew evenly in all its functions. That may mean slower code, or only that there are
    /// more such requests.
    InDoubt(&'a SlowdownOrMoreTraffic),
    /// Cannot tell: the total cost grew by this fraction, and it is unknown how much of that is due to more requests.
    UnknownWork(f64),
    /// Cannot tell: the new build took so little time that its benchmark has probably failed or skipped its work.
    LacksWork,
}

impl RegressionCheckOutcome<'_> {
    /// Returns `slower`, `not slower` or `cannot tell`.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Slower(_) => "slower",
            Self::NotSlower(_) => "not slower",
            _ => "cannot tell",
        }
    }

    /// Whether the outcome is "cannot tell": the profiles neither prove nor rule out that the cost grew by more than is allowed.
    pub fn is_inconclusive(&self) -> bool {
        !matches!(self, Self::Slower(_) | Self::NotSlower(_))
    }
}

impl CostGrowthUpperBound {
    /// Derives an upper bound for the growth in cost from the result of a statistical test. `lasting_error` is the part of the standard
    /// error that more profiles would not reduce.
    pub(super) fn from_test(result: TestResult, lasting_error: f64, confidence: f64) -> Self {
        // Only the upper end of the interval counts, so the test is one-sided.
        let [_, high] = result.interval(2.0 * confidence - 1.0);
        let lasting = (high - result.difference) * lasting_error / result.error.max(f64::MIN_POSITIVE);
        Self { change: result.difference, high, lasting }
    }

    /// Returns how many times as many profiles the CI check would need to reach a decision. It can decide once the margin of error fits
    /// between the measured change and the allowed growth `max_growth`, or once a measured growth stands out from the noise.
    fn count_profiles_factor(self, max_growth: f64) -> Option<f64> {
        let wanted = (max_growth - self.change).max(self.change);
        count_profiles_factor(self.high - self.change, self.lasting, wanted)
    }
}

/// Returns the factor by which the number of profiles must grow to reduce `error` to `wanted`. Returns `None` if
/// `lasting`, the part of the error that more profiles do not reduce, is too large.
pub(super) fn count_profiles_factor(error: f64, lasting: f64, wanted: f64) -> Option<f64> {
    // Variances add up, and the reducible part of the variance is inversely proportional to the number of profiles.
    let factor = (error.powi(2) - lasting.powi(2)) / (wanted.powi(2) - lasting.powi(2));
    (wanted > lasting).then_some(factor.max(2.0))
}

/// Describes the largest growth that a passed check leaves possible, without a full stop.
pub(crate) fn describe_ceiling(high: f64) -> String {
    match high < NEGLIGIBLE_FRACTION {
        true => "Not slower".to_owned(),
        false => format!("Not slower by more than {}", format_percent(high)),
    }
}

impl Comparison {
    /// Returns the first regression that adds more than `max_growth_fraction` of the baseline's total cost, if any. It checks the functions
    /// first. If the baseline and the candidate had the same load, it then checks the growth of the total cost too.
    pub(crate) fn find_cost_growth_above(&self, max_growth_fraction: f64) -> Option<ExcessiveCostGrowth<'_>> {
        let functions =
            self.regressions.iter().map(|it| ExcessiveCostGrowth { function: Some(&it.function), growth: it.growth });
        // Under the same load, also check the total cost. A program can be too slow overall although no single function grew by more than
        // `max_growth_fraction`.
        let total = self.total_change.filter(|_| self.total_changed || self.same_load && self.tested == 0);
        let total = total.map(|growth| ExcessiveCostGrowth { function: None, growth });
        functions.chain(total).find(|failure| failure.growth > max_growth_fraction + ROUNDING)
    }

    /// Returns the fraction of the baseline's cost that the candidate saves, if that is statistically significant and it passes the check.
    pub(crate) fn find_saving(&self, max_growth_fraction: f64) -> Option<f64> {
        let has_passed = matches!(self.check_for_regression(max_growth_fraction), RegressionCheckOutcome::NotSlower(_));
        let is_proven = self.total_changed || !self.same_load;
        Some(-self.confirmed()).filter(|saving| has_passed && is_proven && *saving >= NEGLIGIBLE_FRACTION)
    }

    /// Returns the function that best explains a saving.
    pub(crate) fn name_improved_function(&self) -> Option<&str> {
        self.improved_function.as_deref().or_else(|| {
            let (named, _) = self.choose_named(self.confirmed());
            named.into_iter().find(|(_, cost)| cost.change < 0.0).map(|(function, _)| function)
        })
    }

    /// Decides whether the candidate is slower than a CI check allows. `max_growth_fraction` is the allowed growth, as a fraction of the
    /// baseline's total cost.
    pub fn check_for_regression(&self, max_growth_fraction: f64) -> RegressionCheckOutcome<'_> {
        if let Some(failure) = self.find_cost_growth_above(max_growth_fraction) {
            return RegressionCheckOutcome::Slower(failure);
        }
        if self.lacks_work {
            return RegressionCheckOutcome::LacksWork;
        }
        if let Some(doubt) = self.doubt.as_ref().filter(|doubt| doubt.growth > max_growth_fraction) {
            return RegressionCheckOutcome::InDoubt(doubt);
        }
        if let Some(total) =
            self.total_change.filter(|total| *total > max_growth_fraction && self.work_change.is_none())
        {
            return RegressionCheckOutcome::UnknownWork(total);
        }
        match self.ceiling {
            None => RegressionCheckOutcome::TooFew,
            Some(ceiling) if ceiling.high <= max_growth_fraction + ROUNDING => {
                RegressionCheckOutcome::NotSlower(ceiling.high.max(0.0))
            }
            Some(ceiling) => RegressionCheckOutcome::TooNoisy {
                high: ceiling.high,
                profiles_factor: ceiling.count_profiles_factor(max_growth_fraction),
            },
        }
    }

    /// Describes in a few sentences whether the cost grew by more than `max_growth_fraction`, a fraction of the baseline's total.
    /// `quote_function_name` escapes function names for the output format.
    pub fn check_and_describe_regression(
        &self,
        max_growth_fraction: f64,
        quote_function_name: impl Fn(&str) -> String,
    ) -> String {
        let most = format_percent(max_growth_fraction);
        let noun = if self.per_profile { "runs" } else { "profiles" };
        let untested = format!("so few {noun}, chance was not ruled out.");
        let outcome = match self.check_for_regression(max_growth_fraction) {
            RegressionCheckOutcome::Slower(ExcessiveCostGrowth { function, growth }) => {
                let caveat = if self.tested == 0 { format!(" With {untested}") } else { String::new() };
                let what = function.map_or_else(
                    || "the total grew by".to_owned(),
                    |name| format!("{} adds", quote_function_name(name)),
                );
                format!("Slower: {what} {}, which is more than {most}.{caveat}", format_percent(growth))
            }
            RegressionCheckOutcome::NotSlower(_) if let Some(saving) = self.find_saving(max_growth_fraction) => {
                let place = self.name_improved_function().map(|name| format!(", above all in {}", quote_function_name(name)));
                format!("Faster: the cost fell by {}{}.", format_percent(saving), place.unwrap_or_default())
            }
            RegressionCheckOutcome::NotSlower(high) => format!("{}.", describe_ceiling(high)),
            RegressionCheckOutcome::TooNoisy { high, profiles_factor } => {
                let profiles = self.baseline.profiles.min(self.candidate.profiles) as f64;
                let remedy = match profiles_factor.map(|factor| (profiles * factor).ceil()) {
                    Some(needed @ ..=RUNS_MAX) => format!("About {needed} {noun} per side would decide."),
                    Some(_) => "Choose a higher bound, or a steadier machine.".to_owned(),
                    None => format!("More {noun} would not decide: choose a higher bound, or compare more pods."),
                };
                let high = format_percent(high);
                format!("Cannot tell whether it is more than {most} slower: the noise allows up to {high}. {remedy}")
            }
            RegressionCheckOutcome::TooFew => {
                format!("Cannot tell: nothing grew by more than {most}, but with {untested}")
            }
            RegressionCheckOutcome::InDoubt(it) => {
                format!("Cannot tell: {}", describe_doubt(&quote_function_name(&it.function), it.relative))
            }
            RegressionCheckOutcome::LacksWork => {
                "Cannot tell: the new build took less than a tenth of the time. Check that its benchmark still does all the work.".to_owned()
            }
            RegressionCheckOutcome::UnknownWork(total) => {
                format!("Cannot tell whether {} in total is more work or slower code.", format_percent_change(total))
            }
        };
        match self.describe_filter() {
            Some(filter) => format!("{outcome} The {filter}."),
            None => outcome,
        }
    }
}
