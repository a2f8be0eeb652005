//! Resolves the function argument of `flamelake callers` and `flamelake list` to one function name.

use anyhow::{Context as _, bail, ensure};
use clap::Args;
use flamelake_client::function_name::find_best_matching_names;
use flamelake_client::query::QueryClient;
use flamelake_client::readings::{ProfileReportRequest, ProfileReportSection, TABLE_ROWS_MAX, escape_regex};
use flamelake_query_model::function_series::SelfOrTotal;

use crate::arguments::SeriesArgs;
use crate::exit::ErrorWithExitCode;
use crate::hints::{explain_empty, show_notes};
use crate::time::show_range;
use crate::view::View;

/// Maximum number of other matching functions to mention besides the chosen one.
const OTHERS: usize = 5;

#[derive(Debug, Args)]
pub(crate) struct FunctionArgs {
    /// Optional services or LABEL=VALUE words, then the function's name or a part of it.
    #[arg(required = true, value_name = "[SERVICE|LABEL=VALUE] FUNCTION")]
    words: Vec<String>,
}

impl FunctionArgs {
    /// Returns the arguments that select series, which are all but the last one.
    pub(crate) fn series_args(&self) -> SeriesArgs {
        SeriesArgs { words: self.words.split_last().map(|(_, words)| words.to_vec()).unwrap_or_default() }
    }

    /// Returns the last argument, which is the function's name or a part of it.
    pub(crate) fn text(&self) -> anyhow::Result<&str> {
        self.words.last().map(String::as_str).context("the function name is missing")
    }

    /// Returns the function that best matches the last argument, and a line that lists other matches. The line is empty
    /// if nothing else matches.
    pub(crate) async fn find(&self, view: &View, queries: &QueryClient) -> anyhow::Result<(String, String)> {
        let text = self.text()?;
        let mut others = find_functions(view, queries, text).await?;
        let function = others.remove(0);
        others.truncate(OTHERS);
        let line = format!("{text:?} is also in: {}", others.join(", "));
        Ok((function, if others.is_empty() { String::new() } else { format!("{}\n", view.screen.fit_name(&line, 0)) }))
    }
}

/// Returns the functions that `text` may refer to, costliest first. It fails if no function matches.
async fn find_functions(view: &View, queries: &QueryClient, text: &str) -> anyhow::Result<Vec<String>> {
    let request = ProfileReportRequest {
        include: vec![ProfileReportSection::Functions],
        regex: Some(format!("(?is).*{}.*", escape_regex(text))),
        by: SelfOrTotal::Total,
        limit: Some(TABLE_ROWS_MAX),
        ..queries.new_cost_report_request()
    };
    let report = view.fetch_report(queries, &request).await?;
    let names: Vec<&str> = report.functions.iter().map(|row| row.function.as_str()).collect();
    let found = find_best_matching_names(&names, text);
    if found.is_empty() {
        show_notes(&report, false);
        ensure!(report.total.profiles > 0, ErrorWithExitCode::Empty(explain_empty(queries).await));
        bail!(ErrorWithExitCode::Empty(format!(
            "nothing found: no function of {} has a name that contains {text:?}, in the profiles from {}",
            queries.selector,
            show_range([report.from_ms, report.until_ms])
        )));
    }
    Ok(found.into_iter().map(str::to_owned).collect())
}
