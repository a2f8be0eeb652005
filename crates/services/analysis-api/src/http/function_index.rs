//! `GET /api/v1/functions` reports which services run a function and since when. On request, it adds the function's share of their cost.

use std::collections::HashMap;
use std::sync::Arc;

use axum::extract::{RawQuery, State};
use axum::response::Response;
use flamelake_model::{HOUR_MS, StatusError, label_name};
use flamelake_query_frontend::QueryDescription;
use flamelake_query_frontend::check::{
    FunctionIndexInput, FunctionSeriesInput, FunctionsInput, NameInput, SampleFilterInput,
};
use flamelake_query_frontend::http::selector::split;
use flamelake_query_frontend::http::{Params, json, parse_range};
use flamelake_query_frontend::notices::RequestHead;
use flamelake_query_frontend::request::Request;
use flamelake_query_frontend::selection::SelfValueOwner;
use flamelake_query_model::function_index::{FunctionOccurrence, FunctionSearchResult};
use flamelake_query_model::function_series::{FunctionSeriesPoint, FunctionSeriesResult, SelfOrTotal};
use flamelake_rpc::HttpError;
use flamelake_wire::functions::{FunctionOccurrenceInService, FunctionSearchMatch, FunctionSearchResponse};
use flamelake_wire::parameters::FunctionSearchParameters;

use super::Routes;
use super::functions::{limit, step};
use crate::AnalysisApi;
use crate::functions::Grid;

/// The length of the range if the request gives no start.
const LENGTH_MS: i64 = 24 * HOUR_MS;
/// The default number of functions in a response. The maximum is `LIMIT_MAX`, or `LIMIT_MAX_SHARES` if the request sets the parameter
/// `shares`.
const LIMIT: usize = 100;
const LIMIT_MAX: usize = 10_000;
const LIMIT_MAX_SHARES: usize = 200;

pub(super) async fn list(
    State(routes): State<Arc<Routes>>,
    head: RequestHead,
    RawQuery(query): RawQuery,
) -> Result<Response, HttpError> {
    let request = routes.request(&head)?;
    let params = Params::new(query).read::<FunctionSearchParameters>();
    let api = &routes.api;
    let (profile_type, label_selector) = split("query", &params.query)?;
    let (from, until) =
        parse_range([("from", &params.from), ("until", &params.until)], LENGTH_MS, api.frontend.now().0)?;
    let with_shares = matches!(&*params.shares, "1" | "true");
    if with_shares && profile_type.is_none() {
        return Err(StatusError::invalid_argument(
            "the parameter `shares` requires a profile type, but the parameter `query` does not name one. Start `query` with a profile type ID, for example query=process_cpu:cpu:nanoseconds:cpu:nanoseconds{}",
        )
        .into());
    }
    let limit_max = if with_shares { LIMIT_MAX_SHARES } else { LIMIT_MAX };
    let input = FunctionIndexInput {
        profile_type: profile_type.unwrap_or_default(),
        label_selector,
        start: from.0,
        end: until.0,
        name: name(&params)?,
        limit: limit(&params.limit, LIMIT, limit_max)?,
    };
    let step = step(&params.step, from, until)?;
    let found = async {
        let index = api.function_index(&request, &input).await?;
        let shares = if with_shares { shares(api, &request, &input, &index, step).await? } else { None };
        Ok((index, shares))
    };
    let description = QueryDescription::new("functions", &params.query, (from.0, until.0));
    let found = Box::pin(api.frontend.run(&request, description, found)).await?;
    json(found.map(|(index, shares)| move || Ok(document(&index, shares.as_ref())))).await
}

/// Reads the search term, which is a text or a regular expression. It is required, because there are too many functions to list them all.
fn name(params: &FunctionSearchParameters) -> Result<NameInput, StatusError> {
    match (&*params.q, &*params.regex) {
        ("", "") => Err(StatusError::invalid_argument("a search term is required: set q=TEXT or regex=EXPRESSION")),
        (text, "") => Ok(NameInput::Containing(text.to_owned())),
        ("", regex) => Ok(NameInput::Regex(regex.to_owned())),
        _ => Err(StatusError::invalid_argument("set either the parameter q or the parameter regex, not both")),
    }
}

