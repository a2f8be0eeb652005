//! Tests that a restore copies only the missing profiles and counts the result, so that running an interrupted restore again completes it
//! (docs/design/backup.md#counting).

use super::*;

const SHOP: &str = r#"{service_name="shop"}"#;
const DAY_NS: i64 = 86_400_000_000_000;

/// Starts a server whose tenant `t` has three profiles of `shop` with the value 1, and one of `cart` with the value 100.
async fn start_with_profiles() -> anyhow::Result<Server> {
    let server = Server::start(options().flag("compactor.compaction-interval=1h")).await?;
    for day in 0..3 {
        push_cpu(&server.tenant("t"), "shop", "main;work 1", now_ns() - day * DAY_NS).await?;
        server.flush().await?;
    }
    push(&server, "t", "cart", 100).await?;
    Ok(server)
}

#[tokio::test]
async fn a_delete_that_was_sent_twice_is_undone() -> anyhow::Result<()> {
    let server = start_with_profiles().await?;
    let to = tempfile::tempdir()?;
    let storage = folder(&server.data_folder());
    let backup = folder(to.path());
    let tenant = server.tenant("t");
    run("backup --keep 7d", &storage, &backup).await?;
    let first = delete_now(&tenant, SHOP).await?;
    let second = delete_now(&tenant, SHOP).await?;

    expect_refusal(&format!("restore t --undo {first}"), &storage, &backup, "another delete matches them too").await?;
    ensure!(total(&tenant).await? == 100);
    for words in [format!("--undo {second}"), format!("--undo {first} --undo {second}")] {
        let output = run(&format!("restore t {words}"), &storage, &backup).await?;
        ensure!(output.contains("Profiles expected: 3, found: 3") && total(&tenant).await? == 103, "{output}");
    }
    Ok(())
}

#[tokio::test]
async fn profiles_that_came_back_and_were_deleted_again_come_back_again() -> anyhow::Result<()> {
    let server = start_with_profiles().await?;
    let to = tempfile::tempdir()?;
    let storage = folder(&server.data_folder());
    let backup = folder(to.path());
    let tenant = server.tenant("t");
    run("backup --keep 7d", &storage, &backup).await?;
    let first = delete_now(&tenant, SHOP).await?;
    // This will be the newest snapshot before the second delete. It lacks the deleted profiles, so the undo has to use the older snapshot.
    run("backup --keep 7d", &storage, &backup).await?;
    run(&format!("restore t --undo {first}"), &storage, &backup).await?;
    let second = delete_now(&tenant, SHOP).await?;
    ensure!(total(&tenant).await? == 100);
    run(&format!("restore t --undo {second}"), &storage, &backup).await?;
    ensure!(total(&tenant).await? == 103);
    Ok(())
}

#[tokio::test]
async fn an_interrupted_restore_is_finished_after_pushes_and_a_newer_snapshot() -> anyhow::Result<()> {
    // The first fault kills the restore before it has committed any block, and the second after it has committed a block.
    for fault in ["put samples.parquet abort-after", "put block.json abort-after nth:3"] {
        let server = start_with_profiles().await?;
        let to = tempfile::tempdir()?;
        let storage = folder(&server.data_folder());
        let backup = folder(to.path());
        run("backup --keep 7d", &storage, &backup).await?;
        erase(&server, "t").await?;
        ensure!(run("restore t", &with_fault(&storage, fault), &backup).await.is_err(), "{fault}");
        wait_until("a push of its agents", async || Ok(push(&server, "t", "later", 1000).await.is_ok())).await?;
        run("backup --keep 7d", &storage, &backup).await?;
        for _ in 0..2 {
            let output = run("restore t", &storage, &backup).await?;
            ensure!(total(&server.tenant("t")).await? == 1103, "{fault}: {output}");
        }
    }
    Ok(())
}

#[tokio::test]
async fn restored_profiles_that_are_lost_again_are_restored_again() -> anyhow::Result<()> {
    let flags = ["compactor.retention-grace=0s", "compactor.compaction-interval=1h"];
    let server = Server::start(options().flags(flags)).await?;
    let to = tempfile::tempdir()?;
    let storage = folder(&server.data_folder());
    let backup = folder(to.path());
    push_cpu(&server.tenant("t"), "shop", "main;work 7", now_ns() - 20 * DAY_NS).await?;
    server.flush().await?;
    run("backup", &storage, &backup).await?;
    manage(&server, "create t").await?;
    for round in 1..=2 {
        manage(&server, "set t retention_period=3d").await?;
        let count_expired = async || server.metric("flamelake_compactor_blocks_expired_total").await;
        wait_until("the expiry", async || Ok(count_expired().await? == f64::from(round))).await?;
        manage(&server, "set t retention_period=90d").await?;
        ensure!(total(&server.tenant("t")).await? == 0);
        let output = run("restore t", &storage, &backup).await?;
        ensure!(output.contains("expected: 1, found: 1") && total(&server.tenant("t")).await? == 7, "{output}");
    }
    Ok(())
}

#[tokio::test]
async fn a_backup_leaves_the_snapshot_that_a_restore_is_reading() -> anyhow::Result<()> {
    let server = start_with_profiles().await?;
    let to = tempfile::tempdir()?;
    let target = tempfile::tempdir()?;
    let storage = folder(&server.data_folder());
    let backup = folder(to.path());
    run("backup", &storage, &backup).await?;
    let stuck = with_fault(&folder(target.path()), "put samples.parquet hang");
    let back_up_meanwhile = async {
        wait_until("the restore", async || Ok(target.path().join("last-restore.json").exists())).await?;
        delete_now(&server.tenant("t"), SHOP).await?;
        run("backup --replace", &storage, &backup).await
    };
    let output = tokio::select! {
        ended = run("restore", &stuck, &backup) => anyhow::bail!("the restore has ended: {ended:?}"),
        output = back_up_meanwhile => output?,
    };
    ensure!(output.contains("a restore is reading") && list_times(&backup).await?.len() == 2, "{output}");

    fs::remove_dir_all(to.path().join("reading"))?;
    run("backup", &storage, &backup).await?;
    ensure!(list_times(&backup).await?.len() == 1);
    Ok(())
}
