//! Parses points in time as people and programs write them: `now-1h`, `2h ago`, `yesterday`, `10:30`, `2026-11-22T15:00:00Z`, Unix seconds.
//!
//! This is the only grammar of times. HTTP requests, the command line and the MCP tools use it, and the web UI sends its texts to
//! `/api/v1/times`. A time can select profiles to delete, so a text with several readings is refused with all of them.

mod error;
mod number;
mod calendar;
mod calendar_time;
mod zone;
mod utc;

use flamelake_model::{DAY_MS, multiply_decimal_floor};
pub use jiff::tz::TimeZone;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use self::calendar_time::CalendarTime;
pub use self::error::{RangeEnd, RangeError, TimeError};
pub use self::utc::{format_rfc_3339, parse_rfc_3339, to_utc_date_time};
pub use self::zone::find_time_zone;

// Times and durations are nanoseconds in this module.
const MILLISECOND: i128 = 1_000_000;
const SECOND: i128 = 1_000 * MILLISECOND;
const MINUTE: i128 = 60 * SECOND;
const HOUR: i128 = 60 * MINUTE;
const DAY: i128 = 24 * HOUR;

/// The response of `/api/v1/times`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ParsedRange {
    /// The start of the range.
    pub from: ParsedTime,
    /// The end of the range.
    pub until: ParsedTime,
}

/// The time that a text means.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ParsedTime {
    /// The time in Unix milliseconds.
    pub unix_ms: i64,
    /// Whether the text states a distance from now, as `2h ago` does and `yesterday` does not.
    pub is_relative: bool,
}

/// Who wrote a text. A program means seconds after 1970 by `1030`, and a person means a time of day.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Author {
    Program,
    Person,
}

/// What a text says, before the current time and a time zone are applied.
#[derive(Clone, Debug)]
enum Expression {
    FromNow(i128),
    Unix(i128),
    Calendar(CalendarTime),
}

/// Parses a time that a program has sent into Unix milliseconds. Texts without a time zone are read as UTC.
pub fn parse_time_to_unix_ms(text: &str, now_ms: i64) -> Result<i64, TimeError> {
    let now = to_nanoseconds(now_ms);
    Expression::parse(text, now, Author::Program)?.resolve(now, &TimeZone::UTC).map(to_milliseconds)
}

/// Like [`parse_time_to_unix_ms`], in Unix nanoseconds.
pub fn parse_time_to_unix_ns(text: &str, now_ns: i64) -> Result<i64, TimeError> {
    let now = i128::from(now_ns);
    Expression::parse(text, now, Author::Program)?.resolve(now, &TimeZone::UTC).map(saturate)
}

/// Parses a time that a person has typed into Unix milliseconds. `zone` is that person's time zone.
pub fn parse_typed_time(text: &str, now_ms: i64, zone: &TimeZone) -> Result<i64, TimeError> {
    let now = to_nanoseconds(now_ms);
    Expression::parse(text, now, Author::Person)?.resolve(now, zone).map(to_milliseconds)
}

/// Parses both ends of a range that a person has typed. It does not check that the start is before the end.
///
/// People write a day or a zone once for both ends, as in `10:05` until `10:20 UTC`. If that would change an end, the range is refused.
pub fn parse_typed_range(from: &str, until: &str, now_ms: i64, zone: &TimeZone) -> Result<ParsedRange, RangeError> {
    let now = to_nanoseconds(now_ms);
    let parse = |text: &str| -> Result<(Expression, ParsedTime), TimeError> {
        let expression = Expression::parse(text, now, Author::Person)?;
        let unix_ms = to_milliseconds(expression.resolve(now, zone)?);
        let is_relative = matches!(expression, Expression::FromNow(_));
        Ok((expression, ParsedTime { unix_ms, is_relative }))
    };
    let (start, from) = parse(from).map_err(|cause| RangeEnd::From.blame(cause))?;
    let (end, until) = parse(until).map_err(|cause| RangeEnd::Until.blame(cause))?;
    if let (Expression::Calendar(start), Expression::Calendar(end)) = (&start, &end) {
        start.check_zone_against(end, now, zone).map_err(|cause| RangeEnd::From.blame(cause))?;
        end.check_zone_against(start, now, zone).map_err(|cause| RangeEnd::Until.blame(cause))?;
        end.check_day_against(start, now, zone).map_err(|cause| RangeEnd::Until.blame(cause))?;
    }
    Ok(ParsedRange { from, until })
}

/// Parses a duration such as `2h`, `1h30m` or `2 hours ago` into milliseconds.
pub fn parse_duration_ms(text: &str) -> Option<i64> {
    parse_span(text).map(to_milliseconds)
}

/// Parses how long something is to last from now on, such as a dismissal, into milliseconds. Returns the advice for the user if the text is
/// not such a duration, or has several readings.
pub fn parse_future_duration_ms(text: &str) -> Result<i64, &'static str> {
    let mut units = text.split(|char: char| !char.is_alphabetic());
    if units.any(|unit| unit == "M") {
        return Err("M can mean minutes or months: write m for minutes, or mo for months");
    }
    let length_ms = parse_duration_ms(text).filter(|length_ms| *length_ms > 0 && !text.contains("ago"));
    length_ms.ok_or("write a time such as 30m, 2h or 7d")
}

