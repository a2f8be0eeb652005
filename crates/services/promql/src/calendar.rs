//! The date functions of PromQL, in UTC.

use chrono::{DateTime, Datelike as _, Timelike as _, Utc};

/// Converts Unix seconds to a date. Returns `None` if the value is not finite or out of range.
pub(crate) fn date(seconds: f64) -> Option<DateTime<Utc>> {
    if !seconds.is_finite() {
        return None;
    }
    DateTime::from_timestamp(seconds as i64, 0)
}

pub(crate) fn minute(at: &DateTime<Utc>) -> u32 {
    at.minute()
}

pub(crate) fn hour(at: &DateTime<Utc>) -> u32 {
    at.hour()
}

/// Returns the day of the week, from 0 for Sunday to 6 for Saturday.
pub(crate) fn day_of_week(at: &DateTime<Utc>) -> u32 {
    at.weekday().num_days_from_sunday()
}

pub(crate) fn day_of_month(at: &DateTime<Utc>) -> u32 {
    at.day()
}

pub(crate) fn day_of_year(at: &DateTime<Utc>) -> u32 {
    at.ordinal()
}

pub(crate) fn days_in_month(at: &DateTime<Utc>) -> u32 {
    u32::from(at.num_days_in_month())
}

pub(crate) fn month(at: &DateTime<Utc>) -> u32 {
    at.month()
}

/// Returns the year. Negative years are returned as 0.
pub(crate) fn year(at: &DateTime<Utc>) -> u32 {
    u32::try_from(at.year()).unwrap_or_default()
}
