//! Limits the active series and services of a tenant (docs/compatibility/ingest.md#active-series). This stops labels with unbounded values,
//! which cost memory and planning time in every later component.
//!
//! A tenant's agents reach every distributor in turn, so each distributor counts all series by itself. A series stays active for five to
//! ten minutes after its last push. A check takes time proportional to the size of the profile, and locks only that tenant's state.
//!
//! Series count against the limit without their thread labels, such as `thread.id`. Thread labels are stored only while the tenant is well
//! below the limit, so they never cause a refusal.

use std::collections::HashSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use flamelake_model::{TenantId, label_name};
use flamelake_pprof::GroupLabel;
use flamelake_runtime::clock::SharedClock;
use flamelake_wire::pushes::DistinctLabelValueCount;
use foldhash::fast::RandomState;
use xxhash_rust::xxh3::xxh3_64;

use crate::cardinality::CardinalitySample;
use crate::error::{DiscardReason, PushError};
use crate::label_values::{LabelValues, ValueSample};
use crate::labels;
use crate::per_tenant::PerTenant;
use crate::sample_labels::SampleLabelFilter;

/// The length of one counting period. A series is active if it was pushed in the current or the previous period.
const PERIOD: Duration = Duration::from_secs(300);
/// Maximum number of series or services that are tracked per tenant if the corresponding limit is disabled.
const UNLIMITED_COUNT_MAX: usize = 2_000_000;
/// Labels that identify a thread, such as `thread.id`, are kept while the tenant's active series stay within this percentage of the series
/// limit.
pub(crate) const THREAD_ROOM_PERCENT: usize = 80;

/// One tenant's limits on active series and services. 0 = no limit.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SeriesLimits {
    pub(crate) series_max: usize,
    pub(crate) services_max: usize,
}

/// The series of one profile, with their hashes. The hashes are computed before the tenant's lock is taken.
#[derive(Debug)]
pub(crate) struct ProfileSeries<'a> {
    /// The profile's distinct series, each as a hash and its labels. The hash ignores labels that identify threads, such as `thread.id`.
    series: Vec<(u64, &'a [GroupLabel<'a>])>,
    /// The profile's distinct series that have labels which identify threads, such as `thread.id`. Here the hash includes all labels.
    threads: Vec<(u64, &'a [GroupLabel<'a>])>,
    services: Vec<u64>,
    thread_labels: SampleLabelFilter<'a>,
}

impl<'a> ProfileSeries<'a> {
    pub(crate) fn new(
        groups: impl Iterator<Item = &'a [GroupLabel<'a>]>,
        thread_labels: SampleLabelFilter<'a>,
    ) -> Self {
        let mut series = Vec::new();
        let mut threads = Vec::new();
        let mut services = Vec::new();
        let mut of_thread = Vec::new();
        for group in groups {
            of_thread.clear();
            let others = group.iter().filter(|label| {
                let is_of_thread = thread_labels.contains(label);
                of_thread.extend(is_of_thread.then_some(*label));
                !is_of_thread
            });
            let own = labels::hash_each(others);
            series.push((own, group));
            if !of_thread.is_empty() {
                threads.push((own ^ labels::hash_each(of_thread.iter().copied()), group));
            }
            services.push(xxh3_64(labels::get(group, label_name::SERVICE_NAME).as_bytes()));
        }
        for list in [&mut series, &mut threads] {
            list.sort_unstable_by_key(|(hash, _)| *hash);
            list.dedup_by_key(|(hash, _)| *hash);
        }
        services.sort_unstable();
        services.dedup();
        Self { series, threads, services, thread_labels }
    }

    fn hashes(&self) -> impl Iterator<Item = u64> {
        self.series.iter().map(|(hash, _)| *hash)
    }
}

/// Whether a profile that passed the series limit is stored with or without the labels that identify threads, such as `thread.id`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Admission {
    Whole,
    WithoutThreadLabels,
}

/// The active series of all tenants.
#[derive(Debug)]
pub(crate) struct ActiveSeries {
    clock: SharedClock,
    tenants: PerTenant<TenantSeries>,
    /// The number of the five-minute counting period in which the state of idle tenants was last freed.
    swept: AtomicU64,
}

impl ActiveSeries {
    pub(crate) fn new(clock: SharedClock, lives: flamelake_model::TenantLives) -> Self {
        Self { clock, tenants: PerTenant::new(lives), swept: AtomicU64::new(0) }
    }

