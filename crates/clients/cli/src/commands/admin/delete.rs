//! `flamelake admin delete`: permanently deletes profiles, and shows the progress of deletes.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::io::{BufRead, IsTerminal as _, Write as _};
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use clap::{Args, Subcommand};
use flamelake_api::types::v1::Labels;
use flamelake_client::Client;
use flamelake_client::query::QueryClient;
use flamelake_client::readings::ProfileReportRequest;
use flamelake_config::format_duration;
use flamelake_model::label_name;
use flamelake_model::selector::{MatchOp, Matcher, Selector};
use flamelake_readings::shell::quote_for_shell;
use flamelake_runtime::Backoff;
use flamelake_runtime::clock::SystemClock;
use flamelake_wire::deletes::{
    DeleteProfilesRequestBody, DeleteRequestList, DeleteRequestState, DeleteRequestStatus, HourlySumsDeleteRequest,
};
use serde_json::json;

use crate::arguments::SeriesArgs;
use crate::exit::ErrorWithExitCode;
use crate::hints::{explain_empty, open_queries, show_warnings};
use crate::output::terminal::{escape_controls, print_to_stderr, print_to_stdout};
use crate::target::Target;
use crate::time;
use crate::time::{Zone, format_utc as show_time};

/// The first and the longest pause between polls of a delete in progress.
const WAITS: [Duration; 2] = [Duration::from_millis(250), Duration::from_secs(10)];
/// Stop waiting after this many consecutive failed polls.
const FAILURES_MAX: u32 = 60;

#[derive(Debug, Subcommand)]
pub(crate) enum Delete {
    /// Delete the matching profiles that the server has acknowledged so far.
    Create(Create),
    /// List the newest deletes of the tenant.
    List(List),
    /// Show one delete request, with its final report once it is done. Ends with exit code 5 if profiles that may match are still stored.
    Show(Show),
}

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  flamelake admin delete create shop
  flamelake admin delete create shop pod=shop-1 --until yesterday --wait

Exit code with --wait: 5 if profiles that can match were kept, such as those in hourly sums")]
pub(crate) struct Create {
    #[command(flatten)]
    which: SeriesArgs,
    /// Series to delete, `{}` for all: shop, pod=a or {service_name="my-app"}.
    #[arg(long, short = 'q', value_name = "SELECTOR", required_unless_present = "words")]
    query: Option<String>,
    /// Delete only this profile type.
    #[arg(long = "type", short = 't', value_name = "TYPE")]
    profile_type: Option<String>,
    /// Start of the range. Default: the oldest profile.
    #[arg(long, alias = "since", allow_hyphen_values = true)]
    from: Option<String>,
    /// End of the range. Default: the newest profile.
    #[arg(long, allow_hyphen_values = true)]
    until: Option<String>,
    /// Delete without asking. A script needs this flag to delete all services.
    #[arg(long, short = 'y')]
    yes: bool,
    /// Wait until the delete is done, which takes about as long as the server's catalog.delete-delay. If you stop this command, the delete
    /// continues.
    #[arg(long)]
    wait: bool,
    #[command(flatten)]
    target: Target,
}

#[derive(Debug, Args)]
pub(crate) struct List {
    #[command(flatten)]
    target: Target,
}

#[derive(Debug, Args)]
pub(crate) struct Show {
    /// ID of the delete, as shown by `create` and `list`.
    id: String,
    #[command(flatten)]
    target: Target,
}

fn parse_status(text: &str) -> anyhow::Result<DeleteRequestStatus> {
    serde_json::from_str(text).context("cannot read the server's response")
}

/// Returns the server's explanation of which profiles a delete request could not remove, or `None` if it reports no such profiles.
fn kept_profiles(status: &DeleteRequestStatus) -> Option<&str> {
    status.remaining.as_ref().map(|remaining| remaining.reason.as_str())
}

