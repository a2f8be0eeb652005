//! Tests the ring against a real etcd that is paused, killed, wiped, compacted and protected by passwords. The tests are skipped if etcd is
//! not installed.

use std::sync::Arc;
use std::time::Duration;

use flamelake_config::Secret;
use flamelake_ring::{
    ClusterRole, EtcdConfig, EtcdMemberStore, LocalMemberRegistration, MemberId, MemberIdentity, MemberLifecycleState,
    MemberStore as _, MemberStoreError, MemberStoreTransaction, MemberStoreWrite, Ring, RingConfig, RingDeps,
    RingError, RingSnapshot,
};
use flamelake_runtime::clock::SystemClock;
use flamelake_testkit::EtcdProcess;
use futures::StreamExt as _;
use prometheus::Registry;
use ulid::Ulid;

/// The shortest lease that etcd grants.
const LEASE: Duration = Duration::from_secs(2);

fn config(endpoints: &[String]) -> RingConfig {
    let etcd = EtcdConfig { endpoints: endpoints.to_vec(), timeout: Duration::from_secs(1), ..EtcdConfig::default() };
    RingConfig { etcd, lease_ttl: LEASE, tokens: 64, ..RingConfig::default() }
}

fn config_for(etcd: &EtcdProcess) -> RingConfig {
    config(&[etcd.endpoint()])
}

async fn open(config: RingConfig) -> Ring {
    try_open(config).await.expect("open the ring")
}

async fn try_open(config: RingConfig) -> Result<Ring, RingError> {
    Ring::open(config, RingDeps { clock: SystemClock::shared(), registry: Registry::new() }).await
}

async fn join(ring: &Ring, id: &str) -> LocalMemberRegistration {
    let instance = MemberIdentity {
        id: MemberId::parse(id).unwrap(),
        incarnation: Ulid::generate(),
        roles: vec![ClusterRole::Ingester],
        address: format!("{id}:9095"),
        zone: "z".to_owned(),
        log_url: Some("bucket".to_owned()),
        opens_marks: false,
        storage_format: None,
        reads_format: None,
    };
    within("join", ring.join(instance, MemberLifecycleState::Active)).await.expect("join")
}

/// Panics after a timeout instead of hanging.
async fn within<T>(what: &str, work: impl Future<Output = T>) -> T {
    tokio::time::timeout(Duration::from_secs(60), work).await.unwrap_or_else(|_| panic!("{what}: not within 60 s"))
}

async fn until(ring: &Ring, what: &str, predicate: impl Fn(&RingSnapshot) -> bool) -> Arc<RingSnapshot> {
    let handle = ring.handle();
    within(what, handle.wait_for_snapshot(predicate)).await
}

fn healthy(snapshot: &RingSnapshot) -> usize {
    snapshot.members().iter().filter(|seen| seen.healthy).count()
}

