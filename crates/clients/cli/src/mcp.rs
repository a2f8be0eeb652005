//! `flamelake mcp [FILE…]`: what a coding assistant starts to ask about profiles. It speaks the Model Context Protocol over standard input and
//! output, with the tools that a server has at `/mcp`.

use std::path::PathBuf;
use std::sync::Arc;

use async_trait::async_trait;
use clap::Args;
use flamelake_config::without_passwords;
use flamelake_mcp::{Api, ApiError, Call, PARTIAL_HEADER, Reply, Site, refusal, serve_stdio};
use flamelake_runtime::clock::SystemClock;
use reqwest::{Method, header};
use url::Url;

use super::Target;
use super::client::Client;
use super::ui::{FileServer, ServerCommand, asked_to_end};

/// Start of ranges that name none where profiles come from files: an assistant may run for days.
const FROM_OF_FILES: &str = "now-7d";

#[derive(Debug, Args)]
#[command(after_help = "An assistant starts it; docs/mcp.md has the settings of common ones. Examples:
  flamelake mcp --url https://profiles.example.org --token-file ~/.flamelake-token
  flamelake mcp before.pb.gz after.pb.gz      without a server")]
pub(super) struct Mcp {
    /// Answers from these files, which flamelake push takes, and not from a server. Each becomes a service with the file's name.
    #[arg(value_name = "FILE")]
    files: Vec<PathBuf>,
    #[command(flatten)]
    target: Target,
}

impl Mcp {
    pub(super) async fn run(self, server: ServerCommand) -> anyhow::Result<()> {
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
    Ok(serve_stdio(Arc::new(Remote(client)), site, SystemClock::shared()).await?)
}

/// The address for people, without a password that stands in ours.
fn page(base: &str) -> String {
    let Ok(mut url) = Url::parse(&format!("{base}/")) else { return "/".to_owned() };
    // Both fail only where an address can have neither.
    let _ = (url.set_username(""), url.set_password(None));
    url.to_string()
}

/// The API of a server.
struct Remote(Client);

#[async_trait]
impl Api for Remote {
    async fn call(&self, call: Call) -> Result<Reply, ApiError> {
        let request = match call {
            Call::Querier(method, message) => {
                let request = self.0.request(Method::POST, &format!("/querier.v1.QuerierService/{method}"));
                request.header(header::CONTENT_TYPE, "application/proto").body(message)
            }
            Call::Get(path) => self.0.request(Method::GET, &path),
            Call::Post(path, json) => {
                self.0.request(Method::POST, path).header(header::CONTENT_TYPE, "application/json").body(json)
            }
        };
        let response = request
            .send()
            .await
            .map_err(|error| ApiError(without_passwords(&self.0.unreachable(error).to_string())))?;
        let status = response.status();
        let missing = response.headers().get(PARTIAL_HEADER);
        let missing = missing.map(|text| String::from_utf8_lossy(text.as_bytes()).into_owned());
        let body = response
            .bytes()
            .await
            .map_err(|_| ApiError("the server's answer was incomplete: repeat the request".to_owned()))?;
        if status.is_success() { Ok(Reply { body, missing }) } else { Err(refusal(status.as_u16(), &body)) }
    }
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
