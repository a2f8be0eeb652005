//! Tests of the member lifecycle, with an in-memory store and injected faults.

use std::time::Duration;

use flamelake_model::{ErrorCode, HasErrorCode as _};
use flamelake_runtime::clock::SystemClock;
use flamelake_testkit::FakeClock;
use ulid::Ulid;

use super::*;
use crate::error::MemberStoreError;
use crate::member::ClusterRole;
use crate::memory::InMemoryMemberStore;
use crate::store::{RevisionPrecondition, ValueWithRevision};

/// One process's ring, with a store that further rings can share.
pub(crate) struct Cluster {
    pub(crate) ring: Ring,
    pub(crate) store: InMemoryMemberStore,
}

pub(crate) fn instance(id: &str, log_url: Option<&str>) -> MemberIdentity {
    MemberIdentity {
        id: MemberId::parse(id).unwrap(),
        incarnation: Ulid::generate(),
        roles: vec![ClusterRole::Ingester, ClusterRole::StoreGateway],
        address: format!("{id}:9095"),
        zone: String::new(),
        log_url: log_url.map(str::to_owned),
        opens_marks: false,
        storage_format: None,
        reads_format: None,
    }
}

/// A short lease makes heartbeats frequent, which keeps the tests fast.
fn config() -> RingConfig {
    RingConfig { lease_ttl: Duration::from_secs(2), tokens: 32, ..RingConfig::default() }
}

async fn ring_over(store: &InMemoryMemberStore, clock: SharedClock) -> Ring {
    let deps = RingDeps { clock, registry: Registry::new() };
    Ring::open_with_member_store(Arc::new(store.clone()), config(), deps).await.unwrap()
}

impl Cluster {
    pub(crate) async fn new() -> Self {
        let store = InMemoryMemberStore::new();
        Self { ring: ring_over(&store, SystemClock::shared()).await, store }
    }

    async fn another(&self) -> Ring {
        ring_over(&self.store, SystemClock::shared()).await
    }

    /// Waits for a matching snapshot, and panics after a timeout instead of hanging.
    async fn until(&self, predicate: impl Fn(&RingSnapshot) -> bool) -> Arc<RingSnapshot> {
        let handle = self.ring.handle();
        let waited = tokio::time::timeout(Duration::from_secs(20), handle.wait_for_snapshot(predicate)).await;
        waited.unwrap_or_else(|_| panic!("not so within 20 s: {:?}", self.ring.handle().snapshot()))
    }
}

fn ids(snapshot: &RingSnapshot) -> Vec<&str> {
    snapshot.members().iter().map(|seen| seen.member.id.as_str()).collect()
}

fn healthy(snapshot: &RingSnapshot) -> usize {
    snapshot.members().iter().filter(|seen| seen.healthy).count()
}

#[tokio::test]
async fn members_join_change_and_leave() {
    let cluster = Cluster::new().await;
    let other = cluster.another().await;
    let a = cluster.ring.join(instance("a", None), MemberLifecycleState::Joining).await.unwrap();
    let b = other.join(instance("b", None), MemberLifecycleState::Active).await.unwrap();
    let two = cluster.until(|snapshot| healthy(snapshot) == 2).await;
    assert_eq!(
        (ids(&two), two.count_members_accepting_work(ClusterRole::Ingester), two.member_list_version()),
        (vec!["a", "b"], 1, 2)
    );
    a.set_state(MemberLifecycleState::Active).await.unwrap();
    cluster.until(|snapshot| snapshot.count_members_accepting_work(ClusterRole::Ingester) == 2).await;
    let status = b.set_read_only(true).await.unwrap();
    assert!(status.since_ms.is_some() && b.set_read_only(true).await.unwrap() == status);
    let one =
        cluster.until(|snapshot| snapshot.ingesters_for_ring_position(crate::HashRingPosition(1), 9).len() == 1).await;
    assert_eq!((one.member_list_version(), one.count_members_accepting_work(ClusterRole::StoreGateway)), (2, 2));
    b.set_state(MemberLifecycleState::Leaving).await.unwrap();
    b.leave().await.unwrap();
    let last = cluster.until(|snapshot| snapshot.members().len() == 1).await;
    assert_eq!((ids(&last), last.member_list_version()), (vec!["a"], 3));
    other.stop().await;
    a.leave().await.unwrap();
}

