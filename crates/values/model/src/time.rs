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

/// A range of whole Unix milliseconds. It is empty if `until_ms` is not after `from_ms`.
///
/// The API names a range by its first and its last millisecond, and [`new`](Self::new) accepts only such a range. A profile is in the range
/// if its millisecond is. A client that pushes at `now` and queries up to `now` therefore finds the profile, whatever its nanosecond.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct TimeRange {
    /// The inclusive start.
    pub from_ms: i64,
    /// The exclusive end. `i64::MAX` means that the range has no end.
    pub until_ms: i64,
}

impl TimeRange {
    /// Creates a range that includes both `start` and `end`. Fails if `start` is after `end`.
    pub fn new(start: TimestampMs, end: TimestampMs) -> Result<Self, TimeRangeError> {
        if start > end {
            Err(TimeRangeError { start, end })
        } else {
            Ok(Self::half_open(start.0, end.0.saturating_add(1)))
        }
    }

    /// Creates a range that includes `from_ms` and excludes `until_ms`.
    pub fn half_open(from_ms: i64, until_ms: i64) -> Self {
        Self { from_ms, until_ms }
    }

    /// An open-ended range from `start` onwards.
    pub fn since(start: TimestampMs) -> Self {
        Self::half_open(start.0, i64::MAX)
    }

    /// The shortest range that contains the instants from `min` to `max`.
    pub fn covering(min: TimestampNs, max: TimestampNs) -> Self {
        Self::half_open(min.to_ms().0, max.to_ms().0 + 1)
    }

    /// The shortest range that contains both. `None` stands for no time.
    pub fn covering_both(left: Option<Self>, right: Option<Self>) -> Option<Self> {
        left.into_iter().chain(right).reduce(Self::join)
    }

    /// The first millisecond of the range.
    pub fn start(self) -> TimestampMs {
        TimestampMs(self.from_ms)
    }

    /// The last millisecond of the range.
    pub fn end(self) -> TimestampMs {
        TimestampMs(if self.until_ms == i64::MAX { i64::MAX } else { self.until_ms.saturating_sub(1) })
    }

    /// First nanosecond of the range.
    pub fn start_ns(self) -> TimestampNs {
        self.start().to_ns()
    }

    /// Last nanosecond of the range.
    pub fn end_ns(self) -> TimestampNs {
        self.end().last_ns_of_millisecond()
    }

    /// Whether the range contains this instant.
    pub fn contains(self, at: TimestampNs) -> bool {
        self.start_ns() <= at && at <= self.end_ns()
    }

    /// Whether the range overlaps the inclusive span `[min, max]`.
    pub fn overlaps(self, min: TimestampNs, max: TimestampNs) -> bool {
        self.start_ns() <= max && min <= self.end_ns()
    }

    /// The length of the range, or 0 if it ends before it starts.
    pub fn length_ms(self) -> i64 {
        self.until_ms.saturating_sub(self.from_ms).max(0)
    }

    /// Returns the intersection of this range and `other`.
    #[must_use]
    pub fn intersection(self, other: Self) -> Self {
        Self::half_open(self.from_ms.max(other.from_ms), self.until_ms.min(other.until_ms))
    }

    /// Returns the last `length_ms` milliseconds of the range. A shorter range is returned unchanged.
    #[must_use]
    pub fn truncate_to_last_ms(self, length_ms: i64) -> Self {
        Self::half_open(self.from_ms.max(self.until_ms - length_ms), self.until_ms)
    }

    /// Returns the shortest range that contains both this range and `other`.
    #[must_use]
    pub fn join(self, other: Self) -> Self {
        Self::half_open(self.from_ms.min(other.from_ms), self.until_ms.max(other.until_ms))
    }

    /// Whether the two ranges share any time.
    pub fn intersects(self, other: Self) -> bool {
        self.intersection(other).length_ms() > 0
    }

    /// Returns the range moved by `by_ms`, to the past if that is negative.
    #[must_use]
    pub fn shifted(self, by_ms: i64) -> Self {
        Self::half_open(self.from_ms + by_ms, self.until_ms + by_ms)
    }

    /// Whether the range contains this millisecond.
    pub fn contains_ms(self, at_ms: i64) -> bool {
        (self.from_ms..self.until_ms).contains(&at_ms)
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
