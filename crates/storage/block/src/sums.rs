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
pub const PROFILES_MIN: u64 = 1000;
/// Minimum length of a time range for which the sums of pools are used. A rate that is computed from a pool can be off
/// by one push interval, which matters in short ranges.
pub(crate) const POOL_MS_MIN: i64 = HOUR_MS;

/// Which series a section of the table `pushes` describes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PushSectionKind {
    /// Each row assigns a series to its pool: `total` is the pool's first series, and `duration_ns` its weight.
    Members,
    /// The rows are the sums of pools. A pool is identified by its first series.
    Pools,
    /// The rows are the sums of individual series that do not belong to a pool.
    Unpooled,
    /// The rows are the sums of individual series that belong to a pool.
    Pooled,
}

/// A section of the table `pushes`: which series it describes, and its step in milliseconds.
pub type Section = (PushSectionKind, i64);

/// All sections of the table `pushes`, in the order in which their rows are stored.
pub(crate) const SECTIONS: [Section; 8] = [
    (PushSectionKind::Members, 0),
    (PushSectionKind::Pools, HOUR_MS),
    (PushSectionKind::Pools, 5 * MINUTE_MS),
    (PushSectionKind::Pools, MINUTE_MS),
    (PushSectionKind::Unpooled, HOUR_MS),
    (PushSectionKind::Pooled, HOUR_MS),
    (PushSectionKind::Unpooled, 5 * MINUTE_MS),
    (PushSectionKind::Pooled, 5 * MINUTE_MS),
];

/// A row of the table `pushes`, which summarises consecutive profiles of one series within one time step.
#[derive(Clone, Copy, Debug)]
pub struct PushRow {
    /// Index of the series in its partition.
    pub series: u32,
    /// The series in which the pushes are counted. If one push was split into several series of the same profile type,
    /// this is the first of those series.
    pub owner: u32,
    /// The number, times and durations of the summarised profiles.
    pub summary: PushSummary,
    /// The sum of the profiles' totals. It wraps on overflow.
    pub total: i64,
}

/// The time range of a query, divided into cells at the multiples of `cell_ms`. The query returns one value per cell.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimeCells {
    /// Start of the range in Unix milliseconds, inclusive.
    pub from_ms: i64,
    /// End of the range in Unix milliseconds, inclusive.
    pub to_ms: i64,
    /// The length of a cell, at least 1. With `i64::MAX`, the whole range is one cell.
    pub cell_ms: i64,
}

/// The kind of precomputed sums that can answer a query, with the query's time cells.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UsableSums {
    /// The summarised pushes of each individual series.
    Pushes(TimeCells),
    /// Like `Pushes`, but the series of a pool are read as one sum.
    Pools(TimeCells),
    /// The values per stack, summed over all series of a service.
    Stacks(TimeCells),
}

/// Says which pushes are read from the table `pushes`, and for which times individual profiles must be read.
#[derive(Clone, Debug, Default)]
pub struct PushPlan {
    /// The sections of the table `pushes` to read. Only rows that are within the query's range and outside the gaps are
    /// used.
    pub sections: Vec<Section>,
    /// The time steps that a boundary of a cell or of the range cuts in two, ascending, each as its first and last
    /// millisecond. The part of a gap that is within the range is read from individual profiles.
    pub gaps: Vec<(i64, i64)>,
}

impl PushPlan {
    /// Creates a plan that uses no sums, and reads all pushes from individual profiles.
    pub fn without_sums() -> Self {
        Self { sections: Vec::new(), gaps: vec![(i64::MIN, i64::MAX)] }
    }
}

impl TimeCells {
    /// Creates cells of `cell_ms` milliseconds for the inclusive range `[from, to]`.
    pub fn new(from: TimestampNs, to: TimestampNs, cell_ms: i64) -> Self {
        Self { from_ms: from.to_ms().0, to_ms: to.to_ms().0, cell_ms }
    }

