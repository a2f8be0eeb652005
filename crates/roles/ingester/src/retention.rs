//! Decides how long committed rows stay in memory (docs/design/queries.md#memory-for-the-last-hour). They are a cache, so they leave before a push is refused
//! or a flush comes early.

use std::time::Duration;

use crate::config::IngesterConfig;
use crate::error::IngesterError;
use crate::head::TenantHead;
use crate::head::memory::Reservation;
use crate::shared::IngesterState;

/// How long after a commit the ingester answers queries that were planned without it. Later, such a plan points to a catalog that has lost
/// commits, and that may have lost a delete of these rows too.
const OLDER_PLANS_GRACE: Duration = Duration::from_secs(30);

/// Whether rows stay long enough to answer in place of their block.
pub(crate) fn answers_for_blocks(config: &IngesterConfig) -> bool {
    config.retain_after_commit > OLDER_PLANS_GRACE
}

/// Frees committed rows and unused symbol tables, when their time has passed or memory is short.
pub(crate) fn drop_retained(shared: &IngesterState) {
    if shared.head.memory.is_near_full() {
        return drop_all_retained(shared);
    }
    let now = shared.clock.monotonic();
    // Keep unused symbols for two flush intervals. Appending a profile takes about twice as much work if the symbol table is empty.
    let idle = shared.config.flush_interval * 2;
    for tenant in shared.head.tenants() {
        if let Some(cutoff) = now.checked_sub(OLDER_PLANS_GRACE) {
            tenant.refuse_older_plans(cutoff);
        }
        drop_expired(shared, &tenant, now);
        tenant.drop_idle_symbols(now.saturating_sub(idle));
    }
    if shared.head.memory.retained_bytes() > 0 && shared.head.memory.excess_bytes() > 0 {
        drop_oldest_retained(shared, now);
    }
}

/// Frees the committed rows of one tenant whose time has passed.
pub(crate) fn drop_expired(shared: &IngesterState, tenant: &TenantHead, now: Duration) {
    if let Some(cutoff) = now.checked_sub(shared.config.retain_after_commit) {
        tenant.drop_retained(&shared.head.memory, cutoff);
    }
}

/// Reserves memory for a push. Committed rows make room for it if necessary.
pub(crate) fn reserve_memory(shared: &IngesterState, bytes: u64) -> Result<Reservation, IngesterError> {
    let memory = &shared.head.memory;
    match memory.reserve(bytes) {
        Err(_) if memory.retained_bytes() > 0 => {
            drop_all_retained(shared);
            memory.reserve(bytes)
        }
        reserved => reserved,
    }
}

/// Frees all committed rows and unused symbol tables.
pub(crate) fn drop_all_retained(shared: &IngesterState) {
    for tenant in shared.head.tenants() {
        tenant.drop_retained(&shared.head.memory, Duration::MAX);
        tenant.drop_idle_symbols(Duration::MAX);
    }
}

/// Frees the oldest committed rows of all tenants until memory has no excess. Queries may have been planned with the newest ones, so those stay.
fn drop_oldest_retained(shared: &IngesterState, now: Duration) {
    let memory = &shared.head.memory;
    let tenants = shared.head.tenants();
    let mut commits = Vec::new();
    for tenant in &tenants {
        commits.extend(tenant.list_commit_times().into_iter().map(|committed_at| (committed_at, tenant)));
    }
    commits.retain(|(committed_at, _)| *committed_at + OLDER_PLANS_GRACE <= now);
    commits.sort_by_key(|(committed_at, _)| *committed_at);
    for (committed_at, tenant) in commits.into_iter().take_while(|_| memory.excess_bytes() > 0) {
        tenant.drop_retained(memory, committed_at);
    }
}

#[cfg(test)]
mod tests;
