//! Parses and formats times for the command line.
//!
//! Times without a zone are read in the local time zone. Ranges are shown in that zone too, with its offset.

use anyhow::bail;
use chrono::{DateTime, TimeZone as _};
use flamelake_analysis::moment::{UtcOffsetFn, parse_typed_time};
use flamelake_model::DAY_MS;
use flamelake_runtime::clock::SystemClock;

use crate::exit::ErrorWithExitCode;

/// A time zone, as a function from Unix milliseconds to the offset from UTC.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Zone(UtcOffsetFn);

/// Parses a time in the local zone into Unix milliseconds.
pub fn parse_time_ms(text: &str, now_ms: i64) -> Result<i64, String> {
    Zone::local().parse(text, now_ms)
}

/// Parses the values of `--{prefix}from` and `--{prefix}until` into Unix milliseconds.
pub(crate) fn range(prefix: &str, from: &str, until: &str) -> anyhow::Result<[i64; 2]> {
    let now = SystemClock::shared().unix_nanos() / 1_000_000;
    let at = |flag: &str, text: &str| {
        parse_time_ms(text, now).map_err(|error| ErrorWithExitCode::usage_error(format!("--{prefix}{flag}: {error}")))
    };
    let start = at("from", from)?;
    let end = at("until", until)?;
    if start > end {
        bail!(ErrorWithExitCode::Usage(format!("--{prefix}from {from} is after --{prefix}until {until}")));
    }
    Ok([start, end])
}

/// Formats Unix milliseconds in UTC: `2026-11-22 15:00:00`.
pub fn format_utc(unix_ms: i64) -> String {
    Zone::UTC.show(unix_ms)
}

/// Formats a range in the local zone: `2026-11-22 15:00:00 to 16:00:00 UTC`.
pub(crate) fn show_range(range: [i64; 2]) -> String {
    Zone::local().show_range(range)
}

/// Parses a duration above zero, as the value of a flag.
pub(crate) fn duration(text: &str) -> Result<std::time::Duration, String> {
    flamelake_config::parse_duration(text)
        .filter(|duration| !duration.is_zero())
        .ok_or_else(|| "expected a duration such as 15s or 1m".to_owned())
}

impl Zone {
    pub(crate) const UTC: Self = Self(|_| 0);

    /// The zone of the machine, or the one in `TZ`.
    pub(crate) fn local() -> Self {
        Self(|ms| {
            let moment = chrono::Local.timestamp_millis_opt(ms).single();
            moment.map_or(0, |moment| i64::from(moment.offset().local_minus_utc()) * 1000)
        })
    }

    /// Adds the zone's UTC offset to a time in Unix milliseconds. Formatting the result as UTC then gives the local date and time.
    fn to_wall_time(self, ms: i64) -> i64 {
        ms.saturating_add((self.0)(ms))
    }

    /// Converts local wall-clock time back to Unix time.
    fn unix_time(self, wall: i64) -> i64 {
        // Look up the offset twice, because the first estimate can be on the wrong side of a daylight saving change.
        wall - (self.0)(wall - (self.0)(wall))
    }

    pub(crate) fn parse(self, text: &str, now_ms: i64) -> Result<i64, String> {
        parse_typed_time(text, now_ms, self.0).ok_or_else(|| {
            format!("{text:?} is not a time: write '2h ago', 10:30, yesterday, 2026-11-22T15:00:00Z or Unix seconds")
        })
    }

    /// Goes back by `span_ms`. A span of whole days keeps the local time of day, even across a daylight saving change.
    pub(crate) fn earlier(self, ms: i64, span_ms: i64) -> i64 {
        if span_ms % DAY_MS == 0 { self.unix_time(self.to_wall_time(ms) - span_ms) } else { ms.saturating_sub(span_ms) }
    }

    /// Formats Unix milliseconds in this zone: `2026-11-22 15:00:00`.
    pub(crate) fn show(self, ms: i64) -> String {
        let shown = DateTime::from_timestamp_millis(self.to_wall_time(ms)).unwrap_or_default();
        shown.format("%Y-%m-%d %H:%M:%S").to_string()
    }

    /// Formats Unix milliseconds without seconds, and with the zone: `2026-11-22 15:00 UTC`.
    pub(crate) fn show_minute(self, ms: i64) -> String {
        let shown = self.show(ms);
        format!("{} {}", shown.rsplit_once(':').map_or(shown.as_str(), |(minute, _)| minute), self.name(ms))
    }

