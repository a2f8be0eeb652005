//! Cuts a long time into slices, whose rows are read one slice after the other.
//!
//! The rows of one push have the same time, so the table that finds them needs to hold only one slice. It then fits into the CPU's cache,
//! whereas the table of a whole day would miss the cache for every row.

use flamelake_model::TimestampNs;
use flamelake_model::rows::ProfileRow;

/// The number of series from whose rows the rows of all series are estimated.
pub(super) const SAMPLED_SERIES_MAX: usize = 8;
/// The number of rows that a slice should have.
const SLICE_ROWS: usize = 8192;
/// Each slice must find its rows in every series, so it has at least this many rows per series.
const ROWS_PER_SERIES_MIN: usize = 64;

/// The rows of a few series.
#[derive(Default)]
pub(super) struct RowSample {
    rows: usize,
    /// The times of the first and the last row.
    times_ms: Option<(i64, i64)>,
}

impl RowSample {
    /// Adds rows that are sorted by time.
    pub(super) fn add(&mut self, rows: &[ProfileRow]) {
        let Some((first, last)) = rows.first().zip(rows.last()) else { return };
        let [first_ms, last_ms] = [first, last].map(|row| TimestampNs(row.time_ns).to_ms().0);
        let known = self.times_ms.unwrap_or((first_ms, last_ms));
        self.times_ms = Some((known.0.min(first_ms), known.1.max(last_ms)));
        self.rows += rows.len();
    }

    /// Cuts `whole` into consecutive slices, each given by its first and last millisecond. The sample is of `sampled` out of `all` series.
    pub(super) fn cut(&self, whole: (i64, i64), sampled: usize, all: usize) -> Vec<(i64, i64)> {
        let Some((first_ms, last_ms)) = self.times_ms else { return vec![whole] };
        let rows_per_series = self.rows / sampled.max(1);
        let count = (rows_per_series * all / SLICE_ROWS).min(rows_per_series / ROWS_PER_SERIES_MIN).max(1);
        let length_ms = (last_ms - first_ms) / count as i64 + 1;
        let borders = (1..count as i64).map(|at| first_ms + at * length_ms);
        let borders = borders.filter(|border| whole.0 < *border && *border <= whole.1);
        let starts = [whole.0].into_iter().chain(borders.clone());
        let ends = borders.map(|border| border - 1).chain([whole.1]);
        starts.zip(ends).collect()
    }
}

#[cfg(test)]
mod tests {
    use flamelake_model::DAY_MS;

    use super::*;

    #[test]
    fn slices_cover_the_time_exactly_once_and_only_many_long_series_get_several() {
        for (rows_per_series, all, last_ms, whole, expected) in [
            (5760, 100, DAY_MS, (i64::MIN, i64::MAX), 70),
            (5760, 10_000, DAY_MS, (0, DAY_MS), 90),
            (5760, 2, DAY_MS, (0, DAY_MS), 1),
            (100, 10_000, DAY_MS, (0, DAY_MS), 1),
            (5760, 100, 0, (0, 0), 1),
            (5760, 100, 2, (-5, 2), 3),
        ] {
            let sample = RowSample { rows: 2 * rows_per_series, times_ms: Some((0, last_ms)) };
            let slices = sample.cut(whole, 2, all);
            assert_eq!(slices.len(), expected);
            assert_eq!((slices[0].0, slices[expected - 1].1), whole);
            assert!(slices.iter().all(|(first_ms, last_ms)| first_ms <= last_ms));
            assert!(slices.windows(2).all(|pair| pair[0].1 + 1 == pair[1].0));
        }
        assert_eq!(RowSample::default().cut((3, 9), 0, 0), [(3, 9)]);
    }
}
