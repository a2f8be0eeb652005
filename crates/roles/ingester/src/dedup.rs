//! Recognises a retried profile by its id, so that it is stored once (docs/design/pushes.md#retried-profiles).
//!
//! A key is either *in flight* or *stored*. While it is in flight, the first push has no outcome yet and retries wait for it. Stored keys
//! are limited by age and by number. At the limit on their number, the tenant with the most keys loses its oldest key. So a flood from one
//! tenant does not cause another tenant's retries to be stored twice.
//!
//! For each tenant, the window also knows the latest time of a profile whose key it has forgotten. A later profile with an unknown key is
//! therefore certainly new to this process, which spares queries a comparison (docs/design/copies.md#origins).

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use flamelake_model::row_origin::RowOrigin;
use flamelake_model::{ProfileId, SECOND_MS, StatusError, TenantId, TimeRange, TimestampNs};
use hashbrown::HashMap;
use parking_lot::Mutex;
use tokio::sync::watch;

/// Identifies a stored profile. It is a hash of the tenant, the service and the profile id. It also includes a number that changes when the
/// tenant is erased and its name is used again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct DedupKey {
    /// A hash of only the tenant's name, used to group the deduplication keys by tenant.
    tenant: u32,
    profile: [u8; 16],
}

impl DedupKey {
    pub(crate) fn new(tenant: &TenantId, life: u64, service_name: &str, id: ProfileId) -> Self {
        let mut hasher = xxhash_rust::xxh3::Xxh3Default::new();
        hasher.update(tenant.as_str().as_bytes());
        hasher.update(&[0]);
        hasher.update(&life.to_le_bytes());
        hasher.update(service_name.as_bytes());
        hasher.update(&[0]);
        hasher.update(&id.0);
        Self { tenant: hash_tenant(tenant), profile: hasher.digest128().to_le_bytes() }
    }
}

fn hash_tenant(tenant: &TenantId) -> u32 {
    xxhash_rust::xxh3::xxh3_64(tenant.as_str().as_bytes()) as u32
}

/// Returns the times that other copies of a profile can have.
pub(crate) fn copy_times(id: ProfileId, time_ns: i64) -> TimeRange {
    RowOrigin::of_profile(None, 0, id, TimestampNs(time_ns)).reach()
}

/// The Unix second of a profile. It fits into the padding beside a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Second(u32);

impl Second {
    fn new(time_ms: i64) -> Self {
        Self((time_ms / SECOND_MS).clamp(0, u32::MAX.into()) as u32)
    }

    fn last_of(times: TimeRange) -> Self {
        Self::new(times.end().0)
    }
}

/// The outcome of the first push of a profile, or `None` while that push is in flight.
type Outcome = Option<Result<(), StatusError>>;

#[derive(Debug)]
enum Entry {
    InFlight,
    Stored,
}

/// The result of looking up a profile's key in the deduplication window at the start of a push.
#[derive(Debug)]
pub(crate) enum DedupStatus {
    /// The key is new. The caller writes the profile and then reports the outcome through the ticket.
    First(PushTicket),
    /// The profile is already stored.
    Stored,
    /// Another push of the profile is in flight. The caller waits for its outcome.
    Wait(watch::Receiver<Outcome>),
}

/// The deduplication window: the keys of the profiles that were stored recently or are being stored.
#[derive(Debug)]
pub(crate) struct DedupWindow {
    inner: Mutex<Inner>,
    window: Duration,
    ids_max: usize,
}

#[derive(Debug, Default)]
struct Inner {
    entries: HashMap<DedupKey, Entry, foldhash::fast::RandomState>,
    /// Passes the outcome of a push to its retries. Few pushes are retried, so the first retry creates the channel.
    retries: HashMap<DedupKey, watch::Sender<Outcome>, foldhash::fast::RandomState>,
    stored: StoredKeys,
}

