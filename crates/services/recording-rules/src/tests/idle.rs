//! Tests that a tenant without profiles causes no writes and few queries, and loses no value when it returns.

use super::*;

async fn stored_windows(world: &World) -> usize {
    world.bucket.list("tenants/a/recording-windows/").await.unwrap().len()
}

/// Returns a test setup in which the tenant has no profiles, and the querier reports that.
fn silent_world() -> World {
    let world = World::new(RecordingRulesConfig::default());
    world.profiles.is_empty.store(true, Ordering::Relaxed);
    world.profiles.idle.is_silent.store(true, Ordering::Relaxed);
    world
}

#[tokio::test]
async fn empty_windows_are_not_stored_and_not_reported_as_skipped() {
    let world = World::new(RecordingRulesConfig { catch_up: MINUTE * 10, ..RecordingRulesConfig::default() });
    let rules = world.rules();
    rules.upsert(&tenant("a"), rule("m", "nothing")).await.unwrap();
    let (task, stop) = run(&rules);
    world.pass(MINUTE * 15).await;
    stop.cancel();
    task.await.unwrap();
    let rules = world.rules();
    let _task = run(&rules);
    world.pass(MINUTE).await;
    assert_eq!((stored_windows(&world).await, rules.ruler.skipped_windows()), (0, 0));
    assert!(rules.ruler.lag_seconds() < 60.0);
}

#[tokio::test]
async fn a_silent_tenant_is_not_queried_and_has_its_next_value_on_time() {
    let world = silent_world();
    let rules = world.rules();
    let start = world.now_ms();
    rules.upsert(&tenant("a"), rule("m", "some")).await.unwrap();
    let _task = run(&rules);
    world.pass(MINUTE * 32).await;
    let idle = &world.profiles.idle;
    assert_eq!((idle.queries.load(Ordering::Relaxed), idle.confirmations.load(Ordering::Relaxed)), (1, 2));
    assert_eq!(stored_windows(&world).await, 0);
    world.profiles.is_empty.store(false, Ordering::Relaxed);
    idle.is_silent.store(false, Ordering::Relaxed);
    world.pass(MINUTE).await;
    assert_eq!(times(&world.receiver.of("m")), [start + 32 * 60_000]);
}

#[tokio::test]
async fn profiles_that_only_the_newest_catalog_shows_are_not_lost() {
    let world = silent_world();
    let rules = world.rules();
    let start = world.now_ms();
    rules.upsert(&tenant("a"), rule("m", "some")).await.unwrap();
    let _task = run(&rules);
    world.pass(MINUTE * 2).await;
    world.profiles.is_empty.store(false, Ordering::Relaxed);
    world.pass(MINUTE * 15).await;
    assert_eq!(times(&world.receiver.of("m")), ends(start, 16)[1..]);
}

#[tokio::test]
async fn a_rule_of_the_configuration_is_stored_once_and_so_catches_up_after_downtime() {
    let mut world = silent_world();
    let spec = RecordingRuleSpec {
        metric_name: "m".to_owned(),
        matchers: rule("m", "some").matchers,
        ..RecordingRuleSpec::default()
    };
    world.limits.recording_rules = ConfiguredRecordingRules::new([spec]).unwrap();
    world.bucket.put("tenants/a/catalog/x", Bytes::new()).await.unwrap();
    let start = world.now_ms();
    let (task, stop) = run(&world.rules());
    world.pass(MINUTE * 4).await;
    assert_eq!(stored_windows(&world).await, 1);
    stop.cancel();
    task.await.unwrap();
    world.profiles.is_empty.store(false, Ordering::Relaxed);
    world.clock.advance(MINUTE * 3);
    let _task = run(&world.rules());
    world.pass(Duration::from_secs(1)).await;
    assert_eq!(times(&world.receiver.of("m")), ends(start, 6)[1..]);
}

/// The fake querier's responses to checks for an idle tenant, and counts of the calls that it received.
#[derive(Debug, Default)]
pub(super) struct FakeAbsence {
    /// The response based on a cached catalog, which may be outdated. A confirmed check also requires that the tenant
    /// has no profiles.
    is_silent: AtomicBool,
    confirmations: AtomicI64,
    pub(super) queries: AtomicI64,
}

impl FakeAbsence {
    pub(super) fn answer(&self, is_confirmed: bool, is_empty: bool) -> bool {
        self.confirmations.fetch_add(i64::from(is_confirmed), Ordering::Relaxed);
        self.is_silent.load(Ordering::Relaxed) && (is_empty || !is_confirmed)
    }
}
