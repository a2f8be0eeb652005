//! `flamelake receivers`: lists, sets, tests and removes the chats and Alertmanagers that a tenant has chosen for its findings.

use std::io::IsTerminal as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use clap::{Args, Subcommand};
use flamelake_config::read_text;
use flamelake_wire::receivers::{OwnReceiver, OwnReceiverList, OwnReceiverRequest};
use serde_json::json;

use crate::exit::ErrorWithExitCode;
use crate::output::receivers::report_test;
use crate::output::rows::{CliOutputFormat, Rows};
use crate::output::terminal::{Screen, print_drawn, print_to_stderr, print_to_stdout};
use crate::target::Target;

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  flamelake receivers
  echo \"$SLACK_URL\" | flamelake receivers set chat --url-file - --kind incident,regression
  flamelake receivers test chat
  flamelake receivers remove chat")]
pub(crate) struct Receivers {
    #[command(subcommand)]
    command: Option<Command>,
    /// Output format: table, json or csv.
    #[arg(
        long,
        global = true,
        value_enum,
        ignore_case = true,
        default_value_t,
        value_name = "FORMAT",
        hide_possible_values = true
    )]
    output: CliOutputFormat,
    #[command(flatten)]
    target: Target,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// List the tenant's own receivers, and the hosts that the operator allows.
    List,
    /// Create or replace a receiver. Its URL is never shown again.
    Set(Set),
    /// Send a test message to a receiver, and show its answer. The test alert can page your team.
    Test {
        /// Name of the receiver.
        name: String,
    },
    /// Remove a receiver.
    Remove {
        /// Name of the receiver.
        name: String,
    },
}

#[derive(Debug, Args)]
struct Set {
    /// Name of the receiver.
    name: String,
    /// File with the URL of the chat's webhook or of the Alertmanager, or - for standard input. Default: the receiver keeps its URL.
    #[arg(long, value_name = "FILE")]
    url_file: Option<PathBuf>,
    /// Kinds of findings to send: incident, restarts, regression, leak, outlier, advice, or harm for all findings with harm. Default:
    /// those that the operator's webhook gets, which are usually regressions, leaks and outliers.
    #[arg(long = "kind", alias = "kinds", value_delimiter = ',', value_name = "KINDS")]
    kinds: Vec<String>,
    /// slack or alertmanager. Default: alertmanager if the URL ends with /api/v2/alerts, and otherwise slack.
    #[arg(long, value_name = "FORMAT")]
    format: Option<String>,
}

impl Receivers {
    pub(crate) async fn run(self) -> anyhow::Result<()> {
        let client = self.target.client()?;
        let list = match self.command {
            None | Some(Command::List) => client.list_own_receivers().await?,
            Some(Command::Set(set)) => client.set_own_receiver(&set.name, &set.to_request()?).await?,
            Some(Command::Remove { name }) => client.remove_own_receiver(&name).await?,
            Some(Command::Test { name }) => return report_test(&client.test_receiver(&name).await?, self.output),
        };
        match self.output {
            CliOutputFormat::Table => print_drawn(&draw(&list)),
            CliOutputFormat::Json => print_to_stdout(&(serde_json::to_string_pretty(&list)? + "\n")),
            CliOutputFormat::Csv => print_to_stdout(&to_rows(&list).text(self.output).unwrap_or_default()),
        }
    }
}

impl Set {
    fn to_request(&self) -> anyhow::Result<OwnReceiverRequest> {
        // The name is part of the request's path, which proxies and the audit log record.
        let why = "the name of a receiver cannot be a URL: give the URL in --url-file";
        ensure!(!self.name.contains("://"), ErrorWithExitCode::Usage(why.to_owned()));
        Ok(OwnReceiverRequest {
            url: self.url_file.as_deref().map(read_url).transpose()?.unwrap_or_default(),
            format: self.format.clone().unwrap_or_default(),
            kinds: self.kinds.clone(),
        })
    }
}

/// The URL is a password, so no flag takes it directly, and no error repeats the flag's value.
fn read_url(file: &Path) -> anyhow::Result<String> {
    let mut text = String::new();
    if file == Path::new("-") {
        if std::io::stdin().is_terminal() {
            print_to_stderr("Paste the URL, and press Enter.");
        }
        std::io::stdin().read_line(&mut text).context("cannot read the URL from standard input")?;
    } else {
        text = read_text(file).context("cannot read the file that --url-file names")?;
    }
    ensure!(!text.trim().is_empty(), "--url-file is empty, but it must contain the receiver's URL");
    Ok(text.trim().to_owned())
}

fn to_rows(list: &OwnReceiverList) -> Rows {
    let mut rows = Rows::new(&["name", "format", "kinds", "changed_at_ms", "changed_by", "problem"]);
    for OwnReceiver { name, format, kinds, changed_at_ms, changed_by, problem } in &list.receivers {
        let kinds = if kinds.is_empty() { "default".to_owned() } else { kinds.join(",") };
        rows.push(vec![
            json!(name),
            json!(format),
            json!(kinds),
            json!(changed_at_ms),
            json!(changed_by),
            json!(problem),
        ]);
    }
    rows
}

fn draw(list: &OwnReceiverList) -> String {
    let rows = to_rows(list);
    let table = if rows.is_empty() { "The tenant has no receivers of its own.\n".to_owned() } else { rows.draw() };
    let hosts = match list.allowed_hosts.join(", ") {
        none if none.is_empty() => "To set one, ask the operator to allow its host.".to_owned(),
        hosts => format!("Allowed hosts: {hosts}"),
    };
    table + &Screen::for_stdout().paragraph(&hosts, 0)
}