/// The keys of recently stored profiles, ordered in several ways so that the next key to forget can be found quickly.
#[derive(Debug, Default)]
struct StoredKeys {
    /// Each tenant's keys with the monotonic time at which they were stored, oldest first. No queue is empty.
    by_tenant: HashMap<u32, VecDeque<(Duration, DedupKey, Second)>, foldhash::fast::RandomState>,
    /// Pairs of the time of a tenant's oldest deduplication key and the tenant's hash. The ordering finds the key that expires next.
    by_age: BTreeSet<(Duration, u32)>,
    /// Pairs of a tenant's number of deduplication keys and the tenant's hash. The ordering finds the tenant with the most keys.
    by_count: BTreeSet<(usize, u32)>,
    /// For each tenant, the latest time of a profile whose key was forgotten.
    forgotten: HashMap<u32, Second, foldhash::fast::RandomState>,
    count: usize,
}

impl StoredKeys {
    /// Whether a profile with an unknown key cannot be a copy of a forgotten one.
    fn is_certainly_new(&self, key: DedupKey, times: TimeRange) -> bool {
        self.forgotten.get(&key.tenant).is_none_or(|latest| *latest < Second::new(times.from_ms))
    }

    fn push(&mut self, key: DedupKey, time: Second, now: Duration) {
        let keys = self.by_tenant.entry(key.tenant).or_default();
        if keys.is_empty() {
            self.by_age.insert((now, key.tenant));
        }
        self.by_count.remove(&(keys.len(), key.tenant));
        keys.push_back((now, key, time));
        self.by_count.insert((keys.len(), key.tenant));
        self.count += 1;
    }

    /// Removes and returns a key that is older than `window`. Otherwise, if there are more than `ids_max` keys, removes the oldest key of
    /// the tenant with the most keys.
    fn pop_excess(&mut self, now: Duration, window: Duration, ids_max: usize) -> Option<DedupKey> {
        let (oldest, tenant) = *self.by_age.first()?;
        if now.saturating_sub(oldest) >= window {
            return self.pop_oldest(tenant);
        }
        let (_, largest) = *self.by_count.last().filter(|_| self.count > ids_max)?;
        self.pop_oldest(largest)
    }

    fn pop_oldest(&mut self, tenant: u32) -> Option<DedupKey> {
        let keys = self.by_tenant.get_mut(&tenant)?;
        self.by_count.remove(&(keys.len(), tenant));
        let (stored_at, key, time) = keys.pop_front()?;
        let latest = self.forgotten.entry(tenant).or_insert(time);
        *latest = time.max(*latest);
        self.by_age.remove(&(stored_at, tenant));
        self.count -= 1;
        if let Some((next, ..)) = keys.front() {
            self.by_age.insert((*next, tenant));
            self.by_count.insert((keys.len(), tenant));
        } else {
            self.by_tenant.remove(&tenant);
        }
        Some(key)
    }
}

impl DedupWindow {
    pub(crate) fn new(window: Duration, ids_max: usize) -> Arc<Self> {
        Arc::new(Self { inner: Mutex::new(Inner::default()), window, ids_max })
    }

    /// Looks up a key, and marks it as in flight if it is new. `times` are the profile's [`copy_times`].
    pub(crate) fn begin(self: &Arc<Self>, key: DedupKey, times: TimeRange) -> DedupStatus {
        let mut inner = self.inner.lock();
        match inner.entries.get(&key) {
            Some(Entry::Stored) => DedupStatus::Stored,
            Some(Entry::InFlight) => DedupStatus::Wait(inner.retries.entry(key).or_default().subscribe()),
            None => {
                inner.entries.insert(key, Entry::InFlight);
                let is_certainly_new = inner.stored.is_certainly_new(key, times);
                let time = Second::last_of(times);
                DedupStatus::First(PushTicket { window: Arc::clone(self), key, time, is_certainly_new, settled: false })
            }
        }
    }

