//! `/api/v1/readings` returns the rate or average of a selection with optional tables, and `/api/v1/readings/types` lists its kinds of
//! measurement.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{RawQuery, State};
use axum::response::Response;
use flamelake_model::{HOUR_MS, StatusError, TimestampMs};
use flamelake_query_frontend::QueryDescription;
use flamelake_query_frontend::check::FunctionSeriesInput;
use flamelake_query_frontend::describe::Describe as _;
use flamelake_query_frontend::http::selector::split;
use flamelake_query_frontend::http::{GROUP_BY_MAX, Params, json, parse_range, with_form};
use flamelake_query_frontend::notices::RequestHead;
use flamelake_rpc::HttpError;
use flamelake_wire::parameters::{ProfileReportParameters, ProfileReportSection};
use serde::Deserialize as _;
use serde::de::value::{Error as ValueError, StrDeserializer};

use super::Routes;
use super::functions::{by, functions, limit, step};
use crate::readings::ReadingsInput;

/// The default number of rows in each table of a report. A request may ask for up to `LIMIT_MAX`.
const LIMIT: usize = 100;
const LIMIT_MAX: usize = 100_000;

pub(super) async fn readings(
    State(routes): State<Arc<Routes>>,
    head: RequestHead,
    RawQuery(query): RawQuery,
    body: Body,
) -> Result<Response, HttpError> {
    let request = routes.request(&head)?;
    let api = &routes.api;
    let input = input(&with_form(query, body).await?, api.frontend.now().0)?;
    let description = input.query.describe("readings");
    let report = Box::pin(api.frontend.run(&request, description, api.readings(&request, &input))).await?;
    json(report.map(|report| move || Ok(report))).await
}

pub(super) async fn types(
    State(routes): State<Arc<Routes>>,
    head: RequestHead,
    RawQuery(query): RawQuery,
    body: Body,
) -> Result<Response, HttpError> {
    let request = routes.request(&head)?;
    let api = &routes.api;
    let params = with_form(query, body).await?;
    let (_, selector) = split("query", params.get("query"))?;
    let (from, until) = params.range(["from", "until"], HOUR_MS, api.frontend.now().0)?;
    let kinds = api.frontend.list_selected_kinds(&request, &selector, from.0, until.0);
    let description = QueryDescription::new("readings-types", params.get("query"), (from.0, until.0));
    let kinds = Box::pin(api.frontend.run(&request, description, kinds)).await?;
    json(kinds.map(|kinds| move || Ok(kinds))).await
}

fn input(params: &Params, now: TimestampMs) -> Result<ReadingsInput, StatusError> {
    let filter = params.sample_filter();
    let params = &params.read::<ProfileReportParameters>();
    let (profile_type, label_selector) = split("query", &params.query)?;
    let (from, until) = parse_range([("from", &params.from), ("until", &params.until)], HOUR_MS, now)?;
    let query = FunctionSeriesInput {
        profile_type: profile_type.unwrap_or_default(),
        label_selector,
        start: from.0,
        end: until.0,
        group_by: params.group_by.iter().filter(|name| !name.is_empty()).take(GROUP_BY_MAX).cloned().collect(),
        step: step(&params.step, from, until)?,
        filter,
        functions: functions(params)?,
    };
    Ok(ReadingsInput {
        query,
        is_step_given: !params.step.is_empty(),
        parts: parts(&params.include)?,
        by: by(&params.by)?,
        limit: limit(&params.limit, LIMIT, LIMIT_MAX)?,
        depth: number("depth", &params.depth)?.unwrap_or(usize::MAX),
        max_nodes: number("maxNodes", &params.max_nodes)?.unwrap_or(0),
    })
}

fn parts(lists: &[String]) -> Result<Vec<ProfileReportSection>, StatusError> {
    let names = lists.iter().flat_map(|text| text.split(',')).map(str::trim).filter(|name| !name.is_empty());
    let invalid = |error: ValueError| {
        StatusError::invalid_argument(format!(
            "the parameter `include` names a part of the report that does not exist: {error}"
        ))
    };
    names.map(|name| ProfileReportSection::deserialize(StrDeserializer::new(name)).map_err(invalid)).collect()
}

fn number<T: std::str::FromStr>(name: &str, text: &str) -> Result<Option<T>, StatusError> {
    let invalid =
        |_| StatusError::invalid_argument(format!("{name} must be a whole number of at least 0, not {text:?}"));
    (!text.is_empty()).then(|| text.parse().map_err(invalid)).transpose()
}
