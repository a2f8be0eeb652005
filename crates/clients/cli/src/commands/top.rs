//! `flamelake top`: the functions that cost most or, with `--by`, the values of a label that cost most.

use anyhow::ensure;
use clap::Args;
use flamelake_client::query::QueryClient;
use flamelake_client::readings::{ProfileReportRequest, ProfileReportSection, TABLE_ROWS_MAX};
use flamelake_query_model::function_series::SelfOrTotal;
use flamelake_readings::report::AggregatedProfileReport;

use crate::arguments::{SeriesArgs, canonical_label, rows};
use crate::hints::{explain_empty, explain_missing_label, note_lines};
use crate::output::rows::CliOutputFormat;
use crate::output::terminal::{Screen, print_to_stderr};
use crate::output::top;
use crate::view::View;

/// Number of terminal lines that the table of functions needs in addition to its rows and the server's notes.
const FUNCTION_LINES: usize = 4;
const GROUP_LINES: usize = 3;

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  flamelake top shop
  flamelake top shop -t memory --from yesterday
  flamelake top --by service_name -t memory      rank services by the memory they use")]
pub(crate) struct Top {
    #[command(flatten)]
    pub(super) which: SeriesArgs,
    /// Maximum number of rows. Default: what fits on the terminal, 30 in a pipe, all in JSON and CSV.
    #[arg(long, short = 'n', value_parser = rows)]
    rows: Option<usize>,
    /// Sort by the cost including called functions, not by the cost of the function itself.
    #[arg(long)]
    cumulative: bool,
    /// Rank the values of this label instead of functions.
    #[arg(long, value_name = "LABEL")]
    by: Option<String>,
}

impl Top {
    pub(super) async fn show(&self, view: &View, queries: &QueryClient) -> anyhow::Result<()> {
        match &self.by {
            Some(label) => show_groups(view, queries, label, self.rows).await,
            None => show_functions(view, queries, self.rows, self.cumulative).await,
        }
    }
}

/// Returns how many rows to request from the server. This is `rows` if the user specified it. Otherwise, a table gets as many rows as fit
/// on the screen, and JSON and CSV get all rows.
fn limit(view: &View, rows: Option<usize>, other_lines: usize) -> Option<usize> {
    Some(if view.format == CliOutputFormat::Table {
        view.rows(rows, other_lines).max(1)
    } else {
        rows.unwrap_or(TABLE_ROWS_MAX)
    })
}

/// Counts the terminal lines needed for the report's notes, and for the line that states the resource prices behind its cost estimates.
fn count_further_lines(view: &View, report: &AggregatedProfileReport) -> usize {
    view.count_note_lines(report) + usize::from(report.prices.is_some())
}

/// Returns a copy of the report to draw as a table, without its resource prices unless the output is a terminal. Prices add a column to the
/// table, which could break scripts that read columns by position.
fn for_table(view: &View, report: &AggregatedProfileReport) -> AggregatedProfileReport {
    AggregatedProfileReport { prices: report.prices.clone().filter(|_| view.screen.is_terminal), ..report.clone() }
}

fn functions_request(
    view: &View,
    queries: &QueryClient,
    rows: Option<usize>,
    cumulative: bool,
) -> ProfileReportRequest {
    ProfileReportRequest {
        include: vec![ProfileReportSection::Functions],
        by: if cumulative { SelfOrTotal::Total } else { SelfOrTotal::Own },
        limit: limit(view, rows, FUNCTION_LINES),
        ..queries.new_cost_report_request()
    }
}

fn draw_functions(
    view: &View,
    queries: &QueryClient,
    report: &AggregatedProfileReport,
    rows: Option<usize>,
    cumulative: bool,
) -> String {
    let rows = view.rows(rows, FUNCTION_LINES + count_further_lines(view, report));
    view.with_report_head(queries, report, &top::top(&for_table(view, report), rows, cumulative, &view.screen))
}

async fn show_functions(
    view: &View,
    queries: &QueryClient,
    rows: Option<usize>,
    cumulative: bool,
) -> anyhow::Result<()> {
    let request = functions_request(view, queries, rows, cumulative);
    let report = view.fetch_report(queries, &request).await?;
    let table = || draw_functions(view, queries, &report, rows, cumulative);
    view.show_report(queries, &request, &report, &top::top_rows(&report), table).await
}

async fn show_groups(view: &View, queries: &QueryClient, label: &str, rows: Option<usize>) -> anyhow::Result<()> {
    let label = &canonical_label(label);
    let request = ProfileReportRequest {
        group_by: vec![label.clone()],
        limit: limit(view, rows, GROUP_LINES),
        ..queries.new_cost_report_request()
    };
    let report = view.fetch_report(queries, &request).await?;
    let table = || {
        let rows = view.rows(rows, GROUP_LINES + count_further_lines(view, &report));
        view.with_report_head(queries, &report, &top::groups(&for_table(view, &report), rows, label, &view.screen))
    };
    view.show_report(queries, &request, &report, &top::group_rows(&report), table).await?;
    if report.groups_found == 1 && report.groups.iter().all(|group| group.labels.is_empty()) {
        print_to_stderr(&format!("flamelake: {}", explain_missing_label(queries, label).await));
    }
    Ok(())
}

/// Returns the table of `flamelake top` as text, for `flamelake watch`. The notes are part of it, because the screen is cleared each time.
pub(crate) async fn draw_top(queries: &QueryClient, rows: Option<usize>, cumulative: bool) -> anyhow::Result<String> {
    let view =
        View { screen: Screen::for_stdout(), format: CliOutputFormat::Table, fail_if_empty: false, has_heading: true };
    let report = queries.fetch_profile_report(&functions_request(&view, queries, rows, cumulative)).await?;
    ensure!(report.total.profiles > 0, explain_empty(queries).await);
    let notes = note_lines(&report, false).into_iter().map(|line| format!("{}\n", view.screen.escape_name(&line)));
    Ok(draw_functions(&view, queries, &report, rows, cumulative) + &notes.collect::<String>())
}
