//! `callers_and_callees`: the callers of one function, and the functions that it calls.

use flamelake_analysis::call_tree::Recursion;
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::json;

use super::flame_graph::{frames_below_root, rows};
use super::{ToolCall, function_name, limit};
use crate::api::ApiError;
use crate::context::Context;
use crate::link::Link;
use crate::page::{Answer, Page};
use crate::profiles::percent;
use crate::quote::{escape, quote};
use crate::selection::SelectionArgs;
use crate::source_locations::SourceLocations;

const DEPTH: usize = 4;
const DEPTH_MAX: usize = 100;
/// Frames below this percentage of the function's cost are omitted, because they say little about it.
const PERCENT_MIN: i64 = 1;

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
        let queries = &context.queries;
        let (tree, count, pprof) =
            futures::join!(queries.tree(&profiles), queries.count(&profiles), queries.pprof(&profiles));
        let (tree, measure) = (tree?, profiles.measure(count?, context.site.has_rates));
        let locations = pprof.map(|profile| SourceLocations::of(&profile)).unwrap_or_default();
        let name = found.name().to_owned();
        let link = Link::of("explore", &profiles).with("pane", "sandwich").with("func", &name);
        let mut page = Page::new(self.max_bytes, link.at(&context.site));
        let (own, total) = (measure.of(found.cost.own()), measure.of(found.cost.total()));
        page.line(&format!("{}{}, in {}:", quote(&name), locations.at(&name), profiles.title()));
        page.line(&format!(
            "{} by itself; {} with all that it calls, {} of everything.",
            measure.show(own),
            measure.explain(total),
            percent(found.cost.total() as f64, found.whole as f64)
        ));
        if let Some(note) = found.note(&self.function) {
            page.line(&note);
        }
        page.fact("function", json!(escape(&name)));
        page.fact("unit", json!(measure.unit));
        page.fact("own", json!(own.round()));
        page.fact("total", json!(total.round()));
        let (up, down) = (tree.callers(&name, Recursion::Outermost), tree.callees(&name));
        let depth = limit(self.depth, DEPTH, DEPTH_MAX);
        let mut left_out = 0;
        for (title, key, tree, part) in
            [("Callers, the nearest first:", "callers", up, 0.5), ("Callees:", "callees", down, 1.0)]
        {
            let whole = tree.total();
            let frames = frames_below_root(&tree, depth, (whole / 100 * PERCENT_MIN).max(1));
            page.line(if frames.is_empty() && key == "callers" {
                "No callers: it is where stacks begin."
            } else {
                title
            });
            left_out += page.rows(key, rows(&frames, whole, &measure), part);
        }
        if left_out > 0 {
            page.line(&format!("{left_out} smaller ones are left out: raise max_bytes."));
        }
        Ok(page.finish(queries.missing()))
    }
}
