//! `flamelake top`: the functions that cost most or, with `--by`, the values of a label that cost most.

use anyhow::bail;
use clap::Args;
use flamelake_analysis::type_name::unit_of;
use flamelake_client::query::QueryClient;

use crate::arguments::{SeriesArgs, canonical_label, rows};
use crate::hints::{explain_empty, explain_missing_label};
use crate::output::rows::Format;
use crate::output::terminal::{Screen, remark};
use crate::output::top;
use crate::view::View;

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
    /// Sort by the cost including called functions, not by own cost.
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

async fn show_functions(
    view: &View,
    queries: &QueryClient,
    rows: Option<usize>,
    cumulative: bool,
) -> anyhow::Result<()> {
    let (tree, profile_type) = view.tree(queries).await?;
    let unit = unit_of(&profile_type);
    let canvas = view.canvas(queries, &profile_type, &unit);
    let found = top::top_rows(&tree, rows.unwrap_or(usize::MAX), cumulative);
    let table = || top::top(&tree, view.rows(rows, 4), cumulative, &canvas);
    view.show(queries, &found, || view.with_heading(queries, &profile_type, &table())).await
}

async fn show_groups(view: &View, queries: &QueryClient, label: &str, rows: Option<usize>) -> anyhow::Result<()> {
    let found = view.profile_type(queries).await?;
    let profile_type = found.clone().unwrap_or_default();
    let label = &canonical_label(label);
    let unit = unit_of(&profile_type);
    let mut groups = match found {
        Some(_) => queries.groups(&profile_type, Some(label)).await?,
        None => Vec::new(),
    };
    let canvas = view.canvas(queries, &profile_type, &unit);
    let table = top::groups(&groups, view.rows(rows, 3), label, &canvas);
    let is_absent = !groups.is_empty() && groups.iter().all(|group| group.name.is_empty());
    groups.truncate(rows.unwrap_or(usize::MAX));
    view.show(queries, &top::group_rows(&groups), || view.with_heading(queries, &profile_type, &table)).await?;
    if is_absent {
        remark(&format!("flamelake: {}", explain_missing_label(queries, label).await));
    }
    Ok(())
}

/// Returns the table of `flamelake top` as text, for `flamelake watch`.
pub(crate) async fn draw_top(queries: &QueryClient, rows: Option<usize>, cumulative: bool) -> anyhow::Result<String> {
    let view = View { screen: Screen::of_stdout(), format: Format::Table, fail_if_empty: false, has_heading: true };
    let Some(profile_type) = queries.profile_type().await? else { bail!(explain_empty(queries).await) };
    let (tree, unit) = (queries.tree(&profile_type).await?, unit_of(&profile_type));
    let table = top::top(&tree, view.rows(rows, 4), cumulative, &view.canvas(queries, &profile_type, &unit));
    Ok(view.with_heading(queries, &profile_type, &table))
}
