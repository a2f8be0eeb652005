//! The results of comparing a baseline with a candidate: how much more a function costs, or why that cannot be determined.

use std::fmt;

use flamelake_readings::amount::{add_sign, format_aggregated_value};
use flamelake_readings::percent::format_percent;

use super::subject::MeasuredResource;

/// The words which say that a cost was corrected for more or fewer requests.
pub(crate) const SAME_WORK: &str = "for the same work";

/// The average resource usage of a set of processes within a time span.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct AverageProcessUsage {
    /// The average usage of one process, such as CPU nanoseconds per second.
    pub per_process: f64,
    /// The average number of processes that ran at the same time.
    pub processes: f64,
}

impl AverageProcessUsage {
    /// Returns the average usage of all processes together.
    pub fn total_of_all_processes(self) -> f64 {
        self.per_process * self.processes
    }
}

/// A function's actual cost, and what it would cost with the same traffic if its code had not changed. Both have the same unit.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct CostGrowth {
    /// The measured cost.
    pub actual: f64,
    /// The cost that the function would have with the same traffic if its code had not changed.
    pub expected: f64,
}

impl CostGrowth {
    /// Returns the actual cost minus the expected cost.
    pub fn actual_minus_expected(self) -> f64 {
        self.actual - self.expected
    }

    /// Returns the relative growth: the additional cost divided by the mean of the actual and the expected cost. For example, a cost that
    /// tripled gives 1, and a new function gives 2.
    pub fn rise(self) -> f64 {
        self.actual_minus_expected() / f64::midpoint(self.actual, self.expected).max(f64::MIN_POSITIVE)
    }

    /// Whether the function had practically no cost before: at most a thousandth of its cost now. Exactly 0 is not required, because a few
    /// samples can be labelled with the wrong version.
    pub(crate) fn is_new(self) -> bool {
        self.expected * 1000.0 <= self.actual
    }

    /// Scales both costs.
    pub fn times(self, factor: f64) -> Self {
        Self { actual: self.actual * factor, expected: self.expected * factor }
    }

    /// Adds the costs of `other`.
    pub fn plus(self, other: Self) -> Self {
        Self { actual: self.actual + other.actual, expected: self.expected + other.expected }
    }

    /// Describes a function's growth in words that follow its name, such as `is new and costs 0.130 cores`. `amount` is the formatted
    /// additional cost.
    pub fn describe(self, subject: MeasuredResource, amount: &str) -> String {
        let separator = if self.is_new() { " " } else { ", +" };
        format!("{}{separator}{amount}", self.describe_factor(subject, SAME_WORK))
    }

    /// Like [`Self::describe`], without the amount. `condition` says how the costs were compared, such as [`SAME_WORK`].
    pub(crate) fn describe_factor(self, subject: MeasuredResource, condition: &str) -> String {
        let verb = if subject == MeasuredResource::Allocations { "allocates" } else { "costs" };
        match self.actual / self.expected {
            _ if self.is_new() => format!("is new and {verb}"),
            // With such a large factor, the old cost is only a few samples. That is too few to state the factor precisely.
            100.0.. => format!("{verb} over 100 times as much {condition}"),
            factor @ 10.0.. => format!("{verb} {factor:.0} times as much {condition}"),
            factor @ 3.0.. => format!("{verb} {factor:.1} times as much {condition}"),
            factor => format!("{verb} {} more {condition}", format_percent(factor - 1.0)),
        }
    }
}

/// The words for a blamed function whose growth was measured elsewhere, for example in its callee. They state no factor, because that of
/// the blamed function itself is too uncertain.
pub(crate) const INDIRECT_GROWTH: &str = "has most of the growth";

/// Like [`CostGrowth::describe`], with the words `INDIRECT_GROWTH`.
pub fn describe_indirect_growth(amount: &str) -> String {
    format!("{INDIRECT_GROWTH} {SAME_WORK}, {}", add_sign("+", amount))
}

/// Formats a cost that is given in the profile's unit per second. For example, 130 million CPU nanoseconds per second give `0.130 cores`.
pub fn format_rate(subject: MeasuredResource, per_second: f64) -> String {
    let rate = subject.to_display_rate(per_second);
    format_aggregated_value(rate.value, rate.unit)
}

/// Returns a sentence saying that the request handler `handler` and all its callees grew evenly by `fraction`, which can mean more requests
/// or slower code.
pub fn describe_doubt(handler: &str, fraction: f64) -> String {
    let percent = format_percent(fraction);
    format!("{handler} costs {percent} more, alike in all that it calls: more requests of this kind, or slower code.")
}

/// A release cannot pass if a regression of this fraction of the service's cost could have gone unnoticed.
pub const UNSEEN_MAX: f64 = 0.25;
/// A release can pass even if a regression of this fraction of the service's cost is not ruled out.
pub(crate) const UNSEEN_MIN: f64 = 0.02;

/// Returns the growth of a function that must be ruled out before a release can pass: a doubling of its cost, within fixed limits. `share`
/// and the result are fractions of the service's cost.
pub(crate) fn tolerated_growth(share: f64) -> f64 {
    share.clamp(UNSEEN_MIN, UNSEEN_MAX)
}

/// Why a release has no verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoVerdictReason {
    /// The release has not run for long enough yet.
    TooYoung,
    /// The release stopped running before it had enough profiles. It can still be judged if it runs again.
    TooShort,
    /// No other version ran before the release.
    NoPredecessor,
    /// The earlier versions ran too briefly to show how much the service's costs normally vary.
    TooLittleHistory,
    /// The release or the version before it has too few samples.
    TooFewSamples,
    /// The profiles are so noisy that even a large regression would not be detected.
    TooNoisy,
    /// Most of the previous version's cost is in call paths that no longer exist, for example because function names changed or symbols are
    /// missing.
    OtherNames,
    /// Some code costs much more than before. That is neither proven to be a regression, nor explained.
    UnexplainedGrowth,
}

impl fmt::Display for NoVerdictReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::TooYoung => "No large regression shows so far. A pass needs 10 minutes of warm-up and then an hour of profiles.",
            Self::TooShort => "It ran for less than 40 minutes.",
            Self::NoPredecessor => "No other version ran in the day before it, so there is nothing to compare it with.",
            Self::TooLittleHistory => "The versions before it have less than an hour of profiles after their warm-up.",
            Self::TooFewSamples => "It or the version before it has too few samples, because the service is nearly idle or seldom profiled.",
            Self::TooNoisy => "Even a large regression could not be told from more work, because the service is nearly idle or has no steady functions.",
            Self::OtherNames => "Most functions have other names than in the version before it, as happens without symbols.",
            Self::UnexplainedGrowth => "Some code costs much more than in the version before it, but that is not a proven regression. Compare the two versions.",
        })
    }
}
