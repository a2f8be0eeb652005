//! A cluster of several processes with one etcd and one bucket returns the same results as a single process, while members join and leave.
#![expect(clippy::print_stdout, clippy::disallowed_methods, reason = "how long it took is worth a line")]

use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::ensure;
use flamelake_integration_tests::answers::{TimeRange, query_cpu_sum, query_cpu_tree, tree_total};
use flamelake_integration_tests::cluster::Cluster;
use flamelake_integration_tests::server::binary_path;
use flamelake_integration_tests::{Client, ServerOptions, now_ns, push_cpu};
use flamelake_testkit::free_port;
use flamelake_testkit::stores::{ObjectStoreKind, TestObjectStore};
use serde_json::json;

const ROLES: [(&str, &str); 7] = [
    ("ingester-0", "ingester"),
    ("ingester-1", "ingester"),
    ("ingester-2", "ingester"),
    ("gateway-0", "store-gateway"),
    ("gateway-1", "store-gateway"),
    ("distributor-0", "distributor"),
    ("querier-0", "querier"),
];

async fn expect_sum(client: &Client, pushed: i64) -> anyhow::Result<()> {
    let range = TimeRange::around_now();
    let tree = query_cpu_tree(client, "{}", range).await?;
    let series = query_cpu_sum(client, "{}", range).await?;
    ensure!(tree_total(&tree) == pushed && series == pushed as f64, "{pushed} pushed, series {series}: {tree:#?}");
    Ok(())
}

/// Pushes the value 1 for each of several services, which are spread over the ingesters. Returns the sum.
async fn push_some(client: &Client, round: usize) -> anyhow::Result<i64> {
    for service in 0..12 {
        push_cpu(client, &format!("svc{service}"), &format!("main;f{round} 1"), now_ns()).await?;
    }
    Ok(12)
}

#[tokio::test]
async fn roles_in_processes_of_their_own_answer_as_one() -> anyhow::Result<()> {
    let Some(mut cluster) = Cluster::start("roles_in_processes", ServerOptions::new(), &ROLES).await? else {
        return Ok(());
    };
    let push = cluster.client("distributor-0");
    let query = cluster.client("querier-0");
    let mut pushed = push_some(&push, 0).await?;
    expect_sum(&query, pushed).await?;
    cluster.flush(&["ingester-0", "ingester-1", "ingester-2"]).await?;
    expect_sum(&query, pushed).await?;
    pushed += push_some(&push, 1).await?;
    expect_sum(&query, pushed).await?;
    // Restart every process once cleanly and once with SIGKILL.
    let names: Vec<String> = cluster.servers().map(|(name, _)| name.to_owned()).collect();
    for (round, name) in names.iter().enumerate() {
        cluster.server(name).restart().await?;
        expect_sum(&query, pushed).await?;
        cluster.server(name).kill_and_restart().await?;
        pushed += push_some(&push, round + 2).await?;
        expect_sum(&query, pushed).await?;
    }
    cluster.expect_no_errors()
}

#[tokio::test]
async fn a_role_that_does_not_serve_a_route_names_the_one_that_does() -> anyhow::Result<()> {
    let roles = [("distributor-0", "distributor"), ("querier-0", "querier")];
    let Some(mut cluster) = Cluster::start("a_role_names_another", ServerOptions::new(), &roles).await? else {
        return Ok(());
    };
    let (status, error) = cluster.client("querier-0").json("push.v1.PusherService/Push", &json!({})).await?;
    ensure!(status == 501 && error.to_string().contains("by the role distributor"), "{status}: {error}");
    for (process, path, role) in [
        ("querier-0", "/api/v1/delete", "compactor"),
        ("querier-0", "/ingest", "distributor"),
        ("distributor-0", "/pyroscope/render", "querier"),
    ] {
        let text = cluster.client(process).get_text(path).await?;
        ensure!(text.contains(&format!("by the role {role},")), "{path}: {text}");
        ensure!(cluster.client(process).get_status(path).await? == 404);
    }
    ensure!(cluster.client("querier-0").get_text("/api/v1/nonsense").await? == "404 page not found\n");

    cluster.add_with_flags("compactor-0", "compactor", &[&format!("server.admin-listen-port={}", free_port())]).await?;
    let text = cluster.client("compactor-0").get_text("/api/v1/delete").await?;
    ensure!(text.contains("send the request to the admin port"), "{text}");
    Ok(())
}

#[tokio::test]
async fn an_ingester_that_stops_cleanly_leaves_no_log() -> anyhow::Result<()> {
    let Some(store) = TestObjectStore::start("an_ingester_leaves_no_log", ObjectStoreKind::Minio) else {
        return Ok(());
    };
    let Some(mut cluster) = Cluster::prepare("an_ingester_leaves_no_log", ServerOptions::new())? else { return Ok(()) };
    let flags: Vec<_> = store.flamelake_storage_flags().collect();
    for name in ["stays", "leaves"] {
        cluster.add_with_flags(name, "all", &flags).await?;
    }
    let storage = flags.iter().map(|flag| (*flag).to_owned()).collect();
    let pushed = push_some(&cluster.client("stays"), 0).await?;
    let listed = crate::operations::backup::run("log list", &storage, &Vec::new()).await?;
    ensure!(listed.contains("stays") && listed.contains("leaves"), "{listed}");

    ensure!(cluster.server("leaves").stop().await?.success());
    let listed = crate::operations::backup::run("log list", &storage, &Vec::new()).await?;
    ensure!(listed.contains("stays") && !listed.contains("leaves"), "{listed}");
    expect_sum(&cluster.client("stays"), pushed).await?;
    cluster.expect_no_errors()
}

