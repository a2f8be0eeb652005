//! Plans which blocks to merge next. The plan is a pure function of a tenant's blocks and the current time.
//!
//! Time is divided into short and long windows, by default of 2 hours and a day. A block belongs to the window that contains its newest
//! row. New blocks (level 0) in a short window are merged to level 1 as soon as there are enough of them or the window is complete. All
//! lower-level blocks in a complete long window are merged to level 2. Every merge reduces the number of blocks, so compaction terminates.
//!
//! These rules apply to catalogs of format version 1. The submodule `shards` has the rules for version 2.

mod cuts;
mod weeks;
mod shards;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use flamelake_block::meta::{BlockMeta, Ulid};
use flamelake_block::writer::PARTITIONS_MAX;

pub(crate) use self::shards::next_change_ns;
pub use self::shards::plan_sharded_merges;
use crate::CompactorConfig;

/// A merge may read one partition per this many bytes of its size limit. For example, a limit of 256 MiB allows 262,144 partitions, unless
/// a lower cap applies. The number is limited because even a tiny partition keeps its metadata in memory during the whole merge.
const PARTITION_BYTES: u64 = 1024;
/// A merge may always read at least this many partitions, however small the memory budget is.
const PARTITIONS_MIN: u64 = 1024;
/// A merged block that covers a day counts as large if it exceeds `1 / RESTING_SHARE` of the size limit of a merge. A large block is not
/// merged again until `compactor.first-window` has passed since it was written.
const RESTING_SHARE: u64 = 16;

/// A set of blocks to merge into one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MergeInputs {
    /// The merge level of the resulting block: 1 for a short window, 2 for a day, 3 for a week.
    pub level: u32,
    /// The source blocks.
    pub blocks: Vec<Ulid>,
}

/// A merge job, together with how its result is divided into blocks and which compactor runs it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MergeTask {
    /// The source blocks and the merge level of the result. All sources belong to one shard (a subset of the tenant's services). A task
    /// that only divides a block, by service or by time, may have a single source.
    pub job: MergeInputs,
    /// The services of the source blocks are divided into `2^split_bits` subsets (shards), and the task writes one block for each. 0 = they
    /// are not divided.
    pub split_bits: u8,
    /// The times at which the result is cut into separate blocks, in Unix nanoseconds and ascending order. A task that divides by time does
    /// not also divide by service.
    pub cuts: Vec<i64>,
    /// Whether the last result block covers a day that is not over yet. That block then gets merge level 1, so that it is merged with the
    /// rest of its day later.
    pub ends_in_open_day: bool,
    /// A number that selects which compactor runs the task. For example, with 3 compactors, lane 7 goes to the compactor with index 1, the
    /// remainder of 7 divided by 3.
    pub lane: usize,
    /// If set, the task converts its single source block into hourly sums that keep these labels.
    pub hourly_labels: Option<Vec<String>>,
}

impl From<MergeInputs> for MergeTask {
    fn from(job: MergeInputs) -> Self {
        Self { job, split_bits: 0, cuts: Vec::new(), ends_in_open_day: false, lane: 0, hourly_labels: None }
    }
}

/// The time windows and size limits by which merges are planned.
#[derive(Clone, Copy, Debug)]
pub struct MergePlanLimits {
    /// The lengths of the time windows whose blocks are merged together, for merge levels 1 and 2, in nanoseconds.
    pub windows_ns: [i64; 2],
    /// How long after its end a merge window counts as complete, in nanoseconds.
    pub grace_ns: i64,
    /// Maximum number of blocks per job.
    pub blocks_max: usize,
    /// Maximum total file size of a job's blocks.
    pub bytes_max: u64,
    /// Maximum number of services per block. If a merge window has more, its services are divided among several blocks (shards).
    pub services_max: usize,
    /// Whether blocks may be divided by time, which requires that all processes of the cluster can read the resulting blocks.
    pub may_cut: bool,
    /// The tenant's retention in nanoseconds. `None` if its profiles are kept for ever.
    pub retention_ns: Option<i64>,
    /// How many bytes the time range of a merge may hold under `compactor.retention-size`. `u64::MAX` if no size is set.
    pub range_bytes_max: u64,
}

impl MergePlanLimits {
    /// Maximum total number of partitions in the source blocks of a merge.
    fn partitions_max(&self) -> usize {
        // A merge may read at most half as many partitions as one block can hold. The margin is needed because the result can have more
        // partitions than the sources. A service that does not fit into memory is written as several partitions.
        (self.bytes_max / PARTITION_BYTES).clamp(PARTITIONS_MIN, PARTITIONS_MAX as u64 / 2) as usize
    }

    /// When the merge window with this number counts as complete, in Unix nanoseconds.
    fn completion_ns(&self, window: i64, window_ns: i64) -> i64 {
        window.saturating_add(1).saturating_mul(window_ns).saturating_add(self.grace_ns)
    }
}

