//! `flamelake push`, `flamelake top` and the others: enough to use a server from a terminal. They meet it only over its public API.
//!
//! Nothing here knows a role, a block or the settings of a server.

pub mod terminal;
mod time;
mod selector;
mod hints;
mod push;
mod query;
mod against;
mod functions;
mod import;
mod watch;
mod canary;
mod ui;
mod mcp;
mod output;
mod diff;
mod compare;
mod exit;
mod ring;
mod token;
mod login;
mod debuginfo;
mod delete;
mod render;
mod complete;
pub mod sql;

use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use clap::{Args, Parser, Subcommand};
use flamelake_client::{Client, ClientOptions};
use flamelake_config::{Secret, read_text};
use futures::future::LocalBoxFuture;

pub use exit::Exit;
pub use time::show as show_time;
pub use ui::ServerCommand;

/// The commands that talk to a server.
#[derive(Debug, Parser)]
#[command(
    name = "flamelake",
    about = "Commands that use a Flamelake server. Without a command, flamelake starts a server."
)]
pub struct Commands {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Send profiles in any supported format.
    Push(push::Push),
    /// Copy the profiles of another server that supports the Pyroscope API.
    Import(import::Import),
    /// Show the functions that cost most: flamelake top shop
    Top(query::Direct<query::Top>),
    /// Show a merged flame graph as text: flamelake flamegraph shop
    Flamegraph(query::Direct<query::Flamegraph>),
    /// Show the callers of a function: flamelake callers shop json.Marshal
    Callers(query::Direct<query::Callers>),
    /// Query what is stored: profile types, labels, series, functions and merged profiles.
    Query(query::Query),
    /// Show the functions whose share of the total changed, with a statistical test.
    Diff(Box<compare::Compare>),
    /// Open the web UI on files, with a temporary server that ends with Ctrl-C.
    Ui(ui::Ui),
    /// Answer a coding assistant over standard input and output (Model Context Protocol), from a server or from files.
    Mcp(mcp::Mcp),
    /// Show the functions that cost most at the moment, refreshed continuously.
    Watch(watch::Watch),
    /// Push a profile and read it back, repeatedly, and count the results in metrics.
    Canary(canary::Canary),
    /// Print the completion script of a shell: source <(flamelake completions bash)
    Completions {
        /// The shell.
        shell: clap_complete::Shell,
    },
    /// Called by those scripts.
    #[command(hide = true)]
    Complete(complete::Complete),
    /// Upload symbols, which give the addresses of native programs their function names.
    #[command(subcommand)]
    Debuginfo(debuginfo::Debuginfo),
    /// Show the members of the cluster.
    Ring(ring::Ring),
    /// Generate a request token. Prints the token, and below it the line for auth.tokens-file.
    Token(token::Token),
    /// Sign in with the browser, if the server has single sign-on. Later commands then need no token.
    Login(login::Login),
    /// Operate a server.
    #[command(subcommand)]
    Admin(delete::Admin),
}

/// Which server, and as whom.
#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Server")]
struct Target {
    /// Address of the server's public port.
    #[arg(long, global = true, env = "FLAMELAKE_URL", default_value = "http://127.0.0.1:4040")]
    url: String,
    /// Tenant. Required if multi-tenancy is on.
    #[arg(long, global = true, env = "FLAMELAKE_TENANT")]
    tenant: Option<String>,
    /// Request token. Required if the server has auth.tokens-file. Prefer the variable: other users can see command lines.
    #[arg(long, global = true, env = "FLAMELAKE_TOKEN", hide_env_values = true, value_parser = secret)]
    token: Option<Secret>,
    /// File that contains the request token, for example a mounted secret.
    #[arg(long, global = true, env = "FLAMELAKE_TOKEN_FILE", value_name = "FILE")]
    token_file: Option<PathBuf>,
    /// PEM file with the CA certificates that signed the server's certificate. Default: the CA certificates of this machine.
    #[arg(long, global = true, env = "FLAMELAKE_TLS_CA", value_name = "FILE")]
    tls_ca: Option<PathBuf>,
    /// PEM file with a client certificate, if the server requires one. The private key is in the same file or in --tls-key.
    #[arg(long, global = true, env = "FLAMELAKE_TLS_CERT", value_name = "FILE")]
    tls_cert: Option<PathBuf>,
    /// PEM file with the private key of --tls-cert.
    #[arg(long, global = true, env = "FLAMELAKE_TLS_KEY", value_name = "FILE")]
    tls_key: Option<PathBuf>,
}

