//! The sums that the compactor precomputes when it merges blocks, and which of them can answer a query (docs/formats/block.md#sums).
//!
//! Sums are stored per *step*, a fixed interval such as an hour. A query divides its range into *cells*, one for each value that it
//! returns. A step that the edge of a cell or of the range cuts in two is a *gap*, and must be read from single profiles. A *pool* is a
//! group of series whose pushes are summed together.
//!
//! A stored step has sums for the whole partition. So `block.json` alone shows whether a query needs single profiles, and for which times.

use flamelake_model::coverage::PushSummary;
use flamelake_model::{HOUR_MS, MINUTE_MS, TimestampMs, TimestampNs};

use crate::meta::PartitionMeta;

/// Minimum number of profiles for which a partition gets precomputed sums. A smaller partition is read just as quickly
/// without them.
pub const PROFILES_MIN_FOR_SUMS: u64 = 1000;
/// Minimum length of a query's time range for using the sums of pools (groups of processes whose profiles were added up). A rate from such
/// a sum can be off by one push interval, which matters in short ranges.
pub(crate) const POOL_MS_MIN: i64 = HOUR_MS;

/// The kind of rows in one section of the table `pushes`, which holds precomputed totals of profiles. A *pool* is a group of continuously
/// profiled processes whose totals were added up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PushSectionKind {
    /// Each row assigns a series to its pool (a group of processes that were added up). The field `total` holds the pool's first series.
    /// The field `duration_ns` holds the pool's weight, which is elapsed time divided by profiled time.
    Members,
    /// Each row has the totals of a whole pool (a group of processes that were added up). A pool is identified by its first series.
    Pools,
    /// Each row has the totals of one series that does not belong to a pool (a group of processes that were added up).
    Unpooled,
    /// Each row has the totals of one series that also belongs to a pool (a group of processes that were added up).
    Pooled,
}

/// Identifies a section of the table `pushes`: its kind of rows, and the time interval that they sum up, in milliseconds.
pub type PushSectionId = (PushSectionKind, i64);

/// All sections of the table `pushes`, in the order in which their rows are stored.
pub(crate) const SECTIONS: [PushSectionId; 8] = [
    (PushSectionKind::Members, 0),
    (PushSectionKind::Pools, HOUR_MS),
    (PushSectionKind::Pools, 5 * MINUTE_MS),
    (PushSectionKind::Pools, MINUTE_MS),
    (PushSectionKind::Unpooled, HOUR_MS),
    (PushSectionKind::Pooled, HOUR_MS),
    (PushSectionKind::Unpooled, 5 * MINUTE_MS),
    (PushSectionKind::Pooled, 5 * MINUTE_MS),
];

/// A row of the table `pushes`. It summarises consecutive profiles of one series within one fixed time interval, such as an hour.
#[derive(Clone, Copy, Debug)]
pub struct PushSummaryRow {
    /// Index of the series in its partition.
    pub series: u32,
    /// The series that counts these pushes, so that each push is counted once. If one push was split into several series of the same
    /// profile type, this is the first of those series.
    pub owner: u32,
    /// The number, times and durations of the summarised profiles.
    pub summary: PushSummary,
    /// The sum of the profiles' totals. It wraps on overflow.
    pub total: i64,
}

/// The time range of a query, divided into cells at the multiples of `cell_ms`. The query returns one value per cell.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QueryTimeCells {
    /// Start of the range in Unix milliseconds, inclusive.
    pub from_ms: i64,
    /// End of the range in Unix milliseconds, inclusive.
    pub to_ms: i64,
    /// The length in milliseconds of a cell, the time interval for which the query returns one value. At least 1. With `i64::MAX`, the
    /// whole range is one cell.
    pub cell_ms: i64,
}

/// The kind of precomputed sums that can answer a query. Each variant has the query's time range, divided into one interval per returned
/// value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UsablePrecomputedSums {
    /// The number, duration and total value of the profiles of each individual series.
    Pushes(QueryTimeCells),
    /// Like `Pushes`, but the series of a pool (a group of continuously profiled processes) are read as one sum.
    Pools(QueryTimeCells),
    /// The values per stack, summed over all series of a service.
    Stacks(QueryTimeCells),
}

/// Says which precomputed profile totals a query reads from the table `pushes`, and for which times it must read individual profiles
/// instead.
#[derive(Clone, Debug, Default)]
pub struct PushReadPlan {
    /// The sections of the table `pushes` to read. Only rows that are within the query's range and outside the gaps are
    /// used.
    pub sections: Vec<PushSectionId>,
    /// The time intervals whose precomputed totals cannot be used, because a boundary of the query's range or of one of its cells cuts
    /// through them. Each is given by its first and last millisecond, in ascending order. The part within the query's range is read from
    /// individual profiles.
    pub gaps: Vec<(i64, i64)>,
}

impl PushReadPlan {
    /// Creates a plan that uses no sums, and reads all pushes from individual profiles.
    pub fn without_sums() -> Self {
        Self { sections: Vec::new(), gaps: vec![(i64::MIN, i64::MAX)] }
    }
}

impl QueryTimeCells {
    /// Creates cells of `cell_ms` milliseconds for the inclusive range `[from, to]`.
    pub fn new(from: TimestampNs, to: TimestampNs, cell_ms: i64) -> Self {
        Self { from_ms: from.to_ms().0, to_ms: to.to_ms().0, cell_ms }
    }

