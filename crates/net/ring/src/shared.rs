//! The state that all ring handles of one process share with its two background tasks. One task watches the member list, and the other
//! keeps this process registered.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use arc_swap::ArcSwap;
use flamelake_runtime::BackgroundTasks;
use flamelake_runtime::clock::{MonotonicAndWallTime, SharedClock};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tracing::{info, warn};
use ulid::Ulid;

use crate::config::RingConfig;
use crate::liveness::LivenessTracker;
use crate::member::{ClusterMemberRecord, MemberId};
use crate::metrics::Metrics;
use crate::snapshot::health::HealthByMember;
use crate::snapshot::{MemberStatus, RingSnapshot};
use crate::storage::ClusterStorage;
use crate::view::{View, find_anomaly};

#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) config: RingConfig,
    pub(crate) clock: SharedClock,
    pub(crate) metrics: Metrics,
    /// Once this is set, the members of other clusters are left out of the member list.
    storage: OnceLock<ClusterStorage>,
    snapshot: ArcSwap<RingSnapshot>,
    /// Notified after each change of `snapshot`. A `watch` channel would wake its waiters in a random order, which a simulation cannot
    /// repeat.
    pub(crate) changed: Notify,
    state: Mutex<ReaderState>,
    /// Notified when this process's registration or liveness record is missing from the member store. Also notified when another process
    /// with the same member id has overwritten them.
    pub(crate) own_keys_changed: Notify,
    /// The background tasks that watch the member list and keep this process registered.
    pub(crate) tasks: BackgroundTasks,
    pub(crate) liveness: LivenessTracker,
}

#[derive(Debug, Default)]
struct ReaderState {
    /// The keys of the member store (etcd), as last read. If they look like data loss, for example because most members have vanished,
    /// lookups keep using the previous member list.
    view: View,
    /// The monotonic time at which this process began to ignore the member store's keys, because they look like data loss. `None` while the
    /// keys are in use.
    held_since: Option<Duration>,
    /// For each member that is down: the id of its last run, and the monotonic time at which it was first seen down.
    unhealthy_since: BTreeMap<MemberId, (Ulid, Duration)>,
    own: Option<(MemberId, Ulid)>,
    /// What the live members have reported to this process.
    health: HealthByMember,
    /// The random id of the store's contents, as last seen. A different id means that the store has lost all its keys.
    origin: Option<Ulid>,
    /// Members that have a write-ahead log and never left the cluster, but are missing because the store lost data. Queries must still
    /// include their rows.
    remembered: BTreeMap<MemberId, Arc<ClusterMemberRecord>>,
}

impl ReaderState {
    /// Remembers the members that have vanished because the member store was wiped or restored from an old backup. Only members that have a
    /// write-ahead log are remembered.
    fn remember(&mut self, before: &RingSnapshot) {
        let origin = self.view.origin.as_ref().map(|stored| stored.value);
        let is_another = self.origin.is_some() && origin != self.origin;
        if is_another || self.view.epoch() < before.member_list_version() {
            let with_log = before.members().iter().filter(|seen| seen.member.log_url.is_some());
            self.remembered.extend(with_log.map(|seen| (seen.member.id.clone(), Arc::clone(&seen.member))));
        }
        // Remember the store's `origin`, a random id whose change reveals that the store has lost its data. If the store is completely
        // empty, keep the previous id. If it has members but no id, accept that, because older releases do not write one.
        if origin.is_some() || !self.view.members.is_empty() {
            self.origin = origin;
        }
        self.remembered.retain(|id, _| !self.view.members.contains_key(id));
    }
}

impl Shared {
    pub(crate) fn new(config: RingConfig, clock: SharedClock, metrics: Metrics) -> Self {
        Self {
            config,
            clock,
            metrics,
            storage: OnceLock::new(),
            snapshot: ArcSwap::from_pointee(RingSnapshot::default()),
            changed: Notify::new(),
            state: Mutex::default(),
            own_keys_changed: Notify::new(),
            tasks: BackgroundTasks::default(),
            liveness: LivenessTracker::default(),
        }
    }

    pub(crate) fn snapshot(&self) -> Arc<RingSnapshot> {
        self.snapshot.load_full()
    }

