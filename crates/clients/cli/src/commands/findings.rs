//! `flamelake findings`: lists the problems that the server has detected, dismisses them, has a time range analysed again, or tests
//! the receivers.

use anyhow::bail;
use clap::builder::PossibleValuesParser;
use clap::{ArgGroup, Args};
use flamelake_client::Client;
use flamelake_client::findings::{DismissalTerms, FINDINGS_MAX, FindingsRequest};
use flamelake_detection::finding::{FindingKind, FindingList};
use flamelake_runtime::clock::SystemClock;
use flamelake_wire::moment::parse_future_duration_ms;

use crate::arguments::rows;
use crate::exit::ErrorWithExitCode;
use crate::output::findings::{describe_dismissal, finding, finding_rows};
use crate::output::receivers::report_test;
use crate::output::rows::CliOutputFormat;
use crate::output::terminal::{Screen, print_drawn, print_to_stdout};
use crate::target::Target;
use crate::time::{self, Zone};

/// Default maximum number of findings in table output.
const ROWS: usize = 30;

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  flamelake findings
  flamelake findings shop --all
  flamelake findings --refresh 5d      judge five days of imported profiles first
  flamelake findings --dismiss ID --for-good --reason 'nightly job'
  flamelake findings --dismiss-service shop --environment staging --for 2h
  flamelake findings --test-receivers")]
#[command(group = ArgGroup::new("action").conflicts_with_all(["service", "kind", "all", "refresh"]))]
#[command(group = ArgGroup::new("dismissal").args(["dismiss", "dismiss_service"]))]
#[command(group = ArgGroup::new("whole_service").args(["dismiss_service", "restore_service"]))]
pub(crate) struct Findings {
    /// List only the findings of this service.
    service: Option<String>,
    /// List only findings of this kind.
    #[arg(long, ignore_case = true, value_parser = PossibleValuesParser::new(FindingKind::ALL.map(FindingKind::name)))]
    kind: Option<String>,
    /// Also list resolved and dismissed findings.
    #[arg(long)]
    all: bool,
    /// Maximum number of findings. Default: 30, and all in JSON and CSV.
    #[arg(long, short = 'n', value_parser = rows)]
    rows: Option<usize>,
    /// Before listing, analyse the profiles since this time again, such as 5d or yesterday.
    #[arg(long, value_name = "FROM", allow_hyphen_values = true)]
    refresh: Option<String>,
    /// Hide the finding with this ID or link.
    #[arg(long, value_name = "ID", group = "action")]
    dismiss: Option<String>,
    /// Show a dismissed finding again.
    #[arg(long, value_name = "ID", group = "action")]
    restore: Option<String>,
    /// Hide the present and future findings of this service, as during maintenance.
    #[arg(long, value_name = "SERVICE", group = "action")]
    dismiss_service: Option<String>,
    /// End the dismissal of this service.
    #[arg(long, value_name = "SERVICE", group = "action")]
    restore_service: Option<String>,
    /// Dismiss or restore the service only in this environment, such as a namespace or a cluster.
    #[arg(long, value_name = "NAME", requires = "whole_service", value_parser = parse_environment)]
    #[arg(conflicts_with_all = ["dismiss", "restore"])]
    environment: Option<String>,
    /// How long the dismissal lasts, such as 30m, 2h or 7d, even if the problem ends and returns. Default: until the finding is over, or for
    /// a service until you restore it.
    #[arg(long = "for", value_name = "DURATION", requires = "dismissal", value_parser = parse_duration)]
    duration: Option<String>,
    /// Also hide the finding whenever the problem returns, until you restore it.
    #[arg(long, requires = "dismissal", conflicts_with = "duration")]
    for_good: bool,
    /// Why you dismiss it. The reason is stored with the findings.
    #[arg(long, value_name = "TEXT", requires = "dismissal")]
    reason: Option<String>,
    /// Send a test message to each chat and Alertmanager, and show their answers. The test alert can page your team.
    #[arg(long, group = "action")]
    test_receivers: bool,
    /// Output format: table, json or csv. JSON is one object, with the list in `findings` and what was checked in `checked`. With
    /// --test-receivers, it has `receivers`.
    #[arg(long, value_enum, ignore_case = true, default_value_t, value_name = "FORMAT", hide_possible_values = true)]
    output: CliOutputFormat,
    /// End with exit code 3 if there are no findings.
    #[arg(long)]
    fail_if_empty: bool,
    #[command(flatten)]
    target: Target,
}

/// An empty text is probably a variable that was not set. It would not reach the server, so the dismissal would have no end.
fn parse_duration(text: &str) -> Result<String, &'static str> {
    parse_future_duration_ms(text).map(|_| text.to_owned())
}

