//! Splits a time range into requests that stay within the server's limits.

use flamelake_config::parse_duration;
use serde::Deserialize;

/// Maximum number of pieces. A query that needs more would take too long, and is probably a mistake.
const PIECES_MAX: i64 = 400;
/// How far the server's clock may be ahead of ours. The server measures the look-back with its own clock.
const SKEW_MS: i64 = 60_000;

/// The limits that a server reports at `/api/v1/tenant_limits`. Missing values mean no limit.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(default)]
pub struct Limits {
    max_query_length: String,
    max_query_lookback: String,
    retention_period: String,
}

fn ms(text: &str) -> Option<i64> {
    i64::try_from(parse_duration(text)?.as_millis()).ok().filter(|ms| *ms > 0)
}

/// One time series request, with a point at the start of the range and after each step up to its end. Each point covers the step before it.
/// The first point also includes the instant at which its step starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct PointsRequest {
    pub(super) range: [i64; 2],
    pub(super) step_ms: i64,
    /// Whether to drop the first point, because the previous request already covers it.
    pub(super) skips_first: bool,
}

impl Limits {
    /// The shorter of the look-back and the retention period, in the server's notation.
    pub fn lookback(&self) -> Option<&str> {
        let texts = [self.max_query_lookback.as_str(), self.retention_period.as_str()];
        texts.into_iter().filter_map(|text| ms(text).map(|ms| (ms, text))).min().map(|(_, text)| text)
    }

    /// Maximum length of a query's range, in milliseconds.
    pub fn length_ms(&self) -> i64 {
        ms(&self.max_query_length).unwrap_or(i64::MAX)
    }

    /// Removes the part of a range that is older than the look-back, because queries find nothing there.
    pub(super) fn within_lookback(&self, [start, end]: [i64; 2], now_ms: i64) -> [i64; 2] {
        let oldest = self.lookback().and_then(ms).map_or(start, |lookback| now_ms.saturating_sub(lookback) + SKEW_MS);
        [start.max(oldest).min(end), end]
    }

    /// Splits a range into pieces that cover each millisecond exactly once.
    pub(super) fn pieces(&self, [start, end]: [i64; 2]) -> Result<Vec<[i64; 2]>, String> {
        let length = self.length_ms();
        if end.saturating_sub(start) <= length {
            return Ok(vec![[start, end]]);
        }
        self.check(end - start)?;
        let starts = (0..).map(|number| start + number * length).take_while(|first| *first <= end);
        Ok(starts.map(|first| [first, end.min(first + length - 1)]).collect())
    }

    /// Plans time series requests whose steps cover each millisecond exactly once. The last step may be shorter.
    pub(super) fn steps(&self, [start, end]: [i64; 2], step_ms: i64) -> Result<Vec<PointsRequest>, String> {
        self.check(end.saturating_sub(start))?;
        let most = (self.length_ms() / step_ms).max(1);
        let (mut all, mut done) = (Vec::new(), start);
        while done < end {
            let (is_first, whole) = (done == start, (end - done) / step_ms);
            let count = whole.min(if is_first { most } else { most - 1 });
            let points = if count > 1 || (count == 1 && is_first) {
                let first = if is_first { done + step_ms } else { done };
                PointsRequest { range: [first, done + count * step_ms], step_ms, skips_first: !is_first }
            } else {
                let at = end.min(done + step_ms);
                // The first millisecond belongs to the previous step, so leave it out. A step cannot be shorter than one millisecond,
                // however.
                let step_ms = at - done - i64::from(!is_first);
                PointsRequest { range: [at, at], step_ms: step_ms.max(1), skips_first: false }
            };
            done = points.range[1];
            all.push(points);
        }
        Ok(all)
    }

    fn check(&self, range_ms: i64) -> Result<(), String> {
        if range_ms / self.length_ms() < PIECES_MAX {
            return Ok(());
        }
        Err(format!(
            "the range is more than {PIECES_MAX} times as long as the server allows for one query ({}): use a shorter range",
            self.max_query_length
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: i64 = 3_600_000;

    fn limits(length: &str, lookback: &str) -> Limits {
        let (max_query_length, max_query_lookback) = (length.to_owned(), lookback.to_owned());
        Limits { max_query_length, max_query_lookback, retention_period: "0".to_owned() }
    }

    #[test]
    fn pieces_hold_each_moment_once() {
        let of = |length| limits(length, "0").pieces([0, 5 * HOUR]).unwrap();
        assert_eq!(of("5h"), [[0, 5 * HOUR]]);
        assert_eq!(of("0"), [[0, 5 * HOUR]]);
        assert_eq!(of("2h"), [[0, 2 * HOUR - 1], [2 * HOUR, 4 * HOUR - 1], [4 * HOUR, 5 * HOUR]]);
        assert!(limits("1h", "0").pieces([0, 401 * HOUR]).unwrap_err().contains("(1h)"));
        assert_eq!(Limits::default().pieces([0, i64::MAX]).unwrap().len(), 1);
    }

    #[test]
    fn nothing_is_asked_before_the_look_back() {
        let of = |lookback, end| limits("1d", lookback).within_lookback([0, end], 5 * HOUR);
        assert_eq!(of("0", 5 * HOUR), [0, 5 * HOUR]);
        assert_eq!(of("1h", 5 * HOUR), [4 * HOUR + SKEW_MS, 5 * HOUR]);
        assert_eq!(of("1h", HOUR), [HOUR, HOUR]);
    }

    /// The timestamps that a request covers, by the rule of docs/compatibility/query.md.
    fn counted(points: &PointsRequest) -> Vec<i64> {
        let PointsRequest { range: [start, end], step_ms, skips_first } = *points;
        let counts = |moment: &i64| (start - step_ms..=end).contains(moment) && (!skips_first || *moment > start);
        (0..=100).filter(counts).collect()
    }

    #[test]
    fn steps_hold_each_moment_once() {
        for (length, step, requests) in [
            (0, 1, 1),
            (0, 10, 1),
            (0, 30, 2),
            (0, 100, 1),
            (0, 200, 1),
            (20, 7, 14),
            (20, 10, 9),
            (20, 20, 5),
            (30, 7, 6),
            (30, 40, 3),
        ] {
            let limits = Limits { max_query_length: format!("{length}ms"), ..Limits::default() };
            let found = limits.steps([0, 100], step).unwrap();
            let all: Vec<i64> = found.iter().flat_map(counted).collect();
            assert_eq!(all, (0..=100).collect::<Vec<_>>(), "{length} {step} {found:?}");
            assert_eq!(found.len(), requests, "{length} {step}");
            let too_long = |points: &PointsRequest| length > 0 && points.range[1] - points.range[0] > length;
            assert!(!found.iter().any(too_long), "{length} {step}");
        }
    }

    #[test]
    fn the_shorter_of_look_back_and_retention_holds() {
        let of = |lookback, retention: &str| {
            let limits = Limits { retention_period: retention.to_owned(), ..limits("1d", lookback) };
            limits.lookback().map(str::to_owned)
        };
        assert_eq!(of("7d", "30d").as_deref(), Some("7d"));
        assert_eq!(of("0", "12h").as_deref(), Some("12h"));
        assert_eq!(of("0", "0"), None);
    }
}
