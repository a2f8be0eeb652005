//! Opens a document that a server of release 0.7.0 has written for made-up services, with an Alertmanager as its webhook.
//!
//! It has the incidents of `told`, `dismissed`, `mended` and `silent`. The incident of `uneven` has just ended, and an outlier explains it.

use super::*;

const DOCUMENT: &str = include_str!("../../testdata/0.7.0.json");

async fn upgrade(webhook: &str) -> (World, FindingsService) {
    let world = World::new();
    let old: Value = serde_json::from_str(DOCUMENT).unwrap();
    world.clock.jump_to_unix_nanos(old["incident_check"]["until_ms"].as_i64().unwrap() * 1_000_000);
    world.bucket.put(&format!("tenants/shop/findings/{:020}.json", 1), Bytes::from(DOCUMENT)).await.unwrap();
    let findings = world.start_with_limits(webhook, true, asking_for_incidents());
    (world, findings)
}

#[tokio::test]
async fn the_findings_and_dismissals_survive_the_next_write() {
    let (world, findings) = upgrade("").await;
    findings.dismiss_service(&world.tenant, "told", &Dismissal::default()).await.unwrap();

    let newest = world.bucket.get(&format!("tenants/shop/findings/{:020}.json", 2)).await.unwrap();
    let newest: Value = serde_json::from_slice(&newest).unwrap();
    let old: Value = serde_json::from_str(DOCUMENT).unwrap();
    assert_eq!(newest["incident_check"]["until_ms"], old["incident_check"]["until_ms"]);
    let stored = newest["findings"].as_array().unwrap();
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
