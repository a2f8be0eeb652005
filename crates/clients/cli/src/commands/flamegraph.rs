//! `flamelake flamegraph`: a merged flame graph as indented text.

use clap::Args;
use flamelake_analysis::type_name::unit_of;
use flamelake_client::query::QueryClient;

use crate::arguments::SeriesArgs;
use crate::output::flamegraph::{FrameLimits, flamegraph, flamegraph_rows};
use crate::view::View;

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  flamelake flamegraph shop
  flamelake flamegraph shop pod=shop-1 --from 2h
  flamelake flamegraph shop -t memory | less")]
pub(crate) struct Flamegraph {
    #[command(flatten)]
    pub(super) which: SeriesArgs,
    /// Smallest share of the total that a frame must have to be shown. Default: what fits on the terminal, 0.5 in a pipe.
    #[arg(long, value_name = "PERCENT")]
    min_percent: Option<f64>,
    /// Maximum depth of the frames shown.
    #[arg(long, default_value_t = 256)]
    depth: usize,
}

impl Flamegraph {
    pub(super) async fn show(&self, view: &View, queries: &QueryClient) -> anyhow::Result<()> {
        let cut = FrameLimits { min_percent: self.min_percent, depth_max: self.depth };
        let (tree, profile_type) = view.tree(queries).await?;
        let unit = unit_of(&profile_type);
        let canvas = view.canvas(queries, &profile_type, &unit);
        let table = || view.with_heading(queries, &profile_type, &flamegraph(&tree, cut, &canvas, 1));
        view.show(queries, &flamegraph_rows(&tree, cut), table).await
    }
}
