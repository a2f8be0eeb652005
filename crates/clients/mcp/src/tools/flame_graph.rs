//! `explore_flame_graph`: the merged call tree as indented text, either complete or below one function.

use flamelake_client::readings::{ProfileReportRequest, ProfileReportSection, fraction_of_tree_total, prune_call_tree};
use flamelake_readings::reading::AggregationMethod;
use flamelake_readings::report::CallerOrCalleeRow;
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::json;

use super::{ToolCall, function_name, limit};
use crate::context::Context;
use crate::error::ToolError;
use crate::link::Link;
use crate::page::{Answer, Page, Row};
use crate::profiles::percent;
use crate::quote::{escape, quote};
use crate::readings::{cost, explain, explain_part, reading, write_facts};
use crate::selection::FilteredArgs;

const DEPTH: usize = 30;
const DEPTH_MAX: usize = 1_000;
const MIN_PERCENT: f64 = 2.0;

#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(super) struct ExploreFlameGraph {
    #[serde(flatten)]
    which: FilteredArgs,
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

    async fn answer(self, context: &Context) -> Result<Answer, ToolError> {
        let profiles = self.which.resolve_profiles(context).await?;
        let found = match self.function.trim() {
            "" => None,
            text => Some(function_name::find(text, &profiles, context).await?),
        };
        // The depth of the first frame to list. If the assistant named a function, that function is the root and is listed, so the depth is
        // 0. Otherwise it is 1, because the root of the whole graph is not a function.
        let first = usize::from(found.is_none());
        let levels = limit(self.depth, DEPTH, DEPTH_MAX);
        let request = ProfileReportRequest {
            include: vec![ProfileReportSection::Callees],
            functions: found.iter().map(|found| found.name.clone()).collect(),
            // Request one extra level, to detect whether deeper frames are omitted.
            depth: Some(first + levels),
            ..profiles.request()
        };
        let report = context.report(&request).await?;
        let link = match &found {
            Some(found) => Link::for_profiles("explore", &profiles).with("pane", "sandwich").with("func", &found.name),
            None => Link::for_profiles("explore", &profiles).with("pane", "flame"),
        };
        let mut page = Page::new(self.max_bytes, link.to_url(&context.site));
        let title = profiles.title_of(&report);
        let measure = report.total.measure;
        let root = report.callees.first().map(|root| root.total.clone()).unwrap_or_default();
        page.line(&match &found {
            Some(found) => format!("{title}, below {}: {}.", quote(&found.name), explain_part(&root, &report.total)),
            None => format!("{title}: {}.", explain(&report.total, &report.unit)),
        });
        write_facts(&mut page, &report, &context.site);
        if let Some(note) = found.and_then(|found| found.note(&self.function)) {
            page.note(&note);
        }
        page.line("Share of the root, total cost, function; deeper lines are called by those above:");
        page.fact("whole", cost(measure, root.sum, root.value));
        let least = self.min_percent.unwrap_or(MIN_PERCENT).clamp(0.0, 100.0);
        let listing = Listing::from_tree(&report.callees, first, levels, least, measure);
        let left_out = page.rows("frames", listing.rows, 1.0);
        page.left_out("frames", left_out, "more frames did not fit: raise max_bytes.");
        if listing.has_deeper {
            page.note(&format!("Frames deeper than {levels} levels are left out: raise depth."));
        }
        if listing.has_smaller {
            page.note(&format!(
                "Frames below {least} % are left out: lower min_percent, or give function to look into one."
            ));
        }
        Ok(page.finish(context.client.missing_data_warning()))
    }
}

/// A call tree as indented rows, with flags that say whether stack frames were omitted for being too deep or too cheap.
pub(super) struct Listing {
    pub(super) rows: Vec<Row>,
    pub(super) has_deeper: bool,
    pub(super) has_smaller: bool,
}

impl Listing {
    /// Turns a call tree into indented rows. It lists `levels` levels, beginning at depth `first`, which gets no indentation. Frames that
    /// cost less than `percent_min` percent of the root are omitted.
    pub(super) fn from_tree(
        tree: &[CallerOrCalleeRow],
        first: usize,
        levels: usize,
        percent_min: f64,
        measure: AggregationMethod,
    ) -> Self {
        let last = first + levels - 1;
        let frames = prune_call_tree(tree, last, percent_min / 100.0);
        let row = |frame: &CallerOrCalleeRow| {
            let depth = frame.depth - first;
            let total = &frame.total;
            let name = if frame.other { "smaller ones together".to_owned() } else { quote(&frame.function) };
            let share = percent(fraction_of_tree_total(frame, tree), 1.0);
            let mut json = json!({
                "depth": depth, "function": escape(&frame.function), "total": cost(measure, total.sum, total.value),
                "reading": reading(total.value),
            });
            if frame.other {
                json["other"] = json!(true);
            }
            Row { weight: total.value, text: format!("{:depth$}{share} {} {name}", "", escape(&total.text)), json }
        };
        Self {
            has_deeper: prune_call_tree(tree, last + 1, percent_min / 100.0).len() > frames.len(),
            has_smaller: prune_call_tree(tree, last, 0.0).len() > frames.len(),
            rows: frames.into_iter().filter(|frame| frame.depth >= first).map(row).collect(),
        }
    }
}
