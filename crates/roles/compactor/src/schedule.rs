//! The compactor's schedule (docs/design/catalog.md#when-work-is-due). It has one entry for each tenant that this process is responsible
//! for. The entry summarises the tenant's catalog, and records when to merge and clean up next.
//!
//! The schedule only postpones work. For a tenant without an entry, all work is due at once, so losing the schedule is harmless.

use std::collections::BTreeMap;
use std::time::Duration;

use flamelake_catalog::{CatalogState, CatalogStore, RemovalReason};
use flamelake_model::{TenantId, TenantLife, TenantLives};
use parking_lot::Mutex;

use crate::CompactorConfig;

/// Upper limit for the base interval at which a tenant's catalog is polled. The compactor waits up to dozens of base intervals before it
/// polls an idle tenant again. Without this limit, a long configured interval would cause pauses of weeks.
const POLL_STEP_MAX: Duration = Duration::from_secs(60);
const CLEANUP_STEP_MAX: Duration = Duration::from_secs(15 * 60);
/// How many intervals the compactor waits before it checks a tenant again, after a check has found nothing to do. Each further check
/// without work doubles the pause.
const PAUSE_FIRST: u32 = 8;
const POLL_PAUSE_MAX: u32 = 16;
/// The longest pause between two polls of an empty catalog, as a multiple of the polling interval.
///
/// A cached catalog that is older than `catalog.delete-delay` must be reloaded in full instead of incrementally. This value keeps the pause
/// below half of that delay's default.
const EMPTY_POLL_PAUSE_MAX: u32 = 56;
/// The longest pause between two cleanups of a tenant, as a multiple of the cleanup interval. With the default interval, it is a day.
const CLEANUP_PAUSE_MAX: u32 = 96;
const EMPTY_CLEANUP_PAUSE_MAX: u32 = 7 * CLEANUP_PAUSE_MAX;
/// The pause between two checks that a catalog still exists, as a multiple of the cleanup interval.
const EXISTENCE_PAUSE: u32 = 4;

/// A summary of a tenant's catalog, with the values that decide when work is due. The full state stays in the catalog's bounded cache.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct CatalogSummary {
    pub(crate) version: u64,
    pub(crate) is_format_2: bool,
    /// The total size of the blocks that the catalog currently lists, in bytes.
    pub(crate) bytes: u64,
    /// The XOR of the ids of the blocks that the catalog currently lists. Ids are random, so different sets of blocks have different
    /// digests.
    pub(crate) digest: u128,
    /// The number of blocks in the catalog by merge level: level 0 (newly flushed), level 1, and level 2 or higher.
    pub(crate) levels: [i64; 3],
    /// The smallest end time among the tenant's blocks, in Unix nanoseconds. The block with this end time is the first to pass the
    /// retention.
    pub(crate) oldest_ns: Option<i64>,
    /// The time of the newest row in the oldest block that still holds single profiles instead of hourly sums.
    pub(crate) oldest_single_ns: Option<i64>,
    /// The earliest time at which the compactor may delete the files of a block that has left the catalog, in Unix milliseconds.
    pub(crate) destruction_ms: Option<i64>,
    /// Whether a delete request has recently rewritten one of the tenant's blocks.
    pub(crate) has_deleted: bool,
    /// Whether an ingester has announced rows that are not in blocks yet, so that new blocks are to be expected.
    has_marks: bool,
}

impl CatalogSummary {
    pub(crate) fn from_state(catalog: &CatalogStore, state: &CatalogState) -> Self {
        let mut levels = [0; 3];
        for meta in state.blocks.values() {
            levels[(meta.level as usize).min(2)] += 1;
        }
        Self {
            version: state.version,
            is_format_2: state.supports_sharded_blocks(),
            digest: state.blocks.keys().fold(0, |digest, block| digest ^ block.0),
            levels,
            bytes: state.blocks.values().map(|meta| meta.bytes).sum(),
            oldest_ns: state.blocks.values().map(|meta| meta.max_time_ns).min(),
            oldest_single_ns: state.blocks.values().filter(|meta| !meta.is_hourly).map(|meta| meta.max_time_ns).min(),
            destruction_ms: catalog.next_block_deletion_ms(state),
            has_deleted: state.reasons.values().any(|reason| *reason == RemovalReason::Deleted),
            has_marks: !state.marks.is_empty(),
        }
    }

