//! Promises P1, P2 and P4 of `ARCHITECTURE.md` hold for split pushes, while clients retry and servers are killed.

use std::time::Duration;

use anyhow::ensure;
use flamelake_integration_tests::answers::{TimeRange, query_cpu_tree};
use flamelake_integration_tests::cluster::Cluster;
use flamelake_integration_tests::faults::random_duration_around;
use flamelake_integration_tests::ledger::{BackgroundPushers, PushLedger};
use flamelake_integration_tests::{Server, ServerOptions, wait_until};
use flamelake_testkit::seeded_rng;

const NAMESPACES: &[&str] = &["shop", "bank", "mail", "search"];
const RETRYING_CLIENTS: usize = 3;
const BETWEEN_KILLS: Duration = Duration::from_millis(700);

fn options() -> ServerOptions {
    let flags = ["distributor.tenant-from-label=namespace", "distributor.tenant-prefix=ns-"];
    ServerOptions::new().multitenant().high_rate_limits().flags(flags)
}

async fn await_pushes(pushers: &BackgroundPushers) -> anyhow::Result<()> {
    let before = pushers.ledger().acknowledged_count();
    wait_until("further pushes are acknowledged", async || Ok(pushers.ledger().acknowledged_count() > before)).await
}

/// Checks that the tenants together have each profile once, and that each tenant has only its own.
async fn verify(ledger: &PushLedger, server: &Server) -> anyhow::Result<()> {
    ledger.verify_with_time_series(&server.tenant("~ns-*")).await?;
    for namespace in NAMESPACES {
        let tree = query_cpu_tree(&server.tenant(&format!("ns-{namespace}")), "{}", TimeRange::around_now()).await?;
        let mut functions = tree.keys().filter_map(|path| path.strip_prefix("main;")).peekable();
        ensure!(
            functions.peek().is_some() && functions.all(|name| name.ends_with(namespace)),
            "ns-{namespace}: {tree:?}"
        );
    }
    Ok(())
}

#[tokio::test]
async fn split_pushes_survive_kills_of_a_single_server() -> anyhow::Result<()> {
    let mut rng = seeded_rng("split_pushes_survive_kills_of_a_single_server");
    let flags = ["ingester.flush-interval=300ms", "ingester.retain-after-commit=1s"];
    let mut server = Server::start(options().flags(flags)).await?;
    let pushers =
        BackgroundPushers::start_for_namespaces(&[server.tenant("pods")], RETRYING_CLIENTS, NAMESPACES).paced();
    for _ in 0..8 {
        pushers.wait_before_fault(random_duration_around(&mut rng, BETWEEN_KILLS)).await;
        server.kill_and_restart().await?;
    }
    await_pushes(&pushers).await?;
    let ledger = pushers.stop().await?;
    verify(&ledger, &server).await?;
    server.restart().await?;
    verify(&ledger, &server).await?;
    let logged_errors = server.logged_errors();
    ensure!(logged_errors.is_empty(), "{logged_errors:#?}");
    Ok(())
}

#[tokio::test]
async fn split_pushes_survive_kills_of_distributors() -> anyhow::Result<()> {
    let name = "split_pushes_survive_kills_of_distributors";
    let mut rng = seeded_rng(name);
    let processes = [("i0", "ingester"), ("i1", "ingester"), ("d", "distributor"), ("q", "querier,store-gateway")];
    let Some(mut cluster) = Cluster::start(name, options(), &processes).await? else { return Ok(()) };
    let agent = cluster.server("d").tenant("pods");
    let pushers = BackgroundPushers::start_for_namespaces(&[agent], RETRYING_CLIENTS, NAMESPACES).paced();
    for _ in 0..2 {
        await_pushes(&pushers).await?;
        pushers.wait_before_fault(random_duration_around(&mut rng, BETWEEN_KILLS)).await;
        cluster.server("d").kill_and_restart().await?;
    }
    await_pushes(&pushers).await?;
    let ledger = pushers.stop().await?;
    verify(&ledger, cluster.server("q")).await
}
