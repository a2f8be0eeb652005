//! Describes which rows of the write-ahead logs a block holds, as ranges of log segments and ranges of time
//! (docs/design/shards.md#rows-belong-to-their-own-time).

use std::ops::Deref;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

/// The times from `first_ns` to `last_ns`, both inclusive, in Unix nanoseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RowTimeBounds {
    /// The earliest time.
    pub first_ns: i64,
    /// The latest time.
    pub last_ns: i64,
}

impl Default for RowTimeBounds {
    fn default() -> Self {
        Self::UNBOUNDED
    }
}

impl RowTimeBounds {
    /// The unbounded period, which contains every timestamp.
    pub const UNBOUNDED: Self = Self { first_ns: i64::MIN, last_ns: i64::MAX };

    /// Splits the whole timeline into consecutive periods. Each timestamp in `period_starts_ns`, which must be ascending, begins a
    /// new period.
    pub fn split_timeline_at(period_starts_ns: &[i64]) -> Vec<Self> {
        let lasts = period_starts_ns.iter().map(|cut| cut.saturating_sub(1)).chain([i64::MAX]);
        [i64::MIN]
            .iter()
            .chain(period_starts_ns)
            .zip(lasts)
            .map(|(&first_ns, last_ns)| Self { first_ns, last_ns })
            .collect()
    }

    /// Whether the period is unbounded, and so contains every timestamp.
    pub fn is_unbounded(&self) -> bool {
        *self == Self::UNBOUNDED
    }

    /// Returns the overlap of two periods, or `None` if they do not overlap.
    pub fn intersect(self, other: Self) -> Option<Self> {
        let first_ns = self.first_ns.max(other.first_ns);
        let last_ns = self.last_ns.min(other.last_ns);
        (first_ns <= last_ns).then_some(Self { first_ns, last_ns })
    }
}

/// The part of an ingester's write-ahead log that a block covers: the rows of the segments `from < seq <= to` whose
/// time is in `period`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct WriteAheadLogRange {
    /// Name of the log: `<ingester>/<epoch>`.
    pub log: String,
    /// The exclusive start of the range, as the number of a log segment. If it is 4, the range begins with segment 5.
    pub from: u64,
    /// Number of the last segment in the range.
    pub to: u64,
    /// The range includes only rows with a timestamp in this period. In blocks before version 3, the period is always
    /// unbounded.
    #[serde(default, skip_serializing_if = "RowTimeBounds::is_unbounded")]
    pub period: RowTimeBounds,
}

impl WriteAheadLogRange {
    /// Creates a range with all rows of the segments `start_segment_exclusive < seq <= end_segment_inclusive`, regardless of their
    /// timestamps.
    pub fn new(log_name: impl Into<String>, start_segment_exclusive: u64, end_segment_inclusive: u64) -> Self {
        Self {
            log: log_name.into(),
            from: start_segment_exclusive,
            to: end_segment_inclusive,
            period: RowTimeBounds::UNBOUNDED,
        }
    }

    /// Whether the two ranges have rows in common.
    pub fn overlaps(&self, other: &Self) -> bool {
        self.log == other.log
            && self.from < other.to
            && other.from < self.to
            && self.period.intersect(other.period).is_some()
    }

    /// Returns the part of the range that is in `period`.
    pub fn restrict_to_period(&self, period: RowTimeBounds) -> Option<Self> {
        Some(Self { period: self.period.intersect(period)?, ..self.clone() })
    }

