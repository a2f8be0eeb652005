//! Tests the answers to the team's own alerts. `scripts/real/own-alerts-test.py` has a real Prometheus and a real program.

use flamelake_detection::finding::FindingEventKind;
use flamelake_wire::alerts::{AlertReceipt, PostedAlert};

use super::*;
use crate::service::serve::joined::ListedTenants;

/// A querier whose tenant has the services `s0` to `s299` and has not asked for incidents, and its chat.
struct Team {
    world: World,
    findings: FindingsService,
    chat: TestReceiver,
}

impl Team {
    async fn start() -> Self {
        let world = World::new();
        world.querier.claims_profiles.store(true, Ordering::Relaxed);
        let to_labels = |number| Labels::from_pairs([("service_name", format!("s{number}").as_str())]);
        *world.querier.label_sets.lock() = (0..300).map(to_labels).collect();
        let chat = TestReceiver::start().await;
        let findings = world.start(&chat.url, true);
        Self { world, findings, chat }
    }

    /// Checks one minute, in which `s0` is busy in the `function` if there is one. Then it posts the `alerts`, and sends the notifications.
    async fn play(&self, function: Option<&str>, alerts: &[PostedAlert]) -> AlertReceipt {
        let faults: Vec<_> =
            function.map(|name| incident("s0", name, NOW_MS, self.findings.now_ms())).into_iter().collect();
        *self.world.finder.troubles.lock() = [(self.world.tenant.clone(), faults)].into();
        self.findings.check_for_incidents().await;
        let receipt = self.findings.take_alerts(&self.world.tenant, None, alerts.to_vec()).await.unwrap();
        send(&self.findings).await;
        self.world.clock.advance(MINUTE);
        receipt
    }

    fn list_answers(&self) -> Vec<String> {
        let text = self.chat.list_messages().join("\n");
        text.lines().filter_map(|line| line.strip_prefix("• ")).map(str::to_owned).collect()
    }
}

/// The tests begin at 08:00.
fn alert(name: &str, service: &str, pod: usize, time: &str) -> PostedAlert {
    let labels = [("alertname", name), ("service", service), ("instance", &pod.to_string())];
    PostedAlert {
        status: "firing".to_owned(),
        labels: labels.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
        starts_at: format!("2027-01-15T{time}:00.123456789Z"),
    }
}

#[tokio::test]
async fn an_alert_is_answered_once_and_followed_up_once() {
    let team = Team::start().await;
    let slow = [alert("Slow <!here>", "s0", 1, "08:00"), alert("Slow <!here>", "s0", 2, "07:59")];
    for function in [None, None, Some("main.reserve"), Some("main.reserve"), Some("main.reserve")] {
        team.play(function, &slow).await;
    }
    assert_eq!(team.world.finder.rankings.load(Ordering::Relaxed), 3);
    assert_eq!(
        team.list_answers(),
        [
            "Slow &lt;!here&gt; is about s0, and nothing has changed in CPU, compared with the hour before.",
            "Slow &lt;!here&gt; coincides with s0 · CPU 0 → 1.00 cores per pod · main.handle › main.reserve · since 2027-01-15 08:00 UTC"
        ]
    );
    assert!(team.chat.list_messages()[1].contains("\n   Open finding: s0 · main.reserve · CPU 1 → 2 cores per pod"));
    let finding = team.findings.list_findings(&team.world.tenant, EVERYTHING).await.unwrap().findings.remove(0);
    let events: Vec<_> = finding.events.iter().map(|event| (event.kind, event.detail.as_str())).collect();
    assert_eq!(events, [(FindingEventKind::Opened, ""), (FindingEventKind::Alerted, "Slow <!here>")]);
    assert_eq!(finding.events[1].change, "CPU 1 → 2 cores per pod");
    let tenants = ListedTenants { names: std::slice::from_ref(&team.world.tenant), are_shown: false };
    let explained = team.findings.explain_alert(tenants, "alertname=Slow, service=s0,", Some(NOW_MS)).await.unwrap();
    assert!(explained.finding == finding.id && explained.text.starts_with("Slow coincides with s0 · CPU 0 → 1.00"));

    for _ in 0..15 {
        team.play(Some("main.other"), &slow).await;
    }
    assert_eq!(team.list_answers().len(), 2, "there is only one follow-up");
}

