//! Tests what is stored and posted of incidents. `scripts/real/incidents-test.py` tests the whole job with real recordings.

use flamelake_overview::StoredFindings as _;
use tokio_util::sync::CancellationToken;

use super::*;

/// A querier that runs the job, and the receiver of its webhook.
struct Job {
    world: World,
    findings: FindingsService,
    receiver: TestReceiver,
}

/// A service, and the function that is to blame. A silent service has none.
type Blame<'a> = (&'a str, &'a str);

impl Job {
    async fn start(path: &str, is_wanted: bool) -> Self {
        let world = World::new();
        world.querier.claims_profiles.store(true, Ordering::Relaxed);
        let receiver = TestReceiver::start().await;
        let limits = Limits { findings_notify_incidents: is_wanted, ..Limits::default() };
        let findings = world.start_with_limits(&format!("{}{path}", receiver.url), true, limits);
        Self { world, findings, receiver }
    }

    /// Runs the job for some minutes, in which each of the `tenants` has the `faults`. All began three minutes before the test.
    async fn run_in(&self, tenants: &[&str], minutes: i64, faults: &[Blame<'_>]) {
        for _ in 0..minutes {
            let to_fault = |(service, function): &Blame<'_>| {
                incident(service, function, NOW_MS - 3 * MINUTE_MS, self.findings.now_ms())
            };
            let all =
                tenants.iter().map(|tenant| (TenantId::parse(tenant).unwrap(), faults.iter().map(to_fault).collect()));
            *self.world.finder.troubles.lock() = all.collect();
            self.findings.check_for_incidents().await;
            send(&self.findings).await;
            self.world.clock.advance(MINUTE);
        }
    }

