//! `service_overview`, `rank_changes` and `find_trace`: summarise the profiles of one service or one traced request.

use flamelake_detection::finding::Release;
use flamelake_detection::incident::changes::{Change, ChangeWindow};
use flamelake_detection::overview::{
    EndpointOrPodCosts, FunctionWithHottestLine, Lead, ProfileTypeOverview, ProfilingSetupHint, ServiceTraceSummary,
};
use flamelake_readings::amount::format_aggregated_value;
use flamelake_readings::reading::QueryResultCaveat;
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::{Value, json};

use super::{ToolCall, list_findings};
use crate::context::Context;
use crate::destination::{call_json, write_advice, write_call};
use crate::error::ToolError;
use crate::link::Link;
use crate::page::{Answer, Page, Row};
use crate::quote::{escape, quote};
use crate::selection::{SelectionArgs, explain_empty};
use crate::times;

/// Number of functions to list per profile kind.
const FUNCTIONS: usize = 3;

#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(super) struct ServiceOverview {
    /// Exact name of one service.
    service: String,
    /// Only profiles with these labels, for example pod=api-1
    labels: String,
    /// Start: now-1h (default).
    from: String,
    /// End: now (default).
    until: String,
    /// Longest answer in bytes (default 8000).
    max_bytes: usize,
}

impl ToolCall for ServiceOverview {
    const NAME: &'static str = "service_overview";
    const TITLE: &'static str = "What stands out in a service";
    const ABOUT: &'static str = "\
        Call this first when a service is slow. Its findings, releases, spikes, locks and growth, and the costliest own \
        functions, endpoints and pods in all profile types, with source lines.";
    const REQUIRED: &'static [&'static str] = &["service"];

    async fn answer(self, context: &Context) -> Result<Answer, ToolError> {
        let Self { service, labels, from, until, max_bytes } = self;
        let profiles = SelectionArgs { service, labels, from, until, ..SelectionArgs::default() }.profiles(context)?;
        let overview = context.client.fetch_service_overview(&profiles.selector, profiles.range).await?;
        if overview.findings.is_empty()
            && overview.leads.is_empty()
            && overview.kinds.iter().all(|kind| kind.total.profiles == 0)
        {
            return Err(explain_empty(&profiles, context).await);
        }
        let mut page = Page::new(max_bytes, Link::for_profiles("overview", &profiles).to_url(&context.site));
        page.notes(&overview.notes);
        if overview.leads.is_empty() && !overview.compared.is_empty() {
            page.notes(&[QueryResultCaveat::new("compared", overview.describe_calm())]);
        }
        add_rows(&mut page, "findings", overview.findings.iter().map(|it| list_findings::row(it, &context.site)), 0.4);
        add_rows(&mut page, "leads", overview.leads.iter().map(lead_row), 0.5);
        add_rows(&mut page, "releases", overview.list_notable_releases().map(release_row), 0.2);
        add_rows(&mut page, "missing", overview.missing.iter().map(missing_row), 0.3);
        add_rows(&mut page, "kinds", overview.kinds.iter().map(kind_row), 0.8);
        add_rows(&mut page, "endpoints", overview.endpoints.iter().map(|it| costs_row("endpoint", it)), 0.5);
        add_rows(&mut page, "pods", overview.pods.iter().map(|it| costs_row("pod", it)), 1.0);
        Ok(page.finish(context.client.missing_data_warning()))
    }
}

#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(super) struct RankChanges {
    /// Exact name of one service.
    service: String,
    /// Only profiles with these labels, for example env=production
    labels: String,
    /// When the alert fired: now (default), or 2026-11-22T15:00:00Z.
    since: String,
    /// End of the compared minutes (default: 150 s later).
    until: String,
    /// Longest answer in bytes (default 8000).
    max_bytes: usize,
}

