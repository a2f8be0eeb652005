//! When the disk is full, pushes are rejected with advice on what to do, queries still work, and no acknowledged profile is lost. Once
//! space is free again, the server recovers by itself. If `compactor.retention-size` is set, the server also frees the space itself.

use std::fs::{self, File};
use std::io::Write as _;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{bail, ensure};
use flamelake_integration_tests::answers::{TimeRange, query_cpu_sum};
use flamelake_integration_tests::faults::list_files;
use flamelake_integration_tests::ledger::BackgroundPushers;
use flamelake_integration_tests::pushes::{push, random_stacks};
use flamelake_integration_tests::{Server, ServerOptions, cpu_profile, now_ns, push_cpu, push_request, wait_until};

/// Far more small pushes than fit into the space that the log has preallocated.
const FILLERS_MAX: usize = 100_000;
/// An upper bound on the number of zero bytes at the end of a log record.
const RECORD_END_BYTES: u64 = 16;

/// Fills all remaining space with a file in the data folder, and returns its path.
pub(crate) fn fill_disk(server: &Server, name: &str) -> anyhow::Result<PathBuf> {
    let path = server.data_folder().join(name);
    let mut file = File::create(&path)?;
    for size in [1 << 20, 4096, 1] {
        let piece = vec![1_u8; size];
        while file.write_all(&piece).is_ok() {}
    }
    Ok(path)
}

/// Like [`fill_disk`], but leaves `free_bytes` free.
pub(crate) fn fill_disk_except(server: &Server, name: &str, free_bytes: u64) -> anyhow::Result<PathBuf> {
    let path = fill_disk(server, name)?;
    let file = File::options().write(true).open(&path)?;
    file.set_len(file.metadata()?.len() - free_bytes)?;
    Ok(path)
}

/// Pushes until a push is rejected with an error that says to free space.
async fn push_until_rejected(server: &Server) -> anyhow::Result<()> {
    let labels = [("__name__", "process_cpu"), ("service_name", "filler")];
    let mut last = String::new();
    // Limit the number of pushes rather than the time, so that a busy machine does not fail the test.
    for _ in 0..FILLERS_MAX {
        // The ledger checks only the stacks below `main`, so it ignores these filler profiles.
        let request = push_request(&labels, vec![(cpu_profile("filler 1", now_ns() - 3_000_000_000_000), "")]);
        if let Err(error) = push(&server.client(), &request).await? {
            if error.code == "resource_exhausted"
                && ["free some space", "compactor.retention-size"].iter().all(|it| error.message.contains(it))
            {
                return Ok(());
            }
            last = error.to_string();
        }
    }
    bail!("no push was refused for want of space: {last:?}")
}

async fn wait_for_pushes(pushers: &BackgroundPushers) -> anyhow::Result<()> {
    let before = pushers.ledger().acknowledged_count();
    wait_until("pushes go on", async || Ok(pushers.ledger().acknowledged_count() >= before + 20)).await
}