    /// Records the deduplication key of a profile that was read from a write-ahead log. Returns whether it is certain that this process
    /// has not met the profile before.
    pub(crate) fn restore(&self, key: DedupKey, times: TimeRange, now: Duration) -> bool {
        let mut inner = self.inner.lock();
        if inner.entries.insert(key, Entry::Stored).is_some() {
            return false;
        }
        let is_certainly_new = inner.stored.is_certainly_new(key, times);
        inner.stored.push(key, Second::last_of(times), now);
        inner.forget(now, self.window, self.ids_max);
        is_certainly_new
    }

    /// Forgets the stored keys of a tenant.
    pub(crate) fn forget_tenant(&self, tenant: &TenantId) {
        let tenant = hash_tenant(tenant);
        let count = self.inner.lock().stored.by_tenant.get(&tenant).map_or(0, VecDeque::len);
        for _ in 0..count {
            // There can be millions, so pushes get the lock in between.
            let mut inner = self.inner.lock();
            let Some(key) = inner.stored.pop_oldest(tenant) else { return };
            inner.entries.remove(&key);
        }
    }

    /// The number of keys, both stored and in flight.
    pub(crate) fn len(&self) -> usize {
        self.inner.lock().entries.len()
    }

    fn store(&self, key: DedupKey, time: Second, now: Duration) {
        let mut inner = self.inner.lock();
        inner.entries.insert(key, Entry::Stored);
        inner.tell_retries(key, Ok(()));
        inner.stored.push(key, time, now);
        inner.forget(now, self.window, self.ids_max);
    }
}

impl Inner {
    fn tell_retries(&mut self, key: DedupKey, outcome: Result<(), StatusError>) {
        if let Some(retries) = self.retries.remove(&key) {
            retries.send_replace(Some(outcome));
        }
    }

    fn forget(&mut self, now: Duration, window: Duration, ids_max: usize) {
        while let Some(key) = self.stored.pop_excess(now, window, ids_max) {
            self.entries.remove(&key);
        }
    }
}

/// Reports the outcome of the first push of a profile to the retries that wait for it. If the ticket is dropped without an outcome, the
/// retries fail with `unavailable`.
#[derive(Debug)]
pub(crate) struct PushTicket {
    window: Arc<DedupWindow>,
    key: DedupKey,
    time: Second,
    /// If false, this process may have stored the profile and forgotten its key.
    pub(crate) is_certainly_new: bool,
    settled: bool,
}

impl PushTicket {
    /// Reports that the profile is durable in the write-ahead log and visible to queries.
    pub(crate) fn mark_stored(mut self, now: Duration) {
        self.settled = true;
        self.window.store(self.key, self.time, now);
    }

    /// Reports that the push failed, and forgets the key. The next retry is treated as a first push.
    pub(crate) fn mark_failed(mut self, error: StatusError) {
        self.fail(error);
    }

    fn fail(&mut self, error: StatusError) {
        self.settled = true;
        let mut inner = self.window.inner.lock();
        inner.entries.remove(&self.key);
        inner.tell_retries(self.key, Err(error));
    }
}

impl Drop for PushTicket {
    fn drop(&mut self) {
        if !self.settled {
            self.fail(StatusError::unavailable(
                "a concurrent push of the same profile was cancelled before it was stored: retry the push",
            ));
        }
    }
}