impl ToolCall for RankChanges {
    const NAME: &'static str = "rank_changes";
    const TITLE: &'static str = "What changed when an alert fired";
    const ABOUT: &'static str = "Up to three changes of a service against the hour before an alert, with call paths.";
    const REQUIRED: &'static [&'static str] = &["service"];

    async fn answer(self, context: &Context) -> Result<Answer, ToolError> {
        let Self { service, labels, since, until, max_bytes } = self;
        let mut profiles = SelectionArgs { service, labels, ..SelectionArgs::default() }.profiles(context)?;
        let since_ms = times::parse_optional("since", &since, context.now_ms)?;
        let until_ms = times::parse_optional("until", &until, context.now_ms)?;
        let ranking = context.client.rank_changes(&profiles.selector, since_ms, until_ms).await?;
        let span = ChangeWindow { since_ms: ranking.since_ms, until_ms: ranking.until_ms }.span();
        profiles.range = [span.from_ms, ranking.until_ms];
        if !ranking.has_profiles() {
            return Err(explain_empty(&profiles, context).await);
        }
        let mut page = Page::new(max_bytes, Link::for_profiles("overview", &profiles).to_url(&context.site));
        page.notes(&[QueryResultCaveat::new("summary", ranking.summary.clone())]);
        page.notes(&ranking.notes);
        add_rows(&mut page, "changes", ranking.changes.iter().map(change_row), 1.0);
        Ok(page.finish(context.client.missing_data_warning()))
    }
}

#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(super) struct FindTrace {
    /// Trace id, span id, traceparent or log line.
    id: String,
    /// Only this service.
    service: String,
    /// Start: now-1h (default).
    from: String,
    /// End: now (default).
    until: String,
    /// Longest answer in bytes (default 8000).
    max_bytes: usize,
}

impl ToolCall for FindTrace {
    const NAME: &'static str = "find_trace";
    const TITLE: &'static str = "Explain a slow request";
    const ABOUT: &'static str = "\
        The functions and lines in which one request spent its time, in all services, and what these waited for meanwhile.";
    const REQUIRED: &'static [&'static str] = &["id"];

    async fn answer(self, context: &Context) -> Result<Answer, ToolError> {
        let Self { id, service, from, until, max_bytes } = self;
        let profiles = SelectionArgs { service, from, until, ..SelectionArgs::default() }.profiles(context)?;
        let report = context.client.find_trace(&id, &profiles.selector, profiles.range).await?;
        let id = if report.span_id.is_empty() { &report.trace_id } else { &report.span_id };
        let mut page =
            Page::new(max_bytes, Link::for_profiles("services", &profiles).with("find", id).to_url(&context.site));
        let summary = format!("Result for {}. {}", report.describe_id(), report.summary);
        page.notes(&[QueryResultCaveat::new("summary", summary)]);
        page.notes(&report.notes);
        add_rows(&mut page, "parts", report.parts.iter().map(part_row), 0.6);
        add_rows(&mut page, "waits", report.waits.iter().map(lead_row), 0.7);
        add_rows(&mut page, "missing", report.missing.iter().map(missing_row), 1.0);
        Ok(page.finish(context.client.missing_data_warning()))
    }
}

/// Adds the rows that fit into the fraction `part` of the remaining size budget, and notes how many were omitted.
fn add_rows(page: &mut Page, name: &str, rows: impl Iterator<Item = Row>, part: f64) {
    let left_out = page.rows(name, rows.collect(), part);
    page.left_out(name, left_out, &format!("{name} are left out."));
}

/// Creates a row with a fixed weight, so that if not all rows fit, the first ones in the server's order are kept.
fn row(text: String, json: Value) -> Row {
    Row { weight: 0.0, text, json }
}

fn text_row(text: String) -> Row {
    let json = json!(text);
    row(text, json)
}

fn release_row(release: &Release) -> Row {
    let Release { version, since_ms, reason, .. } = release;
    text_row(format!("release {}, since {}: {}", quote(version), times::show(*since_ms), escape(reason)))
}

fn missing_row(missing: &ProfilingSetupHint) -> Row {
    text_row(format!("not sent by {}: {}", quote(&missing.service), write_advice(&missing.text)))
}