/// The data for computing a function's share of a service's cost: the total cost of each service, and the costs of its functions.
struct Shares {
    grid: Grid,
    totals: HashMap<String, Vec<i64>>,
    functions: HashMap<String, HashMap<String, Vec<FunctionSeriesPoint>>>,
}

impl Shares {
    /// Indexes the total costs and the function costs in `series` by service. `series` must be grouped by service name.
    fn of(grid: Grid, series: FunctionSeriesResult) -> Self {
        let service = |group: Vec<Option<String>>| group.into_iter().next().flatten().unwrap_or_default();
        let mut functions: HashMap<String, HashMap<String, Vec<FunctionSeriesPoint>>> = HashMap::new();
        for one in series.functions {
            functions.entry(service(one.group)).or_default().insert(one.function, one.points);
        }
        let totals = series.totals.into_iter().map(|totals| {
            let points = totals.points.iter().map(|point| (point.timestamp, point.value));
            (service(totals.group), grid.dense(points))
        });
        Self { grid, totals: totals.collect(), functions }
    }

    fn line(&self, service: &str, function: &str, by: SelfOrTotal) -> Vec<Option<f64>> {
        let points = self.functions.get(service).and_then(|functions| functions.get(function));
        let values = points.into_iter().flatten().map(|point| (point.timestamp, by.value_at(point)));
        let totals = self.totals.get(service).cloned().unwrap_or_else(|| self.grid.dense(std::iter::empty()));
        let share = |(value, total): (i64, i64)| (total > 0).then(|| value as f64 / total as f64);
        self.grid.dense(values).into_iter().zip(totals).map(share).collect()
    }
}

async fn shares(
    api: &AnalysisApi,
    request: &Request,
    input: &FunctionIndexInput,
    index: &FunctionSearchResult,
    step: f64,
) -> Result<Option<Shares>, StatusError> {
    let asked = FunctionSeriesInput {
        profile_type: input.profile_type.clone(),
        label_selector: input.label_selector.clone(),
        start: input.start,
        end: input.end,
        group_by: vec![label_name::SERVICE_NAME.to_owned()],
        step,
        filter: SampleFilterInput::default(),
        functions: FunctionsInput::Names(index.occurrences_by_function().keys().cloned().collect()),
    };
    let Some(query) = api.frontend.check_functions(request, &asked).await? else { return Ok(Default::default()) };
    let query = query.clipped_to_time_range();
    let grid = Grid::for_query(&query)?;
    grid.check(index.count_function_service_pairs())?;
    let series = api.frontend.read_unweighted_series(request, query, SelfValueOwner::Innermost).await?;
    Ok(Some(Shares::of(grid, series)))
}

fn document(index: &FunctionSearchResult, shares: Option<&Shares>) -> FunctionSearchResponse {
    let service = |name: &str, service: &str, place: &FunctionOccurrence| FunctionOccurrenceInService {
        service_name: service.to_owned(),
        profile_types: place.profile_types.clone(),
        files: place.files.clone(),
        first_ms: place.first.to_ms().0,
        last_ms: place.last.to_ms().0,
        own: shares.map(|shares| shares.line(service, name, SelfOrTotal::Own)),
        total: shares.map(|shares| shares.line(service, name, SelfOrTotal::Total)),
    };
    let functions = index.occurrences_by_function().iter().map(|(name, places)| FunctionSearchMatch {
        name: name.clone(),
        services: places.iter().map(|(at, place)| service(name, at, place)).collect(),
    });
    FunctionSearchResponse {
        functions: functions.collect(),
        more: index.more,
        timestamps: shares.map(|shares| shares.grid.timestamps()).unwrap_or_default(),
    }
}
