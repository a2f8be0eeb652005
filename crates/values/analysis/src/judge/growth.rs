//! What a contrast can say: how much more a function costs, or why that cannot be known.

use std::fmt;

use super::subject::Subject;
use crate::amount::format_reading;
use crate::percent::format_percent;

/// What some processes used within a span.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Usage {
    /// The average value of one process.
    pub per_process: f64,
    /// How many ran at once, on average.
    pub processes: f64,
}

impl Usage {
    /// The value of all processes together.
    pub fn together(self) -> f64 {
        self.per_process * self.processes
    }
}

/// What a function costs, and what it would cost for the same work if it had not changed. Both are in any one unit.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Growth {
    /// The measured cost.
    pub actual: f64,
    /// The cost without the change.
    pub expected: f64,
}

impl Growth {
    /// The additional cost.
    pub fn excess(self) -> f64 {
        self.actual - self.expected
    }

    /// The additional cost as a part of the mean of both. It is 2 for a new function.
    pub(crate) fn rise(self) -> f64 {
        self.excess() / f64::midpoint(self.actual, self.expected).max(f64::MIN_POSITIVE)
    }

    /// Whether the function had practically no cost before. The test is not for 0, because a few samples can be labelled with the wrong
    /// version.
    pub(crate) fn is_new(self) -> bool {
        self.expected * 1000.0 <= self.actual
    }

    pub(crate) fn times(self, factor: f64) -> Self {
        Self { actual: self.actual * factor, expected: self.expected * factor }
    }

    pub(crate) fn plus(self, other: Self) -> Self {
        Self { actual: self.actual + other.actual, expected: self.expected + other.expected }
    }

    /// States the growth of a function, as the rest of a sentence that begins with its name. `amount` is the additional cost.
    pub(crate) fn describe(self, subject: Subject, amount: &str) -> String {
        let verb = if subject == Subject::Allocations { "allocates" } else { "costs" };
        match self.actual / self.expected {
            _ if self.is_new() => format!("is new and {verb} {amount}"),
            // The old cost is then a few samples, which do not give a precise factor.
            100.0.. => format!("{verb} over 100 times as much for the same work, +{amount}"),
            factor @ 10.0.. => format!("{verb} {factor:.0} times as much for the same work, +{amount}"),
            factor @ 3.0.. => format!("{verb} {factor:.1} times as much for the same work, +{amount}"),
            factor => format!("{verb} {} more for the same work, +{amount}", format_percent(factor - 1.0)),
        }
    }
}

/// Like [`Growth::describe`], for a function that is behind the measured growth of another. Its own factor is not known well enough.
pub(crate) fn describe_indirect_growth(amount: &str) -> String {
    format!("has most of the growth for the same work, +{amount}")
}

/// Formats a stored amount per second, such as `0.130 cores`.
pub(crate) fn format_rate(subject: Subject, per_second: f64) -> String {
    let (amount, unit) = subject.to_rate(per_second);
    format_reading(amount, unit)
}

/// States that a whole kind of request grew by this fraction.
pub(crate) fn describe_doubt(handler: &str, fraction: f64) -> String {
    let percent = format_percent(fraction);
    format!("{handler} costs {percent} more, alike in all that it calls: more requests of this kind, or slower code.")
}

/// Why a release has no verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// It has not run for long enough yet.
    TooYoung,
    /// It stopped too early. It can be judged if it runs again.
    TooShort,
    /// No version ran before it.
    NoPredecessor,
    /// The versions before it ran too briefly.
    TooLittleHistory,
    /// A side has too few samples.
    TooFewSamples,
    /// Not even a large regression would stand out.
    TooNoisy,
    /// Most call paths of the version before it no longer exist.
    OtherNames,
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::TooYoung => "No large regression shows so far. A pass needs 10 minutes of warm-up and then an hour of profiles.",
            Self::TooShort => "It ran for less than 40 minutes.",
            Self::NoPredecessor => "No other version ran in the day before it, so there is nothing to compare it with.",
            Self::TooLittleHistory => "The versions before it have less than an hour of profiles after their warm-up.",
            Self::TooFewSamples => "It or the version before it has too few samples, because the service is nearly idle or seldom profiled.",
            Self::TooNoisy => "Even a large regression could not be told from more work, because the service is nearly idle or has no steady functions.",
            Self::OtherNames => "Most functions have other names than in the version before it, as happens without symbols.",
        })
    }
}
