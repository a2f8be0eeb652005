//! Tests promises P1 and P2 of `ARCHITECTURE.md` on object stores of different vendors. A server with its write-ahead log in the bucket is
//! killed while it flushes and merges.

use anyhow::ensure;
use flamelake_integration_tests::ledger::BackgroundPushers;
use flamelake_integration_tests::{Server, ServerOptions, wait_until};
use flamelake_testkit::stores::{ObjectStoreKind, TestObjectStore};

const KILLS: usize = 2;
/// How many pushes must be acknowledged before each flush and each kill.
const PUSHES: usize = 20;

async fn push_more(pushers: &BackgroundPushers) -> anyhow::Result<()> {
    let goal = pushers.ledger().acknowledged_count() + PUSHES;
    wait_until("pushes", async || Ok(pushers.ledger().acknowledged_count() >= goal)).await
}

async fn keeps_the_ledger(who: &str, kind: ObjectStoreKind) -> anyhow::Result<()> {
    let Some(store) = TestObjectStore::start(who, kind) else { return Ok(()) };
    let quick = [
        "log.flush-interval=100ms",
        "ingester.retain-after-commit=1s",
        "compactor.compaction-interval=500ms",
        "compactor.blocks-per-merge-max=2",
    ];
    // Pods often have `SERVICE_ACCOUNT` set. The Google Cloud Storage client must not mistake its value for the path of a key file.
    let options = ServerOptions::new()
        .high_rate_limits()
        .flags(store.flamelake_storage_flags())
        .flags(quick)
        .env("SERVICE_ACCOUNT", "default");
    let mut server = Server::start(options).await?;
    let pushers = BackgroundPushers::start(&server, 3);
    for _ in 0..KILLS {
        push_more(&pushers).await?;
        server.flush().await?;
        push_more(&pushers).await?;
        server.kill_and_restart().await?;
    }
    wait_until("a merge", async || {
        push_more(&pushers).await?;
        server.flush().await?;
        Ok(server.metric("flamelake_compactor_merges_total").await? > 0.0)
    })
    .await?;
    let ledger = pushers.stop().await?;
    ledger.verify_with_time_series(&server.client()).await?;
    server.restart().await?;
    ledger.verify_with_time_series(&server.client()).await?;

    let log = server.log();
    ensure!(log.contains("checking the object store"), "{log}");
    ensure!(log.contains("the bucket keeps old versions:") == (kind == ObjectStoreKind::MinioVersioned), "{log}");
    ensure!(!server.data_folder().exists(), "nothing is written to the machine");
    let logged_errors = server.logged_errors();
    ensure!(logged_errors.is_empty(), "{logged_errors:#?}");
    Ok(())
}

#[tokio::test]
async fn minio_keeps_the_ledger() -> anyhow::Result<()> {
    keeps_the_ledger("minio_keeps_the_ledger", ObjectStoreKind::Minio).await
}

#[tokio::test]
async fn minio_with_versioning_keeps_the_ledger() -> anyhow::Result<()> {
    keeps_the_ledger("minio_with_versioning_keeps_the_ledger", ObjectStoreKind::MinioVersioned).await
}

#[tokio::test]
async fn azurite_keeps_the_ledger() -> anyhow::Result<()> {
    keeps_the_ledger("azurite_keeps_the_ledger", ObjectStoreKind::Azurite).await
}

#[tokio::test]
async fn the_gcs_mock_keeps_the_ledger() -> anyhow::Result<()> {
    keeps_the_ledger("the_gcs_mock_keeps_the_ledger", ObjectStoreKind::GcsMock).await
}