    pub(crate) fn storage(&self) -> Option<&ClusterStorage> {
        self.storage.get()
    }

    /// Leaves the members of other clusters out of the member list from now on.
    pub(crate) fn set_storage(&self, storage: ClusterStorage) {
        let mut state = self.state.lock();
        self.storage.get_or_init(|| storage).retain_own_members(&mut state.view);
        self.accept(&mut state, &self.snapshot(), self.clock.monotonic());
    }

    /// Replaces what is known of the members' health. It applies at once, also while a new member list is held back.
    pub(crate) fn set_health(&self, health: HealthByMember) {
        let mut state = self.state.lock();
        if state.health == health {
            return;
        }
        self.metrics.export_health(state.own.as_ref().map(|(id, _)| id), &health);
        let before = self.snapshot();
        let next = with_health(RingSnapshot::clone(&before), &health);
        state.health = health;
        for (old, new) in before.members().iter().zip(next.members()) {
            if old.relieved_roles != new.relieved_roles {
                let sickness = new.health.sickness.as_ref().map(ToString::to_string);
                info!(member = %new.member.id, relieved_roles = ?new.relieved_roles, sickness, "a member's health has moved work");
            }
        }
        if next.members() != before.members() {
            self.snapshot.store(Arc::new(next));
            self.changed.notify_waiters();
        }
    }

    pub(crate) fn now(&self) -> MonotonicAndWallTime {
        MonotonicAndWallTime::now(&self.clock)
    }

    /// Returns the member list if it certainly has every ingester that accepts pushes.
    pub(crate) fn complete_snapshot(&self) -> Option<Arc<RingSnapshot>> {
        let state = self.state.lock();
        let snapshot = self.snapshot();
        let is_healthy =
            state.own.as_ref().is_some_and(|(id, incarnation)| is_registered(&state.view, id, *incarnation));
        let is_vouched_for = self.liveness.guarantees_complete_snapshot(
            snapshot.member_list_version(),
            self.config.lease_ttl,
            &self.clock,
        );
        (is_healthy && is_vouched_for && state.held_since.is_none()).then_some(snapshot)
    }

    /// Returns the member store's keys as they were last read.
    pub(crate) fn view(&self) -> View {
        self.state.lock().view.clone()
    }

    /// Returns the other members whose registrations have vanished because the member store (etcd) lost its data.
    pub(crate) fn remembered(&self) -> Vec<Arc<ClusterMemberRecord>> {
        let state = self.state.lock();
        let own = state.own.as_ref().map(|(id, _)| id);
        state.remembered.values().filter(|member| own != Some(&member.id)).cloned().collect()
    }

    /// Sets this process's member id and the id of its current run. From now on, each update from the member store is checked to see
    /// whether this process is still registered.
    pub(crate) fn set_own(&self, own: Option<(MemberId, Ulid)>) {
        self.state.lock().own = own;
    }

    /// Makes `view` the member list that lookups use, and returns `None`. If `view` looks like data loss in the member store, the old list
    /// stays in use instead. The result is then the time to wait before calling [`retry_held_view`](Self::retry_held_view).
    pub(crate) fn publish(&self, mut view: View) -> Option<Duration> {
        let now = self.clock.monotonic();
        self.record_contact();
        let mut state = self.state.lock();
        if let Some(storage) = self.storage() {
            storage.retain_own_members(&mut view);
        }
        let own = state.own.clone();
        // Wake the heartbeat, so that it repairs this process's keys at once.
        if own.is_some_and(|(id, incarnation)| !is_registered(&view, &id, incarnation)) {
            self.own_keys_changed.notify_one();
        }
        let before = self.snapshot.load();
        let doubt = find_anomaly(&before, &view);
        state.view = view;
        state.remember(&before);
        // If most members vanish, it is more likely that the store lost data than that they all died. Keep the old member list while they
        // register again.
        if let Some(doubt) = doubt {
            let since = *state.held_since.get_or_insert_with(|| {
                self.metrics.refused_total.inc();
                warn!(doubt, grace = ?self.config.drop_grace, "etcd may have lost data: most cluster members suddenly seem down or missing, or the member list is an older version. This process keeps the previous list for at most the time set in ring.drop-grace");
                now
            });
            let left = self.config.drop_grace.saturating_sub(now.saturating_sub(since));
            if !left.is_zero() {
                return Some(left);
            }
            warn!(
                doubt,
                "the cluster's member list in etcd did not return to normal in the time set in ring.drop-grace, so this process now uses it as it is. Check that all servers are running and can reach etcd"
            );
        }
        state.held_since = None;
        self.accept(&mut state, &before, now);
        None
    }

