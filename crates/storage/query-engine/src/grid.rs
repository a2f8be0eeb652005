//! Maps timestamps to the time buckets of a query, and back. As in all query ranges, times are compared in whole milliseconds.

use flamelake_model::rows::ProfileRow;
use flamelake_model::{TimeRange, TimestampMs, TimestampNs};

/// The time buckets of a query, each identified by its end time. For a range that starts at 10:00 with a step of one minute, they end at
/// 10:00, 10:01, and so on. The first bucket therefore covers the step before the range. The arithmetic uses 128-bit integers, because a
/// bucket can be years long.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TimeGrid {
    start_ms: i128,
    step_ms: i128,
    last: i128,
    /// The earliest and the latest millisecond that may fall into a bucket. Times outside these bounds are ignored.
    within_ms: (i64, i64),
}

impl TimeGrid {
    pub(crate) fn new(range: TimeRange, step_ms: i64) -> Self {
        let start_ms = i128::from(range.start().0);
        let step_ms = i128::from(step_ms.max(1));
        Self {
            start_ms,
            step_ms,
            last: (i128::from(range.end().0) - start_ms) / step_ms,
            within_ms: (i64::MIN, i64::MAX),
        }
    }

    /// Clips the buckets to `range`, so that times outside it belong to no bucket. With `None`, the grid is unchanged.
    pub(crate) fn clip_to(self, range: Option<TimeRange>) -> Self {
        range.map_or(self, |range| Self { within_ms: (range.start().0, range.end().0), ..self })
    }

    /// Returns the index of the bucket that contains a timestamp, or `None` if the timestamp is outside the grid.
    pub(crate) fn bucket(&self, time_ns: i64) -> Option<u64> {
        let time_ms = TimestampNs(time_ns).to_ms().0;
        let after_start = i128::from(time_ms) - self.start_ms;
        if after_start < -self.step_ms || time_ms < self.within_ms.0 || time_ms > self.within_ms.1 {
            return None;
        }
        // Round up, because a time belongs to the next bucket end at or after it. With a step of 10 ms, 1 to 10 ms after the start is
        // bucket 1.
        let bucket = if after_start <= 0 { 0 } else { (after_start - 1) / self.step_ms + 1 };
        if bucket <= self.last { u64::try_from(bucket).ok() } else { None }
    }

    /// Splits profiles into runs of consecutive profiles in the same bucket, and yields each run with its bucket. Profiles outside the grid
    /// are skipped.
    pub(crate) fn split_by_bucket(self, mut rest: &[ProfileRow]) -> impl Iterator<Item = (u64, &[ProfileRow])> {
        std::iter::from_fn(move || {
            let (at, bucket) = rest.iter().enumerate().find_map(|(at, row)| Some((at, self.bucket(row.time_ns)?)))?;
            let run;
            let (from, to) = self.bucket_bounds(bucket);
            (run, rest) = rest[at..]
                .split_at(1 + rest[at + 1..].iter().take_while(|row| (from.0..=to.0).contains(&row.time_ns)).count());
            Some((bucket, run))
        })
    }

    /// Returns the end of a bucket, which is the timestamp of its point in the result.
    pub(crate) fn timestamp(&self, bucket: u64) -> TimestampMs {
        TimestampMs(i64::try_from(self.start_ms + i128::from(bucket) * self.step_ms).unwrap_or(i64::MAX))
    }

    /// Returns the first and the last nanosecond of a bucket.
    pub(crate) fn bucket_bounds(&self, bucket: u64) -> (TimestampNs, TimestampNs) {
        let right = self.start_ms + i128::from(bucket) * self.step_ms;
        let left = right - self.step_ms + i128::from(bucket > 0);
        let left = saturated(left).max(self.within_ms.0);
        let right = saturated(right).min(self.within_ms.1);
        (TimestampMs(left).to_ns(), TimestampMs(right).last_ns_of_millisecond())
    }
}

fn saturated(wide: i128) -> i64 {
    wide.clamp(i64::MIN.into(), i64::MAX.into()) as i64
}

#[cfg(test)]
mod tests {
    use super::*;

    fn grid(start: i64, end: i64, step_ms: i64) -> TimeGrid {
        TimeGrid::new(TimeRange::new(TimestampMs(start), TimestampMs(end)).unwrap(), step_ms)
    }

    #[test]
    fn right_edges_belong_to_their_bucket() {
        let grid = grid(100, 135, 10);
        let ms = |ms: i64| grid.bucket(ms * 1_000_000).map(|bucket| grid.timestamp(bucket).0);
        assert_eq!(ms(89), None);
        assert_eq!(ms(90), Some(100), "the first bucket includes both its start and its end");
        assert_eq!(ms(100), Some(100));
        assert_eq!(ms(101), Some(110));
        assert_eq!(ms(110), Some(110));
        let ns = |ns: i64| grid.bucket(ns).map(|bucket| grid.timestamp(bucket).0);
        assert_eq!([ns(110_999_999), ns(111_000_000)], [Some(110), Some(120)], "whole milliseconds");
        assert_eq!([ns(100_700_000), ns(130_700_000)], [Some(100), Some(130)]);
        assert_eq!(ms(130), Some(130));
        assert_eq!(ms(131), None, "after the last point that is not after the end");
    }

    #[test]
    fn instants_of_a_bucket_lie_in_it() {
        let grid = grid(100, 135, 10);
        for bucket in 0..4 {
            let (first, last) = grid.bucket_bounds(bucket);
            assert_eq!([first, last].map(|at| grid.bucket(at.0)), [Some(bucket); 2]);
            assert_ne!(grid.bucket(first.0 - 1), Some(bucket));
            assert_ne!(grid.bucket(last.0 + 1), Some(bucket));
        }
    }

    #[test]
    fn the_outer_buckets_can_be_cut() {
        let grid = grid(109, 139, 10).clip_to(TimeRange::new(TimestampMs(103), TimestampMs(131)).ok());
        assert_eq!([102, 103, 131, 132].map(|ms| grid.bucket(ms * 1_000_000)), [None, Some(0), Some(3), None]);
        assert_eq!(
            (grid.bucket_bounds(0).0, grid.bucket_bounds(3).1),
            (TimestampNs(103_000_000), TimestampNs(131_999_999))
        );
    }

    #[test]
    fn steps_may_be_longer_than_time() {
        let grid = grid(100, 200, i64::MAX);
        assert_eq!(grid.bucket(100_000_000), Some(0));
        assert_eq!(grid.bucket(101_000_000), None);
        assert_eq!(grid.bucket_bounds(0), (TimestampNs(i64::MIN), TimestampNs(100_999_999)));
    }
}
