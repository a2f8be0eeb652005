//! Tests what the page of a finding and the history read.

use flamelake_detection::finding::FindingEventKind;

use super::*;

fn see(cores: f64, since_ms: i64, seen_ms: i64) -> Verdict {
    let mut fault = incident("cart", "loop", since_ms, seen_ms);
    fault.finding.change = format!("CPU 1 → {cores} cores");
    fault.finding.figures = serde_json::from_str(r#"[{"measure": "CPU", "unit": "cores", "now": 2}]"#).unwrap();
    Verdict::Fault(Box::new(fault))
}

#[tokio::test]
async fn the_id_in_a_message_leads_to_its_figures_after_they_were_renewed_and_explained() {
    let chat = TestReceiver::start().await;
    let world = World::new();
    let findings = world.start_with_limits(&chat.url, true, asking_for_incidents());
    let id =
        world.store(&findings, &[see(2.0, NOW_MS - HOUR_MS, NOW_MS - MINUTE_MS)]).await.findings[0].finding.id.clone();
    send(&findings).await;
    assert!(chat.list_messages()[0].contains("CPU 1 → 2 cores per pod"));

    let others = ["loop", "other"].map(|function| found(FindingKind::Regression, "cart", function, NOW_MS));
    world.store(&findings, &[see(2.5, NOW_MS - HOUR_MS, NOW_MS)]).await;
    world.store(&findings, &others).await;
    let list = async |id: Option<&str>| {
        findings.list_findings(&world.tenant, FindingFilter { id, ..EVERYTHING }).await.unwrap().findings
    };
    assert_eq!(list(None).await.iter().map(|it| it.kind).collect::<Vec<_>>(), [FindingKind::Regression; 2]);
    assert_eq!(list(Some("0")).await, []);

    let [incident, regression] = <[Finding; 2]>::try_from(list(Some(id.as_str())).await).unwrap();
    assert_eq!((&incident.id, &*incident.change), (&id, "CPU 1 → 2.5 cores per pod"));
    assert_eq!(regression.replaces, [id.as_str()]);
    for finding in [incident, regression] {
        let sent = finding.events.iter().find(|event| event.kind == FindingEventKind::Sent).unwrap();
        assert_eq!(sent.change, "CPU 1 → 2 cores per pod");
    }
}

#[tokio::test]
async fn the_history_has_each_episode_of_an_incident_that_returned() {
    let world = World::new();
    let findings = world.start("", true);
    let at = |minute: i64| NOW_MS + (minute - 120) * MINUTE_MS;
    let list = async |from: i64, until: i64| {
        let filter = FindingFilter { active: Some(TimeRange::half_open(at(from), at(until))), ..EVERYTHING };
        findings.list_findings(&world.tenant, filter).await.unwrap().findings
    };
    let document = world.store(&findings, &[see(2.0, at(0), at(3))]).await;
    world.store(&findings, &[Verdict::recovered(&document.findings[0].finding, at(20))]).await;
    assert_eq!(list(10, 11).await[0].summary, "CPU: 2.00 cores, which is new, for 20 minutes.");
    assert_eq!(list(21, 120).await, []);

    world.store(&findings, &[see(2.0, at(100), at(105))]).await;
    let [second, first] = <[Finding; 2]>::try_from(list(0, 120).await).unwrap();
    assert!(first.key == second.key && first.id != second.id && first.id == document.findings[0].finding.id);
    assert_eq!([first.since_ms, first.resolved_ms.unwrap(), second.since_ms], [at(0), at(20), at(100)]);
    assert_eq!(list(10, 11).await, [first]);
    assert_eq!(list(21, 99).await, []);
    assert_eq!(list(110, 120).await[0].summary, "CPU: 2.00 cores, which is new, for 5 minutes so far.");
}
