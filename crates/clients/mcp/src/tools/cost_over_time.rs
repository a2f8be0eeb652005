//! `cost_over_time`: the cost of a service or a function as a time series, which shows when a change began.

use flamelake_client::readings::{ProfileReportRequest, ProfileReportSection};
use flamelake_readings::amount::format_aggregated_value;
use flamelake_readings::reading::{AggregatedProfileValue, AggregationMethod};
use flamelake_readings::report::{AggregatedProfileReport, GroupByResultRow};
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::{Value, json};

use super::{ToolCall, function_name, limit};
use crate::context::Context;
use crate::error::ToolError;
use crate::link::Link;
use crate::page::{Answer, Page, Row};
use crate::profiles::Profiles;
use crate::quote::{escape, quote};
use crate::readings::{cost, reading, write_facts};
use crate::selection::FilteredArgs;
use crate::times::show;

const POINTS: usize = 12;
const POINTS_MAX: usize = 200;
const STEP_MIN_MS: i64 = 15_000;
/// Maximum number of values of the `group_by` label to show. Each value becomes a column of the answer.
const GROUPS: usize = 5;
/// Maximum number of values of the `group_by` label for which a function's cost is queried. Each value needs one request.
const GROUPS_SEARCHED_MAX: usize = 50;

#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(super) struct CostOverTime {
    #[serde(flatten)]
    which: FilteredArgs,
    /// Only the cost of this function with all that it calls: its name or a part of it.
    function: String,
    /// One column for each value of this label, for example version.
    group_by: String,
    /// About how many points (default 12).
    points: usize,
    /// Longest answer in bytes (default 8000).
    max_bytes: usize,
}

/// One column of the answer. It is the time series for one value of the `group_by` label, or for all selected profiles.
struct Column {
    name: String,
    /// The cost over the whole time range. It tells the unit of `values`, and whether they are rates, averages or sums.
    whole: AggregatedProfileValue,
    values: Vec<Option<f64>>,
    sums: Vec<Option<i64>>,
}

impl ToolCall for CostOverTime {
    const NAME: &'static str = "cost_over_time";
    const TITLE: &'static str = "Cost over time";
    const ABOUT: &'static str = "\
        The cost of a service or of one function as a series over time, on request by a label such as version. Use \
        it to find out when a change began.";

    async fn answer(self, context: &Context) -> Result<Answer, ToolError> {
        let profiles = self.which.resolve_profiles(context).await?;
        let found = match self.function.trim() {
            "" => None,
            text => Some(function_name::find(text, &profiles, context).await?),
        };
        let label = Some(self.group_by.trim()).filter(|label| !label.is_empty());
        let points = limit(self.points, POINTS, POINTS_MAX) as u64;
        let step_ms = (profiles.length_ms().unsigned_abs().div_ceil(points * 1000) as i64 * 1000).max(STEP_MIN_MS);
        let request = ProfileReportRequest {
            group_by: label.into_iter().map(str::to_owned).collect(),
            step_ms: Some(step_ms),
            limit: Some(if found.is_some() { GROUPS_SEARCHED_MAX } else { GROUPS }),
            include: vec![ProfileReportSection::Series, ProfileReportSection::Sums],
            ..profiles.request()
        };
        let report = context.report(&request).await?;
        let mut columns = match &found {
            Some(found) => function_columns(&found.name, &profiles, label, &report, context).await?,
            None => columns(&report, label),
        };
        let searched = report.groups.len();
        let groups_left_out = columns.len().saturating_sub(GROUPS) + report.groups_found.saturating_sub(searched);
        columns.truncate(GROUPS);
        let mut link = Link::for_profiles("explore", &profiles).with("group", label.unwrap_or_default());
        if let Some(found) = &found {
            link = link.with("pane", "sandwich").with("func", &found.name);
        }
        let mut page = Page::new(self.max_bytes, link.to_url(&context.site));
        let what = found
            .as_ref()
            .map_or_else(String::new, |found| format!("{} with all that it calls, in ", quote(&found.name)));
        page.line(&format!("{what}{}.", profiles.title_of(&report)));
        write_facts(&mut page, &report, &context.site);
        if let Some(note) = found.as_ref().and_then(|found| found.note(&self.function)) {
            page.note(&note);
        }
        let seconds = report.step_ms / 1000;
        let meaning = match report.total.measure {
            AggregationMethod::Rate => "the rate in",
            AggregationMethod::Average => "the average per process in",
            AggregationMethod::Sum => "the sum of",
        };
        page.line(&format!(
            "Each line is {meaning} the {seconds} s from its time on. The first and last can be shorter:"
        ));
        page.fact("step_seconds", json!(seconds));
        page.fact("point_fields", json!(["from", "costs in unit", "readings in reading_unit", "seconds"]));
        if let Some(label) = label {
            let names: Vec<String> = columns.iter().map(|column| quote(&column.name)).collect();
            page.line(&format!("Columns, by {}: {}", quote(label), names.join("; ")));
            page.fact("groups", json!(columns.iter().map(|column| escape(&column.name)).collect::<Vec<_>>()));
        }
        let left_out = page.rows("points", rows(&columns, &report), 1.0);
        page.left_out("points", left_out, "earlier points did not fit: raise max_bytes or lower points.");
        page.left_out("groups", groups_left_out, "cheaper groups are left out: filter by labels.");
        Ok(page.finish(context.client.missing_data_warning()))
    }
}

