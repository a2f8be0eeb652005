//! With `compactor.retention-size`, old profiles make room only for new profiles (docs/design/catalog.md#retention-by-size).

use anyhow::ensure;
use base64::Engine as _;
use flamelake_integration_tests::answers::{TimeRange, query_cpu_sum};
use flamelake_integration_tests::faults::list_files;
use flamelake_integration_tests::pushes::{push, random_stacks};
use flamelake_integration_tests::server::flamelake_command;
use flamelake_integration_tests::{Client, Server, ServerOptions, now_ns, push_cpu, push_request, wait_until};
use flamelake_testkit::ProfileBuilder;
use serde_json::{Value, json};

use crate::durability::disk_full::{fill_disk, fill_disk_except};
use crate::durability::retries_elsewhere::options_for_old_profiles;
use crate::operations::backup::{expect_refusal, folder, run};
use crate::operations::delete::delete;

const DAY_MS: i64 = 86_400_000;
const DAYS: i64 = 12;
/// A profile with so many stacks takes about 140 KiB, so the 12 days of two tenants nearly fill the 4.5 MiB that `SIZE` leaves them.
const STACKS: u64 = 1000;
const SIZE: &str = "compactor.retention-size=6912KiB";
/// This leaves 2.4 MiB for the history, which holds about 16 profiles.
const SMALL_SIZE: &str = "compactor.retention-size=4MiB";
const NO_GRACE: &str = "compactor.retention-grace=0s";
const HELD_BACK: &str = "flamelake_compactor_sudden_expiry_tenants";
const EVICTED: &str = "flamelake_compactor_blocks_evicted_total";
const EVICTED_FOR_DISK: &str = "flamelake_compactor_blocks_evicted_for_disk_total";

fn options() -> ServerOptions {
    // Without merges, each block holds one day.
    let flags = ["findings.enabled=false", "compactor.cleanup-interval=200ms", "compactor.compaction-interval=1h"];
    // Each start runs one round of merges. Below format 4, a restart waits for `catalog.upgrade-delay` again, and joins no days to weeks.
    options_for_old_profiles().multitenant().flags(flags).flag("catalog.format-max=3")
}

fn days_ago_ns(days: i64) -> i64 {
    now_ns() - days * DAY_MS * 1_000_000
}

/// Pushes a profile that no other one shares stacks with, and flushes it.
async fn push_day(server: &Server, tenant: &str, days_ago: i64) -> anyhow::Result<()> {
    let stacks = random_stacks(now_ns().unsigned_abs(), STACKS);
    push_cpu(&server.tenant(tenant), "shop", &stacks, days_ago_ns(days_ago)).await?;
    server.flush().await
}

/// Starts a server with `flags`, on which the tenants `acme` and `globex` each have one profile for each of `DAYS` days.
async fn start_with_history(flags: &[&str]) -> anyhow::Result<Server> {
    let mut server = Server::prepare(options())?;
    server.set_flags(&flags.iter().map(|flag| (*flag).to_owned()).collect::<Vec<_>>());
    server.launch().await?;
    push_history(&server).await?;
    Ok(server)
}

async fn push_history(server: &Server) -> anyhow::Result<()> {
    for days_ago in (1..=DAYS).rev() {
        push_cpu(&server.tenant("acme"), "old-job", "main;work 1", days_ago_ns(days_ago)).await?;
        push_day(server, "acme", days_ago).await?;
        push_day(server, "globex", days_ago).await?;
    }
    Ok(())
}

pub(crate) async fn restart_with(server: &mut Server, flags: &[&str]) -> anyhow::Result<()> {
    server.set_flags(&flags.iter().map(|flag| (*flag).to_owned()).collect::<Vec<_>>());
    server.restart().await
}

