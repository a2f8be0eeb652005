//! What a merge sums ahead, and which of it can answer a range (docs/formats/block.md#sums).
//!
//! Each stored step is complete within its partition. So `block.json` alone tells whether a query needs single profiles, and for which times.

use flamelake_model::coverage::PushSummary;
use flamelake_model::{HOUR_MS, MINUTE_MS, TimestampMs, TimestampNs};

use crate::meta::PartitionMeta;

/// A partition with fewer profiles is read as quickly without sums.
pub const PROFILES_MIN: u64 = 1000;
/// The rate of a pool can miss one interval of its agents. So it must cover this much time.
pub(crate) const POOL_MS_MIN: i64 = HOUR_MS;

/// Whose pushes a section of the table `pushes` has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pushers {
    /// Each row assigns a series to its pool: `total` is the pool's first series, and `duration_ns` its weight.
    Members,
    /// Pools, each under its first series.
    Pools,
    /// Each series that is in no pool.
    Unpooled,
    /// Each series that is in a pool.
    Pooled,
}

/// Rows of `pushes` with one step in milliseconds.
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
    /// The first series of their pushes with the same type. A push counts only in its owner.
    pub owner: u32,
    /// Their times.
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
    /// At least 1. `i64::MAX` leaves the range whole.
    pub cell_ms: i64,
}

/// The sums that a query can use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UsableSums {
    /// The pushes of each series.
    Pushes(Cells),
    /// The same, but pools in place of their members.
    Pools(Cells),
    /// The stacks of whole services.
    Stacks(Cells),
}

/// Where the pushes of some series are read from.
#[derive(Clone, Debug, Default)]
pub struct PushPlan {
    /// Their rows count if they are in the range, but in none of the gaps.
    pub sections: Vec<Section>,
    /// The steps that are cut, ascending and inclusive. Within the range, they are read from single profiles.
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

    /// The instants of a gap that are in the range.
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

    /// Lists the steps that an end of the range or of a cell cuts between profiles.
    pub(crate) fn gaps(self, partition: &PartitionMeta, step_ms: i64) -> Vec<(i64, i64)> {
        let (first_ms, last_ms) = span_of(partition);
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
        let stored = || SECTIONS.into_iter().zip(partition.tables.push_sections).filter(|it| it.1 > 0).map(|it| it.0);
        let plan = |whose: &[Pushers]| {
            let own = || stored().filter(|section| whose.contains(&section.0));
            // A step that does not divide the cells is worth its gaps if most steps stay whole.
            let shortest = || own().next_back().filter(|section| section.1 * 4 <= self.cell_ms);
            let (_, step_ms) = own().find(|section| self.cell_ms % section.1 == 0).or_else(shortest)?;
            Some(PushPlan {
                sections: own().filter(|it| it.1 == step_ms).collect(),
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
    /// The sections of `pushes` that are read of a partition, and whether its single profiles are.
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

pub(crate) fn span_of(partition: &PartitionMeta) -> (i64, i64) {
    (TimestampNs(partition.min_time_ns).to_ms().0, TimestampNs(partition.max_time_ns).to_ms().0)
}