fn storage(cluster_id: u128, name: &str) -> ClusterStorage {
    ClusterStorage { cluster_id: cluster_id.into(), name: name.to_owned() }
}

#[tokio::test]
async fn a_process_joins_only_the_cluster_of_its_storage() {
    // The storage of the newcomer, and whether it gets in while the first member runs, and after that member has stopped.
    for (own, expected) in [
        (storage(1, "s3://prod"), [true, true]),
        (storage(2, "s3://staging"), [false, false]),
        (storage(2, "s3://prod"), [false, true]),
        (storage(1, "s3://copy"), [false, true]),
    ] {
        let cluster = Cluster::new().await;
        cluster.ring.bind_to_storage(storage(1, "s3://prod")).unwrap();
        let first = cluster.ring.join(instance("a", Some("bucket")), MemberLifecycleState::Active).await.unwrap();
        let beside_running = cluster.another().await.bind_to_storage(own.clone()).is_ok();
        first.pause_for_restart().await.unwrap();
        let beside_stopped = cluster.another().await.bind_to_storage(own.clone()).is_ok();
        assert_eq!([beside_running, beside_stopped], expected, "{own:?}");
    }
}

#[tokio::test]
async fn of_two_clusters_that_start_together_one_gets_in() {
    let cluster = Cluster::new().await;
    let staging = cluster.another().await;
    cluster.ring.bind_to_storage(storage(1, "s3://prod")).unwrap();
    staging.bind_to_storage(storage(2, "s3://staging")).unwrap();
    // Both charts call their first pod alike.
    let join = async |ring: &Ring| ring.join(instance("a", Some("bucket")), MemberLifecycleState::Active).await;
    let (refused, joined) = match tokio::join!(join(&cluster.ring), join(&staging)) {
        (Err(refused), Ok(joined)) | (Ok(joined), Err(refused)) => (refused, joined),
        both => panic!("{both:?}"),
    };
    assert!(refused.to_string().contains("give this one its own ring.etcd.prefix"), "{refused}");
    joined.set_state(MemberLifecycleState::Leaving).await.expect("it was not displaced");
}

#[tokio::test]
async fn a_member_of_another_cluster_that_does_not_check_is_left_out() {
    let cluster = Cluster::new().await;
    cluster.ring.bind_to_storage(storage(1, "s3://prod")).unwrap();
    let _own = cluster.ring.join(instance("a", None), MemberLifecycleState::Active).await.unwrap();
    let unbound = cluster.another().await;
    let _other = unbound.join(instance("b", None), MemberLifecycleState::Active).await.unwrap();
    let snapshot = cluster.until(|snapshot| snapshot.member_list_version() == 2).await;
    assert_eq!(ids(&snapshot), ["a"]);
}

#[tokio::test]
async fn a_restart_keeps_tokens_and_age() {
    let cluster = Cluster::new().await;
    let _other = cluster.ring.join(instance("b", None), MemberLifecycleState::Active).await.unwrap();
    let first = cluster.ring.join(instance("a", None), MemberLifecycleState::Active).await.unwrap();
    let before = cluster.until(|snapshot| healthy(snapshot) == 2).await;
    first.pause_for_restart().await.unwrap();
    cluster.until(|snapshot| healthy(snapshot) == 1 && snapshot.members().len() == 2).await;
    let _again = cluster.ring.join(instance("a", None), MemberLifecycleState::Active).await.unwrap();
    let after = cluster.until(|snapshot| healthy(snapshot) == 2).await;
    let old = &before.members()[0].member;
    let new = &after.members()[0].member;
    assert_eq!((&old.tokens, old.registered_at_ms), (&new.tokens, new.registered_at_ms));
    assert_ne!(old.incarnation, new.incarnation);
}

