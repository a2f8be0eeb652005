//! Splits a time range into the rollups (precomputed sums of samples) that cover it, and the remainder, which is read from single profiles.

use std::ops::Range;

use arrow_array::types::{Int64Type, UInt32Type, UInt64Type};
use flamelake_model::rows::ProfileRow;
use flamelake_model::{ProfileId, SECOND_NS, TimestampNs};

use super::ReadError;
use super::index::PartitionIndex;
use super::samples::{Piece, sorted_distinct};
use super::table_reader::Columns;
use crate::table::ROLLUP_STEPS_S;

/// Columns of `rollups` that [`Rollups::decode`] needs.
pub(super) const ROLLUP_COLUMNS: [&str; 5] = ["series", "step_s", "time_ns", "first_sample", "samples"];

/// The rollups of a partition. A rollup is the precomputed sum of one series' samples over a fixed time interval.
#[derive(Debug)]
pub(super) struct Rollups {
    /// The rollups, sorted by series, then by length (longest first), then by time.
    rows: Vec<Rollup>,
}

/// The sum of all profiles of one series in `[time_ns, end_ns]`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Rollup {
    series: u32,
    step_s: u32,
    pub(super) time_ns: i64,
    end_ns: i64,
    /// The row at which the summed samples of this time interval begin. Row 0 is the partition's first row in the table of summed samples.
    first: u32,
    count: u32,
}

impl Rollup {
    /// Returns the rollup's rows in `rollup_samples`, relative to the partition's first row.
    pub(super) fn samples(&self) -> Range<u64> {
        u64::from(self.first)..u64::from(self.first) + u64::from(self.count)
    }
}

/// A time range, split into the parts that rollups cover and the gaps between them.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct RollupCover {
    pub(super) rollups: Vec<Rollup>,
    /// The gaps (both ends inclusive), in order of time. They are read from single profiles.
    pub(super) rest: Vec<(i64, i64)>,
}

impl Rollups {
    /// Decodes and validates the rows of a table of rollups. `samples` is the partition's range of rows in the matching
    /// table of samples.
    pub(super) fn decode(columns: &Columns<'_>, samples: Range<u64>) -> Result<Self, ReadError> {
        let series = columns.numbers::<UInt32Type>("series")?;
        let steps = columns.numbers::<UInt32Type>("step_s")?;
        let times = columns.numbers::<Int64Type>("time_ns")?;
        let firsts = columns.numbers::<UInt64Type>("first_sample")?;
        let counts = columns.numbers::<UInt32Type>("samples")?;
        let mut rows = Vec::with_capacity(series.len());
        let mut next = samples.start;
        for at in 0..series.len() {
            let end = next.checked_add(counts[at].into()).filter(|end| firsts[at] == next && *end <= samples.end);
            let step =
                Some(steps[at]).filter(|step| ROLLUP_STEPS_S.contains(step)).map(|step| i64::from(step) * SECOND_NS);
            let end_ns = step.and_then(|step| times[at].checked_add(step - 1));
            let first =
                u32::try_from(next - samples.start).ok().filter(|first| first.checked_add(counts[at]).is_some());
            let (Some(end), Some(end_ns), Some(first)) = (end, end_ns, first) else {
                return Err(columns.damaged(format!("rollup {at} has an invalid range of samples or an invalid time")));
            };
            let series = series[at];
            let step_s = steps[at];
            let time_ns = times[at];
            rows.push(Rollup { series, step_s, time_ns, end_ns, first, count: counts[at] });
            next = end;
        }
        let key = |row: &Rollup| (row.series, std::cmp::Reverse(row.step_s), row.time_ns);
        if next != samples.end || !rows.is_sorted_by_key(key) {
            return Err(columns.damaged("the rollups are not sorted, or do not cover all rollup samples"));
        }
        Ok(Self { rows })
    }

    /// Returns the longest rollups that are completely within `[from, to]`, and the gaps between them.
    pub(super) fn cover(&self, series: u32, from: i64, to: i64) -> RollupCover {
        let mut cover = RollupCover { rollups: Vec::new(), rest: vec![(from, to)] };
        for step_s in ROLLUP_STEPS_S {
            let rows = self.of(series, step_s);
            for (from, to) in std::mem::take(&mut cover.rest) {
                fill(rows, from, to, &mut cover);
            }
        }
        cover
    }

    /// Lists the series that have rollups.
    pub(super) fn series(&self) -> impl Iterator<Item = u32> {
        let next = |last: &&Rollup| self.rows.get(self.rows.partition_point(|row| row.series <= last.series));
        std::iter::successors(self.rows.first(), next).map(|row| row.series)
    }

    fn of(&self, series: u32, step_s: u32) -> &[Rollup] {
        let key = (series, std::cmp::Reverse(step_s));
        let start = self.rows.partition_point(|row| (row.series, std::cmp::Reverse(row.step_s)) < key);
        let end = self.rows.partition_point(|row| (row.series, std::cmp::Reverse(row.step_s)) <= key);
        &self.rows[start..end]
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.rows.capacity() * size_of::<Rollup>()
    }
}

/// The rollups and single profiles from which a query for sums is answered.
pub(super) struct SumSources<'a> {
    /// The precomputed sums to read, each with the index of its series. They are in the order in which they are stored.
    pub(super) sums: Vec<(u32, Rollup)>,
    /// Single profiles, in order of their rows.
    pub(super) rest: Vec<Piece<'a>>,
}