    fn is_empty(&self) -> bool {
        self.oldest_ns.is_none() && self.destruction_ms.is_none() && !self.has_marks
    }
}

/// The schedule of one recurring job. `done_at` is the monotonic time of its last run, and `steps` is the number of intervals to wait after
/// that. With the default value, the job is due at once.
#[derive(Clone, Copy, Debug, Default)]
struct Pace {
    done_at: Duration,
    steps: u32,
}

impl Pace {
    fn is_due(self, now: Duration, step: Duration) -> bool {
        now.saturating_sub(self.done_at) >= step.saturating_mul(self.steps)
    }

    fn slower(self, now: Duration, steps_max: u32) -> Self {
        Self { done_at: now, steps: (2 * self.steps).clamp(PAUSE_FIRST, steps_max) }
    }
}

#[derive(Clone, Copy, Debug, Default)]
struct Entry {
    /// The summary of the tenant's catalog. `None` until the catalog has been read.
    facts: Option<CatalogSummary>,
    poll: Pace,
    /// `(version, until_ns)`: this version of the catalog has nothing to merge before this Unix time in nanoseconds.
    merged: Option<(u64, i64)>,
    /// The tenant's retention periods when its merges were last planned, in nanoseconds. The first applies to individual profiles, and the
    /// second to hourly sums.
    retention_ns: [Option<i64>; 2],
    /// Whether the last check of the retention found no expired block.
    is_retention_idle: bool,
    /// Identifies the blocks that this process last published in `live/blocks.json`, the block list for SQL engines. The value is the XOR
    /// of their ids.
    published: Option<u128>,
    /// The catalog version for which this process last wrote a checkpoint. A checkpoint is a full copy of the catalog's state.
    checkpointed: u64,
    swept_version: u64,
    sweep: Pace,
    existence: Pace,
    deletes: Pace,
    has_pending_deletes: bool,
}

impl Entry {
    fn cleanup_pause_max(&self) -> u32 {
        if self.facts.is_some_and(|facts| facts.is_empty()) { EMPTY_CLEANUP_PAUSE_MAX } else { CLEANUP_PAUSE_MAX }
    }
}

/// The schedule of all tenants that this compactor is responsible for. Every `now` is a time on the monotonic clock.
#[derive(Debug)]
pub(crate) struct Schedule {
    poll_step: Duration,
    cleanup_step: Duration,
    lives: TenantLives,
    entries: Mutex<BTreeMap<TenantLife, Entry>>,
    allowed_format: Mutex<u32>,
}

impl Schedule {
    pub(crate) fn new(config: &CompactorConfig, lives: TenantLives) -> Self {
        Self {
            poll_step: config.compaction_interval.min(config.cleanup_interval).min(POLL_STEP_MAX),
            cleanup_step: config.cleanup_interval.min(CLEANUP_STEP_MAX),
            lives,
            entries: Mutex::default(),
            allowed_format: Mutex::default(),
        }
    }

    fn get(&self, tenant: &TenantId) -> Entry {
        self.entries.lock().get(&self.lives.current(tenant)).copied().unwrap_or_default()
    }

    fn change(&self, tenant: &TenantId, change: impl FnOnce(&mut Entry)) {
        change(self.entries.lock().entry(self.lives.current(tenant)).or_default());
    }

    /// Removes the entries of tenants that `is_kept` rejects or that have been erased, and returns those tenants.
    pub(crate) fn retain(&self, is_kept: impl Fn(&TenantId) -> bool) -> Vec<TenantId> {
        let is_gone = |life: &TenantLife| !is_kept(&life.tenant) || !self.is_current(life);
        self.entries.lock().extract_if(.., |life, _| is_gone(life)).map(|(life, _)| life.tenant).collect()
    }

