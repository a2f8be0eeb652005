//! Plans merges and splits for tenants whose blocks can be divided by service, which requires catalog format 2
//! (docs/design/shards.md#merging).
//!
//! A *shard* is a subset of the tenant's services, and a *window* is a fixed period whose blocks are merged together. The amount of data in
//! a window determines its number of shards. Blocks that cover more than one of these shards are split. Then the blocks of each shard are
//! merged until no two adjacent blocks fit into one job. A split makes shards smaller and a merge reduces the number of blocks, so
//! compaction terminates.

mod open_day;

use std::collections::{BTreeMap, BTreeSet};

use flamelake_block::meta::{BlockMeta, Ulid};
use flamelake_block::shard::Shard;
use flamelake_block::sums::PROFILES_MIN_FOR_PRECOMPUTED_SUMS;
use flamelake_catalog::is_non_final_block_of_flush;

use super::{MergeInputs, MergePlanLimits, MergeTask, cuts, groups, rest_ends_ns, weeks};

/// Maximum number of hash bits that one job adds when it divides blocks by service. With 4 bits, a job writes at most 16 blocks. Writing
/// more and smaller blocks would cost more in bucket requests than dividing in two steps.
const SPLIT_BITS_MAX: u8 = 4;
/// Some older blocks lack the precomputed sums that speed up queries, and are rewritten to add them. This is the maximum number of such
/// rewrites in one merge plan.
const REWRITES_MAX: usize = 4;

/// The blocks of one merge window, which is a fixed period whose blocks are merged together. A block belongs to the window of its newest
/// row. The blocks are grouped by the subset of services that they hold (their shard), and sorted by start time.
struct Window<'a> {
    number: i64,
    level: u32,
    is_complete: bool,
    shards: BTreeMap<Shard, Vec<&'a BlockMeta>>,
}

/// Returns merge tasks, no two of which use the same block. Tasks of merge level 1 come before level 2, and older time windows come first.
/// Blocks in `excluded` are ignored.
///
/// Each task is assigned to one of `compactor_count` compactors. The assignment of a block does not depend on other blocks. So two
/// compactors rarely pick the same block, even if they plan with different versions of the catalog.
pub fn plan_sharded_merges<'a>(
    blocks: impl IntoIterator<Item = &'a BlockMeta>,
    excluded: &BTreeSet<Ulid>,
    limits: &MergePlanLimits,
    compactor_count: usize,
    now_ns: i64,
) -> Vec<MergeTask> {
    let is_free = |block: &&BlockMeta| !excluded.contains(&block.ulid) && !is_non_final_block_of_flush(block);
    let mut blocks: Vec<&BlockMeta> = blocks.into_iter().filter(is_free).collect();
    blocks.sort_by_key(|block| (block.min_time_ns, block.ulid));
    let mut by_week = weeks::take(&mut blocks, limits, now_ns);
    let (by_day, days_to_cut) = cuts::take_across_days(&mut blocks, limits, now_ns);
    let mut tasks = cuts::take_across_windows(&mut blocks, limits, now_ns);
    let taken = |tasks: &[MergeTask]| tasks.iter().flat_map(|task| task.job.blocks.clone()).collect::<BTreeSet<_>>();
    let short: Vec<_> = windows(blocks.iter().copied().filter(|block| block.level < 2), 1, limits, now_ns).collect();
    // A cut will add blocks to earlier windows, so joining those now would be done twice.
    let joined = if tasks.is_empty() { open_day::join(&short, limits, now_ns) } else { Vec::new() };
    let in_joined = taken(&joined);
    let mut busy_days = BTreeSet::new();
    for window in short {
        let mut own = window.tasks(limits, compactor_count, now_ns);
        own.retain(|task| !task.job.blocks.iter().any(|block| in_joined.contains(block)));
        if !own.is_empty() {
            let days = window.shards.values().flatten().map(|block| block.max_time_ns.div_euclid(limits.windows_ns[1]));
            busy_days.extend(days);
        }
        tasks.extend(own);
    }
    tasks.extend(joined);
    tasks.extend(by_day);
    // Postpone the merge of a whole day while other tasks will still add blocks to that day. Those tasks merge shorter windows of the day,
    // or divide blocks that span several days. Otherwise each new block would cause the whole day to be rewritten.
    let is_busy = |day: &i64| busy_days.contains(day) || days_to_cut.iter().any(|days| days.contains(day));
    let mut unsummed = Vec::new();
    for day in windows(blocks, 2, limits, now_ns).filter(|day| day.is_complete && !is_busy(&day.number)) {
        let own = day.tasks(limits, compactor_count, now_ns);
        unsummed.extend(day.shards.into_values().flatten().filter(|block| own.is_empty() && lacks_sums(block, limits)));
        tasks.extend(own);
    }
    let in_days = taken(&tasks);
    let in_weeks = taken(&by_week);
    by_week.retain(|task| days_to_cut.is_empty() && !task.job.blocks.iter().any(|block| in_days.contains(block)));
    tasks.extend(by_week);
    unsummed.retain(|block| !in_weeks.contains(&block.ulid));
    // Rewrite the blocks that lack precomputed sums. Begin with the newest days, because they are queried most. Plan only a few rewrites at
    // a time, so that merges of new blocks are not delayed.
    let rewrite = |block: &BlockMeta| MergeTask {
        lane: block.ulid.random() as usize,
        ..MergeInputs { level: 2, blocks: vec![block.ulid] }.into()
    };
    tasks.extend(unsummed.into_iter().rev().take(REWRITES_MAX).map(rewrite));
    tasks
}

