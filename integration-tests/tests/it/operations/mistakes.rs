//! Tests promise P9 of `ARCHITECTURE.md` with real processes: an operator's mistake destroys no data. The tests simulate the passing of
//! days by shifting the wall clock.

use std::fs;
use std::path::PathBuf;

use anyhow::{Context as _, ensure};
use flamelake_integration_tests::answers::{TimeRange, query_cpu_tree, tree_total};
use flamelake_integration_tests::faults::list_files;
use flamelake_integration_tests::{Server, ServerOptions, now_ns, push_cpu, wait_until};
use flamelake_testkit::{seeded_rng, tools};
use rand::RngExt as _;

use crate::operations::admin::admin;
use crate::operations::delete::{delete, wait_for_receipt};

const DAY_S: i64 = 86_400;
const DAY_NS: i64 = DAY_S * 1_000_000_000;

fn options() -> ServerOptions {
    ServerOptions::new().high_rate_limits().flags([
        "validation.reject-older-than=0",
        "querier.max-query-lookback=0",
        "querier.max-query-length=0",
        "compactor.cleanup-interval=200ms",
        // Merges would change the number of blocks that the tests count.
        "compactor.compaction-interval=1h",
        "compactor.window-grace=1000d",
    ])
}

/// Controls the wall clock of the servers that are started with its `options`.
pub(crate) struct ShiftedClock {
    folder: tempfile::TempDir,
    library: String,
}

impl ShiftedClock {
    /// Creates a clock that is not shifted yet. If libfaketime is not installed, reports a skip and returns `None`.
    pub(crate) fn new(who: &str) -> anyhow::Result<Option<Self>> {
        let Some(library) = tools::find_libfaketime_or_skip_test(who) else { return Ok(None) };
        let clock = Self { folder: tempfile::tempdir()?, library };
        clock.shift(0)?;
        Ok(Some(clock))
    }

    /// Returns options for a server that reads its wall clock from this clock.
    pub(crate) fn options(&self) -> ServerOptions {
        options()
            .env("LD_PRELOAD", &self.library)
            .env("FAKETIME_TIMESTAMP_FILE", &self.folder.path().join("clock").display().to_string())
            .env("FAKETIME_CACHE_DURATION", "1")
            .env("FAKETIME_DONT_FAKE_MONOTONIC", "1")
            .env("NO_FAKE_STAT", "1")
    }

    /// Sets the clock to `days` days after the test's own time, or before it if `days` is negative.
    pub(crate) fn shift(&self, days: i64) -> anyhow::Result<()> {
        let new = self.folder.path().join("new");
        let file = self.folder.path().join("clock");
        fs::write(&new, format!("{:+}\n", days * DAY_S + tools::faked_clock_offset_seconds()))?;
        Ok(fs::rename(new, file)?)
    }
}

/// Waits until a complete cleanup round has run that started after this call.
async fn wait_for_cleanup(server: &Server) -> anyhow::Result<()> {
    let rounds = async || server.metric("flamelake_compactor_cleanups_total").await;
    let before = rounds().await?;
    wait_until("two cleanups", async || Ok(rounds().await? >= before + 2.0)).await
}

async fn total(server: &Server) -> anyhow::Result<i64> {
    let range = TimeRange { start_ms: (now_ns() - 400 * DAY_NS) / 1_000_000, end_ms: now_ns() / 1_000_000 };
    Ok(tree_total(&query_cpu_tree(&server.client(), "{}", range).await?))
}

/// Creates one block per age, each with a single profile that is that many days old.
async fn fill(server: &Server, ages: impl IntoIterator<Item = i64>) -> anyhow::Result<()> {
    for age in ages {
        push_cpu(&server.client(), "shop", "main;work 1", now_ns() - age * DAY_NS).await?;
        server.flush().await?;
    }
    Ok(())
}

fn tenant_folder(server: &Server, name: &str) -> PathBuf {
    server.data_folder().join("tenants/anonymous").join(name)
}

fn blocks(server: &Server) -> anyhow::Result<usize> {
    let folders = fs::read_dir(tenant_folder(server, "blocks"))?;
    Ok(folders.flatten().filter(|folder| folder.path().join("block.json").exists()).count())
}