#[tokio::test]
async fn an_alert_that_is_quicker_than_the_profiles_is_not_told_that_nothing_has_changed() {
    let team = Team::start().await;
    for function in [None, Some("main.reserve"), Some("main.reserve")] {
        team.play(function, &[alert("Slow", "s0", 1, "08:00")]).await;
    }
    let answers = team.list_answers();
    assert!(answers.len() == 1 && answers[0].contains("main.reserve"), "{answers:?}");
}

#[tokio::test]
async fn the_same_ranking_is_not_sent_again_and_an_older_finding_is_not_named() {
    let team = Team::start().await;
    for minute in 0..40 {
        let alerts = [alert("Slow", "s0", 1, "08:20")];
        team.play(Some("main.reserve"), if minute < 20 { &[] } else { &alerts }).await;
    }
    let messages = team.chat.list_messages();
    assert!(messages.len() == 1 && !messages[0].contains("Open finding"), "{messages:?}");
    assert_eq!(team.world.finder.rankings.load(Ordering::Relaxed), 5);
}

#[tokio::test]
async fn only_a_new_firing_about_a_known_service_is_answered() {
    let team = Team::start().await;
    let passed_over = [
        alert("FlamelakeFinding", "s0", 1, "08:00"),
        alert("Slow", "unknown", 1, "08:00"),
        PostedAlert { status: "Resolved".to_owned(), ..alert("Slow", "s0", 1, "08:00") },
        PostedAlert { starts_at: "2027-01-01T00:00:00Z".to_owned(), ..alert("Slow", "s0", 1, "08:00") },
    ];
    assert_eq!(team.play(None, &passed_over).await.passed_over, 4);
    for (time, accepted) in [("08:00", 1), ("08:00", 0), ("08:02", 1), ("08:02", 0)] {
        assert_eq!(team.play(None, &[alert("Slow", "s1", 1, time)]).await.accepted, accepted, "{time}");
    }
    assert_eq!(team.list_answers().len(), 2);
}

#[tokio::test]
async fn a_service_that_could_not_be_read_is_not_called_calm() {
    let team = Team::start().await;
    team.world.querier.label_sets.lock().insert(Labels::from_pairs([("service_name", "cart")]));
    team.world.finder.is_failing.store(true, Ordering::Relaxed);
    team.play(None, &[alert("Slow", "cart", 1, "08:00")]).await;
    assert_eq!(team.list_answers(), ["Slow is about cart, whose profiles could not be read."]);
}

#[tokio::test]
async fn a_storm_costs_one_query_and_gives_a_few_messages() {
    let team = Team::start().await;
    team.play(None, &[]).await;
    let queries = team.world.querier.queries.load(Ordering::Relaxed);
    let mut accepted = 0;
    for number in 0..1000 {
        let posted = vec![alert("Down", &format!("s{}", number % 300), number, "08:00")];
        accepted += team.findings.take_alerts(&team.world.tenant, None, posted).await.unwrap().accepted;
    }
    assert_eq!((accepted, team.world.querier.queries.load(Ordering::Relaxed) - queries), (100, 1));
    for _ in 0..3 {
        team.play(None, &[]).await;
    }
    assert_eq!((team.chat.list_messages().len(), team.list_answers().len()), (1, 100));
}

#[tokio::test]
async fn the_answers_of_tenants_that_share_a_chat_wait_only_in_a_storm() {
    let team = Team::start().await;
    let mut messages = Vec::new();
    for second in 0..300 {
        if second < 90 || [250, 251].contains(&second) {
            let tenant = TenantId::parse(&format!("team-{second}")).unwrap();
            team.findings.take_alerts(&tenant, None, vec![alert("Slow", "s0", 1, "07:58")]).await.unwrap();
        }
        send(&team.findings).await;
        let new = team.chat.count_lines().split_off(messages.len());
        messages.extend(new.into_iter().map(|[answers, _]| (second, answers)));
        team.world.clock.advance(Duration::from_secs(1));
    }
    assert_eq!(messages, [(0, 1), (1, 1), (2, 1), (6, 4), (22, 16), (82, 60), (142, 7), (250, 1), (251, 1)]);
}

#[tokio::test]
async fn a_delete_erases_the_alerts_of_its_service() {
    let team = Team::start().await;
    team.play(None, &[alert("SecretName", "s1", 1, "08:00")]).await;
    assert!(team.world.has_stored("SecretName").await);
    team.findings.store.erase(&team.world.tenant, &delete_from("1", "s1")).await.unwrap();
    assert!(!team.world.has_stored("SecretName").await);
}
