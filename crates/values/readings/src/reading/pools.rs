//! Works out how long the processes in the pools of machines ran.

use std::collections::HashMap;

use flamelake_model::label_name::TENANT_ID;
use flamelake_model::push_summary::PushSummary;
use flamelake_model::sender::SenderKind;
use flamelake_query_model::coverage::PoolMember;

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

/// Lists the lifetime of each process that profilers of machines have sampled. A member of several pools is listed once.
pub(super) fn list_sampled_lifetimes(entries: &[ProcessPushHistory]) -> Vec<(i64, i64)> {
    let mut lifetimes = Vec::new();
    let mut members = HashMap::<_, PushSummary>::new();
    for entry in entries.iter().filter(|entry| entry.sender == SenderKind::Machine) {
        lifetimes.extend(entry.lifetime().filter(|_| entry.members.is_empty()));
        for PoolMember { process, summary } in &entry.members {
            let key = (entry.part, entry.labels.get(TENANT_ID), *process);
            members.entry(key).and_modify(|known| known.absorb(summary)).or_insert(*summary);
        }
    }
    let periods = members.values().map(|summary| hold_own_time(summary, 1.0));
    lifetimes.extend(periods.map(|period| (period.from_ms, period.until_ms)));
    lifetimes
}
