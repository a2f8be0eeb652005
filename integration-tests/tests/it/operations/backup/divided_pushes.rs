//! Labels on samples divide a push into several series. After the undo of a delete that has removed some of them, the push counts once
//! (docs/design/backup.md#pushes-stay-whole).

use anyhow::ensure;
use flamelake_integration_tests::answers::TimeRange;
use flamelake_integration_tests::pushes::push;
use flamelake_integration_tests::{Client, Server, now_ns, push_request, wait_until};
use flamelake_testkit::ProfileBuilder;
use serde_json::{Value, json};

use super::{delete_now, folder, run};
use crate::durability::retries_elsewhere::options_for_old_profiles;
use crate::operations::operators::checks::to_month;

const DAY_MS: i64 = 86_400_000;
const MINUTE_MS: i64 = 60_000;
const PUSHES: i64 = 5;

/// Pushes goroutines and CPU time of a pod, once a minute from `start_ms` on. The samples have the labels `route="x"` and `route="y"`.
pub(crate) async fn push_routes(client: &Client, service: &str, pod: &str, start_ms: i64) -> anyhow::Result<()> {
    let goroutines = || ProfileBuilder::new(&[("goroutine", "count")]).period("goroutine", "count", 1);
    let cpu = || ProfileBuilder::cpu().duration_ns(10_000_000_000);
    let kinds: [(&str, &dyn Fn() -> ProfileBuilder, i64); 2] =
        [("goroutines", &goroutines, 1), ("process_cpu", &cpu, 10_000_000)];
    for (name, new_profile, unit) in kinds {
        let build = |minute: i64| {
            let mut profile = new_profile().time_ns((start_ms + minute * MINUTE_MS) * 1_000_000);
            for (route, value) in [("x", 80), ("y", 20)] {
                let stack = format!("main;{route}_of_{pod}");
                profile = profile.add_sample_with_labels(&stack, &[value * unit], |it| _ = it.label("route", route));
            }
            (profile.gzip(), "")
        };
        let labels = [("__name__", name), ("service_name", service), ("pod", pod)];
        push(client, &push_request(&labels, (0..PUSHES).map(build).collect())).await??;
    }
    Ok(())
}

/// Returns the average number of goroutines, the rate of CPU time, and the chart of averages that Grafana draws.
pub(crate) async fn read_rates_and_averages(client: &Client, range: TimeRange) -> anyhow::Result<Value> {
    let TimeRange { start_ms, end_ms } = range;
    let mut answers = Vec::new();
    for kind in ["goroutines", "cpu"] {
        let text = client.get_text(&format!("/api/v1/readings?query={kind}&from={start_ms}&until={end_ms}")).await?;
        let total = &serde_json::from_str::<Value>(&text)?["total"];
        // The last digits depend on the order in which blocks are added up.
        let round = |name: &str| total[name].as_f64().map(|value| format!("{value:.6e}"));
        answers.push(json!({"value": round("value"), "processes": round("processes"), "profiles": total["profiles"]}));
    }
    let request = json!({
        "profileTypeID": "goroutines:goroutine:count:goroutine:count", "labelSelector": "{}",
        "start": start_ms, "end": end_ms, "step": 60, "aggregation": 1,
    });
    let (status, chart) = client.json("querier.v1.QuerierService/SelectSeries", &request).await?;
    ensure!(status == 200, "{chart}");
    answers.push(chart);
    Ok(answers.into())
}

async fn count_billed(client: &Client, time_ms: i64) -> anyhow::Result<u64> {
    ensure!(client.post_status("/api/v1/admin/tenants/anonymous/recount").await? < 300);
    let usage: Value =
        serde_json::from_str(&client.get_text(&format!("/api/v1/usage?month={}", to_month(time_ms))).await?)?;
    Ok(usage["rows"].as_array().into_iter().flatten().filter_map(|row| row["profiles"].as_u64()).sum())
}

/// `merging` has the flags with which the blocks are merged between the backup and the delete.
async fn undo_a_delete_of_one_route(merging: &[&str]) -> anyhow::Result<()> {
    let flags = ["findings.enabled=false", "catalog.upgrade-delay=0s", "compactor.compaction-interval=1h"];
    let mut server = Server::start(options_for_old_profiles().flags(flags)).await?;
    let storage = folder(&server.data_folder());
    let to = tempfile::tempdir()?;
    let start_ms = (now_ns() / 1_000_000 / DAY_MS - 2) * DAY_MS + DAY_MS / 2;
    let range = TimeRange { start_ms: start_ms - MINUTE_MS, end_ms: start_ms + PUSHES * MINUTE_MS };
    for pod in ["a", "b"] {
        for service in ["api", "cart", "mail", "shop"] {
            push_routes(&server.client(), service, pod, start_ms).await?;
        }
        server.flush().await?;
    }
    let before = read_rates_and_averages(&server.client(), range).await?;
    ensure!(before[0]["profiles"] == 8 * PUSHES && before[1]["profiles"] == 8 * PUSHES, "{before}");
    run("backup --keep 7d", &storage, &folder(to.path())).await?;
    if !merging.is_empty() {
        crate::operations::size_limit::restart_with(&mut server, merging).await?;
        wait_until("a merge", async || Ok(server.metric("flamelake_compactor_merges_total").await? > 0.0)).await?;
        crate::operations::size_limit::restart_with(&mut server, &[]).await?;
    }

    let id = delete_now(&server.client(), r#"{route="y"}"#).await?;
    ensure!(read_rates_and_averages(&server.client(), range).await? != before, "the delete has changed nothing");
    run(&format!("restore anonymous --undo {id}"), &storage, &folder(to.path())).await?;
    let after = read_rates_and_averages(&server.client(), range).await?;
    ensure!(after == before, "before the delete: {before}, after the undo: {after}");

    let billed = count_billed(&server.client(), start_ms).await?;
    push_routes(&server.client(), "shop", "late", start_ms + 60 * MINUTE_MS).await?;
    ensure!(count_billed(&server.client(), start_ms).await? == billed + 2 * PUSHES as u64, "later pushes are free");

    // A rebuilt catalog must not take the restored rows for deleted ones.
    server.stop().await?;
    std::fs::remove_dir_all(server.data_folder().join("tenants/anonymous/catalog"))?;
    server.launch().await?;
    let rebuilt = read_rates_and_averages(&server.client(), range).await?;
    ensure!(rebuilt == before, "before the delete: {before}, with a rebuilt catalog: {rebuilt}");
    Ok(())
}

#[tokio::test]
async fn rates_and_averages_are_the_same_after_an_undo() -> anyhow::Result<()> {
    undo_a_delete_of_one_route(&[]).await
}

#[tokio::test]
async fn that_holds_if_the_blocks_were_divided_into_shards_since_the_backup() -> anyhow::Result<()> {
    undo_a_delete_of_one_route(&["compactor.compaction-interval=200ms", "compactor.block-services-max=2"]).await
}
