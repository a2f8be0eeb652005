//! The three outcomes of a gate: slower, not slower by more than its bound, or cannot tell.

use super::result::{Comparison, Doubt};
use crate::finding::Verdict;
use crate::judge::growth::describe_doubt;
use crate::percent::format_percent;

/// A larger number of runs is not worth suggesting.
const RUNS_MAX: f64 = 1000.0;

/// Growth that fails a gate.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Regression<'a> {
    /// The function that explains it, or `None` if only the total exceeds the bound.
    pub function: Option<&'a str>,
    /// The growth as a fraction of the baseline's total.
    pub growth: f64,
}

/// What a comparison says about a bound. Sizes are fractions of the baseline's total.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Outcome<'a> {
    /// The growth exceeds the bound. If there are enough profiles for a test, it is also beyond the noise.
    Slower(Regression<'a>),
    /// A growth of more than this is ruled out, which is within the bound.
    NotSlower(f64),
    /// Cannot tell: the noise allows a growth of this size. About this many times as many profiles would decide.
    TooNoisy(f64, f64),
    /// Cannot tell: nothing exceeds the bound, but there are too few profiles to measure the noise.
    TooFew,
    /// Cannot tell: a whole kind of request costs more.
    InDoubt(&'a Doubt),
}

impl Comparison {
    /// Returns the growth that exceeds `bound`, which is a fraction of the baseline's total.
    pub fn find_regression(&self, bound: f64) -> Option<Regression<'_>> {
        let functions: Vec<(&String, f64)> = match &self.regressions {
            Some(regressions) => regressions.iter().map(|it| (&it.function, it.growth)).collect(),
            None => self.list_growth_of_older_server(),
        };
        let functions = functions.into_iter().map(|(name, growth)| Regression { function: Some(name), growth });
        // The total counts too if the load is the same, because a slower program may have no function that exceeds the bound alone.
        let total = self.total_change.filter(|_| self.total_changed || self.same_load && self.tested == 0);
        // The margin keeps a rounding error from failing a bound of 0.
        functions.chain(total.map(|growth| Regression { function: None, growth })).find(|it| it.growth > bound + 1e-9)
    }

    fn list_growth_of_older_server(&self) -> Vec<(&String, f64)> {
        let lead = self.release.iter().filter(|it| it.verdict == Verdict::Fail).map(|it| (&it.function, it.growth));
        let untested = self.functions.iter().map(|it| (&it.function, it.same_work.change));
        let rows = self.changed.iter().map(|it| (&it.function, it.same_work.change)).chain(untested);
        lead.chain(rows.filter(|it| self.release.iter().all(|release| !release.explained.contains(it.0)))).collect()
    }

    /// Applies a gate's `bound`, which is a fraction of the baseline's total.
    pub fn decide(&self, bound: f64) -> Outcome<'_> {
        match (self.find_regression(bound), self.doubt.as_ref().filter(|it| it.growth > bound), self.ceiling) {
            (Some(regression), ..) => Outcome::Slower(regression),
            (_, Some(doubt), _) => Outcome::InDoubt(doubt),
            (_, _, None) => Outcome::TooFew,
            (_, _, Some(ceiling)) if ceiling.high <= bound + 1e-9 => Outcome::NotSlower(ceiling.high.max(0.0)),
            // The noise falls with the root of the number of profiles, and must not hide the bound or the growth that was seen.
            (_, _, Some(it)) => {
                Outcome::TooNoisy(it.high, ((it.high - it.change) / bound.max(it.change)).powi(2).max(2.0))
            }
        }
    }

    /// States the outcome for `bound` in one or two sentences. `quote` marks names as text.
    pub fn state_outcome(&self, bound: f64, quote: impl Fn(&str) -> String) -> String {
        let (most, noun) = (format_percent(bound), if self.per_profile { "runs" } else { "profiles" });
        let untested = format!("so few {noun}, chance was not ruled out.");
        let profiles = self.baseline.profiles.min(self.candidate.profiles);
        match self.decide(bound) {
            Outcome::Slower(Regression { function, growth }) => {
                let caveat = if self.tested == 0 { format!(" With {untested}") } else { String::new() };
                let what =
                    function.map_or_else(|| "the total grew by".to_owned(), |name| format!("{} adds", quote(name)));
                format!("Slower: {what} {}, which is more than {most}.{caveat}", format_percent(growth))
            }
            Outcome::NotSlower(high) => format!("Not slower by more than {}.", format_percent(high)),
            Outcome::TooNoisy(high, factor) => {
                let remedy = match (profiles as f64 * factor).ceil() {
                    needed @ ..=RUNS_MAX => format!("About {needed} {noun} per side would decide."),
                    _ => "Choose a higher bound, or a steadier machine.".to_owned(),
                };
                let high = format_percent(high);
                format!("Cannot tell whether it is more than {most} slower: the noise allows up to {high}. {remedy}")
            }
            Outcome::TooFew => format!("Cannot tell: nothing grew by more than {most}, but with {untested}"),
            Outcome::InDoubt(it) => format!("Cannot tell: {}", describe_doubt(&quote(&it.function), it.relative)),
        }
    }
}
