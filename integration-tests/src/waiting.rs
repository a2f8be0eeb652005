//! Waits for something that a server does in the background.

use std::time::{Duration, Instant};

use anyhow::ensure;

/// How long to wait for a condition. The timeout is generous because a busy machine is slow, and only a failing test waits this long.
const WITHIN: Duration = Duration::from_secs(120);

/// Polls `holds` until it returns true, and fails after two minutes. `what` describes the condition in the error message.
pub async fn wait_until(what: &str, mut holds: impl AsyncFnMut() -> anyhow::Result<bool>) -> anyhow::Result<()> {
    let begun = Instant::now();
    while !holds().await? {
        ensure!(begun.elapsed() < WITHIN, "timed out after {WITHIN:?} while waiting for: {what}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    Ok(())
}

/// Sleeps past midnight UTC if that is less than five minutes away. Tests that read today's or this month's usage call this first, so
/// that the date does not change while they run.
pub fn avoid_midnight() {
    const DAY_NS: i64 = 86_400_000_000_000;
    let left = Duration::from_nanos((DAY_NS - crate::now_ns() % DAY_NS).unsigned_abs());
    if left < Duration::from_secs(300) {
        std::thread::sleep(left + Duration::from_secs(1));
    }
}