    /// Tries again to publish a member list that was held back because it looked like data loss in the member store. Returns the time until
    /// the next attempt if the list is still held back.
    pub(crate) fn retry_held_view(&self) -> Option<Duration> {
        self.publish(self.view())
    }

    /// Records that the store has just responded.
    pub(crate) fn record_contact(&self) {
        self.metrics.last_contact.set(self.clock.unix_nanos() as f64 / 1e9);
    }

    fn accept(&self, state: &mut ReaderState, before: &RingSnapshot, now: Duration) {
        let next = state.view.snapshot(before.member_list_version(), state.remembered.values());
        let next = with_health(next, &state.health);
        let unhealthy = next.members().iter().filter(|seen| !seen.healthy);
        let since = |seen: &MemberStatus| {
            let id = &seen.member.id;
            let start = seen.member.incarnation;
            let known = state.unhealthy_since.get(id).filter(|(of, _)| *of == start);
            (id.clone(), (start, known.map_or(now, |(_, since)| *since)))
        };
        state.unhealthy_since = unhealthy.map(since).collect();
        let members = next.members().len();
        let healthy = next.members().iter().filter(|seen| seen.healthy).count();
        self.metrics.members.set(members as i64);
        self.metrics.members_healthy.set(healthy as i64);
        self.metrics.epoch.set(i64::try_from(next.member_list_version()).unwrap_or(i64::MAX));
        // Do not wake the subscribers if nothing has changed for them.
        if next.member_list_version() == before.member_list_version() && next.members() == before.members() {
            return;
        }
        if next.member_list_version() != before.member_list_version()
            || healthy != before.members().iter().filter(|seen| seen.healthy).count()
        {
            info!(epoch = next.member_list_version(), members, healthy, "the ring changed");
        }
        self.snapshot.store(Arc::new(next));
        self.changed.notify_waiters();
    }

    /// Returns the members that count as lost: those that have been down for at least `ring.forget-after`, and those whose recovery an
    /// operator has requested.
    pub(crate) fn lost(&self) -> Vec<Arc<ClusterMemberRecord>> {
        let now = self.clock.monotonic();
        let state = self.state.lock();
        let snapshot = self.snapshot.load();
        let is_lost = |seen: &&MemberStatus| {
            let since = state.unhealthy_since.get(&seen.member.id).map(|(_, since)| now.saturating_sub(*since));
            !seen.healthy && (seen.forget || since.is_some_and(|since| since >= self.config.forget_after))
        };
        snapshot.members().iter().filter(is_lost).map(|seen| Arc::clone(&seen.member)).collect()
    }

    /// How long this process has seen the member as down.
    pub(crate) fn unhealthy_for(&self, id: &MemberId) -> Option<Duration> {
        let now = self.clock.monotonic();
        self.state.lock().unhealthy_since.get(id).map(|(_, since)| now.saturating_sub(*since))
    }
}

fn with_health(snapshot: RingSnapshot, health: &HealthByMember) -> RingSnapshot {
    let mut members = snapshot.members().to_vec();
    for seen in &mut members {
        seen.health = health.get(&(seen.member.id.clone(), seen.member.incarnation)).cloned().unwrap_or_default();
    }
    if members == snapshot.members() { snapshot } else { RingSnapshot::new(snapshot.member_list_version(), members) }
}

/// Whether the member's registration and liveness record both exist, and both were written by the process run `incarnation`.
pub(crate) fn is_registered(view: &View, id: &MemberId, incarnation: Ulid) -> bool {
    let member = view.members.get(id).filter(|stored| stored.value.incarnation == incarnation);
    member.is_some_and(|stored| view.is_healthy(&stored.value))
}
