//! `flamelake callers`: the callers of a function, with its cost from each of them.

use clap::Args;
use flamelake_client::query::QueryClient;
use flamelake_client::readings::{ProfileReportRequest, ProfileReportSection};

use crate::function_choice::FunctionArgs;
use crate::output::flamegraph::{FrameLimits, flamegraph, flamegraph_rows};
use crate::view::View;

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  flamelake callers shop json.Marshal
  flamelake callers shop pod=shop-1 gcDrain")]
pub(crate) struct Callers {
    #[command(flatten)]
    pub(super) function: FunctionArgs,
    /// Smallest percentage of the function's cost that a caller must have to be shown. Default: as many callers as fit on the terminal, or
    /// 0.5 in a pipe.
    #[arg(long, value_name = "PERCENT")]
    min_percent: Option<f64>,
    /// Maximum number of caller levels shown.
    #[arg(long, default_value_t = 256)]
    depth: usize,
}

impl Callers {
    pub(super) async fn show(&self, view: &View, queries: &QueryClient) -> anyhow::Result<()> {
        let cut = FrameLimits { min_percent: self.min_percent, depth_max: self.depth };
        let (function, others) = &self.function.find(view, queries).await?;
        let request = ProfileReportRequest {
            include: vec![ProfileReportSection::Callers],
            functions: vec![function.clone()],
            depth: Some(self.depth),
            ..queries.new_cost_report_request()
        };
        let report = view.fetch_report(queries, &request).await?;
        let table = || {
            let share = report.callers.first().map_or(0.0, |root| root.total.share * 100.0);
            let head =
                format!("{others}{} is in {share:.1}% of all; its callers:\n", view.screen.fit_name(function, 34));
            let lines = 1 + head.lines().count() + view.count_note_lines(&report);
            view.with_report_head(queries, &report, &(head + &flamegraph(&report.callers, cut, &view.screen, lines)))
        };
        view.show_report(queries, &request, &report, &flamegraph_rows(&report.callers, cut, &report.total), table).await
    }
}