    fn is_current(&self, life: &TenantLife) -> bool {
        self.lives.current_life_number(&life.tenant) == life.number
    }

    pub(crate) fn facts(&self, tenant: &TenantId) -> Option<CatalogSummary> {
        self.get(tenant).facts
    }

    /// The number of blocks in the catalogs of all tenants, by merge level (0, 1, and 2 or higher).
    pub(crate) fn levels(&self) -> [i64; 3] {
        let entries = self.entries.lock();
        let all_facts = entries.values().filter_map(|entry| entry.facts);
        all_facts.fold([0; 3], |sum, facts| std::array::from_fn(|level| sum[level] + facts.levels[level]))
    }

    pub(crate) fn sizes(&self) -> Vec<(TenantId, u64)> {
        let entries = self.entries.lock();
        let current = entries.iter().filter(|(life, _)| self.is_current(life));
        current.filter_map(|(life, entry)| Some((life.tenant.clone(), entry.facts?.bytes))).collect()
    }

    pub(crate) fn is_poll_due(&self, tenant: &TenantId, now: Duration) -> bool {
        self.get(tenant).poll.is_due(now, self.poll_step)
    }

    /// Records the result of polling a tenant's catalog. If the catalog changed, the next poll comes soon; otherwise the pause grows.
    pub(crate) fn record_poll(&self, tenant: &TenantId, facts: CatalogSummary, now: Duration) {
        self.change(tenant, |entry| {
            let has_changed = entry.facts.replace(facts).is_some_and(|known| known.version != facts.version);
            let steps_max = if facts.is_empty() { EMPTY_POLL_PAUSE_MAX } else { POLL_PAUSE_MAX };
            entry.poll = if has_changed { Pace { done_at: now, steps: 1 } } else { entry.poll.slower(now, steps_max) };
        });
    }

    /// Records the newest catalog format that the cluster allows. A newer format allows more kinds of merges, so all tenants are planned
    /// again.
    pub(crate) fn note_allowed_format(&self, format: u32) {
        if std::mem::replace(&mut *self.allowed_format.lock(), format) < format {
            for entry in self.entries.lock().values_mut() {
                entry.merged = None;
            }
        }
    }

    /// Records the tenant's retention. If it has changed, the tenant's merges must be planned again. The plan depends on the retention,
    /// because a block that covers a week is divided into one block per day before it expires.
    pub(crate) fn note_retention(&self, tenant: &TenantId, retention_ns: [Option<i64>; 2]) {
        self.change(tenant, |entry| {
            if std::mem::replace(&mut entry.retention_ns, retention_ns) != retention_ns {
                entry.merged = None;
            }
        });
    }

    pub(crate) fn is_merge_due(&self, tenant: &TenantId, version: u64, now_ns: i64) -> bool {
        self.get(tenant).merged.is_none_or(|(merged, until_ns)| merged != version || now_ns >= until_ns)
    }

    /// Records that version `version` of the tenant's catalog has no blocks to merge before the Unix time `until_ns`.
    pub(crate) fn record_nothing_to_merge(&self, tenant: &TenantId, version: u64, until_ns: i64) {
        self.change(tenant, |entry| entry.merged = Some((version, until_ns)));
    }

    /// Whether this process has already published this set of blocks in `live/blocks.json`, the block list for SQL engines. `digest`
    /// identifies the set: it is the XOR of the block ids.
    pub(crate) fn is_published(&self, tenant: &TenantId, digest: u128) -> bool {
        self.get(tenant).published == Some(digest)
    }

    pub(crate) fn set_published(&self, tenant: &TenantId, digest: Option<u128>) {
        self.change(tenant, |entry| entry.published = digest);
    }