/// Returns the next time at which the merge plan for these blocks can change, for example because a day ends. The result is in Unix
/// nanoseconds, or `i64::MAX` if no change lies ahead.
pub(crate) fn next_change_ns<'a>(
    blocks: impl IntoIterator<Item = &'a BlockMeta>,
    limits: &MergePlanLimits,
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

/// Whether a block should be rewritten to add the precomputed sums that speed up queries. The result is false until all processes can read
/// block format 3. An older release would drop the flag `has_sums` from the catalog, so the block would be rewritten again and again.
fn lacks_sums(block: &BlockMeta, limits: &MergePlanLimits) -> bool {
    let is_worth = block.partitions.iter().any(|partition| partition.profiles >= PROFILES_MIN_FOR_PRECOMPUTED_SUMS)
        || block.profile_count() > PROFILES_MIN_FOR_PRECOMPUTED_SUMS / 4 * block.service_count().max(4) as u64;
    limits.may_cut && !block.has_sums && is_worth
}

fn windows<'a>(
    blocks: impl IntoIterator<Item = &'a BlockMeta>,
    level: u32,
    limits: &MergePlanLimits,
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
    fn tasks(&self, limits: &MergePlanLimits, compactors: usize, now_ns: i64) -> Vec<MergeTask> {
        let bits = self.bits(limits);
        let mut tasks = Vec::new();
        for (shard, blocks) in &self.shards {
            let lane = self.lane(*shard);
            let task = |blocks, split_bits, lane| MergeTask {
                split_bits,
                lane,
                ..MergeInputs { level: self.level, blocks }.into()
            };
            // A shard is a subset of the tenant's services. If this shard is too large, split it into smaller shards. Otherwise merge its
            // blocks, unless a larger shard that contains it still has blocks. Splitting those will add blocks here, so the merge waits.
            if shard.hash_prefix_length() < bits {
                let split_bits = (bits - shard.hash_prefix_length()).min(SPLIT_BITS_MAX);
                for position in 0..compactors {
                    let is_own = |block: &&BlockMeta| block.ulid.random() % compactors as u128 == position as u128;
                    let own: Vec<&BlockMeta> = blocks.iter().copied().filter(is_own).collect();
                    tasks.extend(self.splits(&own, limits).into_iter().map(|group| task(group, split_bits, position)));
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

    /// Spreads the merges: consecutive time windows, and consecutive shards, go to different compactors.
    fn lane(&self, shard: Shard) -> usize {
        (self.number.unsigned_abs() as usize).wrapping_add(shard.hash_prefix_value() as usize)
    }

    /// Groups the blocks of an oversized shard (a subset of the tenant's services) into jobs that split it into smaller shards. If the last
    /// group has fewer than `blocks_max` blocks, it is postponed until more blocks arrive or the time window ends.
    fn splits(&self, blocks: &[&BlockMeta], limits: &MergePlanLimits) -> Vec<Vec<Ulid>> {
        let mut groups = groups(blocks, limits);
        groups.pop_if(|last| !self.is_complete && last.len() < limits.blocks_max);
        // A block that exceeds the size limit of a job gets a job of its own. That is safe, because a job that divides blocks by service
        // holds only one service in memory at a time.
        groups.extend(blocks.iter().filter(|block| block.bytes >= limits.bytes_max).map(|block| vec![block.ulid]));
        groups
    }

    /// Groups the blocks of a shard (a subset of the tenant's services) into merge jobs, if the shard needs no splitting. Until the time
    /// window has ended, only newly flushed blocks are merged, and only in full groups of `blocks_max`.
    fn merges(&self, blocks: &[&BlockMeta], limits: &MergePlanLimits, now_ns: i64) -> Vec<Vec<Ulid>> {
        let is_ready = |block: &&BlockMeta| match self.is_complete {
            true => rest_ends_ns(block, limits).is_none_or(|end_ns| end_ns <= now_ns),
            false => block.level == 0,
        };
        let mut groups = groups(&blocks.iter().copied().filter(is_ready).collect::<Vec<_>>(), limits);
        groups.retain(|group| group.len() >= if self.is_complete { 2 } else { limits.blocks_max });
        groups
    }

    /// Returns the number of hash bits by which the services of this time window are divided into subsets (shards). For example, 3 bits
    /// give 8 shards. Shards are never joined, so the number never decreases.
    fn bits(&self, limits: &MergePlanLimits) -> u8 {
        // Returns how many times the data must be split in half, or 0 if `size` is within `max`. The halving continues until the size is at
        // most `max / share`, so that the resulting blocks have room to grow. For example, a size of 150 with a `max` of 100 and a `share`
        // of 4 needs 3 halvings.
        let needed = |size: u64, max: u64, share: u64| match size > max {
            true => (size.div_ceil((max / share).max(1)) - 1).checked_ilog2().map_or(0, |bits| bits + 1),
            false => 0,
        };
        let bytes = self.shards.values().flatten().map(|block| block.bytes).fold(0, u64::saturating_add);
        let services = self.services() as u64;
        let services_max = limits.services_max.min(limits.partitions_max() / 2) as u64;
        let wanted = needed(bytes, limits.bytes_max, 2).max(needed(services, services_max, 4));
        // Each service belongs to exactly one shard, so too many shards would leave some empty. Allow at most one shard per two services.
        let useful = (services / 2).checked_ilog2().unwrap_or(0).min(Shard::PREFIX_BITS_MAX.into());
        self.shards.keys().map(|shard| shard.hash_prefix_length()).fold(wanted.min(useful) as u8, u8::max)
    }

    /// Returns a lower bound for the number of services in this time window. The bound becomes exact as the blocks are merged.
    fn services(&self) -> usize {
        let mut by_bits = [0; Shard::PREFIX_BITS_MAX as usize + 1];
        for (shard, blocks) in &self.shards {
            by_bits[usize::from(shard.hash_prefix_length())] +=
                blocks.iter().map(|block| block.service_count()).max().unwrap_or(0);
        }
        by_bits.into_iter().max().unwrap_or(0)
    }
}

#[cfg(test)]
mod tests;
