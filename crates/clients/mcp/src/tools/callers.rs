//! `callers_and_callees`: the callers of one function, and the functions that it calls.

use flamelake_client::readings::{Part, ReadingsRequest};
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::json;

use super::flame_graph::Listing;
use super::{ToolCall, function_name, limit};
use crate::api::ApiError;
use crate::context::Context;
use crate::link::Link;
use crate::page::{Answer, Page};
use crate::profiles::percent;
use crate::quote::{escape, quote};
use crate::readings::{cost, explain_part, reading, write_facts};
use crate::selection::SelectionArgs;

const DEPTH: usize = 4;
const DEPTH_MAX: usize = 100;
/// Frames below this percentage of the function's cost are omitted, because they say little about it.
const PERCENT_MIN: f64 = 1.0;

#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(super) struct CallersAndCallees {
    /// The function: its name, or a part of it.
    function: String,
    #[serde(flatten)]
    which: SelectionArgs,
    /// Levels of callers and of callees (default 4).
    depth: usize,
    /// Longest answer in bytes (default 8000).
    max_bytes: usize,
}

impl ToolCall for CallersAndCallees {
    const NAME: &'static str = "callers_and_callees";
    const TITLE: &'static str = "Callers and callees";
    const ABOUT: &'static str = "\
        One function in detail: who calls it and how much cost comes from each caller, and what it spends that \
        cost on. Use it after find_hotspots or compare has named a function.";
    const REQUIRED: &'static [&'static str] = &["function"];

    async fn answer(self, context: &Context) -> Result<Answer, ApiError> {
        let profiles = self.which.resolve_profiles(context).await?;
        let found = function_name::find(&self.function, &profiles, context).await?;
        let (queries, name, depth) = (&context.queries, &found.name, limit(self.depth, DEPTH, DEPTH_MAX));
        let request = ReadingsRequest {
            include: vec![Part::Functions, Part::Callers, Part::Callees],
            functions: vec![name.clone()],
            // One more level shows whether there is anything beyond the last one.
            depth: Some(depth + 1),
            ..profiles.request()
        };
        let (report, locations) = futures::join!(queries.report(&request), queries.locations(&profiles));
        let report = report?;
        let (own, total) = report.functions.first().map(|row| (row.own.clone(), row.total.clone())).unwrap_or_default();
        let link = Link::of("explore", &profiles).with("pane", "sandwich").with("func", name);
        let mut page = Page::new(self.max_bytes, link.at(&context.site));
        page.line(&format!("{}{}, in {}:", quote(name), locations.at(name), profiles.title_of(&report)));
        page.line(&format!(
            "{} by itself; {} with all that it calls, {} of everything.",
            escape(&own.text),
            explain_part(&total, &report.total),
            percent(total.share, 1.0)
        ));
        write_facts(&mut page, &report, &context.site);
        if let Some(note) = found.note(&self.function) {
            page.note(&note);
        }
        let measure = report.total.measure;
        page.fact("function", json!(escape(name)));
        page.fact("own", cost(measure, own.sum, own.value));
        page.fact("total", cost(measure, total.sum, total.value));
        page.fact("own_reading", reading(own.value));
        page.fact("total_reading", reading(total.value));
        let [up, down] =
            [&report.callers, &report.callees].map(|tree| Listing::of(tree, 1, depth, PERCENT_MIN, measure));
        let is_entry = up.rows.is_empty() && !up.has_smaller;
        page.line(if is_entry { "No callers: it is where stacks begin." } else { "Callers, the nearest first:" });
        let left_out = page.rows("callers", up.rows, 0.5);
        page.left_out("callers", left_out, "smaller callers are left out: raise max_bytes.");
        page.line("Callees:");
        let left_out = page.rows("callees", down.rows, 1.0);
        page.left_out("callees", left_out, "smaller callees are left out: raise max_bytes.");
        if up.has_deeper || down.has_deeper {
            page.note(&format!("Calls more than {depth} levels away are left out: raise depth."));
        }
        if up.has_smaller || down.has_smaller {
            page.note(&format!("Calls with less than {PERCENT_MIN} % of the function's cost are left out."));
        }
        Ok(page.finish(queries.missing()))
    }
}