    /// Returns how many commits the catalog has had between this process's last checkpoint and `version`.
    pub(crate) fn commits_since_checkpoint(&self, tenant: &TenantId, version: u64) -> u64 {
        version.saturating_sub(self.get(tenant).checkpointed)
    }

    pub(crate) fn record_checkpoint(&self, tenant: &TenantId, version: u64) {
        self.change(tenant, |entry| entry.checkpointed = version);
    }

    /// Whether the last retention check found that none of the tenant's blocks was waiting to be removed. An expired block waits for
    /// `compactor.retention-grace` before it is removed.
    pub(crate) fn is_retention_idle(&self, tenant: &TenantId) -> bool {
        self.get(tenant).is_retention_idle
    }

    pub(crate) fn set_retention_idle(&self, tenant: &TenantId, is_retention_idle: bool) {
        self.change(tenant, |entry| entry.is_retention_idle = is_retention_idle);
    }

    pub(crate) fn is_sweep_due(&self, tenant: &TenantId, now: Duration, now_ms: i64) -> bool {
        let Entry { facts: Some(facts), sweep, swept_version, has_pending_deletes, .. } = self.get(tenant) else {
            return true;
        };
        // If the catalog has changed since the last cleanup of files, more files may have become unused. In that case, wait at most
        // `PAUSE_FIRST` intervals until the next cleanup.
        let steps = if facts.version == swept_version { sweep.steps } else { sweep.steps.min(PAUSE_FIRST) };
        has_pending_deletes
            || facts.destruction_ms.is_some_and(|at_ms| at_ms <= now_ms)
            || Pace { steps, ..sweep }.is_due(now, self.cleanup_step)
    }

    /// Marks the tenant's sweep (the deletion of unused files) as due until a sweep succeeds.
    pub(crate) fn require_sweep(&self, tenant: &TenantId) {
        self.change(tenant, |entry| entry.sweep = Pace::default());
    }

    /// Records that the tenant's unused files were deleted successfully, and that the catalog had `version` afterwards.
    pub(crate) fn record_sweep(&self, tenant: &TenantId, version: u64, now: Duration) {
        self.change(tenant, |entry| {
            let is_unchanged = std::mem::replace(&mut entry.swept_version, version) == version;
            let before = if is_unchanged { entry.sweep } else { Pace::default() };
            entry.sweep = before.slower(now, entry.cleanup_pause_max());
            entry.existence = Pace { done_at: now, steps: EXISTENCE_PAUSE };
        });
    }

    /// Whether it is time to check that the tenant's catalog still exists. Empty catalogs are not checked, because losing one loses no
    /// data.
    pub(crate) fn is_existence_check_due(&self, tenant: &TenantId, now: Duration) -> bool {
        let entry = self.get(tenant);
        entry.facts.is_some_and(|facts| !facts.is_empty()) && entry.existence.is_due(now, self.cleanup_step)
    }

    pub(crate) fn record_existence_check(&self, tenant: &TenantId, now: Duration) {
        self.change(tenant, |entry| entry.existence = Pace { done_at: now, steps: EXISTENCE_PAUSE });
    }

    pub(crate) fn is_delete_check_due(&self, tenant: &TenantId, now: Duration) -> bool {
        let entry = self.get(tenant);
        entry.has_pending_deletes
            || entry.facts.is_some_and(|facts| facts.has_deleted)
            || entry.deletes.is_due(now, self.cleanup_step)
    }

    /// Records that the tenant has an unfinished delete request. Until the request is done, the compactor works on it in every round, and
    /// also removes the tenant's unused files.
    pub(crate) fn record_pending_delete(&self, tenant: &TenantId) {
        self.change(tenant, |entry| entry.has_pending_deletes = true);
    }

    pub(crate) fn record_no_pending_delete(&self, tenant: &TenantId, now: Duration) {
        self.change(tenant, |entry| {
            entry.has_pending_deletes = false;
            entry.deletes = entry.deletes.slower(now, entry.cleanup_pause_max());
        });
    }
}
