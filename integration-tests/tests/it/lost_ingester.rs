//! No query fails when one of two processes dies, hangs or is stopped, and each answer is whole: the other reads its log in the bucket.
//!
//! `FLAMELAKE_PUSH_SECONDS=60` pushes for longer before that, which makes the log longer. `scripts/drill/lost-ingester.py` measures how long queries take.
#![expect(clippy::print_stdout, reason = "how long queries took is what a reader of the test wants to see")]
#![expect(clippy::disallowed_methods, reason = "it measures real processes")]

use std::time::{Duration, Instant};

use anyhow::ensure;
use flamelake_integration_tests::ServerOptions;
use flamelake_integration_tests::cluster::Cluster;
use flamelake_integration_tests::ledger::Pushers;

/// A store some way off, and the times of the defaults.
const FLAGS: [&str; 2] = ["testing.storage-faults=any * delay:25ms", "log.flush-interval=250ms"];

/// What happens to the log of the lost process while queries are sent.
struct Recovery {
    flags: &'static [&'static str],
    watched: Duration,
}

/// The queries go on until after the recovery.
const BY_DEFAULT: Recovery = Recovery { flags: &[], watched: Duration::from_secs(25) };
/// A query that waited for the recovery would fail.
const NEVER: Recovery = Recovery { flags: &["ring.forget-after=1h"], watched: Duration::from_secs(1) };

#[derive(Clone, Copy, Debug)]
enum End {
    Killed,
    Paused,
    Stopped,
}

async fn run(who: &str, end: End, recovery: Recovery) -> anyhow::Result<()> {
    let processes = [("a", "all"), ("b", "all")];
    let options = ServerOptions::new().flags(FLAGS).flags(recovery.flags.iter().copied());
    let Some(mut cluster) = Cluster::start(who, options, &processes).await? else {
        return Ok(());
    };
    let pushers = Pushers::over(&[cluster.client("a"), cluster.client("b")], 0);
    let seconds = std::env::var("FLAMELAKE_PUSH_SECONDS").ok().and_then(|text| text.parse().ok()).unwrap_or(5);
    tokio::time::sleep(Duration::from_secs(seconds)).await;
    let mut stopping = None;
    match end {
        End::Killed => cluster.server("a").kill()?,
        End::Paused => cluster.server("a").pause()?,
        End::Stopped => {
            let mut server = cluster.take("a").expect("it runs");
            stopping = Some(tokio::spawn(async move { server.stop().await }));
        }
    }
    let (client, begun) = (cluster.client("b"), Instant::now());
    let (mut asked, mut failed, mut slowest) = (0, Vec::new(), Duration::ZERO);
    while asked == 0 || begun.elapsed() < recovery.watched {
        let one = Instant::now();
        if let Err(error) = pushers.ledger().account_at_once(&client).await {
            failed.push(format!("after {:?}: {error}", begun.elapsed()));
        }
        slowest = slowest.max(one.elapsed());
        asked += 1;
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    println!(
        "{end:?} after {seconds} s of pushes: {asked} queries, {} failed, the slowest took {slowest:?}",
        failed.len()
    );
    ensure!(failed.is_empty(), "{} of {asked} queries failed, the first {}", failed.len(), failed[0]);
    if let Some(stopping) = stopping {
        ensure!(stopping.await??.success(), "a stop in order is a failure");
    }
    if matches!(end, End::Paused) {
        cluster.server("a").resume()?;
    }
    pushers.stop().await?.account_at_rest(&client).await
}

#[tokio::test]
async fn no_query_fails_when_a_process_is_killed() -> anyhow::Result<()> {
    run("no_query_fails_when_a_process_is_killed", End::Killed, BY_DEFAULT).await
}

#[tokio::test]
async fn no_query_fails_when_a_process_hangs() -> anyhow::Result<()> {
    run("no_query_fails_when_a_process_hangs", End::Paused, BY_DEFAULT).await
}

#[tokio::test]
async fn no_query_fails_when_a_process_is_stopped() -> anyhow::Result<()> {
    run("no_query_fails_when_a_process_is_stopped", End::Stopped, BY_DEFAULT).await
}

#[tokio::test]
async fn no_query_waits_for_the_recovery_of_a_killed_process() -> anyhow::Result<()> {
    run("no_query_waits_for_the_recovery_of_a_killed_process", End::Killed, NEVER).await
}

#[tokio::test]
async fn no_query_waits_for_the_recovery_of_a_hanging_process() -> anyhow::Result<()> {
    run("no_query_waits_for_the_recovery_of_a_hanging_process", End::Paused, NEVER).await
}
