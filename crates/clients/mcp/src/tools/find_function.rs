//! `find_function`: which services run a function, and what it costs each of them.

use std::collections::BTreeMap;

use flamelake_client::functions::{FunctionSearch, FunctionSearchResponse};
use flamelake_client::readings::{ProfileReportRequest, ProfileReportSection, TABLE_ROWS_MAX};
use flamelake_model::label_name::SERVICE_NAME;
use flamelake_query_model::function_series::SelfOrTotal;
use flamelake_readings::reading::{AggregatedProfileValue, AggregationMethod};
use flamelake_readings::report::{AggregatedProfileReport, FunctionRow};
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::json;

use super::{ToolCall, limit};
use crate::context::Context;
use crate::error::ToolError;
use crate::link::Link;
use crate::page::{Answer, Page, Row};
use crate::profiles::percent;
use crate::quote::{candidate_names, escape, quote, substring_pattern};
use crate::readings::{cost, explain_part, qualify_row, reading, write_facts};
use crate::selection::SelectionArgs;

const FUNCTIONS: usize = 20;
const FUNCTIONS_MAX: usize = 200;
/// Maximum number of services in which the matching functions are measured. Each service takes one request.
const SERVICES_MAX: usize = 200;

#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(super) struct FindFunction {
    /// The function's name, or a part of it, in any case.
    name: String,
    #[serde(flatten)]
    which: SelectionArgs,
    /// Maximum number of rows, one per function and service (default 20).
    limit: usize,
    /// Longest answer in bytes (default 8000).
    max_bytes: usize,
}

impl ToolCall for FindFunction {
    const NAME: &'static str = "find_function";
    const TITLE: &'static str = "Find a function";
    const ABOUT: &'static str = "\
        Which services run a function, and what it costs each of them. Use it for a name from source code, a stack \
        trace or a review, and before you change shared code.";
    const REQUIRED: &'static [&'static str] = &["name"];

    async fn answer(self, context: &Context) -> Result<Answer, ToolError> {
        let text = self.name.trim();
        if text.is_empty() {
            return Err(ToolError(
                "the argument name is missing: give the function's name, or a part of it".to_owned(),
            ));
        }
        let profiles = self.which.resolve_profiles(context).await?;
        let limit = limit(self.limit, FUNCTIONS, FUNCTIONS_MAX);
        let pattern = substring_pattern(&candidate_names(text));
        let selector = &profiles.selector;
        let range = profiles.range;
        let search = FunctionSearch { text: &pattern, is_regex: true, limit, selector, range };
        let by_service = ProfileReportRequest {
            group_by: vec![SERVICE_NAME.to_owned()],
            limit: Some(TABLE_ROWS_MAX),
            ..profiles.request()
        };
        let index = context.client.search_functions(&search, &profiles.stored_types);
        let (index, all) = futures::try_join!(index, context.client.fetch_profile_report(&by_service))?;
        let files = files(&index);
        // Query only the services in which the search found a matching function. If the search result was truncated, query all services,
        // because matches may be missing from it.
        let may_run = |service: &&str| index.more || files.keys().any(|(_, of)| of == service);
        let services = all.groups.iter().filter_map(|group| group.labels.get(SERVICE_NAME)).map(String::as_str);
        let services: Vec<&str> = services.filter(may_run).collect();
        let mut requests = Vec::new();
        for service in services.iter().take(SERVICES_MAX) {
            requests.push(ProfileReportRequest {
                include: vec![ProfileReportSection::Functions],
                regex: Some(pattern.clone()),
                by: SelfOrTotal::Total,
                limit: Some(limit),
                ..profiles.request_for(SERVICE_NAME, service)?
            });
        }
        let reports = context.reports(requests).await?;
        let mut costs: Vec<(&str, &AggregatedProfileReport, &FunctionRow)> = Vec::new();
        for (service, report) in services.iter().zip(&reports) {
            costs.extend(report.functions.iter().map(|row| (*service, report, row)));
        }
        costs.sort_by(|(.., one), (.., other)| other.total.value.total_cmp(&one.total.value));
        // If a service's profiles have no duration, put it last. Its costs are plain sums, which cannot be ranked against rates per second.
        costs.sort_by_key(|(_, report, _)| report.total.measure == AggregationMethod::Sum);
        let mut rows: Vec<Row> = Vec::new();
        for (service, report, row) in costs.iter().take(limit) {
            let file = files.get(&(row.function.as_str(), *service)).copied().flatten();
            let mut row = cost_row(rows.len(), service, report, row, file);
            // Pass 1 as the number of processes, which makes `qualify_row` leave that number out of the row. The real number describes the
            // whole service and not this function.
            qualify_row(&mut row.json, &AggregatedProfileValue { processes: 1.0, ..report.total.clone() }, &all.total);
            rows.push(row);
        }
        let mut found: usize = reports.iter().map(|report| report.functions_found).sum();
        // Also list the functions that the search found but that have no measured cost.
        for (function, service) in files.keys() {
            let is_measured = costs.iter().any(|(of, _, row)| of == service && row.function == *function);
            if !is_measured && services.len() <= SERVICES_MAX && rows.len() < limit {
                let text = format!("{}: too little to be measured; {}", quote(service), quote(function));
                let json = json!({ "service": escape(service), "function": escape(function), "own": 0, "total": 0 });
                rows.push(Row { weight: -(rows.len() as f64), text, json });
                found += 1;
            }
        }
        let link = Link::for_profiles("functions", &profiles).with("find", text);
        let mut page = Page::new(self.max_bytes, link.to_url(&context.site));
        page.line(&format!("Functions with {} in their names, {}:", quote(text), profiles.title_of(&all)));
        write_facts(&mut page, &all, &context.site);
        if rows.is_empty() {
            page.note("None. Look further back with from, or use a shorter part of the name.");
        }
        let shown = rows.len() - page.rows("functions", rows, 1.0);
        let advice = "cheaper ones are left out: give more of the name or a service, or raise limit or max_bytes.";
        page.left_out("functions", found.saturating_sub(shown), advice);
        let unsearched = services.len().saturating_sub(SERVICES_MAX);
        page.left_out("services", unsearched, "cheaper services were not searched: filter by labels.");
        Ok(page.finish(context.client.missing_data_warning()))
    }
}

/// The source file of each function in each service that runs it.
fn files(index: &FunctionSearchResponse) -> BTreeMap<(&str, &str), Option<&str>> {
    let mut files = BTreeMap::new();
    for function in &index.functions {
        for service in &function.services {
            files.insert(
                (function.name.as_str(), service.service_name.as_str()),
                service.files.first().map(String::as_str),
            );
        }
    }
    files
}

fn cost_row(
    place: usize,
    service: &str,
    report: &AggregatedProfileReport,
    row: &FunctionRow,
    file: Option<&str>,
) -> Row {
    let FunctionRow { function, own, total, .. } = row;
    let measure = report.total.measure;
    let text = format!(
        "{}: {} with all that it calls ({} of the service), {} by itself; {}{}",
        quote(service),
        explain_part(total, &report.total),
        percent(total.share, 1.0),
        escape(&own.text),
        quote(function),
        file.map_or_else(String::new, |file| format!(" in {}", quote(file)))
    );
    let json = json!({
        "service": escape(service), "function": escape(function), "own": cost(measure, own.sum, own.value),
        "total": cost(measure, total.sum, total.value), "own_reading": reading(own.value),
        "total_reading": reading(total.value), "file": file.map(escape),
    });
    Row { weight: -(place as f64), text, json }
}