    /// Formats the zone's offset at a given time: `UTC` or `+01:00`.
    pub(crate) fn name(self, ms: i64) -> String {
        let minutes = (self.0)(ms) / 60_000;
        let sign = if minutes < 0 { '-' } else { '+' };
        match minutes.abs() {
            0 => "UTC".to_owned(),
            minutes => format!("{sign}{:02}:{:02}", minutes / 60, minutes % 60),
        }
    }

    fn show_range(self, [start, end]: [i64; 2]) -> String {
        let from = self.show(start);
        let until = self.show(end);
        // If the range starts and ends on the same day, show the date only once.
        let (day, clock) = until.split_once(' ').unwrap_or_default();
        let until = if from.starts_with(day) { clock } else { &until };
        format!("{from} to {until} {}", self.name(end))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: i64 = 3_600_000;
    /// 2026-11-22 15:00 UTC.
    const NOW: i64 = 1_795_359_600_000;
    /// The offset changes from two hours to one hour, as at the end of European summer time.
    const CHANGING: Zone = Zone(|ms| if ms < NOW - 10 * HOUR { 2 * HOUR } else { HOUR });

    #[test]
    fn times_are_read() {
        let now = NOW;
        for (text, expected) in [
            ("now", now),
            ("now-1h", now - 3_600_000),
            ("now-1d12h", now - 129_600_000),
            ("now+5m", now + 300_000),
            ("1795359600", now),
            ("1795359600000", now),
            ("1795359600000000000", now),
            ("2026-11-22T15:00:00Z", now),
            ("2026-11-22 15:00", now),
            ("2026-11-22T16:00:00.5+01:00", now + 500),
            ("2026-11-22", now - 15 * 3_600_000),
            ("2024-02-29T00:00:00Z", 1_709_164_800_000),
        ] {
            assert_eq!(Zone::UTC.parse(text, now), Ok(expected), "{text}");
        }
        for bad in ["", "yesteryear", "now-", "now*2", "2026-13-01", "2026-1", "now-5", "25:00", "ago", "yesterday 9"] {
            assert!(Zone::UTC.parse(bad, now).is_err(), "{bad}");
        }
    }

    #[test]
    fn times_are_read_as_people_type_them() {
        for (text, hours_ago) in [
            ("2h", 2),
            ("2h ago", 2),
            ("2 hours ago", 2),
            ("90 min", 1),
            ("1 week ago", 168),
            ("today", 15),
            ("yesterday", 39),
            ("yesterday 14:00", 25),
            ("10:00", 5),
            ("15:00:00", 0),
            ("16:00", 23),
        ] {
            let half = if text == "90 min" { HOUR / 2 } else { 0 };
            assert_eq!(Zone::UTC.parse(text, NOW), Ok(NOW - hours_ago * HOUR - half), "{text}");
        }
    }

    #[test]
    fn what_names_no_zone_is_local() {
        // `NOW` is 16:00 in that zone.
        for (text, hours_ago) in [("15:00", 1), ("today", 17), ("yesterday", 41), ("2026-11-22 15:00", 1), ("now", 0)] {
            assert_eq!(CHANGING.parse(text, NOW), Ok(NOW - hours_ago * HOUR), "{text}");
        }
        assert_eq!(CHANGING.parse("2026-11-22T15:00Z", NOW), Ok(NOW));
        assert_eq!(CHANGING.show_range([NOW - HOUR, NOW]), "2026-11-22 15:00:00 to 16:00:00 +01:00");
        assert_eq!(Zone::UTC.show_range([NOW - 24 * HOUR, NOW]), "2026-11-21 15:00:00 to 2026-11-22 15:00:00 UTC");
        assert_eq!(CHANGING.earlier(NOW, DAY_MS), NOW - 25 * HOUR, "at 16:00 clocks were ahead by an hour more");
        assert_eq!(CHANGING.earlier(NOW, HOUR), NOW - HOUR);
    }

    proptest::proptest! {
        #[test]
        fn shown_times_read_the_same(seconds in 0_i64..200_000_000_000) {
            proptest::prop_assert_eq!(Zone::UTC.parse(&format_utc(seconds * 1000), 0), Ok(seconds * 1000));
        }
    }
}
