//! `flamelake query types` and `flamelake query labels`: lists of names.

use flamelake_client::query::QueryClient;
use serde_json::json;

use crate::hints::{explain_missing_label, show_warnings};
use crate::output::rows::Rows;
use crate::view::View;

pub(super) async fn list(
    view: &View,
    queries: &QueryClient,
    column: &'static str,
    names: Vec<String>,
) -> anyhow::Result<()> {
    let (rows, table) = rows_and_table(view, column, &names);
    view.show(queries, &rows, || table).await
}

pub(super) async fn label_values(view: &View, queries: &QueryClient, label: &str) -> anyhow::Result<()> {
    let (rows, table) = rows_and_table(view, "value", &queries.label_values(label).await?);
    view.print(&rows, || table)?;
    show_warnings(queries.client());
    match rows.is_empty() {
        true if queries.label_names().await?.is_empty() => view.report_empty(queries).await,
        true => view.report_missing(explain_missing_label(queries, label).await),
        false => Ok(()),
    }
}

fn rows_and_table(view: &View, column: &'static str, names: &[String]) -> (Rows, String) {
    let mut rows = Rows::new(&[column]);
    for name in names {
        rows.push(vec![json!(name)]);
    }
    (rows, names.iter().map(|name| format!("{}\n", view.screen.escape_name(name))).collect())
}
