//! Tests promise P6 of `ARCHITECTURE.md`: with an object store that is slow, fails and loses responses, no profile is lost or counted
//! twice, and flushes eventually succeed.
#![expect(clippy::disallowed_methods, reason = "a test outside of the server takes real time")]
#![expect(clippy::print_stdout, reason = "the account is what a reader of the test wants to see")]

use std::time::{Duration, Instant};

use anyhow::{Context as _, bail, ensure};
use flamelake_integration_tests::faults::random_duration_around;
use flamelake_integration_tests::ledger::BackgroundPushers;
use flamelake_integration_tests::{Server, ServerOptions};
use flamelake_testkit::seeded_rng;
use rand::RngExt;
use rand::rngs::StdRng;

/// Roughly how long the server runs after each start.
const LIFE: Duration = Duration::from_secs(5);
/// The minimum and maximum number of starts with storage faults.
const LIVES_MIN: usize = 3;
const LIVES_MAX: usize = 12;
const FLUSHED_WITHIN: Duration = Duration::from_secs(120);

/// Starts the server with storage faults. A fault can abort the start, so this retries as a supervisor would.
async fn launch(server: &mut Server, faults: &str, rng: &mut StdRng) -> anyhow::Result<()> {
    for _ in 0..50 {
        let seed = rng.random_range(0..1_000_000);
        server.set_flags(&[format!("testing.storage-faults={faults}"), format!("testing.storage-faults-seed={seed}")]);
        if server.launch().await.is_ok() {
            return Ok(());
        }
    }
    bail!("50 starts failed")
}

async fn run(who: &str, faults: &str, flags: &[&str]) -> anyhow::Result<()> {
    let mut rng = seeded_rng(who);
    let quick = ["ingester.flush-interval=300ms", "ingester.retain-after-commit=1s", "storage.attempts-max=2"];
    let options = ServerOptions::new().high_rate_limits().flags(quick).flags(flags.iter().copied());
    let mut server = Server::start(options).await?;
    let pushers = BackgroundPushers::start(&server, 3).paced();
    let mut flushes = 0.0;
    let mut failures = 0.0;
    for life in 1..=LIVES_MAX {
        pushers.wait_before_fault(Duration::ZERO).await;
        server.kill()?;
        launch(&mut server, faults, &mut rng).await?;
        let until = Instant::now() + random_duration_around(&mut rng, LIFE);
        while Instant::now() < until {
            tokio::time::sleep(random_duration_around(&mut rng, Duration::from_millis(200))).await;
            // Force a flush and ignore its status, since it may fail.
            server.client().post_status("/ingester/flush").await?;
        }
        flushes += server.metric("flamelake_ingester_flushes_total").await?;
        failures += server.metric("flamelake_ingester_flush_failures_total").await?;
        pushers.ledger().verify(&server.client()).await?;
        // A busy machine attempts so few flushes that all of them may succeed or fail by chance. It then needs more starts.
        if life >= LIVES_MIN && flushes > 0.0 && failures > 0.0 {
            break;
        }
    }
    println!("flushes {flushes}, failed {failures}");
    ensure!(flushes > 0.0, "no flush came through");
    ensure!(failures > 0.0, "no flush failed: the faults were too kind");
    let ledger = pushers.stop().await?;
    let begun = Instant::now();
    while server.client().post_status("/ingester/flush").await? >= 300 {
        ensure!(begun.elapsed() < FLUSHED_WITHIN, "no flush came through at the end");
    }
    ledger.verify_with_time_series(&server.client()).await?;
    server.kill()?;
    server.set_flags(&[]);
    server.launch().await.context("with a good store again")?;
    ledger.verify_with_time_series(&server.client()).await?;
    server.flush().await?;
    ledger.verify_with_time_series(&server.client()).await?;
    let logged_errors = server.logged_errors();
    ensure!(logged_errors.is_empty(), "{logged_errors:#?}");
    Ok(())
}

#[tokio::test]
async fn blocks_and_catalogs_on_a_bad_store() -> anyhow::Result<()> {
    let faults = "any tenants/ fail chance:15; write tenants/ lose-answer chance:10; any * delay:50ms";
    run("blocks_and_catalogs_on_a_bad_store", faults, &[]).await
}

#[tokio::test]
async fn the_log_too_on_a_bad_store() -> anyhow::Result<()> {
    let faults = "any tenants/ fail chance:15; any log/ fail chance:5; write * lose-answer chance:10; any * delay:20ms";
    run("the_log_too_on_a_bad_store", faults, &["log.url=bucket", "log.flush-interval=20ms"]).await
}