/// Waits for the outcome of another push of the same profile.
pub(crate) async fn wait_for_outcome(mut receiver: watch::Receiver<Outcome>) -> Result<(), StatusError> {
    let settled = receiver.wait_for(Option::is_some).await;
    settled.ok().and_then(|outcome| outcome.clone()).unwrap_or_else(|| {
        Err(StatusError::unavailable(
            "a concurrent push of the same profile was cancelled before it was stored: retry the push",
        ))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(n: u8) -> DedupKey {
        DedupKey::new(&TenantId::anonymous(), 0, "svc", ProfileId([n; 16]))
    }

    fn at(second: i64) -> TimeRange {
        copy_times(ProfileId([0; 16]), second * 1_000_000_000)
    }

    fn first(window: &Arc<DedupWindow>, n: u8) -> PushTicket {
        match window.begin(key(n), at(0)) {
            DedupStatus::First(ticket) => ticket,
            other => panic!("expected a first push, got {other:?}"),
        }
    }

    #[tokio::test]
    async fn a_retry_shares_the_outcome_of_the_first() {
        let window = DedupWindow::new(Duration::from_secs(60), 10);
        let ticket = first(&window, 1);
        let DedupStatus::Wait(waiting) = window.begin(key(1), at(0)) else { panic!("second push must wait") };
        ticket.mark_stored(Duration::ZERO);
        assert_eq!(wait_for_outcome(waiting).await, Ok(()));
        assert!(matches!(window.begin(key(1), at(0)), DedupStatus::Stored));
    }

    #[test]
    fn a_failed_push_may_be_tried_again() {
        let window = DedupWindow::new(Duration::from_secs(60), 10);
        first(&window, 1).mark_failed(StatusError::unavailable("disk full"));
        drop(first(&window, 1));
        first(&window, 1).mark_stored(Duration::ZERO);
    }

    #[test]
    fn the_window_is_bounded_by_age_and_number() {
        let window = DedupWindow::new(Duration::from_secs(60), 2);
        for n in 0..3 {
            first(&window, n).mark_stored(Duration::from_secs(u64::from(n)));
        }
        assert_eq!(window.len(), 2);
        first(&window, 9).mark_stored(Duration::from_secs(61));
        assert!(
            matches!(window.begin(key(1), at(0)), DedupStatus::First(_)),
            "a key must expire 60 s after it was stored"
        );
    }

    #[test]
    fn only_a_profile_after_all_forgotten_ones_is_certainly_new() {
        let window = DedupWindow::new(Duration::from_secs(60), 10);
        let is_new =
            |n, second| matches!(window.begin(key(n), at(second)), DedupStatus::First(it) if it.is_certainly_new);
        window.restore(key(1), at(100), Duration::ZERO);
        assert!(is_new(2, 50), "nothing is forgotten yet");
        window.forget_tenant(&TenantId::anonymous());
        assert_eq!([is_new(1, 100), is_new(2, 50), is_new(3, 101)], [false, false, true]);
        assert_eq!(window.len(), 0);
    }

    #[test]
    fn a_flood_of_one_tenant_leaves_the_keys_of_another() {
        let window = DedupWindow::new(Duration::from_secs(60), 10);
        let quiet = DedupKey::new(&TenantId::parse("quiet").unwrap(), 0, "svc", ProfileId([1; 16]));
        window.restore(quiet, at(0), Duration::ZERO);
        for n in 0..200 {
            first(&window, n).mark_stored(Duration::from_secs(1));
        }
        assert_eq!(window.len(), 10);
        assert!(matches!(window.begin(quiet, at(0)), DedupStatus::Stored));

        first(&window, 200).mark_stored(Duration::from_secs(60));
        assert!(
            matches!(window.begin(quiet, at(0)), DedupStatus::First(_)),
            "the quiet tenant's key must still expire by age"
        );
    }

    #[test]
    fn keys_tell_tenants_lives_and_services_apart() {
        let other = TenantId::parse("other").unwrap();
        let id = ProfileId([1; 16]);
        assert_ne!(DedupKey::new(&other, 0, "svc", id), DedupKey::new(&TenantId::anonymous(), 0, "svc", id));
        assert_ne!(DedupKey::new(&other, 0, "a", id), DedupKey::new(&other, 1, "a", id));
        assert_ne!(DedupKey::new(&other, 0, "a", id), DedupKey::new(&other, 0, "b", id));
    }
}
