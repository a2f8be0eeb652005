//! Splits the reading of a partition into slices, to bound memory. A *cell* is one time bucket of one group of series with the same
//! `group_by` label values. A *slice* is a list of cells that are read together.
//!
//! The profile rows show how many samples each cell has before any sample is read. Consecutive cells, in order of time, are read together
//! up to [`SLICE_SAMPLES_MAX`] samples. A single cell may exceed that limit. Its memory is bounded anyway, because it holds at most one sum
//! per node of the function tree.

use std::collections::BTreeMap;

use flamelake_model::TimestampNs;
use flamelake_model::rows::ProfileRow;
use flamelake_runtime::yield_to_other_tasks;

use crate::bounds::check_function_points;
use crate::grid::TimeGrid;
use crate::groups::NumberBySeries;
use crate::sample_filter::RowFilter;
use crate::select::{SERIES_PER_CALL, SelectedPartition, SeriesFilter};
use crate::{ProfileSource, ProfileSourceError};

/// Maximum number of samples in one batch that spans several time buckets or groups of series. It keeps the sums of a batch within 64 MiB.
/// Tests use a tiny limit, so that even small inputs are read in several batches.
const SLICE_SAMPLES_MAX: u64 = if cfg!(test) { 8 } else { 512 * 1024 };

/// One time bucket of one group of series, which have the same `group_by` label values.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Cell {
    pub(super) bucket: u64,
    pub(super) group: u32,
}

/// A batch of samples that are read together. It consists of cells that are consecutive in time. A cell is one time bucket of one group of
/// series.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Slice {
    /// The pairs of time bucket and series group that this batch covers, sorted by time bucket and then by group. The list is never empty.
    pub(super) cells: Vec<Cell>,
}

impl Slice {
    /// Returns the position in this batch of `cell`, which is a pair of time bucket and series group.
    pub(super) fn find(&self, cell: Cell) -> Option<usize> {
        self.cells.binary_search(&cell).ok()
    }

    /// Whether this batch may contain samples of the series group with the index `group`.
    pub(super) fn has_group(&self, group: u32) -> bool {
        match (self.cells.first(), self.cells.last()) {
            (Some(first), Some(last)) if first.bucket == last.bucket => (first.group..=last.group).contains(&group),
            _ => true,
        }
    }

    /// Returns the first and the last nanosecond of the time buckets in this batch.
    pub(super) fn time_bounds(&self, grid: TimeGrid) -> (TimestampNs, TimestampNs) {
        let edge = |cell: Option<&Cell>| grid.bucket_bounds(cell.map_or(0, |cell| cell.bucket));
        (edge(self.cells.first()).0, edge(self.cells.last()).1)
    }
}

/// The batches in which the samples of one partition are read, in order of time.
pub(super) struct Slices {
    /// The number of samples in each time bucket of each group of series.
    cells: std::iter::Peekable<std::collections::btree_map::IntoIter<Cell, u64>>,
    /// If true, each time bucket is read separately, never in one batch with other buckets.
    by_bucket: bool,
}

