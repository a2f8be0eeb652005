//! The sums that the compactor precomputes when it merges blocks, and which of them can answer a query (docs/formats/block.md#sums).
//!
//! - A *step* is the fixed time interval that one sum covers, such as an hour.
//! - A *cell* is the time interval for which a query returns one value.
//! - A *gap* is a step whose sum the query cannot use, because a cell begins or ends inside it. For example, a query from 10:30 must read
//!   individual profiles until 11:00.
//! - A *pool* is a group of continuously profiled processes whose profile totals are added up.
//!
//! If a partition has hourly sums, it has them for all of its profiles, and likewise for other step lengths. So `block.json` alone shows
//! for which times a query needs individual profiles.

use std::ops::RangeInclusive;

use flamelake_model::push_summary::PushSummary;
use flamelake_model::{HOUR_MS, MINUTE_MS, TimestampMs, TimestampNs};

use crate::meta::PartitionMeta;

/// Minimum number of profiles for which a partition gets precomputed sums. A smaller partition is read just as quickly
/// without them.
pub const PROFILES_MIN_FOR_PRECOMPUTED_SUMS: u64 = 1000;
/// The shortest time range for which a query may use profile totals that were added up over many processes. These totals give the elapsed
/// time only to within the time between two pushes. Over a shorter range, that error would distort a rate too much.
pub(crate) const POOL_MS_MIN: i64 = HOUR_MS;

/// The kind of rows in one section of the table `pushes`, which holds precomputed totals of profiles. A *pool* is a group of continuously
/// profiled processes whose totals were added up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProfileTotalsSectionKind {
    /// Each row assigns a series to a pool, a group of processes whose profile totals are added up. These rows reuse two fields. `total`
    /// holds the index of the pool's first series. `duration_ns` holds the pool's ratio of elapsed time to profiled time, as a scaled
    /// integer.
    Members,
    /// Each row has the profile totals of a pool, a group of continuously profiled processes, added up. The row's `series` is the pool's
    /// first series.
    Pools,
    /// Each row has the profile totals of one series that is not included in the added-up rows of `Pools`.
    Unpooled,
    /// Each row has the profile totals of one series that is also included in the added-up rows of `Pools`.
    Pooled,
}

/// Identifies a section of the table `pushes`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProfileTotalsSectionId {
    /// The kind of rows in the section.
    pub kind: ProfileTotalsSectionKind,
    /// The length in milliseconds of the time interval that each row sums up. It is 0 for [`POOL_MEMBERS`](Self::POOL_MEMBERS).
    pub step_ms: i64,
}

impl ProfileTotalsSectionId {
    /// The section that assigns series to pools. Its rows do not depend on time.
    pub const POOL_MEMBERS: Self = Self { kind: ProfileTotalsSectionKind::Members, step_ms: 0 };
}

/// Whether a query may read totals that were added up over groups of processes (pools).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProcessPooling {
    /// The query may treat a pool as one process.
    Allowed,
    /// The query needs the totals of each process separately.
    Forbidden,
}

/// All sections of the table `pushes`, in the order in which their rows are stored.
pub(crate) const SECTIONS: [ProfileTotalsSectionId; 8] = [
    ProfileTotalsSectionId::POOL_MEMBERS,
    ProfileTotalsSectionId { kind: ProfileTotalsSectionKind::Pools, step_ms: HOUR_MS },
    ProfileTotalsSectionId { kind: ProfileTotalsSectionKind::Pools, step_ms: 5 * MINUTE_MS },
    ProfileTotalsSectionId { kind: ProfileTotalsSectionKind::Pools, step_ms: MINUTE_MS },
    ProfileTotalsSectionId { kind: ProfileTotalsSectionKind::Unpooled, step_ms: HOUR_MS },
    ProfileTotalsSectionId { kind: ProfileTotalsSectionKind::Pooled, step_ms: HOUR_MS },
    ProfileTotalsSectionId { kind: ProfileTotalsSectionKind::Unpooled, step_ms: 5 * MINUTE_MS },
    ProfileTotalsSectionId { kind: ProfileTotalsSectionKind::Pooled, step_ms: 5 * MINUTE_MS },
];

