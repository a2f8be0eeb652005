//! Tests that the operator sees, cancels and blocks the queries of a cluster, and that customers cannot (docs/operations/queries.md).

use anyhow::{Context as _, ensure};
use flamelake_integration_tests::cluster::Cluster;
use flamelake_integration_tests::{Client, Server, wait_until};
use reqwest::Method;
use serde_json::{Value, json};

use super::{Shell, find, prepare, push};

const CPU: &str = "process_cpu:cpu:nanoseconds:cpu:nanoseconds";
const SHOP: &str = r#"{service_name="shop"}"#;

/// Returns the status and the body of a flame graph of the last hour.
async fn render(client: Client) -> anyhow::Result<(u16, String)> {
    let path = format!("/pyroscope/render?from=now-1h&until=now%2B1m&query={CPU}%7Bservice_name%3D%22shop%22%7D");
    let response = client.request(Method::GET, &path).header("x-flamelake-caller", "forged").send().await?;
    Ok((response.status().as_u16(), response.text().await?))
}

fn list_log_lines(server: &Server) -> Vec<Value> {
    let log = server.log();
    let lines = log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    lines.filter(|line| line["target"] == "flamelake::queries").collect()
}

/// Adds up the series of a metric whose lines contain all of `parts`.
async fn sum_metric(shell: &Shell, name: &str, parts: &[&str]) -> anyhow::Result<f64> {
    let text = shell.client().get_text("/metrics").await?;
    let lines = text.lines().filter(|line| line.starts_with(name) && parts.iter().all(|part| line.contains(part)));
    Ok(lines.filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok()).sum())
}

async fn wait_for_gateway(gateway: &Shell, is_busy: bool) -> anyhow::Result<()> {
    let calls = async || sum_metric(gateway, "flamelake_inflight_requests", &["storegateway"]).await;
    let what = if is_busy { "a busy store-gateway" } else { "an idle store-gateway" };
    wait_until(what, async || Ok((calls().await? > 0.0) == is_busy)).await
}

