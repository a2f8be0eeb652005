//! Tests who hears of a finding that has or gains harm.

use flamelake_detection::finding::Harm;

use super::*;

/// Stores one minute of an incident in `main.reserve`, and sends its notifications.
async fn report(world: &World, findings: &FindingsService, harm: Option<Harm>) -> Finding {
    let mut fault = incident("cart", "main.reserve", NOW_MS, findings.now_ms());
    fault.finding.harm = harm;
    let stored = world.store(findings, &[Verdict::Fault(Box::new(fault))]).await;
    send(findings).await;
    world.clock.advance(MINUTE);
    stored.list_incidents().next().unwrap().finding.clone()
}

#[tokio::test]
async fn harm_is_news_once_even_after_a_dismissal() {
    let world = World::new();
    let chat = TestReceiver::start().await;
    let findings = world.start_with_limits(&chat.url, true, asking_for_incidents());
    let id = report(&world, &findings, None).await.id;
    findings.dismiss(&world.tenant, &id, &Dismissal::default()).await.unwrap();
    for harm in [Some(Harm::PileUp), None, Some(Harm::Exhaustion)] {
        let finding = report(&world, &findings, harm).await;
        assert_eq!((finding.state, finding.harm), (FindingState::Open, Some(Harm::PileUp)));
    }
    let messages = chat.list_messages();
    assert_eq!(messages.len(), 2, "{messages:?}");
    assert!(messages[1].contains("cart · harm: requests pile up · main.reserve"), "{messages:?}");
}

#[tokio::test]
async fn a_receiver_can_ask_for_harm_alone() {
    let world = World::new();
    let chat = TestReceiver::start().await;
    let limits = with_receivers(&format!("[{{name: pager, url: '{}', kinds: [Harm]}}]", chat.url));
    let findings = world.start_with_limits("", true, limits);
    world.store(&findings, &[found(FindingKind::Leak, "search", "keep", NOW_MS)]).await;
    report(&world, &findings, None).await;
    assert_eq!(chat.list_messages(), [""; 0]);
    report(&world, &findings, Some(Harm::PileUp)).await;
    assert_eq!(chat.count_lines(), [[1, 0]]);
}

#[tokio::test]
async fn an_alert_that_gains_harm_is_replaced_by_one_with_that_label() {
    let world = World::new();
    let alertmanager = TestReceiver::start().await;
    let findings = world.start_with_limits(&format!("{}{ALERTS}", alertmanager.url), true, asking_for_incidents());
    report(&world, &findings, None).await;
    report(&world, &findings, Some(Harm::PileUp)).await;
    let last = alertmanager.list_bodies().pop().unwrap();
    let mut alerts: Vec<_> = last
        .as_array()
        .unwrap()
        .iter()
        .map(|it| (it["labels"]["harm"].as_str(), it["endsAt"].as_str().unwrap()))
        .collect();
    alerts.sort_unstable();
    assert_eq!(alerts, [(None, "2027-01-15T08:01:00Z"), (Some("pile_up"), "2027-01-15T09:01:00Z")]);
}

#[tokio::test]
async fn a_known_regression_does_not_hide_harm() {
    let world = World::new();
    let chat = TestReceiver::start().await;
    let findings = world.start_with_limits(&chat.url, true, asking_for_incidents());
    world.store(&findings, &[found(FindingKind::Regression, "cart", "main.reserve", NOW_MS)]).await;
    send(&findings).await;
    world.clock.advance(MINUTE);
    report(&world, &findings, Some(Harm::PileUp)).await;
    assert_eq!(chat.count_lines(), [[1, 0], [1, 0]]);
    let listed = findings.list_findings(&world.tenant, EVERYTHING).await.unwrap().findings;
    assert_eq!(listed.iter().map(|it| it.harm).collect::<Vec<_>>(), [Some(Harm::PileUp), None]);
}
