//! Applies the bound of a CI gate to a comparison. The outcome is "slower", "not slower by more than the bound" or
//! "cannot tell".

use super::result::{Ceiling, Comparison, Doubt};
use crate::finding::Verdict;
use crate::judge::growth::describe_doubt;
use crate::judge::significance::TestResult;
use crate::percent::{format_change, format_percent};

/// The largest number of runs that an undecided outcome suggests recording.
const RUNS_MAX: f64 = 1000.0;
/// This margin keeps a rounding error from failing a bound of 0.
const ROUNDING: f64 = 1e-9;

/// A growth in cost that fails a CI gate.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct GateFailure<'a> {
    /// The function that explains the growth, or `None` if only the total exceeds the bound.
    pub function: Option<&'a str>,
    /// The growth as a fraction of the baseline's total.
    pub growth: f64,
}

/// The result of checking a comparison against a gate's bound. Sizes are fractions of the baseline's total.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum GateOutcome<'a> {
    /// The growth exceeds the bound. If there are enough profiles for a test, the growth is also statistically
    /// significant.
    Slower(GateFailure<'a>),
    /// The growth is within the bound. The value is the largest growth that the data still allows.
    NotSlower(f64),
    /// Cannot tell, because the noise allows a growth above the bound.
    TooNoisy {
        /// The largest growth that the noise allows.
        high: f64,
        /// The factor by which the number of profiles must grow for a decision. `None` if more profiles would not help.
        profiles_factor: Option<f64>,
    },
    /// Cannot tell: nothing exceeds the bound, but there are too few profiles to measure the noise.
    TooFew,
    /// Cannot tell: one kind of request costs more in all its code, which may only mean that there are more such
    /// requests.
    InDoubt(&'a Doubt),
    /// Cannot tell: the total grew by this much, and it is unknown how much of that is more work.
    UnknownWork(f64),
}

impl GateOutcome<'_> {
    /// Returns `slower`, `not slower` or `cannot tell`.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Slower(_) => "slower",
            Self::NotSlower(_) => "not slower",
            _ => "cannot tell",
        }
    }

    /// Whether the profiles neither show a growth above the bound nor rule it out.
    pub fn is_undecided(&self) -> bool {
        !matches!(self, Self::Slower(_) | Self::NotSlower(_))
    }
}

impl Ceiling {
    /// Derives the upper bound of the growth from a test. `lasting_error` is the part of the standard error that more
    /// profiles would not reduce.
    pub(super) fn from_test(result: TestResult, lasting_error: f64, confidence: f64) -> Self {
        // Only the upper end of the interval counts, so the test is one-sided.
        let [_, high] = result.interval(2.0 * confidence - 1.0);
        let lasting = (high - result.difference) * lasting_error / result.error.max(f64::MIN_POSITIVE);
        Self { change: result.difference, high, lasting }
    }

    /// Returns the factor by which the number of profiles must grow until the noise is no larger than `bound` or the
    /// measured growth, whichever is larger.
    fn count_profiles_factor(self, bound: f64) -> Option<f64> {
        count_profiles_factor(self.high - self.change, self.lasting, bound.max(self.change))
    }
}

/// Returns the factor by which the number of profiles must grow to reduce `error` to `wanted`. Returns `None` if
/// `lasting`, the part of the error that more profiles do not reduce, is too large.
pub(super) fn count_profiles_factor(error: f64, lasting: f64, wanted: f64) -> Option<f64> {
    // Variances add up, and the reducible part of the variance is inversely proportional to the number of profiles.
    let factor = (error.powi(2) - lasting.powi(2)) / (wanted.powi(2) - lasting.powi(2));
    (wanted > lasting).then_some(factor.max(2.0))
}

