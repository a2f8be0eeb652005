//! Keeps the server's checks for findings away from the demo's history until it is complete. A half-written history looks like an outage
//! of every service.

use std::time::Duration;

use anyhow::Context as _;
use flamelake_client::Client;
use flamelake_runtime::clock::SharedClock;
use serde_json::Value;
use tempfile::NamedTempFile;

const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// A file of overrides that switches the checks off. The server reloads it when it changes.
#[derive(Debug)]
pub(super) struct PausedChecks(NamedTempFile);

impl PausedChecks {
    pub(super) fn new() -> anyhow::Result<Self> {
        let file = NamedTempFile::with_prefix("flamelake-demo-").context("cannot create the demo's file of limits")?;
        let checks = Self(file);
        checks.write(false)?;
        Ok(checks)
    }

    /// Returns the flag that makes a server read the file.
    pub(super) fn to_flag(&self) -> String {
        format!("--runtime-config.file={}", self.0.path().display())
    }

    /// Switches the checks on, and waits until the server has noticed it.
    pub(super) async fn resume(&self, client: &Client, clock: &SharedClock) -> anyhow::Result<()> {
        self.write(true)?;
        while !are_enabled(client).await? {
            clock.sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    fn write(&self, is_enabled: bool) -> anyhow::Result<()> {
        let overrides = format!("overrides: {{anonymous: {{findings_enabled: {is_enabled}}}}}\n");
        std::fs::write(self.0.path(), overrides).context("cannot write the demo's file of limits")
    }
}

async fn are_enabled(client: &Client) -> anyhow::Result<bool> {
    let usage: Value = serde_json::from_str(&client.get_text("api/v1/usage").await?)?;
    let mut limits = usage["limits"].as_array().into_iter().flatten();
    let limit =
        limits.find(|limit| limit["name"] == "findings_enabled").context("the server has not listed its limits")?;
    Ok(limit["value"] == "true")
}
