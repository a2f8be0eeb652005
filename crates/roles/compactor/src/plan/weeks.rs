//! Plans the merges that combine the blocks of seven days into one block per week, which is merge level 3 (docs/design/shards.md#weeks).
//!
//! The retention can remove only whole blocks. So a week's block is divided into days again before its first day expires. The module `cuts`
//! plans that division, as for any other block that spans several days.

use std::collections::BTreeMap;

use flamelake_block::meta::BlockMeta;

use super::{MergeInputs, MergePlanLimits, MergeTask, cuts, groups, rest_ends_ns};

const LEVEL: u32 = 3;
const DAYS: i64 = 7;
/// A safety margin in days, which is used twice. A week's blocks are merged this long after the week has ended, to allow for late rows. The
/// merged block is divided into days again this long before its first day begins to expire.
const MARGIN_DAYS: i64 = 1;
/// The minimum lifetime of a week's merged block, in days. Before it expires, such a block must be divided into days again. If that would
/// happen sooner, the week is not merged, because rewriting its rows twice would not pay off.
const STAY_DAYS_MIN: i64 = 14;
/// Maximum number of profiles in the block of a week. A query whose range ends inside a block reads all profiles of the selected services
/// in that block. So the block of a week must not be much larger than the block of a busy day.
const PROFILES_MAX: u64 = 500_000;

/// Returns the tasks that merge the blocks of seven days into one block per week. The caller must drop such a task if another task uses one
/// of its blocks. Also removes existing week blocks from `blocks`, unless they are due to be divided into days again.
pub(super) fn take(blocks: &mut Vec<&BlockMeta>, limits: &MergePlanLimits, now_ns: i64) -> Vec<MergeTask> {
    let mut weeks = BTreeMap::<i64, BTreeMap<_, Vec<&BlockMeta>>>::new();
    for block in blocks.iter() {
        weeks.entry(week_of(block.max_time_ns, limits)).or_default().entry(block.shard).or_default().push(block);
    }
    let fits = |own: &Vec<&BlockMeta>| {
        own.len() == 1
            || cuts::bytes_of(own) <= limits.bytes_max / 2
                && own.iter().map(|block| block.profile_count()).sum::<u64>() <= PROFILES_MAX
                && groups(own, limits).len() == 1
    };
    // Skip a week whose blocks divide the services in different ways, for example one block with all services and another with half of
    // them. A merge reads only blocks with the same subset of services (shard). It could therefore miss the second copy of a retried push.
    weeks.retain(|week, shards| {
        let is_nested = shards.keys().any(|shard| shard.ancestors().any(|larger| shards.contains_key(&larger)));
        shards.retain(|_, own| fits(own));
        now_ns < cut_ns(*week, limits) && !is_nested
    });
    blocks.retain(|block| {
        let week = week_of(block.max_time_ns, limits);
        block.level < LEVEL
            || week_of(block.min_time_ns, limits) != week
            || weeks.get(&week).is_none_or(|shards| !shards.contains_key(&block.shard))
    });
    let mut tasks = Vec::new();
    for (week, shards) in weeks.into_iter().filter(|(week, _)| limits.may_cut && merge_ns(*week, limits) <= now_ns) {
        for (shard, own) in shards.into_iter().filter(|(_, own)| own.len() > 1) {
            let is_due = match own.iter().find(|block| block.level >= LEVEL) {
                Some(merged) => rest_ends_ns(merged, limits).is_none_or(|end_ns| end_ns <= now_ns),
                None => now_ns.saturating_add(days_ns(STAY_DAYS_MIN, limits)) < cut_ns(week, limits),
            };
            let job = MergeInputs { level: LEVEL, blocks: own.iter().map(|block| block.ulid).collect() };
            tasks.extend(is_due.then(|| MergeTask {
                lane: week.unsigned_abs() as usize + shard.hash_prefix_value() as usize,
                ..job.into()
            }));
        }
    }
    tasks
}

/// Returns the Unix time in nanoseconds at which the block is due to be merged with the rest of its week. If the block already covers a
/// week, returns the time at which it is due to be divided into days.
pub(super) fn change_ns(block: &BlockMeta, limits: &MergePlanLimits) -> i64 {
    let week = week_of(block.max_time_ns, limits);
    if block.level < LEVEL { merge_ns(week, limits) } else { cut_ns(week, limits) }
}

fn days_ns(days: i64, limits: &MergePlanLimits) -> i64 {
    limits.windows_ns[1].saturating_mul(days)
}

fn week_of(time_ns: i64, limits: &MergePlanLimits) -> i64 {
    time_ns.div_euclid(days_ns(DAYS, limits))
}

fn merge_ns(week: i64, limits: &MergePlanLimits) -> i64 {
    limits.completion_ns(week, days_ns(DAYS, limits)).saturating_add(days_ns(MARGIN_DAYS, limits))
}

fn cut_ns(week: i64, limits: &MergePlanLimits) -> i64 {
    limits
        .retention_ns
        .map_or(i64::MAX, |retention_ns| days_ns(week * DAYS - MARGIN_DAYS, limits).saturating_add(retention_ns))
}
