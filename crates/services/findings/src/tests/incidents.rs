//! Tests what is stored and posted of incidents. `scripts/real/incidents-test.py` tests the whole job with real recordings.

use flamelake_detection::overview::FirstLead;
use flamelake_detection::overview::trouble::ServiceTrouble;
use flamelake_model::MINUTE_MS;
use tokio_util::sync::CancellationToken;

use super::*;
use crate::answers::FindingFilter;
use crate::incident_job::IncidentJobState;

const ALERTS: &str = "/api/v2/alerts";

/// A querier that runs the job, and the receiver of its webhook.
struct Job {
    world: World,
    findings: FindingsService,
    state: IncidentJobState,
    bodies: Arc<Mutex<Vec<Value>>>,
    minute: i64,
}

/// A service, and the function that is to blame. A silent service has none.
type Fault<'a> = (&'a str, &'a str);

impl Job {
    async fn start(path: &str, is_wanted: bool) -> Self {
        let world = World::new();
        world.querier.claims_profiles.store(true, Ordering::Relaxed);
        let (url, bodies) = start_receiver().await;
        // The receiver refuses its first request.
        reqwest::Client::new().post(&url).json(&Value::Null).send().await.unwrap();
        let limits = Limits { findings_notify_incidents: is_wanted, ..Limits::default() };
        let findings = world.start_with_limits(&format!("{url}{path}"), true, limits);
        Self { world, findings, state: IncidentJobState::default(), bodies, minute: 0 }
    }

