//! Works out how long the processes in the pools of machines ran.

use std::collections::HashMap;

use flamelake_model::coverage::{PoolMember, PushSummary};
use flamelake_model::label_name::TENANT_ID;

use super::ProcessPushHistory;
use super::periods::{ProfilingPeriod, hold_own_time};

/// Returns the time from the first push of a member to the end of its last one.
pub(super) fn hold_member(member: &PoolMember) -> ProfilingPeriod {
    hold_own_time(&member.summary, 1.0)
}

/// Returns for how long the members of each entry ran together. `None` for an entry without members.
///
/// Each source of a query has its own pools, so a process can be in several. It also ran in the time between them, and the pool in which it
/// is met again gets that time.
pub(super) fn sum_running_ms_of_members(entries: &[ProcessPushHistory]) -> Vec<Option<f64>> {
    let mut seen = HashMap::<_, PushSummary>::new();
    let running_ms = |summary: &PushSummary| hold_own_time(summary, 1.0).process_ms();
    let mut sums = Vec::with_capacity(entries.len());
    for entry in entries {
        let add = |PoolMember { process, summary }: &PoolMember| {
            let mut before_ms = 0.0;
            let extend = |known: &mut PushSummary| {
                before_ms = running_ms(known);
                known.absorb(summary);
            };
            let key = (entry.part, entry.labels.get(TENANT_ID), *process);
            running_ms(seen.entry(key).and_modify(extend).or_insert(*summary)) - before_ms
        };
        sums.push(entry.members.iter().map(add).reduce(|sum, more_ms| sum + more_ms));
    }
    sums
}
