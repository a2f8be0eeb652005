//! The steps that all query commands share: printing a result in the chosen format, and reporting an empty one.

use anyhow::{bail, ensure};
use flamelake_client::overview::filters_by_trace_or_span;
use flamelake_client::query::QueryClient;
use flamelake_client::readings::{ProfileReportRequest, TABLE_ROWS_MAX};
use flamelake_readings::report::AggregatedProfileReport;
use flamelake_readings::type_name::short_profile_type_name;

use crate::exit::ErrorWithExitCode;
use crate::hints::{ask_why_empty, explain_empty, note_lines, show_notes, show_warnings};
use crate::output::rows::{CliOutputFormat, Rows};
use crate::output::terminal::{Screen, print_drawn, print_to_stderr, print_to_stdout};
use crate::time::show_range;

/// Default number of table rows in a pipe. A terminal shows as many as fit.
const ROWS: usize = 30;
/// How a command presents its result.
pub(crate) struct View {
    pub(crate) screen: Screen,
    pub(crate) format: CliOutputFormat,
    pub(crate) fail_if_empty: bool,
    /// Whether tables get a heading with the profile type, selector and range. `flamelake query` omits it in a pipe, so that scripts that
    /// parse its output keep working.
    pub(crate) has_heading: bool,
}

impl View {
    /// Prints the rows as JSON or CSV, or else draws the table. If there are no rows, it explains why.
    pub(crate) async fn show(
        &self,
        queries: &QueryClient,
        rows: &Rows,
        table: impl FnOnce() -> String,
    ) -> anyhow::Result<()> {
        self.print(rows, table)?;
        show_warnings(queries.client());
        if rows.is_empty() { self.report_empty(queries).await } else { Ok(()) }
    }

    pub(crate) fn print(&self, rows: &Rows, table: impl FnOnce() -> String) -> anyhow::Result<()> {
        match rows.text(self.format) {
            Some(text) => print_to_stdout(&text),
            None if rows.is_empty() => Ok(()),
            None => print_drawn(&table()),
        }
    }

    pub(crate) async fn report_empty(&self, queries: &QueryClient) -> anyhow::Result<()> {
        self.report_missing(explain_empty(queries).await)
    }

    /// Reports that something was not found: as an error if `fail_if_empty` is set, and otherwise on standard error.
    pub(crate) fn report_missing(&self, text: String) -> anyhow::Result<()> {
        ensure!(!self.fail_if_empty, ErrorWithExitCode::Empty(text));
        print_to_stderr(&format!("flamelake: {text}"));
        Ok(())
    }

    /// Fetches a report. If the tenant has no profiles at all in the range, that is an error even without
    /// `--fail-if-empty`.
    pub(crate) async fn fetch_report(
        &self,
        queries: &QueryClient,
        request: &ProfileReportRequest,
    ) -> anyhow::Result<AggregatedProfileReport> {
        let report = queries.fetch_profile_report(request).await?;
        if report.profile_types.is_empty() && queries.all_profile_types().await?.is_empty() {
            show_notes(&report, false);
            bail!(ErrorWithExitCode::Empty(explain_empty(queries).await));
        }
        Ok(report)
    }

    /// Prints a report as [`Self::show`] does, followed by the server's notes. If profiles were found but have no samples, the result
    /// counts as zero cost and not as empty.
    pub(crate) async fn show_report(
        &self,
        queries: &QueryClient,
        request: &ProfileReportRequest,
        report: &AggregatedProfileReport,
        rows: &Rows,
        table: impl FnOnce() -> String,
    ) -> anyhow::Result<()> {
        let has_profiles = report.total.profiles > 0;
        match rows.text(self.format) {
            Some(text) => print_to_stdout(&text)?,
            None if has_profiles => print_drawn(&table())?,
            None => {}
        }
        // Print the server's note about omitted rows only for JSON and CSV without `--rows`. A table already says how many rows it omits,
        // and a user who sets `--rows` expects rows to be omitted.
        show_notes(report, self.format != CliOutputFormat::Table && request.limit == Some(TABLE_ROWS_MAX));
        if has_profiles
            && report.total.sum == 0
            && filters_by_trace_or_span(&queries.selector)
            && let Some(reason) = ask_why_empty(queries).await
        {
            print_to_stderr(&format!("flamelake: {reason}"));
        }
        if has_profiles { Ok(()) } else { self.report_empty(queries).await }
    }

    /// The number of lines that the notes of a report take up on the screen.
    pub(crate) fn count_note_lines(&self, report: &AggregatedProfileReport) -> usize {
        let columns = self.screen.size.map_or(usize::MAX, |(columns, _)| columns.max(1));
        note_lines(report, false).iter().map(|line| line.chars().count().div_ceil(columns)).sum()
    }

    /// Returns the heading of a report: its profile types, its selector and the range that the server read.
    pub(crate) fn report_head(&self, queries: &QueryClient, report: &AggregatedProfileReport) -> String {
        self.screen.fit_name(&title_of(queries, report), 0).into_owned()
    }

    pub(crate) fn with_report_head(
        &self,
        queries: &QueryClient,
        report: &AggregatedProfileReport,
        table: &str,
    ) -> String {
        if self.has_heading { self.report_head(queries, report) + "\n" + table } else { table.to_owned() }
    }

    /// Returns how many table rows to show. This is `given` if set, or else the number that fits on the terminal besides `other_lines`. If
    /// the terminal's size is unknown, it is `ROWS`.
    pub(crate) fn rows(&self, given: Option<usize>, other_lines: usize) -> usize {
        given.or_else(|| self.screen.rows(other_lines)).unwrap_or(ROWS)
    }
}

/// Returns a title with the profile types, the selection and the time range of a report.
pub(crate) fn title_of(queries: &QueryClient, report: &AggregatedProfileReport) -> String {
    let mut names: Vec<String> = report.profile_types.iter().map(|id| short_profile_type_name(id)).collect();
    names.dedup();
    let selection = format!("{} {}", queries.selector, queries.stacks);
    format!("{} of {}, {}", names.join(" + "), selection.trim_end(), show_range([report.from_ms, report.until_ms]))
}
