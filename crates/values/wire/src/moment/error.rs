//! Why a text is not accepted as a time. The messages continue a sentence that begins with the text, and never repeat any part of it.

/// Why a text is not accepted as a time.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TimeError {
    /// The text is not in the grammar.
    #[error("is not a time: write now-1h, '2h ago', 10:30, yesterday, 2026-11-22T15:00:00Z or Unix seconds")]
    Invalid,
    /// The text has several readings.
    #[error("can mean {}: {advice}", readings.join(" or "))]
    Ambiguous {
        /// What the text can mean.
        readings: Vec<String>,
        /// How to write the one that is meant.
        advice: &'static str,
    },
    /// The text is a range, such as `10:05-10:20`.
    #[error("is the range from {from} to {until}, not one time: give its start and its end separately")]
    Range {
        /// The time of day at which the range starts.
        from: String,
        /// The time of day at which the range ends.
        until: String,
    },
    /// Clocks skipped this time when they were set forward.
    #[error("does not exist in this time zone, because clocks were set forward: write {before} or {after}")]
    Skipped {
        /// The time with the UTC offset before the change.
        before: String,
        /// The time with the UTC offset after the change.
        after: String,
    },
}

/// The start or the end of a range.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RangeEnd {
    /// The start.
    From,
    /// The end.
    Until,
}

/// Why a range is not accepted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RangeError {
    /// The end whose text is refused.
    pub end: RangeEnd,
    /// Why it is refused.
    pub cause: TimeError,
}

impl RangeEnd {
    pub(super) fn blame(self, cause: TimeError) -> RangeError {
        RangeError { end: self, cause }
    }

    /// Returns the name of this end as a parameter, and its text.
    pub fn name_and_text<'a>(self, from: &'a str, until: &'a str) -> (&'static str, &'a str) {
        match self {
            Self::From => ("from", from),
            Self::Until => ("until", until),
        }
    }
}