/// Describes the profiles that a delete could not remove, and suggests a command that deletes them.
fn explain_kept(status: &DeleteRequestStatus, target: &Target) -> Option<String> {
    let mut text = format!("not everything is deleted. {}", kept_profiles(status)?);
    if let Some(HourlySumsDeleteRequest { selector, start, end }) =
        status.remaining.as_ref().and_then(|it| it.whole_hours.as_ref())
    {
        // Include `--url` and `--tenant` in the suggested delete command, so that running it cannot delete another server's or tenant's
        // data by accident.
        let from = start.to_string();
        let until = end.to_string();
        let flags = [
            ("url", Some(&target.url)),
            ("tenant", target.tenant.as_ref()),
            ("query", Some(selector)),
            ("type", status.profile_type.as_ref()),
            ("from", Some(&from)),
            ("until", Some(&until)),
        ];
        let flags =
            flags.into_iter().filter_map(|(name, value)| Some(format!(" --{name}={}", quote_for_shell(value?))));
        text += &format!(
            "\nTo delete the whole hours from {} to {} UTC, with all other profiles in these sums, run:\n  flamelake admin delete create{}",
            show_time(*start),
            show_time(end.saturating_add(1)),
            flags.into_iter().collect::<String>()
        );
    }
    Some(text)
}

/// Returns [`ErrorWithExitCode::Kept`] if the delete left profiles behind, or if a restore has undone it.
fn ensure_nothing_kept(status: &DeleteRequestStatus, target: &Target) -> anyhow::Result<()> {
    if let Some(at_ms) = status.undone_at_ms {
        let text =
            format!("the receipt no longer holds: a restore brought the profiles back at {} UTC", show_time(at_ms));
        return Err(ErrorWithExitCode::Kept(text).into());
    }
    explain_kept(status, target).map_or(Ok(()), |text| Err(ErrorWithExitCode::Kept(text).into()))
}

impl Delete {
    pub(crate) async fn run(self) -> anyhow::Result<()> {
        match self {
            Self::Create(create) => create.run().await,
            Self::List(list) => print_to_stdout(&table(&list.target.client()?.get_text("api/v1/delete").await?)?),
            Self::Show(show) => {
                let text = show.target.client()?.get_text(&format!("api/v1/delete/{}", show.id)).await?;
                print_to_stdout(&pretty(&text)?)?;
                ensure_nothing_kept(&parse_status(&text)?, &show.target)
            }
        }
    }
}

impl Create {
    async fn run(self) -> anyhow::Result<()> {
        let now_ms = SystemClock::shared().unix_nanos() / 1_000_000;
        let selector = self.which.selector(self.query.as_deref().unwrap_or("{}"))?;
        let [start, end] = time::open_range(self.from.as_deref(), self.until.as_deref())?;
        let client = self.target.client()?;
        let times = [start.unwrap_or(1), end.unwrap_or(now_ms)];
        let queries = open_queries(client.clone(), selector.clone(), self.profile_type.clone(), times).await;
        // The server accepts only full profile type IDs. So resolve a short name such as `cpu` before asking the user for confirmation.
        let profile_type =
            if self.profile_type.is_some() { queries.resolve_single_profile_type().await? } else { None };
        if self.profile_type.is_some() && profile_type.is_none() {
            bail!(ErrorWithExitCode::Empty(explain_empty(&queries).await));
        }
        if !self.yes {
            let is_person = std::io::stdin().is_terminal() && std::io::stderr().is_terminal();
            if is_person {
                // The preview reads all of the caller's tenants. If the delete could apply to several tenants, this call fails as the
                // delete itself would.
                client.get_text("api/v1/delete").await?;
                let preview = preview(&queries, start.is_some()).await;
                show_warnings(&client);
                ensure!(
                    is_confirmed(&preview, std::io::stdin().lock())?,
                    "the deletion was not confirmed, so nothing was deleted"
                );
            } else if is_everything(&selector) {
                bail!(
                    "nothing was deleted, because the selector {selector} matches all services and the deletion was not confirmed. Narrow the selector, or repeat the command with `--yes` to delete profiles of all services"
                );
            }
        }
        let body = json!(DeleteProfilesRequestBody { selector, profile_type, start, end });
        let mut answer = client.post_json("api/v1/delete", body.to_string()).await?;
        if self.wait {
            answer = wait_until_done(&client, &self.target, &answer).await?;
        }
        print_to_stdout(&pretty(&answer)?)?;
        if self.wait { ensure_nothing_kept(&parse_status(&answer)?, &self.target) } else { Ok(()) }
    }
}