#[tokio::test(flavor = "multi_thread")]
async fn the_operator_sees_cancels_and_blocks_a_query_on_another_member() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let (root, options) = prepare(folder.path())?;
    let options = options.flags([
        "log.format=json",
        "log.level=info",
        "findings.enabled=false",
        "querier.max-query-concurrency=1",
    ]);
    let processes = [("i", "ingester"), ("f1", "distributor,querier"), ("f2", "distributor,querier")];
    let Some(mut cluster) = Cluster::start("the_operator_sees_a_query", options, &processes).await? else {
        return Ok(());
    };
    let hang = ["testing.storage-faults=get acme/blocks/ hang", "storage.request-timeout=1h"];
    cluster.add_with_flags("g", "store-gateway", &hang).await?;
    let [ingester, first, second, gateway] = ["i", "f1", "f2", "g"].map(|name| root.at(&cluster.server(name).url()));
    let add_customer = |tenant: &str| {
        first.admin(&format!("tenants create {tenant}"))?;
        let customer = first.with_new_token(&format!("grafana-{tenant}"), tenant, "push,query,admin")?;
        customer.run(&push(0, "shop"))?;
        anyhow::Ok(customer)
    };
    let acme = add_customer("acme")?;
    let beta = add_customer("beta")?;
    let tokens = first.admin("tokens list")?;
    let name_caller = |tenant: &str| {
        let name = format!("grafana-{tenant}");
        let id = find(&tokens, "name", &name)["id"].as_str().context("the id of a token")?;
        anyhow::Ok(format!("{name} (token {id}) at 127.0.0.1"))
    };
    ensure!(ingester.client().post_status("/ingester/flush").await? == 204);

    // One query hangs in the store-gateway, and a second one waits behind it.
    let running = tokio::spawn(render(acme.client()));
    wait_for_gateway(&gateway, true).await?;
    wait_until("a slow query", async || Ok(ingester.admin("queries")?[0]["running_ms"].as_u64() >= Some(1000))).await?;
    let queued = tokio::spawn(render(acme.client()));
    wait_until("a queued query", async || Ok(second.admin("queries")?[1]["state"] == "queued")).await?;
    let listed = &second.admin("queries list --tenant acme")?[0];
    let shown = ["state", "querier", "tenant", "caller", "method", "selector"].map(|field| listed[field].clone());
    let expected = ["running", "f1", "acme", &name_caller("acme")?, "render", &format!("{CPU}{SHOP}")];
    ensure!(shown == expected, "{listed}");
    ensure!(second.admin("queries --tenant beta")? == json!([]));
    let id = listed["id"].as_str().context("an id")?;
    for customer in [&acme, &beta] {
        customer.expect_refusal("admin queries", "admin")?;
        ensure!(customer.client().get_status("/api/v1/admin/queries?tenant=acme").await? == 403);
        ensure!(customer.client().post_status(&format!("/api/v1/admin/queries/{id}/cancel")).await? == 403);
    }

    queued.abort();
    let abandoned = [r#"outcome="abandoned""#, r#"tenant="acme""#];
    let count_abandoned = async || sum_metric(&first, "flamelake_querier_tenant_queries_total", &abandoned).await;
    wait_until("an abandoned query", async || Ok(count_abandoned().await? == 1.0)).await?;
    ensure!(second.run(&format!("admin queries cancel {id}"))?.contains("cancelled the query"));
    let (status, text) = running.await??;
    ensure!(status == 499 && text.contains("an operator has cancelled"), "{status} {text}");
    wait_for_gateway(&gateway, false).await?;
    ensure!(second.run("admin queries")?.lines().any(|line| line.starts_with(id) && line.contains("canceled")));
    second.expect_refusal(&format!("admin queries cancel {id}"), "has already ended")?;

    // The rule applies to every API, but only to its tenant.
    second.admin(r#"tenants set acme blocked_queries=[{"pattern":"service_name='shop'","reason":"<expensive>"}]"#)?;
    let (status, text) = render(acme.client()).await?;
    ensure!(status == 400 && text.contains("<expensive>"), "{status} {text}");
    acme.expect_refusal("top shop", "<expensive>")?;
    let message = json!({"profileTypeID": CPU, "labelSelector": SHOP, "start": 1, "end": 2});
    for method in ["SelectMergeStacktraces", "SelectSeries"] {
        let (_, answer) = acme.client().json(&format!("/querier.v1.QuerierService/{method}"), &message).await?;
        ensure!(answer["code"] == "failed_precondition", "{method}: {answer}");
    }
    ensure!(acme.client().get_status("/prometheus/api/v1/query?query=up%7Bservice_name%3D%22shop%22%7D").await? == 422);
    ensure!(render(beta.client()).await?.0 == 200);

    let lines = list_log_lines(cluster.server("f1"));
    let renders: Vec<_> = lines.iter().filter(|line| line["method"] == "render").collect();
    let outcomes: Vec<_> = renders.iter().map(|line| line["outcome"].clone()).collect();
    ensure!(outcomes == ["abandoned", "canceled", "blocked", "ok"], "{renders:?}");
    ensure!(renders[0]["running_ms"] == 0 && renders[1]["id"] == id, "{renders:?}");
    let done = renders[3];
    ensure!(done["rows_read"].as_u64() > Some(0) && done["bytes_read"].as_u64() > Some(0), "{done}");
    ensure!(done["from"].as_str() < done["until"].as_str() && done["tenant"] == "beta", "{done}");

    // The tools of `/mcp` query as their caller.
    let call = json!({"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {"name": "list_services", "arguments": {}}});
    let request = beta.at(&second.url).client().request(Method::POST, "/mcp");
    let request =
        request.header("accept", "application/json, text/event-stream").header("content-type", "application/json");
    let answer = request.body(call.to_string()).send().await?.text().await?;
    let lines = list_log_lines(cluster.server("f2"));
    let caller = name_caller("beta")?;
    ensure!(!lines.is_empty() && lines.iter().all(|line| line["caller"] == caller), "{answer} {lines:?}");
    Ok(())
}
