//! `flamelake callers`: the callers of a function, with its cost from each of them.

use anyhow::{Context as _, bail, ensure};
use clap::Args;
use flamelake_analysis::function_name::best_matches;
use flamelake_client::query::QueryClient;
use flamelake_client::readings::{Part, ROWS_MAX, ReadingsRequest, escape_regex};
use flamelake_model::function_series::FunctionValue;

use crate::arguments::SeriesArgs;
use crate::exit::Exit;
use crate::hints::{explain_empty, show_notes};
use crate::output::flamegraph::{FrameLimits, flamegraph, flamegraph_rows};
use crate::time::show_range;
use crate::view::View;

/// Maximum number of other matching functions to mention besides the chosen one.
const OTHERS: usize = 5;

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  flamelake callers shop json.Marshal
  flamelake callers shop pod=shop-1 gcDrain")]
pub(crate) struct Callers {
    /// Optional services or LABEL=VALUE words, then the function's name or a part of it.
    #[arg(required = true, value_name = "[SERVICE|LABEL=VALUE] FUNCTION")]
    words: Vec<String>,
    /// Smallest share of the function's cost that a caller must have to be shown. Default: what fits on the terminal, 0.5 in a
    /// pipe.
    #[arg(long, value_name = "PERCENT")]
    min_percent: Option<f64>,
    /// Maximum number of caller levels shown.
    #[arg(long, default_value_t = 256)]
    depth: usize,
}

impl Callers {
    /// The words that select series, which are all but the last one.
    pub(super) fn which(&self) -> SeriesArgs {
        SeriesArgs { words: self.words.split_last().map(|(_, words)| words.to_vec()).unwrap_or_default() }
    }

    pub(super) async fn show(&self, view: &View, queries: &QueryClient) -> anyhow::Result<()> {
        let text = self.words.last().context("a function")?;
        let cut = FrameLimits { min_percent: self.min_percent, depth_max: self.depth };
        let functions = find_functions(view, queries, text).await?;
        let (function, others) = functions.split_first().context("a function")?;
        let request = ReadingsRequest {
            include: vec![Part::Callers],
            functions: vec![function.clone()],
            depth: Some(self.depth),
            ..queries.request()
        };
        let report = view.fetch_report(queries, &request).await?;
        let table = || {
            let share = report.callers.first().map_or(0.0, |root| root.total.share * 100.0);
            let mut head = format!("{} is in {share:.1}% of all; its callers:\n", view.screen.fit_name(function, 34));
            if !others.is_empty() {
                let others = format!("{text:?} is also in: {}", others[..others.len().min(OTHERS)].join(", "));
                head = format!("{}\n{head}", view.screen.fit_name(&others, 0));
            }
            let lines = 1 + head.lines().count() + view.count_note_lines(&report);
            view.with_report_head(queries, &report, &(head + &flamegraph(&report.callers, cut, &view.screen, lines)))
        };
        view.show_report(queries, &request, &report, &flamegraph_rows(&report.callers, cut, &report.total), table).await
    }
}

/// Returns the functions that `text` may refer to, costliest first. It fails if no function matches.
async fn find_functions(view: &View, queries: &QueryClient, text: &str) -> anyhow::Result<Vec<String>> {
    let request = ReadingsRequest {
        include: vec![Part::Functions],
        regex: Some(format!("(?is).*{}.*", escape_regex(text))),
        by: FunctionValue::Total,
        limit: Some(ROWS_MAX),
        ..queries.request()
    };
    let report = view.fetch_report(queries, &request).await?;
    let names: Vec<&str> = report.functions.iter().map(|row| row.function.as_str()).collect();
    let found = best_matches(&names, text);
    if found.is_empty() {
        show_notes(&report, false);
        ensure!(report.total.profiles > 0, Exit::Empty(explain_empty(queries).await));
        bail!(Exit::Empty(format!(
            "nothing found: no function of {} has a name with {text:?} from {}",
            queries.selector,
            show_range([report.from_ms, report.until_ms])
        )));
    }
    Ok(found.into_iter().map(str::to_owned).collect())
}