impl Comparison {
    /// Returns the growth that exceeds `bound`, which is a fraction of the baseline's total.
    pub fn find_regression(&self, bound: f64) -> Option<GateFailure<'_>> {
        let functions: Vec<(&String, f64)> = match &self.regressions {
            Some(regressions) => regressions.iter().map(|it| (&it.function, it.growth)).collect(),
            None => self.list_growth_of_older_server(),
        };
        let functions = functions.into_iter().map(|(name, growth)| GateFailure { function: Some(name), growth });
        // The total counts too if the load is the same, because a slower program may have no function that exceeds the bound alone.
        let total = self.total_change.filter(|_| self.total_changed || self.same_load && self.tested == 0);
        let total = total.map(|growth| GateFailure { function: None, growth });
        functions.chain(total).find(|failure| failure.growth > bound + ROUNDING)
    }

    fn list_growth_of_older_server(&self) -> Vec<(&String, f64)> {
        let lead = self.release.iter().filter(|it| it.verdict == Verdict::Fail).map(|it| (&it.function, it.growth));
        let untested = self.functions.iter().map(|it| (&it.function, it.same_work.change));
        let rows = self.changed.iter().map(|it| (&it.function, it.same_work.change)).chain(untested);
        lead.chain(rows.filter(|it| self.release.iter().all(|release| !release.explained.contains(it.0)))).collect()
    }

    /// Applies a gate's `bound`, which is a fraction of the baseline's total.
    pub fn decide(&self, bound: f64) -> GateOutcome<'_> {
        if let Some(failure) = self.find_regression(bound) {
            return GateOutcome::Slower(failure);
        }
        if let Some(doubt) = self.doubt.as_ref().filter(|doubt| doubt.growth > bound) {
            return GateOutcome::InDoubt(doubt);
        }
        if let Some(total) = self.total_change.filter(|total| *total > bound && self.work_change.is_none()) {
            return GateOutcome::UnknownWork(total);
        }
        match self.ceiling {
            None => GateOutcome::TooFew,
            Some(ceiling) if ceiling.high <= bound + ROUNDING => GateOutcome::NotSlower(ceiling.high.max(0.0)),
            Some(ceiling) => {
                GateOutcome::TooNoisy { high: ceiling.high, profiles_factor: ceiling.count_profiles_factor(bound) }
            }
        }
    }

    /// Describes the outcome for `bound` in a few sentences. `quote` escapes function names for the output format.
    pub fn state_outcome(&self, bound: f64, quote: impl Fn(&str) -> String) -> String {
        let most = format_percent(bound);
        let noun = if self.per_profile { "runs" } else { "profiles" };
        let untested = format!("so few {noun}, chance was not ruled out.");
        let outcome = match self.decide(bound) {
            GateOutcome::Slower(GateFailure { function, growth }) => {
                let caveat = if self.tested == 0 { format!(" With {untested}") } else { String::new() };
                let what =
                    function.map_or_else(|| "the total grew by".to_owned(), |name| format!("{} adds", quote(name)));
                format!("Slower: {what} {}, which is more than {most}.{caveat}", format_percent(growth))
            }
            GateOutcome::NotSlower(high) => format!("Not slower by more than {}.", format_percent(high)),
            GateOutcome::TooNoisy { high, profiles_factor } => {
                let profiles = self.baseline.profiles.min(self.candidate.profiles) as f64;
                let remedy = match profiles_factor.map(|factor| (profiles * factor).ceil()) {
                    Some(needed @ ..=RUNS_MAX) => format!("About {needed} {noun} per side would decide."),
                    Some(_) => "Choose a higher bound, or a steadier machine.".to_owned(),
                    None => format!("More {noun} would not decide: choose a higher bound, or compare more pods."),
                };
                let high = format_percent(high);
                format!("Cannot tell whether it is more than {most} slower: the noise allows up to {high}. {remedy}")
            }
            GateOutcome::TooFew => format!("Cannot tell: nothing grew by more than {most}, but with {untested}"),
            GateOutcome::InDoubt(it) => format!("Cannot tell: {}", describe_doubt(&quote(&it.function), it.relative)),
            GateOutcome::UnknownWork(total) => {
                format!("Cannot tell whether {} in total is more work or slower code.", format_change(total))
            }
        };
        match self.describe_filter() {
            Some(filter) => format!("{outcome} The {filter}."),
            None => outcome,
        }
    }
}
