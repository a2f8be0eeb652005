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

use crate::backup::{expect_refusal, folder, run};
use crate::delete::delete;
use crate::repetitions::options_for_old_profiles;

const DAY_MS: i64 = 86_400_000;
const DAYS: i64 = 12;
/// A profile with so many stacks takes about 140 KiB, so the 12 days of two tenants nearly fill the 4.5 MiB that `SIZE` leaves them.
const STACKS: u64 = 1000;
const SIZE: &str = "compactor.retention-size=6912KiB";
const HELD_BACK: &str = "flamelake_compactor_sudden_expiry_tenants";

fn options() -> ServerOptions {
    // Without merges, each block holds one day.
    let flags = ["findings.enabled=false", "compactor.cleanup-interval=200ms", "compactor.compaction-interval=1h"];
    options_for_old_profiles().multitenant().flags(flags)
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

/// Starts a server with `flag`, on which the tenants `acme` and `globex` each have one profile for each of `days` days.
async fn start_with_history(days: i64, flag: &str) -> anyhow::Result<Server> {
    let mut server = Server::start(options()).await?;
    for days_ago in (1..=days).rev() {
        push_cpu(&server.tenant("acme"), "old-job", "main;work 1", days_ago_ns(days_ago)).await?;
        push_day(&server, "acme", days_ago).await?;
        push_day(&server, "globex", days_ago).await?;
    }
    restart_with(&mut server, &[flag]).await?;
    Ok(server)
}

async fn restart_with(server: &mut Server, flags: &[&str]) -> anyhow::Result<()> {
    server.set_flags(&Vec::from_iter(flags.iter().map(|flag| (*flag).to_owned())));
    server.restart().await
}

async fn count_profiles(client: &Client) -> anyhow::Result<i64> {
    let now_ms = now_ns() / 1_000_000;
    let range = TimeRange { start_ms: now_ms - 29 * DAY_MS, end_ms: now_ms + 1 };
    Ok((query_cpu_sum(client, r#"{service_name="shop"}"#, range).await? / STACKS as f64) as i64)
}

/// Counts the profiles of both tenants, after a whole round of cleanup has seen the current state.
async fn count_after_cleanup(server: &Server) -> anyhow::Result<i64> {
    let cleanups = async || server.metric("flamelake_compactor_cleanups_total").await;
    let before = cleanups().await?;
    wait_until("two more rounds of cleanup", async || Ok(cleanups().await? > before + 4.0)).await?;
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
    let server = start_with_history(DAYS, SIZE).await?;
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
async fn a_lowered_size_is_held_back_until_it_is_confirmed() -> anyhow::Result<()> {
    let typo = "compactor.retention-size=4MiB";
    let mut server = start_with_history(DAYS, typo).await?;
    wait_until("the alert", async || Ok(server.metric(HELD_BACK).await? > 0.0)).await?;
    ensure!(count_after_cleanup(&server).await? == 2 * DAYS, "history was destroyed at once");
    ensure!(server.log().contains("more is stored than compactor.retention-size allows"), "no warning");

    // Each new profile displaces one old profile, give or take one.
    for _ in 0..4 {
        push_day(&server, "globex", 0).await?;
    }
    let count = count_after_cleanup(&server).await?;
    ensure!((2 * DAYS - 1..=2 * DAYS + 1).contains(&count), "{count} profiles are stored");

    restart_with(&mut server, &[SIZE]).await?;
    ensure!(count_after_cleanup(&server).await? == count && server.metric(HELD_BACK).await? == 0.0, "not undone");

    restart_with(&mut server, &[typo, "compactor.retention-grace=0s"]).await?;
    let count = count_after_cleanup(&server).await?;
    ensure!((DAYS..3 * DAYS / 2).contains(&count), "{count} profiles are left in 2.4 MiB");
    ensure!(server.metric(HELD_BACK).await? == 0.0, "the alert stays");
    Ok(())
}

#[tokio::test]
async fn a_tenant_with_hourly_sums_keeps_its_history_as_sums() -> anyhow::Result<()> {
    let sums =
        ["retention-period=20d", "hourly-retention-period=400d", "catalog.upgrade-delay=0s", "log.bytes-max=1MiB"];
    let server = Server::start(options().flag(SIZE).flags(sums)).await?;
    let acme = server.tenant("acme");
    // Sums leave out the label `request`, which takes nearly all the space.
    for days_ago in (1..=18).rev() {
        for (number, stack) in random_stacks(days_ago as u64, 3).lines().enumerate() {
            let mut profile = ProfileBuilder::cpu().time_ns(days_ago_ns(days_ago) + number as i64);
            for request in random_stacks(days_ago as u64 * 3 + number as u64, STACKS).lines() {
                profile =
                    profile.add_sample_with_labels(&stack[..8], &[1], |labels| _ = labels.label("request", request));
            }
            let labels = [("__name__", "process_cpu"), ("service_name", "shop")];
            let request = push_request(&labels, vec![(profile.gzip(), "")]);
            push(&acme, &request).await??;
        }
        server.flush().await?;
    }
    let is_summed = async || Ok(server.metric("flamelake_compactor_blocks_evicted_total").await? > 0.0);
    wait_until("the first sums", is_summed).await?;
    ensure!(count_after_cleanup(&server).await? == 3 * 18, "old days were destroyed");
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