/// A row of the table `pushes`. It summarises consecutive profiles of one series within one fixed time interval, such as an hour.
#[derive(Clone, Copy, Debug)]
pub struct ProfileTotalsRow {
    /// Index of the series in its partition.
    pub series: u32,
    /// The index of the series in which these profiles count towards the number of pushes. One push can be split into several series of the
    /// same profile type. It must count only once, so the first of those series is used.
    pub owner: u32,
    /// The number, times and durations of the summarised profiles.
    pub summary: PushSummary,
    /// The sum of the profiles' totals. It wraps on overflow.
    pub total: i64,
}

/// The time range of a query, divided into intervals of `cell_ms` milliseconds, which are called cells. The query returns one value per
/// interval. The boundaries between intervals are the multiples of `cell_ms`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BucketedTimeRange {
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
pub enum PrecomputedSumsKind {
    /// The number, duration and total value of the profiles of each individual series.
    Pushes(BucketedTimeRange),
    /// The number, duration and total value of profiles, added up over groups of continuously profiled processes (pools). The other
    /// processes are read per series, as with `Pushes`.
    Pools(BucketedTimeRange),
    /// The values per stack, summed over all series of a service.
    Stacks(BucketedTimeRange),
}

/// Says which precomputed profile totals a query reads from the table `pushes`, and for which times it must read individual profiles
/// instead.
#[derive(Clone, Debug, Default)]
pub struct ProfileTotalsReadPlan {
    /// The sections of the table `pushes` to read. Only rows that are within the query's range and outside the gaps are
    /// used.
    pub sections: Vec<ProfileTotalsSectionId>,
    /// The time intervals for which the query must read individual profiles. Their precomputed totals cannot be used, because the query
    /// needs only a part of the interval, or splits it between two result values.
    ///
    /// Each interval is given by its first and last millisecond, in ascending order. Only the part within the query's range is read.
    pub gaps: Vec<(i64, i64)>,
}

/// The two plans that together read all profile totals that a query needs from one partition.
#[derive(Debug)]
pub struct PooledAndUnpooledPlans {
    /// Reads the totals that were added up over groups of processes (pools). `None` if the query cannot use them.
    pub pools: Option<ProfileTotalsReadPlan>,
    /// Reads each series that `pools` does not cover.
    pub other_series: ProfileTotalsReadPlan,
}

impl ProfileTotalsReadPlan {
    /// Creates a plan that uses no precomputed totals, and reads the individual profiles of the whole time range.
    pub fn without_precomputed_totals() -> Self {
        Self { sections: Vec::new(), gaps: vec![(i64::MIN, i64::MAX)] }
    }
}

impl BucketedTimeRange {
    /// Divides the inclusive time range `[from, to]` into intervals of `interval_ms` milliseconds. The query returns one value per
    /// interval.
    pub fn new(from: TimestampNs, to: TimestampNs, interval_ms: i64) -> Self {
        Self { from_ms: from.to_ms().0, to_ms: to.to_ms().0, cell_ms: interval_ms }
    }

    /// Clips an interval, given by its first and last millisecond, to the query's time range. Returns the first and last nanosecond of the
    /// result.
    pub fn intersect_with(self, interval_ms: RangeInclusive<i64>) -> RangeInclusive<TimestampNs> {
        let first = TimestampMs(self.from_ms.max(*interval_ms.start()));
        let last = TimestampMs(self.to_ms.min(*interval_ms.end()));
        first.to_ns()..=last.last_ns_of_millisecond()
    }