#[tokio::test]
async fn the_newest_start_supersedes_the_older() {
    let cluster = Cluster::new().await;
    let old = cluster.ring.join(instance("a", None), MemberLifecycleState::Active).await.unwrap();
    let young = instance("a", None);
    let incarnation = young.incarnation;
    let new = cluster.another().await.join(young, MemberLifecycleState::Active).await.unwrap();
    old.wait_until_id_is_taken_over().await;
    assert!(matches!(old.set_state(MemberLifecycleState::Leaving).await, Err(RingError::Superseded { .. })));
    // The superseded process must not remove its successor when it leaves.
    old.leave().await.unwrap();
    let seen = cluster.until(|snapshot| healthy(snapshot) == 1).await;
    assert_eq!(
        (seen.members()[0].member.incarnation, seen.members()[0].member.state),
        (incarnation, MemberLifecycleState::Active)
    );
    new.leave().await.unwrap();
}

#[tokio::test]
async fn lost_leases_and_wiped_keys_come_back() {
    let cluster = Cluster::new().await;
    let _a = cluster.ring.join(instance("a", None), MemberLifecycleState::Active).await.unwrap();
    let other = cluster.another().await;
    let _b = other.join(instance("b", Some("bucket")), MemberLifecycleState::Active).await.unwrap();
    let before = cluster.until(|snapshot| healthy(snapshot) == 2).await;
    cluster.store.expire_leases();
    wait_until_stored(&cluster.store, 2).await;
    assert_eq!(cluster.ring.handle().snapshot().member_list_version(), before.member_list_version());

    cluster.store.simulate_data_loss();
    wait_until_stored(&cluster.store, 2).await;
    let after = cluster.until(|snapshot| snapshot.member_list_version() > before.member_list_version()).await;
    assert_eq!(ids(&after), ["a", "b"]);
    assert_eq!(after.members()[0].member.tokens, before.members()[0].member.tokens);
}

