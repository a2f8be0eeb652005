//! Validates the time range of a request, in the order of the table in docs/compatibility/query.md#time-ranges.

use std::fmt;
use std::time::Duration;

use flamelake_model::{StatusError, TimeRange, TimestampMs};

use crate::hourly_sums::HourlySums;
use crate::limits::QueryLimits;

/// The current time, read once for all checks of a request.
#[derive(Clone, Copy, Debug)]
pub struct Now(pub TimestampMs);

impl Now {
    /// Start and end of the hour before now, in milliseconds.
    pub(crate) fn last_hour(self) -> (i64, i64) {
        (self.0.0.saturating_sub(3_600_000), self.0.0)
    }

    /// Returns the range that is still within the retention. A retention of 0 keeps everything.
    pub fn retained_range(self, retention: Duration) -> TimeRange {
        TimeRange::since(if retention.is_zero() { TimestampMs(i64::MIN) } else { self.before(retention) })
    }

    /// Returns the time that is `ago` before now.
    pub fn before(self, ago: Duration) -> TimestampMs {
        TimestampMs(self.0.0.saturating_sub(i64::try_from(ago.as_millis()).unwrap_or(i64::MAX)))
    }
}

pub(crate) fn parse(start: TimestampMs, end: TimestampMs) -> Result<TimeRange, StatusError> {
    if start.0 == 0 || end.0 == 0 {
        return Err(StatusError::invalid_argument(
            "missing time range in the query: give both a start and an end time, neither of which may be 0",
        ));
    }
    TimeRange::new(start, end).map_err(|error| StatusError::from_error_with_code(&error))
}

/// Returns the time range to read. The start is moved forward to the look-back limit, which is the maximum age of readable data. Where old
/// profiles are stored as one sum per hour, the range is widened to whole hours.
///
/// Returns `None` if the whole range is older than the look-back limit.
pub(crate) fn fit(
    asked: TimeRange,
    now: Now,
    limits: &QueryLimits,
    sums: &HourlySums,
) -> Result<Option<TimeRange>, StatusError> {
    let Some(range) = clamp(asked, now, limits.lookback) else { return Ok(None) };
    check_length(range, limits.length)?;
    let (start, end) = sums.widen(range.start().0, range.end().0);
    // If the start was moved forward to the oldest readable time, do not round it down to a whole hour. That would reveal older data.
    let start = if range.start() == asked.start() { TimestampMs(start) } else { range.start() };
    Ok(TimeRange::new(start, TimestampMs(end)).ok())
}

fn clamp(range: TimeRange, now: Now, lookback: Duration) -> Option<TimeRange> {
    if lookback.is_zero() {
        return Some(range);
    }
    let oldest = now.before(lookback);
    TimeRange::new(range.start().max(oldest), range.end()).ok()
}

fn check_length(range: TimeRange, limit: Duration) -> Result<(), StatusError> {
    let length = Duration::from_millis(range.end().0.abs_diff(range.start().0));
    if limit.is_zero() || length <= limit {
        return Ok(());
    }
    Err(StatusError::invalid_argument(format!(
        "the query time range exceeds the limit (max_query_length, actual: {}, limit: {}): shorten the range",
        Hours(length),
        Hours(limit)
    )))
}

/// Displays a duration in the form `25h0m1s`.
struct Hours(Duration);

impl fmt::Display for Hours {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = self.0.as_secs();
        write!(f, "{}h{}m{}", seconds / 3600, seconds / 60 % 60, seconds % 60)?;
        match self.0.subsec_millis() {
            0 => f.write_str("s"),
            millis => write!(f, ".{millis:03}s"),
        }
    }
}
