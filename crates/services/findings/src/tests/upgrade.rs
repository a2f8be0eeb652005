//! Opens the documents of earlier releases. Servers have written them for made-up services.

use super::*;

/// Its webhook was an Alertmanager. It has the incidents of `told`, `dismissed`, `mended` and `silent`. The incident of `uneven` has just
/// ended, and an outlier explains it.
const DOCUMENT: &str = include_str!("../../testdata/0.7.0.json");
/// Its webhook was a chat and an Alertmanager. `paused` is dismissed for a day, and `maintained` as a whole. `crashing` restarts in
/// production and also runs in staging, so its finding lacks the namespace.
const DOCUMENT_0_8: &str = include_str!("../../testdata/0.8.0.json");

async fn upgrade(webhook: &str) -> (World, FindingsService) {
    upgrade_from(DOCUMENT, webhook).await
}

async fn upgrade_from(document: &'static str, webhook: &str) -> (World, FindingsService) {
    let world = World::new();
    let old: Value = serde_json::from_str(document).unwrap();
    world.clock.jump_to_unix_nanos(old["incident_check"]["until_ms"].as_i64().unwrap() * 1_000_000);
    world.bucket.put(&format!("tenants/shop/findings/{:020}.json", 1), Bytes::from(document)).await.unwrap();
    let findings = world.start_with_limits(webhook, true, asking_for_incidents());
    (world, findings)
}

/// Returns a verdict for each open incident of [`DOCUMENT_0_8`], with the environment and the pods that this release adds.
fn list_verdicts(now_ms: i64, crashing_in: &str) -> Vec<Verdict> {
    let old: Value = serde_json::from_str(DOCUMENT_0_8).unwrap();
    let mut verdicts = Vec::new();
    for stored in old["incidents"].as_array().unwrap().iter().filter(|it| it["finding"]["resolved_ms"].is_null()) {
        let old: Finding = serde_json::from_value(stored["finding"].clone()).unwrap();
        let Finding { kind, trouble, harm, amount, unit, mut labels, .. } = old;
        labels.entry("namespace".to_owned()).or_insert_with(|| crashing_in.to_owned());
        let environment = if trouble == TroubleKind::Silence { BTreeMap::new() } else { labels.clone() };
        let new = incident(&old.service, &old.function, old.since_ms, now_ms).finding;
        verdicts.push(Verdict::fault(Finding {
            kind,
            trouble,
            harm,
            amount,
            unit,
            labels,
            environment,
            pods: 4,
            ..new
        }));
    }
    verdicts
}

#[tokio::test]
async fn the_findings_of_0_8_keep_their_ids_states_and_alerts() {
    let [chat, pager] = [TestReceiver::start().await, TestReceiver::start().await];
    let (world, findings) = upgrade_from(DOCUMENT_0_8, &format!("{} {}{ALERTS}", chat.url, pager.url)).await;
    let old: Value = serde_json::from_str(DOCUMENT_0_8).unwrap();
    let old = old["incidents"].as_array().unwrap();
    for _ in 0..3 {
        world.clock.advance(MINUTE);
        let stored = world.store(&findings, &list_verdicts(findings.now_ms(), "production")).await;
        send(&findings).await;
        assert_eq!(stored.findings.len(), old.len());
        for before in old.iter().map(|stored| &stored["finding"]) {
            let after = serde_json::to_value(&stored.find(before["id"].as_str().unwrap()).unwrap().finding).unwrap();
            for field in ["state", "since_ms", "resolved_ms", "dismissal", "events"] {
                assert_eq!(after[field], before[field], "{field} of {}", before["service"]);
            }
        }
    }
    assert_eq!(chat.list_messages(), [""; 0]);
    let alerts = pager.list_alerts();
    assert!(alerts.len() >= 3, "{alerts:?}");
    for alert in alerts {
        let mut labels = alert["labels"].as_object().unwrap().clone();
        let stored = old.iter().find(|it| it["finding"]["id"] == labels["finding"]).unwrap();
        labels.retain(|name, _| !["alertname", "severity", "tenant", "kind", "service", "finding"].contains(&&**name));
        assert_eq!(Value::from(labels), stored["alerted"]);
    }

    // The crash loop is now known to be in production, so it no longer stands for one in staging.
    world.clock.advance(MINUTE);
    world.store(&findings, &list_verdicts(findings.now_ms(), "staging")).await;
    send(&findings).await;
    assert_eq!(chat.count_lines(), [[1, 0]]);
}

#[tokio::test]
async fn the_chats_are_left_to_the_queriers_of_0_8_until_the_last_one_has_gone() {
    let chat = TestReceiver::start().await;
    let (world, findings) = upgrade_from(DOCUMENT_0_8, &format!("{0} {0}{ALERTS}", chat.url)).await;
    for (has_previous, messages) in [(true, 0), (false, 1)] {
        world.queriers.has_previous_release.store(has_previous, Ordering::Relaxed);
        world.store(&findings, &[found(FindingKind::Leak, "cart", "keep", findings.now_ms())]).await;
        send(&findings).await;
        assert_eq!(chat.list_bodies().iter().filter(|body| body.is_object()).count(), messages);
    }
    let status = findings.peer_handler().unwrap().answer(br#""News""#).await.unwrap();
    assert_eq!(serde_json::from_slice::<Value>(&status).unwrap()["changed"][0], "shop");
}

#[tokio::test]
async fn the_findings_and_dismissals_survive_the_next_write() {
    let (world, findings) = upgrade("").await;
    findings.dismiss_service(&world.tenant, "told", &Dismissal::default()).await.unwrap();

    let newest = world.bucket.get(&format!("tenants/shop/findings/{:020}.json", 2)).await.unwrap();
    let newest: Value = serde_json::from_slice(&newest).unwrap();
    let old: Value = serde_json::from_str(DOCUMENT).unwrap();
    assert_eq!(newest["incident_check"]["until_ms"], old["incident_check"]["until_ms"]);
    let stored = ["findings", "incidents"].map(|field| newest[field].as_array().unwrap().clone()).concat();
    assert_eq!(stored.len(), 6);
    let dismissed = stored.iter().map(|stored| &stored["finding"]).filter(|it| it["state"] == "dismissed");
    assert_eq!(dismissed.map(|it| &it["service"]).collect::<Vec<_>>(), ["dismissed", "told"]);
}

#[tokio::test]
async fn an_upgrade_sends_nothing_again() {
    let [chat, pager] = [TestReceiver::start().await, TestReceiver::start().await];
    let (world, findings) = upgrade(&format!("{} {}{ALERTS}", chat.url, pager.url)).await;
    let now_ms = findings.now_ms();
    let faults = [("told", "main.retryLoop"), ("dismissed", "main.retryLoop"), ("silent", "")];
    let verdicts =
        faults.map(|(service, function)| Verdict::Fault(Box::new(incident(service, function, now_ms, now_ms))));
    assert_eq!(world.store(&findings, &verdicts).await.findings.len(), 6);
    send(&findings).await;
    assert_eq!(chat.list_messages(), [""; 0]);
    // With the new label `namespace`, these would be other alerts.
    let alerts = pager.list_alerts();
    assert_eq!(alerts.len(), 3);
    assert!(
        alerts.iter().all(|it| it["labels"]["k8s_namespace_name"] == "store" && it["labels"]["namespace"].is_null())
    );
}
