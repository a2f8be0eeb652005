//! Tests that a tenant with many services gets the same query results before and after its blocks are split into shards. Also tests that a
//! cluster writes the new catalog format only when all members allow it (docs/design/shards.md).

use std::path::Path;
use std::time::Duration;

use anyhow::{bail, ensure};
use flamelake_integration_tests::answers::{TimeRange, query_cpu_tree, tree_total};
use flamelake_integration_tests::cluster::Cluster;
use flamelake_integration_tests::pushes::push_cpu;
use flamelake_integration_tests::{Client, Server, ServerOptions, now_ns, wait_until};
use serde_json::{Value, json};

const HOUR_MS: i64 = 3_600_000;
const SERVICES: i64 = 24;

/// Waits until the tenant's `live/blocks.json`, the list of blocks for SQL engines, satisfies `is_done`. Returns its parsed lines.
pub(crate) async fn wait_for_live_blocks(
    data: &Path,
    tenant: &str,
    is_done: impl Fn(&[Value]) -> bool,
) -> anyhow::Result<Vec<Value>> {
    let mut lines = Vec::new();
    for _ in 0..1200 {
        let text = std::fs::read_to_string(data.join(format!("tenants/{tenant}/live/blocks.json"))).unwrap_or_default();
        lines = text.lines().map(serde_json::from_str).collect::<Result<_, _>>()?;
        if !lines.is_empty() && is_done(&lines) {
            return Ok(lines);
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    bail!("the live blocks of {tenant} stay {lines:?}")
}

/// Whether all listed blocks are shards of the same split, with only one block per shard.
pub(crate) fn are_merged_shards(lines: &[Value]) -> bool {
    let shards: std::collections::BTreeSet<_> = lines.iter().map(|line| line["shard"].as_u64()).collect();
    shards.len() == lines.len()
        && lines.iter().all(|line| line["shard_bits"] != 0 && line["shard_bits"] == lines[0]["shard_bits"])
}

async fn services(client: &Client, TimeRange { start_ms, end_ms }: TimeRange) -> anyhow::Result<usize> {
    let request = json!({"name": "service_name", "start": start_ms, "end": end_ms});
    let (_, values) = client.json("querier.v1.QuerierService/LabelValues", &request).await?;
    let request = json!({"labelNames": ["service_name", "__profile_type__"], "start": start_ms, "end": end_ms});
    let (_, series) = client.json("querier.v1.QuerierService/Series", &request).await?;
    let count = values["names"].as_array().map_or(0, Vec::len);
    ensure!(series["labelsSet"].as_array().map_or(0, Vec::len) == count, "{values} {series}");
    Ok(count)
}

/// Checks the query results for the test data. Service `s<n>` has two samples with the value `n` + 1, at minute `n` of two consecutive
/// hours.
async fn expect_answers(server: &Server, start_ms: i64) -> anyhow::Result<()> {
    let client = server.client();
    let all = TimeRange { start_ms, end_ms: start_ms + 2 * HOUR_MS };
    let total = async |selector: &str| anyhow::Ok(tree_total(&query_cpu_tree(&client, selector, all).await?));
    let unit = total(r#"{service_name="s0"}"#).await?;
    ensure!(unit > 0 && total(r#"{service_name="nobody"}"#).await? == 0);
    for service in 1..SERVICES {
        ensure!(total(&format!(r#"{{service_name="s{service}"}}"#)).await? == (service + 1) * unit, "s{service}");
    }
    ensure!(total(r#"{service_name=~"s1|s22"}"#).await? == 25 * unit);
    // These five services have 10 samples in total, which is exactly the value of `querier.max-query-samples`.
    ensure!(total(r#"{service_name=~"s2.*"}"#).await? == (3 + 21 + 22 + 23 + 24) * unit);
    let refused = total(r#"{service_name=~"s1.*"}"#).await.err().map(|error| format!("{error:#}"));
    ensure!(refused.as_ref().is_some_and(|text| text.contains("max_query_samples")), "{refused:?}");

    ensure!(services(&client, all).await? == SERVICES as usize);
    ensure!(services(&client, TimeRange { start_ms, end_ms: start_ms + 150_000 }).await? == 3);
    Ok(())
}

#[tokio::test]
async fn summaries_and_shards_change_no_answer() -> anyhow::Result<()> {
    let flags = ["compactor.block-services-max=16", "querier.max-query-samples=10", "validation.reject-older-than=0"];
    let mut server = Server::prepare(ServerOptions::new().high_rate_limits().flags(flags))?;
    server.set_flags(&["compactor.compaction-interval=1h".to_owned()]);
    server.launch().await?;
    let start_ms = (now_ns() / 1_000_000 / (24 * HOUR_MS) - 2) * 24 * HOUR_MS;
    for hour in 0..2 {
        for service in 0..SERVICES {
            let time_ns = (start_ms + hour * HOUR_MS + service * 60_000) * 1_000_000;
            push_cpu(&server.client(), &format!("s{service}"), &format!("main;work {}", service + 1), time_ns).await?;
        }
        server.flush().await?;
    }
    expect_answers(&server, start_ms).await?;

    server.set_flags(&["compactor.compaction-interval=100ms".to_owned()]);
    server.restart().await?;
    wait_for_live_blocks(&server.data_folder(), "anonymous", are_merged_shards).await?;
    expect_answers(&server, start_ms).await?;
    let read = server.metric("flamelake_store_gateway_blocks_read_total").await?;
    query_cpu_tree(&server.client(), r#"{service_name="s7"}"#, TimeRange { start_ms, end_ms: start_ms + 2 * HOUR_MS })
        .await?;
    ensure!(server.metric("flamelake_store_gateway_blocks_read_total").await? == read + 1.0, "one shard is read");
    ensure!(server.logged_errors().is_empty(), "{:#?}", server.logged_errors());
    Ok(())
}

#[tokio::test]
async fn one_member_holds_the_format_back() -> anyhow::Result<()> {
    let flags = ["catalog.upgrade-delay=0s", "compactor.compaction-interval=100ms", "compactor.blocks-per-merge-max=2"];
    let Some(mut cluster) = Cluster::prepare("one_member_holds_the_format_back", ServerOptions::new().flags(flags))?
    else {
        return Ok(());
    };
    cluster.add_with_flags("old", "store-gateway", &["catalog.format-max=1"]).await?;
    cluster.add("new", "all").await?;
    // Both profiles get the same timestamp, so that their blocks fall into the same compaction window.
    let client = cluster.client("new");
    let time_ns = now_ns();
    for service in ["a", "b"] {
        push_cpu(&client, service, "main;work 1", time_ns).await?;
        cluster.flush(&["new"]).await?;
    }
    let before = query_cpu_tree(&client, "{}", TimeRange::around_now()).await?;
    until_logged(&mut cluster, "blocks merged").await?;
    ensure!(!cluster.server("new").log().contains("the catalog has format 2"));

    cluster.server("old").stop().await?;
    until_logged(&mut cluster, "the catalog has format 2").await?;
    ensure!(query_cpu_tree(&client, "{}", TimeRange::around_now()).await? == before);
    cluster.expect_no_errors()
}

async fn until_logged(cluster: &mut Cluster, text: &str) -> anyhow::Result<()> {
    wait_until(text, async || Ok(cluster.server("new").log().contains(text))).await
}