    /// Lists those of the query's time intervals in which a partition may have profiles. The query returns one value per interval. Each
    /// interval is returned as a time range of its own, which is not divided further.
    pub(crate) fn bucket_ranges_overlapping_partition(
        self,
        partition: &PartitionMeta,
    ) -> impl Iterator<Item = Self> + use<> {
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

    /// Lists the time intervals of length `step_ms` whose precomputed sums the query cannot use. A sum is unusable if the query needs only
    /// a part of it, or must split it between two result values. For example, a query that starts at 10:30 cannot use the sum from 10:00 to
    /// 11:00. It can, however, if the partition has no profiles before 10:30.
    pub(crate) fn gaps(self, partition: &PartitionMeta, step_ms: i64) -> Vec<(i64, i64)> {
        let (first_ms, last_ms) = time_range_ms(partition);
        // If the time per result value is a multiple of `step_ms`, no precomputed sum is split between two values. Only the two ends of the
        // query's range can then cut through a sum.
        let cells = if self.cell_ms % step_ms == 0 { Self { cell_ms: i64::MAX, ..self } } else { self };
        let edges = cells
            .bucket_ranges_overlapping_partition(partition)
            .flat_map(|cell| [cell.from_ms, cell.to_ms.saturating_add(1)]);
        let cuts = edges.filter(|edge| first_ms < *edge && *edge <= last_ms && edge % step_ms != 0);
        let mut gaps: Vec<_> =
            cuts.map(|edge| edge - edge.rem_euclid(step_ms)).map(|start| (start, start + step_ms - 1)).collect();
        gaps.dedup();
        gaps
    }

    /// Plans which precomputed profile totals to read from a partition.
    pub fn plan_profile_totals_reads(
        self,
        partition: &PartitionMeta,
        pooling: ProcessPooling,
    ) -> PooledAndUnpooledPlans {
        let stored = || {
            let row_counts = SECTIONS.into_iter().zip(partition.tables.push_sections);
            row_counts.filter(|(_, rows)| *rows > 0).map(|(section, _)| section)
        };
        let plan = |whose: &[ProfileTotalsSectionKind]| {
            let own = || stored().filter(|section| whose.contains(&section.kind));
            // Choose among the stored interval lengths. Prefer the longest one that divides `cell_ms`, the time per result value, because
            // no sum is then split between two values. Otherwise use the shortest one, provided that `cell_ms` is at least four times as
            // long. Most sums are then still usable.
            let shortest = || own().next_back().filter(|section| section.step_ms * 4 <= self.cell_ms);
            let step_ms = own().find(|section| self.cell_ms % section.step_ms == 0).or_else(shortest)?.step_ms;
            Some(ProfileTotalsReadPlan {
                sections: own().filter(|section| section.step_ms == step_ms).collect(),
                gaps: self.gaps(partition, step_ms),
            })
        };
        let (first_ms, last_ms) = time_range_ms(partition);
        let is_long = last_ms.min(self.to_ms).saturating_sub(first_ms.max(self.from_ms)) >= POOL_MS_MIN;
        let may_use_pools = pooling == ProcessPooling::Allowed && is_long;
        let pools = may_use_pools.then(|| plan(&[ProfileTotalsSectionKind::Pools])).flatten();
        let others = match pools {
            Some(_) if stored().all(|section| section.kind != ProfileTotalsSectionKind::Unpooled) => {
                Some(ProfileTotalsReadPlan::default())
            }
            Some(_) => plan(&[ProfileTotalsSectionKind::Unpooled]),
            None => plan(&[ProfileTotalsSectionKind::Unpooled, ProfileTotalsSectionKind::Pooled]),
        };
        let other_series = others.unwrap_or_else(ProfileTotalsReadPlan::without_precomputed_totals);
        PooledAndUnpooledPlans { pools, other_series }
    }
}

impl PrecomputedSumsKind {
    /// Returns whether these sums may be added up over groups of processes (pools).
    pub fn process_pooling(self) -> ProcessPooling {
        match self {
            Self::Pools(_) => ProcessPooling::Allowed,
            Self::Pushes(_) | Self::Stacks(_) => ProcessPooling::Forbidden,
        }
    }

    /// Returns which sections of the table `pushes` a query reads from a partition. Also returns whether the query needs individual
    /// profiles too.
    pub(crate) fn plan(self, partition: &PartitionMeta) -> (Vec<ProfileTotalsSectionId>, bool) {
        match self {
            Self::Stacks(cells) => {
                let step_ms = i64::from(partition.tables.service_step_s) * 1000;
                (Vec::new(), step_ms == 0 || !cells.gaps(partition, step_ms).is_empty())
            }
            Self::Pushes(cells) | Self::Pools(cells) => {
                let PooledAndUnpooledPlans { pools, other_series } =
                    cells.plan_profile_totals_reads(partition, self.process_pooling());
                let plans = || pools.iter().chain([&other_series]);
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
