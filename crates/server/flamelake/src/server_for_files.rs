//! The server behind `flamelake ui` and `flamelake mcp FILE`: this program as a process of its own, for one developer's files.

use std::path::Path;
use std::process::Command;

use anyhow::Context as _;

/// Reached from this machine only, and without limits: nobody else sends anything.
const FLAGS: [&str; 9] = [
    "--server.http-listen-address=127.0.0.1",
    "--server.grpc-listen-address=127.0.0.1",
    "--server.grpc-listen-port=0",
    "--distributor.ingestion-rate-limit-mb=0",
    "--validation.max-profile-size-bytes=0",
    "--validation.max-profile-stacktrace-samples=0",
    "--validation.max-profile-stacktrace-depth=0",
    "--querier.max-query-length=0",
    "--log.level=warn",
];

/// Starts it with its data in `folder`. Port 0 is a free one.
pub(crate) fn command(folder: &Path, port: u16) -> anyhow::Result<Command> {
    let mut command = Command::new(std::env::current_exe().context("find this program")?);
    command
        .args(FLAGS)
        .arg(format!("--server.http-listen-port={port}"))
        .arg(format!("--storage.filesystem.dir={}", folder.display()));
    Ok(command)
}
