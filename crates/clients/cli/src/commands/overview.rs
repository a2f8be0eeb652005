//! `flamelake overview` and `flamelake trace`: summarise the profiles of one service or one traced request. Each
//! command sends one request to the server.

use anyhow::{bail, ensure};
use clap::{Args, ValueEnum};
use flamelake_client::selector::selected_service_names;
use serde::Serialize;

use crate::arguments::SeriesArgs;
use crate::exit::ErrorWithExitCode;
use crate::hints::{explain_empty, open_queries};
use crate::output::overview::{draw_overview, draw_trace};
use crate::output::terminal::{Screen, print_drawn, print_to_stdout};
use crate::target::Target;
use crate::time::{self, Zone};

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  flamelake overview shop
  flamelake overview shop pod=shop-1 --from 6h")]
pub(crate) struct Overview {
    #[command(flatten)]
    common: CommonArgs,
}

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  flamelake trace 4bf92f3577b34da6a3ce929d0e0e4736
  flamelake trace 00f067aa0ba902b7 shop --from 1d")]
pub(crate) struct Trace {
    /// Trace id or span id, or a text that has one, such as a traceparent or a line of a log.
    id: String,
    #[command(flatten)]
    common: CommonArgs,
}

#[derive(Debug, Args)]
struct CommonArgs {
    #[command(flatten)]
    which: SeriesArgs,
    /// Start of the range: 2h, yesterday, 10:30, now-1h, 2026-11-22T15:00:00Z or Unix seconds.
    #[arg(long, alias = "since", default_value = "now-1h", allow_hyphen_values = true)]
    from: String,
    /// End of the range, in the same formats.
    #[arg(long, default_value = "now", allow_hyphen_values = true)]
    until: String,
    /// Output format.
    #[arg(long, value_enum, ignore_case = true, default_value_t, value_name = "FORMAT")]
    output: DocumentFormat,
    #[command(flatten)]
    target: Target,
}

#[derive(Clone, Copy, Debug, Default, ValueEnum)]
pub(super) enum DocumentFormat {
    /// Text for the terminal.
    #[default]
    Table,
    /// The server's whole response, as one object.
    Json,
}

impl DocumentFormat {
    pub(super) fn print(self, document: &impl Serialize, draw: impl FnOnce(&Screen) -> String) -> anyhow::Result<()> {
        match self {
            Self::Table => print_drawn(&draw(&Screen::for_stdout())),
            Self::Json => print_to_stdout(&(serde_json::to_string_pretty(document)? + "\n")),
        }
    }
}

impl Overview {
    pub(crate) async fn run(self) -> anyhow::Result<()> {
        let CommonArgs { which, from, until, target, .. } = &self.common;
        let selector = which.selector("{}")?;
        ensure!(
            selected_service_names(&selector).len() == 1,
            ErrorWithExitCode::Usage(
                "an overview covers exactly one service, so name one service: flamelake overview shop".to_owned()
            )
        );
        let range = time::range("", from, until)?;
        let client = target.client()?;
        let overview = client.fetch_service_overview(&selector, range).await?;
        if overview.findings.is_empty()
            && overview.leads.is_empty()
            && overview.kinds.iter().all(|kind| kind.total.profiles == 0)
        {
            bail!(ErrorWithExitCode::Empty(explain_empty(&open_queries(client, selector, None, range).await).await));
        }
        let links: Vec<_> = overview.findings.iter().map(|it| target.finding_link(&client, it)).collect();
        self.common.output.print(&overview, |screen| draw_overview(&overview, &links, Zone::local(), screen))
    }
}

impl Trace {
    pub(crate) async fn run(self) -> anyhow::Result<()> {
        let CommonArgs { which, from, until, target, .. } = &self.common;
        let range = time::range("", from, until)?;
        let report = target.client()?.find_trace(&self.id, &which.selector("{}")?, range).await?;
        self.common.output.print(&report, |screen| draw_trace(&report, screen))?;
        ensure!(
            !report.parts.is_empty(),
            ErrorWithExitCode::Empty(format!(
                "{} has no samples from {}",
                report.describe_id(),
                time::show_range(range)
            ))
        );
        Ok(())
    }
}
