//! `callers_and_callees`: the lines and callers of one function, and the functions that it calls.

use flamelake_client::readings::{ProfileReportRequest, ProfileReportSection};
use flamelake_readings::report::{AggregatedProfileReport, SourceLineCost};
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::json;

use super::flame_graph::Listing;
use super::function_name::{self, FunctionMatch};
use super::{ToolCall, limit};
use crate::context::Context;
use crate::error::ToolError;
use crate::link::Link;
use crate::page::{Answer, Page, Row};
use crate::profiles::percent;
use crate::quote::{escape, quote};
use crate::readings::{cost, explain_part, reading, write_facts};
use crate::selection::FilteredArgs;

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
    which: FilteredArgs,
    /// Levels of callers and of callees (default 4).
    depth: usize,
    /// Longest answer in bytes (default 8000).
    max_bytes: usize,
}

impl ToolCall for CallersAndCallees {
    const NAME: &'static str = "callers_and_callees";
    const TITLE: &'static str = "Callers and callees";
    const ABOUT: &'static str = "\
        One function in detail: the cost of its lines, who calls it and how much cost comes from each caller, and what it spends that \
        cost on. Use it after find_hotspots or compare has named a function.";
    const REQUIRED: &'static [&'static str] = &["function"];

    async fn answer(self, context: &Context) -> Result<Answer, ToolError> {
        let profiles = self.which.resolve_profiles(context).await?;
        // The server reads more for locations than for any other request here, so it answers the others from its caches.
        let locations = context.locations(&profiles).await;
        let found = match locations.0.contains_key(&self.function) {
            true => FunctionMatch::exact(self.function.clone()),
            false => function_name::find(&self.function, &profiles, context).await?,
        };
        let name = &found.name;
        let depth = limit(self.depth, DEPTH, DEPTH_MAX);
        let request = ProfileReportRequest {
            include: vec![
                ProfileReportSection::Functions,
                ProfileReportSection::Callers,
                ProfileReportSection::Callees,
            ],
            functions: vec![name.clone()],
            // Request one extra level, to detect whether deeper frames are omitted.
            depth: Some(depth + 1),
            ..profiles.request()
        };
        // Request the costs per source line separately, because the rest of the answer is useful if that query fails.
        let of_lines = ProfileReportRequest { include: vec![ProfileReportSection::Lines], ..request.clone() };
        let (report, lines) = futures::join!(context.report(&request), context.report(&of_lines));
        let report = report?;
        let (own, total) = report.functions.first().map(|row| (row.own.clone(), row.total.clone())).unwrap_or_default();
        let link = Link::for_profiles("explore", &profiles).with("pane", "sandwich").with("func", name);
        let mut page = Page::new(self.max_bytes, link.to_url(&context.site));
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
        if let Ok(lines) = lines {
            write_lines(&mut page, &lines);
        }
        let [up, down] =
            [&report.callers, &report.callees].map(|tree| Listing::from_tree(tree, 1, depth, PERCENT_MIN, measure));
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
        Ok(page.finish(context.client.missing_data_warning()))
    }
}

fn write_lines(page: &mut Page, report: &AggregatedProfileReport) {
    if report.lines.iter().all(|row| row.place.line == 0) {
        return;
    }
    let row = |SourceLineCost { place, own, total, inlined, .. }: &SourceLineCost| {
        let calls: Vec<String> = inlined
            .iter()
            .map(|(name, amount)| format!("; inlined {} {}", quote(name), escape(&amount.text)))
            .collect();
        let text =
            format!("{}; {}; {}{}", escape(&own.text), escape(&total.text), quote(&place.to_string()), calls.concat());
        let json = json!({ "at": escape(&place.to_string()), "own_reading": reading(own.value), "total_reading": reading(total.value) });
        Row { weight: total.value, text, json }
    };
    for note in report.notes.iter().filter(|note| note.kind == "several_versions") {
        page.note(&note.text);
    }
    page.line("Lines, with own and total cost:");
    let left_out = page.rows("lines", report.lines.iter().map(row).collect(), 0.3);
    page.left_out("lines", left_out, "cheaper lines are left out: raise max_bytes.");
}
