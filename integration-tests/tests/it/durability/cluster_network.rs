//! Tests promises P1, P2 and P6 of `ARCHITECTURE.md` for a cluster with faults in its network, bucket, etcd members, disk and clocks.
#![expect(clippy::print_stdout, reason = "what was broken is worth a line")]

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::ensure;
use flamelake_integration_tests::bad_s3::{Faults, FaultyS3Proxy};
use flamelake_integration_tests::cluster::{Cluster, ProcessProxies};
use flamelake_integration_tests::wire::LinkState;
use flamelake_testkit::tools;

use crate::durability::cluster_ledger::{ClusterUnderLoad, MEMBER_LOSS_DELAY, PROCESSES, options};

/// How long each kind of bucket fault lasts.
const FAULT_DURATION: Duration = Duration::from_secs(6);

async fn start_wired(cluster: &mut Cluster) -> anyhow::Result<BTreeMap<&'static str, ProcessProxies>> {
    let mut wires = BTreeMap::new();
    for (name, target) in PROCESSES {
        wires.insert(name, cluster.add_behind_proxies(name, target).await?);
    }
    Ok(wires)
}

#[tokio::test]
async fn survives_cut_wires() -> anyhow::Result<()> {
    let who = "survives_cut_wires";
    let Some(mut cluster) = Cluster::prepare(who, options())? else { return Ok(()) };
    let wires = start_wired(&mut cluster).await?;
    let mut run = ClusterUnderLoad::with_cluster(who, cluster);
    let etcd = |name: &str, link| {
        for wire in &wires[name].etcd {
            wire.set_link(link);
        }
    };
    for (name, link) in
        [("ingester-0", LinkState::Silent), ("ingester-1", LinkState::Cut), ("front-0", LinkState::Silent)]
    {
        run.wait_briefly().await;
        etcd(name, link);
        tokio::time::sleep(MEMBER_LOSS_DELAY).await;
        // A querier that cannot reach etcd discovers new members through the ingesters.
        run.expect_available_at("front-0", &format!("{name} without etcd, {link:?}")).await?;
        etcd(name, LinkState::Up);
        run.expect_available(&format!("{name} with etcd again")).await?;
    }
    for (name, link) in
        [("ingester-2", LinkState::Silent), ("ingester-0", LinkState::Cut), ("compactor-0", LinkState::Silent)]
    {
        run.wait_briefly().await;
        wires[name].bucket.set_link(link);
        tokio::time::sleep(MEMBER_LOSS_DELAY).await;
        wires[name].bucket.set_link(LinkState::Up);
        run.expect_available(&format!("{name} with the bucket again, {link:?}")).await?;
    }
    for (name, link) in
        [("ingester-1", LinkState::Silent), ("gateway-0", LinkState::Cut), ("ingester-2", LinkState::Cut)]
    {
        run.wait_briefly().await;
        wires[name].incoming.set_link(link);
        tokio::time::sleep(MEMBER_LOSS_DELAY).await;
        wires[name].incoming.set_link(LinkState::Up);
        run.expect_available(&format!("{name} reached again, {link:?}")).await?;
    }
    run.finish().await
}

/// One member cannot reach another, while all other connections work. Each case names the two members, the fault, and the process to query
/// meanwhile.
#[tokio::test]
async fn survives_cuts_between_pairs() -> anyhow::Result<()> {
    let who = "survives_cuts_between_pairs";
    let Some(mut cluster) = Cluster::prepare(who, options())? else { return Ok(()) };
    let wires = start_wired(&mut cluster).await?;
    let mut run = ClusterUnderLoad::with_cluster(who, cluster);
    let pairs = [
        // The cut-off process sends its pushes to other ingesters. Its queries would fail because one ingester's rows are out of reach, so
        // query the other front-end process.
        ("front-0", "ingester-1", LinkState::Silent, "front-1"),
        ("front-1", "ingester-2", LinkState::Cut, "front-0"),
        // The other store-gateway takes over, so the cut-off process can still answer queries.
        ("front-0", "gateway-0", LinkState::Cut, "front-0"),
        ("front-1", "gateway-1", LinkState::Silent, "front-1"),
        ("compactor-0", "ingester-0", LinkState::Silent, "front-0"),
    ];
    for (from, to, link, queried) in pairs {
        run.wait_briefly().await;
        let client = run.cluster.server(from).pid()?;
        wires[to].incoming.set_link_for_process(client, link);
        tokio::time::sleep(MEMBER_LOSS_DELAY).await;
        run.expect_available_at(queried, &format!("{from} without {to}, {link:?}, {queried} asked")).await?;
        wires[to].incoming.set_link_for_process(client, LinkState::Up);
        run.expect_available_at(front_to_query(from), &format!("{from} with {to} again")).await?;
    }
    run.finish().await
}

