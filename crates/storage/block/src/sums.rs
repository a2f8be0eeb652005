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

/// A partition with fewer profiles is read as quickly without sums.
pub const PROFILES_MIN: u64 = 1000;
/// Pools are used only for ranges of at least this length, because a rate computed from a pool can be off by one push interval.
pub(crate) const POOL_MS_MIN: i64 = HOUR_MS;

/// Which series a section of the table `pushes` describes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pushers {
    /// Each row assigns a series to its pool: `total` is the pool's first series, and `duration_ns` its weight.
    Members,
    /// The pools. Each is identified by its first series.
    Pools,
    /// Each series that is in no pool.
    Unpooled,
    /// Each series that is in a pool.
    Pooled,
}

/// A section of the table `pushes`: which series it describes, and its step in milliseconds.
pub type Section = (Pushers, i64);

/// The sections in the order of their rows.
pub(crate) const SECTIONS: [Section; 8] = [
    (Pushers::Members, 0),
    (Pushers::Pools, HOUR_MS),
    (Pushers::Pools, 5 * MINUTE_MS),
    (Pushers::Pools, MINUTE_MS),
    (Pushers::Unpooled, HOUR_MS),
    (Pushers::Pooled, HOUR_MS),
    (Pushers::Unpooled, 5 * MINUTE_MS),
    (Pushers::Pooled, 5 * MINUTE_MS),
];

/// Consecutive profiles of a series within one step.
#[derive(Clone, Copy, Debug)]
pub struct PushRow {
    /// The series.
    pub series: u32,
    /// A push can be split into several series. This is the first of them with the same profile type, and the push is counted only there.
    pub owner: u32,
    /// The times of the profiles.
    pub summary: PushSummary,
    /// The wrapping sum of their totals.
    pub total: i64,
}

/// An inclusive range in milliseconds, which a query cuts at the multiples of `cell_ms`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cells {
    /// The start.
    pub from_ms: i64,
    /// The end.
    pub to_ms: i64,
    /// The length of a cell, at least 1. With `i64::MAX`, the whole range is one cell.
    pub cell_ms: i64,
}

/// The sums that a query can use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UsableSums {
    /// The pushes of each series.
    Pushes(Cells),
    /// Like `Pushes`, but with the sums of pools in place of those of their members.
    Pools(Cells),
    /// The stacks of whole services.
    Stacks(Cells),
}

/// Where the pushes of some series are read from.
#[derive(Clone, Debug, Default)]
pub struct PushPlan {
    /// The sections to read. A row counts if it is in the range and not in a gap.
    pub sections: Vec<Section>,
    /// The first and last millisecond of each step that the edge of a cell or of the range cuts, ascending. The part of a gap that is in
    /// the range is read from single profiles.
    pub gaps: Vec<(i64, i64)>,
}

impl PushPlan {
    /// Reads only single profiles.
    pub fn of_profiles() -> Self {
        Self { sections: Vec::new(), gaps: vec![(i64::MIN, i64::MAX)] }
    }
}

impl Cells {
    /// The range between two instants.
    pub fn new(from: TimestampNs, to: TimestampNs, cell_ms: i64) -> Self {
        Self { from_ms: from.to_ms().0, to_ms: to.to_ms().0, cell_ms }
    }

    /// Returns the first and last nanosecond of the part of a gap that is in the range.
    pub fn clip(self, (from_ms, to_ms): (i64, i64)) -> (TimestampNs, TimestampNs) {
        (TimestampMs(from_ms.max(self.from_ms)).to_ns(), TimestampMs(to_ms.min(self.to_ms)).last_ns())
    }

    /// Lists the cells in which a partition may have profiles, each as a range of its own.
    pub fn each(self, partition: &PartitionMeta) -> impl Iterator<Item = Self> + use<> {
        let (first_ms, last_ms) = span_of(partition);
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
        let (first_ms, last_ms) = span_of(partition);
        // If cells are multiples of the step, only the two ends of the range can cut a step.
        let cells = if self.cell_ms % step_ms == 0 { Self { cell_ms: i64::MAX, ..self } } else { self };
        let edges = cells.each(partition).flat_map(|cell| [cell.from_ms, cell.to_ms.saturating_add(1)]);
        let cuts = edges.filter(|edge| first_ms < *edge && *edge <= last_ms && edge % step_ms != 0);
        let mut gaps: Vec<_> =
            cuts.map(|edge| edge - edge.rem_euclid(step_ms)).map(|start| (start, start + step_ms - 1)).collect();
        gaps.dedup();
        gaps
    }

    /// Plans the pushes of a partition: those of its pools, if they may be used, and those of the other series.
    pub fn plan_pushes(self, partition: &PartitionMeta, may_pool: bool) -> (Option<PushPlan>, PushPlan) {
        let stored = || {
            let row_counts = SECTIONS.into_iter().zip(partition.tables.push_sections);
            row_counts.filter(|(_, rows)| *rows > 0).map(|(section, _)| section)
        };
        let plan = |whose: &[Pushers]| {
            let own = || stored().filter(|section| whose.contains(&section.0));
            // Prefer the longest step that divides the cells, because their edges cause no gaps. Otherwise use the shortest step, if a
            // cell holds at least four of them, so that most steps stay whole.
            let shortest = || own().next_back().filter(|section| section.1 * 4 <= self.cell_ms);
            let (_, step_ms) = own().find(|section| self.cell_ms % section.1 == 0).or_else(shortest)?;
            Some(PushPlan {
                sections: own().filter(|section| section.1 == step_ms).collect(),
                gaps: self.gaps(partition, step_ms),
            })
        };
        let (first_ms, last_ms) = span_of(partition);
        let is_long = last_ms.min(self.to_ms).saturating_sub(first_ms.max(self.from_ms)) >= POOL_MS_MIN;
        let pools = (may_pool && is_long).then(|| plan(&[Pushers::Pools])).flatten();
        let others = match pools {
            Some(_) if stored().all(|section| section.0 != Pushers::Unpooled) => Some(PushPlan::default()),
            Some(_) => plan(&[Pushers::Unpooled]),
            None => plan(&[Pushers::Unpooled, Pushers::Pooled]),
        };
        (pools, others.unwrap_or_else(PushPlan::of_profiles))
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

/// The times of the partition's first and last profile, in milliseconds.
pub(crate) fn span_of(partition: &PartitionMeta) -> (i64, i64) {
    (TimestampNs(partition.min_time_ns).to_ms().0, TimestampNs(partition.max_time_ns).to_ms().0)
}