fn tokens(snapshot: &RingSnapshot) -> Vec<&[u32]> {
    snapshot.members().iter().map(|seen| seen.member.tokens.as_slice()).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_processes_see_each_other_and_the_end_of_each() {
    let Some(etcd) = EtcdProcess::start("with_etcd") else { return };
    // Nothing listens on the second endpoint.
    let one = open(config(&[etcd.endpoint(), "127.0.0.1:1".to_owned()])).await;
    let two = open(config_for(&etcd)).await;
    let a = join(&one, "a").await;
    let b = join(&two, "b").await;
    let c = join(&two, "c").await;
    let seen = until(&one, "three live", |snapshot| healthy(snapshot) == 3).await;
    let same = until(&two, "three live", |snapshot| healthy(snapshot) == 3).await;
    assert_eq!((seen.members(), seen.member_list_version()), (same.members(), 3));
    a.set_state(MemberLifecycleState::Leaving).await.unwrap();
    until(&two, "a leaves", |snapshot| snapshot.members()[0].member.state == MemberLifecycleState::Leaving).await;
    // As in a crash: the lease expires, but the member stays registered.
    drop(b);
    let dead = until(&one, "b is dead", |snapshot| healthy(snapshot) == 2).await;
    assert_eq!(dead.members().len(), 3);
    a.leave().await.unwrap();
    let left = until(&two, "a is gone", |snapshot| snapshot.members().len() == 2).await;
    assert_eq!(left.member_list_version(), 4);
    // A different prefix is a different cluster.
    let mut elsewhere = config_for(&etcd);
    elsewhere.etcd.prefix = "flamelake/rin".to_owned();
    assert!(open(elsewhere).await.handle().snapshot().members().is_empty());
    c.leave().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_etcd_that_sleeps_longer_than_the_leases_costs_nothing() {
    let Some(etcd) = EtcdProcess::start("with_etcd") else { return };
    let one = open(config_for(&etcd)).await;
    let two = open(config_for(&etcd)).await;
    let a = join(&one, "a").await;
    let _b = join(&two, "b").await;
    let before = until(&one, "both live", |snapshot| healthy(snapshot) == 2).await;
    etcd.pause();
    // This sleep is the fault: etcd receives no renewal for longer than the TTL.
    tokio::time::sleep(LEASE * 3).await;
    assert_eq!(healthy(&one.handle().snapshot()), 2);
    let error = a.set_state(MemberLifecycleState::Leaving).await.unwrap_err();
    assert!(matches!(error, RingError::Store(MemberStoreError::Unavailable { .. })), "{error}");
    etcd.resume();
    let fresh = open(config_for(&etcd)).await;
    let after = until(&fresh, "both live again", |snapshot| healthy(snapshot) == 2).await;
    assert_eq!((tokens(&after), after.member_list_version()), (tokens(&before), before.member_list_version()));
    until(&one, "both live", |snapshot| healthy(snapshot) == 2).await;
    a.set_state(MemberLifecycleState::Leaving).await.unwrap();
    until(&two, "a leaves", |snapshot| snapshot.members()[0].member.state == MemberLifecycleState::Leaving).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_of_three_that_sleeps_is_passed_by() {
    let Some(etcds) = EtcdProcess::start_cluster("with_etcd", 3) else { return };
    let mut config = config(&etcds.iter().map(EtcdProcess::endpoint).collect::<Vec<_>>());
    config.etcd.timeout = Duration::from_secs(15);
    let one = open(config.clone()).await;
    let two = open(config).await;
    let a = join(&one, "a").await;
    let b = join(&two, "b").await;
    for etcd in &etcds {
        etcd.pause();
        // Every call succeeds, even one that hits the paused member or has to wait for an election.
        for state in [
            MemberLifecycleState::Leaving,
            MemberLifecycleState::Active,
            MemberLifecycleState::Leaving,
            MemberLifecycleState::Active,
        ] {
            a.set_state(state).await.expect("others answer");
            b.set_state(state).await.expect("others answer");
        }
        etcd.resume();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_killed_etcd_is_found_again() {
    let Some(mut etcd) = EtcdProcess::start("with_etcd") else { return };
    let one = open(config_for(&etcd)).await;
    let two = open(config_for(&etcd)).await;
    let _a = join(&one, "a").await;
    let _b = join(&two, "b").await;
    let before = until(&one, "both live", |snapshot| healthy(snapshot) == 2).await;
    etcd.kill();
    assert_eq!(one.handle().snapshot().members(), before.members());
    etcd.restart();
    let _c = join(&two, "c").await;
    let after = until(&one, "three live", |snapshot| healthy(snapshot) == 3).await;
    assert_eq!(after.member_list_version(), before.member_list_version() + 1);
    assert_eq!(tokens(&after)[..2], tokens(&before));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_wiped_etcd_is_filled_again() {
    let Some(mut etcd) = EtcdProcess::start("with_etcd") else { return };
    let one = open(config_for(&etcd)).await;
    let two = open(config_for(&etcd)).await;
    let _a = join(&one, "a").await;
    let _b = join(&two, "b").await;
    let _c = join(&two, "c").await;
    let before = until(&one, "three live", |snapshot| healthy(snapshot) == 3).await;
    etcd.kill_and_delete_data();
    etcd.restart();
    let after =
        until(&one, "a higher epoch", |snapshot| snapshot.member_list_version() > before.member_list_version()).await;
    // Readers never see a list that lacks most of the members.
    assert!(after.members().len() >= 2, "{after:?}");
    let after = until(&one, "three live", |snapshot| healthy(snapshot) == 3).await;
    assert_eq!(tokens(&after), tokens(&before));
    let fresh = open(config_for(&etcd)).await;
    until(&fresh, "three live", |snapshot| {
        healthy(snapshot) == 3 && snapshot.member_list_version() > before.member_list_version()
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_watch_below_the_compaction_says_so() {
    let Some(etcd) = EtcdProcess::start("with_etcd") else { return };
    let store = EtcdMemberStore::new(&config_for(&etcd), SystemClock::shared()).unwrap();
    let start = store.list().await.unwrap().revision;
    for epoch in 1..4 {
        let writes = vec![MemberStoreWrite::Epoch(epoch)];
        assert!(store.commit(MemberStoreTransaction { guards: Vec::new(), writes }).await.unwrap());
    }
    let now = store.list().await.unwrap().revision;
    let all = store.watch(start).await.unwrap();
    let changes = all.flat_map(|batch| futures::stream::iter(batch.unwrap().changes)).take(3);
    assert_eq!(within("three changes", changes.collect::<Vec<_>>()).await.len(), 3);
    let mut client = etcd_client::Client::connect([etcd.endpoint()], None).await.unwrap();
    client.compact(now, None).await.unwrap();
    let mut late = store.watch(start).await.unwrap();
    let outcome = within("an answer", async {
        loop {
            match late.next().await {
                Some(Ok(batch)) => assert!(batch.changes.is_empty()),
                other => return other,
            }
        }
    });
    assert!(matches!(outcome.await, Some(Err(MemberStoreError::Compacted { .. }))));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn users_log_in_and_again_after_a_restart() {
    let Some(mut etcd) = EtcdProcess::start("with_etcd") else { return };
    let mut client = etcd_client::Client::connect([etcd.endpoint()], None).await.unwrap();
    client.user_add("root", "top secret", None).await.unwrap();
    client.user_grant_role("root", "root").await.unwrap();
    client.role_add("ring").await.unwrap();
    let all = etcd_client::Permission::read_write("flamelake/ring/").with_prefix();
    client.role_grant_permission("ring", all).await.unwrap();
    client.user_add("flamelake", "secret", None).await.unwrap();
    client.user_grant_role("flamelake", "ring").await.unwrap();
    client.auth_enable().await.unwrap();

    let with = |name: &str, password: &str, prefix: &str| {
        let mut config = config_for(&etcd);
        (config.etcd.username, config.etcd.password) = (name.to_owned(), Secret::new(password));
        config.etcd.prefix = prefix.to_owned();
        // Etcd makes logins slow on purpose, and other tests run at the same time.
        config.etcd.timeout = Duration::from_secs(15);
        config
    };
    for (name, password, prefix) in
        [("", "", "flamelake/ring/"), ("flamelake", "wrong", "flamelake/ring/"), ("flamelake", "secret", "elsewhere/")]
    {
        let error = within("a refusal", try_open(with(name, password, prefix))).await.unwrap_err();
        assert!(matches!(error, RingError::Store(MemberStoreError::Denied { .. })), "{name} {prefix}: {error}");
    }
    let good = with("flamelake", "secret", "flamelake/ring/");
    let ring = open(good.clone()).await;
    let _a = join(&ring, "a").await;
    until(&ring, "a lives", |snapshot| healthy(snapshot) == 1).await;
    // Etcd keeps its authentication tokens only in memory, so a restart invalidates them.
    etcd.kill();
    etcd.restart();
    let other = open(good).await;
    let _b = join(&other, "b").await;
    until(&ring, "both live", |snapshot| healthy(snapshot) == 2).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn users_may_be_switched_on_and_off_and_changed() {
    let Some(etcd) = EtcdProcess::start("with_etcd") else { return };
    let mut admin = etcd_client::Client::connect([etcd.endpoint()], None).await.unwrap();
    admin.user_add("root", "top secret", None).await.unwrap();
    admin.user_grant_role("root", "root").await.unwrap();
    let mut config = config_for(&etcd);
    (config.etcd.username, config.etcd.password) = ("root".to_owned(), Secret::new("top secret"));
    // Etcd makes logins slow on purpose, and other tests run at the same time.
    config.etcd.timeout = Duration::from_secs(15);
    let store = EtcdMemberStore::new(&config, SystemClock::shared()).unwrap();
    // Etcd rejects a login while authentication is disabled, and requires one as soon as it is enabled.
    within("without users", store.list()).await.unwrap();
    admin.auth_enable().await.unwrap();
    within("with users", store.list()).await.unwrap();
    let login = etcd_client::ConnectOptions::new().with_user("root", "top secret");
    let mut admin = etcd_client::Client::connect([etcd.endpoint()], Some(login)).await.unwrap();
    // Every change to users or roles invalidates earlier logins.
    admin.role_add("another").await.unwrap();
    within("after a change of users", store.list()).await.unwrap();
    admin.auth_disable().await.unwrap();
    within("without users again", store.list()).await.unwrap();
    assert!(store.grant(LEASE).await.unwrap().0 != 0 && store.granted_ttl(LEASE) >= LEASE);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_still_learns_is_passed_by() {
    let Some(etcd) = EtcdProcess::start("with_etcd") else { return };
    let learner = etcd.add_learner();
    // The first endpoint is random, so repeat to cover both.
    for _ in 0..8 {
        let config = config(&[learner.endpoint(), etcd.endpoint()]);
        let store = EtcdMemberStore::new(&config, SystemClock::shared()).unwrap();
        within("an answer", store.grant(LEASE)).await.unwrap();
    }
}