impl Slices {
    /// Splits the reading of a partition into batches. It counts the samples in each time bucket of each group from the profile rows,
    /// without reading the samples.
    pub(super) async fn plan(
        source: &dyn ProfileSource,
        partition: &SelectedPartition,
        filter: &SeriesFilter<'_>,
        rows: &RowFilter,
        grid: TimeGrid,
        groups: &NumberBySeries,
        by_bucket: bool,
    ) -> Result<Self, ProfileSourceError> {
        // Shortcut if the block has precomputed sums for the whole service: make each time bucket its own batch, without counting samples
        // first.
        //
        // Those sums are used only if the query puts all series of the partition into one `group_by` group. The group of the first series
        // is therefore the group of all.
        let stored =
            filter.sums.and(source.sums()).and_then(|block| block.meta().partitions.get(partition.part as usize));
        if let Some(stored) = stored.filter(|stored| stored.tables.service_step_s > 0)
            && let Some(group) = groups.get(partition.series[0])
            && let [Some(first), Some(last)] =
                [filter.from.0.max(stored.min_time_ns), filter.to.0.min(stored.max_time_ns)].map(|it| grid.bucket(it))
        {
            check_function_points(last.saturating_sub(first) as usize)?;
            return Ok(Self::of((first..=last).map(|bucket| (Cell { bucket, group }, 0)).collect(), true));
        }
        let mut cells: BTreeMap<Cell, u64> = BTreeMap::new();
        for series in partition.series.chunks(SERIES_PER_CALL) {
            let mut sink = |series: u32, profiles: &[ProfileRow]| {
                let Some(group) = groups.get(series) else { return };
                for (bucket, run) in grid.split_by_bucket(profiles) {
                    let accepted = run.iter().filter(|profile| rows.accepts_profile(profile));
                    if let Some(samples) = accepted
                        .map(|it| u64::from(it.samples_end.saturating_sub(it.samples_start)))
                        .reduce(u64::saturating_add)
                    {
                        *cells.entry(Cell { bucket, group }).or_default() += samples;
                    }
                }
            };
            source.profiles(partition.part, series, filter.from, filter.to, &mut sink).await?;
            check_function_points(cells.len())?;
            yield_to_other_tasks().await;
        }
        Ok(Self::of(cells, by_bucket))
    }

    fn of(cells: BTreeMap<Cell, u64>, by_bucket: bool) -> Self {
        Self { cells: cells.into_iter().peekable(), by_bucket }
    }
}

impl Iterator for Slices {
    type Item = Slice;

    fn next(&mut self) -> Option<Slice> {
        let (first, mut samples) = self.cells.next()?;
        let mut cells = vec![first];
        let by_bucket = self.by_bucket;
        while let Some((cell, more)) = self.cells.next_if(|(cell, more)| {
            samples.saturating_add(*more) <= SLICE_SAMPLES_MAX && (cell.bucket == first.bucket || !by_bucket)
        }) {
            samples += more;
            cells.push(cell);
        }
        Some(Slice { cells })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Renders each slice as a list of `bucket.group`.
    fn slices(cells: &[(u64, u32, u64)], by_bucket: bool) -> Vec<String> {
        let cells = cells.iter().map(|&(bucket, group, samples)| (Cell { bucket, group }, samples)).collect();
        let cell = |cell: &Cell| format!("{}.{}", cell.bucket, cell.group);
        let slice = |slice: Slice| slice.cells.iter().map(cell).collect::<Vec<_>>().join(" ");
        Slices::of(cells, by_bucket).map(slice).collect()
    }

    #[test]
    fn neighbours_are_read_together_until_they_are_too_many() {
        let half = SLICE_SAMPLES_MAX / 2;
        let cells =
            [(1, 0, half), (1, 1, 1), (4, 0, half - 1), (5, 0, 1), (6, 0, 9 * half), (6, 1, half), (6, 2, half)];
        assert_eq!(slices(&cells, false), ["1.0 1.1 4.0", "5.0", "6.0", "6.1 6.2"]);
        assert_eq!(slices(&cells, true), ["1.0 1.1", "4.0", "5.0", "6.0", "6.1 6.2"]);
        assert_eq!(slices(&[], true), [""; 0]);
    }

    #[test]
    fn slices_of_one_bucket_need_only_the_series_of_their_groups() {
        let slice = |cells: &[(u64, u32)]| Slice {
            cells: cells.iter().map(|&(bucket, group)| Cell { bucket, group }).collect(),
        };
        let has = |slice: &Slice| [0, 1, 2, 3].map(|group| slice.has_group(group));
        assert_eq!(has(&slice(&[(7, 1), (7, 2)])), [false, true, true, false]);
        assert_eq!(has(&slice(&[(7, 1), (8, 0)])), [true; 4]);
    }
}
