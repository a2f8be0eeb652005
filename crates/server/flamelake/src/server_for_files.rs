//! The server behind `flamelake ui`, `flamelake demo` and `flamelake mcp FILE`. It is this program in a child process, and serves one
//! developer's files.

use std::path::Path;
use std::process::Command;

use anyhow::Context as _;

/// The server listens only on loopback, and has no limits on profiles because it has a single local user.
const FLAGS: [&str; 10] = [
    "--server.http-listen-address=127.0.0.1",
    "--server.grpc-listen-address=127.0.0.1",
    "--server.grpc-listen-port=0",
    "--distributor.ingestion-rate-limit-mb=0",
    "--validation.max-profile-size-bytes=0",
    "--validation.max-profile-stacktrace-samples=0",
    "--validation.max-profile-stacktrace-depth=0",
    "--validation.reject-older-than=0",
    "--querier.max-query-length=0",
    "--log.level=warn",
];

/// Returns the command that starts the server with its data in `folder`. Port 0 selects a free port.
pub(crate) fn command(folder: &Path, port: u16) -> anyhow::Result<Command> {
    let mut command =
        Command::new(std::env::current_exe().context("cannot find the path of the flamelake executable")?);
    command
        .args(FLAGS)
        .arg(format!("--server.http-listen-port={port}"))
        .arg(format!("--storage.filesystem.dir={}", folder.display()));
    Ok(command)
}
