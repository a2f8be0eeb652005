//! Parses and formats times for the command line.
//!
//! Times without a zone are read in the local time zone. Ranges are shown in that zone too, with its offset.

use std::sync::LazyLock;

use anyhow::bail;
use flamelake_runtime::clock::SystemClock;
use flamelake_wire::moment::{RangeError, TimeError, go_back, parse_typed_range, parse_typed_time};
use jiff::Timestamp;
use jiff::tz::TimeZone;

use crate::exit::ErrorWithExitCode;

static UTC: TimeZone = TimeZone::UTC;
static LOCAL: LazyLock<TimeZone> = LazyLock::new(TimeZone::system);

/// The time zone in which times are read and shown.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Zone(&'static TimeZone);

/// Parses a time in the local zone into Unix milliseconds.
pub fn parse_time_ms(text: &str, now_ms: i64) -> Result<i64, String> {
    Zone::local().parse(text, now_ms).map_err(|cause| format!("{text:?} {cause}"))
}

/// Parses the values of `--{prefix}from` and `--{prefix}until` into Unix milliseconds.
pub(crate) fn range(prefix: &str, from: &str, until: &str) -> anyhow::Result<[i64; 2]> {
    let now = SystemClock::shared().unix_nanos() / 1_000_000;
    let [start, end] = parse_ends(prefix, from, until, now)?;
    if start > end {
        bail!(ErrorWithExitCode::Usage(format!("--{prefix}from {from} is after --{prefix}until {until}")));
    }
    Ok([start, end])
}

/// Like [`range`], for a command whose range is open at an end without a flag.
pub(crate) fn open_range(from: Option<&str>, until: Option<&str>) -> anyhow::Result<[Option<i64>; 2]> {
    let now = SystemClock::shared().unix_nanos() / 1_000_000;
    Ok(match (from, until) {
        (Some(from), Some(until)) => range("", from, until)?.map(Some),
        (Some(from), None) => [Some(parse_ends("", from, "now", now)?[0]), None],
        (None, Some(until)) => [None, Some(parse_ends("", "now", until, now)?[1])],
        (None, None) => [None, None],
    })
}

fn parse_ends(prefix: &str, from: &str, until: &str, now_ms: i64) -> anyhow::Result<[i64; 2]> {
    let range = parse_typed_range(from, until, now_ms, &LOCAL).map_err(|RangeError { end, cause }| {
        let (flag, text) = end.name_and_text(from, until);
        ErrorWithExitCode::usage_error(format!("--{prefix}{flag}: {text:?} {cause}"))
    })?;
    Ok([range.from.unix_ms, range.until.unix_ms])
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
    pub(crate) const UTC: Self = Self(&UTC);

    /// The zone of the machine, or the one in `TZ`.
    pub(crate) fn local() -> Self {
        Self(&LOCAL)
    }

    pub(crate) fn parse(self, text: &str, now_ms: i64) -> Result<i64, TimeError> {
        parse_typed_time(text, now_ms, self.0)
    }

    /// Goes back by `span_ms`. A span of whole days keeps the local time of day, even across a daylight saving change.
    pub(crate) fn earlier(self, ms: i64, span_ms: i64) -> i64 {
        go_back(ms, span_ms, self.0)
    }

    /// Formats Unix milliseconds in this zone: `2026-11-22 15:00:00`.
    pub(crate) fn show(self, ms: i64) -> String {
        self.0.to_datetime(to_timestamp(ms)).strftime("%Y-%m-%d %H:%M:%S").to_string()
    }

    /// Formats Unix milliseconds without seconds, and with the zone: `2026-11-22 15:00 UTC`.
    pub(crate) fn show_minute(self, ms: i64) -> String {
        let shown = self.show(ms);
        format!("{} {}", shown.rsplit_once(':').map_or(shown.as_str(), |(minute, _)| minute), self.name(ms))
    }

    /// Formats the zone's offset at a given time: `UTC` or `+01:00`.
    pub(crate) fn name(self, ms: i64) -> String {
        let minutes = self.0.to_offset(to_timestamp(ms)).seconds() / 60;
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
        match [self.name(start), self.name(end)] {
            [first, last] if first == last => format!("{from} to {until} {last}"),
            [first, last] => format!("{from} {first} to {until} {last}"),
        }
    }
}

/// A time beyond the years -9999 to 9999 becomes the nearest one within them.
fn to_timestamp(ms: i64) -> Timestamp {
    Timestamp::from_millisecond(ms).unwrap_or(if ms < 0 { Timestamp::MIN } else { Timestamp::MAX })
}

#[cfg(test)]
mod tests {
    use flamelake_model::DAY_MS;

    use super::*;

    const HOUR: i64 = 3_600_000;
    /// 2026-11-22 15:00 UTC.
    const NOW: i64 = 1_795_359_600_000;
    /// The offset changes from two hours to one hour, ten hours before `NOW`.
    static CHANGING: LazyLock<TimeZone> = LazyLock::new(|| TimeZone::posix("CET-1CEST,M3.5.0,M11.4.0/7").unwrap());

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
        let changing = Zone(&CHANGING);
        // `NOW` is 16:00 in that zone.
        for (text, hours_ago) in [("15:00", 1), ("today", 17), ("yesterday", 41), ("2026-11-22 15:00", 1), ("now", 0)] {
            assert_eq!(changing.parse(text, NOW), Ok(NOW - hours_ago * HOUR), "{text}");
        }
        assert_eq!(changing.parse("2026-11-22T15:00Z", NOW), Ok(NOW));
        assert_eq!(changing.show_range([NOW - HOUR, NOW]), "2026-11-22 15:00:00 to 16:00:00 +01:00");
        assert_eq!(Zone::UTC.show_range([NOW - 24 * HOUR, NOW]), "2026-11-21 15:00:00 to 2026-11-22 15:00:00 UTC");
        assert_eq!(changing.earlier(NOW, DAY_MS), NOW - 25 * HOUR, "at 16:00 clocks were ahead by an hour more");
        let across = changing.show_range([NOW - 12 * HOUR, NOW]);
        assert_eq!(across, "2026-11-22 05:00:00 +02:00 to 16:00:00 +01:00");
        assert_eq!(changing.earlier(NOW, HOUR), NOW - HOUR);
    }

    proptest::proptest! {
        #[test]
        fn shown_times_read_the_same(seconds in 0_i64..200_000_000_000) {
            proptest::prop_assert_eq!(Zone::UTC.parse(&format_utc(seconds * 1000), 0), Ok(seconds * 1000));
        }
    }
}
