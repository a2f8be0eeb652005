//! `find_hotspots`: the functions that cost most, with their source locations.

use flamelake_client::readings::{ProfileReportRequest, ProfileReportSection};
use flamelake_readings::report::FunctionRow;
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::json;

use super::{By, ToolCall, limit};
use crate::context::Context;
use crate::error::ToolError;
use crate::link::Link;
use crate::page::{Answer, Page, Row};
use crate::profiles::percent;
use crate::quote::{escape, quote};
use crate::readings::{cost, explain, reading, write_facts};
use crate::selection::FilteredArgs;

const FUNCTIONS: usize = 15;
const FUNCTIONS_MAX: usize = 200;

#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(super) struct FindHotspots {
    #[serde(flatten)]
    which: FilteredArgs,
    /// own (default): cost in the function itself. total: with everything that it calls.
    sort_by: By,
    /// How many functions (default 15).
    limit: usize,
    /// Longest answer in bytes (default 8000).
    max_bytes: usize,
}

impl ToolCall for FindHotspots {
    const NAME: &'static str = "find_hotspots";
    const TITLE: &'static str = "Find hotspots";
    const ABOUT: &'static str = "\
        The functions of a service that cost most (CPU time, memory or another profile type), with own and total \
        cost, share, source file and line. Use it to answer why a service is slow or large; stacks=\"own\" names the code to change.";

    async fn answer(self, context: &Context) -> Result<Answer, ToolError> {
        let profiles = self.which.resolve_profiles(context).await?;
        let request = ProfileReportRequest {
            include: vec![ProfileReportSection::Functions],
            by: self.sort_by.into(),
            limit: Some(limit(self.limit, FUNCTIONS, FUNCTIONS_MAX)),
            ..profiles.request()
        };
        // The symbols that the server reads for locations include those of functions, so this order reads them only once.
        let locations = context.locations(&profiles).await;
        let report = context.report(&request).await?;
        let sort = if self.sort_by == By::Own { "self" } else { "total" };
        let link =
            Link::for_profiles("explore", &profiles).with("pane", "table").with("sort", sort).with("rows", "all");
        let mut page = Page::new(self.max_bytes, link.to_url(&context.site));
        let whole = &report.total;
        page.line(&format!("{}: in all {}.", profiles.title_of(&report), explain(whole, &report.unit)));
        write_facts(&mut page, &report, &context.site);
        page.fact("whole", cost(whole.measure, whole.sum, whole.value));
        page.line("Own cost and share; total cost with all that is called; function at the line with most own cost:");
        let rows = report.functions.iter().enumerate().map(|(place, FunctionRow { function, own, total, .. })| {
            let text = format!(
                "{} {}; {} {}; {}{}",
                escape(&own.text),
                percent(own.share, 1.0),
                escape(&total.text),
                percent(total.share, 1.0),
                quote(function),
                locations.at(function)
            );
            let json = json!({
                "function": escape(function), "own": cost(whole.measure, own.sum, own.value),
                "total": cost(whole.measure, total.sum, total.value), "own_reading": reading(own.value),
                "total_reading": reading(total.value), "at": locations.json(function),
            });
            Row { weight: -(place as f64), text, json }
        });
        let shown = report.functions.len() - page.rows("functions", rows.collect(), 1.0);
        let left_out = report.functions_found.saturating_sub(shown);
        page.left_out("functions", left_out, "cheaper functions are left out: raise limit or max_bytes.");
        Ok(page.finish(context.client.missing_data_warning()))
    }
}
