//! Tests that a backup succeeds or fails separately for each tenant, backup location and snapshot, so that one fault does not affect the
//! others (docs/design/backup.md#taking-a-snapshot).

use flamelake_testkit::tools;

use super::*;

/// Returns the labels and value of each metric series that reports a failed backup of a tenant.
async fn list_failures(server: &Server) -> anyhow::Result<Vec<String>> {
    let metrics = server.metrics().await?;
    let series =
        metrics.lines().filter_map(|line| line.strip_prefix("flamelake_backup_tenant_last_failure_timestamp_seconds"));
    Ok(series.filter(|line| !line.ends_with(" 0")).map(str::to_owned).collect())
}

#[tokio::test]
async fn a_tenant_that_has_lost_all_its_profiles_is_still_backed_up() -> anyhow::Result<()> {
    for way in ["delete", "expiry"] {
        let mut server = Server::start(options().flag("compactor.retention-grace=0s")).await?;
        let to = tempfile::tempdir()?;
        let storage = folder(&server.data_folder());
        let backup = folder(to.path());
        push_cpu(&server.tenant("trial"), "shop", "main;work 1", now_ns() - 5 * 86_400_000_000_000).await?;
        run("backup --keep 7d", &storage, &backup).await?;
        server.flush().await?;
        if way == "delete" {
            wait_for_receipt(&server.tenant("trial"), &delete(&server.tenant("trial"), "{}").await?).await?;
        } else {
            manage(&server, "create trial retention_period=2d").await?;
            wait_until("the expiry", async || {
                Ok(server.metric("flamelake_compactor_blocks_expired_total").await? > 0.0)
            })
            .await?;
        }
        server.restart().await?;
        for _ in 0..2 {
            push(&server, "trial", "shop", 10).await?;
            server.flush().await?;
            run("backup --keep 7d", &storage, &backup).await?;
        }
        ensure!(total(&restore_and_start("restore", &backup, options()).await?.tenant("trial")).await? == 20, "{way}");
    }
    Ok(())
}

