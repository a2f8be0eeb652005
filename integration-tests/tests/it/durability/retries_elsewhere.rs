//! Tests promise P2 of `ARCHITECTURE.md` for retried pushes: a profile counts once even if the retry goes through another distributor or
//! ingester (docs/design/pushes.md#retried-profiles).

use anyhow::ensure;
use flamelake_integration_tests::answers::{TimeRange, query_cpu_tree, tree_total};
use flamelake_integration_tests::cluster::Cluster;
use flamelake_integration_tests::{Client, Server, ServerOptions, now_ns, push_cpu, wait_until};
use serde_json::Value;

use crate::queries::shards::wait_for_live_blocks;

const DAY_NS: i64 = 86_400_000_000_000;

/// Whether the block that this line of `live/blocks.json` describes starts and ends on the same day.
pub(crate) fn block_is_within_one_day(line: &Value) -> bool {
    line["min_time_ns"].as_i64().map(|ns| ns / DAY_NS) == line["max_time_ns"].as_i64().map(|ns| ns / DAY_NS)
}

/// Returns options for a server that accepts and queries profiles of any age, and merges blocks promptly.
pub(crate) fn options_for_old_profiles() -> ServerOptions {
    let wide = ["validation.reject-older-than=0", "querier.max-query-lookback=0", "querier.max-query-length=0"];
    ServerOptions::new()
        .high_rate_limits()
        .flags(wide)
        .flags(["log.flush-interval=1ms", "compactor.compaction-interval=200ms"])
}

/// The sum of all profiles of the last 30 days.
pub(crate) async fn total(client: &Client) -> anyhow::Result<i64> {
    let range = TimeRange { start_ms: (now_ns() - 30 * DAY_NS) / 1_000_000, end_ms: now_ns() / 1_000_000 + 1 };
    Ok(tree_total(&query_cpu_tree(client, "{}", range).await?))
}

#[tokio::test]
async fn all_distributors_route_alike_while_a_tenant_grows() -> anyhow::Result<()> {
    let processes = [
        ("i0", "ingester"),
        ("i1", "ingester"),
        ("busy", "distributor"),
        ("idle", "distributor,querier,store-gateway"),
    ];
    let options = options_for_old_profiles().flag("distributor.tenant-rate-per-shard=100");
    let Some(mut cluster) = Cluster::start("all_distributors_route_alike", options, &processes).await? else {
        return Ok(());
    };
    let busy = cluster.client("busy");
    let idle = cluster.client("idle");
    let mut times = Vec::new();
    wait_until("the tenant uses both ingesters", async || {
        let time_ns = now_ns();
        push_cpu(&busy, &format!("s{}", times.len()), "main;work 1", time_ns).await?;
        times.push(time_ns);
        let mut stored = async |name| cluster.server(name).metric("flamelake_ingester_profiles_total").await;
        Ok(stored("i0").await? >= 5.0 && stored("i1").await? >= 5.0)
    })
    .await?;
    for (number, time_ns) in times.iter().enumerate().rev() {
        push_cpu(&idle, &format!("s{number}"), "main;work 1", *time_ns).await?;
    }
    ensure!(total(&idle).await? == times.len() as i64);
    Ok(())
}

#[tokio::test]
async fn copies_meet_although_one_is_in_a_small_head_that_ends_on_another_day() -> anyhow::Result<()> {
    let options = options_for_old_profiles().flags(["ingester.flush-interval=2s", "ingester.small-flush-interval=4h"]);
    let processes = [("front", "distributor,querier,store-gateway,compactor"), ("leaving", "ingester")];
    let Some(mut cluster) = Cluster::start("copies_meet", options, &processes).await? else { return Ok(()) };
    let front = cluster.client("front");
    let repeated_ns = now_ns() - 2 * DAY_NS;
    push_cpu(&front, "shop", "main;work 1", repeated_ns).await?;
    cluster.add("next", "ingester").await?;
    cluster.server("leaving").stop().await?;
    push_cpu(&front, "shop", "main;work 1", repeated_ns).await?;
    push_cpu(&front, "shop", "main;work 10", now_ns()).await?;
    ensure!(total(&front).await? == 11);
    wait_until("a merge has dropped a copy", async || {
        let merged = cluster.server("front").metrics().await?;
        Ok(merged.contains(r#"flamelake_compactor_merged_rows_total{kind="duplicate"} 1"#))
    })
    .await?;
    ensure!(total(&front).await? == 11);
    cluster.expect_no_repairs()
}

#[tokio::test]
async fn a_head_keeps_one_copy_of_a_profile_whose_id_was_forgotten() -> anyhow::Result<()> {
    let server = Server::start(options_for_old_profiles().flag("ingester.dedup-ids-max=1")).await?;
    let time_ns = now_ns();
    for stack in ["main;a 1", "main;b 10", "main;a 1"] {
        push_cpu(&server.client(), "shop", stack, time_ns).await?;
    }
    ensure!(total(&server.client()).await? == 11);
    server.flush().await?;
    ensure!(total(&server.client()).await? == 11);
    Ok(())
}

#[tokio::test]
async fn an_import_of_28_days_becomes_merged_days_and_weeks() -> anyhow::Result<()> {
    let server = Server::start(options_for_old_profiles()).await?;
    let now = now_ns();
    for day in 2..30 {
        push_cpu(&server.client(), "shop", "main;work 1", now - day * DAY_NS).await?;
    }
    server.flush().await?;
    // Accept both merged weeks and merged days. The weekday determines how many weeks are complete and far enough from expiry to be merged.
    let is_merged = |line: &Value| line["level"] == 3 || block_is_within_one_day(line) && line["level"] == 2;
    wait_for_live_blocks(&server.data_folder(), "anonymous", |lines| lines.len() >= 4 && lines.iter().all(is_merged))
        .await?;
    ensure!(total(&server.client()).await? == 28);
    Ok(())
}
