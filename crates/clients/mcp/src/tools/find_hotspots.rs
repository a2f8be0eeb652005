//! `find_hotspots`: the functions that cost most, with their source locations.

use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::json;

use super::{By, ToolCall, limit};
use crate::api::ApiError;
use crate::context::Context;
use crate::link::Link;
use crate::page::{Answer, Page, Row};
use crate::profiles::percent;
use crate::queries::{Functions, Grid};
use crate::quote::{escape, quote};
use crate::selection::SelectionArgs;
use crate::source_locations::SourceLocations;

const FUNCTIONS: usize = 15;
const FUNCTIONS_MAX: usize = 200;

#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(super) struct FindHotspots {
    #[serde(flatten)]
    which: SelectionArgs,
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
        cost, share, source file and line. Use it to answer why a service is slow or large.";

    async fn answer(self, context: &Context) -> Result<Answer, ApiError> {
        let profiles = self.which.resolve_profiles(context).await?;
        let (queries, limit) = (&context.queries, limit(self.limit, FUNCTIONS, FUNCTIONS_MAX));
        let grid = Grid::single_step(profiles.range);
        let functions = queries.functions(&profiles, &Functions::All, self.sort_by.into(), limit, grid, None);
        let (costs, count, pprof) = futures::join!(functions, queries.count(&profiles), queries.pprof(&profiles));
        // The answer is still useful without source locations, so ignore a failure to fetch them.
        let (costs, count, locations) =
            (costs?, count?, pprof.map(|profile| SourceLocations::of(&profile)).unwrap_or_default());
        let (measure, whole) = (profiles.measure(count, context.site.has_rates), costs.total());
        let sort = if self.sort_by == By::Own { "self" } else { "total" };
        let link = Link::of("explore", &profiles).with("pane", "table").with("sort", sort);
        let mut page = Page::new(self.max_bytes, link.at(&context.site));
        page.line(&format!("{}: {} in all.", profiles.title(), measure.explain(measure.of(whole))));
        page.line("Own cost and share; total cost with all that is called; function at the line with most own cost:");
        page.fact("unit", json!(measure.unit));
        page.fact("whole", json!(measure.of(whole)));
        let share = |part: i64| percent(part as f64, whole as f64);
        let rows = costs.functions.iter().enumerate().map(|(place, cost)| {
            let (own, total) = (measure.of(cost.own()), measure.of(cost.total()));
            let name = &cost.function;
            let text = format!(
                "{} {}; {} {}; {}{}",
                measure.show(own),
                share(cost.own()),
                measure.show(total),
                share(cost.total()),
                quote(name),
                locations.at(name)
            );
            let json = json!({ "function": escape(name), "own": own.round(), "total": total.round(), "at": locations.json(name) });
            Row { weight: -(place as f64), text, json }
        });
        let shown = costs.functions.len() - page.rows("functions", rows.collect(), 1.0);
        if costs.found > shown {
            page.line(&format!("{} cheaper functions are left out: raise limit or max_bytes.", costs.found - shown));
        }
        Ok(page.finish(queries.missing()))
    }
}