#[tokio::test]
async fn a_start_without_etcd_says_what_it_waits_for() -> anyhow::Result<()> {
    let Some(mut cluster) = Cluster::prepare("a_start_without_etcd", ServerOptions::new())? else { return Ok(()) };
    cluster.etcd().kill();
    cluster.add_without_waiting("all-0", "all")?;
    let client = cluster.client("all-0");
    let begun = std::time::Instant::now();
    while !client.get_status("/healthz").await.is_ok_and(|status| status == 200) {
        ensure!(begun.elapsed().as_secs() < 30, "it does not tell that it lives");
        tokio::time::sleep(std::time::Duration::from_millis(20)).await;
    }
    let body = client.get_text("/ready").await?;
    ensure!(body.starts_with("not ready: ") && body.contains("ring (etcd)"), "{body}");
    cluster.etcd().restart();
    cluster.server("all-0").wait_until_ready().await?;
    push_cpu(&client, "a", "main 1", now_ns()).await?;
    expect_sum(&client, 1).await
}

#[tokio::test]
async fn a_lost_ingester_is_recovered_by_another() -> anyhow::Result<()> {
    let Some(mut cluster) = Cluster::start("a_lost_ingester", ServerOptions::new(), &ROLES).await? else {
        return Ok(());
    };
    let push = cluster.client("distributor-0");
    let query = cluster.client("querier-0");
    let pushed = push_some(&push, 0).await?;
    cluster.server("ingester-1").kill()?;
    // Queries succeed again once the killed ingester is no longer a member.
    let begun = std::time::Instant::now();
    while let Err(error) = expect_sum(&query, pushed).await {
        ensure!(begun.elapsed().as_secs() < 60, "no answer without the lost ingester: {error:#}");
        tokio::time::sleep(std::time::Duration::from_millis(100)).await;
    }
    println!("answers came again after {:?}", begun.elapsed());
    let pushed = pushed + push_some(&push, 1).await?;
    expect_sum(&query, pushed).await?;
    cluster.server("ingester-1").launch().await?;
    expect_sum(&query, pushed).await?;
    cluster.expect_no_errors()
}

/// Runs `flamelake ring --forget` with more arguments. Returns whether it succeeded, and its output.
fn forget(url: &str, arguments: &[&str]) -> anyhow::Result<(bool, String)> {
    let output = Command::new(binary_path()?).args(["ring", "--url", url, "--forget"]).args(arguments).output()?;
    let text = [output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned()).concat();
    Ok((output.status.success(), text))
}