    /// Checks a profile with samples against the limits, and records its series as active. Either all its series are admitted, or none.
    pub(crate) fn admit(
        &self,
        tenant: &TenantId,
        limits: SeriesLimits,
        profile: &ProfileSeries<'_>,
    ) -> Result<Admission, PushError> {
        self.with_tenant(tenant, |state| state.admit(limits, profile))
    }

    /// Returns whether the series of a profile without samples fit within the tenant's limits.
    pub(crate) fn admit_empty(&self, tenant: &TenantId, limits: SeriesLimits, profile: &ProfileSeries<'_>) -> bool {
        self.with_tenant(tenant, |state| state.admit_empty(limits, profile))
    }

    pub(crate) fn sample(&self, tenant: &TenantId, limits: SeriesLimits) -> CardinalitySample {
        let state = self.tenants.get(tenant).unwrap_or_default();
        let mut state = state.lock();
        state.advance(self.clock.monotonic());
        let sets = [&state.sampled.services, &state.sampled.series, &state.threads, &state.empty.series];
        CardinalitySample {
            sets: sets
                .map(|set| (ValueSample::from_hashes(set.current.iter().chain(&set.previous).copied()), set.len())),
            limits: [limits.services_max, limits.series_max],
            labels: state.labels.samples().chain(state.thread_labels.samples()).collect(),
        }
    }

    fn with_tenant<T>(&self, tenant: &TenantId, work: impl FnOnce(&mut TenantSeries) -> T) -> T {
        let now = self.clock.monotonic();
        // The first push in each period frees the state of the tenants that have stopped pushing.
        let period = now.as_secs() / PERIOD.as_secs();
        if self.swept.fetch_max(period, Ordering::Relaxed) < period {
            self.tenants.retain(|state| now.saturating_sub(state.since) < 2 * PERIOD);
        }
        let state = self.tenants.get_or_create(tenant, || TenantSeries { since: now, ..TenantSeries::default() });
        let mut state = state.lock();
        state.advance(now);
        work(&mut state)
    }
}

#[derive(Debug, Default)]
struct TenantSeries {
    /// The start of the current five-minute counting period.
    since: Duration,
    sampled: SeriesSet,
    /// Series that have only empty profiles. They are counted separately, so that they never use up the limit for series with samples.
    empty: SeriesSet,
    /// The active series that were stored with labels that identify threads, such as `thread.id`.
    threads: RecentHashes,
    labels: LabelValues,
    /// The values of labels that identify threads, such as `thread.id`. They are counted apart from the other labels, because they never
    /// cause a refusal. The error message about too many series must therefore not blame them.
    thread_labels: LabelValues,
}

impl TenantSeries {
    fn advance(&mut self, now: Duration) {
        let passed = now.saturating_sub(self.since);
        if passed >= 2 * PERIOD {
            *self = Self { since: now, ..Self::default() };
        } else if passed >= PERIOD {
            self.since += PERIOD;
            for SeriesSet { series, services } in [&mut self.sampled, &mut self.empty] {
                series.rotate();
                services.rotate();
            }
            self.threads.rotate();
            self.labels.rotate();
            self.thread_labels.rotate();
        }
    }

    fn admit(&mut self, limits: SeriesLimits, profile: &ProfileSeries<'_>) -> Result<Admission, PushError> {
        // Count the label values before checking the limit. The error message names the label with the most values, and those values may
        // all be in this profile.
        self.count_values(profile);
        if let Some(excess) = self.sampled.excess(limits, profile) {
            return Err(excess.into_error(self.labels.largest()));
        }
        self.sampled.insert(limits, profile);
        let threads = || profile.threads.iter().map(|(hash, _)| *hash);
        let all = self.sampled.series.len() + self.threads.len() + self.threads.count_new(threads());
        let room = limits.series_max.saturating_mul(THREAD_ROOM_PERCENT) / 100;
        if limits.series_max > 0 && all > room && !profile.threads.is_empty() {
            return Ok(Admission::WithoutThreadLabels);
        }
        self.threads.extend(threads(), limits.series_max);
        Ok(Admission::Whole)
    }

    fn admit_empty(&mut self, limits: SeriesLimits, profile: &ProfileSeries<'_>) -> bool {
        // An empty profile keeps an already active series active. Otherwise the series of an idle process would expire, and the limit could
        // refuse it when the process becomes busy again.
        if self.sampled.series.count_new(profile.hashes()) == 0 {
            return self.admit(limits, profile).is_ok();
        }
        let has_room = self.empty.excess(limits, profile).is_none();
        if has_room {
            self.empty.insert(limits, profile);
        }
        has_room
    }