/// Polls the status of a delete until the delete is done, and returns the body of the server's last response.
async fn wait_until_done(client: &Client, target: &Target, created: &str) -> anyhow::Result<String> {
    let clock = SystemClock::shared();
    let mut row = parse_status(created)?;
    if let Some(at_ms) = row.expected_done_at_ms {
        let zone = Zone::local();
        let wait_s = at_ms.saturating_sub(row.requested_at_ms).max(0).unsigned_abs() / 1000;
        print_to_stderr(&format!(
            "waiting until about {} {} ({}), when the old files are deleted. If you stop this command, the delete continues",
            zone.show(at_ms),
            zone.name(at_ms),
            format_duration(Duration::from_secs(if wait_s < 60 { wait_s } else { wait_s / 60 * 60 }))
        ));
    }
    let mut backoff = Backoff::new(WAITS[0], WAITS[1]);
    let mut failures = 0;
    let mut reported = None;
    loop {
        if reported.replace(row.state) != Some(row.state) {
            print_to_stderr(&describe_state(row.state).join(": "));
            for line in explain_kept(&row, target).iter().flat_map(|text| text.lines()) {
                print_to_stderr(line);
            }
        }
        clock.sleep(backoff.next_pause()).await;
        let answer = match client.get_text(&format!("api/v1/delete/{}", row.id)).await {
            Ok(answer) => answer,
            // Keep polling after an error. The server may be restarting, and will then resume the delete.
            Err(_) if failures < FAILURES_MAX => {
                failures += 1;
                continue;
            }
            Err(error) => return Err(error),
        };
        failures = 0;
        row = parse_status(&answer)?;
        if let Some(receipt) = &row.receipt {
            let took = receipt.done_at_ms.saturating_sub(row.requested_at_ms).max(0).unsigned_abs() / 1000;
            let took = format_duration(Duration::from_secs(took));
            print_to_stderr(&match &receipt.kept {
                _ if row.undone_at_ms.is_some() => format!("done, {took} after the request"),
                None => format!("done: no stored byte is left, {took} after the request. Backups are not covered"),
                Some(kept) => format!("done, {took} after the request. {kept}"),
            });
            return Ok(answer);
        }
    }
}

/// Returns the name of a delete's state and a description for the user.
fn describe_state(state: DeleteRequestState) -> [&'static str; 2] {
    match state {
        DeleteRequestState::Accepted => ["accepted", "waiting for every ingester to write its recent profiles"],
        DeleteRequestState::Rewriting => ["rewriting", "rewriting the blocks without the deleted profiles"],
        DeleteRequestState::Purging => [
            "purging",
            "queries no longer find the deleted profiles; their bytes are deleted after catalog.delete-delay (2 h by default)",
        ],
        DeleteRequestState::Done => ["done", "reading the receipt"],
    }
}

/// Describes the profiles that the delete would remove, for the confirmation prompt. The counts come from queries.
async fn preview(queries: &QueryClient, has_start: bool) -> String {
    let zone = Zone::local();
    let [start, end] = queries.range;
    let until = zone.show(end);
    let name = zone.name(end);
    let range = if has_start {
        // The offsets differ if the range has a daylight saving change.
        let first_name = if zone.name(start) == name { String::new() } else { format!(" {}", zone.name(start)) };
        format!("from {}{first_name} to {until} {name}", zone.show(start))
    } else {
        format!("up to {until} {name}")
    };
    let counted = async {
        let series = queries.fetch_series_labels().await?;
        let mut profiles = 0;
        for profile_type in types(&series) {
            let request =
                ProfileReportRequest { profile_type: profile_type.to_owned(), ..queries.new_cost_report_request() };
            profiles += queries.fetch_profile_report(&request).await?.total.profiles;
        }
        anyhow::Ok(format!("{profiles} profiles in {}", describe_series(&series)))
    };
    match counted.await {
        Ok(counted) => format!("This permanently deletes {counted} {range}."),
        Err(error) => {
            format!(
                "This permanently deletes {} {range}. The profiles could not be counted: {error}.",
                queries.selector
            )
        }
    }
}

