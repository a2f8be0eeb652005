//! Waits for something that a server does in the background.

use std::time::{Duration, Instant};

use anyhow::ensure;

/// This is generous, because a busy machine is slow. Only a failing test waits this long.
const WITHIN: Duration = Duration::from_secs(120);

/// Repeats a check until it holds. `what` names it in the error.
pub async fn until(what: &str, mut holds: impl AsyncFnMut() -> anyhow::Result<bool>) -> anyhow::Result<()> {
    let begun = Instant::now();
    while !holds().await? {
        ensure!(begun.elapsed() < WITHIN, "not within {WITHIN:?}: {what}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    Ok(())
}