fn secret(text: &str) -> Result<Secret, std::convert::Infallible> {
    Ok(Secret::new(text))
}

impl Commands {
    /// Reads the words after `flamelake`. What is no command ends the process, as does a request for help.
    pub fn read(arguments: &[String]) -> Self {
        Self::parse_from(std::iter::once("flamelake").chain(arguments.iter().map(String::as_str)))
    }

    /// Names of all commands.
    pub fn names() -> Vec<String> {
        use clap::CommandFactory as _;
        Self::command().get_subcommands().map(|command| command.get_name().to_owned()).collect()
    }

    /// Does what was asked. Boxed: what awaits an `async fn` compiles all of it once more.
    pub fn run(self, server: ServerCommand) -> LocalBoxFuture<'static, anyhow::Result<()>> {
        Box::pin(self.command.run(server))
    }
}

impl Command {
    async fn run(self, server: ServerCommand) -> anyhow::Result<()> {
        match self {
            Self::Push(push) => push.run().await,
            Self::Import(import) => import.run().await,
            Self::Top(top) => top.run().await,
            Self::Flamegraph(flamegraph) => flamegraph.run().await,
            Self::Callers(callers) => callers.run().await,
            Self::Query(query) => query.run().await,
            Self::Diff(compare) => compare.run().await,
            Self::Ui(ui) => ui.run(server).await,
            Self::Mcp(mcp) => mcp.run(server).await,
            Self::Watch(watch) => watch.run().await,
            Self::Canary(canary) => canary.run().await,
            Self::Completions { shell } => query::out(&complete::script(shell)),
            Self::Complete(complete) => complete.run().await,
            Self::Debuginfo(debuginfo) => debuginfo.run().await,
            Self::Ring(ring) => ring.run().await,
            Self::Token(token) => token.run(),
            Self::Login(login) => login.run().await,
            Self::Admin(admin) => admin.run().await,
        }
    }
}

/// What was given, or else what the file holds, without the line break at its end.
fn given_or_read(given: Option<Secret>, file: Option<&Path>, flag: &str) -> anyhow::Result<Option<Secret>> {
    let (None, Some(file)) = (&given, file) else { return Ok(given) };
    let text = read_text(file).with_context(|| format!("{flag} {}", file.display()))?;
    let text = text.trim_end_matches(['\r', '\n']);
    ensure!(!text.is_empty(), "{flag} {}: the file is empty", file.display());
    Ok(Some(Secret::new(text)))
}

impl Target {
    fn client(&self) -> anyhow::Result<Client> {
        let token = given_or_read(self.token.clone(), self.token_file.as_deref(), "--token-file")?;
        let token = token.or_else(|| login::session(&self.url));
        let Self { url, tenant, tls_ca, tls_cert, tls_key, .. } = self.clone();
        Client::new(&ClientOptions { url, tenant, token, tls_ca, tls_cert, tls_key })
    }
}

/// The flags that say which server it is, alone; the variables count too.
#[derive(Debug, Parser)]
struct ServerFlags {
    #[command(flatten)]
    target: Target,
}

impl ServerFlags {
    fn client(flags: Vec<String>) -> anyhow::Result<Client> {
        Self::try_parse_from(std::iter::once("flamelake".to_owned()).chain(flags))?.target.client()
    }
}

/// Has a server write what a tenant pushed lately into blocks.
pub async fn flush(url: &str, tenant: &str) -> anyhow::Result<()> {
    let client = ServerFlags::client(vec![format!("--url={url}"), format!("--tenant={tenant}")])?;
    client.post_form(&format!("ingester/flush?tenant={tenant}"), "").await.map(|_| ())
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;

    #[test]
    fn the_command_line_is_sound() {
        Commands::command().debug_assert();
    }
}