impl From<&CompactorConfig> for MergePlanLimits {
    fn from(config: &CompactorConfig) -> Self {
        let nanos = |time: Duration| i64::try_from(time.as_nanos()).unwrap_or(i64::MAX);
        Self {
            windows_ns: [nanos(config.first_window).max(1), nanos(config.second_window).max(1)],
            grace_ns: nanos(config.window_grace),
            blocks_max: config.blocks_per_merge_max.max(2),
            bytes_max: config.memory_bytes_max.0 / 4,
            services_max: config.block_services_max,
            may_cut: false,
            retention_ns: None,
            range_bytes_max: u64::MAX,
        }
    }
}

/// Returns merge jobs, no two of which use the same block. Jobs of merge level 1 come before level 2, and older time windows come first.
/// The result is empty if nothing is left to merge. Blocks in `excluded` are ignored.
pub fn plan_merges<'a>(
    blocks: impl IntoIterator<Item = &'a BlockMeta>,
    excluded: &BTreeSet<Ulid>,
    limits: &MergePlanLimits,
    now_ns: i64,
) -> Vec<MergeInputs> {
    let mut blocks: Vec<&BlockMeta> = blocks.into_iter().filter(|block| !excluded.contains(&block.ulid)).collect();
    blocks.sort_by_key(|block| (block.min_time_ns, block.ulid));
    let mut jobs = Vec::new();
    let mut taken = BTreeSet::new();
    for (level, window_ns) in (1..).zip(limits.windows_ns) {
        let mut windows: BTreeMap<i64, Vec<&BlockMeta>> = BTreeMap::new();
        for block in blocks.iter().filter(|block| block.level < level && !taken.contains(&block.ulid)) {
            windows.entry(block.max_time_ns.div_euclid(window_ns)).or_default().push(block);
        }
        for (window, candidates) in windows {
            let is_complete = now_ns >= limits.completion_ns(window, window_ns);
            // Decide how many blocks a merge needs to be worthwhile. Two are enough if the time window has ended. An unfinished short
            // window will get more blocks, so it waits for `blocks_max` of them. An unfinished day is not merged at all.
            let blocks_min = match (is_complete, level) {
                (true, _) => 2,
                (false, 1) => limits.blocks_max,
                (false, _) => continue,
            };
            for group in groups(&candidates, limits).into_iter().filter(|group| group.len() >= blocks_min) {
                taken.extend(group.iter().copied());
                jobs.push(MergeInputs { level, blocks: group });
            }
        }
    }
    jobs
}

/// Returns the next time after `now_ns` at which a merge window that contains one of the blocks becomes complete, in Unix nanoseconds.
/// Until then, the merge plan for these blocks stays the same.
pub(crate) fn next_completion_ns<'a>(
    blocks: impl IntoIterator<Item = &'a BlockMeta>,
    limits: &MergePlanLimits,
    now_ns: i64,
) -> i64 {
    let completions = |block: &'a BlockMeta| {
        let windows = limits.windows_ns.into_iter().skip(block.level as usize);
        windows.map(move |window_ns| limits.completion_ns(block.max_time_ns.div_euclid(window_ns), window_ns))
    };
    blocks.into_iter().flat_map(completions).filter(|at_ns| *at_ns > now_ns).min().unwrap_or(i64::MAX)
}

/// Returns the Unix time in nanoseconds before which a large, already merged block of a day must not be merged again. Returns `None` for
/// other blocks. Without this pause, a few late profiles could cause the large block to be rewritten in every round.
fn rest_ends_ns(block: &BlockMeta, limits: &MergePlanLimits) -> Option<i64> {
    let written_ns = i64::try_from(block.ulid.timestamp_ms()).unwrap_or(0).saturating_mul(1_000_000);
    let rests = block.level >= 2 && !block.is_split && block.bytes > limits.bytes_max / RESTING_SHARE;
    rests.then(|| written_ns.saturating_add(limits.windows_ns[0]))
}

/// Groups blocks that are adjacent in time, within the limits on blocks, bytes and partitions.
fn groups(candidates: &[&BlockMeta], limits: &MergePlanLimits) -> Vec<Vec<Ulid>> {
    let partitions_max = limits.partitions_max();
    let mut out: Vec<Vec<Ulid>> = Vec::new();
    let mut bytes = u64::MAX;
    let mut partitions = 0;
    // Skip blocks that are too large to merge with any other. Such a block would end the current group, and so keep the smaller blocks
    // before and after it from being merged.
    for block in candidates.iter().filter(|block| block.bytes < limits.bytes_max) {
        bytes = bytes.saturating_add(block.bytes);
        partitions += block.partition_count();
        let is_full = out.last().is_none_or(|group| group.len() >= limits.blocks_max);
        if is_full || bytes > limits.bytes_max || partitions > partitions_max {
            out.push(Vec::new());
            bytes = block.bytes;
            partitions = block.partition_count();
        }
        out.last_mut().expect("a group was pushed above if the list was empty").push(block.ulid);
    }
    out
}

#[cfg(test)]
mod tests;
