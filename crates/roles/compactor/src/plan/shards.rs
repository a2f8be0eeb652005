//! Plans merges and splits for a catalog of format 2 (docs/design/shards.md#merging).
//!
//! A *shard* is a subset of the tenant's services, and a *window* is a fixed period whose blocks are merged together. The amount of data in
//! a window determines its number of shards. Blocks that cover more than one of these shards are split. Then the blocks of each shard are
//! merged until no two adjacent blocks fit into one job. A split makes shards smaller and a merge reduces the number of blocks, so
//! compaction terminates.

use std::collections::{BTreeMap, BTreeSet};

use flamelake_block::meta::{BlockMeta, Ulid};
use flamelake_block::shard::Shard;
use flamelake_block::sums::PROFILES_MIN_FOR_SUMS;
use flamelake_catalog::is_non_final_block_of_flush;

use super::{BlocksToMerge, MergeTask, PlanLimits, cuts, groups, rest_ends_ns, weeks};

/// A job that divides blocks by service (a split) writes at most `2^SPLIT_BITS_MAX` blocks. With more, the blocks would be so small that
/// their requests to the bucket would cost more than splitting twice.
const SPLIT_BITS_MAX: u8 = 4;
/// Maximum number of blocks that one plan rewrites only to add the precomputed sums that they lack.
const REWRITES_MAX: usize = 4;

/// The blocks whose newest rows are in one merge window. They are grouped by shard (a subset of the tenant's services), and sorted by their
/// oldest rows.
struct Window<'a> {
    number: i64,
    level: u32,
    is_complete: bool,
    shards: BTreeMap<Shard, Vec<&'a BlockMeta>>,
}

/// Returns merge tasks, no two of which use the same block. Tasks of merge level 1 come before level 2, and older time windows come first.
/// Blocks in `excluded` are ignored.
///
/// `compactors` is the number of compactors. Which of them gets a block does not depend on other blocks. So two compactors rarely pick the
/// same block, even if they plan with different versions of the catalog.
pub fn plan_sharded_merges<'a>(
    blocks: impl IntoIterator<Item = &'a BlockMeta>,
    excluded: &BTreeSet<Ulid>,
    limits: &PlanLimits,
    compactors: usize,
    now_ns: i64,
) -> Vec<MergeTask> {
    let is_free = |block: &&BlockMeta| !excluded.contains(&block.ulid) && !is_non_final_block_of_flush(block);
    let mut blocks: Vec<&BlockMeta> = blocks.into_iter().filter(is_free).collect();
    blocks.sort_by_key(|block| (block.min_time_ns, block.ulid));
    let mut by_week = weeks::take(&mut blocks, limits, now_ns);
    let (by_day, days_to_cut) = cuts::take_across_days(&mut blocks, limits, now_ns);
    let mut tasks = cuts::take_across_windows(&mut blocks, limits, now_ns);
    let mut busy_days = BTreeSet::new();
    for window in windows(blocks.iter().copied().filter(|block| block.level < 2), 1, limits, now_ns) {
        let own = window.tasks(limits, compactors, now_ns);
        if !own.is_empty() {
            let days = window.shards.values().flatten().map(|block| block.max_time_ns.div_euclid(limits.windows_ns[1]));
            busy_days.extend(days);
        }
        tasks.extend(own);
    }
    tasks.extend(by_day);
    // Do not merge a whole day while shorter windows of that day are being merged. Also wait while blocks that span several days are still
    // to be divided, which adds blocks to this day. Each such new block would cause the whole day to be rewritten.
    let is_busy = |day: &i64| busy_days.contains(day) || days_to_cut.iter().any(|days| days.contains(day));
    let mut unsummed = Vec::new();
    for day in windows(blocks, 2, limits, now_ns).filter(|day| day.is_complete && !is_busy(&day.number)) {
        let own = day.tasks(limits, compactors, now_ns);
        unsummed.extend(day.shards.into_values().flatten().filter(|block| own.is_empty() && lacks_sums(block, limits)));
        tasks.extend(own);
    }
    let taken = |tasks: &[MergeTask]| tasks.iter().flat_map(|task| task.job.blocks.clone()).collect::<BTreeSet<_>>();
    let in_days = taken(&tasks);
    let in_weeks = taken(&by_week);
    by_week.retain(|task| days_to_cut.is_empty() && !task.job.blocks.iter().any(|block| in_days.contains(block)));
    tasks.extend(by_week);
    unsummed.retain(|block| !in_weeks.contains(&block.ulid));
    // Rewrite the newest days first, because they are queried most. Only a few are planned at a time, so that merges of new blocks are not
    // delayed.
    let rewrite = |block: &BlockMeta| MergeTask {
        lane: block.ulid.random() as usize,
        ..BlocksToMerge { level: 2, blocks: vec![block.ulid] }.into()
    };
    tasks.extend(unsummed.into_iter().rev().take(REWRITES_MAX).map(rewrite));
    tasks
}

