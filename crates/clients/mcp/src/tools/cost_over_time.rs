//! `cost_over_time`: the cost of a service or a function as a time series, which shows when a change began.

use std::collections::{BTreeMap, HashMap};

use flamelake_api::types::v1::Series;
use flamelake_model::function_series::FunctionValue;
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::json;

use super::{ToolCall, function_name, limit};
use crate::api::ApiError;
use crate::context::Context;
use crate::link::Link;
use crate::page::{Answer, Page, Row};
use crate::profiles::{Measure, Profiles};
use crate::queries::{Functions, Grid};
use crate::quote::{escape, quote};
use crate::selection::SelectionArgs;
use crate::times::show;

const POINTS: usize = 12;
const POINTS_MAX: usize = 200;
const STEP_MIN_MS: i64 = 15_000;
/// Maximum number of groups, each of which becomes a column.
const GROUPS: usize = 5;

#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(default)]
pub(super) struct CostOverTime {
    #[serde(flatten)]
    which: SelectionArgs,
    /// Only the cost of this function with all that it calls: its name or a part of it.
    function: String,
    /// One column for each value of this label, for example version.
    group_by: String,
    /// How many points (default 12).
    points: usize,
    /// Longest answer in bytes (default 8000).
    max_bytes: usize,
}

/// The name of each group, with its values by timestamp.
type Columns = Vec<(String, BTreeMap<i64, f64>)>;

impl ToolCall for CostOverTime {
    const NAME: &'static str = "cost_over_time";
    const TITLE: &'static str = "Cost over time";
    const ABOUT: &'static str = "\
        The cost of a service or of one function as a series over time, on request by a label such as version. Use \
        it to find out when a change began.";

    async fn answer(self, context: &Context) -> Result<Answer, ApiError> {
        let profiles = self.which.resolve_profiles(context).await?;
        let found = match self.function.trim() {
            "" => None,
            text => Some(function_name::find(text, &profiles, context).await?),
        };
        let grid = Grid::of(profiles.range, limit(self.points, POINTS, POINTS_MAX) as i64, STEP_MIN_MS);
        let label = Some(self.group_by.trim()).filter(|label| !label.is_empty());
        let measure = profiles.measure(1, context.site.has_rates);
        let mut columns = match &found {
            Some(found) => function_columns(found.name(), &profiles, label, grid, measure.is_state, context).await?,
            None => series_columns(&context.queries.series(&profiles, label, grid, measure.is_state).await?),
        };
        let sum = |column: &BTreeMap<i64, f64>| column.values().sum::<f64>();
        columns.sort_by(|(_, one), (_, other)| sum(other).total_cmp(&sum(one)));
        let groups = columns.len();
        columns.truncate(GROUPS);
        let mut link = Link::of("explore", &profiles).with("group", label.unwrap_or_default());
        if let Some(found) = &found {
            link = link.with("pane", "sandwich").with("func", found.name());
        }
        let mut page = Page::new(self.max_bytes, link.at(&context.site));
        let what = found
            .as_ref()
            .map_or_else(String::new, |found| format!("{} with all that it calls, in ", quote(found.name())));
        page.line(&format!("{what}{}.", profiles.title()));
        if let Some(note) = found.as_ref().and_then(|found| found.note(&self.function)) {
            page.line(&note);
        }
        let seconds = grid.step_ms / 1000;
        page.line(&format!(
            "Each line is the {seconds} s from its time on{}:",
            if measure.is_state { ", as an average profile" } else { "" }
        ));
        page.fact("step_seconds", json!(seconds));
        page.fact("unit", json!(measure.unit));
        if let Some(label) = label {
            let names: Vec<String> = columns.iter().map(|(name, _)| quote(name)).collect();
            page.line(&format!("Columns, by {}: {}", quote(label), names.join("; ")));
            page.fact("groups", json!(columns.iter().map(|(name, _)| escape(name)).collect::<Vec<_>>()));
        }
        let left_out = page.rows("points", rows(&columns, grid, &measure), 1.0);
        if left_out > 0 {
            page.line(&format!("{left_out} points did not fit: raise max_bytes or lower points."));
        }
        if groups > GROUPS {
            page.line(&format!("{} cheaper groups are left out: filter by labels.", groups - GROUPS));
        }
        Ok(page.finish(context.queries.missing()))
    }
}

fn rows(columns: &[(String, BTreeMap<i64, f64>)], grid: Grid, measure: &Measure) -> Vec<Row> {
    let times = (0..).map(|at| grid.first + at * grid.step_ms).take_while(|time| *time <= grid.last);
    let row = |time: i64| {
        let values: Vec<Option<f64>> = columns.iter().map(|(_, column)| column.get(&time).copied()).collect();
        let text =
            |value: &Option<f64>| value.map_or_else(|| "-".to_owned(), |value| measure.rate(value, grid.step_ms));
        let from = show(time - grid.step_ms);
        let texts: Vec<String> = values.iter().map(text).collect();
        let numbers: Vec<Option<f64>> = values.iter().map(|value| value.map(f64::round)).collect();
        // If not all points fit, keep the most recent ones, which usually matter most.
        Row { weight: time as f64, text: format!("{from} {}", texts.join("; ")), json: json!([from, numbers]) }
    };
    times.map(row).collect()
}

fn series_columns(series: &[Series]) -> Columns {
    let name = |one: &Series| one.labels.first().map(|label| label.value.clone()).unwrap_or_default();
    let points = |one: &Series| one.points.iter().map(|point| (point.timestamp, point.value)).collect();
    series.iter().map(|one| (name(one), points(one))).collect()
}

async fn function_columns(
    function: &str,
    profiles: &Profiles,
    label: Option<&str>,
    grid: Grid,
    is_state: bool,
    context: &Context,
) -> Result<Columns, ApiError> {
    let (queries, which) = (&context.queries, Functions::Named(vec![function]));
    let costs = queries.functions(profiles, &which, FunctionValue::Total, POINTS_MAX, grid, label).await?;
    // For a state, the sum of a step is meaningless. Divide it by the number of profiles in the step.
    let counts: HashMap<(String, i64), f64> = if is_state {
        let (sums, averages) = futures::try_join!(
            queries.series(profiles, label, grid, false),
            queries.series(profiles, label, grid, true)
        )?;
        let averages: BTreeMap<String, BTreeMap<i64, f64>> = series_columns(&averages).into_iter().collect();
        let count =
            |name: &str, time: i64, sum: f64| Some(sum / averages.get(name)?.get(&time)?.max(f64::MIN_POSITIVE));
        let mut counts = HashMap::new();
        for (name, points) in series_columns(&sums) {
            for (time, sum) in points {
                if let Some(count) = count(&name, time, sum) {
                    counts.insert((name.clone(), time), count);
                }
            }
        }
        counts
    } else {
        HashMap::new()
    };
    let name = |group: &BTreeMap<String, String>| group.values().next().cloned().unwrap_or_default();
    let columns = costs.functions.iter().map(|cost| {
        let name = name(&cost.group);
        let value = |(time, total): (&i64, &i64)| {
            let count = counts.get(&(name.clone(), *time)).copied().unwrap_or(1.0).max(1.0);
            (*time, *total as f64 / count)
        };
        let points = costs.timestamps.iter().zip(cost.totals()).map(value).collect();
        (name, points)
    });
    Ok(columns.collect())
}