fn lead_row(lead: &Lead) -> Row {
    let place = lead.place.as_ref().map(ToString::to_string);
    let at = place.as_ref().map(|place| format!(" at {}", quote(place))).unwrap_or_default();
    let text = format!("{}: {}{at}\n  {}", lead.kind.name(), quote(&lead.text), write_call(&lead.to));
    let json = json!({
        "kind": lead.kind.name(), "text": escape(&lead.text), "function": escape(&lead.to.function),
        "at": place.as_deref().map(escape), "next": call_json(&lead.to),
    });
    row(text, json)
}

fn change_row(change: &Change) -> Row {
    // The path is quoted frame by frame, because a long text is shortened.
    let without_code = Change { path: Vec::new(), function: String::new(), place: None, ..change.clone() };
    let line = without_code.write_row(times::show);
    let frames: String = change.path.iter().map(|frame| format!("\n  › {}", quote(frame))).collect();
    let place = change.place.as_ref().map(ToString::to_string);
    let at = place.as_ref().map(|place| format!("\n  {} is at {}", quote(&change.function), quote(place)));
    let path: Vec<_> = change.path.iter().map(|frame| escape(frame)).collect();
    let json = json!({
        "kind": change.kind, "text": escape(&line), "path": path, "at": place.as_deref().map(escape), "next": call_json(&change.to),
    });
    row(format!("{}{frames}{}\n  {}", quote(&line), at.unwrap_or_default(), write_call(&change.to)), json)
}

fn list_functions(functions: &[FunctionWithHottestLine], unit: &str) -> (String, Vec<Value>) {
    let describe = |it: &FunctionWithHottestLine| {
        let place = it.place.as_ref().map(ToString::to_string);
        let at = place.as_ref().map(|place| format!(" at {}", quote(place))).unwrap_or_default();
        let mut json =
            json!({ "function": escape(&it.function), "cost": escape(&it.text), "at": place.as_deref().map(escape) });
        let before = it.before.map(|cost| escape(&format_aggregated_value(cost, unit)));
        let grown = before.as_ref().map(|cost| format!(", grown from {cost}")).unwrap_or_default();
        if let Some(cost) = before {
            json["before"] = json!(cost);
        }
        (format!("\n  {} {}{at}{grown}", escape(&it.text), quote(&it.function)), json)
    };
    functions.iter().take(FUNCTIONS).map(describe).unzip()
}

fn kind_row(kind: &ProfileTypeOverview) -> Row {
    let (lines, functions) = list_functions(kind.choose_functions(), &kind.total.value_unit);
    let [title, name, cost] = [&kind.title, &kind.to.kind, &kind.total.text].map(|text| escape(text));
    let summary = escape(kind.summarise());
    let grown =
        if kind.grown_heading.is_empty() { String::new() } else { format!(". {}:", escape(&kind.grown_heading)) };
    let text = format!("{title} (profile_type {name}): {summary}{grown}{lines}");
    let stacks = escape(&kind.to.stacks);
    row(
        text,
        json!({ "profile_type": name, "stacks": stacks, "cost": cost, "summary": summary, "functions": functions }),
    )
}

fn costs_row(what: &str, row: &EndpointOrPodCosts) -> Row {
    let costs: Vec<_> = row.costs.iter().map(|cost| escape(&format!("{} {}", cost.to.kind, cost.text))).collect();
    text_row(format!("{what} {}: mean {}", quote(&row.value), costs.join(", ")))
}

fn part_row(part: &ServiceTraceSummary) -> Row {
    let (lines, functions) = list_functions(&part.functions, &part.value_unit);
    let cost = escape(&format!("{} {}", part.title, part.text));
    let [service, endpoint, pod] = [&part.to.service, &part.endpoint, &part.pod].map(|text| quote(text));
    let text = format!("{cost} in {service}, endpoint {endpoint}, pod {pod}{lines}\n  {}", write_call(&part.to));
    let json = json!({
        "cost": cost, "endpoint": escape(&part.endpoint), "pod": escape(&part.pod), "functions": functions, "next": call_json(&part.to),
    });
    row(text, json)
}
