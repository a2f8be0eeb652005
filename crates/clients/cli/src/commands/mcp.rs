//! `flamelake mcp [FILE…]`, which a coding assistant starts in order to query profiles. It speaks the Model Context Protocol on standard
//! input and output, and offers the same tools as a server does at `/mcp`.

use std::path::PathBuf;

use clap::Args;
use flamelake_mcp::{McpToolSettings, serve_mcp_on_stdio};
use flamelake_runtime::clock::SystemClock;

use super::ui::{FileServer, ServerCommandBuilder};
use crate::desktop::wait_for_stop_signal;
use crate::target::{Target, page};

/// The default start of a query's time range when profiles come from files. These profiles are stored with the time at which this command
/// started. The range is long, because an assistant may keep the command running for days.
const FROM_OF_FILES: &str = "now-7d";

#[derive(Debug, Args)]
#[command(after_help = "An assistant starts it; docs/mcp.md has the settings of common ones. Examples:
  flamelake mcp --url https://profiles.example.org --token-file ~/.flamelake-token
  flamelake mcp before.pb.gz after.pb.gz      without a server")]
pub(crate) struct Mcp {
    /// Serve these profile files instead of a server's data. Accepts the formats of flamelake push. Each file becomes a
    /// service with the file's name.
    #[arg(value_name = "FILE")]
    files: Vec<PathBuf>,
    #[command(flatten)]
    target: Target,
}

impl Mcp {
    pub(crate) async fn run(self, server: ServerCommandBuilder) -> anyhow::Result<()> {
        if self.files.is_empty() {
            return serve(&self.target, McpToolSettings::default()).await;
        }
        let ended = tokio::select! {
            () = wait_for_stop_signal() => None,
            ended = serve_files(server, &self.files) => Some(ended),
        };
        match ended {
            Some(ended) => ended,
            // The temporary server has been cleaned up, so exit the process at once. A normal return would hang until the assistant writes,
            // because a pending read from standard input cannot be cancelled.
            None => std::process::exit(0),
        }
    }
}

async fn serve_files(server: ServerCommandBuilder, files: &[PathBuf]) -> anyhow::Result<()> {
    let server = FileServer::start(server, 0).await?;
    for push in server.pushes(files).0 {
        // Use `send`, which prints nothing, because standard output carries the protocol.
        push.send().await?;
    }
    let target = Target { url: server.url.clone(), ..Target::default() };
    serve(&target, McpToolSettings { from: FROM_OF_FILES, is_continuous: false, ..McpToolSettings::default() }).await
}

async fn serve(target: &Target, site: McpToolSettings) -> anyhow::Result<()> {
    let client = target.client()?;
    let site = McpToolSettings { page: page(client.base_url()), tenant: target.tenant.clone(), ..site };
    Ok(serve_mcp_on_stdio(client, site, SystemClock::shared()).await?)
}
