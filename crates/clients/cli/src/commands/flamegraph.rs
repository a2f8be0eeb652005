//! `flamelake flamegraph`: a merged flame graph as indented text, or as an HTML file.

use std::path::PathBuf;

use anyhow::Context as _;
use clap::Args;
use flamelake_client::query::QueryClient;
use flamelake_client::readings::{ProfileReportRequest, ProfileReportSection};

use crate::arguments::SeriesArgs;
use crate::output::flamegraph::{FrameLimits, flamegraph, flamegraph_rows};
use crate::output::html::{FUNCTIONS_MAX, HtmlPage};
use crate::view::{View, title_of};

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  flamelake flamegraph shop
  flamelake flamegraph shop pod=shop-1 --from 2h
  flamelake flamegraph shop -t memory | less
  flamelake flamegraph shop --html shop.html")]
pub(crate) struct Flamegraph {
    #[command(flatten)]
    pub(super) which: SeriesArgs,
    /// Smallest share of the total that a frame must have to be shown. Default: what fits on the terminal, 0.5 in a pipe.
    #[arg(long, value_name = "PERCENT")]
    min_percent: Option<f64>,
    /// Maximum depth of the frames shown.
    #[arg(long, default_value_t = 256)]
    depth: usize,
    /// Write one HTML file with the graph and the table instead. It opens without a server.
    #[arg(long, value_name = "FILE", conflicts_with = "min_percent")]
    html: Option<PathBuf>,
}

impl Flamegraph {
    pub(super) async fn show(&self, view: &View, queries: &QueryClient) -> anyhow::Result<()> {
        let cut = FrameLimits { min_percent: self.min_percent, depth_max: self.depth };
        let mut request = ProfileReportRequest {
            include: vec![ProfileReportSection::Callees],
            depth: Some(self.depth),
            ..queries.new_cost_report_request()
        };
        if self.html.is_some() {
            request.include.push(ProfileReportSection::Functions);
            request.limit = Some(FUNCTIONS_MAX);
        }
        let report = view.fetch_report(queries, &request).await?;
        if let Some(file) = &self.html {
            if report.total.profiles == 0 {
                return view.report_empty(queries).await;
            }
            let mut page = HtmlPage::from_report(&report);
            page.title = title_of(queries, &report);
            return std::fs::write(file, page.to_html()?).with_context(|| format!("cannot write {}", file.display()));
        }
        let table = || {
            let lines = 1 + view.count_note_lines(&report);
            view.with_report_head(queries, &report, &flamegraph(&report.callees, cut, &view.screen, lines))
        };
        view.show_report(queries, &request, &report, &flamegraph_rows(&report.callees, cut, &report.total), table).await
    }
}
