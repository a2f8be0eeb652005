//! Plans the level above the day (docs/design/shards.md#weeks).
//!
//! A block of a week that must not stay is left to `cuts`, which divides it into days like any other block that has several.

use std::collections::BTreeMap;

use flamelake_block::meta::BlockMeta;

use super::{Job, PlanLimits, Task, cuts, groups, rest_ends_ns};

const LEVEL: u32 = 3;
const DAYS: i64 = 7;
/// A week waits this many days for late rows. It is cut this long before its first day begins to expire.
const MARGIN_DAYS: i64 = 1;
/// It is merged only if it can stay for this many days, because it has to be written twice more.
const STAY_DAYS_MIN: i64 = 14;
/// The end of a range reads all profiles of its partitions, so a week must not have many more than a large day.
const PROFILES_MAX: u64 = 500_000;

/// Takes the blocks of the weeks that stay, and returns the merges of weeks. These must wait for all other tasks of their blocks.
pub(super) fn take(blocks: &mut Vec<&BlockMeta>, limits: &PlanLimits, now_ns: i64) -> Vec<Task> {
    let mut weeks = BTreeMap::<i64, BTreeMap<_, Vec<&BlockMeta>>>::new();
    for block in blocks.iter() {
        weeks.entry(week_of(block.max_time_ns, limits)).or_default().entry(block.shard).or_default().push(block);
    }
    let fits = |own: &Vec<&BlockMeta>| {
        own.len() == 1
            || cuts::bytes_of(own) <= limits.bytes_max / 2
                && own.iter().map(|block| block.profiles()).sum::<u64>() <= PROFILES_MAX
                && groups(own, limits).len() == 1
    };
    // Copies of a push meet only within one shard.
    weeks.retain(|week, shards| {
        let is_nested = shards.keys().any(|shard| shard.ancestors().any(|larger| shards.contains_key(&larger)));
        shards.retain(|_, own| fits(own));
        now_ns < cut_ns(*week, limits) && !is_nested
    });
    blocks.retain(|block| {
        let week = week_of(block.max_time_ns, limits);
        block.level < LEVEL
            || week_of(block.min_time_ns, limits) != week
            || weeks.get(&week).is_none_or(|it| !it.contains_key(&block.shard))
    });
    let mut tasks = Vec::new();
    for (week, shards) in weeks.into_iter().filter(|(week, _)| limits.may_cut && merge_ns(*week, limits) <= now_ns) {
        for (shard, own) in shards.into_iter().filter(|(_, own)| own.len() > 1) {
            let is_due = match own.iter().find(|block| block.level >= LEVEL) {
                Some(merged) => rest_ends_ns(merged, limits).is_none_or(|end_ns| end_ns <= now_ns),
                None => now_ns.saturating_add(days_ns(STAY_DAYS_MIN, limits)) < cut_ns(week, limits),
            };
            let job = Job { level: LEVEL, blocks: own.iter().map(|block| block.ulid).collect() };
            tasks.extend(
                is_due.then(|| Task { lane: week.unsigned_abs() as usize + shard.index() as usize, ..job.into() }),
            );
        }
    }
    tasks
}

/// When the week of a block is merged, or cut if it has been.
pub(super) fn change_ns(block: &BlockMeta, limits: &PlanLimits) -> i64 {
    let week = week_of(block.max_time_ns, limits);
    if block.level < LEVEL { merge_ns(week, limits) } else { cut_ns(week, limits) }
}

fn days_ns(days: i64, limits: &PlanLimits) -> i64 {
    limits.windows_ns[1].saturating_mul(days)
}

fn week_of(time_ns: i64, limits: &PlanLimits) -> i64 {
    time_ns.div_euclid(days_ns(DAYS, limits))
}

fn merge_ns(week: i64, limits: &PlanLimits) -> i64 {
    limits.completion_ns(week, days_ns(DAYS, limits)).saturating_add(days_ns(MARGIN_DAYS, limits))
}

fn cut_ns(week: i64, limits: &PlanLimits) -> i64 {
    limits
        .retention_ns
        .map_or(i64::MAX, |retention_ns| days_ns(week * DAYS - MARGIN_DAYS, limits).saturating_add(retention_ns))
}