/// Returns the Unix time in nanoseconds after `now_ns` until which the plan for these blocks stays the same.
pub(crate) fn next_change_ns<'a>(
    blocks: impl IntoIterator<Item = &'a BlockMeta>,
    limits: &PlanLimits,
    now_ns: i64,
) -> i64 {
    let changes = |block: &BlockMeta| {
        let completion = |window_ns| limits.completion_ns(block.max_time_ns.div_euclid(window_ns), window_ns);
        let first_day = limits.completion_ns(block.min_time_ns.div_euclid(limits.windows_ns[1]), limits.windows_ns[1]);
        limits
            .windows_ns
            .map(completion)
            .into_iter()
            .chain(rest_ends_ns(block, limits))
            .chain([first_day, weeks::change_ns(block, limits)])
    };
    blocks.into_iter().flat_map(changes).filter(|at_ns| *at_ns > now_ns).min().unwrap_or(i64::MAX)
}

/// Whether a block should be rewritten to add precomputed sums. This waits until all processes can read block format 3. An earlier release
/// would drop `has_sums` from the catalog, and the block would be rewritten again and again.
fn lacks_sums(block: &BlockMeta, limits: &PlanLimits) -> bool {
    let is_worth = block.partitions.iter().any(|partition| partition.profiles >= PROFILES_MIN_FOR_SUMS)
        || block.profile_count() > PROFILES_MIN_FOR_SUMS / 4 * block.service_count().max(4) as u64;
    limits.may_cut && !block.has_sums && is_worth
}

fn windows<'a>(
    blocks: impl IntoIterator<Item = &'a BlockMeta>,
    level: u32,
    limits: &PlanLimits,
    now_ns: i64,
) -> impl Iterator<Item = Window<'a>> {
    let window_ns = limits.windows_ns[level as usize - 1];
    let mut windows = BTreeMap::new();
    for block in blocks {
        let number = block.max_time_ns.div_euclid(window_ns);
        let is_complete = now_ns >= limits.completion_ns(number, window_ns);
        let window = windows.entry(number).or_insert(Window { number, level, is_complete, shards: BTreeMap::new() });
        window.shards.entry(block.shard).or_default().push(block);
    }
    windows.into_values()
}

