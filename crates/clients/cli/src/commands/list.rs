//! `flamelake list`: the source of a function with the cost of each line.

use anyhow::ensure;
use clap::Args;
use flamelake_client::query::QueryClient;
use flamelake_client::readings::{ProfileReportRequest, ProfileReportSection};
use flamelake_query_model::stack_filter::FrameGranularity;

use crate::arguments::against::BaselineArgs;
use crate::checkout::read_source;
use crate::exit::ErrorWithExitCode;
use crate::function_choice::FunctionArgs;
use crate::hints::open_baseline;
use crate::output::lines::Listing;
use crate::view::View;

#[derive(Debug, Args)]
#[command(after_help = "Run it in the checkout of the service.

Examples:
  flamelake list shop main.search
  flamelake list shop version=2 search --against version=1")]
pub(crate) struct List {
    #[command(flatten)]
    pub(super) function: FunctionArgs,
    #[command(flatten)]
    against: Option<BaselineArgs>,
}

impl List {
    pub(super) async fn show(&self, view: &View, queries: &QueryClient) -> anyhow::Result<()> {
        let of_functions = queries.stacks.granularity == FrameGranularity::Function;
        ensure!(
            of_functions,
            ErrorWithExitCode::Usage(
                "flamelake list always shows the lines of a function: leave out --granularity".to_owned()
            )
        );
        let request_for = |function: &str, of: &QueryClient| ProfileReportRequest {
            include: vec![ProfileReportSection::Functions, ProfileReportSection::Lines],
            functions: vec![function.to_owned()],
            ..of.new_cost_report_request()
        };
        // Try the argument as a full name. If it is not one, the server has now cached all that the search and the next report need.
        let text = self.function.text()?;
        let mut report = view.fetch_report(queries, &request_for(text, queries)).await?;
        let mut found = (text.to_owned(), String::new());
        if report.functions.iter().all(|row| row.total.sum == 0) {
            found = self.function.find(view, queries).await?;
            report = view.fetch_report(queries, &request_for(&found.0, queries)).await?;
        }
        let (function, others) = &found;
        let request = |of: &QueryClient| request_for(function, of);
        let mut before = None;
        if let Some(against) = &self.against {
            let (selector, range) = against.resolve(&queries.selector, queries.range)?;
            let baseline = open_baseline(queries, selector, range).await;
            let found = view.fetch_report(&baseline, &request(&baseline)).await?;
            if found.total.profiles == 0 {
                return view.report_empty(&baseline).await;
            }
            before = Some(found);
        }
        let listing = Listing { function, report: &report, before: before.as_ref() };
        let folder = std::env::current_dir()?;
        let table = || {
            let table = listing.draw(&view.screen, &|lines| read_source(&folder, function, lines));
            view.with_report_head(queries, &report, &format!("{others}{table}"))
        };
        view.show_report(queries, &request(queries), &report, &listing.rows(), table).await
    }
}
