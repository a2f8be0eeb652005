//! `GET /api/v1/functions/series` returns time series of the costliest functions, and the totals needed to compute their shares.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::extract::{RawQuery, State};
use axum::response::Response;
use flamelake_config::parse_duration;
use flamelake_model::{HOUR_MS, StatusError, TimestampMs};
use flamelake_query_frontend::check::{FunctionSeriesInput, FunctionsInput};
use flamelake_query_frontend::describe::Describe as _;
use flamelake_query_frontend::http::selector::TypedSelector;
use flamelake_query_frontend::http::step::step_seconds;
use flamelake_query_frontend::http::{GROUP_BY_MAX, Params, json, parse_range};
use flamelake_query_frontend::notices::RequestHead;
use flamelake_query_model::function_series::{AllFunctionsTotalSeries, FunctionTimeSeries, SelfOrTotal};
use flamelake_rpc::HttpError;
use flamelake_wire::functions::{FunctionTimeline, FunctionValuesOverTime, LabelGroupTotals};
use flamelake_wire::parameters::ProfileReportParameters;

use super::Routes;
use crate::functions::{Grid, TopFunctions};

/// The approximate number of points if the request gives no step.
const POINTS: i64 = 150;
/// The default number of functions in a response. A request may ask for up to `LIMIT_MAX`.
const LIMIT: usize = 10;
const LIMIT_MAX: usize = 500;

pub(super) async fn series(
    State(routes): State<Arc<Routes>>,
    head: RequestHead,
    RawQuery(query): RawQuery,
) -> Result<Response, HttpError> {
    let request = routes.request(&head)?;
    let params = Params::new(query);
    let api = &routes.api;
    let filter = params.stack_filter();
    let params = params.read::<ProfileReportParameters>();
    let query = TypedSelector::parse("query", &params.query)?;
    let (from, until) = parse_range([("from", &params.from), ("until", &params.until)], HOUR_MS, api.frontend.now().0)?;
    let input = FunctionSeriesInput {
        profile_type: query.profile_type.to_string(),
        label_selector: query.selector.clone(),
        start: from.0,
        end: until.0,
        group_by: params.group_by.iter().take(GROUP_BY_MAX).cloned().collect(),
        step: step(&params.step, from, until)?,
        filter,
        functions: functions(&params)?,
    };
    let by = by(&params.by)?;
    let limit = limit(&params.limit, LIMIT, LIMIT_MAX)?;
    let top = api.top_functions(&request, &input, by, limit);
    let top = api.frontend.run(&request, input.describe("functions-series"), top).await?;
    let unit = query.profile_type.sample_unit;
    json(top.map(|top| move || document(top, unit))).await
}

fn document(top: Option<TopFunctions>, unit: String) -> Result<FunctionTimeline, StatusError> {
    let Some(TopFunctions { query, functions, totals, found, shift_ms }) = top else {
        let timestamps = Vec::new();
        let totals = Vec::new();
        let groups = Vec::new();
        let functions = Vec::new();
        return Ok(FunctionTimeline { unit, step_ms: 0, timestamps, totals, groups, functions, found: 0 });
    };
    let grid = Grid::for_query(&query)?;
    let group = |values: Vec<Option<String>>| -> BTreeMap<String, String> {
        let pairs = query.kind.group_by.iter().cloned().zip(values);
        pairs.filter_map(|(name, value)| Some((name, value?))).collect()
    };
    let function =
        |FunctionTimeSeries { group: values, function, points }: FunctionTimeSeries| FunctionValuesOverTime {
            function,
            group: group(values),
            own: grid.dense(points.iter().map(|point| (point.timestamp, point.self_value))),
            total: grid.dense(points.iter().map(|point| (point.timestamp, point.total))),
        };
    let points =
        |totals: &AllFunctionsTotalSeries| totals.points.iter().map(|point| (point.timestamp, point.value)).collect();
    let all: Vec<Vec<(TimestampMs, i64)>> = totals.iter().map(points).collect();
    let of_groups = if query.kind.group_by.is_empty() { Vec::new() } else { totals };
    grid.check(of_groups.len())?;
    Ok(FunctionTimeline {
        unit,
        step_ms: query.kind.step_ms,
        timestamps: grid.timestamps().into_iter().map(|ms| ms + shift_ms).collect(),
        totals: grid.dense(all.iter().flatten().copied()),
        groups: of_groups
            .into_iter()
            .zip(&all)
            .map(|(totals, points)| LabelGroupTotals {
                group: group(totals.group),
                totals: grid.dense(points.iter().copied()),
            })
            .collect(),
        functions: functions.into_iter().map(function).collect(),
        found,
    })
}

