//! Promise P2 for a push that the client repeats, and whose repetition takes another way (docs/design/pushes.md#retried-profiles).

use anyhow::ensure;
use flamelake_integration_tests::answers::{Range, flame, flame_sum};
use flamelake_integration_tests::cluster::Cluster;
use flamelake_integration_tests::{Client, Server, ServerOptions, now_ns, push_cpu, until};
use serde_json::Value;

use crate::shards::live_list;

const DAY_NS: i64 = 86_400_000_000_000;

/// Whether all rows of a line of the list of live blocks are from the same day.
pub(crate) fn is_of_one_day(line: &Value) -> bool {
    line["min_time_ns"].as_i64().map(|ns| ns / DAY_NS) == line["max_time_ns"].as_i64().map(|ns| ns / DAY_NS)
}

pub(crate) fn with_history() -> ServerOptions {
    let wide = ["validation.reject-older-than=0", "querier.max-query-lookback=0", "querier.max-query-length=0"];
    ServerOptions::new()
        .fast_pushes()
        .flags(wide)
        .flags(["log.flush-interval=1ms", "compactor.compaction-interval=200ms"])
}

/// The sum of all profiles of the last 30 days.
pub(crate) async fn total(client: &Client) -> anyhow::Result<i64> {
    let range = Range { start_ms: (now_ns() - 30 * DAY_NS) / 1_000_000, end_ms: now_ns() / 1_000_000 + 1 };
    Ok(flame_sum(&flame(client, "{}", range).await?))
}

#[tokio::test]
async fn all_distributors_route_alike_while_a_tenant_grows() -> anyhow::Result<()> {
    let processes = [
        ("i0", "ingester"),
        ("i1", "ingester"),
        ("busy", "distributor"),
        ("idle", "distributor,querier,store-gateway"),
    ];
    let options = with_history().flag("distributor.tenant-rate-per-shard=100");
    let Some(mut cluster) = Cluster::start("all_distributors_route_alike", options, &processes).await? else {
        return Ok(());
    };
    let busy = cluster.client("busy");
    let idle = cluster.client("idle");
    let mut times = Vec::new();
    until("the tenant uses both ingesters", async || {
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
    let options = with_history().flags(["ingester.flush-interval=2s", "ingester.small-flush-interval=4h"]);
    let processes = [("front", "distributor,querier,store-gateway,compactor"), ("leaving", "ingester")];
    let Some(mut cluster) = Cluster::start("copies_meet", options, &processes).await? else { return Ok(()) };
    let front = cluster.client("front");
    let repeated_ns = now_ns() - 2 * DAY_NS;
    push_cpu(&front, "shop", "main;work 1", repeated_ns).await?;
    cluster.add("next", "ingester").await?;
    cluster.server("leaving").stop().await?;
    push_cpu(&front, "shop", "main;work 1", repeated_ns).await?;
    push_cpu(&front, "shop", "main;work 10", now_ns()).await?;
    until("one copy is left", async || Ok(total(&front).await? == 11)).await?;
    cluster.expect_no_repairs()
}

#[tokio::test]
async fn a_flush_keeps_one_copy_of_a_profile_whose_id_was_forgotten() -> anyhow::Result<()> {
    let server = Server::start(with_history().flag("ingester.dedup-ids-max=1")).await?;
    let time_ns = now_ns();
    for stack in ["main;a 1", "main;b 10", "main;a 1"] {
        push_cpu(&server.client(), "shop", stack, time_ns).await?;
    }
    ensure!(total(&server.client()).await? == 12);
    server.flush().await?;
    ensure!(total(&server.client()).await? == 11);
    Ok(())
}

#[tokio::test]
async fn an_import_of_28_days_becomes_merged_days_and_weeks() -> anyhow::Result<()> {
    let server = Server::start(with_history()).await?;
    let now = now_ns();
    for day in 2..30 {
        push_cpu(&server.client(), "shop", "main;work 1", now - day * DAY_NS).await?;
    }
    server.flush().await?;
    // How many weeks are complete, and far enough from the retention, depends on the weekday.
    let is_merged = |line: &Value| line["level"] == 3 || is_of_one_day(line) && line["level"] == 2;
    live_list(&server.data(), "anonymous", |lines| lines.len() >= 4 && lines.iter().all(is_merged)).await?;
    ensure!(total(&server.client()).await? == 28);
    Ok(())
}
