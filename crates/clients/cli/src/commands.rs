//! The list of CLI commands. Each command is implemented in the module of the same name, except that `trace` is in `overview`.

mod admin;
mod callers;
mod canary;
mod complete;
mod completions;
mod debuginfo;
mod demo;
mod diff;
mod findings;
mod flamegraph;
mod gate;
mod import;
mod list;
mod login;
mod mcp;
mod overview;
mod changes;
mod push;
mod query;
mod receivers;
mod release;
mod ring;
mod scrape;
pub mod sql;
mod token;
mod top;
mod ui;
mod watch;

use clap::{Parser, Subcommand};
use futures::future::LocalBoxFuture;

pub use self::ui::ServerCommandBuilder;
use crate::output::terminal::print_to_stdout;

/// The commands that talk to a server.
#[derive(Debug, Parser)]
#[command(
    name = "flamelake",
    about = "Commands that use a Flamelake server. Without a command, flamelake starts a server."
)]
pub struct CliCommand {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Open the web UI on example data, with a temporary server that ends with Ctrl-C.
    Demo(demo::Demo),
    /// Send profiles in any supported format.
    Push(push::Push),
    /// Profile running Go programs continuously: flamelake scrape http://localhost:6060
    Scrape(scrape::Scrape),
    /// Copy the profiles of another server that supports the Pyroscope API.
    Import(import::Import),
    /// Summarise all profile types of a service, and its problems: flamelake overview shop
    Overview(overview::Overview),
    /// Rank what has changed in a service at the time of an alert: flamelake changes shop --since 14:05
    Changes(changes::Changes),
    /// Show where a request spent its time, in all services: flamelake trace TRACE_ID
    Trace(overview::Trace),
    /// List incidents, restarts, regressions, leaks, outliers and advice, the most urgent first.
    Findings(findings::Findings),
    /// List, set, test and remove the chats and Alertmanagers that get the tenant's findings.
    Receivers(receivers::Receivers),
    /// Show whether a release costs more than the version before it: flamelake release shop 1.4.2 --wait
    Release(release::Release),
    /// Show the functions that cost most: flamelake top shop
    Top(query::TopLevel<top::Top>),
    /// Show a merged flame graph as text: flamelake flamegraph shop
    Flamegraph(query::TopLevel<flamegraph::Flamegraph>),
    /// Show the callers of a function: flamelake callers shop json.Marshal
    Callers(query::TopLevel<callers::Callers>),
    /// Show a function's source code with the cost of each line: flamelake list shop main.search
    List(query::TopLevel<list::List>),
    /// Query what is stored: profile types, labels, series, functions and merged profiles.
    Query(query::Query),
    /// Show the functions that cost more or less, corrected for the number of requests, with a statistical test.
    Diff(Box<diff::Diff>),
    /// Decide from two folders of profiles whether a build is slower, without a server: flamelake gate old new
    Gate(Box<gate::Gate>),
    /// Open the web UI on files or running Go programs, with a temporary server that ends with Ctrl-C.
    Ui(ui::Ui),
    /// Let a coding assistant query a server or profile files (Model Context Protocol on standard input and output).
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
    /// Print completion candidates. Called by the shell completion scripts.
    #[command(hide = true)]
    Complete(complete::Complete),
    /// Upload debug symbols or JavaScript source maps, so that stack frames get function names.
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
    Admin(admin::Admin),
}

impl CliCommand {
    /// Parses the arguments after `flamelake`. Exits the process if they are invalid or request help.
    pub fn parse_or_exit(arguments: &[std::ffi::OsString]) -> Self {
        Self::parse_from(std::iter::once("flamelake".into()).chain(arguments.iter().cloned()))
    }

    /// Lists the names of all commands.
    pub fn list_command_names() -> Vec<String> {
        use clap::CommandFactory as _;
        Self::command().get_subcommands().map(|command| command.get_name().to_owned()).collect()
    }

    /// Whether `name` is a subcommand of `flamelake admin` that talks to a server.
    pub fn is_admin_command(name: &str) -> bool {
        use clap::CommandFactory as _;
        Self::command().find_subcommand("admin").is_some_and(|admin| admin.find_subcommand(name).is_some())
    }

    /// Runs the command. The future is boxed to save compile time: a crate that awaits a plain `async fn` compiles the whole function
    /// again.
    pub fn run(self, build_server_command: ServerCommandBuilder) -> LocalBoxFuture<'static, anyhow::Result<()>> {
        Box::pin(self.command.run(build_server_command))
    }
}

impl Command {
    async fn run(self, server: ServerCommandBuilder) -> anyhow::Result<()> {
        match self {
            Self::Demo(demo) => Box::pin(demo.run(server)).await,
            Self::Push(push) => push.run().await,
            Self::Scrape(scrape) => Box::pin(scrape.run()).await,
            Self::Import(import) => import.run().await,
            Self::Overview(overview) => overview.run().await,
            Self::Changes(changes) => changes.run().await,
            Self::Trace(trace) => trace.run().await,
            Self::Findings(findings) => findings.run().await,
            Self::Receivers(receivers) => receivers.run().await,
            Self::Release(release) => release.run().await,
            Self::Top(top) => top.run().await,
            Self::Flamegraph(flamegraph) => flamegraph.run().await,
            Self::Callers(callers) => callers.run().await,
            Self::List(list) => list.run().await,
            Self::Query(query) => query.run().await,
            Self::Diff(diff) => diff.run().await,
            Self::Gate(gate) => Box::pin(gate.run(server)).await,
            Self::Ui(ui) => Box::pin(ui.run(server)).await,
            Self::Mcp(mcp) => mcp.run(server).await,
            Self::Watch(watch) => watch.run().await,
            Self::Canary(canary) => canary.run().await,
            Self::Completions { shell } => print_to_stdout(&completions::script(shell)),
            Self::Complete(complete) => complete.run().await,
            Self::Debuginfo(debuginfo) => debuginfo.run().await,
            Self::Ring(ring) => ring.run().await,
            Self::Token(token) => token.run(),
            Self::Login(login) => login.run().await,
            Self::Admin(admin) => admin.run().await,
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;

    #[test]
    fn the_command_line_is_sound() {
        CliCommand::command().debug_assert();
    }
}
