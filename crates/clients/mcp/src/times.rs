//! Parses and formats times for assistants, always in UTC.

use flamelake_wire::moment::{RangeError, TimeZone, format_rfc_3339, parse_typed_range, parse_typed_time};

use crate::error::ToolError;
use crate::quote::quote;

/// Parses the start and end of a range into Unix milliseconds. Empty texts get their defaults.
pub(crate) fn range([from, until]: [&str; 2], default_from: &str, now_ms: i64) -> Result<[i64; 2], ToolError> {
    let from = if from.trim().is_empty() { default_from } else { from };
    let until = if until.trim().is_empty() { "now" } else { until };
    let range = parse_typed_range(from, until, now_ms, &TimeZone::UTC).map_err(|RangeError { end, cause }| {
        let (name, text) = end.name_and_text(from, until);
        ToolError(format!("{name} {} {cause}", quote(text)))
    })?;
    let start = range.from.unix_ms;
    let end = range.until.unix_ms;
    if start >= end {
        return Err(ToolError(format!("from ({}) must be before until ({})", show(start), show(end))));
    }
    Ok([start, end])
}

/// Parses the argument `name` into Unix milliseconds. Returns `None` if it is empty.
pub(crate) fn parse_optional(name: &str, text: &str, now_ms: i64) -> Result<Option<i64>, ToolError> {
    let parsed = (!text.trim().is_empty()).then(|| parse_typed_time(text, now_ms, &TimeZone::UTC)).transpose();
    parsed.map_err(|cause| ToolError(format!("{name} {} {cause}", quote(text))))
}

/// Formats a time in a form that the tools also accept: `2026-11-22T15:00:00Z`.
pub(crate) fn show(ms: i64) -> String {
    format_rfc_3339(ms)
}

/// Formats a range without repeating the date: `2026-11-22T15:00:00Z to 16:00:00Z`.
pub(crate) fn show_range([start, end]: [i64; 2]) -> String {
    let from = show(start);
    let until = show(end);
    let day = from.split('T').next().unwrap_or_default();
    let until = until.strip_prefix(day).map_or(until.as_str(), |clock| clock.trim_start_matches('T'));
    format!("{from} to {until}")
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: i64 = 3_600_000;
    /// 2026-11-22 15:00 UTC.
    const NOW: i64 = 1_795_359_600_000;

    #[test]
    fn times_are_read_as_assistants_write_them() {
        for (text, hours_ago) in [
            ("now", 0),
            ("now-1h", 1),
            ("now - 2h", 2),
            ("2h", 2),
            ("2h ago", 2),
            ("1795356000", 1),
            ("1795356000000", 1),
            ("2026-11-22T14:00:00Z", 1),
            ("2026-11-22T14:00:00.000+00:00", 1),
            ("2026-11-22T14:00", 1),
            ("2026-11-22 14:00:00", 1),
            ("2026-11-22", 15),
        ] {
            assert_eq!(parse_typed_time(text, NOW, &TimeZone::UTC).ok(), Some(NOW - hours_ago * HOUR), "{text}");
        }
        for text in ["", "soon", "2026-13-01", "99999999999999999999"] {
            assert_eq!(parse_typed_time(text, NOW, &TimeZone::UTC).ok(), None, "{text}");
        }
        assert_eq!(range(["", ""], "now-1h", NOW), Ok([NOW - HOUR, NOW]));
        assert!(range(["now", "now-1h"], "now-1h", NOW).unwrap_err().0.contains("before"));
        assert!(range(["09:00 CST", ""], "now-1h", NOW).unwrap_err().0.contains("09:00:00+08:00"));
        assert_eq!(show_range([NOW - HOUR, NOW]), "2026-11-22T14:00:00Z to 15:00:00Z");
        assert_eq!(show_range([NOW - 24 * HOUR, NOW]), "2026-11-21T15:00:00Z to 2026-11-22T15:00:00Z");
    }
}
