//! Parses a time that is written as a number: a Unix time, or a date or a time of day without separators.

use super::calendar::{parse_calendar_day, parse_time_of_day};
use super::calendar_time::{CalendarTime, Day};
use super::zone::{Instant, WrittenZone, format_clock, year_at};
use super::{Author, DAY, Expression, MILLISECOND, SECOND, TimeError, is_digits};

/// The number of digits of a Unix time in nanoseconds. Longer numbers are rejected.
const DIGITS_MAX: usize = 19;
/// A person who types a smaller number of seconds, which is a time before March 1973, has left out a unit or a separator. The exceptions
/// are 0 and 1, which mean "from the beginning".
const TYPED_SECONDS_MIN: i128 = 100_000_000;
/// The first year that a number is taken for.
const YEAR_MIN: i16 = 2000;

/// Parses a number, or returns `None` if the text is something else.
///
/// Eight digits are a date, such as `20261122`. Other numbers are Unix times: milliseconds with 13 digits, microseconds with 16,
/// nanoseconds with 19, and otherwise seconds.
pub(super) fn parse(text: &str, now: i128, author: Author) -> Option<Result<Expression, TimeError>> {
    let text: String = text.chars().filter(|char| !matches!(char, ' ' | '_' | ',')).collect();
    let (whole, fraction) = text.split_once('.').unwrap_or((&text, ""));
    if !(1..=DIGITS_MAX).contains(&whole.len()) || !is_digits(whole) || !is_digits(fraction) {
        return None;
    }
    if let Some(date) = (whole.len() == 8).then(|| parse_calendar_day(whole)).flatten() {
        return Some(Ok(in_calendar(Day::Date(date), None)));
    }
    let unit = match whole.len() {
        13 => MILLISECOND,
        16 => 1_000,
        19 => 1,
        _ => SECOND,
    };
    // Ignore digits beyond nanosecond precision.
    let fraction = &fraction[..fraction.len().min(9)];
    let part: i128 = fraction.parse().unwrap_or(0);
    let unix = whole.parse::<i128>().ok()? * unit + part * unit / 10_i128.pow(fraction.len() as u32);
    let may_be_something_else = author == Author::Person && unit == SECOND;
    Some(if may_be_something_else {
        read_typed_seconds(whole, fraction, unix, now)
    } else {
        Ok(Expression::Unix(unix))
    })
}

/// Decides what a person means by a number that a program would read as the Unix time `unix`.
fn read_typed_seconds(whole: &str, fraction: &str, unix: i128, now: i128) -> Result<Expression, TimeError> {
    let this_year = year_at(now)?;
    let is_year = |digits: &str| digits.parse().is_ok_and(|year: i16| (YEAR_MIN..=this_year + 1).contains(&year));
    let clock = match (whole.len(), fraction.len()) {
        (1 | 2, 2) => Some((whole, fraction)),
        (3 | 4, 0) => Some(whole.split_at(whole.len() - 2)),
        _ => None,
    };
    if let Some((hours, minutes)) = clock {
        let clock = parse_time_of_day(&format!("{hours}:{minutes}")).ok_or(TimeError::Invalid)?;
        if is_year(whole) {
            let readings = vec![format_clock(clock), format!("{whole}-01-01")];
            return Err(TimeError::Ambiguous { readings, advice: "write one of these" });
        }
        return Ok(in_calendar(Day::MostRecent, Some(clock)));
    }
    if unix > SECOND && unix < TYPED_SECONDS_MIN * SECOND {
        let readings = vec![Instant::in_utc(unix).to_string(), "a time without its unit or separators".to_owned()];
        return Err(TimeError::Ambiguous { readings, advice: "write it as in 30m, 10:30 or 2026-11-22" });
    }
    // As Unix seconds, `202611221500` is thousands of years ahead, and `2026112215` several years.
    let is_far_ahead = unix > now + 366 * DAY;
    match split_date_and_clock(whole).filter(|_| is_far_ahead && is_year(&whole[..4])) {
        Some((_, clock)) if whole.len() == 10 => {
            let as_date = format!("{}-{}-{} {}", &whole[..4], &whole[4..6], &whole[6..8], format_clock(clock));
            let readings = vec![as_date, Instant::in_utc(unix).to_string()];
            Err(TimeError::Ambiguous { readings, advice: "write one of these" })
        }
        Some((date, clock)) => Ok(in_calendar(Day::Date(date), Some(clock))),
        None => Ok(Expression::Unix(unix)),
    }
}

/// Parses a date that is followed by hours, by hours and minutes, or by hours, minutes and seconds.
fn split_date_and_clock(digits: &str) -> Option<(i128, i128)> {
    let (date, clock) = digits.split_at_checked(8).filter(|(_, clock)| matches!(clock.len(), 2 | 4 | 6))?;
    Some((parse_calendar_day(date)?, parse_time_of_day(&format!("{clock:0<6}"))?))
}

fn in_calendar(day: Day, clock: Option<i128>) -> Expression {
    Expression::Calendar(CalendarTime { day, clock, zone: WrittenZone::Absent })
}
