//! Tests promises P1 and P2 of `ARCHITECTURE.md` at the worst moments: the process dies just before or just after a chosen write, during a
//! flush, a catalog commit, a log write, startup or the repair of a block.
#![expect(clippy::print_stdout, reason = "which points were met is what a reader of the test wants to see")]

use std::time::Duration;

use anyhow::{Context as _, ensure};
use flamelake_integration_tests::ledger::BackgroundPushers;
use flamelake_integration_tests::{Server, ServerOptions, now_ns, push_cpu, wait_until};
use flamelake_testkit::seeded_rng;
use rand::RngExt;
use rand::seq::SliceRandom;

use crate::operations::backup::damage::{Damage, MergedDay, list_backed_up};
use crate::operations::{backup, delete};

/// Long enough for several flushes, each of which passes every kill point.
const DEAD_WITHIN: Duration = Duration::from_secs(40);

const FLUSH: [&str; 10] = [
    "put /series.parquet",
    "put /profiles.parquet",
    "put /samples.parquet",
    "put /stacks.parquet",
    "put /fnstacks.parquet",
    "put /frames.parquet",
    "put /functions.parquet",
    "put /block.json",
    "create /catalog/0",
    "create /catalog/checkpoints/",
];

/// Kills the server once before and once after each of `writes`, in random order. It dies at the nth such write since its start, where n is
/// random from 1 to `nth_max`.
async fn run(who: &str, writes: &[&str], nth_max: u32, flags: &[&str]) -> anyhow::Result<()> {
    let mut rng = seeded_rng(who);
    let quick = ["ingester.flush-interval=200ms", "ingester.retain-after-commit=1s", "catalog.checkpoint-every=2"];
    let options = ServerOptions::new().high_rate_limits().flags(quick).flags(flags.iter().copied());
    let mut server = Server::start(options).await?;
    let pushers = BackgroundPushers::start(&server, 3);
    tokio::time::sleep(Duration::from_millis(500)).await;
    // The checks below fail without an acknowledged push, and the first kill point may come before the next one.
    wait_until("a push is acknowledged", async || Ok(pushers.ledger().acknowledged_count() > 0)).await?;
    server.kill()?;
    let mut points: Vec<(&str, &str)> =
        writes.iter().flat_map(|write| [(*write, "abort-before"), (*write, "abort-after")]).collect();
    points.shuffle(&mut rng);
    for (write, fault) in points {
        let point = format!("{write} {fault} nth:{}", rng.random_range(1..=nth_max));
        println!("{point}");
        server.set_flags(&[format!("testing.storage-faults={point}")]);
        let status = server.launch_and_wait_for_exit(DEAD_WITHIN).await?;
        ensure!(status.code().is_none(), "{point}: ended with {status}");
        if rng.random_range(0..4) == 0 {
            server.set_flags(&[]);
            server.launch().await?;
            pushers.ledger().verify(&server.client()).await?;
            server.kill()?;
        }
    }
    server.set_flags(&[]);
    server.launch().await?;
    let ledger = pushers.stop().await?;
    ledger.verify_with_time_series(&server.client()).await?;
    server.flush().await?;
    ledger.verify_with_time_series(&server.client()).await?;
    server.restart().await?;
    ledger.verify_with_time_series(&server.client()).await?;
    let logged_errors = server.logged_errors();
    ensure!(logged_errors.is_empty(), "{logged_errors:#?}");
    Ok(())
}

#[tokio::test]
async fn survives_death_at_every_write_of_a_flush() -> anyhow::Result<()> {
    run("survives_death_at_every_write_of_a_flush", &FLUSH, 2, &[]).await
}

/// With the log in the bucket, the kill points also cover its segments, end markers and deletions.
#[tokio::test]
async fn survives_death_at_writes_of_a_log_in_a_bucket() -> anyhow::Result<()> {
    let writes = ["create log/", "delete log/", "create /catalog/0", "put /samples.parquet"];
    let flags = ["log.url=bucket", "log.flush-interval=20ms", "log.tombstone-keep=1h"];
    run("survives_death_at_writes_of_a_log_in_a_bucket", &writes, 3, &flags).await
}

/// A repair is killed at one of its writes. Rebuilding the catalog then makes every block live that the servers' cleanup would.
async fn kill_repairs(words: &str, damage: Damage) -> anyhow::Result<()> {
    let mut day = MergedDay::create(1).await?;
    for point in [
        "put /salvaged abort-after",
        "put /samples.parquet abort-after",
        "create /catalog/0 abort-before",
        "create /catalog/0 abort-after",
        "delete /blocks/ abort-after",
    ] {
        println!("{point}");
        day.start_with(damage).await?;
        let before = day.list_readable().await?;
        let killed = backup::run(words, &backup::with_fault(&day.storage(), point), &day.backup()).await;
        ensure!(killed.is_err(), "{point} was not reached: {killed:?}");
        backup::run("catalog rebuild anonymous", &day.storage(), &Vec::new()).await?;
        ensure!(day.list_readable().await?.is_superset(&before), "{point}: fewer profiles are readable");

        backup::run(words, &day.storage(), &day.backup()).await?;
        day.verify().await?;
        day.expect(&(&before | &list_backed_up())).await.with_context(|| point)?;
    }
    Ok(())
}

#[tokio::test]
async fn a_restore_over_a_changed_byte_survives_death_at_its_writes() -> anyhow::Result<()> {
    kill_repairs("restore anonymous", Damage::Changed("frames.parquet", 10)).await
}

#[tokio::test]
async fn the_repair_of_a_lost_file_survives_death_at_its_writes() -> anyhow::Result<()> {
    kill_repairs("blocks repair anonymous", Damage::Lost("samples.parquet")).await
}

/// A kill during a write leaves a temporary file that listings of the bucket do not show. It must not keep a delete from finishing.
#[tokio::test]
async fn a_delete_ends_after_a_kill_amid_a_write() -> anyhow::Result<()> {
    let mut server = Server::start(ServerOptions::new().flags(delete::FLAGS)).await?;
    push_cpu(&server.client(), "secret", "main;secret 1", now_ns()).await?;
    server.flush().await?;
    server.kill()?;
    let blocks = server.data_folder().join("tenants/anonymous/blocks");
    let live = std::fs::read_dir(&blocks)?.next().context("a block")??.path();
    // Simulate the leftovers of a flush, of a merge that had just started, and of a commit.
    let begun = blocks.join("01ARZ3NDEKTSV4RRFFQ69G5FAV");
    std::fs::create_dir(&begun)?;
    std::fs::create_dir(blocks.join("01ARZ3NDEKTSV4RRFFQ69G5FAW"))?;
    let commit = server.data_folder().join("tenants/anonymous/catalog/00000000000000000009.json#7");
    let unfinished = [live.join("samples.parquet#1"), begun.join("series.parquet#2"), commit];
    for file in &unfinished {
        std::fs::write(file, "half of it")?;
    }
    server.launch().await?;
    ensure!(unfinished.iter().all(|file| !file.exists()), "unfinished files are left");
    let client = server.client();
    let id = delete::delete(&client, r#"{service_name="secret"}"#).await?;
    let receipt = delete::wait_for_receipt(&client, &id).await?;
    ensure!(receipt["profiles"] == 1, "{receipt}");
    Ok(())
}