fn parse_environment(text: &str) -> Result<String, &'static str> {
    match text.trim() {
        "" => Err("name an environment, or leave the option out for all environments"),
        name => Ok(name.to_owned()),
    }
}

impl Findings {
    pub(crate) async fn run(self) -> anyhow::Result<()> {
        let client = self.target.client()?;
        if self.test_receivers {
            return report_test(&client.test_receivers().await?, self.output);
        }
        let id = self.dismiss.as_ref().or(self.restore.as_ref());
        let service = self.dismiss_service.as_ref().or(self.restore_service.as_ref());
        let environment = self.environment.as_deref().unwrap_or_default();
        let list = match (id, service) {
            (Some(id), _) => self.change_finding(&client, id).await?,
            (_, Some(service)) => client.set_service_dismissed(service, environment, self.to_terms()).await?,
            (None, None) => self.list(&client).await?,
        };
        match self.output {
            CliOutputFormat::Table => print_drawn(&self.draw(&list, &client))?,
            CliOutputFormat::Json => print_to_stdout(&(serde_json::to_string_pretty(&list)? + "\n"))?,
            CliOutputFormat::Csv => {
                print_to_stdout(&finding_rows(&list.findings).text(CliOutputFormat::Csv).unwrap_or_default())?
            }
        }
        if self.fail_if_empty && list.findings.is_empty() {
            bail!(ErrorWithExitCode::Empty("there are no findings, and --fail-if-empty is set".to_owned()));
        }
        Ok(())
    }

    /// Returns `None` unless something is to be dismissed.
    fn to_terms(&self) -> Option<DismissalTerms> {
        self.dismiss.as_ref().or(self.dismiss_service.as_ref()).map(|_| DismissalTerms {
            duration: self.duration.clone().unwrap_or_default(),
            for_good: self.for_good,
            reason: self.reason.clone().unwrap_or_default(),
        })
    }

    async fn change_finding(&self, client: &Client, id: &str) -> anyhow::Result<FindingList> {
        let changed = client.set_finding_dismissed(id.trim(), self.to_terms()).await?;
        let request = FindingsRequest { service: changed.service.clone(), ..FindingsRequest::default() };
        // Dismissing or restoring a finding does not return the resource prices on which its cost estimate is based. Request the
        // service's list of findings to get them.
        Ok(FindingList { findings: vec![changed], total: 1, ..client.list_findings(&request).await? })
    }

    async fn list(&self, client: &Client) -> anyhow::Result<FindingList> {
        let service = self.service.clone().unwrap_or_default();
        if let Some(from) = &self.refresh {
            let now_ms = SystemClock::shared().unix_nanos() / 1_000_000;
            let from_ms = time::parse_time_ms(from, now_ms)
                .map_err(|error| ErrorWithExitCode::usage_error(format!("--refresh: {error}")))?;
            client.refresh_findings(&service, from_ms).await?;
        }
        let limit = self.rows.unwrap_or(if self.output == CliOutputFormat::Table { ROWS } else { FINDINGS_MAX });
        let kind = self.kind.as_deref().unwrap_or_default().to_ascii_lowercase();
        Ok(client.list_findings(&FindingsRequest { service, kind, all: self.all, limit }).await?)
    }

    fn draw(&self, list: &FindingList, client: &Client) -> String {
        let screen = Screen::for_stdout();
        let zone = Zone::local();
        let draw = |one| finding(one, &self.target.finding_link(client, one), zone, &screen);
        let mut parts: Vec<String> = list.findings.iter().map(draw).collect();
        if list.total > list.findings.len() {
            parts.push(screen.more_rows(list.total - list.findings.len()));
        }
        parts.extend(list.dismissals.iter().map(|dismissal| screen.paragraph(&describe_dismissal(dismissal, zone), 0)));
        parts.extend(list.notes.iter().map(|note| screen.paragraph(&note.text, 0)));
        let recency = list.checked.describe_recency(|ms| zone.show_minute(ms));
        let last = match list.describe_emptiness(self.all) {
            Some(_) if self.dismiss_service.is_some() => ["", ""],
            Some(emptiness) => [emptiness, &list.checked.summary],
            None if list.findings.iter().any(|one| one.cost_per_year.is_some()) => [&list.price_note, ""],
            None => ["", ""],
        };
        let sentences: Vec<&str> = last.into_iter().chain([recency.as_str()]).filter(|text| !text.is_empty()).collect();
        parts.extend((!sentences.is_empty()).then(|| screen.paragraph(&sentences.join(" "), 0)));
        parts.join("\n")
    }
}
