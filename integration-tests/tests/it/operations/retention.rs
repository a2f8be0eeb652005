//! Queries return only profiles within the retention period, whether or not the files of older ones have been deleted yet.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use flamelake_integration_tests::answers::{TimeRange, query_cpu_tree};
use flamelake_integration_tests::faults::list_files;
use flamelake_integration_tests::{Server, ServerOptions, now_ns, push_cpu};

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