    /// Clips an interval, given by its first and last millisecond, to the query's time range. Returns the first and last nanosecond of the
    /// result.
    pub fn clip_to_query_range(self, (from_ms, to_ms): (i64, i64)) -> (TimestampNs, TimestampNs) {
        (TimestampMs(from_ms.max(self.from_ms)).to_ns(), TimestampMs(to_ms.min(self.to_ms)).last_ns())
    }

    /// Lists the query's cells (one time interval per returned value) in which a partition may have profiles. Each is returned as a range
    /// with a single cell.
    pub fn cells_overlapping_partition(self, partition: &PartitionMeta) -> impl Iterator<Item = Self> + use<> {
        let (first_ms, last_ms) = time_range_ms(partition);
        let length = self.cell_ms;
        (first_ms.max(self.from_ms).div_euclid(length)..=last_ms.min(self.to_ms).div_euclid(length)).map(move |cell| {
            Self {
                from_ms: (cell * length).max(self.from_ms),
                to_ms: (cell * length).saturating_add(length - 1).min(self.to_ms),
                cell_ms: i64::MAX,
            }
        })
    }

    /// Lists the intervals of `step_ms` whose precomputed sums the query cannot use. A boundary of its range or of a cell cuts through each
    /// of them, and the partition may have profiles before and after that boundary.
    pub(crate) fn gaps(self, partition: &PartitionMeta, step_ms: i64) -> Vec<(i64, i64)> {
        let (first_ms, last_ms) = time_range_ms(partition);
        // If the cell length is a multiple of `step_ms`, cell boundaries never cut through a summed interval. Only the two ends of the
        // range can.
        let cells = if self.cell_ms % step_ms == 0 { Self { cell_ms: i64::MAX, ..self } } else { self };
        let edges =
            cells.cells_overlapping_partition(partition).flat_map(|cell| [cell.from_ms, cell.to_ms.saturating_add(1)]);
        let cuts = edges.filter(|edge| first_ms < *edge && *edge <= last_ms && edge % step_ms != 0);
        let mut gaps: Vec<_> =
            cuts.map(|edge| edge - edge.rem_euclid(step_ms)).map(|start| (start, start + step_ms - 1)).collect();
        gaps.dedup();
        gaps
    }

    /// Plans which precomputed profile totals to read from a partition. The first plan is for pools (groups of processes that were added
    /// up), if they can be used. The second plan is for the other series.
    pub fn plan_push_reads(self, partition: &PartitionMeta, may_pool: bool) -> (Option<PushReadPlan>, PushReadPlan) {
        let stored = || {
            let row_counts = SECTIONS.into_iter().zip(partition.tables.push_sections);
            row_counts.filter(|(_, rows)| *rows > 0).map(|(section, _)| section)
        };
        let plan = |whose: &[PushSectionKind]| {
            let own = || stored().filter(|section| whose.contains(&section.0));
            // Choose the time resolution of the sums. Prefer the longest interval that divides the cell length, because cell boundaries
            // then cut through no sum. Otherwise use the shortest interval, if a cell holds at least four of them, so that most sums are
            // usable.
            let shortest = || own().next_back().filter(|section| section.1 * 4 <= self.cell_ms);
            let (_, step_ms) = own().find(|section| self.cell_ms % section.1 == 0).or_else(shortest)?;
            Some(PushReadPlan {
                sections: own().filter(|section| section.1 == step_ms).collect(),
                gaps: self.gaps(partition, step_ms),
            })
        };
        let (first_ms, last_ms) = time_range_ms(partition);
        let is_long = last_ms.min(self.to_ms).saturating_sub(first_ms.max(self.from_ms)) >= POOL_MS_MIN;
        let pools = (may_pool && is_long).then(|| plan(&[PushSectionKind::Pools])).flatten();
        let others = match pools {
            Some(_) if stored().all(|section| section.0 != PushSectionKind::Unpooled) => Some(PushReadPlan::default()),
            Some(_) => plan(&[PushSectionKind::Unpooled]),
            None => plan(&[PushSectionKind::Unpooled, PushSectionKind::Pooled]),
        };
        (pools, others.unwrap_or_else(PushReadPlan::without_sums))
    }
}

impl UsablePrecomputedSums {
    /// Returns the sections of `pushes` that a query reads from a partition, and whether it also needs single profiles.
    pub(crate) fn plan(self, partition: &PartitionMeta) -> (Vec<PushSectionId>, bool) {
        match self {
            Self::Stacks(cells) => {
                let step_ms = i64::from(partition.tables.service_step_s) * 1000;
                (Vec::new(), step_ms == 0 || !cells.gaps(partition, step_ms).is_empty())
            }
            Self::Pushes(cells) | Self::Pools(cells) => {
                let (pools, others) = cells.plan_push_reads(partition, matches!(self, Self::Pools(_)));
                let plans = || pools.iter().chain([&others]);
                let sections = pools.iter().map(|_| SECTIONS[0]).chain(plans().flat_map(|plan| plan.sections.clone()));
                (sections.collect(), plans().any(|plan| !plan.gaps.is_empty()))
            }
        }
    }
}

/// Returns the times of the partition's first and last profile, in Unix milliseconds.
pub(crate) fn time_range_ms(partition: &PartitionMeta) -> (i64, i64) {
    (TimestampNs(partition.min_time_ns).to_ms().0, TimestampNs(partition.max_time_ns).to_ms().0)
}