fn rows(columns: &[Column], report: &AggregatedProfileReport) -> Vec<Row> {
    let row = |(at, start): (usize, &i64)| {
        let from = report.from_ms.max(*start);
        let until = report.until_ms.min(start + report.step_ms);
        let mut texts = Vec::new();
        let mut costs = Vec::new();
        let mut readings = Vec::new();
        for Column { whole, values, sums, .. } in columns {
            let value = values.get(at).copied().flatten();
            let sum = sums.get(at).copied().flatten();
            texts.push(
                value
                    .map_or_else(|| "-".to_owned(), |value| escape(&format_aggregated_value(value, &whole.value_unit))),
            );
            costs.push(value.map_or(Value::Null, |value| cost(whole.measure, sum.unwrap_or(0), value)));
            readings.push(value.map_or(Value::Null, reading));
        }
        let json = json!([show(from), costs, readings, (until - from) / 1000]);
        // If not all points fit, keep the most recent ones, which usually matter most.
        Row { weight: from as f64, text: format!("{} {}", show(from), texts.join("; ")), json }
    };
    report.timestamps.iter().enumerate().map(row).collect()
}

fn group_name(group: &GroupByResultRow) -> String {
    group.labels.values().next().cloned().unwrap_or_default()
}

fn columns(report: &AggregatedProfileReport, label: Option<&str>) -> Vec<Column> {
    if label.is_none() {
        let values = report.series.clone();
        let sums = report.sums.clone();
        return vec![Column { name: String::new(), whole: report.total.clone(), values, sums }];
    }
    let column = |group: &GroupByResultRow| Column {
        name: group_name(group),
        whole: group.reading.clone(),
        values: group.series.clone(),
        sums: group.sums.clone(),
    };
    report.groups.iter().map(column).collect()
}

/// Returns one time series of the function's cost for each value of `label`, costliest first. Label values whose profiles lack the function
/// are left out. The label values are taken from the report `all`.
async fn function_columns(
    function: &str,
    profiles: &Profiles,
    label: Option<&str>,
    all: &AggregatedProfileReport,
    context: &Context,
) -> Result<Vec<Column>, ToolError> {
    let names: Vec<String> =
        if label.is_some() { all.groups.iter().map(group_name).collect() } else { vec![String::new()] };
    let mut requests = Vec::new();
    for name in &names {
        let whole = match label {
            Some(label) => profiles.request_for(label, name)?,
            None => profiles.request(),
        };
        requests.push(ProfileReportRequest {
            step_ms: Some(all.step_ms),
            include: vec![
                ProfileReportSection::Functions,
                ProfileReportSection::FunctionSeries,
                ProfileReportSection::Sums,
            ],
            functions: vec![function.to_owned()],
            ..whole
        });
    }
    let mut columns = Vec::new();
    for (name, mut report) in names.into_iter().zip(context.reports(requests).await?) {
        let Some(row) = report.functions.pop().filter(|row| row.total.sum != 0) else { continue };
        columns.push((
            row.total.value,
            Column { name, whole: report.total, values: row.total_series, sums: row.total_sums },
        ));
    }
    columns.sort_by(|(one, _), (other, _)| other.total_cmp(one));
    Ok(columns.into_iter().map(|(_, column)| column).collect())
}