/// The process to query once `name` is reconnected: `name` itself if it serves queries.
fn front_to_query(name: &'static str) -> &'static str {
    if name.starts_with("front") { name } else { "front-0" }
}

#[tokio::test]
async fn survives_a_bucket_that_fails_lies_and_is_slow() -> anyhow::Result<()> {
    let who = "survives_a_bucket_that_fails";
    let Some(mut cluster) = Cluster::prepare(who, options())? else { return Ok(()) };
    let bad = FaultyS3Proxy::start(&cluster.s3.endpoint(), 7).await?;
    cluster.set_bucket_endpoint(&bad.endpoint());
    for (name, target) in PROCESSES {
        cluster.add(name, target).await?;
    }
    let run = ClusterUnderLoad::with_cluster(who, cluster);
    let fault_cases = [
        ("refuses", Faults { rejection_probability: 0.2, ..Faults::default() }),
        ("loses answers", Faults { lost_response_probability: 0.2, ..Faults::default() }),
        ("lies", Faults { false_error_probability: 0.2, ..Faults::default() }),
        ("is slow", Faults { delay_max: Duration::from_millis(800), ..Faults::default() }),
        (
            "does everything",
            Faults {
                rejection_probability: 0.1,
                lost_response_probability: 0.1,
                false_error_probability: 0.1,
                delay_max: Duration::from_millis(300),
            },
        ),
    ];
    for (what, faults) in fault_cases {
        bad.set_faults(faults);
        tokio::time::sleep(FAULT_DURATION).await;
        run.expect_available(&format!("the bucket {what}")).await?;
        bad.set_faults(Faults::default());
        run.expect_available("the bucket is well").await?;
    }
    println!("{} requests met a fault", bad.failed_requests());
    ensure!(bad.failed_requests() > 0, "nothing was broken");
    run.finish().await
}

#[tokio::test]
async fn survives_the_loss_of_members_of_etcd() -> anyhow::Result<()> {
    let who = "survives_the_loss_of_members_of_etcd";
    let Some(mut cluster) = Cluster::prepare_with_etcd_members(who, options(), 3)? else { return Ok(()) };
    for (name, target) in PROCESSES {
        cluster.add(name, target).await?;
    }
    let mut run = ClusterUnderLoad::with_cluster(who, cluster);
    let leader = |run: &ClusterUnderLoad| {
        run.cluster.etcds.iter().position(flamelake_testkit::EtcdProcess::is_leader).unwrap_or(0)
    };
    run.wait_briefly().await;
    let at = leader(&run);
    run.cluster.etcds[at].kill();
    run.expect_available("the leader of etcd is dead").await?;
    run.cluster.add("ingester-3", "ingester").await?;
    run.expect_available("an ingester joined by two of three etcds").await?;
    let mut server = run.cluster.take("ingester-3").expect("it runs");
    run.wait_for_full_load().await;
    ensure!(server.stop().await?.success(), "it leaves");
    run.cluster.etcds[at].restart();
    let at = leader(&run);
    run.cluster.etcds[at].pause();
    tokio::time::sleep(MEMBER_LOSS_DELAY).await;
    run.expect_available("the leader of etcd sleeps").await?;
    run.wait_for_full_load().await;
    run.cluster.server("ingester-0").kill_and_restart().await?;
    run.cluster.etcds[at].resume();
    run.expect_available("it woke up, an ingester began anew").await?;
    run.cluster.etcds[0].kill();
    run.cluster.etcds[1].kill();
    tokio::time::sleep(MEMBER_LOSS_DELAY).await;
    run.expect_available("etcd without a majority").await?;
    run.cluster.etcds[0].restart_without_waiting();
    run.cluster.etcds[1].restart();
    run.expect_available("etcd is whole again").await?;
    run.finish().await
}

#[tokio::test]
async fn survives_clocks_that_are_off_by_minutes() -> anyhow::Result<()> {
    let who = "survives_clocks_that_are_off";
    let Some(library) = tools::find_libfaketime_or_skip_test(who) else { return Ok(()) };
    let Some(mut cluster) = Cluster::prepare(who, options())? else { return Ok(()) };
    let offsets = ["+240s", "-240s", "+0s", "+120s", "-90s", "+300s", "-300s", "+60s", "-60s"];
    for ((name, target), offset) in PROCESSES.into_iter().zip(offsets) {
        let env = [("LD_PRELOAD", library.as_str()), ("FAKETIME", offset), ("FAKETIME_DONT_FAKE_MONOTONIC", "1")];
        cluster.add_with_env(name, target, &env).await?;
    }
    let mut run = ClusterUnderLoad::with_cluster(who, cluster);
    for name in ["ingester-0", "compactor-0", "front-1", "ingester-1"] {
        run.wait_briefly().await;
        run.cluster.server(name).kill()?;
        run.wait_briefly().await;
        run.cluster.server(name).launch().await?;
        run.expect_available(name).await?;
    }
    let victim = "ingester-1";
    run.wait_for_full_load().await;
    run.cluster.server(victim).kill()?;
    run.expect_available("an ingester with a late clock was recovered by one with an early clock").await?;
    run.cluster.server(victim).launch().await?;
    run.finish().await
}

#[tokio::test]
async fn survives_a_full_disk_under_the_bucket() -> anyhow::Result<()> {
    let who = "survives_a_full_disk_under_the_bucket";
    let Some(mut cluster) = Cluster::prepare_on_tmpfs(who, options(), "64m")? else { return Ok(()) };
    for (name, target) in PROCESSES {
        cluster.add(name, target).await?;
    }
    let mut run = ClusterUnderLoad::with_cluster(who, cluster);
    for _ in 0..2 {
        run.wait_briefly().await;
        run.cluster.fill_disk()?;
        tokio::time::sleep(MEMBER_LOSS_DELAY).await;
        run.cluster.free_disk()?;
        run.expect_available("room again").await?;
    }
    run.finish().await
}