/// Goes back by `span_ms`. A span of whole days keeps the time of day in `zone`, even across a daylight saving change.
pub fn go_back(unix_ms: i64, span_ms: i64, zone: &TimeZone) -> i64 {
    let go_back_in_calendar = || {
        let days = jiff::Span::new().try_days(span_ms / DAY_MS).ok()?;
        let time = jiff::Timestamp::from_millisecond(unix_ms).ok()?.to_zoned_datetime(zone.clone());
        Some(time.checked_sub(days).ok()?.timestamp().as_millisecond())
    };
    let in_calendar = if span_ms % DAY_MS == 0 { go_back_in_calendar() } else { None };
    in_calendar.unwrap_or_else(|| unix_ms.saturating_sub(span_ms))
}

impl Expression {
    fn parse(text: &str, now: i128, author: Author) -> Result<Self, TimeError> {
        let text = text.trim();
        if let Some(number) = number::parse(text, now, author) {
            return number;
        }
        if let Some(distance) = parse_distance_from_now(text) {
            return Ok(Self::FromNow(distance));
        }
        calendar::parse(text, author).map(Self::Calendar)
    }

    /// Returns Unix nanoseconds. `zone` applies if the text names none.
    fn resolve(&self, now: i128, zone: &TimeZone) -> Result<i128, TimeError> {
        match self {
            Self::FromNow(distance) => Ok(now + distance),
            Self::Unix(time) => Ok(*time),
            Self::Calendar(time) => Ok(time.resolve(now, zone)?.unix),
        }
    }
}

fn to_nanoseconds(ms: i64) -> i128 {
    i128::from(ms) * MILLISECOND
}

fn to_milliseconds(ns: i128) -> i64 {
    saturate(ns.div_euclid(MILLISECOND))
}

fn saturate(number: i128) -> i64 {
    number.clamp(i64::MIN.into(), i64::MAX.into()) as i64
}

fn is_digits(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Parses `now`, `now-1h30m`, `now+5m`, `-1d` or `2h ago`. After `now`, a space counts as `+`, because URL decoding often turns `+` into a
/// space.
fn parse_distance_from_now(text: &str) -> Option<i128> {
    let is_now = text.get(..3).is_some_and(|word| word.eq_ignore_ascii_case("now"));
    let distance = if is_now { text[3..].trim_start() } else { text };
    if is_now && distance.is_empty() {
        return Some(0);
    }
    match distance.strip_prefix('-') {
        Some(earlier) => Some(-parse_span(earlier)?),
        None if is_now || distance.starts_with('+') => parse_span(distance.trim_start_matches('+')),
        None => Some(-parse_span(distance)?),
    }
}

/// Parses a duration: `2h`, `2h ago`, `2 hours ago`, `1h 30m` or `1.5d`.
fn parse_span(text: &str) -> Option<i128> {
    let mut rest = text.trim().strip_suffix("ago").unwrap_or(text).trim();
    let mut sum = None;
    let mut has_shorter_unit = false;
    while !rest.is_empty() {
        let (number, after) = rest.split_at(rest.find(|char: char| !char.is_ascii_digit() && char != '.')?);
        let after = after.trim_start();
        let (unit, after) = after.split_at(after.find(|char: char| !char.is_alphabetic()).unwrap_or(after.len()));
        // The writer of `1H30M` does not mean months.
        if unit == "M" && has_shorter_unit {
            return None;
        }
        let length_ns = unit_ns(unit)?;
        has_shorter_unit |= length_ns < unit_ns("M")?;
        sum = Some(sum.unwrap_or(0) + i128::from(multiply_decimal_floor(number, length_ns)?));
        rest = after.trim_start();
    }
    sum
}

fn unit_ns(unit: &str) -> Option<u64> {
    const SECOND: u64 = 1_000_000_000;
    const DAY: u64 = 86_400 * SECOND;
    // Other programs write `M` for months, whereas `m` means minutes. So check for `M` before converting the unit to lower case.
    if unit == "M" {
        return Some(30 * DAY);
    }
    Some(match unit.to_lowercase().as_str() {
        "ns" => 1,
        "us" | "µs" | "μs" => 1_000,
        "ms" => 1_000_000,
        "s" | "sec" | "secs" | "second" | "seconds" => SECOND,
        "m" | "min" | "mins" | "minute" | "minutes" => 60 * SECOND,
        "h" | "hr" | "hrs" | "hour" | "hours" => 3_600 * SECOND,
        "d" | "day" | "days" => DAY,
        "w" | "wk" | "wks" | "week" | "weeks" => 7 * DAY,
        "mo" | "mos" | "mon" | "month" | "months" => 30 * DAY,
        "y" | "yr" | "yrs" | "year" | "years" => 365 * DAY,
        _ => return None,
    })
}

#[cfg(test)]
mod tests;