/// Returns a stopped server that has run on five earlier days. On each day it flushed two profiles, merged their blocks and ran a cleanup.
async fn several_days_old(clock: &ShiftedClock, checkpoint_every: u32) -> anyhow::Result<Server> {
    let checkpoints = format!("catalog.checkpoint-every={checkpoint_every}");
    let merges = ["compactor.compaction-interval=200ms", "compactor.window-grace=30m", &checkpoints];
    // With a longer retention, days would be merged into a week, depending on the weekday.
    let mut server = Server::prepare(clock.options().flags(merges).flag("retention-period=20d"))?;
    for ago in (2..=6).rev() {
        clock.shift(-ago)?;
        server.launch().await?;
        let noon_ns = (now_ns() / DAY_NS - ago - 1) * DAY_NS + DAY_NS / 2;
        for second in 0..2 {
            push_cpu(&server.client(), "shop", "main;work 1", noon_ns + second * 1_000_000_000).await?;
            server.flush().await?;
        }
        wait_until("a merge", async || Ok(server.metric("flamelake_compactor_merges_total").await? > 0.0)).await?;
        wait_for_cleanup(&server).await?;
        server.stop().await?;
    }
    clock.shift(0)?;
    Ok(server)
}

#[tokio::test]
async fn whatever_is_lost_of_an_old_catalog_no_profile_is() -> anyhow::Result<()> {
    let Some(clock) = ShiftedClock::new("whatever_is_lost_of_an_old_catalog")? else { return Ok(()) };
    for loss in ["all", "the checkpoints and the commits before them", "an old commit is cut", "the end"] {
        let mut server = several_days_old(&clock, if loss.contains("checkpoints") { 4 } else { 64 }).await?;
        let objects = list_files(&tenant_folder(&server, "catalog"))?;
        let last = objects.last().and_then(|path| path.file_name()).context("an object")?;
        match loss {
            "all" => fs::remove_dir_all(tenant_folder(&server, "catalog"))?,
            "the end" => objects[4..].iter().try_for_each(fs::remove_file)?,
            "an old commit is cut" => fs::File::options().write(true).open(&objects[2])?.set_len(50)?,
            _ => objects.iter().filter(|path| path.file_name() <= Some(last)).try_for_each(fs::remove_file)?,
        }
        let (is_ok, text) = admin(&server, "catalog verify anonymous")?;
        ensure!(!is_ok && text.contains("damaged"), "{loss}: {text}");
        // Without a grace period, the sweeper immediately deletes whatever it considers garbage.
        server.set_flags(&["catalog.orphan-grace=0".to_owned()]);
        server.launch().await?;
        ensure!(total(&server).await? == 10, "{loss}: at the start");
        wait_for_cleanup(&server).await?;
        ensure!(total(&server).await? == 10, "{loss}: after a cleanup");
        ensure!(server.metric("flamelake_catalog_damaged_objects_total").await? > 0.0, "{loss}: no alert");
        let (is_ok, text) = admin(&server, "catalog verify anonymous")?;
        ensure!(is_ok && text.contains("5 live blocks, 0 missing, 0 without a commit, 0 kept"), "{loss}: {text}");
    }
    Ok(())
}

#[tokio::test]
async fn a_mistyped_retention_hides_and_alerts_and_is_undone() -> anyhow::Result<()> {
    let mut server = Server::start(options().flag("retention-period=180d")).await?;
    fill(&server, 1..=6).await?;
    server.set_flags(&["retention-period=6m".to_owned()]);
    server.restart().await?;
    wait_for_cleanup(&server).await?;
    ensure!(total(&server).await? == 0 && blocks(&server)? == 6);
    ensure!(server.metric("flamelake_compactor_sudden_expiry_tenants").await? == 1.0);
    ensure!(server.log().contains("`m` means minutes") && server.log().contains("percent=100"), "{}", server.log());
    server.set_flags(&[]);
    server.restart().await?;
    wait_for_cleanup(&server).await?;
    ensure!(total(&server).await? == 6 && server.metric("flamelake_compactor_expired_bytes").await? == 0.0);

    // This time the retention is shortened on purpose, so expired blocks must be destroyed.
    let flags = ["retention-period=84h", "compactor.retention-grace=1s", "catalog.delete-delay=1s"];
    server.set_flags(&flags.map(str::to_owned));
    server.restart().await?;
    let destroyed = async || server.metric("flamelake_catalog_destroyed_blocks_total").await;
    wait_until("three blocks are destroyed", async || Ok(destroyed().await? == 3.0)).await?;
    wait_for_cleanup(&server).await?;
    let lines =
        server.log().lines().filter(|line| line.contains("block destroyed") && line.contains("expired")).count();
    ensure!((lines, blocks(&server)?, total(&server).await?) == (3, 3, 3), "{}", server.log());
    Ok(())
}

