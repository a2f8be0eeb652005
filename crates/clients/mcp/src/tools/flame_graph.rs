//! `explore_flame_graph`: the merged call tree as indented text, either complete or below one function.

use flamelake_analysis::call_tree::{CallTree, Frame, TieOrder};
use flamelake_model::tree::OTHER;
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::json;

use super::{ToolCall, function_name, limit};
use crate::api::ApiError;
use crate::context::Context;
use crate::link::Link;
use crate::page::{Answer, Page, Row};
use crate::profiles::{Measure, percent};
use crate::quote::{escape, quote};
use crate::selection::SelectionArgs;

const DEPTH: usize = 30;
const DEPTH_MAX: usize = 1_000;
const MIN_PERCENT: f64 = 2.0;

#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(super) struct ExploreFlameGraph {
    #[serde(flatten)]
    which: SelectionArgs,
    /// Show only what this function calls. Its name or a part of it; leave out for the whole graph.
    function: String,
    /// Levels below the root (default 30).
    depth: usize,
    /// Leave out frames below this percentage of the root (default 2).
    min_percent: Option<f64>,
    /// Longest answer in bytes (default 8000).
    max_bytes: usize,
}

impl ToolCall for ExploreFlameGraph {
    const NAME: &'static str = "explore_flame_graph";
    const TITLE: &'static str = "Explore the flame graph";
    const ABOUT: &'static str = "\
        The call tree of a service as indented text: which calls lead to the cost. Give function to see only what \
        that function calls, then go deeper with a smaller min_percent.";

    async fn answer(self, context: &Context) -> Result<Answer, ApiError> {
        let profiles = self.which.resolve_profiles(context).await?;
        let found = match self.function.trim() {
            "" => None,
            text => Some(function_name::find(text, &profiles, context).await?),
        };
        let (tree, count) = futures::try_join!(context.queries.tree(&profiles), context.queries.count(&profiles))?;
        let tree = match &found {
            Some(found) => tree.callees(found.name()),
            None => tree,
        };
        let (measure, whole) = (profiles.measure(count, context.site.has_rates), tree.total());
        let least = self.min_percent.unwrap_or(MIN_PERCENT).clamp(0.0, 100.0);
        let (depth, total_min) = (limit(self.depth, DEPTH, DEPTH_MAX), ((whole as f64 * least / 100.0) as i64).max(1));
        let frames = match found {
            // The root is the function, and is listed as the first level.
            Some(_) if whole >= total_min => tree.frames(depth - 1, TieOrder::ByName, |total| total >= total_min),
            _ => frames_below_root(&tree, depth, total_min),
        };
        let mut link = Link::of("explore", &profiles);
        link = match &found {
            Some(found) => link.with("pane", "sandwich").with("func", found.name()),
            None => link.with("pane", "flame"),
        };
        let mut page = Page::new(self.max_bytes, link.at(&context.site));
        let root = found.as_ref().map_or_else(String::new, |found| format!(", below {}", quote(found.name())));
        page.line(&format!("{}{root}: {}.", profiles.title(), measure.explain(measure.of(whole))));
        if let Some(note) = found.and_then(|found| found.note(&self.function)) {
            page.line(&note);
        }
        page.line("Share of the root, total cost, function; deeper lines are called by those above:");
        page.fact("unit", json!(measure.unit));
        page.fact("whole", json!(measure.of(whole)));
        let left_out = page.rows("frames", rows(&frames, whole, &measure), 1.0);
        let more = if left_out > 0 { format!(" {left_out} more did not fit: raise max_bytes.") } else { String::new() };
        page.line(&format!(
            "Frames below {least} % are left out: lower min_percent, or give function to look into one.{more}"
        ));
        Ok(page.finish(context.queries.missing()))
    }
}

/// Lists up to `levels` levels below the root, the first of them at depth 0. Frames with a total below `total_min` are omitted.
pub(super) fn frames_below_root(tree: &CallTree, levels: usize, total_min: i64) -> Vec<Frame<'_>> {
    let frames = tree.frames(levels, TieOrder::ByName, |total| total >= total_min);
    frames.into_iter().skip(1).map(|frame| Frame { depth: frame.depth - 1, ..frame }).collect()
}

/// Formats frames as indented rows.
pub(super) fn rows(frames: &[Frame<'_>], whole: i64, measure: &Measure) -> Vec<Row> {
    let row = |frame: &Frame<'_>| {
        let total = measure.of(frame.node.total);
        // `other` is the server's sum of truncated nodes, not a function.
        let name = if frame.node.name == OTHER { "smaller ones together".to_owned() } else { quote(&frame.node.name) };
        let text = format!(
            "{:indent$}{} {} {name}",
            "",
            percent(frame.node.total as f64, whole as f64),
            measure.show(total),
            indent = frame.depth
        );
        let json = json!({ "depth": frame.depth, "function": escape(&frame.node.name), "total": total.round() });
        Row { weight: frame.node.total as f64, text, json }
    };
    frames.iter().map(row).collect()
}
