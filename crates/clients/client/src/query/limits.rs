//! Splits a time range into requests that stay within the server's limits.

use flamelake_config::parse_duration;
use flamelake_model::HOUR_MS;
use serde::Deserialize;

/// Maximum number of requests into which one range is split. A query that needs more would take too long, and is
/// probably a mistake.
const PIECES_MAX: i64 = 400;
/// Allowance for a server clock that is ahead of the client's. It is needed because the server uses its own clock to decide how far back a
/// query may reach.
const SKEW_MS: i64 = 60_000;

/// The limits that a server reports at `/api/v1/tenant_limits`. Missing values mean no limit.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(default)]
pub struct TimeRangeLimits {
    max_query_length: String,
    max_query_lookback: String,
    retention_period: String,
    hourly_retention_period: String,
}

fn ms(text: &str) -> Option<i64> {
    i64::try_from(parse_duration(text)?.as_millis()).ok().filter(|ms| *ms > 0)
}

impl TimeRangeLimits {
    /// Returns how far back in time queries can reach, as text such as `30d`, or `None` if there is no limit. This is the shorter of
    /// `max_query_lookback` and the retention period. If old profiles are kept longer as one sum per hour, that longer retention period is
    /// used.
    pub fn formatted_max_query_lookback(&self) -> Option<&str> {
        let has_sums = ms(&self.retention_period).is_some_and(|first| Some(first) < ms(&self.hourly_retention_period));
        let texts: [&str; 2] =
            [&self.max_query_lookback, if has_sums { &self.hourly_retention_period } else { &self.retention_period }];
        texts.into_iter().filter_map(|text| ms(text).map(|ms| (ms, text))).min().map(|(_, text)| text)
    }

    /// Maximum length of a query's range, in milliseconds.
    pub fn max_query_length_ms(&self) -> i64 {
        ms(&self.max_query_length).unwrap_or(i64::MAX)
    }

    /// Removes the part of a time range that is older than the server allows for queries. This is done only if the range needs several
    /// requests. For a single request, the server shortens the range itself.
    pub(super) fn within_lookback(&self, [start, end]: [i64; 2], now_ms: i64) -> [i64; 2] {
        let oldest = self
            .formatted_max_query_lookback()
            .and_then(ms)
            .map_or(start, |lookback| now_ms.saturating_sub(lookback) + SKEW_MS);
        let needs_pieces = end.saturating_sub(start) > self.max_query_length_ms();
        [if needs_pieces { start.max(oldest).min(end) } else { start }, end]
    }

    /// Splits a time range into consecutive pieces that each fit the server's maximum query length, without gaps or overlaps. Where
    /// possible, the pieces start at multiples of `step_ms`.
    pub(super) fn pieces(&self, [start, end]: [i64; 2], step_ms: i64) -> Result<Vec<[i64; 2]>, String> {
        let length = self.max_query_length_ms();
        if end.saturating_sub(start) <= length {
            return Ok(vec![[start, end]]);
        }
        self.check(end - start)?;
        // Split at whole hours if possible. Old profiles may be stored as one sum per hour, and two requests that overlap the same hour
        // would both count that sum.
        let is_hourly = length % HOUR_MS == 0 && HOUR_MS % step_ms.max(1) == 0;
        let step_ms = if is_hourly { HOUR_MS } else { step_ms };
        let mut pieces = Vec::new();
        let mut first = start;
        while first <= end {
            let latest = first + length;
            let next = Some(latest - latest.rem_euclid(step_ms.max(1))).filter(|next| *next > first).unwrap_or(latest);
            pieces.push([first, end.min(next - 1)]);
            first = next;
        }
        Ok(pieces)
    }

    fn check(&self, range_ms: i64) -> Result<(), String> {
        if range_ms / self.max_query_length_ms() < PIECES_MAX {
            return Ok(());
        }
        Err(format!(
            "the time range is too long: the server allows {} per query, and this command splits a range into at most {PIECES_MAX} queries. Use a shorter range",
            self.max_query_length
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: i64 = 3_600_000;

    fn limits(length: &str, lookback: &str) -> TimeRangeLimits {
        let max_query_length = length.to_owned();
        let max_query_lookback = lookback.to_owned();
        TimeRangeLimits {
            max_query_length,
            max_query_lookback,
            retention_period: "0".to_owned(),
            ..TimeRangeLimits::default()
        }
    }

    #[test]
    fn pieces_hold_each_moment_once() {
        let of = |length| limits(length, "0").pieces([0, 5 * HOUR], 1).unwrap();
        assert_eq!(of("5h"), [[0, 5 * HOUR]]);
        assert_eq!(of("0"), [[0, 5 * HOUR]]);
        assert_eq!(of("2h"), [[0, 2 * HOUR - 1], [2 * HOUR, 4 * HOUR - 1], [4 * HOUR, 5 * HOUR]]);
        assert!(limits("1h", "0").pieces([0, 401 * HOUR], 1).unwrap_err().contains("allows 1h per query"));
        assert_eq!(TimeRangeLimits::default().pieces([0, i64::MAX], 1).unwrap().len(), 1);
    }

    #[test]
    fn nothing_is_asked_before_the_look_back() {
        let of = |lookback, end| limits("10m", lookback).within_lookback([0, end], 5 * HOUR);
        assert_eq!(of("0", 5 * HOUR), [0, 5 * HOUR]);
        assert_eq!(of("1h", 5 * HOUR), [4 * HOUR + SKEW_MS, 5 * HOUR]);
        assert_eq!(of("1h", HOUR), [HOUR, HOUR]);
        assert_eq!(
            limits("0", "1h").within_lookback([0, 5 * HOUR], 5 * HOUR),
            [0, 5 * HOUR],
            "the server cuts a single request"
        );
    }

    #[test]
    fn steps_hold_each_moment_once() {
        for (length, step, requests) in
            [(0, 1, 1), (0, 30, 1), (0, 200, 1), (20, 7, 8), (20, 10, 6), (20, 20, 6), (30, 7, 4), (30, 40, 5)]
        {
            let limits = TimeRangeLimits { max_query_length: format!("{length}ms"), ..TimeRangeLimits::default() };
            let found = limits.pieces([0, 100], step).unwrap();
            let all: Vec<i64> = found.iter().flat_map(|[start, end]| *start..=*end).collect();
            assert_eq!(all, (0..=100).collect::<Vec<_>>(), "{length} {step} {found:?}");
            assert_eq!(found.len(), requests, "{length} {step}");
            assert!(length == 0 || found.iter().all(|[start, end]| end - start <= length), "{length} {step}");
            let splits_no_step = |[start, end]: &[i64; 2]| start % step == 0 || start / step == end / step;
            assert!(found.iter().all(splits_no_step), "{length} {step} {found:?}");
        }
    }

    #[test]
    fn the_shorter_of_look_back_and_retention_holds() {
        let of = |lookback, retention: &str| {
            let limits = TimeRangeLimits { retention_period: retention.to_owned(), ..limits("1d", lookback) };
            limits.formatted_max_query_lookback().map(str::to_owned)
        };
        assert_eq!(of("7d", "30d").as_deref(), Some("7d"));
        assert_eq!(of("0", "12h").as_deref(), Some("12h"));
        assert_eq!(of("0", "0"), None);
    }
}