/// Fills the server's disk and checks that the server recovers. `server` is `None` if its file system could not be mounted, which has
/// already been reported as a skip.
async fn run(server: Option<Server>) -> anyhow::Result<()> {
    let Some(mut server) = server else { return Ok(()) };
    let pushers = BackgroundPushers::start(&server, 3);
    wait_for_pushes(&pushers).await?;
    server.flush().await?;

    let ballast = fill_disk(&server, "ballast")?;
    push_until_rejected(&server).await?;
    pushers.ledger().verify(&server.client()).await?;
    let status = server.client().post_status("/ingester/flush").await?;
    ensure!(status >= 400, "a flush to a full disk answers {status}");
    ensure!(server.metric("flamelake_ingester_flush_failures_total").await? > 0.0, "not counted");
    let failing_tenants = async || server.metric("flamelake_ingester_flush_failing_tenants").await;
    wait_until("a failing tenant", async || Ok(failing_tenants().await? > 0.0)).await?;
    tokio::time::sleep(Duration::from_secs(2)).await;
    ensure!(server.client().get_status("/ready").await? == 200, "not ready");
    pushers.ledger().verify(&server.client()).await?;
    fs::remove_file(&ballast)?;
    wait_for_pushes(&pushers).await?;
    server.flush().await?;
    wait_until("no failing tenant", async || Ok(failing_tenants().await? == 0.0)).await?;
    pushers.ledger().verify(&server.client()).await?;

    let ballast = fill_disk(&server, "ballast")?;
    push_until_rejected(&server).await?;
    server.kill()?;
    // Also take away the space that the log has preallocated, so that not even an end marker fits. Keep a few bytes, because a record may
    // itself end in zeros.
    for log in list_files(&server.data_folder())?.iter().filter(|path| path.extension().is_some_and(|e| e == "log")) {
        let used = fs::read(log)?.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
        let kept = fs::metadata(log)?.len().min(used as u64 + RECORD_END_BYTES);
        File::options().write(true).open(log)?.set_len(kept)?;
    }
    let more = fill_disk(&server, "more")?;
    server.launch().await?;
    ensure!(server.log().contains("no log can be opened"), "there was room for a log");
    pushers.ledger().verify(&server.client()).await?;
    push_until_rejected(&server).await?;
    fs::remove_file(&ballast)?;
    fs::remove_file(&more)?;
    wait_for_pushes(&pushers).await?;
    server.flush().await?;
    let ledger = pushers.stop().await?;
    ledger.verify_with_time_series(&server.client()).await?;
    server.restart().await?;
    ledger.verify_with_time_series(&server.client()).await?;
    let left: Vec<PathBuf> =
        list_files(&server.data_folder())?.into_iter().filter(|path| path.to_string_lossy().contains('#')).collect();
    ensure!(left.is_empty(), "unfinished files are left: {left:?}");
    let mut logged_errors = server.logged_errors();
    logged_errors.retain(|line| !line.contains("no log can be opened"));
    ensure!(logged_errors.is_empty(), "{logged_errors:#?}");
    Ok(())
}

fn options() -> ServerOptions {
    // Turn off the disk reserve, so that writes to the write-ahead log hit the full disk. `mistakes.rs` tests the reserve.
    let flags = ["ingester.flush-interval=2s", "ingester.retain-after-commit=1s", "storage.filesystem.reserve-bytes=0"];
    ServerOptions::new().high_rate_limits().flags(flags)
}

#[tokio::test]
async fn a_full_tmpfs() -> anyhow::Result<()> {
    run(Server::start_on_tmpfs(options(), "32m").await?).await
}

/// Unlike on tmpfs, directories also need space on ext4.
#[tokio::test]
async fn a_full_ext4() -> anyhow::Result<()> {
    run(Server::start_on_ext4(options(), "48M").await?).await
}

