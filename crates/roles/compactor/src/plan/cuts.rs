//! Plans where blocks are cut by time (docs/design/shards.md#rows-belong-to-their-own-time).
//!
//! A retried push can be stored by two ingesters, and a merge drops the duplicate only if it reads both copies. The copies have the same
//! service and time. So blocks are cut and merged until no two blocks of a shard (a subset of the tenant's services) overlap in time.
//!
//! All lists of blocks here are sorted by the time of their oldest rows. A `take_…` function removes the blocks that it plans for from the
//! list.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use flamelake_block::meta::BlockMeta;

use super::{MergeInputs, MergePlanLimits, MergeTask, RESTING_SHARE, groups, rest_ends_ns};

/// Maximum number of points in time at which one job divides its rows. With 15 such points, a job writes at most 16 blocks, as many as when
/// it divides rows by service.
const CUTS_MAX: u64 = 15;
/// Maximum number of time ranges into which the blocks of one `compactor.first-window` are divided. Each resulting block repeats the symbol
/// table, so shorter ranges would hardly give smaller blocks.
const PARTS_PER_WINDOW_MAX: i64 = 128;

/// Plans the tasks that divide each multi-day block into one block per day, and removes the planned blocks from `blocks`. A block is
/// divided only after its first day has ended. Returns the tasks, and the ranges of days (counted from the Unix epoch) that will get new
/// blocks.
pub(super) fn take_across_days(
    blocks: &mut Vec<&BlockMeta>,
    limits: &MergePlanLimits,
    now_ns: i64,
) -> (Vec<MergeTask>, Vec<RangeInclusive<i64>>) {
    let day_ns = limits.windows_ns[1];
    let is_complete = |day: &i64| now_ns >= limits.completion_ns(*day, day_ns);
    let is_due = |days: RangeInclusive<i64>| limits.may_cut && days.start() < days.end() && is_complete(days.start());
    let due: Vec<_> = blocks.extract_if(.., |block| is_due(windows_of(block, day_ns))).collect();
    let mut tasks = Vec::new();
    let mut taken = BTreeSet::new();
    for block in &due {
        let days = windows_of(block, day_ns);
        let mut task =
            MergeTask { ends_in_open_day: !is_complete(days.end()), ..cut(block, 2, multiples(block, day_ns)) };
        // The task splits a multi-day block into one block per day. If the other blocks of its first day are small, merge them into that
        // day's new block now, to save a separate job.
        let position = |day: i64| blocks.partition_point(|other| other.min_time_ns.div_euclid(day_ns) < day);
        let first_day = &blocks[position(*days.start())..position(days.start() + 1)];
        let is_free = |other: &&BlockMeta| other.shard == block.shard && !taken.contains(&other.ulid);
        if first_day.iter().all(is_free)
            && bytes_of(first_day) <= limits.bytes_max / RESTING_SHARE
            && let [group] = &groups(&[first_day, &[*block]].concat(), limits)[..]
            && group.contains(&block.ulid)
        {
            task.job.blocks.clone_from(group);
            taken.extend(group.iter().copied());
        }
        tasks.push(task);
    }
    blocks.retain(|block| !taken.contains(&block.ulid));
    (tasks, due.iter().map(|block| windows_of(block, day_ns)).collect())
}

/// Plans the tasks that divide blocks at the boundaries of the short merge windows (`compactor.first-window`), and removes these blocks
/// from `blocks`.
///
/// A block is divided if it spans several windows, and overlaps another ingester's block in one of the earlier windows. The two blocks may
/// hold the same retried profile, and the division lets a merge drop the duplicate early. Days that have ended are skipped, because the
/// merge of the whole day drops their duplicates.
pub(super) fn take_across_windows(
    blocks: &mut Vec<&BlockMeta>,
    limits: &MergePlanLimits,
    now_ns: i64,
) -> Vec<MergeTask> {
    let [window_ns, day_ns] = limits.windows_ns;
    let is_open = |block: &BlockMeta| now_ns < limits.completion_ns(block.min_time_ns.div_euclid(day_ns), day_ns);
    let mut open: Vec<_> =
        blocks.iter().copied().filter(|block| limits.may_cut && block.level < 2 && is_open(block)).collect();
    open.sort_by_key(|block| block.max_time_ns);
    let mut tasks = Vec::new();
    for block in &open {
        let window_of = |other: &BlockMeta| other.max_time_ns.div_euclid(window_ns);
        let overlapping = &open[open.partition_point(|other| other.max_time_ns < block.min_time_ns)..];
        let earlier = overlapping.iter().take_while(|other| window_of(other) < window_of(block));
        let rivals =
            earlier.filter(|other| other.shard.overlaps(block.shard) && have_several_ingesters(&[block, other]));
        let cuts: BTreeSet<i64> = rivals.map(|other| (window_of(other) + 1) * window_ns).collect();
        if !cuts.is_empty() {
            tasks.push(cut(block, 1, cuts.into_iter().take(CUTS_MAX as usize).collect()));
        }
    }
    let taken: BTreeSet<_> = tasks.iter().map(|task| task.job.blocks[0]).collect();
    blocks.retain(|block| !taken.contains(&block.ulid));
    tasks
}

