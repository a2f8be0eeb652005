//! With `compactor.retention-size`, a repair and an undo need room only for what they add (docs/design/backup.md#on-a-full-server).

use anyhow::{Context as _, ensure};
use flamelake_integration_tests::answers::{TimeRange, query_cpu_sum};
use flamelake_integration_tests::faults::list_files;
use flamelake_integration_tests::pushes::random_stacks;
use flamelake_integration_tests::{Server, ServerOptions, now_ns, push_cpu, wait_until};

use super::{StorageSettings, delete_now, expect_refusal, flip_a_bit, folder, run};
use crate::durability::disk_full::fill_disk_except;
use crate::durability::retries_elsewhere::{options_for_old_profiles, total};

const DAY_NS: i64 = 86_400_000_000_000;
/// It leaves 4 MiB for the tenants.
const SIZE: &str = "compactor.retention-size=6MiB";
/// A profile with so many stacks takes about 280 KiB.
const STACKS: i64 = 2000;

fn options() -> ServerOptions {
    let flags = ["findings.enabled=false", "compactor.cleanup-interval=200ms", "compactor.compaction-interval=1h"];
    options_for_old_profiles().flags(flags).flag(SIZE)
}

fn storage(server: &Server) -> StorageSettings {
    [folder(&server.data_folder()), vec![SIZE.to_owned()]].concat()
}

async fn push_day(server: &Server, days_ago: i64) -> anyhow::Result<()> {
    let stacks = random_stacks(days_ago as u64, STACKS as u64);
    push_cpu(&server.client(), "shop", &stacks, now_ns() - days_ago * DAY_NS).await?;
    server.flush().await
}

#[tokio::test]
async fn a_full_server_repairs_a_block_and_leaves_out_the_displaced_days() -> anyhow::Result<()> {
    let mut server = Server::start(options()).await?;
    let to = tempfile::tempdir()?;
    for days_ago in (7..=16).rev() {
        push_day(&server, days_ago).await?;
    }
    run("backup --keep 7d", &storage(&server), &folder(to.path())).await?;
    for days_ago in (0..7).rev() {
        push_day(&server, days_ago).await?;
    }
    wait_until("the displacement", async || Ok(total(&server.client()).await? <= 14 * STACKS)).await?;
    server.stop().await?;
    let listed = run("blocks list anonymous", &storage(&server), &Vec::new()).await?;
    // The list ends with the seven newest blocks and a summary.
    let backed_up = listed.lines().rev().nth(8).and_then(|line| line.split(' ').next()).context("a block")?;
    flip_a_bit(&server.data_folder(), |file| file.contains(backed_up) && file.ends_with("samples.parquet"))?;

    for is_first in [true, false] {
        let printed = run("restore anonymous", &storage(&server), &folder(to.path())).await?;
        ensure!(printed.contains("was repaired") == is_first, "{printed}");
        ensure!(printed.contains("do not fit into compactor.retention-size"), "{printed}");
        run("blocks verify anonymous", &storage(&server), &Vec::new()).await?;
    }
    let printed = run("restore anonymous", &folder(&server.data_folder()), &folder(to.path())).await?;
    ensure!(printed.contains("expected: 10, found: 10"), "without a size, all days come back: {printed}");
    Ok(())
}

#[tokio::test]
async fn a_repair_goes_on_while_more_is_stored_than_a_smaller_size_allows() -> anyhow::Result<()> {
    let mut server = Server::start(options()).await?;
    for days_ago in 1..=11 {
        push_day(&server, days_ago).await?;
    }
    server.stop().await?;
    flip_a_bit(&server.data_folder(), |file| file.ends_with("frames.parquet"))?;
    let smaller = [folder(&server.data_folder()), vec!["compactor.retention-size=4MiB".to_owned()]].concat();
    let printed = run("blocks repair anonymous", &smaller, &Vec::new()).await?;
    ensure!(printed.contains("was replaced"), "{printed}");
    run("blocks verify anonymous", &smaller, &Vec::new()).await.map(drop)
}

/// The replaced blocks stay for two hours, so right after the delete they take all the room.
#[tokio::test]
async fn an_undo_needs_room_only_for_the_deleted_profiles() -> anyhow::Result<()> {
    let server = Server::start(options()).await?;
    let client = server.client();
    let to = tempfile::tempdir()?;
    for days_ago in 1..=7 {
        for pod in 0..3 {
            push_cpu(&client, "sidecar", "main;work 1", now_ns() - days_ago * DAY_NS + pod).await?;
        }
        push_day(&server, days_ago).await?;
    }
    run("backup --keep 7d", &storage(&server), &folder(to.path())).await?;
    let sidecar = r#"{service_name="sidecar"}"#;
    let id = delete_now(&client, sidecar).await?;

    run(&format!("restore anonymous --undo {id}"), &storage(&server), &folder(to.path())).await?;
    let range = TimeRange { start_ms: (now_ns() - 9 * DAY_NS) / 1_000_000, end_ms: now_ns() / 1_000_000 };
    ensure!(query_cpu_sum(&client, sidecar, range).await? == 21.0);
    ensure!(total(&client).await? == 7 * STACKS + 21, "the undo has displaced profiles");
    Ok(())
}

#[tokio::test]
async fn a_repair_or_restore_that_fills_the_disk_gives_the_room_back() -> anyhow::Result<()> {
    // The reserve is 200 KiB.
    let options = options().flags(["compactor.retention-size=0", "log.url=bucket"]);
    let Some(mut server) = Server::start_on_tmpfs(options, "4000k").await? else { return Ok(()) };
    let storage = folder(&server.data_folder());
    let to = tempfile::tempdir()?;
    for days_ago in 1..=3 {
        push_day(&server, days_ago).await?;
    }
    run("backup", &storage, &folder(to.path())).await?;
    server.stop().await?;
    flip_a_bit(&server.data_folder(), |file| file.ends_with("frames.parquet"))?;

    let tenants = server.data_folder().join("tenants");
    let before = list_files(&tenants)?;
    let ballast = fill_disk_except(&server, "ballast", 250 << 10)?;
    expect_refusal("blocks repair anonymous", &storage, &Vec::new(), "the disk is full").await?;
    ensure!(list_files(&tenants)? == before, "the repair has left files");

    // There is room for one of the three blocks.
    std::fs::remove_file(&ballast)?;
    fill_disk_except(&server, "ballast", 500 << 10)?;
    expect_refusal("restore anonymous --as copy", &storage, &folder(to.path()), "the disk is full").await?;
    for block in std::fs::read_dir(tenants.join("copy/blocks")).into_iter().flatten() {
        // If the first write of a block fails, its folder stays, but takes no room.
        let files = list_files(&block?.path())?;
        let is_complete = files.iter().any(|file| file.ends_with("block.json"));
        ensure!(is_complete || files.is_empty(), "the restore has left an unfinished block: {files:?}");
    }

    std::fs::remove_file(&ballast)?;
    ensure!(run("blocks repair anonymous", &storage, &Vec::new()).await?.contains("profiles lost: 0,"));
    Ok(())
}
