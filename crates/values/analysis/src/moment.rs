//! Parses points in time as people and programs write them: `now-1h`, `2h ago`, `yesterday`, `10:30`, `2026-11-22T15:00:00Z`, Unix seconds.
//!
//! HTTP requests, the command line and the MCP tools all use this grammar. The web UI has the same one in `web/src/data/moment.ts`, and the
//! tests of both read the cases in `testdata/moments.json`.

mod words;

use chrono::{Datelike as _, NaiveDate, NaiveTime, Timelike as _};
use flamelake_model::multiply_decimal_floor;

const SECOND: i128 = 1_000_000_000;
const DAY: i128 = 86_400 * SECOND;
const DATES: [&str; 3] = ["%Y-%m-%d", "%Y/%m/%d", "%Y%m%d"];
const CLOCKS: [&str; 5] = ["%H:%M:%S%.f", "%H:%M", "%H.%M", "%H%M%S", "%H%M"];
/// The number of digits of a Unix time in nanoseconds. Longer numbers are rejected.
const DIGITS_MAX: usize = 19;

/// Examples of valid times, for error messages.
pub const TIME_EXAMPLES: &str = "now-1h, 2026-11-22T15:00:00Z or Unix seconds";

/// A time zone: maps Unix milliseconds to the zone's offset from UTC at that time, in milliseconds.
pub type UtcOffsetFn = fn(unix_ms: i64) -> i64;

/// Parses a time into Unix milliseconds, or returns `None` if it is invalid. `time_zone` is the time zone for texts that do not specify
/// one.
pub fn parse_time_to_unix_ms(text: &str, now_ms: i64, time_zone: UtcOffsetFn) -> Option<i64> {
    let now = i128::from(now_ms) * 1_000_000;
    parse(text.trim(), now, time_zone).map(|ns| saturate(ns.div_euclid(1_000_000)))
}

/// Like [`parse_time_to_unix_ms`], for a text that a person has typed. `0915` and `10.30` are then times of day, and not seconds after 1970.
pub fn parse_typed_time(text: &str, now_ms: i64, time_zone: UtcOffsetFn) -> Option<i64> {
    let text = text.trim();
    let is_digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    let clock = match text.split_once('.') {
        Some((hours, minutes)) => Some((hours, minutes)),
        None => text.len().checked_sub(2).and_then(|at| text.split_at_checked(at)),
    };
    match clock.filter(|(hours, minutes)| matches!(hours.len(), 1 | 2) && minutes.len() == 2) {
        Some((hours, minutes)) if is_digits(hours) && is_digits(minutes) => {
            parse_time_to_unix_ms(&format!("{hours}:{minutes}"), now_ms, time_zone)
        }
        _ => parse_time_to_unix_ms(text, now_ms, time_zone),
    }
}

/// Parses a time into Unix nanoseconds. Texts without a time zone are read as UTC.
pub fn parse_time_to_unix_ns(text: &str, now_ns: i64) -> Option<i64> {
    parse(text.trim(), now_ns.into(), |_| 0).map(saturate)
}

/// Parses a duration such as `2h`, `1h30m` or `2 hours ago` into milliseconds.
pub fn parse_duration_ms(text: &str) -> Option<i64> {
    parse_span(text).map(|ns| saturate(ns / 1_000_000))
}

fn saturate(number: i128) -> i64 {
    number.clamp(i64::MIN.into(), i64::MAX.into()) as i64
}

fn parse(text: &str, now: i128, time_zone: UtcOffsetFn) -> Option<i128> {
    parse_number(text, time_zone)
        .or_else(|| parse_relative(text, now))
        .or_else(|| Some(now - parse_span(text)?))
        .or_else(|| parse_date(text, time_zone))
        .or_else(|| words::parse(text, now, time_zone))
}

/// Converts Unix time to local wall-clock time, counted as if it were UTC.
fn to_wall_time(at: i128, time_zone: UtcOffsetFn) -> i128 {
    at + offset_at(at, time_zone)
}

