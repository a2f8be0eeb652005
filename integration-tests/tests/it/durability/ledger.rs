//! Tests promises P1 and P2 of `ARCHITECTURE.md`: every acknowledged profile is counted exactly once, whenever the server is killed with
//! SIGKILL.
#![expect(clippy::print_stdout, reason = "the account is what a reader of the test wants to see")]

use std::time::Duration;

use anyhow::ensure;
use flamelake_integration_tests::faults::random_duration_around;
use flamelake_integration_tests::ledger::BackgroundPushers;
use flamelake_integration_tests::{Server, ServerOptions};
use flamelake_testkit::seeded_rng;

async fn run(who: &str, kills: usize, mean: Duration, retrying_clients: usize, flags: &[&str]) -> anyhow::Result<()> {
    let mut rng = seeded_rng(who);
    let mut server = Server::start(ServerOptions::new().high_rate_limits().flags(flags.iter().copied())).await?;
    let pushers = BackgroundPushers::start(&server, retrying_clients).paced();
    let mut ready = Vec::new();
    for _ in 0..kills {
        pushers.wait_before_fault(random_duration_around(&mut rng, mean)).await;
        ready.push(server.kill_and_restart().await?);
    }
    tokio::time::sleep(mean).await;
    let ledger = pushers.stop().await?;
    println!("slowest start {:?}", ready.iter().max());
    ledger.verify_with_time_series(&server.client()).await?;
    server.flush().await?;
    ledger.verify_with_time_series(&server.client()).await?;
    server.restart().await?;
    ledger.verify_with_time_series(&server.client()).await?;
    let logged_errors = server.logged_errors();
    ensure!(logged_errors.is_empty(), "{logged_errors:#?}");
    Ok(())
}

/// The number of kills per test: 20, or the value of `FLAMELAKE_KILLS`.
fn kills() -> usize {
    std::env::var("FLAMELAKE_KILLS").ok().and_then(|text| text.parse().ok()).unwrap_or(20)
}

#[tokio::test]
async fn survives_twenty_kills() -> anyhow::Result<()> {
    run("survives_twenty_kills", kills(), Duration::from_millis(700), 0, &[]).await
}

#[tokio::test]
async fn survives_kills_while_it_cuts_blocks_and_clients_retry() -> anyhow::Result<()> {
    let flags = ["ingester.flush-interval=300ms", "ingester.retain-after-commit=70m"];
    run("survives_kills_while_it_cuts_blocks", kills(), Duration::from_millis(700), 3, &flags).await
}
