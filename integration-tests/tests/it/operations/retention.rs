//! Queries return only profiles within the retention period, whether or not the files of older ones have been deleted yet.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use flamelake_integration_tests::answers::{CPU, TimeRange, query_cpu_tree};
use flamelake_integration_tests::faults::list_files;
use flamelake_integration_tests::{Server, ServerOptions, now_ns, push_cpu};
use serde_json::json;

const DAY_NS: i64 = 86_400_000_000_000;

#[tokio::test]
async fn old_profiles_are_hidden_and_their_blocks_deleted() -> anyhow::Result<()> {
    let options = ServerOptions::new().flags([
        "retention-period=2d",
        "validation.reject-older-than=0",
        "querier.max-query-lookback=0",
        "querier.max-query-length=0",
        "compactor.retention-grace=0",
        "compactor.cleanup-interval=200ms",
        "catalog.delete-delay=1s",
    ]);
    let mut server = Server::start(options).await?;
    let now = now_ns();
    let refusal = push_cpu(&server.client(), "old", "main;old 1", now - 3 * DAY_NS).await.err().context("a refusal")?;
    ensure!(format!("{refusal:#}").contains("kept for 2d (retention_period)"), "{refusal:#}");
    let discarded = server.client().get_text("/api/v1/discarded").await?;
    ensure!(discarded.contains("not_in_ingestion_window"), "{discarded}");
    // The profile is stored under a longer retention, which is then shortened.
    server.set_flags(&["retention-period=9d".to_owned()]);
    server.restart().await?;
    push_cpu(&server.client(), "old", "main;old 1", now - 3 * DAY_NS).await?;
    server.flush().await?;
    server.set_flags(&[]);
    server.restart().await?;
    push_cpu(&server.client(), "new", "main;new 2", now - DAY_NS).await?;
    let range = TimeRange { start_ms: (now - 10 * DAY_NS) / 1_000_000, end_ms: now / 1_000_000 };
    let tree = query_cpu_tree(&server.client(), "{}", range).await?;
    ensure!(tree.keys().eq(["main", "main;new"]), "{tree:?}");
    server.flush().await?;
    let tree = query_cpu_tree(&server.client(), "{}", range).await?;
    ensure!(tree.keys().eq(["main", "main;new"]), "{tree:?}");
    // Once the expired block's files are deleted, one block remains.
    let blocks = || -> anyhow::Result<usize> {
        Ok(list_files(&server.data_folder())?.iter().filter(|path| path.ends_with("samples.parquet")).count())
    };
    for _ in 0..600 {
        if blocks()? <= 1 {
            return Ok(());
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    anyhow::bail!("{} blocks are still there", blocks()?)
}

#[tokio::test]
async fn the_first_point_of_a_chart_has_no_expired_profiles() -> anyhow::Result<()> {
    let mut server = Server::start(ServerOptions::new().flag("validation.reject-older-than=0")).await?;
    let now = now_ns();
    push_cpu(&server.client(), "shop", "main;expired 7770007", now - 5 * DAY_NS / 2).await?;
    push_cpu(&server.client(), "shop", "main;retained 5550005", now - 7 * DAY_NS / 4).await?;
    server.set_flags(&["retention-period=2d".to_owned()]);
    server.restart().await?;

    // With a step of a day, the first point is entirely before the retention, or reaches across its start.
    let client = server.client();
    let end = now / 1_000_000;
    for start in [7 * DAY_NS, 7 * DAY_NS / 4].map(|age| (now - age) / 1_000_000) {
        let mut request =
            json!({"profileTypeID": CPU, "labelSelector": "{}", "start": start, "end": end, "step": 86_400});
        let (_, chart) = client.json("querier.v1.QuerierService/SelectSeries", &request).await?;
        request["queryType"] = "HEATMAP_QUERY_TYPE_INDIVIDUAL".into();
        request["exemplarType"] = "EXEMPLAR_TYPE_INDIVIDUAL".into();
        let (_, heatmap) = client.json("querier.v1.QuerierService/SelectHeatmap", &request).await?;
        let path = format!("/api/v1/functions/series?query={CPU}&from={start}&until={end}&step=1d");
        for answer in [chart.to_string(), heatmap.to_string(), client.get_text(&path).await?] {
            let has_expired = ["7770007", "13320012"].iter().any(|value| answer.contains(value));
            ensure!(answer.contains("5550005") && !has_expired, "{answer}");
        }
    }
    Ok(())
}
