//! Tests what queriers learn from each other, and what they leave out of the bucket. `scripts/check/minute-test.py` has a real cluster.

use flamelake_overview::StoredFindings as _;

use super::*;

impl World {
    /// Lets the tenant send profiles, in which the check finds the `faults`.
    pub(super) fn set_faults(&self, faults: Vec<Fault>) {
        self.querier.claims_profiles.store(true, Ordering::Relaxed);
        self.finder.troubles.lock().insert(self.tenant.clone(), faults);
    }

    pub(super) fn count_requests(&self) -> u64 {
        let all = self.bucket_metrics.gather();
        let requests = all.iter().filter(|family| family.name() == "flamelake_object_storage_request_seconds");
        requests.flat_map(|family| family.get_metric()).map(|metric| metric.get_histogram().get_sample_count()).sum()
    }

    async fn list_notes(&self, findings: &FindingsService) -> Vec<String> {
        let list = findings.list_findings(&self.tenant, EVERYTHING).await.unwrap();
        list.notes.into_iter().map(|note| note.text).collect()
    }
}

#[tokio::test]
async fn both_checks_of_a_calm_tenant_take_less_than_a_request_in_a_minute() {
    let world = World::new();
    let findings = world.start("", true);
    world.set_faults(Vec::new());
    world.store(&findings, &[found(FindingKind::Advice, "cart", "advised", NOW_MS)]).await;
    let mut schedule = WatchState::default();
    let mut first = 0;
    for minute in 0..130 {
        if minute == 10 {
            first = world.count_requests();
        }
        world.clock.advance(MINUTE);
        findings.check_for_incidents().await;
        if minute % 5 == 4 {
            findings.visit_owned_tenants(&mut schedule).await.unwrap();
        }
    }
    let requests = world.count_requests() - first;
    assert!((24..=100).contains(&requests), "{requests} requests in two hours");
    // What is not stored is still shown.
    let shown = findings.load_with_progress(&world.tenant).await.unwrap();
    assert_eq!(shown.watched_ms, Some(findings.now_ms() - MINUTE_MS));
    assert_eq!(shown.incident_check.unwrap().until_ms, findings.now_ms());
}

#[tokio::test]
async fn no_service_is_called_calm_while_the_part_of_a_querier_is_missing() {
    let world = World::new();
    let [one, other] = [world.start("", true), world.start("", true)];
    world.set_faults(Vec::new());
    one.check_for_incidents().await;
    assert_eq!(other.read_badges(&world.tenant).await.unwrap(), None);

    other.check_for_incidents().await;
    let checked = one.list_findings(&world.tenant, EVERYTHING).await.unwrap().checked;
    assert_eq!(checked.services_for_incidents, 2 * 300);
    assert_eq!(one.read_badges(&world.tenant).await.unwrap().unwrap().badges, []);
}

#[tokio::test]
async fn a_check_from_before_a_delete_is_not_shown() {
    let world = World::new();
    let findings = world.start("", true);
    world.set_faults(Vec::new());
    findings.check_for_incidents().await;
    findings.store.erase(&world.tenant, &delete_from("first", "cart")).await.unwrap();
    assert_eq!(findings.read_badges(&world.tenant).await.unwrap(), None);

    world.clock.advance(MINUTE);
    findings.check_for_incidents().await;
    assert!(findings.read_badges(&world.tenant).await.unwrap().is_some());
}

#[tokio::test]
async fn every_querier_says_by_how_much_one_is_behind() {
    let world = World::new();
    let [stuck, other] = [world.start("", true), world.start("", true)];
    world.set_faults(Vec::new());
    stuck.check_for_incidents().await;
    for minute in 1..=8 {
        world.clock.advance(MINUTE);
        other.check_for_incidents().await;
        assert_eq!(world.list_notes(&other).await.len(), usize::from(minute >= 4), "{minute}");
    }
    let note = "The check for incidents is 7 minutes behind, so new incidents may be missing.";
    assert_eq!(world.list_notes(&other).await, [note]);

    let brake = world.finder.brake.lock().await;
    let watch = async {
        tokio::task::yield_now().await;
        assert_eq!(stuck.metrics.incidents_lag.get(), 7 * 60);
        drop(brake);
    };
    tokio::join!(biased; stuck.check_for_incidents(), watch);
    assert_eq!((world.list_notes(&other).await.len(), stuck.metrics.incidents_lag.get()), (0, 0));
}

#[tokio::test]
async fn what_a_dead_querier_has_stored_but_not_sent_is_sent_once() {
    let world = World::new();
    let chat = TestReceiver::start().await;
    let [dying, other] = ["dying", "other"].map(|name| world.start_member(name, &chat.url));
    world.set_faults(Vec::new());
    tokio::join!(dying.check_for_incidents(), other.check_for_incidents());
    world.store(&dying, &[Verdict::Fault(Box::new(incident("cart", "loop", NOW_MS, NOW_MS)))]).await;
    drop(dying);
    world.queriers.hand_over("other");

    // Its check of the service fails, so it has no verdict of its own to store.
    world.finder.is_failing.store(true, Ordering::Relaxed);
    for _ in 0..3 {
        world.clock.advance(MINUTE);
        other.check_for_incidents().await;
        world.clock.advance(MINUTE / 2);
        send(&other).await;
        assert_eq!(chat.count_lines(), [[1, 0]]);
    }
}
