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
async fn every_field_of_the_previous_release_is_kept_for_a_rollback() {
    let (world, findings) = upgrade("").await;
    let old: Value = serde_json::from_str(DOCUMENT).unwrap();
    let new = serde_json::to_value(findings.store.load(&world.tenant).await.unwrap().into_stored()).unwrap();
    for field in ["findings", "incidents", "incident_check", "census"] {
        assert_contains(&new[field], &old[field]);
    }

    findings.dismiss_service(&world.tenant, "told", &Dismissal::default()).await.unwrap();
    let newest = world.bucket.get(&format!("tenants/shop/findings/{:020}.json", 2)).await.unwrap();
    let newest: Value = serde_json::from_slice(&newest).unwrap();
    let incidents = newest["incidents"].as_array().unwrap().iter().map(|stored| &stored["finding"]);
    let dismissed = Vec::from_iter(incidents.filter(|it| it["state"] == "dismissed").map(|it| &it["service"]));
    assert_eq!(dismissed, ["dismissed", "told"]);
}

fn assert_contains(new: &Value, old: &Value) {
    match old {
        Value::Object(fields) => fields.iter().for_each(|(name, old)| assert_contains(&new[name], old)),
        Value::Array(items) => items.iter().enumerate().for_each(|(place, old)| assert_contains(&new[place], old)),
        _ => assert_eq!(new, old),
    }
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
