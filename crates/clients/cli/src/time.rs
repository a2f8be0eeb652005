//! Points in time as people type them, and ranges as they read them.
//!
//! What names no zone is meant in that of the machine, and ranges are told in it too, with its offset.

use anyhow::bail;
use chrono::{DateTime, TimeZone as _};
use flamelake_analysis::moment::{AheadOfUtc, moment_ms};
use flamelake_runtime::clock::SystemClock;

use crate::exit::Exit;

const DAY_MS: i64 = 86_400_000;

/// Milliseconds that clocks are ahead of UTC at a moment.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Zone(AheadOfUtc);

/// Unix milliseconds of `text`.
pub(crate) fn parse(text: &str, now_ms: i64) -> Result<i64, String> {
    Zone::local().parse(text, now_ms)
}

/// Two moments as the flags `--{prefix}from` and `--{prefix}until` have them, in milliseconds.
pub(crate) fn range(prefix: &str, from: &str, until: &str) -> anyhow::Result<[i64; 2]> {
    let now = SystemClock::shared().unix_nanos() / 1_000_000;
    let at =
        |flag: &str, text: &str| parse(text, now).map_err(|error| Exit::usage(format!("--{prefix}{flag}: {error}")));
    let (start, end) = (at("from", from)?, at("until", until)?);
    if start > end {
        bail!(Exit::Usage(format!("--{prefix}from {from} is after --{prefix}until {until}")));
    }
    Ok([start, end])
}

/// `2026-11-22 15:00:00` of Unix milliseconds, in UTC.
pub fn show(ms: i64) -> String {
    Zone::UTC.show(ms)
}

/// `2026-11-22 15:00:00 to 16:00:00 UTC`, or with another zone's offset.
pub(crate) fn show_range(range: [i64; 2]) -> String {
    Zone::local().show_range(range)
}

impl Zone {
    pub(crate) const UTC: Self = Self(|_| 0);

    /// Of the machine, or as `TZ` says.
    pub(crate) fn local() -> Self {
        Self(|ms| {
            let moment = chrono::Local.timestamp_millis_opt(ms).single();
            moment.map_or(0, |moment| i64::from(moment.offset().local_minus_utc()) * 1000)
        })
    }

    /// What clocks show, as if it were UTC.
    fn wall(self, ms: i64) -> i64 {
        ms.saturating_add((self.0)(ms))
    }

    /// The moment at which clocks show that.
    fn moment(self, wall: i64) -> i64 {
        // The offset at the moment itself, which differs from a first guess around a change of clocks.
        wall - (self.0)(wall - (self.0)(wall))
    }

    pub(crate) fn parse(self, text: &str, now_ms: i64) -> Result<i64, String> {
        moment_ms(text, now_ms, self.0).ok_or_else(|| {
            format!("{text:?} is not a time: write '2h ago', 10:30, yesterday, 2026-11-22T15:00:00Z or Unix seconds")
        })
    }

    /// The same time of day, so many milliseconds earlier: of days, even if clocks changed in between.
    pub(crate) fn earlier(self, ms: i64, span_ms: i64) -> i64 {
        if span_ms % DAY_MS == 0 { self.moment(self.wall(ms) - span_ms) } else { ms.saturating_sub(span_ms) }
    }

    /// `2026-11-22 15:00:00` of Unix milliseconds.
    pub(crate) fn show(self, ms: i64) -> String {
        let shown = DateTime::from_timestamp_millis(self.wall(ms)).unwrap_or_default();
        shown.format("%Y-%m-%d %H:%M:%S").to_string()
    }

    /// `UTC` or `+01:00`.
    pub(crate) fn name(self, ms: i64) -> String {
        let minutes = (self.0)(ms) / 60_000;
        let sign = if minutes < 0 { '-' } else { '+' };
        match minutes.abs() {
            0 => "UTC".to_owned(),
            minutes => format!("{sign}{:02}:{:02}", minutes / 60, minutes % 60),
        }
    }

    fn show_range(self, [start, end]: [i64; 2]) -> String {
        let (from, until) = (self.show(start), self.show(end));
        // A day is said once.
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
    /// Two hours ahead of UTC until then, one hour from then on, as in Europe.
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
        // 16:00 there.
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
            proptest::prop_assert_eq!(Zone::UTC.parse(&show(seconds * 1000), 0), Ok(seconds * 1000));
        }
    }
}
