//! `flamelake admin queries`: lists and cancels the queries of the whole cluster.

use axum::http::Method;
use clap::{Args, Subcommand};
use flamelake_config::format_duration;
use flamelake_wire::queries::{ListedQuery, QueryList};
use serde_json::{Value, json};

use super::api::ApiArgs;
use crate::output::rows::CliOutputFormat;
use crate::output::terminal::{print_error, print_to_stdout};

const TABLE_COLUMNS: &[&str] = &[
    "id",
    "state",
    "started_at_ms",
    "queued",
    "running",
    "rows_read",
    "bytes_read",
    "tenant",
    "caller",
    "method",
    "range",
    "selector",
];
const ALL_COLUMNS: &[&str] = &[
    "id",
    "state",
    "started_at_ms",
    "queued_ms",
    "running_ms",
    "rows_read",
    "bytes_read",
    "querier",
    "tenant",
    "caller",
    "method",
    "from_ms",
    "until_ms",
    "selector",
];

#[derive(Debug, Args)]
pub(crate) struct Queries {
    #[command(subcommand)]
    action: Option<Action>,
    #[command(flatten)]
    api: ApiArgs,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// List the queued and running queries, and then the recently slow ones. This is the default. With --tenant, list only those of one
    /// tenant.
    List,
    /// Cancel a query, on every member that works on it.
    Cancel {
        /// The id from the list.
        id: String,
    },
}

impl Queries {
    pub(super) async fn run(self) -> anyhow::Result<()> {
        let api = self.api.open()?;
        if let Some(Action::Cancel { id }) = &self.action {
            let query = api.call(Method::POST, &["queries", id, "cancel"], &[], None).await?;
            return match self.api.output {
                CliOutputFormat::Table => {
                    let ListedQuery { id, tenant, .. } = serde_json::from_value(query)?;
                    print_to_stdout(&format!("cancelled the query {id} of tenant {tenant}\n"))
                }
                _ => self.api.print(&query, ALL_COLUMNS),
            };
        }
        let answer = api.get(&["queries"], &[("tenant", self.api.target.tenant.as_deref())]).await?;
        let QueryList { queries, unanswered } = serde_json::from_value(answer)?;
        match self.api.output {
            CliOutputFormat::Table => self.api.print(&queries.iter().map(to_table_row).collect(), TABLE_COLUMNS)?,
            _ => self.api.print(&json!(queries), ALL_COLUMNS)?,
        }
        for querier in unanswered {
            print_error(&anyhow::anyhow!("the list lacks the queries of {querier}"));
        }
        Ok(())
    }
}

/// Adds the columns that show durations with their units.
fn to_table_row(query: &ListedQuery) -> Value {
    let show_seconds = |ms: u64| format!("{:.1}s", ms as f64 / 1000.0);
    let range_ms = query.from_ms.zip(query.until_ms).map(|(from, until)| until.saturating_sub(from).max(0));
    let range = range_ms.map(|ms| std::time::Duration::from_secs(ms.unsigned_abs() / 1000));
    let mut row = json!(query);
    row["queued"] = json!(show_seconds(query.queued_ms));
    row["running"] = json!(show_seconds(query.running_ms));
    row["range"] = json!(range.map(format_duration));
    row
}