/// Reads the selected functions, given as exact names or as one regular expression.
pub(super) fn functions(params: &ProfileReportParameters) -> Result<FunctionsInput, StatusError> {
    match (params.function.is_empty(), &*params.regex) {
        (true, "") => Ok(FunctionsInput::All),
        (false, "") => Ok(FunctionsInput::Names(params.function.clone())),
        (true, regex) => Ok(FunctionsInput::Regex(regex.to_owned())),
        (false, _) => {
            Err(StatusError::invalid_argument("set either the parameter function or the parameter regex, not both"))
        }
    }
}

/// Parses a step, given as seconds or as a duration, and returns it in seconds. The default depends on the length of the range.
pub(super) fn step(text: &str, from: TimestampMs, until: TimestampMs) -> Result<f64, StatusError> {
    if text.is_empty() {
        return Ok(step_seconds(from, until, POINTS) as f64);
    }
    let seconds = text.parse().ok().or_else(|| parse_duration(text).map(|duration| duration.as_secs_f64()));
    seconds
        .ok_or_else(|| StatusError::invalid_argument(format!("step {text:?} is not a duration: write 15, 15s or 1m")))
}

pub(super) fn by(text: &str) -> Result<SelfOrTotal, StatusError> {
    if text.is_empty() {
        return Ok(SelfOrTotal::default());
    }
    SelfOrTotal::parse(text)
        .ok_or_else(|| StatusError::invalid_argument(format!("the parameter `by` must be `self` (a function's own cost) or `total` (including the functions that it calls), not {text:?}")))
}

/// Parses the parameter `limit`, which must be between 1 and `max`.
pub(super) fn limit(text: &str, default: usize, max: usize) -> Result<usize, StatusError> {
    if text.is_empty() {
        return Ok(default);
    }
    let given = text.parse().ok().filter(|limit| (1..=max).contains(limit));
    given.ok_or_else(|| StatusError::invalid_argument(format!("limit must be a number from 1 to {max}, not {text:?}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn params(text: &str) -> ProfileReportParameters {
        Params::new(Some(text.to_owned())).read()
    }

    #[test]
    fn parameters_are_read_or_named() {
        assert!(matches!(functions(&params("")), Ok(FunctionsInput::All)));
        assert!(matches!(functions(&params("function=a&function=b%28%29")),
            Ok(FunctionsInput::Names(names)) if names == ["a", "b()"]));
        assert!(matches!(functions(&params("regex=a.*")), Ok(FunctionsInput::Regex(regex)) if regex == "a.*"));
        assert!(functions(&params("function=a&regex=b")).is_err());
        let from = TimestampMs(0);
        let until = TimestampMs(3_600_000);
        let steps = ["", "5", "0.5", "1m", "x"].map(|text| step(text, from, until).ok());
        assert_eq!(steps, [Some(20.0), Some(5.0), Some(0.5), Some(60.0), None]);
        assert_eq!([by(""), by("total")].map(Result::unwrap), [SelfOrTotal::Own, SelfOrTotal::Total]);
        assert!(by("x").unwrap_err().message.contains("`by` must be `self`"));
        assert_eq!(
            ["", "7", "500", "501", "0", "-1"].map(|text| limit(text, 10, 500).ok()),
            [Some(10), Some(7), Some(500), None, None, None]
        );
    }
}
