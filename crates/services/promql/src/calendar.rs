//! The date functions of PromQL, in UTC.

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::Offset;

/// Converts Unix seconds to a date. Returns `None` if the value is not finite or out of range.
pub(crate) fn date(seconds: f64) -> Option<DateTime> {
    if !seconds.is_finite() {
        return None;
    }
    Timestamp::from_second(seconds as i64).ok().map(|time| Offset::UTC.to_datetime(time))
}

pub(crate) fn minute(at: DateTime) -> i16 {
    at.minute().into()
}

pub(crate) fn hour(at: DateTime) -> i16 {
    at.hour().into()
}

/// Returns the day of the week, from 0 for Sunday to 6 for Saturday.
pub(crate) fn day_of_week(at: DateTime) -> i16 {
    at.weekday().to_sunday_zero_offset().into()
}

pub(crate) fn day_of_month(at: DateTime) -> i16 {
    at.day().into()
}

pub(crate) fn day_of_year(at: DateTime) -> i16 {
    at.day_of_year()
}

pub(crate) fn days_in_month(at: DateTime) -> i16 {
    at.days_in_month().into()
}

pub(crate) fn month(at: DateTime) -> i16 {
    at.month().into()
}

pub(crate) fn year(at: DateTime) -> i16 {
    at.year()
}