/// A member is suspended while all keys are lost. Its log may hold the only copy of some rows, so it must not be forgotten.
#[tokio::test]
async fn who_sleeps_while_the_store_is_wiped_stays_a_member() {
    let cluster = Cluster::new().await;
    let _a = cluster.ring.join(instance("a", Some("bucket")), MemberLifecycleState::Active).await.unwrap();
    let _front = cluster.ring.join(instance("front", None), MemberLifecycleState::Active).await.unwrap();
    // These members use separate rings. Dropping their memberships stops their heartbeats.
    let sleeper = cluster.another().await;
    let gone = cluster.another().await;
    let sleeping = sleeper.join(instance("b", Some("bucket")), MemberLifecycleState::Active).await.unwrap();
    let without_log = gone.join(instance("c", None), MemberLifecycleState::Active).await.unwrap();
    let before = cluster.until(|snapshot| healthy(snapshot) == 4).await;
    drop((sleeping, without_log));
    let handle = cluster.ring.handle();
    let seen = std::sync::Arc::new(std::sync::Mutex::new(Vec::new()));
    let watcher = {
        let handle = handle.clone();
        let seen = std::sync::Arc::clone(&seen);
        tokio::spawn(async move {
            let note_and_go_on = |snapshot: &RingSnapshot| {
                seen.lock().unwrap().push(ids(snapshot).contains(&"b"));
                false
            };
            handle.wait_for_snapshot(note_and_go_on).await;
        })
    };
    cluster.store.simulate_data_loss();
    let restored = |snapshot: &RingSnapshot| {
        snapshot.member_list_version() > before.member_list_version() + 2 && ids(snapshot).contains(&"b")
    };
    cluster.until(restored).await;
    wait_until_stored(&cluster.store, 2).await;
    // A newly opened ring also sees `b`, but not `c`, which had no log.
    let fresh = cluster.another().await.handle();
    let told =
        tokio::time::timeout(Duration::from_secs(20), fresh.wait_for_snapshot(|snapshot| ids(snapshot).contains(&"b")));
    assert_eq!(ids(&told.await.unwrap()), ["a", "b", "front"]);
    watcher.abort();
    assert!(seen.lock().unwrap().iter().all(|there| *there), "it was missing for a moment");
    // Once recovered, the member is removed.
    let dead = handle.snapshot().get(&MemberId::parse("b").unwrap()).unwrap().member.clone();
    let removed = async {
        while handle.try_remove_after_log_recovery(&dead).await.unwrap() == MemberRemovalOutcome::Skipped {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(Duration::from_secs(20), removed).await.unwrap();
    cluster.until(|snapshot| ids(snapshot) == ["a", "front"]).await;
}

/// Waits until the store itself has `count` live members.
async fn wait_until_stored(store: &InMemoryMemberStore, count: usize) {
    let there = async {
        loop {
            let view = View::from(store.list().await.unwrap());
            let changed = store.watch(store.list().await.unwrap().revision).await.unwrap();
            if view.members.values().filter(|stored| view.is_healthy(&stored.value)).count() == count {
                return;
            }
            use futures::StreamExt as _;
            let _ = tokio::time::timeout(Duration::from_millis(50), changed.into_future()).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(20), there).await.expect("members come back");
}

#[tokio::test]
async fn the_last_list_holds_while_the_store_is_away() {
    let cluster = Cluster::new().await;
    let a = cluster.ring.join(instance("a", None), MemberLifecycleState::Active).await.unwrap();
    let _b = cluster.another().await.join(instance("b", None), MemberLifecycleState::Active).await.unwrap();
    cluster.until(|snapshot| healthy(snapshot) == 2).await;
    cluster.store.simulate_outage(true);
    assert!(matches!(
        a.set_state(MemberLifecycleState::Leaving).await,
        Err(RingError::Store(MemberStoreError::Unavailable { .. }))
    ));
    assert_eq!(healthy(&cluster.ring.handle().snapshot()), 2);
    cluster.store.simulate_outage(false);
    // The state change that failed can be repeated now.
    a.set_state(MemberLifecycleState::Leaving).await.unwrap();
    cluster.until(|snapshot| snapshot.members()[0].member.state == MemberLifecycleState::Leaving).await;
    cluster.store.discard_revision_history();
    cluster.store.end_all_watches();
    a.set_state(MemberLifecycleState::Active).await.unwrap();
    cluster.until(|snapshot| snapshot.members()[0].member.state == MemberLifecycleState::Active).await;
}

#[tokio::test]
async fn many_join_at_once_with_different_tokens() {
    let cluster = Cluster::new().await;
    let joins =
        (0..16).map(|index| cluster.ring.join(instance(&format!("m-{index}"), None), MemberLifecycleState::Active));
    let members: Vec<LocalMemberRegistration> = futures::future::try_join_all(joins).await.unwrap();
    let snapshot = cluster.until(|snapshot| healthy(snapshot) == 16).await;
    assert_eq!(snapshot.member_list_version(), 16);
    let mut tokens: Vec<u32> = snapshot.members().iter().flat_map(|seen| seen.member.tokens.clone()).collect();
    tokens.sort_unstable();
    tokens.dedup();
    assert_eq!(tokens.len(), 16 * 32);
    assert!(snapshot.ring_fraction_by_member(ClusterRole::Ingester).iter().all(|(_, share)| *share < 1.25 / 16.0));
    drop(members);
}

/// With a fake clock: four of five members vanish at once. The old list stays in use for the grace period, and then the new one is
/// accepted.
#[tokio::test]
async fn a_list_that_drops_most_is_held_back_for_the_grace() {
    let store = InMemoryMemberStore::new();
    let clock = FakeClock::default();
    let members = crate::fixtures::cluster(5, &[]);
    let writes = |members: &[ClusterMemberRecord]| -> Vec<MemberStoreWrite> {
        members.iter().cloned().map(Box::new).map(MemberStoreWrite::Member).collect()
    };
    store.commit(MemberStoreTransaction { guards: Vec::new(), writes: writes(&members) }).await.unwrap();
    let ring = ring_over(&store, clock.to_shared_clock()).await;
    assert_eq!(ring.handle().snapshot().members().len(), 5);
    let gone: Vec<MemberStoreWrite> =
        members[1..].iter().map(|member| MemberStoreWrite::DropMember(member.id.clone())).collect();
    store.commit(MemberStoreTransaction { guards: Vec::new(), writes: gone }).await.unwrap();
    clock.wait_for_pending_sleeps(1).await;
    assert_eq!(ring.handle().snapshot().members().len(), 5);
    clock.advance(config().drop_grace);
    let handle = ring.handle();
    let after = handle.wait_for_snapshot(|snapshot| snapshot.members().len() == 1);
    tokio::time::timeout(Duration::from_secs(20), after).await.unwrap();
}

#[tokio::test]
async fn members_without_log_are_removed_when_gone_and_those_with_one_are_told() {
    let store = InMemoryMemberStore::new();
    let clock = FakeClock::default();
    let ring = ring_over(&store, clock.to_shared_clock()).await;
    let _me = ring.join(instance("me", None), MemberLifecycleState::Active).await.unwrap();
    let _you = ring.join(instance("you", None), MemberLifecycleState::Active).await.unwrap();
    let plain = ring.join(instance("plain", None), MemberLifecycleState::Active).await.unwrap();
    let logged = ring.join(instance("logged", Some("bucket")), MemberLifecycleState::Active).await.unwrap();
    plain.pause_for_restart().await.unwrap();
    logged.pause_for_restart().await.unwrap();
    let handle = ring.handle();
    handle.wait_for_snapshot(|snapshot| healthy(snapshot) == 2).await;
    assert!(handle.members_due_for_recovery_or_removal().is_empty());
    clock.advance(config().forget_after);
    tokio::time::timeout(Duration::from_secs(20), handle.wait_for_snapshot(|snapshot| snapshot.members().len() == 3))
        .await
        .unwrap();
    let lost = handle.members_due_for_recovery_or_removal();
    assert_eq!(lost.iter().map(|member| member.id.as_str()).collect::<Vec<_>>(), ["logged"]);
    assert_eq!(handle.try_remove_after_log_recovery(&lost[0]).await.unwrap(), MemberRemovalOutcome::Removed);
    assert_eq!(handle.try_remove_after_log_recovery(&lost[0]).await.unwrap(), MemberRemovalOutcome::Skipped);
}

#[tokio::test]
async fn one_that_came_back_is_not_removed() {
    let cluster = Cluster::new().await;
    let first = cluster.ring.join(instance("a", Some("bucket")), MemberLifecycleState::Active).await.unwrap();
    first.pause_for_restart().await.unwrap();
    let dead = cluster.until(|snapshot| snapshot.members().len() == 1).await.members()[0].member.clone();
    let _again = cluster.ring.join(instance("a", Some("bucket")), MemberLifecycleState::Active).await.unwrap();
    assert_eq!(
        cluster.ring.handle().try_remove_after_log_recovery(&dead).await.unwrap(),
        MemberRemovalOutcome::Skipped
    );
}

#[tokio::test]
async fn a_log_on_a_lost_disk_is_given_up_only_by_who_accepts_it() {
    let cluster = Cluster::new().await;
    let ring = cluster.ring.handle();
    let [disk, bucket] = ["disk", "bucket"].map(|id| MemberId::parse(id).unwrap());
    let on_disk =
        cluster.ring.join(instance("disk", Some("file:///x/log")), MemberLifecycleState::Active).await.unwrap();
    let shared = cluster.ring.join(instance("bucket", Some("bucket")), MemberLifecycleState::Active).await.unwrap();
    let error = ring.forget_dead_member(&disk, true).await.unwrap_err();
    assert!(error.to_string().contains("is still alive"), "{error}");
    on_disk.pause_for_restart().await.unwrap();
    shared.pause_for_restart().await.unwrap();
    let error = ring.forget_dead_member(&disk, false).await.unwrap_err();
    for part in [
        "its own disk (file:///x/log)",
        "`flamelake ring --forget disk --accept-loss`",
        "runbooks/members.md#a-volume-is-lost",
    ] {
        assert!(error.to_string().contains(part), "{error}");
    }
    assert_eq!(error.code(), ErrorCode::FailedPrecondition);
    // A recoverable log is never abandoned, even if the operator accepts the loss.
    assert_eq!(ring.forget_dead_member(&bucket, true).await.unwrap(), ForgetMemberOutcome::Marked);
    assert_eq!(ring.shared.metrics.logs_given_up_total.get(), 0);
    let epoch =
        cluster.until(|snapshot| snapshot.members().len() == 2 && healthy(snapshot) == 0).await.member_list_version();
    assert_eq!(ring.forget_dead_member(&disk, true).await.unwrap(), ForgetMemberOutcome::RemovedWithItsLog);
    let after = cluster.until(|snapshot| ids(snapshot) == ["bucket"]).await;
    assert_eq!((after.member_list_version(), ring.shared.metrics.logs_given_up_total.get()), (epoch + 1, 1));
    assert!(matches!(ring.forget_dead_member(&disk, true).await, Err(RingError::NotFound(_))));
    // The process can join again as a new member.
    let _again =
        cluster.ring.join(instance("disk", Some("file:///x/log")), MemberLifecycleState::Active).await.unwrap();
    cluster.until(|snapshot| healthy(snapshot) == 1 && snapshot.members().len() == 2).await;
}

#[tokio::test]
async fn keys_that_cannot_be_are_refused() {
    let deps = || RingDeps { clock: SystemClock::shared(), registry: Registry::new() };
    for bad in [RingConfig { tokens: 0, ..config() }, RingConfig { lease_ttl: Duration::from_secs(1), ..config() }] {
        assert!(matches!(Ring::open(bad, deps()).await, Err(RingError::Config(_))));
    }
}

#[tokio::test]
async fn guards_are_all_or_nothing() {
    let store = InMemoryMemberStore::new();
    let epoch = |revision, value| MemberStoreTransaction {
        guards: vec![RevisionPrecondition::Epoch(revision)],
        writes: vec![MemberStoreWrite::Epoch(value), MemberStoreWrite::Forget(MemberId::parse("x").unwrap())],
    };
    assert!(store.commit(epoch(0, 5)).await.unwrap());
    assert!(!store.commit(epoch(0, 6)).await.unwrap());
    let view = View::from(store.list().await.unwrap());
    assert_eq!((view.epoch, view.forget.len()), (Some(ValueWithRevision { value: 5, revision: 1 }), 1));
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_is_complete_only_while_the_lease_is_alive() {
    let store = InMemoryMemberStore::new();
    let clock = FakeClock::default();
    let ring = ring_over(&store, clock.to_shared_clock()).await;
    let handle = ring.handle();
    assert!(handle.up_to_date_snapshot().is_none(), "nobody waits for a process that has not joined");
    let _membership = ring.join(instance("a", None), MemberLifecycleState::Active).await.unwrap();
    handle.wait_for_snapshot(|snapshot| healthy(snapshot) == 1).await;
    assert!(handle.up_to_date_snapshot().is_some());
    store.simulate_outage(true);
    clock.advance(config().lease_ttl);
    assert!(handle.up_to_date_snapshot().is_none());
    store.simulate_outage(false);
    for _ in 0..10 {
        clock.advance(config().lease_ttl / 4);
        // With paused time, this returns once all other tasks are idle.
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    assert!(handle.up_to_date_snapshot().is_some());
    // After a machine was suspended, only its wall clock shows the elapsed time.
    clock.jump_to_unix_nanos(clock.to_shared_clock().unix_nanos() + 60_000_000_000);
    assert!(handle.up_to_date_snapshot().is_none());
}