    /// Returns the parts of the range that are outside `excluded`.
    pub fn subtract_range(self, excluded: &Self) -> Vec<Self> {
        if !self.overlaps(excluded) {
            return vec![self];
        }
        // Think of a range as a rectangle, with log segments on one axis and time on the other. Removing `excluded` leaves up to four
        // parts. Two are the segments before and after it. The other two are the times before and after it, within the shared segments.
        let common = Self { from: excluded.from.max(self.from), to: excluded.to.min(self.to), ..self.clone() };
        let earlier = excluded
            .period
            .first_ns
            .checked_sub(1)
            .map(|last_ns| RowTimeBounds { last_ns, ..RowTimeBounds::UNBOUNDED });
        let later = excluded
            .period
            .last_ns
            .checked_add(1)
            .map(|first_ns| RowTimeBounds { first_ns, ..RowTimeBounds::UNBOUNDED });
        let other_times = earlier.into_iter().chain(later).filter_map(|period| common.restrict_to_period(period));
        let other_segments = [Self { to: common.from, ..self.clone() }, Self { from: common.to, ..self }];
        other_segments.into_iter().filter(|rest| rest.from < rest.to).chain(other_times).collect()
    }

    /// Merges adjacent or overlapping ranges. It first merges ranges with the same log segments whose time periods touch. It then merges
    /// ranges with the same time period whose segments touch.
    pub fn merge_adjacent_or_overlapping(mut ranges: Vec<Self>) -> Vec<Self> {
        ranges.sort_by(|a, b| (&a.log, a.from, a.to, a.period).cmp(&(&b.log, b.from, b.to, b.period)));
        ranges.dedup_by(|next, last| {
            let touches = (&last.log, last.from, last.to) == (&next.log, next.from, next.to)
                && next.period.first_ns <= last.period.last_ns.saturating_add(1);
            if touches {
                last.period.last_ns = last.period.last_ns.max(next.period.last_ns);
            }
            touches
        });
        ranges.sort_by(|a, b| (&a.log, a.period, a.from).cmp(&(&b.log, b.period, b.from)));
        ranges.dedup_by(|next, last| {
            let touches = (&last.log, last.period) == (&next.log, next.period) && next.from <= last.to;
            if touches {
                last.to = last.to.max(next.to);
            }
            touches
        });
        ranges
    }
}

/// The ranges of write-ahead logs whose rows a block holds.
///
/// Clones share one allocation. That saves memory when the data of one time range is split by service into several blocks, because those
/// blocks all have the same log ranges.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct LogRanges(Arc<[WriteAheadLogRange]>);

impl From<Vec<WriteAheadLogRange>> for LogRanges {
    fn from(ranges: Vec<WriteAheadLogRange>) -> Self {
        Self(ranges.into())
    }
}

impl Deref for LogRanges {
    type Target = [WriteAheadLogRange];

    fn deref(&self) -> &[WriteAheadLogRange] {
        &self.0
    }
}

impl<'a> IntoIterator for &'a LogRanges {
    type Item = &'a WriteAheadLogRange;
    type IntoIter = std::slice::Iter<'a, WriteAheadLogRange>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.iter()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn touching_ranges_of_a_log_become_one() {
        let range = WriteAheadLogRange::new;
        let ranges = vec![range("b", 5, 9), range("a", 10, 20), range("a", 0, 4), range("a", 4, 7), range("b", 5, 9)];
        assert_eq!(
            WriteAheadLogRange::merge_adjacent_or_overlapping(ranges),
            [range("a", 0, 7), range("a", 10, 20), range("b", 5, 9)]
        );
    }

    #[test]
    fn a_hole_and_the_rest_hold_each_row_once() {
        let whole = WriteAheadLogRange::new("a", 0, 6);
        for period in RowTimeBounds::split_timeline_at(&[2, 4]) {
            let hole = WriteAheadLogRange { period, ..WriteAheadLogRange::new("a", 1, 3) };
            let parts = [whole.clone().subtract_range(&hole), vec![hole]].concat();
            for (seq, time) in (0..6).flat_map(|seq| (0..6).map(move |time| (seq, time))) {
                let row = WriteAheadLogRange {
                    period: RowTimeBounds { first_ns: time, last_ns: time },
                    ..WriteAheadLogRange::new("a", seq, seq + 1)
                };
                assert_eq!(parts.iter().filter(|part| part.overlaps(&row)).count(), 1, "{row:?}");
            }
            assert_eq!(WriteAheadLogRange::merge_adjacent_or_overlapping(parts), std::slice::from_ref(&whole));
        }
    }
}