    async fn run(&self, minutes: i64, faults: &[Blame<'_>]) {
        self.run_in(&["shop"], minutes, faults).await;
    }

    async fn list(&self) -> Vec<Finding> {
        self.findings.list_findings(&self.world.tenant, EVERYTHING).await.unwrap().findings
    }

    async fn list_states(&self) -> Vec<FindingState> {
        self.list().await.iter().map(|finding| finding.state).collect()
    }
}

#[tokio::test]
async fn an_incident_is_listed_and_resolved_but_wakes_nobody_who_has_not_asked() {
    let job = Job::start("", false).await;
    job.run(2, &[("cart", "loop")]).await;
    assert_eq!(job.list_states().await, [FindingState::Open]);
    let badges = job.findings.read_badges(&job.world.tenant).await.unwrap().unwrap().badges;
    assert_eq!((badges.len(), &*badges[0].kind, &*badges[0].function), (1, "rise", "loop"));
    let gauge = job.findings.deps.registry.gather().into_iter().find(|it| it.name() == "flamelake_findings_open");
    assert!(gauge.is_none() && job.receiver.list_messages().is_empty());

    job.run(1, &[]).await;
    assert_eq!(job.list_states().await, [FindingState::Resolved]);
    assert_eq!(job.findings.read_badges(&job.world.tenant).await.unwrap().unwrap().badges, []);
    job.world.clock.advance(Duration::from_secs(3600));
    assert_eq!(job.findings.read_badges(&job.world.tenant).await.unwrap(), None);
}

#[tokio::test]
async fn a_service_that_flaps_sends_one_message_also_across_a_restart() {
    let mut job = Job::start("", true).await;
    for _ in 0..3 {
        job.run(2, &[("cart", "loop")]).await;
        job.findings = job.world.start_with_limits(&job.receiver.url, true, asking_for_incidents());
        job.run(6, &[]).await;
    }
    let message = "Flamelake found something in tenant shop:\n• cart · loop · CPU 1 → 2 cores per pod · since 2027-01-15 07:57 UTC\n   It rose.";
    assert_eq!(job.receiver.list_messages(), [message]);

    // The chat has heard of the end, so it must also hear of the return.
    job.run(60, &[]).await;
    job.run(2, &[("cart", "loop")]).await;
    assert_eq!(job.receiver.count_lines(), [[1, 0], [0, 1], [1, 0]]);
    assert_eq!(job.list_states().await, [FindingState::Open, FindingState::Resolved]);

    job.run(181, &[]).await;
    job.run(1, &[("cart", "loop")]).await;
    assert_eq!(job.receiver.list_messages().len(), 5);
    assert_eq!(job.list_states().await, [FindingState::Open, FindingState::Resolved, FindingState::Resolved]);
}

#[tokio::test]
async fn an_alert_ends_ten_minutes_after_its_incident_or_at_a_dismissal() {
    let job = Job::start(ALERTS, true).await;
    job.run(2, &[("cart", "loop"), ("mail", "send")]).await;
    let mail = job.list().await.into_iter().find(|it| it.service == "mail").unwrap();
    job.findings.dismiss(&job.world.tenant, &mail.id, &Dismissal::default()).await.unwrap();
    job.run(5, &[("mail", "send")]).await;
    job.run(1, &[("cart", "loop"), ("mail", "send")]).await;
    job.run(15, &[]).await;
    let mut ends: Vec<_> =
        job.receiver.list_alerts().iter().map(|alert| alert["endsAt"].as_str().unwrap().to_owned()).collect();
    ends.sort();
    assert_eq!(ends, ["2027-01-15T08:02:00Z", "2027-01-15T08:18:00Z"]);
}

#[tokio::test]
async fn an_incident_in_200_services_sends_few_messages_and_one_alert_each() {
    let names: Vec<_> = (0..200).map(|number| format!("s{number:03}")).collect();
    let faults: Vec<_> = names.iter().map(|name| (name.as_str(), "wait")).collect();
    for path in ["", ALERTS] {
        let job = Job::start(path, true).await;
        job.run(1, &faults[..150]).await;
        job.run(5, &faults).await;
        job.run(2, &faults[197..]).await;
        job.run(15, &[]).await;
        assert_eq!(job.list().await.len(), 200);
        if path == ALERTS {
            assert_eq!(job.receiver.list_alerts().len(), 200);
        } else {
            let lines = job.receiver.count_lines();
            assert_eq!(lines[..2], [[150, 0], [50, 0]]);
            assert_eq!([0, 1].map(|at| lines.iter().map(|counts| counts[at]).sum::<usize>()), [200, 200]);
        }
    }
}

#[tokio::test]
async fn our_own_outage_sends_one_message_but_unrelated_incidents_are_all_told() {
    let tenants = ["a", "b", "c", "d"];
    let job = Job::start("", true).await;
    job.run_in(&tenants, 5, &[("cart", ""), ("mail", "")]).await;
    job.run_in(&tenants, 15, &[]).await;
    job.run_in(&tenants, 5, &[("search", "loop")]).await;
    assert_eq!(job.receiver.count_lines(), [[8, 0], [0, 8], [4, 0]]);
}

#[tokio::test]
async fn a_regression_that_explains_an_incident_takes_its_place_and_is_not_told_again() {
    let job = Job::start("", true).await;
    job.run(5, &[("cart", "loop")]).await;
    let incident = job.list().await.remove(0);
    job.world.store(&job.findings, &[found(FindingKind::Regression, "cart", "loop", NOW_MS)]).await;
    job.findings.watch_tenant(&job.world.tenant).await.unwrap();
    job.run(5, &[("cart", "loop")]).await;
    let listed = job.list().await;
    assert_eq!((listed.len(), listed[0].kind, &listed[0].replaces), (1, FindingKind::Regression, &vec![incident.id]));
    assert_eq!(job.receiver.list_messages().len(), 1);

    // The slower check sees the end later. Only if it still sees the cost hours after that is the regression sent.
    job.run(30, &[]).await;
    for (minutes, lines) in [(120, 2), (1, 3)] {
        job.world.store(&job.findings, &[found(FindingKind::Regression, "cart", "loop", job.findings.now_ms())]).await;
        job.run(minutes, &[]).await;
        assert_eq!(job.receiver.count_lines(), [[1, 0], [0, 1], [1, 0]][..lines]);
    }
}

#[tokio::test]
async fn a_failed_check_resolves_nothing_and_a_delete_removes_the_names() {
    let job = Job::start("", true).await;
    job.run(1, &[("cart", "secret")]).await;
    job.world.finder.is_failing.store(true, Ordering::Relaxed);
    job.run(300, &[]).await;
    job.findings.watch_tenant(&job.world.tenant).await.unwrap();
    assert_eq!(job.list_states().await, [FindingState::Open]);
    assert_eq!(job.findings.read_badges(&job.world.tenant).await.unwrap().unwrap().notes.len(), 1);

    // This check has read the profiles before the delete, and ends after it.
    let World { finder, tenant, .. } = &job.world;
    finder.is_failing.store(false, Ordering::Relaxed);
    let brake = finder.brake.lock().await;
    let searches = finder.searches.load(Ordering::Relaxed);
    let delete = async {
        wait_for_searches(finder, searches + 1).await;
        finder.troubles.lock().clear();
        job.findings.store.erase(tenant, &delete_from("all", "cart")).await.unwrap();
        drop(brake);
    };
    tokio::join!(job.run(1, &[("cart", "secret")]), delete);
    assert!(!job.world.has_stored("secret").await);
}

#[tokio::test]
async fn a_calm_tenant_is_written_once_and_an_idle_one_is_not_searched() {
    let job = Job::start("", true).await;
    job.run(30, &[]).await;
    let versions = job.world.bucket.list("tenants/shop/findings/").await.unwrap();
    assert!(versions.iter().any(|entry| entry.key.ends_with("001.json")), "{versions:?}");
    assert!(!versions.iter().any(|entry| entry.key.ends_with("002.json")), "{versions:?}");

    job.world.querier.claims_profiles.store(false, Ordering::Relaxed);
    job.run_in(&[], 60, &[]).await;
    assert_eq!(job.world.finder.searches.load(Ordering::Relaxed), 30);
}

#[tokio::test]
async fn a_round_of_ten_minutes_is_followed_by_a_pause_of_30_seconds() {
    let Job { world, findings, .. } = Job::start("", false).await;
    let World { clock, finder, tenant, .. } = world;
    finder.troubles.lock().insert(tenant, Vec::new());
    let brake = finder.brake.lock().await;
    let long = async {
        wait_for_searches(&finder, 1).await;
        clock.advance(10 * MINUTE);
        drop(brake);
    };
    tokio::join!(findings.check_for_incidents(), long);

    let pause = async {
        clock.wait_for_pending_sleeps(1).await;
        clock.advance(Duration::from_secs(29));
        assert_eq!((clock.pending_sleep_count(), finder.searches.load(Ordering::Relaxed)), (1, 1));
        clock.advance(Duration::from_secs(1));
    };
    tokio::join!(findings.check_for_incidents(), pause);
    assert_eq!(finder.searches.load(Ordering::Relaxed), 2);
}

#[tokio::test]
async fn a_tenant_is_checked_every_minute_while_the_check_of_another_hangs() {
    let Job { world, findings, .. } = Job::start("", false).await;
    let World { clock, finder, tenant, .. } = world;
    finder.troubles.lock().extend([tenant, TenantId::parse("small").unwrap()].map(|tenant| (tenant, Vec::new())));
    let _brake = finder.brake.lock().await;
    let job = tokio::spawn(findings.clone().run_incident_job(CancellationToken::new()));
    clock.wait_for_pending_sleeps(1).await;
    clock.advance(Duration::from_secs(5 * 60 + 20));
    for searches in 2..6 {
        wait_for_searches(&finder, searches).await;
        clock.wait_for_pending_sleeps(1).await;
        clock.advance(MINUTE);
    }
    assert_eq!(findings.metrics.incidents_checked.get(), 0);
    job.abort();
}

#[tokio::test]
async fn a_silent_tenant_with_an_incident_is_still_checked_after_a_restart() {
    let mut job = Job::start("", true).await;
    job.run(1, &[("cart", "")]).await;
    job.world.querier.claims_profiles.store(false, Ordering::Relaxed);
    job.findings = job.world.start("", true);
    job.findings.visit_owned_tenants(&mut WatchState::default()).await.unwrap();
    job.run(5, &[("cart", "")]).await;
    assert_eq!(job.list().await[0].seen_ms, NOW_MS + 5 * MINUTE_MS);
}

async fn wait_for_searches(finder: &ScriptedFinder, count: usize) {
    while finder.searches.load(Ordering::Relaxed) < count {
        tokio::task::yield_now().await;
    }
}

#[tokio::test]
async fn the_silences_of_a_tenant_that_sends_nothing_are_marked_as_one_stall() {
    let job = Job::start("", true).await;
    let list = async |is_stalled: bool| {
        job.world.finder.is_stalled.store(is_stalled, Ordering::Relaxed);
        job.run_in(&["shop"], 1, &[("cart", ""), ("search", ""), ("pay", "main.spin")]).await;
        let list = job.findings.list_findings(&job.world.tenant, EVERYTHING).await.unwrap();
        let kinds = list.notes.into_iter().map(|note| note.kind).collect::<Vec<_>>().concat();
        (list.findings.iter().filter(|it| it.is_part_of_stall).count(), kinds)
    };
    assert_eq!(list(true).await, (2, "all_silent".to_owned()));
    assert_eq!(list(false).await, (0, String::new()));
}