#[tokio::test]
async fn jumps_of_the_clock_do_not_shorten_the_grace() -> anyhow::Result<()> {
    let Some(clock) = ShiftedClock::new("jumps_of_the_clock")? else { return Ok(()) };
    let mut server = Server::start(clock.options()).await?;
    fill(&server, 1..=5).await?;
    clock.shift(365)?;
    wait_until(
        "all has expired",
        async || Ok(server.metric("flamelake_compactor_sudden_expiry_tenants").await? == 1.0),
    )
    .await?;
    clock.shift(730)?;
    server.restart().await?;
    wait_for_cleanup(&server).await?;
    clock.shift(0)?;
    wait_until("the rows are back", async || Ok(total(&server).await? == 5)).await?;
    ensure!(blocks(&server)? == 5);
    Ok(())
}

#[tokio::test]
async fn an_empty_file_of_limits_keeps_the_last_good_one() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let file = folder.path().join("overrides.yaml");
    fs::write(&file, "overrides:\n  anonymous: {retention_period: 365d}\n")?;
    let flags = [&format!("runtime-config.file={}", file.display()), "compactor.retention-grace=0"];
    let server = Server::start(options().flags(flags)).await?;
    fill(&server, [5, 100, 300]).await?;
    fs::write(&file, "")?;
    let is_broken = async || Ok(server.metrics().await?.contains(r#"file_good{file="limits"} 0"#));
    wait_until("the file counts as broken", is_broken).await?;
    wait_for_cleanup(&server).await?;
    ensure!(total(&server).await? == 3);
    Ok(())
}

#[tokio::test]
async fn a_delete_survives_a_rebuild_and_empty_folders_do_not_hold_it_up() -> anyhow::Result<()> {
    let mut server = Server::start(options()).await?;
    for (service, stack) in [("other", "main 100"), ("secret", "main 5")] {
        push_cpu(&server.client(), service, stack, now_ns()).await?;
        server.flush().await?;
    }
    let id = delete(&server.client(), r#"{service_name="secret"}"#).await?;
    let status = async || server.client().get_text(&format!("/api/v1/delete/{id}")).await;
    wait_until("the delete is purging", async || Ok(status().await?.contains("purging"))).await?;
    // After a kill, the log still contains the deleted profile.
    server.kill()?;
    fs::remove_dir_all(tenant_folder(&server, "catalog"))?;
    let (is_done, text) = admin(&server, "catalog rebuild anonymous")?;
    ensure!(is_done && text.contains("1 blocks made live"), "{text}");
    server.set_flags(&["compactor.cleanup-interval=2s".to_owned()]);
    server.launch().await?;
    fs::create_dir(tenant_folder(&server, "blocks/01ARZ3NDEKTSV4RRFFQ69G5FAV"))?;
    ensure!(total(&server).await? == 100);
    wait_for_receipt(&server.client(), &id).await?;
    ensure!((total(&server).await?, blocks(&server)?) == (100, 1));
    Ok(())
}

#[tokio::test]
async fn a_full_disk_is_freed_by_a_delete_and_by_a_shorter_retention() -> anyhow::Result<()> {
    let mut rng = seeded_rng("a_full_disk_is_freed");
    let options = options().flag("catalog.delete-delay=1s");
    let Some(mut server) = Server::start_on_tmpfs(options, "12m").await? else { return Ok(()) };
    let mut fill_up = async |server: &Server, service: &str, blocks_max: usize| {
        for _ in 0..blocks_max {
            let folded: String = (0..2000).map(|_| format!("main;{:032x} 1\n", rng.random::<u128>())).collect();
            match push_cpu(&server.client(), service, &folded, now_ns() - 10 * DAY_NS).await {
                Ok(()) => server.flush().await?,
                Err(error) => return Ok(Some(error.to_string())),
            }
        }
        anyhow::Ok(None)
    };
    fill_up(&server, "unwanted", 10).await?;
    let refusal = fill_up(&server, "shop", 1000).await?.context("a refusal")?;
    ensure!(refusal.contains("free some space"), "{refusal}");
    wait_for_receipt(&server.client(), &delete(&server.client(), r#"{service_name="unwanted"}"#).await?).await?;
    // Retry the push, because a merge can occupy the freed space until its source blocks are deleted.
    wait_until("pushes work", async || Ok(push_cpu(&server.client(), "shop", "main 1", now_ns()).await.is_ok()))
        .await?;

    // Another program fills the reserve too, so that not even a commit fits on the disk.
    server.stop().await?;
    crate::durability::disk_full::fill_disk(&server, "ballast")?;
    server.set_flags(&["retention-period=2d".to_owned(), "catalog.delete-delay=2h".to_owned()]);
    server.launch().await?;
    wait_until("expired blocks are gone", async || Ok(blocks(&server)? == 1)).await?;
    wait_until("pushes work", async || Ok(push_cpu(&server.client(), "shop", "main 1", now_ns()).await.is_ok()))
        .await?;
    ensure!(total(&server).await? == 2);
    Ok(())
}