/// Converts local wall-clock time back to Unix time.
fn from_wall_time(wall: i128, time_zone: UtcOffsetFn) -> i128 {
    // Look up the offset twice, because the first estimate can be on the wrong side of a daylight saving change.
    wall - offset_at(wall - offset_at(wall, time_zone), time_zone)
}

fn offset_at(at: i128, time_zone: UtcOffsetFn) -> i128 {
    i128::from(time_zone(saturate(at.div_euclid(1_000_000)))) * 1_000_000
}

/// Parses a point in time that is written as a number. Eight digits are a date, such as `20261122`. Other numbers are Unix times:
/// milliseconds with 13 digits, microseconds with 16, nanoseconds with 19, and otherwise seconds.
fn parse_number(text: &str, time_zone: UtcOffsetFn) -> Option<i128> {
    let text: String = text.chars().filter(|char| !matches!(char, ' ' | '_' | ',')).collect();
    let (whole, fraction) = text.split_once('.').unwrap_or((&text, ""));
    let is_number = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    if !(1..=DIGITS_MAX).contains(&whole.len()) || !is_number(whole) || !is_number(fraction) {
        return None;
    }
    if let Some(days) = (whole.len() == 8).then(|| parse_calendar_day(whole)).flatten() {
        return Some(from_wall_time(days, time_zone));
    }
    let unit = match whole.len() {
        13 => 1_000_000,
        16 => 1_000,
        19 => 1,
        _ => SECOND,
    };
    // Ignore digits beyond nanosecond precision.
    let fraction = &fraction[..fraction.len().min(9)];
    let part: i128 = fraction.parse().unwrap_or(0);
    Some(whole.parse::<i128>().ok()? * unit + part * unit / 10_i128.pow(fraction.len() as u32))
}

/// Parses `now`, `now-1h30m`, `now+5m` or `-1d`. A space counts as `+`, because URL decoding often turns `+` into a space.
fn parse_relative(text: &str, now: i128) -> Option<i128> {
    let is_now = text.get(..3).is_some_and(|word| word.eq_ignore_ascii_case("now"));
    let offset = if is_now { text[3..].trim_start() } else { text };
    if is_now && offset.is_empty() {
        return Some(now);
    }
    match offset.strip_prefix('-') {
        Some(earlier) => Some(now - parse_span(earlier)?),
        None if is_now || offset.starts_with('+') => Some(now + parse_span(offset.trim_start_matches('+'))?),
        None => None,
    }
}

