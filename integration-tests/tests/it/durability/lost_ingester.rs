//! When one of two processes dies, hangs or is stopped, no query fails and every result is complete. The surviving process reads the lost
//! process's write-ahead log from the bucket.
//!
//! Set `FLAMELAKE_PUSH_SECONDS=60` to push for longer beforehand, which makes the log longer. `scripts/drill/lost-ingester.py` measures how
//! long the queries take.
#![expect(clippy::print_stdout, reason = "how long queries took is what a reader of the test wants to see")]
#![expect(clippy::disallowed_methods, reason = "it measures real processes")]

use std::time::{Duration, Instant};

use anyhow::ensure;
use flamelake_integration_tests::ServerOptions;
use flamelake_integration_tests::cluster::Cluster;
use flamelake_integration_tests::ledger::BackgroundPushers;

/// Simulates the latency of a remote object store, with the default flush interval of a log in a bucket.
const FLAGS: [&str; 2] = ["testing.storage-faults=any * delay:25ms", "log.flush-interval=250ms"];

/// When the lost process's log is recovered, and for how long the test sends queries.
struct Recovery {
    flags: &'static [&'static str],
    query_duration: Duration,
}

/// Recovery starts at the default time, and the queries continue until after it.
const BY_DEFAULT: Recovery = Recovery { flags: &[], query_duration: Duration::from_secs(25) };
/// Recovery does not start during the test, so a query that waited for it would fail.
const NEVER: Recovery = Recovery { flags: &["ring.forget-after=1h"], query_duration: Duration::from_secs(1) };

#[derive(Clone, Copy, Debug)]
enum Failure {
    Killed,
    Paused,
    Stopped,
}

async fn run(who: &str, failure: Failure, recovery: Recovery) -> anyhow::Result<()> {
    let processes = [("a", "all"), ("b", "all")];
    let options = ServerOptions::new().flags(FLAGS).flags(recovery.flags.iter().copied());
    let Some(mut cluster) = Cluster::start(who, options, &processes).await? else {
        return Ok(());
    };
    let pushers = BackgroundPushers::start_on(&[cluster.client("a"), cluster.client("b")], 0);
    let seconds = std::env::var("FLAMELAKE_PUSH_SECONDS").ok().and_then(|text| text.parse().ok()).unwrap_or(5);
    tokio::time::sleep(Duration::from_secs(seconds)).await;
    let mut stopping = None;
    match failure {
        Failure::Killed => cluster.server("a").kill()?,
        Failure::Paused => cluster.server("a").pause()?,
        Failure::Stopped => {
            let mut server = cluster.take("a").expect("it runs");
            stopping = Some(tokio::spawn(async move { server.stop().await }));
        }
    }
    let client = cluster.client("b");
    let begun = Instant::now();
    let mut queries = 0;
    let mut failed = Vec::new();
    let mut slowest = Duration::ZERO;
    while queries == 0 || begun.elapsed() < recovery.query_duration {
        let one = Instant::now();
        if let Err(error) = pushers.ledger().verify_once(&client).await {
            failed.push(format!("after {:?}: {error}", begun.elapsed()));
        }
        slowest = slowest.max(one.elapsed());
        queries += 1;
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    println!(
        "{failure:?} after {seconds} s of pushes: {queries} queries, {} failed, the slowest took {slowest:?}",
        failed.len()
    );
    ensure!(failed.is_empty(), "{} of {queries} queries failed, the first {}", failed.len(), failed[0]);
    if let Some(stopping) = stopping {
        ensure!(stopping.await??.success(), "a stop in order is a failure");
    }
    if matches!(failure, Failure::Paused) {
        cluster.server("a").resume()?;
    }
    pushers.stop().await?.verify_with_time_series(&client).await
}

#[tokio::test]
async fn no_query_fails_when_a_process_is_killed() -> anyhow::Result<()> {
    run("no_query_fails_when_a_process_is_killed", Failure::Killed, BY_DEFAULT).await
}

#[tokio::test]
async fn no_query_fails_when_a_process_hangs() -> anyhow::Result<()> {
    run("no_query_fails_when_a_process_hangs", Failure::Paused, BY_DEFAULT).await
}

#[tokio::test]
async fn no_query_fails_when_a_process_is_stopped() -> anyhow::Result<()> {
    run("no_query_fails_when_a_process_is_stopped", Failure::Stopped, BY_DEFAULT).await
}

#[tokio::test]
async fn no_query_waits_for_the_recovery_of_a_killed_process() -> anyhow::Result<()> {
    run("no_query_waits_for_the_recovery_of_a_killed_process", Failure::Killed, NEVER).await
}

#[tokio::test]
async fn no_query_waits_for_the_recovery_of_a_hanging_process() -> anyhow::Result<()> {
    run("no_query_waits_for_the_recovery_of_a_hanging_process", Failure::Paused, NEVER).await
}
