//! The alerts of one Alertmanager reach the tenants of the teams, as the profiles of one agent do.

use anyhow::ensure;
use flamelake_integration_tests::pushes::push;
use flamelake_integration_tests::{Client, ServerOptions, now_ns};
use serde_json::{Value, json};

use super::{Platform, SPLIT, expect_refusal, get, post, request};

const HOUR_NS: i64 = 3_600_000_000_000;

async fn post_alerts(client: &Client, all_labels: impl IntoIterator<Item = Value>) -> anyhow::Result<Value> {
    let alerts: Vec<_> = all_labels.into_iter().map(|labels| json!({"status": "firing", "labels": labels})).collect();
    post(client, "api/v1/findings/alerts", &json!({"alerts": alerts})).await
}

#[tokio::test]
async fn an_alert_reaches_its_team_if_the_token_allows_it() -> anyhow::Result<()> {
    let grants = [
        ("all", "pods,~ns-*", "write-settings"),
        ("shop", "pods,ns-shop", "write-settings"),
        ("reader", "ns-shop,ns-bank", "query"),
    ];
    let platform = Platform::start(&[SPLIT], &grants).await?;
    let agent = platform.client("operator", "pods");
    push(&agent, &request(&[("shop", 1), ("jobs", 1)], now_ns())).await??;
    // The bank has been silent for hours.
    push(&agent, &request(&[("bank", 1)], now_ns() - 5 * HOUR_NS)).await??;
    platform.admin("operator", "tenants suspend ns-jobs")?;

    let group = || {
        [
            json!({"alertname": "Slow", "namespace": "shop", "service": "web"}),
            json!({"alertname": "Slow", "namespace": "ingress", "exported_namespace": "bank", "exported_service": "web"}),
            json!({"alertname": "Failing", "job": "bank/web"}),
            json!({"alertname": "Slow", "namespace": "jobs", "service": "web"}),
        ]
    };
    let receipt = post_alerts(&platform.client("shop", "pods"), group()).await?;
    ensure!(receipt == json!({"accepted": 1, "known": 0, "passed_over": 3, "left_out": 0}), "{receipt}");
    let receipt = post_alerts(&platform.client("all", ""), group()).await?;
    ensure!(receipt == json!({"accepted": 2, "known": 1, "passed_over": 1, "left_out": 0}), "{receipt}");
    let receipt = post_alerts(&platform.client("all", "ns-bank"), group()).await?;
    ensure!(receipt == json!({"accepted": 0, "known": 2, "passed_over": 2, "left_out": 0}), "{receipt}");

    let reader = platform.client("reader", "");
    let explain = async |labels: &str| get(&reader, "/api/v1/findings/explanation", &[("labels", labels)]).await;
    let answer = explain("service=web,namespace=bank").await?;
    ensure!(answer["tenant"] == "ns-bank" && answer["service"] == "web", "{answer}");
    let text = "An alert fits several services: web in the tenant ns-bank and web in the tenant ns-shop. Tried the labels service=web.";
    ensure!(explain("service=web").await?["text"] == text);
    ensure!(explain("service=web,namespace=jobs").await?["service"] == "");
    Ok(())
}

#[tokio::test]
async fn a_storm_is_accepted_if_it_fits_into_the_memory_for_requests() -> anyhow::Result<()> {
    let options = ServerOptions::new().flag("server.request-bodies-bytes-max=16MiB");
    let platform = Platform::start_with(options, &[SPLIT], &[("shop", "ns-shop", "write-settings")]).await?;
    push(&platform.client("operator", "pods"), &request(&[("shop", 1)], now_ns())).await??;
    let client = platform.client("shop", "");
    let alert = |pod: usize, note: &str| json!({"service": "web", "instance": pod.to_string(), "note": note});

    let receipt = post_alerts(&client, (0..3000).map(|pod| alert(pod, &"x".repeat(800)))).await?;
    ensure!(receipt["accepted"] == 1 && receipt["known"] == 2999, "{receipt}");
    // This body is smaller, but its alerts are larger once they are decoded.
    let refused = post_alerts(&client, (0..20_000).map(|pod| alert(pod, ""))).await;
    expect_refusal(refused, "once it is unpacked and decoded")
}