fn types(series: &[Labels]) -> BTreeSet<&str> {
    let labels = series.iter().flat_map(|series| &series.labels);
    labels.filter(|label| label.name == label_name::PROFILE_TYPE).map(|label| label.value.as_str()).collect()
}

/// Summarises series: `4 series of 2 services (cart, shop)`.
fn describe_series(series: &[Labels]) -> String {
    const SHOWN: usize = 10;
    let labels = series.iter().flat_map(|series| &series.labels);
    let services: BTreeSet<&str> =
        labels.filter(|label| label.name == label_name::SERVICE_NAME).map(|label| label.value.as_str()).collect();
    let names: Vec<&str> = services.iter().take(SHOWN).copied().collect();
    let more = if services.len() > SHOWN { ", …" } else { "" };
    format!("{} series of {} services ({}{more})", series.len(), services.len(), names.join(", "))
}

fn is_confirmed(preview: &str, mut answers: impl BufRead) -> anyhow::Result<bool> {
    let mut prompt = std::io::stderr();
    write!(prompt, "{}\nType yes to delete: ", escape_controls(preview))?;
    prompt.flush()?;
    let mut answer = String::new();
    answers.read_line(&mut answer)?;
    Ok(answer.trim() == "yes")
}

/// Whether the selector has no matchers, or only the catch-all patterns `.*` and `.+`.
fn is_everything(selector: &str) -> bool {
    let all = |matcher: &Matcher| matcher.op() == MatchOp::Matches && [".*", ".+"].contains(&matcher.value());
    Selector::parse(selector).is_ok_and(|selector| selector.matchers().iter().all(all))
}

fn pretty(text: &str) -> anyhow::Result<String> {
    let value: serde_json::Value = serde_json::from_str(text).context("cannot read the server's response")?;
    Ok(serde_json::to_string_pretty(&value)? + "\n")
}

fn table(text: &str) -> anyhow::Result<String> {
    let DeleteRequestList { deletes } = serde_json::from_str(text).context("cannot read the server's response")?;
    let mut table = format!("{:<26}  {:<9}  {:<19}  SELECTOR\n", "DELETE", "STATE", "REQUESTED");
    for row in deletes {
        let kept = match kept_profiles(&row) {
            _ if row.undone_at_ms.is_some() => "  (undone by a restore)",
            Some(_) => "  (profiles were kept)",
            None => "",
        };
        let DeleteRequestStatus { id, selector, requested_at_ms, .. } = &row;
        let state = describe_state(row.state)[0];
        let by = escape_controls(&row.requested_by);
        let by = if by.is_empty() { String::new() } else { format!("  by {by}") };
        writeln!(table, "{id}  {state:<9}  {:<19}  {selector}{by}{kept}", show_time(*requested_at_ms))?;
    }
    Ok(table)
}

#[cfg(test)]
mod tests {
    use flamelake_api::types::v1::LabelPair;

    use super::*;

    #[test]
    fn deletes_are_shown_as_a_table() {
        let text =
            r#"{"deletes":[{"id":"01ARZ3NDEKTSV4RRFFQ69G5FAV","state":"done","selector":"{}","requested_at_ms":0}]}"#;
        let shown = table(text).unwrap();
        assert!(shown.ends_with("01ARZ3NDEKTSV4RRFFQ69G5FAV  done       1970-01-01 00:00:00  {}\n"), "{shown}");
        assert!(table("no").is_err());
    }

    #[test]
    fn only_yes_deletes() {
        for (answer, expected) in [("yes\n", true), (" yes ", true), ("y\n", false), ("\n", false), ("", false)] {
            assert_eq!(is_confirmed("This deletes much.", answer.as_bytes()).unwrap(), expected, "{answer:?}");
        }
        for (selector, expected) in [
            ("{}", true),
            ("{service_name=~\".+\"}", true),
            ("{service_name=\"shop\"}", false),
            ("{service_name=~\".*\", pod=\"a\"}", false),
        ] {
            assert_eq!(is_everything(selector), expected, "{selector}");
        }
        let of = |service: &str| {
            let label = LabelPair { name: "service_name".to_owned(), value: service.to_owned() };
            Labels { labels: vec![label] }
        };
        assert_eq!(describe_series(&[of("shop"), of("cart"), of("shop")]), "3 series of 2 services (cart, shop)");
    }
}
