//! Lets the merge of a short window take the earlier blocks of its day along (docs/design/shards.md#the-day-so-far).
//!
//! Every block repeats the symbols of its services, and a query pays for each copy. Without this rule, today would have up to twelve such
//! blocks until it ends. The rule adds no job, because it only extends merges that are due anyway.

use std::collections::BTreeSet;

use flamelake_block::meta::BlockMeta;
use flamelake_block::shard::Shard;

use super::Window;
use crate::plan::{MergeInputs, MergePlanLimits, MergeTask, cuts, groups};

/// An earlier window is taken along if it has at most this many times the bytes of the job so far. A large block therefore waits until
/// enough has arrived after it, and a row is rewritten only a few times a day.
const GROWTH_MAX: u64 = 4;
/// An extended job reads at most `1 / BYTES_SHARE` of the size limit of a merge. Its result belongs to a single window, and must not
/// make that window look large enough for more shards.
const BYTES_SHARE: u64 = 4;

/// Returns the merges that cover several of these short windows, which must be in order of time. They replace the windows' own tasks for
/// the same blocks.
pub(super) fn join(windows: &[Window<'_>], limits: &MergePlanLimits, now_ns: i64) -> Vec<MergeTask> {
    let [window_ns, day_ns] = limits.windows_ns;
    // Retention removes only whole blocks, so a growing block would keep rows that expire within the day.
    if limits.retention_ns.is_some_and(|retention_ns| retention_ns < day_ns) {
        return Vec::new();
    }
    let day_and_bits = |window: &Window<'_>| {
        let day = window.number.saturating_mul(window_ns).div_euclid(day_ns);
        let bits = window.bits(limits);
        let is_open = now_ns < limits.completion_ns(day, day_ns);
        let is_divided = window.shards.keys().all(|shard| shard.hash_prefix_length() == bits);
        (is_open && window.is_complete && is_divided).then_some((day, bits))
    };
    let keyed: Vec<_> = windows.iter().map(|window| (day_and_bits(window), window)).collect();
    let mut tasks = Vec::new();
    for alike in keyed.chunk_by(|one, next| one.0 == next.0).filter(|alike| alike[0].0.is_some()) {
        let windows: Vec<_> = alike.iter().map(|(_, window)| *window).collect();
        let shards: BTreeSet<Shard> = windows.iter().flat_map(|window| window.shards.keys().copied()).collect();
        tasks.extend(shards.into_iter().flat_map(|shard| join_shard(&windows, shard, limits)));
    }
    tasks
}

/// Goes from the newest window to the oldest. A window with several blocks begins a job, which takes earlier windows while they fit.
fn join_shard(windows: &[&Window<'_>], shard: Shard, limits: &MergePlanLimits) -> Vec<MergeTask> {
    let of_shard = windows.iter().rev().filter_map(|window| Some((window, window.shards.get(&shard)?)));
    let mut newest_first = of_shard.peekable();
    let mut tasks = Vec::new();
    while let Some((window, own)) = newest_first.next() {
        if own.len() < 2 {
            continue;
        }
        let mut job = own.clone();
        while let Some((_, earlier)) = newest_first.next_if(|(_, earlier)| fits(&job, earlier, limits)) {
            job = [&earlier[..], &job].concat();
        }
        if job.len() > own.len() {
            let blocks = job.iter().map(|block| block.ulid).collect();
            tasks.push(MergeTask { lane: window.lane(shard), ..MergeInputs { level: 1, blocks }.into() });
        }
    }
    tasks
}

fn fits(job: &[&BlockMeta], earlier: &[&BlockMeta], limits: &MergePlanLimits) -> bool {
    let together = [earlier, job].concat();
    // The other shards have blocks in the same time range.
    let range_bytes_max = limits.range_bytes_max >> job[0].shard.hash_prefix_length();
    cuts::bytes_of(earlier) <= cuts::bytes_of(job).saturating_mul(GROWTH_MAX)
        && cuts::bytes_of(&together) <= limits.bytes_max.min(range_bytes_max) / BYTES_SHARE
        && groups(&together, limits).len() == 1
}
