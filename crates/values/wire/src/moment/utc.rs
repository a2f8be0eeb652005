//! Converts between Unix milliseconds and the times that programs exchange.
//!
//! It uses the civil times of `jiff`, because its timestamps end a day before 9999-12-31, which clients write for "never".

use jiff::SignedDuration;
use jiff::civil::{DateTime, datetime};
use jiff::fmt::temporal::Pieces;

pub(super) const UNIX_EPOCH: DateTime = datetime(1970, 1, 1, 0, 0, 0, 0);

/// Returns the date and the time of day in UTC. Beyond the year 9999, it returns the start of 1970.
pub fn to_utc_date_time(unix_ms: i64) -> DateTime {
    UNIX_EPOCH.checked_add(SignedDuration::from_millis(unix_ms)).unwrap_or(UNIX_EPOCH)
}

/// Formats a time in whole seconds, as in `2026-11-22T15:00:00Z`.
pub fn format_rfc_3339(unix_ms: i64) -> String {
    format!("{:.0}Z", to_utc_date_time(unix_ms))
}

/// Parses a date with a time of day and a UTC offset into Unix milliseconds.
pub fn parse_rfc_3339(text: &str) -> Option<i64> {
    let text = shorten_fraction(text);
    let pieces = Pieces::parse(&text).ok()?;
    let wall_time = pieces.date().to_datetime(pieces.time()?);
    let offset = SignedDuration::from_secs(pieces.to_numeric_offset()?.seconds().into());
    let since_epoch = wall_time.duration_since(UNIX_EPOCH) - offset;
    since_epoch.as_nanos().div_euclid(super::MILLISECOND).try_into().ok()
}

/// RFC 3339 allows any number of decimal places, and `jiff` reads at most nine.
pub(super) fn shorten_fraction(text: &str) -> String {
    let Some((whole, rest)) = text.split_once('.') else { return text.to_owned() };
    let digits = rest.bytes().take_while(u8::is_ascii_digit).count();
    format!("{whole}.{}{}", &rest[..digits.min(9)], &rest[digits..])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_day_of_9999_is_a_time() {
        assert_eq!(parse_rfc_3339("9999-12-31T23:59:59.999Z"), Some(253_402_300_799_999));
        assert_eq!(format_rfc_3339(253_402_300_799_999), "9999-12-31T23:59:59Z");
    }

    #[test]
    fn a_time_needs_a_clock_and_an_offset() {
        assert_eq!(parse_rfc_3339("1970-01-01T01:00:01+01:00"), Some(1000));
        assert_eq!(parse_rfc_3339("1970-01-01T01:00:01"), None);
        assert_eq!(parse_rfc_3339("1970-01-01"), None);
    }
}