    /// Counts the label values of the series that were not yet admitted in the current five-minute period.
    fn count_values(&mut self, profile: &ProfileSeries<'_>) {
        let is_of_thread = |label: &GroupLabel<'_>| profile.thread_labels.contains(label);
        for (_, labels) in profile.series.iter().filter(|(hash, _)| !self.sampled.series.current.contains(hash)) {
            for (name, value) in labels.iter().filter(|label| !is_of_thread(label)) {
                self.labels.insert(name, value);
            }
        }
        for (_, labels) in profile.threads.iter().filter(|(hash, _)| !self.threads.current.contains(hash)) {
            for (name, value) in labels.iter().filter(|label| is_of_thread(label)) {
                self.thread_labels.insert(name, value);
            }
        }
    }
}

/// A set of active series and their services, to which the series limit and the service limit apply.
#[derive(Debug, Default)]
struct SeriesSet {
    series: RecentHashes,
    services: RecentHashes,
}

impl SeriesSet {
    /// Returns the limit that the profile would exceed, if any. A profile without new series or services passes, even if a limit has been
    /// lowered.
    fn excess(&self, limits: SeriesLimits, profile: &ProfileSeries<'_>) -> Option<ExceededLimit> {
        let check = |reason, known: &RecentHashes, new: usize, max: usize| {
            (max > 0 && new > 0 && known.len() + new > max).then_some(ExceededLimit {
                reason,
                active: known.len(),
                new,
                max,
            })
        };
        let services = self.services.count_new(profile.services.iter().copied());
        check(DiscardReason::ServiceLimit, &self.services, services, limits.services_max).or_else(|| {
            check(DiscardReason::SeriesLimit, &self.series, self.series.count_new(profile.hashes()), limits.series_max)
        })
    }

    fn insert(&mut self, limits: SeriesLimits, profile: &ProfileSeries<'_>) {
        self.series.extend(profile.hashes(), limits.series_max);
        self.services.extend(profile.services.iter().copied(), limits.services_max);
    }
}

/// A limit that a profile would exceed.
#[derive(Clone, Copy, Debug)]
struct ExceededLimit {
    reason: DiscardReason,
    active: usize,
    new: usize,
    max: usize,
}

impl ExceededLimit {
    fn into_error(self, largest: Option<DistinctLabelValueCount>) -> PushError {
        let Self { reason, active, new, max } = self;
        let (what, key, advice) = match reason {
            DiscardReason::ServiceLimit => (
                "services",
                "max_services_per_tenant",
                "keep ids out of service_name, or ask the operator for a higher limit",
            ),
            _ => (
                "series",
                "max_global_series_per_tenant",
                "give labels fewer values, or ask the operator for a higher limit",
            ),
        };
        let cause = largest.map_or_else(String::new, |DistinctLabelValueCount { name, values, is_estimate }| {
            let about = if is_estimate { "about " } else { "" };
            format!("; the label with the most values is {name} ({about}{values})")
        });
        let message = format!(
            "{active} {what} are active and {new} more would exceed the limit of {max} ({key}): {advice}{cause}"
        );
        PushError::Rejected { reason, message }
    }
}

/// The hashes that were seen in the current or the previous five-minute period. Each hash is in only one of the two sets, so their sizes
/// add up.
#[derive(Debug, Default)]
struct RecentHashes {
    current: HashSet<u64, RandomState>,
    previous: HashSet<u64, RandomState>,
}

impl RecentHashes {
    fn len(&self) -> usize {
        self.current.len() + self.previous.len()
    }

    fn count_new(&self, hashes: impl Iterator<Item = u64>) -> usize {
        hashes.filter(|hash| !self.current.contains(hash) && !self.previous.contains(hash)).count()
    }

    /// Records hashes as seen in the current five-minute period. The caller has already enforced `limit`. If `limit` is 0, which means no
    /// limit, the set still stops growing at `UNLIMITED_COUNT_MAX`.
    fn extend(&mut self, hashes: impl Iterator<Item = u64>, limit: usize) {
        for hash in hashes {
            if self.previous.remove(&hash) || limit > 0 || self.len() < UNLIMITED_COUNT_MAX {
                self.current.insert(hash);
            }
        }
    }

    fn rotate(&mut self) {
        self.previous = std::mem::take(&mut self.current);
    }
}

#[cfg(test)]
mod tests;