/// A disk is lost together with the write-ahead log on it. The command shows the operator what will be lost, and the cluster continues
/// without that ingester only after the operator accepts the loss.
#[tokio::test]
async fn an_ingester_on_a_lost_disk_is_forgotten_by_who_accepts_the_loss() -> anyhow::Result<()> {
    let Some(mut cluster) = Cluster::prepare("an_ingester_on_a_lost_disk", ServerOptions::new())? else {
        return Ok(());
    };
    let disk = tempfile::Builder::new().prefix("flamelake-disk-").tempdir()?;
    let log_on_disk = format!("log.url=file://{}/log", disk.path().display());
    for (name, target) in ROLES {
        let flags = if name == "ingester-1" { vec![log_on_disk.as_str()] } else { Vec::new() };
        cluster.add_with_flags(name, target, &flags).await?;
    }
    let push = cluster.client("distributor-0");
    let query = cluster.client("querier-0");
    let url = cluster.server("querier-0").url();
    let mut pushed = push_some(&push, 0).await?;
    cluster.flush(&["ingester-1"]).await?;
    let in_blocks = cluster.server("ingester-1").metric("flamelake_ingester_profiles_total").await?;
    pushed += push_some(&push, 1).await?;
    let on_disk_only = cluster.server("ingester-1").metric("flamelake_ingester_profiles_total").await? - in_blocks;
    ensure!(in_blocks > 0.0 && on_disk_only > 0.0, "ingester-1 got nothing: {in_blocks} and {on_disk_only}");
    expect_sum(&query, pushed).await?;

    cluster.server("ingester-1").kill()?;
    std::fs::remove_dir_all(disk.path())?;
    let begun = Instant::now();
    let refused = loop {
        let (done, output) = forget(&url, &["ingester-1"])?;
        ensure!(!done && begun.elapsed().as_secs() < 30, "without a word: {output}");
        if !output.contains("is still alive") {
            break output;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    };
    for part in [
        "`flamelake ring --forget ingester-1 --accept-loss`",
        "not yet in blocks are lost",
        "members.md#a-volume-is-lost",
    ] {
        ensure!(refused.contains(part), "{refused}");
    }
    ensure!(expect_sum(&query, pushed).await.is_err(), "its rows are not missed");
    let (done, output) = forget(&url, &["ingester-1", "--accept-loss"])?;
    ensure!(done && output.contains("are lost"), "{output}");
    // Profiles that were only in the log on that disk are lost. Those in blocks remain.
    pushed -= on_disk_only as i64;
    while let Err(error) = expect_sum(&query, pushed).await {
        ensure!(begun.elapsed().as_secs() < 60, "no answer without the forgotten ingester: {error:#}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    ensure!(cluster.server("querier-0").metric("flamelake_ring_logs_given_up_total").await? == 1.0);
    let noted = |line: &str| line.contains("gave up a log") && line.contains("ingester-1") && line.contains("audit");
    ensure!(cluster.server("querier-0").log().lines().any(noted), "no record of it");
    pushed += push_some(&push, 2).await?;
    expect_sum(&query, pushed).await?;

    // The forgotten ingester can still rejoin with an empty disk.
    std::fs::create_dir_all(disk.path())?;
    cluster.server("ingester-1").launch().await?;
    pushed += push_some(&push, 3).await?;
    expect_sum(&query, pushed).await?;
    cluster.expect_no_errors()
}

/// `log.url` changes from the bucket to a disk and back. The log that remained in the bucket is neither reported as damaged nor counted
/// again.
#[tokio::test]
async fn a_log_that_moves_to_a_disk_and_back_is_read_once() -> anyhow::Result<()> {
    let Some(mut cluster) = Cluster::start("a_log_that_moves", ServerOptions::new(), &ROLES).await? else {
        return Ok(());
    };
    let push = cluster.client("distributor-0");
    let query = cluster.client("querier-0");
    let disk = tempfile::Builder::new().prefix("flamelake-disk-").tempdir()?;
    let on_disk = format!("log.url=file://{}/log", disk.path().display());
    let mut pushed = 0;
    for (round, flags) in [vec![], vec![on_disk], vec![]].iter().enumerate() {
        // Flush first, because a plain stop leaves rows that are not yet in blocks in a log on disk.
        ensure!(cluster.client("ingester-1").post_status("/ingester/shutdown").await? == 204);
        cluster.server("ingester-1").set_flags(flags);
        cluster.server("ingester-1").restart().await?;
        // Write at least two log segments. The first is deleted after the flush.
        for part in 0..3 {
            pushed += push_some(&push, round * 3 + part).await?;
            if part == 0 {
                cluster.flush(&["ingester-1"]).await?;
            }
        }
        expect_sum(&query, pushed).await?;
        ensure!(
            cluster.server("ingester-1").metric("flamelake_ingester_log_damage_total").await? == 0.0,
            "round {round}"
        );
    }
    cluster.server("ingester-1").restart().await?;
    expect_sum(&query, pushed).await?;
    cluster.expect_no_errors()
}

/// Follows the steps that operators take on the admin port before they remove an ingester (docs/http-api.md#ingesters).
#[tokio::test]
async fn an_ingester_is_led_out_by_its_admin_port() -> anyhow::Result<()> {
    let Some(mut cluster) = Cluster::prepare("an_ingester_is_led_out", ServerOptions::new())? else { return Ok(()) };
    cluster.add("all-0", "all").await?;
    let port = free_port();
    cluster.add_with_flags("ingester-1", "ingester", &[&format!("server.admin-listen-port={port}")]).await?;
    let front = cluster.client("all-0");
    let admin = Client::new(&format!("http://127.0.0.1:{port}"));
    ensure!(cluster.client("ingester-1").get_status("/ring").await? == 404, "the admin port is split off");
    ensure!(admin.get_status("/ring").await? == 200);
    let mut pushed = push_some(&front, 0).await?;

    ensure!(admin.get_text("/ingester/prepare-instance-ring-downscale").await? == r#"{"timestamp":0}"#);
    ensure!(admin.post_status("/ingester/prepare-instance-ring-downscale").await? == 200);
    ensure!(admin.get_text("/ingester/prepare-instance-ring-downscale").await? != r#"{"timestamp":0}"#);
    let before = cluster.server("ingester-1").metric("flamelake_ingester_profiles_total").await?;
    pushed += push_some(&front, 1).await?;
    expect_sum(&front, pushed).await?;
    let after = cluster.server("ingester-1").metric("flamelake_ingester_profiles_total").await?;
    ensure!(before > 0.0 && after == before, "took {before}, then {after}");

    ensure!(admin.post_status("/ingester/shutdown").await? == 204);
    ensure!(cluster.client("ingester-1").get_status("/ready").await? == 503);
    expect_sum(&front, pushed).await?;
    let status = cluster.server("ingester-1").stop().await?;
    ensure!(status.success(), "{status}");
    expect_sum(&front, pushed).await?;
    pushed += push_some(&front, 2).await?;
    expect_sum(&front, pushed).await?;
    cluster.expect_no_errors()
}
