//! The steps that all query commands share: printing a result in the chosen format, and reporting an empty one.

use anyhow::{bail, ensure};
use flamelake_analysis::call_tree::CallTree;
use flamelake_analysis::type_name::{is_cpu_time, short_name};
use flamelake_client::query::QueryClient;

use crate::exit::Exit;
use crate::hints::explain_empty;
use crate::output::canvas::Canvas;
use crate::output::rows::{Format, Rows};
use crate::output::terminal::{Screen, print, print_drawn, remark};
use crate::time::show_range;

/// Default number of table rows in a pipe. A terminal shows as many as fit.
const ROWS: usize = 30;
/// How a command presents its result.
pub(crate) struct View {
    pub(crate) screen: Screen,
    pub(crate) format: Format,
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
        if rows.is_empty() { self.report_empty(queries).await } else { Ok(()) }
    }

    pub(crate) fn print(&self, rows: &Rows, table: impl FnOnce() -> String) -> anyhow::Result<()> {
        match rows.text(self.format) {
            Some(text) => print(&text),
            None if rows.is_empty() => Ok(()),
            None => print_drawn(&table()),
        }
    }

    pub(crate) async fn report_empty(&self, queries: &QueryClient) -> anyhow::Result<()> {
        self.report_missing(explain_empty(queries).await)
    }

    /// Reports that something was not found: as an error if `fail_if_empty` is set, and otherwise on standard error.
    pub(crate) fn report_missing(&self, text: String) -> anyhow::Result<()> {
        ensure!(!self.fail_if_empty, Exit::Empty(text));
        remark(&format!("flamelake: {text}"));
        Ok(())
    }

    /// Resolves the profile type. Returns `None` if the selection has no profiles.
    pub(crate) async fn profile_type(&self, queries: &QueryClient) -> anyhow::Result<Option<String>> {
        let found = queries.profile_type().await?;
        if found.is_none() && queries.all_profile_types().await?.is_empty() {
            // The tenant has no profiles at all in this range, which is an error even without `--fail-if-empty`.
            bail!(Exit::Empty(explain_empty(queries).await));
        }
        Ok(found)
    }

    /// Fetches the merged tree and its profile type. Both are empty if the selection has no profiles.
    pub(crate) async fn tree(&self, queries: &QueryClient) -> anyhow::Result<(CallTree, String)> {
        let Some(profile_type) = self.profile_type(queries).await? else {
            return Ok((CallTree::default(), String::new()));
        };
        Ok((queries.tree(&profile_type).await?, profile_type))
    }

    /// Formats the heading: `process_cpu:cpu of {service_name="shop"}, 2026-11-22 14:00:00 to 15:00:00 UTC`.
    pub(crate) fn head(&self, queries: &QueryClient, profile_type: &str) -> String {
        let text = format!("{} of {}, {}", short_name(profile_type), queries.selector, show_range(queries.range));
        self.screen.fit_name(&text, 0).into_owned()
    }

    pub(crate) fn with_heading(&self, queries: &QueryClient, profile_type: &str, table: &str) -> String {
        if self.has_heading { self.head(queries, profile_type) + "\n" + table } else { table.to_owned() }
    }

    pub(crate) fn canvas<'a>(&self, queries: &QueryClient, profile_type: &str, unit: &'a str) -> Canvas<'a> {
        let [start, end] = queries.range;
        Canvas { screen: self.screen, unit, cpu_ms: is_cpu_time(profile_type).then_some(end - start) }
    }

    /// Returns the requested number of rows, or else the number that fits on the screen.
    pub(crate) fn rows(&self, given: Option<usize>, other_lines: usize) -> usize {
        given.or_else(|| self.screen.rows(other_lines)).unwrap_or(ROWS)
    }
}