async fn count_profiles(client: &Client) -> anyhow::Result<i64> {
    let now_ms = now_ns() / 1_000_000;
    let range = TimeRange { start_ms: now_ms - 29 * DAY_MS, end_ms: now_ms + 1 };
    Ok((query_cpu_sum(client, r#"{service_name="shop"}"#, range).await? / STACKS as f64) as i64)
}

/// Waits until a whole round of cleanup has seen the current state.
pub(crate) async fn wait_for_cleanup(client: &Client) -> anyhow::Result<()> {
    let read_last_round = async || {
        let metrics = client.get_text("/metrics").await?;
        let name = r#"flamelake_compactor_last_round_timestamp_seconds{work="cleanup"}"#;
        anyhow::Ok(metrics.lines().find(|line| line.starts_with(name)).map(str::to_owned))
    };
    // The first round to end may have begun before this call.
    for _ in 0..2 {
        let before = read_last_round().await?;
        wait_until("a round of cleanup", async || Ok(read_last_round().await? != before)).await?;
    }
    Ok(())
}

/// Counts the profiles of both tenants, after a whole round of cleanup has seen the current state.
async fn count_after_cleanup(server: &Server) -> anyhow::Result<i64> {
    wait_for_cleanup(&server.client()).await?;
    Ok(count_profiles(&server.tenant("acme")).await? + count_profiles(&server.tenant("globex")).await?)
}

/// Uploads an ad hoc profile of about 250 bytes for each stack. Returns the status and the answer.
pub(crate) async fn upload(client: &Client, stacks: u64) -> anyhow::Result<(u16, Value)> {
    let profile = base64::engine::general_purpose::STANDARD.encode(random_stacks(0, stacks));
    client.json("adhocprofiles.v1.AdHocProfileService/Upload", &json!({"name": "a.folded", "profile": profile})).await
}

/// Sends `bytes` as a binary with debug information, without finishing the upload. Returns the status and the answer.
pub(crate) async fn upload_binary(client: &Client, bytes: usize) -> anyhow::Result<(u16, String)> {
    let service = "debuginfo.v1alpha1.DebuginfoService";
    let (_, answer) =
        client.json(&format!("{service}/ShouldInitiateUpload"), &json!({"file": {"gnuBuildId": "ab12"}})).await?;
    ensure!(answer["shouldInitiateUpload"] == true, "{answer}");
    let (status, _, body) = client.post(&format!("/{service}/Upload/ab12"), &[], vec![0; bytes]).await?;
    Ok((status, String::from_utf8(body)?))
}

#[tokio::test]
async fn a_delete_an_upload_and_a_restore_cost_nobody_a_profile() -> anyhow::Result<()> {
    let server = start_with_history(&[SIZE]).await?;
    let acme = server.tenant("acme");
    let id = delete(&acme, r#"{service_name="old-job"}"#).await?;
    let path = format!("/api/v1/delete/{id}");
    wait_until("the rewrite", async || Ok(acme.get_text(&path).await?.contains("rewritten_at_ms"))).await?;
    ensure!(count_after_cleanup(&server).await? == 2 * DAYS, "the delete has destroyed history");

    for _ in 0..2 {
        let (status, answer) = upload_binary(&acme, 3 << 20).await?;
        ensure!(status == 413 && answer.contains("needs 3.0 MiB") && answer.contains("retention-size"), "{answer}");
    }
    let (status, answer) = upload(&acme, 10_000).await?;
    ensure!(status == 429 && answer.to_string().contains("retention-size"), "{status}: {answer}");
    ensure!(upload(&acme, 10).await?.0 == 200, "a small upload fits into the free room");

    let to = tempfile::tempdir()?;
    let storage = [folder(&server.data_folder()), vec![SIZE.to_owned()]].concat();
    run("backup", &storage, &folder(to.path())).await?;
    expect_refusal("restore acme --as acme-old", &storage, &folder(to.path()), "retention-size").await?;
    ensure!(!server.data_folder().join("tenants/acme-old").exists(), "the refused restore has written something");
    run("restore globex", &storage, &folder(to.path())).await?;
    ensure!(count_after_cleanup(&server).await? == 2 * DAYS, "history was destroyed");

    // A restore that is not told the size fills the server, which then holds the excess back.
    run("restore acme --as acme-old", &folder(&server.data_folder()), &folder(to.path())).await?;
    wait_until("the alert", async || Ok(server.metric(HELD_BACK).await? > 0.0)).await?;
    ensure!(count_after_cleanup(&server).await? == 2 * DAYS, "the restore has destroyed history");
    Ok(())
}

#[tokio::test]
async fn a_night_with_a_mistyped_size_costs_nothing() -> anyhow::Result<()> {
    // The typo replaces a larger size, or is the first size.
    for usual in [&["compactor.retention-size=4GiB"][..], &[]] {
        let mut server = start_with_history(usual).await?;
        restart_with(&mut server, &[SMALL_SIZE]).await?;
        wait_until("the alert", async || Ok(server.metric(HELD_BACK).await? > 0.0)).await?;
        ensure!(server.log().contains("more is stored than compactor.retention-size allows"), "no warning");
        for _ in 0..4 {
            push_day(&server, "globex", 0).await?;
        }
        ensure!(upload(&server.tenant("acme"), 1000).await?.0 == 200, "the earlier size has room for an upload");
        server.kill_and_restart().await?;
        ensure!(count_after_cleanup(&server).await? == 2 * DAYS + 4, "history was destroyed");

        restart_with(&mut server, usual).await?;
        ensure!(count_after_cleanup(&server).await? == 2 * DAYS + 4, "history was destroyed");
        ensure!(server.metric(HELD_BACK).await? == 0.0, "the alert stays");
    }
    Ok(())
}

#[tokio::test]
async fn a_smaller_size_applies_after_its_grace_period_while_pushes_go_on() -> anyhow::Result<()> {
    let mut server = start_with_history(&[SIZE]).await?;
    restart_with(&mut server, &[SMALL_SIZE]).await?;
    // Meanwhile, the earlier size is reached. Each new profile then displaces one old profile.
    for _ in 0..8 {
        push_day(&server, "globex", 0).await?;
    }
    let count = count_after_cleanup(&server).await?;
    ensure!((2 * DAYS..2 * DAYS + 8).contains(&count), "{count} profiles are stored");
    ensure!(server.metric(HELD_BACK).await? > 0.0, "no alert");

    restart_with(&mut server, &[SMALL_SIZE, "compactor.retention-grace=5s"]).await?;
    for _ in 0..4 {
        push_day(&server, "globex", 0).await?;
    }
    wait_until("the end of the grace period", async || Ok(server.log().contains("applies from now on"))).await?;
    let count = count_after_cleanup(&server).await?;
    ensure!((DAYS / 2..3 * DAYS / 2).contains(&count), "{count} profiles are left in 2.4 MiB");
    ensure!(server.metric(HELD_BACK).await? == 0.0, "the alert stays");

    // The size stays in force with the usual grace period, and merges find room.
    let merging = [SMALL_SIZE, "compactor.compaction-interval=200ms", "compactor.blocks-per-merge-max=2"];
    restart_with(&mut server, &merging).await?;
    // Older blocks could be displaced before they are merged.
    let time_ns = now_ns();
    for stack in ["main;work 1", "main;rest 1"] {
        push_cpu(&server.tenant("small"), "shop", stack, time_ns).await?;
        server.flush().await?;
    }
    wait_until("a merge", async || Ok(server.metric("flamelake_compactor_merges_total").await? > 0.0)).await?;
    ensure!(upload(&server.tenant("acme"), 10_000).await?.0 == 429, "the earlier size is back");
    Ok(())
}

#[tokio::test]
async fn a_confirmed_size_applies_at_once() -> anyhow::Result<()> {
    let mut server = start_with_history(&[]).await?;
    restart_with(&mut server, &[SMALL_SIZE, NO_GRACE]).await?;
    let count = count_after_cleanup(&server).await?;
    ensure!((DAYS..3 * DAYS / 2).contains(&count), "{count} profiles are left in 2.4 MiB");
    ensure!(server.metric(HELD_BACK).await? == 0.0, "the alert fires");
    let logged = server.log().matches("compactor.retention-size is reached: the oldest block was destroyed").count();
    ensure!(logged as i64 == 2 * DAYS - count && server.metric(EVICTED).await? == logged as f64, "{logged} lines");
    Ok(())
}

#[tokio::test]
async fn a_mistyped_retention_keeps_its_grace_period_on_a_full_server() -> anyhow::Result<()> {
    let mut server = start_with_history(&[SIZE]).await?;
    restart_with(&mut server, &[SIZE, "retention-period=3d"]).await?;
    // The blocks of `veteran` do not expire, but they are the oldest.
    let url = format!("--url={}", server.url());
    let set =
        flamelake_command()?.args(["admin", "tenants", "create", "veteran", "retention_period=30d", &url]).output()?;
    ensure!(set.status.success(), "{set:?}");
    for _ in 0..10 {
        push_day(&server, "veteran", 20).await?;
    }
    wait_for_cleanup(&server.client()).await?;
    ensure!(server.metric(HELD_BACK).await? > 0.0 && server.metric(EVICTED).await? > 0.0, "the server is not full");

    restart_with(&mut server, &[SIZE]).await?;
    ensure!(count_after_cleanup(&server).await? == 2 * DAYS, "expired blocks were displaced before older ones");
    Ok(())
}

/// Pushes three profiles for each of 18 days. Sums leave out their label `request`, which takes nearly all the space.
async fn push_days_with_requests(server: &Server) -> anyhow::Result<()> {
    for days_ago in (1..=18).rev() {
        for (number, stack) in random_stacks(days_ago as u64, 3).lines().enumerate() {
            let mut profile = ProfileBuilder::cpu().time_ns(days_ago_ns(days_ago) + number as i64);
            for request in random_stacks(days_ago as u64 * 3 + number as u64, STACKS).lines() {
                profile =
                    profile.add_sample_with_labels(&stack[..8], &[1], |labels| _ = labels.label("request", request));
            }
            let labels = [("__name__", "process_cpu"), ("service_name", "shop")];
            let request = push_request(&labels, vec![(profile.gzip(), "")]);
            push(&server.tenant("acme"), &request).await??;
        }
        server.flush().await?;
    }
    Ok(())
}

fn options_with_sums() -> ServerOptions {
    options().flags(["retention-period=20d", "hourly-retention-period=400d", "log.bytes-max=1MiB"])
}

#[tokio::test]
async fn a_tenant_with_hourly_sums_keeps_its_history_as_sums() -> anyhow::Result<()> {
    let server = Server::start(options_with_sums().flags([SIZE, "catalog.upgrade-delay=0s"])).await?;
    push_days_with_requests(&server).await?;
    wait_until("the first sums", async || Ok(server.metric(EVICTED).await? > 0.0)).await?;
    ensure!(count_after_cleanup(&server).await? == 3 * 18, "old days were destroyed");
    Ok(())
}

#[tokio::test]
async fn blocks_wait_until_they_can_become_sums() -> anyhow::Result<()> {
    let mut server = Server::start(options_with_sums()).await?;
    push_days_with_requests(&server).await?;
    // No sums were written yet, so their format waits for an hour after each start.
    restart_with(&mut server, &[SIZE, NO_GRACE]).await?;
    ensure!(count_after_cleanup(&server).await? == 3 * 18, "old days were destroyed");
    ensure!(server.log().contains("stay until they can become hourly sums") && server.metric(EVICTED).await? == 0.0);

    // The confirmation outlasts a restart.
    restart_with(&mut server, &[SIZE, "catalog.upgrade-delay=0s"]).await?;
    wait_until("the first sums", async || Ok(server.metric(EVICTED).await? > 0.0)).await?;
    ensure!(count_after_cleanup(&server).await? == 3 * 18, "old days were destroyed");
    ensure!(server.metric(HELD_BACK).await? == 0.0, "the size waits again");
    Ok(())
}

/// Starts a server whose size is far above its history, on a disk of 16 MiB with a reserve of 256 KiB.
async fn start_on_small_disk() -> anyhow::Result<Option<Server>> {
    start_on_disk("16m", "256KiB").await
}

async fn start_on_disk(size: &str, reserve: &str) -> anyhow::Result<Option<Server>> {
    let reserve = format!("storage.filesystem.reserve-bytes={reserve}");
    let flags = ["compactor.retention-size=12MiB", &reserve, "log.bytes-max=1MiB"];
    let Some(server) = Server::start_on_tmpfs(options().flags(flags), size).await? else { return Ok(None) };
    push_history(&server).await?;
    wait_for_cleanup(&server.client()).await?;
    Ok(Some(server))
}

#[tokio::test]
async fn on_a_disk_that_other_files_fill_new_profiles_displace_old_ones() -> anyhow::Result<()> {
    // A flush leaves half of the reserve free. The other half must hold a push and its block, or the flush waits until more pushes arrive.
    let Some(server) = start_on_disk("32m", "1MiB").await? else { return Ok(()) };
    fill_disk_except(&server, "other", 970 << 10)?;
    ensure!(count_after_cleanup(&server).await? == 2 * DAYS, "history was destroyed without a push");

    for _ in 0..2 * DAYS {
        let stacks = random_stacks(now_ns().unsigned_abs(), STACKS);
        let is_stored = async || Ok(push_cpu(&server.tenant("globex"), "shop", &stacks, now_ns()).await.is_ok());
        wait_until("room for the push", is_stored).await?;
        wait_until("room for its block", async || Ok(server.flush().await.is_ok())).await?;
    }
    let count = count_after_cleanup(&server).await?;
    // The advance and the commits of the new blocks have taken a few more.
    ensure!((4 * DAYS / 3..=2 * DAYS + 1).contains(&count), "{count} profiles are stored");
    ensure!(count_profiles(&server.tenant("acme")).await? == 0, "the oldest profiles have stayed");
    ensure!(server.metric(EVICTED_FOR_DISK).await? == server.metric(EVICTED).await?, "the alert names another cause");
    Ok(())
}

#[tokio::test]
async fn a_program_that_takes_each_free_byte_does_not_get_the_history() -> anyhow::Result<()> {
    let Some(mut server) = start_on_small_disk().await? else { return Ok(()) };
    let mut accepted = 0;
    for round in 0..6 {
        fill_disk(&server, &format!("other-{round}"))?;
        if round % 3 == 2 {
            server.kill_and_restart().await?;
        }
        let stacks = random_stacks(round, STACKS);
        accepted += i64::from(push_cpu(&server.tenant("globex"), "shop", &stacks, now_ns()).await.is_ok());
        wait_for_cleanup(&server.client()).await?;
    }
    let lost = 2 * DAYS + accepted - count_after_cleanup(&server).await?;
    ensure!((1..=accepted + 2 * DAYS / 10 + 1).contains(&lost), "{accepted} new profiles have displaced {lost}");
    Ok(())
}

#[tokio::test]
async fn a_mistyped_reserve_costs_no_more_than_was_pushed() -> anyhow::Result<()> {
    // With the typo, the reserve is 819 KiB. Pushes are then accepted in a shortage, or refused.
    for free_kib in [1000, 700] {
        let Some(mut server) = start_on_small_disk().await? else { return Ok(()) };
        restart_with(&mut server, &["storage.filesystem.reserve-bytes=256MiB"]).await?;
        fill_disk_except(&server, "other", free_kib << 10)?;
        for _ in 0..3 {
            let pushed = push_cpu(&server.tenant("globex"), "tiny", "main;work 1", now_ns()).await;
            ensure!(pushed.is_ok() || free_kib < 819, "{pushed:?}");
            wait_for_cleanup(&server.client()).await?;
        }
        restart_with(&mut server, &[]).await?;
        let count = count_after_cleanup(&server).await?;
        ensure!(count >= 2 * DAYS - 1, "{count} profiles are left with {free_kib} KiB free");
    }
    Ok(())
}

#[tokio::test]
async fn a_share_of_the_disk_grows_with_the_disk() -> anyhow::Result<()> {
    let options = options().flags(["compactor.retention-size=50%", "log.bytes-max=1MiB"]);
    let Some(server) = Server::start_on_tmpfs(options, "10m").await? else { return Ok(()) };
    push_history(&server).await?;
    let before = count_after_cleanup(&server).await?;
    ensure!(before < 2 * DAYS, "the server is not full");

    let mut mount = std::process::Command::new("mount");
    ensure!(mount.args(["-o", "remount,size=40m"]).arg(server.data_folder()).status()?.success());
    for _ in 0..DAYS {
        push_day(&server, "globex", 0).await?;
    }
    ensure!(count_after_cleanup(&server).await? == before + DAYS, "new profiles still displace old ones");
    Ok(())
}

#[tokio::test]
async fn a_tenants_quota_counts_its_uploads() -> anyhow::Result<()> {
    let server = Server::start(options().flag("distributor.max-stored-bytes=1MiB")).await?;
    let acme = server.tenant("acme");
    let (status, answer) = upload_binary(&acme, 2 << 20).await?;
    ensure!(status == 413 && answer.contains("max_stored_bytes"), "{status}: {answer}");
    ensure!(list_files(&server.data_folder().join("tenants/acme/debuginfo")).unwrap_or_default().is_empty());
    ensure!(upload_binary(&acme, 1000 << 10).await?.0 == 200);
    let (status, answer) = upload(&acme, 1000).await?;
    ensure!(status == 429 && answer.to_string().contains("max_stored_bytes"), "{status}: {answer}");

    // This block alone is far below the limit.
    push_day(&server, "acme", 1).await?;
    let is_refused = async || {
        let pushed = push_cpu(&acme, "shop", "main;work 1", now_ns()).await;
        Ok(pushed.is_err_and(|error| error.to_string().contains("max_stored_bytes")))
    };
    wait_until("the refusal of pushes", is_refused).await
}

#[test]
fn a_size_is_a_number_of_bytes_or_a_share_of_the_disk() -> anyhow::Result<()> {
    for (size, is_valid) in
        [("80%", true), ("80 %", true), ("40GiB", true), ("0.8", false), ("80", false), ("0%", false), ("120%", false)]
    {
        let flag = format!("--compactor.retention-size={size}");
        let output = flamelake_command()?.args(["--config.check", &flag]).output()?;
        ensure!(output.status.success() == is_valid, "{size}: {output:?}");
    }
    Ok(())
}