    /// Runs the job for some minutes, in which each of the `tenants` has the `faults`.
    async fn run_in(&mut self, tenants: &[&str], minutes: i64, faults: &[Fault<'_>]) {
        let since_ms = NOW_MS + (self.minute - 3) * MINUTE_MS;
        for _ in 0..minutes {
            let until_ms = NOW_MS + self.minute * MINUTE_MS;
            let found = TenantTrouble {
                until_ms,
                services: 300,
                is_mute: !faults.is_empty() && faults.iter().all(|(_, function)| function.is_empty()),
                troubles: faults.iter().map(|fault| to_trouble(*fault, since_ms, until_ms)).collect(),
                ..TenantTrouble::default()
            };
            let all = tenants.iter().map(|tenant| (TenantId::parse(tenant).unwrap(), found.clone()));
            *self.world.finder.troubles.lock() = all.collect();
            self.findings.check_for_incidents(&mut self.state).await.unwrap();
            self.world.clock.advance(Duration::from_secs(60));
            self.minute += 1;
        }
    }

    async fn run(&mut self, minutes: i64, faults: &[Fault<'_>]) {
        self.run_in(&["shop"], minutes, faults).await;
    }

    async fn list(&self) -> Vec<Finding> {
        let filter = FindingFilter { state: None, kind: None, service: None, limit: 1000, has_incidents: true };
        self.findings.list_findings(&self.world.tenant, filter).await.unwrap().findings
    }

    async fn list_states(&self) -> Vec<FindingState> {
        self.list().await.iter().map(|finding| finding.state).collect()
    }

    fn list_messages(&self) -> Vec<String> {
        self.bodies.lock().iter().map(|body| body["text"].as_str().unwrap().to_owned()).collect()
    }

    /// Lists the labels of all alerts that were ever sent, each with the time at which it ends.
    fn list_alerts(&self) -> BTreeMap<String, String> {
        let bodies = self.bodies.lock();
        let alerts = bodies.iter().flat_map(|body| body.as_array().unwrap());
        alerts.map(|alert| (alert["labels"].to_string(), alert["endsAt"].as_str().unwrap().to_owned())).collect()
    }
}

fn to_trouble((service, function): Fault<'_>, since_ms: i64, seen_ms: i64) -> ServiceTrouble {
    let (service, function) = (service.to_owned(), function.to_owned());
    let kind = if function.is_empty() { "silence" } else { "rise" }.to_owned();
    let incident = Finding {
        kind: FindingKind::Incident,
        service: service.clone(),
        title: service.clone(),
        function: function.clone(),
        change: "CPU 1 → 2 cores".to_owned(),
        summary: "It rose.".to_owned(),
        since_ms,
        is_onset_known: true,
        seen_ms,
        found_ms: seen_ms,
        ..Finding::default()
    };
    ServiceTrouble {
        mark: FirstLead { service, kind, function, is_fault: true, ..FirstLead::default() },
        incident: Some(incident),
    }
}

#[tokio::test]
async fn an_incident_is_listed_and_resolved_but_wakes_nobody_who_has_not_asked() {
    let mut job = Job::start("", false).await;
    job.run(2, &[("cart", "loop")]).await;
    assert_eq!(job.list_states().await, [FindingState::Open]);
    let marks = job.findings.list_current_marks(&job.world.tenant).await.unwrap().unwrap().marks;
    assert_eq!((marks.len(), &*marks[0].kind, &*marks[0].function), (1, "rise", "loop"));
    let gauge = job.findings.deps.registry.gather().into_iter().find(|it| it.name() == "flamelake_findings_open");
    assert!(gauge.is_none() && job.list_messages().is_empty());

    job.run(1, &[]).await;
    assert_eq!(job.list_states().await, [FindingState::Resolved]);
    assert_eq!(job.findings.list_current_marks(&job.world.tenant).await.unwrap().unwrap().marks, []);
    job.world.clock.advance(Duration::from_secs(3600));
    assert_eq!(job.findings.list_current_marks(&job.world.tenant).await.unwrap(), None);
}

#[tokio::test]
async fn a_service_that_flaps_sends_one_message_also_across_a_restart() {
    let mut job = Job::start("", true).await;
    for function in ["loop", "caller", "loop"] {
        job.run(2, &[("cart", function)]).await;
        job.state = IncidentJobState::default();
        job.run(6, &[]).await;
    }
    job.run(60, &[]).await;
    job.run(2, &[("cart", "loop")]).await;
    let message = "Flamelake found something in tenant shop:\n• cart · loop · CPU 1 → 2 cores · since 2027-01-15 07:57 UTC\n   It rose.";
    assert_eq!(job.list_messages(), [message]);
    assert_eq!(job.list_states().await, [FindingState::Open]);

    job.run(181, &[]).await;
    job.run(1, &[("cart", "loop")]).await;
    assert_eq!(job.list_messages().len(), 2);
    assert_eq!(job.list_states().await, [FindingState::Open, FindingState::Resolved]);
}

#[tokio::test]
async fn an_alert_ends_ten_minutes_after_its_incident_or_at_a_dismissal() {
    let mut job = Job::start(ALERTS, true).await;
    job.run(2, &[("cart", "loop"), ("mail", "send")]).await;
    let mail = job.list().await.into_iter().find(|it| it.service == "mail").unwrap();
    job.findings.set_dismissed(&job.world.tenant, &mail.id, true).await.unwrap();
    job.run(5, &[("mail", "send")]).await;
    job.run(1, &[("cart", "loop"), ("mail", "send")]).await;
    job.run(15, &[]).await;
    let mut ends = Vec::from_iter(job.list_alerts().into_values());
    ends.sort();
    assert_eq!(ends, ["2027-01-15T08:02:00Z", "2027-01-15T08:18:00Z"]);
}

#[tokio::test]
async fn an_incident_in_200_services_sends_one_message_and_one_alert() {
    let names = Vec::from_iter((0..200).map(|number| format!("s{number:03}")));
    let faults = Vec::from_iter(names.iter().map(|name| (name.as_str(), "wait")));
    for path in ["", ALERTS] {
        let mut job = Job::start(path, true).await;
        job.run(1, &faults[..150]).await;
        job.run(5, &faults).await;
        job.run(2, &faults[197..]).await;
        job.run(15, &[]).await;
        assert_eq!(job.list().await.len(), 200);
        if path == ALERTS {
            assert_eq!(job.list_alerts().len(), 1);
        } else {
            let messages = job.list_messages();
            assert!(messages.len() == 1 && messages[0].contains("s000 and 149 other services · wait"), "{messages:?}");
        }
    }
}

#[tokio::test]
async fn our_own_outage_sends_one_message_but_unrelated_incidents_are_all_told() {
    let tenants = ["a", "b", "c", "d"];
    let mut job = Job::start("", true).await;
    job.run_in(&tenants, 5, &[("cart", ""), ("mail", "")]).await;
    job.run_in(&tenants, 15, &[]).await;
    let messages = job.list_messages();
    assert!(messages.len() == 1 && messages[0].contains("cart and 7 other services"), "{messages:?}");
    job.run_in(&tenants, 5, &[("search", "loop")]).await;
    assert_eq!(job.list_messages().len(), 5);
}

#[tokio::test]
async fn a_regression_that_explains_an_incident_takes_its_place_and_is_not_told_again() {
    let mut job = Job::start("", true).await;
    job.run(5, &[("cart", "loop")]).await;
    let incident = job.list().await.remove(0);
    job.world.store(&job.findings, &[found(FindingKind::Regression, "cart", "loop", NOW_MS)]).await;
    job.findings.watch_tenant(&job.world.tenant).await.unwrap();
    job.run(5, &[("cart", "loop")]).await;
    let listed = job.list().await;
    assert_eq!((listed.len(), listed[0].kind, &listed[0].replaces), (1, FindingKind::Regression, &vec![incident.id]));
    assert_eq!(job.list_messages().len(), 1);
}

#[tokio::test]
async fn a_failed_check_resolves_nothing_and_a_delete_removes_the_names() {
    let mut job = Job::start("", true).await;
    job.run(1, &[("cart", "secret")]).await;
    let failed = TenantTrouble {
        until_ms: NOW_MS + MINUTE_MS,
        services: 1,
        failures: [("cart".to_owned(), "down".to_owned())].into(),
        ..TenantTrouble::default()
    };
    job.world.finder.troubles.lock().insert(job.world.tenant.clone(), failed);
    job.findings.check_for_incidents(&mut job.state).await.unwrap();
    assert_eq!(job.list_states().await, [FindingState::Open]);
    assert_eq!(job.findings.list_current_marks(&job.world.tenant).await.unwrap().unwrap().notes.len(), 1);

    let always = TimeRange::since(TimestampMs(i64::MIN));
    job.findings.store.erase(&job.world.tenant, "all", &Selector::all(), always).await.unwrap();
    // This check began before the job knew of the delete.
    job.run(1, &[("cart", "secret")]).await;
    assert!(!job.world.has_stored("secret").await);
}

#[tokio::test]
async fn a_calm_tenant_is_seldom_written_and_an_idle_one_is_not_searched() {
    let mut job = Job::start("", true).await;
    job.run(30, &[]).await;
    let versions = job.world.bucket.list("tenants/shop/findings/").await.unwrap();
    assert!(versions.iter().any(|entry| entry.key.ends_with("003.json")), "{versions:?}");
    assert!(!versions.iter().any(|entry| entry.key.ends_with("004.json")), "{versions:?}");

    job.world.querier.claims_profiles.store(false, Ordering::Relaxed);
    job.run_in(&[], 60, &[]).await;
    assert_eq!(job.world.finder.searches.load(Ordering::Relaxed), 30);
}

#[tokio::test]
async fn the_field_that_the_previous_release_reads_has_only_kinds_that_it_knows() {
    let mut job = Job::start("", true).await;
    job.world.store(&job.findings, &[found(FindingKind::Leak, "mail", "keep", NOW_MS)]).await;
    job.run(1, &[("cart", "loop")]).await;
    let stored = serde_json::to_value(job.findings.store.load(&job.world.tenant).await.unwrap()).unwrap();
    let list_kinds =
        |field: &str| Vec::from_iter(stored[field].as_array().unwrap().iter().map(|it| &it["finding"]["kind"]));
    assert_eq!(list_kinds("findings"), ["leak"]);
    assert_eq!(list_kinds("incidents"), ["incident"]);
}

#[tokio::test]
async fn a_round_of_ten_minutes_is_followed_by_a_pause_of_30_seconds() {
    let Job { world, findings, .. } = Job::start("", false).await;
    let World { clock, finder, tenant, .. } = world;
    finder.troubles.lock().insert(tenant, TenantTrouble::default());
    let brake = finder.brake.lock().await;
    let job = tokio::spawn(findings.run_incident_job(CancellationToken::new()));
    clock.wait_for_pending_sleeps(1).await;
    clock.advance(Duration::from_secs(5 * 60 + 20));
    while finder.searches.load(Ordering::Relaxed) == 0 {
        tokio::task::yield_now().await;
    }
    clock.advance(Duration::from_secs(10 * 60));
    drop(brake);

    for (seconds, searches) in [(0, 1), (29, 1), (1, 2)] {
        clock.advance(Duration::from_secs(seconds));
        clock.wait_for_pending_sleeps(1).await;
        assert_eq!(finder.searches.load(Ordering::Relaxed), searches, "after {seconds} more seconds");
    }
    job.abort();
}