    /// Returns the first and last nanosecond of the part of a gap that is in the range.
    pub fn clip(self, (from_ms, to_ms): (i64, i64)) -> (TimestampNs, TimestampNs) {
        (TimestampMs(from_ms.max(self.from_ms)).to_ns(), TimestampMs(to_ms.min(self.to_ms)).last_ns())
    }

    /// Lists the cells in which a partition may have profiles, each as a range of its own.
    pub fn cells_in(self, partition: &PartitionMeta) -> impl Iterator<Item = Self> + use<> {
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

    /// Lists the steps that the edge of the range or of a cell cuts in two, where the partition may have profiles on both sides.
    pub(crate) fn gaps(self, partition: &PartitionMeta, step_ms: i64) -> Vec<(i64, i64)> {
        let (first_ms, last_ms) = time_range_ms(partition);
        // If cells are multiples of the step, only the two ends of the range can cut a step.
        let cells = if self.cell_ms % step_ms == 0 { Self { cell_ms: i64::MAX, ..self } } else { self };
        let edges = cells.cells_in(partition).flat_map(|cell| [cell.from_ms, cell.to_ms.saturating_add(1)]);
        let cuts = edges.filter(|edge| first_ms < *edge && *edge <= last_ms && edge % step_ms != 0);
        let mut gaps: Vec<_> =
            cuts.map(|edge| edge - edge.rem_euclid(step_ms)).map(|start| (start, start + step_ms - 1)).collect();
        gaps.dedup();
        gaps
    }

    /// Plans how the pushes of a partition are read. Returns a plan for the pools, if they can be used, and a plan for
    /// the other series.
    pub fn plan_pushes(self, partition: &PartitionMeta, may_pool: bool) -> (Option<PushPlan>, PushPlan) {
        let stored = || {
            let row_counts = SECTIONS.into_iter().zip(partition.tables.push_sections);
            row_counts.filter(|(_, rows)| *rows > 0).map(|(section, _)| section)
        };
        let plan = |whose: &[PushSectionKind]| {
            let own = || stored().filter(|section| whose.contains(&section.0));
            // Prefer the longest step that divides the cell length, because the cell boundaries then cause no gaps.
            // Otherwise use the shortest step, if a cell holds at least four steps, so that most steps are not cut.
            let shortest = || own().next_back().filter(|section| section.1 * 4 <= self.cell_ms);
            let (_, step_ms) = own().find(|section| self.cell_ms % section.1 == 0).or_else(shortest)?;
            Some(PushPlan {
                sections: own().filter(|section| section.1 == step_ms).collect(),
                gaps: self.gaps(partition, step_ms),
            })
        };
        let (first_ms, last_ms) = time_range_ms(partition);
        let is_long = last_ms.min(self.to_ms).saturating_sub(first_ms.max(self.from_ms)) >= POOL_MS_MIN;
        let pools = (may_pool && is_long).then(|| plan(&[PushSectionKind::Pools])).flatten();
        let others = match pools {
            Some(_) if stored().all(|section| section.0 != PushSectionKind::Unpooled) => Some(PushPlan::default()),
            Some(_) => plan(&[PushSectionKind::Unpooled]),
            None => plan(&[PushSectionKind::Unpooled, PushSectionKind::Pooled]),
        };
        (pools, others.unwrap_or_else(PushPlan::without_sums))
    }
}

impl UsableSums {
    /// Returns the sections of `pushes` that a query reads from a partition, and whether it also needs single profiles.
    pub(crate) fn plan(self, partition: &PartitionMeta) -> (Vec<Section>, bool) {
        match self {
            Self::Stacks(cells) => {
                let step_ms = i64::from(partition.tables.service_step_s) * 1000;
                (Vec::new(), step_ms == 0 || !cells.gaps(partition, step_ms).is_empty())
            }
            Self::Pushes(cells) | Self::Pools(cells) => {
                let (pools, others) = cells.plan_pushes(partition, matches!(self, Self::Pools(_)));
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