#[tokio::test]
async fn a_damaged_tenant_keeps_its_last_state_and_holds_up_no_other() -> anyhow::Result<()> {
    let server = Server::start(options().flag("compactor.compaction-interval=1h")).await?;
    let to = tempfile::tempdir()?;
    let storage = folder(&server.data_folder());
    let backup = folder(to.path());
    for tenant in ["broken", "intact"] {
        push(&server, tenant, "shop", 1).await?;
    }
    run("backup", &storage, &backup).await?;
    server.flush().await?;
    flip_a_bit(&server.data_folder().join("tenants/broken"), |file| file.ends_with("samples.parquet"))?;
    for _ in 0..2 {
        push(&server, "intact", "shop", 10).await?;
        expect_refusal("backup", &storage, &backup, "the backup of broken has failed").await?;
    }
    wait_until("the alert", async || Ok(!list_failures(&server).await?.is_empty())).await?;
    let failures = list_failures(&server).await?;
    ensure!(failures.len() == 1 && failures[0].contains(r#"tenant="broken""#), "{failures:?}");

    let mut copy = Server::prepare(options())?;
    let output = run("restore", &folder(&copy.data_folder()), &backup).await?;
    ensure!(output.contains("broken: the backup run for this snapshot could not copy it"), "{output}");
    copy.launch().await?;
    ensure!((total(&copy.tenant("broken")).await?, total(&copy.tenant("intact")).await?) == (1, 21));
    Ok(())
}

#[tokio::test]
async fn a_restore_finishes_the_tenants_after_a_failed_one() -> anyhow::Result<()> {
    let server = Server::start(options()).await?;
    let to = tempfile::tempdir()?;
    let backup = folder(to.path());
    for tenant in ["broken", "intact"] {
        push(&server, tenant, "shop", 1).await?;
    }
    run("backup", &folder(&server.data_folder()), &backup).await?;
    flip_a_bit(&to.path().join("tenants/broken"), |file| file.ends_with("samples.parquet"))?;
    for (words, is_running) in [("restore", false), ("restore broken intact", true)] {
        let mut copy = Server::prepare(options())?;
        if is_running {
            copy.launch().await?;
        }
        expect_refusal(words, &folder(&copy.data_folder()), &backup, "the restore of broken is incomplete").await?;
        if !is_running {
            copy.launch().await?;
        }
        ensure!(total(&copy.tenant("intact")).await? == 1, "{words}");
    }
    Ok(())
}

#[tokio::test]
async fn the_success_of_one_job_leaves_the_alert_of_another() -> anyhow::Result<()> {
    let server = Server::start(options()).await?;
    let places = tempfile::tempdir()?;
    let storage = folder(&server.data_folder());
    let [unmounted, second] = ["unmounted/backup", "second"].map(|name| folder(&places.path().join(name)));
    push(&server, "team-a", "shop", 1).await?;
    fs::write(places.path().join("unmounted"), "")?;
    ensure!(run("backup", &storage, &unmounted).await.is_err());
    run("backup team-a", &storage, &second).await?;
    let read = async |name: &str| server.metric(&format!("flamelake_backup_{name}_timestamp_seconds")).await;
    wait_until("the second job", async || Ok(read("tenant_last_success").await? > 0.0)).await?;
    ensure!(read("last_failure").await? > 0.0 && read("last_success").await? == 0.0);

    ensure!(run("backup --no-alerts", &storage, &unmounted).await.is_err());
    wait_until("the end of the alert", async || Ok(read("last_failure").await? == 0.0)).await?;
    ensure!(read("last_success").await? > 0.0);
    Ok(())
}

#[tokio::test]
async fn a_run_for_some_tenants_keeps_the_others_unless_they_are_erased() -> anyhow::Result<()> {
    let server = Server::start(options()).await?;
    let to = tempfile::tempdir()?;
    let storage = folder(&server.data_folder());
    let backup = folder(to.path());
    for tenant in ["listed", "erased", "weekly"] {
        push(&server, tenant, "shop", 1).await?;
    }
    run("backup listed erased --keep 1ms", &storage, &backup).await?;
    for _ in 0..2 {
        run("backup weekly --keep 7d", &storage, &backup).await?;
    }
    let weekly = run("snapshots weekly --output json", &Vec::new(), &backup).await?;
    erase(&server, "erased").await?;
    for _ in 0..2 {
        run("backup listed --keep 0", &storage, &backup).await?;
    }
    ensure!(run("snapshots weekly --output json", &Vec::new(), &backup).await? == weekly);
    let is_of_erased = |file: &std::path::PathBuf| file.to_string_lossy().contains("/erased/");
    ensure!(!list_files(to.path())?.iter().any(is_of_erased));
    Ok(())
}

#[tokio::test]
async fn a_damaged_newest_index_leaves_the_older_snapshots_usable() -> anyhow::Result<()> {
    for owner in ["t", "@directory"] {
        let server = Server::start(options()).await?;
        let to = tempfile::tempdir()?;
        let storage = folder(&server.data_folder());
        let backup = folder(to.path());
        for night in 0..2 {
            push(&server, "t", "shop", 1).await?;
            manage(&server, &format!("create customer-{night}")).await?;
            run("backup --keep 7d", &storage, &backup).await?;
        }
        let newest = list_files(&to.path().join("snapshots"))?.into_iter().max().context("a manifest")?;
        let manifest: Value = serde_json::from_slice(&fs::read(newest)?)?;
        let part = if owner == "t" { &manifest["tenants"]["t"] } else { &manifest["directory"] };
        let index = part["index"].as_str().context("an index")?;
        flip_a_bit(to.path(), |file| file.ends_with(index))?;
        let words = format!("restore --at {}", list_times(&backup).await?[0]);
        ensure!(total(&restore_and_start(&words, &backup, options()).await?.tenant("t")).await? == 1, "{owner}");
    }
    Ok(())
}

#[tokio::test]
async fn one_run_with_a_wrong_clock_neither_removes_snapshots_nor_stops_their_removal() -> anyhow::Result<()> {
    let Some(library) = tools::find_libfaketime_or_skip_test("one_run_with_a_wrong_clock") else { return Ok(()) };
    let server = Server::start(options()).await?;
    let to = tempfile::tempdir()?;
    push(&server, "t", "shop", 1).await?;
    let back_up_on = async |day: i64| {
        let mut command = tokio::process::Command::new(server::binary_path()?);
        command.args(["admin", "backup", "--keep", "60h"]);
        command.arg(format!("--storage.filesystem.dir={}", server.data_folder().display()));
        command.arg(format!("--backup.filesystem.dir={}", to.path().display()));
        command.env("LD_PRELOAD", &library).env("FAKETIME_DONT_FAKE_MONOTONIC", "1").env("NO_FAKE_STAT", "1");
        command.env("FAKETIME", format!("{:+}", day * 86_400 + tools::faked_clock_offset_seconds()));
        let output = command.output().await?;
        ensure!(output.status.success(), "day {day}: {output:?}");
        anyhow::Ok(list_times(&folder(to.path())).await?.len())
    };
    let mut counts = Vec::new();
    for day in [0, 1, 2, 365, 4, 5, 6, 7, 8] {
        counts.push(back_up_on(day).await?);
    }
    ensure!(counts[3] == 4 && counts[8] == 4, "{counts:?}");
    Ok(())
}