/// Parses a duration: `2h`, `2h ago`, `2 hours ago`, `1h 30m` or `1.5d`.
fn parse_span(text: &str) -> Option<i128> {
    let mut rest = text.trim().strip_suffix("ago").unwrap_or(text).trim();
    let mut sum = None;
    while !rest.is_empty() {
        let (number, after) = rest.split_at(rest.find(|char: char| !char.is_ascii_digit() && char != '.')?);
        let after = after.trim_start();
        let (unit, after) = after.split_at(after.find(|char: char| !char.is_alphabetic()).unwrap_or(after.len()));
        sum = Some(sum.unwrap_or(0) + i128::from(multiply_decimal_floor(number, unit_ns(unit)?)?));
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

/// Parses a date with an optional time of day and UTC offset.
fn parse_date(text: &str, time_zone: UtcOffsetFn) -> Option<i128> {
    let (date, time) = text.split_once(['T', 't', ' ']).unwrap_or((text, ""));
    let days = parse_calendar_day(date)?;
    let (clock, offset) = split_offset(time.trim())?;
    let wall = days + if clock.is_empty() { 0 } else { parse_time_of_day(clock)? };
    Some(offset.map_or_else(|| from_wall_time(wall, time_zone), |offset| wall - offset))
}

/// Parses a date into nanoseconds since 1970.
fn parse_calendar_day(text: &str) -> Option<i128> {
    let date = DATES.iter().find_map(|format| NaiveDate::parse_from_str(text, format).ok())?;
    let days = date.signed_duration_since(NaiveDate::default()).num_days();
    (1970..=9999).contains(&date.year()).then(|| i128::from(days) * DAY)
}

/// Parses `9:30` or `10:30:15.5` into nanoseconds since midnight.
fn parse_time_of_day(text: &str) -> Option<i128> {
    let time = CLOCKS.iter().find_map(|format| NaiveTime::parse_from_str(text.trim(), format).ok())?;
    Some(i128::from(time.num_seconds_from_midnight()) * SECOND + i128::from(time.nanosecond()))
}

/// Splits a time of day from its optional UTC offset: `Z`, `UTC`, `+01:00`, `-0800` or `+1`.
fn split_offset(time: &str) -> Option<(&str, Option<i128>)> {
    if let Some(clock) = ["Z", "z", "UTC", "GMT"].iter().find_map(|utc| time.strip_suffix(utc)) {
        return Some((clock.trim_end(), Some(0)));
    }
    // URL decoding often turns `+` into a space.
    let Some(at) = time.rfind(['+', '-', ' ']) else { return Some((time, None)) };
    let (clock, offset) = time.split_at(at);
    let digits = offset[1..].replace(':', "");
    if !(1..=4).contains(&digits.len()) {
        return None;
    }
    let number: i128 = digits.bytes().all(|byte| byte.is_ascii_digit()).then(|| digits.parse().ok())??;
    let minutes = if digits.len() > 2 { number / 100 * 60 + number % 100 } else { number * 60 };
    let sign = if offset.starts_with('-') { -1 } else { 1 };
    Some((clock.trim_end(), Some(sign * minutes * 60 * SECOND)))
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: i64 = 3_600_000;
    /// 2026-11-22 15:00 UTC.
    const NOW: i64 = 1_795_359_600_000;

    /// Checks one group of the cases that the web UI shares.
    fn check_cases(group: &str, ahead: UtcOffsetFn) {
        let file: serde_json::Value = serde_json::from_str(include_str!("../testdata/moments.json")).unwrap();
        assert_eq!(file["now_ms"].as_i64(), Some(NOW));
        let cases = file[group].as_array().unwrap();
        assert!(!cases.is_empty());
        for case in cases {
            let text = case["text"].as_str().unwrap();
            assert_eq!(parse_typed_time(text, NOW, ahead), case["ms"].as_i64(), "{text:?}");
        }
    }

    #[test]
    fn offsets_from_now() {
        check_cases("offsets", |_| 0);
    }

    #[test]
    fn numbers() {
        check_cases("numbers", |_| 0);
        assert_eq!(parse_time_to_unix_ms("999999999999999999", NOW, |_| 0), Some(i64::MAX));
        assert_eq!(parse_time_to_unix_ns("1795359540123456789", 0), Some(1_795_359_540_123_456_789));
        assert_eq!(parse_time_to_unix_ns("1795359540.5", 0), Some(1_795_359_540_500_000_000));
    }

    #[test]
    fn dates_and_times_of_day() {
        check_cases("dates", |_| 0);
    }

    #[test]
    fn times_as_people_and_logs_write_them() {
        check_cases("words", |_| 0);
        assert_eq!(parse_time_to_unix_ms("1030", NOW, |_| 0), Some(1_030_000), "a program means seconds");
    }

    #[test]
    fn what_names_no_zone_is_local() {
        // The offset changes from two hours to one hour, as at the end of European summer time. `NOW` is 16:00 in that zone.
        check_cases("local", |ms| if ms < NOW - 10 * HOUR { 2 * HOUR } else { HOUR });
    }

    #[test]
    fn other_texts_are_no_times() {
        check_cases("invalid", |_| 0);
    }

    proptest::proptest! {
        #[test]
        fn any_text_is_read_or_refused(text in "(now|-|[0-9]{1,20}|[0-9:]{4,8}|[ +.TZ]|\\PC|[a-zA-Z]{1,3}){0,6}") {
            let _ = parse_time_to_unix_ns(&text, i64::MAX);
            let _ = parse_typed_time(&text, i64::MIN, |_| HOUR);
        }
    }
}