impl Window<'_> {
    fn tasks(&self, limits: &PlanLimits, compactors: usize, now_ns: i64) -> Vec<MergeTask> {
        let bits = self.bits(limits);
        let mut tasks = Vec::new();
        for (shard, blocks) in &self.shards {
            // Spread the tasks: consecutive time windows, and consecutive shards (subsets of the tenant's services), go to different
            // compactors.
            let lane = (self.number.unsigned_abs() as usize).wrapping_add(shard.index() as usize);
            let task = |blocks, split_bits, lane| MergeTask {
                split_bits,
                lane,
                ..BlocksToMerge { level: self.level, blocks }.into()
            };
            // If this shard (a subset of the tenant's services) is too large, split its blocks. Otherwise merge them, but wait while a
            // larger shard that contains this one still has to be split. That split would add blocks to this shard.
            if shard.prefix_bits() < bits {
                let split_bits = (bits - shard.prefix_bits()).min(SPLIT_BITS_MAX);
                for seat in 0..compactors {
                    let is_own = |block: &&BlockMeta| block.ulid.random() % compactors as u128 == seat as u128;
                    let own: Vec<&BlockMeta> = blocks.iter().copied().filter(is_own).collect();
                    tasks.extend(self.splits(&own, limits).into_iter().map(|group| task(group, split_bits, seat)));
                }
            } else if !shard.ancestors().any(|larger| self.shards.contains_key(&larger)) {
                if limits.may_cut && self.is_complete && cuts::bytes_of(blocks) > limits.bytes_max {
                    tasks.extend(
                        cuts::separate(blocks, self.level, limits, now_ns)
                            .into_iter()
                            .map(|task| MergeTask { lane, ..task }),
                    );
                } else {
                    tasks.extend(self.merges(blocks, limits, now_ns).into_iter().map(|group| task(group, 0, lane)));
                }
            }
        }
        tasks
    }

    /// Groups the blocks of an oversized shard (a subset of the tenant's services) into the jobs that split them. Until the time window has
    /// ended, only groups with the maximum number of blocks are returned.
    fn splits(&self, blocks: &[&BlockMeta], limits: &PlanLimits) -> Vec<Vec<Ulid>> {
        let mut groups = groups(blocks, limits);
        groups.pop_if(|last| !self.is_complete && last.len() < limits.blocks_max);
        // A job that divides blocks by service holds only one service in memory at a time, so it can also process a block that is too large
        // for any group.
        groups.extend(blocks.iter().filter(|block| block.bytes >= limits.bytes_max).map(|block| vec![block.ulid]));
        groups
    }

    /// Groups into merge jobs the blocks of a shard (a subset of the tenant's services) that needs no further split. Until the time window
    /// has ended, only groups with the maximum number of new blocks are returned.
    fn merges(&self, blocks: &[&BlockMeta], limits: &PlanLimits, now_ns: i64) -> Vec<Vec<Ulid>> {
        let is_ready = |block: &&BlockMeta| match self.is_complete {
            true => rest_ends_ns(block, limits).is_none_or(|end_ns| end_ns <= now_ns),
            false => block.level == 0,
        };
        let mut groups = groups(&blocks.iter().copied().filter(is_ready).collect::<Vec<_>>(), limits);
        groups.retain(|group| group.len() >= if self.is_complete { 2 } else { limits.blocks_max });
        groups
    }

    /// Returns into how many shards (subsets of the services) this time window is divided, as a base-2 logarithm: 3 means 8 shards. Shards
    /// are never joined, so the number never decreases.
    fn bits(&self, limits: &PlanLimits) -> u8 {
        // If `size` exceeds `max`, returns how many halvings bring it down to `max / share`; otherwise 0. Aiming below `max` leaves the
        // resulting blocks room to grow.
        let needed = |size: u64, max: u64, share: u64| match size > max {
            true => (size.div_ceil((max / share).max(1)) - 1).checked_ilog2().map_or(0, |bits| bits + 1),
            false => 0,
        };
        let bytes = self.shards.values().flatten().map(|block| block.bytes).fold(0, u64::saturating_add);
        let services = self.services() as u64;
        let services_max = limits.services_max.min(limits.partitions_max() / 2) as u64;
        let wanted = needed(bytes, limits.bytes_max, 2).max(needed(services, services_max, 4));
        // A service is never divided among shards, so limit the shards by the number of services. Additional shards would be empty.
        let useful = (services / 2).checked_ilog2().unwrap_or(0).min(Shard::BITS_MAX.into());
        self.shards.keys().map(|shard| shard.prefix_bits()).fold(wanted.min(useful) as u8, u8::max)
    }

    /// Returns a lower bound for the number of services in this time window. The bound becomes exact as the blocks are merged.
    fn services(&self) -> usize {
        let mut by_bits = [0; Shard::BITS_MAX as usize + 1];
        for (shard, blocks) in &self.shards {
            by_bits[usize::from(shard.prefix_bits())] +=
                blocks.iter().map(|block| block.service_count()).max().unwrap_or(0);
        }
        by_bits.into_iter().max().unwrap_or(0)
    }
}

#[cfg(test)]
mod tests;