#[tokio::test]
async fn with_a_retention_by_size_pushes_go_on_and_the_newest_stay() -> anyhow::Result<()> {
    const STACKS: u64 = 1000;
    const FREE_BYTES: f64 = 1.8e6;
    const PUSHES: u64 = 10 * (8 << 20) / (120 * STACKS);
    // The test makes the commits of a week within a minute, so they must also expire sooner.
    let quick = ["catalog.delete-delay=3s", "compactor.cleanup-interval=2s"];
    let options = ServerOptions::new().high_rate_limits().flag("compactor.retention-size=6MiB").flags(quick);
    let Some(mut server) = Server::start_on_tmpfs(options, "8m").await? else { return Ok(()) };
    let client = server.client();
    let mut times_ns = Vec::new();
    let mut delayed_pushes = 0;
    let start_ns = now_ns() - 1_000_000_000 * PUSHES as i64;
    for number in 0..PUSHES {
        let time_ns = start_ns + 1_000_000_000 * number as i64;
        let stacks = random_stacks(number, STACKS);
        // On a busy machine, the client would be faster than the removal of old blocks. A server within its size leaves more than this free.
        // The metric counts the disk twice, for the blocks and for the log.
        let is_within_size = async || Ok(server.metric("flamelake_disk_available_bytes").await? / 2.0 >= FREE_BYTES);
        wait_until("the removal of old blocks", is_within_size).await?;
        // The write-ahead log is so small here that a fast client can fill it during one flush.
        let mut found_disk_full = false;
        let is_stored = async || match push_cpu(&client, "shop", &stacks, time_ns).await {
            Err(error) if error.to_string().contains("log.bytes-max") => Ok(false),
            Err(error) if error.to_string().contains("storage.filesystem.reserve-bytes") => {
                found_disk_full = true;
                Ok(false)
            }
            other => other.map(|()| true),
        };
        wait_until("room for the push", is_stored).await?;
        delayed_pushes += u64::from(found_disk_full);
        times_ns.push(time_ns);
        if number % 100 == 50 {
            // These need room for a while. The large upload never finds it.
            let stacks = "main;short_job 1";
            wait_until("room for the job", async || Ok(push_cpu(&client, "job", stacks, time_ns).await.is_ok()))
                .await?;
            crate::operations::delete::delete(&client, r#"{service_name="job"}"#).await?;
            crate::operations::size_limit::upload(&client, 10).await?;
            ensure!(
                crate::operations::size_limit::upload(&client, 10_000).await?.0 == 429,
                "a large upload was accepted"
            );
        }
    }
    ensure!(delayed_pushes <= PUSHES / 20, "{delayed_pushes} of {PUSHES} pushes found the disk full");
    ensure!(server.metric("flamelake_compactor_blocks_evicted_total").await? > 0.0, "not counted");
    ensure!(server.logged_errors().is_empty(), "{:#?}", server.logged_errors());
    server.restart().await?;
    let client = server.client();
    let sum_of = async |range| query_cpu_sum(&client, r#"{service_name="shop"}"#, range).await;
    let kept = (sum_of(TimeRange::around_now()).await? / STACKS as f64) as usize;
    // The tenant's 3.6 MiB hold about 25 profiles. The catalog's newest commits take a part of that, and one flush can displace a quarter.
    ensure!(
        (times_ns.len() / 80..times_ns.len() / 10).contains(&kept),
        "{kept} of {} profiles are kept",
        times_ns.len()
    );
    let last_gone_ms = times_ns[times_ns.len() - kept - 1] / 1_000_000;
    let older = sum_of(TimeRange { end_ms: last_gone_ms + 1, ..TimeRange::around_now() }).await?;
    ensure!(older == 0.0, "older profiles are kept instead of the newest");
    Ok(())
}

#[tokio::test]
async fn a_flush_leaves_room_for_the_hourly_sums_that_free_the_disk() -> anyhow::Result<()> {
    const DAY_NS: i64 = 86_400_000_000_000;
    let flags = [
        "validation.reject-older-than=0",
        "findings.enabled=false",
        "hourly-retention-period=400d",
        "catalog.upgrade-delay=0s",
        "compactor.compaction-interval=1h",
        "compactor.cleanup-interval=200ms",
    ];
    // The reserve is 400 KiB.
    let options = ServerOptions::new().high_rate_limits().flags(flags);
    let Some(mut server) = Server::start_on_tmpfs(options, "8000k").await? else { return Ok(()) };
    push_cpu(&server.client(), "old", "main;work 1", now_ns() - 10 * DAY_NS).await?;
    server.flush().await?;
    let block_bytes = async |server: &Server, seed| {
        let measure = || {
            let files = list_files(&server.data_folder().join("tenants/anonymous/blocks"))?;
            files.iter().map(|file| Ok(file.metadata()?.len().next_multiple_of(4096))).sum::<anyhow::Result<u64>>()
        };
        let before = measure()?;
        push_cpu(&server.client(), "shop", &random_stacks(seed, 1000), now_ns()).await?;
        server.flush().await?;
        anyhow::Ok(measure()? - before)
    };
    let bytes = block_bytes(&server, 1).await?;

    // The next block would fit, and leave two pages.
    push_cpu(&server.client(), "shop", &random_stacks(2, 1000), now_ns()).await?;
    fill_disk_except(&server, "ballast", bytes + 8192)?;
    ensure!(server.flush().await.is_err(), "the block has taken the rest of the reserve");
    server.kill()?;
    server.set_flags(&["retention-period=2d".to_owned()]);
    server.launch().await?;
    let has_sums = || {
        let files = list_files(&server.data_folder().join("tenants/anonymous/catalog")).unwrap_or_default();
        files.iter().any(|file| fs::read_to_string(file).is_ok_and(|commit| commit.contains("is_hourly")))
    };
    wait_until("the commit of the hourly sums", async || Ok(has_sums())).await?;
    ensure!(query_cpu_sum(&server.client(), r#"{service_name="shop"}"#, TimeRange::around_now()).await? == 2000.0);
    Ok(())
}