impl<'a> SumSources<'a> {
    pub(super) fn new(
        index: PartitionIndex<'a>,
        rollups: &Rollups,
        series: &[u32],
        from: TimestampNs,
        to: TimestampNs,
    ) -> Self {
        let mut sums = Vec::new();
        let mut rest = Vec::new();
        for series in sorted_distinct(series) {
            let cover = rollups.cover(series, from.0, to.0);
            sums.extend(cover.rollups.into_iter().map(|rollup| (series, rollup)));
            let single =
                |(from, to)| Piece { series, profiles: index.profiles(series, TimestampNs(from), TimestampNs(to)) };
            rest.extend(cover.rest.into_iter().map(single).filter(|piece| !piece.profiles.is_empty()));
        }
        sums.sort_by_key(|(_, rollup): &(u32, Rollup)| (rollup.first, rollup.count));
        Self { sums, rest }
    }
}

/// Converts each rollup to a profile row whose timestamp is the start of the rollup's time interval.
pub(super) fn as_profiles(sums: &[(u32, Rollup)]) -> Vec<(u32, ProfileRow)> {
    let profile = |rollup: &Rollup| ProfileRow {
        time_ns: rollup.time_ns,
        id: ProfileId([0; 16]),
        duration_ns: 0,
        period: 0,
        received_bytes: 0,
        total: 0,
        samples_start: rollup.first,
        samples_end: rollup.first + rollup.count,
    };
    sums.iter().map(|(series, rollup)| (*series, profile(rollup))).collect()
}

/// Wraps each result of [`as_profiles`] in a [`Piece`], the unit in which profiles are read. Precomputed sums can then be read with the
/// same code as profiles.
pub(super) fn as_pieces(profiles: &[(u32, ProfileRow)]) -> Vec<Piece<'_>> {
    profiles.iter().map(|(series, row)| Piece { series: *series, profiles: std::slice::from_ref(row) }).collect()
}

/// Adds the precomputed sums in `rows` that lie completely within `[from, to]` to `cover`, and records the time ranges between them. All
/// `rows` must have the same interval length.
fn fill(rows: &[Rollup], from: i64, to: i64, cover: &mut RollupCover) {
    let mut next = Some(from);
    let inside = rows[rows.partition_point(|row| row.time_ns < from)..].iter().take_while(|row| row.end_ns <= to);
    for row in inside {
        let Some(at) = next else { break };
        // Rollups overlap only in damaged data. Skip the overlapping rollup, so that individual profiles are read
        // instead.
        if row.time_ns < at {
            continue;
        }
        if row.time_ns > at {
            cover.rest.push((at, row.time_ns - 1));
        }
        cover.rollups.push(*row);
        next = row.end_ns.checked_add(1);
    }
    if let Some(at) = next.filter(|at| *at <= to) {
        cover.rest.push((at, to));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: i64 = SECOND_NS;

    fn rollup(step_s: u32, start_s: i64) -> Rollup {
        let time_ns = start_s * SECOND;
        let end_ns = time_ns + i64::from(step_s) * SECOND - 1;
        Rollup { series: 1, step_s, time_ns, end_ns, first: 0, count: 1 }
    }

    /// Returns the start of each rollup and the half-open gaps, all in seconds.
    fn cover(from_s: i64, to_s: i64) -> (Vec<i64>, Vec<(i64, i64)>) {
        let mut rows: Vec<Rollup> = [3600, 7200].map(|start| rollup(3600, start)).into();
        rows.extend((0..12).chain(30..36).map(|at| rollup(300, at * 300)));
        rows.sort_by_key(|row| (std::cmp::Reverse(row.step_s), row.time_ns));
        let cover = Rollups { rows }.cover(1, from_s * SECOND, to_s * SECOND - 1);
        let starts = cover.rollups.iter().map(|row| row.time_ns / SECOND).collect();
        (starts, cover.rest.iter().map(|(from, to)| (from / SECOND, (to + 1) / SECOND)).collect())
    }

    #[test]
    fn the_longest_go_first_and_the_rest_is_what_is_between() {
        assert_eq!(cover(3600, 10_800), (vec![3600, 7200], vec![]));
        assert_eq!(cover(3000, 8000), (vec![3600, 3000, 3300], vec![(7200, 8000)]));
        assert_eq!(cover(3601, 7200), (vec![], vec![(3601, 7200)]), "these hours have no shorter ones");
        assert_eq!(cover(10, 900), (vec![300, 600], vec![(10, 300)]));
        assert_eq!(cover(301, 599), (vec![], vec![(301, 599)]));
    }

    #[test]
    fn all_of_time_is_covered() {
        let rows = vec![rollup(300, 0)];
        let cover = Rollups { rows }.cover(1, i64::MIN, i64::MAX);
        assert_eq!(cover.rest, [(i64::MIN, -1), (300 * SECOND, i64::MAX)]);
        let none = Rollups { rows: vec![rollup(300, 0)] }.cover(2, 0, 300 * SECOND);
        assert_eq!((none.rollups.len(), none.rest), (0, vec![(0, 300 * SECOND)]));
    }
}