/// Plans the tasks for blocks that belong to one finished merge window but are too large for a single merge. Blocks that overlap in time
/// are divided by time until the parts fit into a merge, and are then merged. Adjacent blocks that do not overlap are merged only
/// afterwards.
pub(super) fn separate(blocks: &[&BlockMeta], level: u32, limits: &MergePlanLimits, now_ns: i64) -> Vec<MergeTask> {
    let merges = |blocks: &[&BlockMeta]| {
        let groups = groups(blocks, limits).into_iter().filter(|group| group.len() > 1);
        groups.map(|blocks| MergeTask::from(MergeInputs { level, blocks })).collect::<Vec<_>>()
    };
    let is_resting = |block: &&BlockMeta| rest_ends_ns(block, limits).is_some_and(|end_ns| end_ns > now_ns);
    let mut tasks = Vec::new();
    let mut overlapping = BTreeSet::new();
    let mut end_ns = i64::MIN;
    // A chain is a run of blocks in which each one overlaps an earlier one in time.
    let chains = blocks.chunk_by(|block, next| {
        end_ns = end_ns.max(block.max_time_ns);
        next.min_time_ns <= end_ns
    });
    // Handle overlapping blocks now only if this is the merge of a whole day, or if they come from several ingesters. Blocks of a single
    // ingester rarely hold duplicates, because the ingester drops retried pushes itself unless they are very late.
    for chain in chains.filter(|chain| chain.len() > 1 && (level == 2 || have_several_ingesters(chain))) {
        overlapping.extend(chain.iter().map(|block| block.ulid));
        if !chain.iter().any(is_resting) {
            let cuts = cut_to_fit(chain, level, limits);
            tasks.extend(if cuts.is_empty() { merges(chain) } else { cuts });
        }
    }
    if !tasks.is_empty() {
        return tasks;
    }
    // Some blocks cannot be merged now. Do not merge their earlier neighbours with their later ones, because the result would overlap the
    // skipped block in time.
    let stays =
        |block: &&BlockMeta| overlapping.contains(&block.ulid) || is_resting(block) || block.bytes >= limits.bytes_max;
    blocks.split(stays).flat_map(merges).collect()
}

/// Plans the tasks that divide overlapping blocks by time, so that the parts fit into a merge. All blocks are divided at the same points in
/// time. The rows between two such points fill about half the size limit of a merge. The distance between the points is a power of two in
/// nanoseconds, so that the points of a later plan line up with them.
fn cut_to_fit(chain: &[&BlockMeta], level: u32, limits: &MergePlanLimits) -> Vec<MergeTask> {
    if bytes_of(chain) <= limits.bytes_max {
        return Vec::new();
    }
    let span_ns = chain.iter().map(|block| block.max_time_ns.abs_diff(chain[0].min_time_ns)).max().unwrap_or(0);
    let parts = bytes_of(chain).div_ceil((limits.bytes_max / 2).max(1));
    let step_min = (limits.windows_ns[0] / PARTS_PER_WINDOW_MAX).unsigned_abs().next_power_of_two();
    let step_ns = 1 << (span_ns / parts).max(step_min).ilog2();
    chain
        .iter()
        .map(|block| cut(block, level, multiples(block, step_ns)))
        .filter(|task| !task.cuts.is_empty())
        .collect()
}

fn cut(block: &BlockMeta, level: u32, cuts: Vec<i64>) -> MergeTask {
    MergeTask { cuts, lane: block.ulid.random() as usize, ..MergeInputs { level, blocks: vec![block.ulid] }.into() }
}

/// Returns the times at which to divide a block: the multiples of `step_ns` within its time range. If there are more than `CUTS_MAX`, some
/// are skipped, and later jobs divide the resulting blocks further.
fn multiples(block: &BlockMeta, step_ns: i64) -> Vec<i64> {
    let (first, last) = windows_of(block, step_ns).into_inner();
    let every = last.abs_diff(first).div_ceil(CUTS_MAX).max(1) as usize;
    (first..last).step_by(every).map(|number| (number + 1) * step_ns).collect()
}

fn windows_of(block: &BlockMeta, window_ns: i64) -> RangeInclusive<i64> {
    block.min_time_ns.div_euclid(window_ns)..=block.max_time_ns.div_euclid(window_ns)
}

/// Whether the rows of the blocks come from more than one ingester. Several logs of one ingester count as one, because an ingester still
/// detects duplicate profile ids after a restart.
fn have_several_ingesters(blocks: &[&BlockMeta]) -> bool {
    let mut ingesters = blocks.iter().flat_map(|block| &block.log_ranges).map(|range| range.log.split('/').next());
    ingesters.next().is_some_and(|first| ingesters.any(|other| other != first))
}

pub(super) fn bytes_of(blocks: &[&BlockMeta]) -> u64 {
    blocks.iter().map(|block| block.bytes).fold(0, u64::saturating_add)
}

#[cfg(test)]
mod tests;
