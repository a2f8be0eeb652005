//! `flamelake callers`: the callers of a function, with its cost from each of them.

use anyhow::{Context as _, bail, ensure};
use clap::Args;
use flamelake_analysis::call_tree::Recursion;
use flamelake_analysis::type_name::unit_of;
use flamelake_client::query::QueryClient;

use crate::arguments::SeriesArgs;
use crate::exit::Exit;
use crate::hints::explain_empty;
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
        let (tree, profile_type) = view.tree(queries).await?;
        let unit = unit_of(&profile_type);
        let functions = tree.find_functions(text);
        let Some(function) = functions.first() else {
            ensure!(tree.total() > 0, Exit::Empty(explain_empty(queries).await));
            bail!(Exit::Empty(format!(
                "nothing found: no function of {} has a name with {text:?} from {}",
                queries.selector,
                show_range(queries.range)
            )));
        };
        let callers = tree.callers(function, Recursion::Innermost);
        let canvas = view.canvas(queries, &profile_type, &unit);
        let table = || {
            let share = callers.total() as f64 * 100.0 / tree.total().max(1) as f64;
            let mut head = format!("{} is in {share:.1}% of all; its callers:\n", view.screen.fit_name(function, 34));
            if let [_, others @ ..] = &functions[..]
                && !others.is_empty()
            {
                let others: Vec<&str> = others.iter().take(OTHERS).copied().collect();
                let others = format!("{text:?} is also in: {}", others.join(", "));
                head = format!("{}\n{head}", view.screen.fit_name(&others, 0));
            }
            let lines = 1 + head.lines().count();
            view.with_heading(queries, &profile_type, &(head + &flamegraph(&callers, cut, &canvas, lines)))
        };
        view.show(queries, &flamegraph_rows(&callers, cut), table).await
    }
}
