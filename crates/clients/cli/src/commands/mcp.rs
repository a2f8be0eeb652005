//! `flamelake mcp [FILE…]`: what a coding assistant starts to ask about profiles. It speaks the Model Context Protocol over standard input and
//! output, with the tools that a server has at `/mcp`.

use std::path::PathBuf;

use clap::Args;
use flamelake_mcp::{Site, serve_stdio};
use flamelake_runtime::clock::SystemClock;
use url::Url;

use super::ui::{FileServer, ServerCommand, asked_to_end};
use crate::target::Target;

/// Start of ranges that name none where profiles come from files: an assistant may run for days.
const FROM_OF_FILES: &str = "now-7d";

#[derive(Debug, Args)]
#[command(after_help = "An assistant starts it; docs/mcp.md has the settings of common ones. Examples:
  flamelake mcp --url https://profiles.example.org --token-file ~/.flamelake-token
  flamelake mcp before.pb.gz after.pb.gz      without a server")]
pub(crate) struct Mcp {
    /// Answers from these files, which flamelake push takes, and not from a server. Each becomes a service with the file's name.
    #[arg(value_name = "FILE")]
    files: Vec<PathBuf>,
    #[command(flatten)]
    target: Target,
}

impl Mcp {
    pub(crate) async fn run(self, server: ServerCommand) -> anyhow::Result<()> {
        if self.files.is_empty() {
            return serve(&self.target, Site::default()).await;
        }
        let ended = tokio::select! {
            () = asked_to_end() => None,
            ended = serve_files(server, &self.files) => Some(ended),
        };
        match ended {
            Some(ended) => ended,
            // The temporary server is gone. A read of standard input cannot be given up, and would hold the process until its client writes.
            None => std::process::exit(0),
        }
    }
}

async fn serve_files(server: ServerCommand, files: &[PathBuf]) -> anyhow::Result<()> {
    let server = FileServer::start(server, 0).await?;
    for push in server.pushes(files).0 {
        // Standard output belongs to the protocol.
        push.send().await?;
    }
    let target = Target { url: server.url.clone(), ..Target::default() };
    serve(&target, Site { from: FROM_OF_FILES, has_rates: false, ..Site::default() }).await
}

async fn serve(target: &Target, site: Site) -> anyhow::Result<()> {
    let client = target.client()?;
    let site = Site { page: page(client.base()), tenant: target.tenant.clone(), ..site };
    Ok(serve_stdio(client, site, SystemClock::shared()).await?)
}

/// The address for people, without a password that stands in ours.
fn page(base: &str) -> String {
    let Ok(mut url) = Url::parse(&format!("{base}/")) else { return "/".to_owned() };
    // Both fail only where an address can have neither.
    let _ = (url.set_username(""), url.set_password(None));
    url.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_tell_no_password() {
        assert_eq!(page("http://127.0.0.1:4040"), "http://127.0.0.1:4040/");
        assert_eq!(page("https://me:secret@a.example/profiles"), "https://a.example/profiles/");
    }
}
