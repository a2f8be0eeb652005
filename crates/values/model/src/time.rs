//! Timestamps and time ranges. Stored profiles use nanoseconds, and the API uses milliseconds (docs/compatibility/query.md#time-ranges).

use std::fmt;

use crate::{ErrorCode, HasErrorCode};

/// A second, in nanoseconds.
pub const SECOND_NS: i64 = 1_000_000_000;
/// A second, in milliseconds.
pub const SECOND_MS: i64 = 1000;
/// A minute, in milliseconds.
pub const MINUTE_MS: i64 = 60 * SECOND_MS;
/// An hour, in milliseconds.
pub const HOUR_MS: i64 = 60 * MINUTE_MS;
/// A day, in milliseconds.
pub const DAY_MS: i64 = 24 * HOUR_MS;

/// Nanoseconds since the Unix epoch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct TimestampNs(pub i64);

/// Milliseconds since the Unix epoch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct TimestampMs(pub i64);

impl TimestampNs {
    /// Converts to milliseconds, rounding down.
    pub fn to_ms(self) -> TimestampMs {
        TimestampMs(self.0.div_euclid(1_000_000))
    }
}

impl TimestampMs {
    /// The first nanosecond of this millisecond. Saturates on overflow.
    pub fn to_ns(self) -> TimestampNs {
        TimestampNs(self.0.saturating_mul(1_000_000))
    }

    /// The last nanosecond of this millisecond. Saturates on overflow.
    pub fn last_ns_of_millisecond(self) -> TimestampNs {
        TimestampNs(self.to_ns().0.saturating_add(999_999))
    }
}

impl fmt::Display for TimestampMs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A range of milliseconds that includes both ends in full. Invariant: `start <= end`.
///
/// A profile is in the range if its millisecond is. A client that pushes at `now` and queries up to `now` therefore finds the profile,
/// whatever its nanosecond.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct TimeRange {
    start: TimestampMs,
    end: TimestampMs,
}

impl TimeRange {
    /// Creates a range. Fails if `start` is after `end`.
    pub fn new(start: TimestampMs, end: TimestampMs) -> Result<Self, TimeRangeError> {
        if start > end { Err(TimeRangeError { start, end }) } else { Ok(Self { start, end }) }
    }

    /// An open-ended range from `start` onwards.
    pub fn since(start: TimestampMs) -> Self {
        Self { start, end: TimestampMs(i64::MAX) }
    }

    /// The first millisecond of the range.
    pub fn start(self) -> TimestampMs {
        self.start
    }

    /// The last millisecond of the range.
    pub fn end(self) -> TimestampMs {
        self.end
    }

    /// First nanosecond of the range.
    pub fn start_ns(self) -> TimestampNs {
        self.start.to_ns()
    }

    /// Last nanosecond of the range.
    pub fn end_ns(self) -> TimestampNs {
        self.end.last_ns_of_millisecond()
    }

    /// Whether the range contains this instant.
    pub fn contains(self, at: TimestampNs) -> bool {
        self.start_ns() <= at && at <= self.end_ns()
    }

    /// Whether the range overlaps the inclusive span `[min, max]`.
    pub fn overlaps(self, min: TimestampNs, max: TimestampNs) -> bool {
        self.start_ns() <= max && min <= self.end_ns()
    }
}

/// The error for a time range that ends before it starts.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("query start time is after end time")]
pub struct TimeRangeError {
    /// The requested start of the time range, which is after `end`.
    pub start: TimestampMs,
    /// The requested end of the time range, which is before `start`.
    pub end: TimestampMs,
}

impl HasErrorCode for TimeRangeError {
    fn code(&self) -> ErrorCode {
        ErrorCode::InvalidArgument
    }
}

/// Formats a duration in the largest unit that fits into it at least twice, such as `36 hours` or `3 days`.
pub fn format_duration_in_words(ns: i64) -> String {
    let units = [("days", 86_400 * SECOND_NS), ("hours", 3600 * SECOND_NS), ("minutes", 60 * SECOND_NS)];
    let (name, unit) = units.into_iter().find(|(_, unit)| ns >= 2 * unit).unwrap_or(("seconds", SECOND_NS));
    format!("{:.0} {name}", ns as f64 / unit as f64)
}
