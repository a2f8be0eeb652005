//! The plain HTTP routes. This module only parses parameters and builds response documents.
//!
//! The legacy routes are in this file (docs/compatibility/query.md#plain-routes). They return flame graphs as JSON or Graphviz text, and
//! labels, by running the same queries as the RPC methods. Flamelake's own exports of pprof files each have a submodule.

mod timeline;
mod pgo;
mod pprof;
mod collapsed;

use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::{RawQuery, State};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use flamelake_api::flamebearer::FlamebearerDocument;
use flamelake_api::types::v1 as types;
use flamelake_model::{HOUR_MS, PossiblyIncompleteAnswer, StatusError, TimestampMs, label_name};
use flamelake_query_frontend::QueryDescription;
use flamelake_query_frontend::check::{SeriesInput, StacktracesInput};
use flamelake_query_frontend::describe::Describe as _;
use flamelake_query_frontend::http::selector::{self, TypedSelector};
use flamelake_query_frontend::http::step::step_seconds;
use flamelake_query_frontend::http::{GROUP_BY_MAX, Params, answer, compress_responses, json};
use flamelake_query_frontend::notices::{RequestHead, add_header};
use flamelake_query_frontend::request::Request;
use flamelake_rpc::{HttpError, TenancyMode};
use http::header;

use self::timeline::{Axis, BARS};
use crate::PyroscopeApi;

#[derive(Clone)]
struct Routes {
    api: PyroscopeApi,
    tenancy: TenancyMode,
}

impl PyroscopeApi {
    /// Returns Pyroscope's plain HTTP routes, and those that export pprof files.
    pub fn http_routes(&self, tenancy: TenancyMode) -> Router {
        let routes = Arc::new(Routes { api: self.clone(), tenancy });
        // This route compresses its response itself, so it bypasses the compression layer.
        let packed = Router::new().route("/api/v1/pgo/go", get(pgo::go)).with_state(Arc::clone(&routes));
        let plain = Router::new()
            .route("/pyroscope/render", get(render))
            .route("/pyroscope/render-diff", get(render_diff))
            .route("/pyroscope/label-names", get(label_names))
            .route("/pyroscope/label-values", get(label_values))
            .route("/api/v1/pprof", get(pprof::export).post(pprof::export));
        compress_responses(plain).with_state(routes).merge(packed).layer(axum::middleware::from_fn(add_header))
    }
}

impl Routes {
    fn request(&self, head: &RequestHead) -> Result<Request, StatusError> {
        self.api.frontend.begin_http_request(self.tenancy, head)
    }
}

/// Builds the input for a flame graph, or for one of the two flame graphs that a diff compares.
fn stacktraces(query: &TypedSelector, (from, until): (TimestampMs, TimestampMs), params: &Params) -> StacktracesInput {
    StacktracesInput {
        profile_type: query.profile_type.to_string(),
        label_selector: query.selector.clone(),
        start: from.0,
        end: until.0,
        max_nodes: params.max_nodes(),
        filter: params.stack_filter(),
    }
}

async fn render(
    State(routes): State<Arc<Routes>>,
    head: RequestHead,
    RawQuery(query): RawQuery,
) -> Result<Response, HttpError> {
    let request = routes.request(&head)?;
    let params = Params::new(query);
    let api = &routes.api;
    let query = TypedSelector::parse("query", params.get("query"))?;
    let (from, until) = params.range(["from", "until"], HOUR_MS, api.frontend.now().0)?;
    let request = request.narrow_to_all(&[&query.selector]);
    let stacktraces = stacktraces(&query, (from, until), &params);
    let description = stacktraces.describe("render");
    let as_text = |body: Body| ([(header::CONTENT_TYPE, "text/plain; charset=utf-8")], body).into_response();
    match params.format(&["json", "dot", "collapsed", "pprof"])? {
        "dot" => {
            let text = api.frontend.run(&request, description, api.dot(&request, &stacktraces)).await?;
            return Ok(answer(text, |text| as_text(text.into())));
        }
        "collapsed" => {
            let tree =
                api.frontend.run(&request, description, collapsed::read_tree(api, &request, &stacktraces)).await?;
            return Ok(answer(tree, |tree| as_text(collapsed::write_lines(&tree))));
        }
        "pprof" => return pprof::respond(api, &request, &stacktraces).await,
        _ => {}
    }
    let sums = api.frontend.hourly_sums(&request, from.0).await?;
    let step = sums.step_ms(from.0, until.0, 1000 * step_seconds(from, until, BARS)) / 1000;
    let axis = Axis::new(from, until, step);
    let series = SeriesInput {
        profile_type: stacktraces.profile_type.clone(),
        label_selector: stacktraces.label_selector.clone(),
        start: from.0,
        end: until.0,
        group_by: params.all("groupBy").take(GROUP_BY_MAX).map(str::to_owned).collect(),
        step: step as f64,
        filter: params.stack_filter(),
        average: params.get("aggregation") == "avg",
        ..SeriesInput::default()
    };
    // The overall timeline is normally computed by adding the timelines of the `groupBy` groups. Averages cannot be added, so they need a
    // separate query without grouping.
    let ungrouped = async {
        if !series.average || series.group_by.is_empty() {
            return Ok(None);
        }
        api.series(&request, &SeriesInput { group_by: Vec::new(), ..series.clone() }).await.map(Some)
    };
    let all = async {
        futures::try_join!(api.flamegraph(&request, &stacktraces), api.series(&request, &series), Box::pin(ungrouped))
    };
    let PossiblyIncompleteAnswer { value: (graph, points, ungrouped), excluded } =
        Box::pin(api.frontend.run(&request, description, all)).await?;
    let document = move || {
        let groups = series.group_by.first().map(|label| axis.groups(label, &points)).transpose()?;
        Ok(FlamebearerDocument::from_flame_graph(
            graph,
            &query.profile_type,
            axis.timeline(ungrouped.as_ref().unwrap_or(&points))?,
            groups,
        ))
    };
    json(PossiblyIncompleteAnswer { value: document, excluded }).await
}

async fn render_diff(
    State(routes): State<Arc<Routes>>,
    head: RequestHead,
    RawQuery(query): RawQuery,
) -> Result<Response, HttpError> {
    let request = routes.request(&head)?;
    let params = Params::new(query);
    let api = &routes.api;
    params.format(&["json"])?;
    let left = TypedSelector::parse("leftQuery", params.get("leftQuery"))?;
    let right = TypedSelector::parse("rightQuery", params.get("rightQuery"))?;
    if left.profile_type != right.profile_type {
        let message = "profile types must match: use the same type in leftQuery and rightQuery";
        return Err(StatusError::invalid_argument(message).into());
    }
    let now = api.frontend.now().0;
    let left_input = stacktraces(&left, params.range(["leftFrom", "leftUntil"], HOUR_MS, now)?, &params);
    let right_input = stacktraces(&right, params.range(["rightFrom", "rightUntil"], HOUR_MS, now)?, &params);
    let description = right_input.add_to(left_input.describe("render-diff"));
    let graph =
        Box::pin(api.frontend.run(&request, description, api.diff(&request, &left_input, &right_input))).await?;
    json(graph.map(|graph| move || Ok(FlamebearerDocument::from_diff(graph, &left.profile_type)))).await
}

/// Lists the values of a label. For `__name__`, it lists the profile type ids. The range defaults to the last hour.
async fn label_values(
    State(routes): State<Arc<Routes>>,
    head: RequestHead,
    RawQuery(query): RawQuery,
) -> Result<Response, HttpError> {
    let request = routes.request(&head)?;
    let params = Params::new(query);
    let api = &routes.api;
    let name = match params.get("label") {
        "" => return Err(StatusError::invalid_argument("label parameter is required: set label=NAME").into()),
        label_name::NAME => label_name::PROFILE_TYPE.to_owned(),
        name => name.to_owned(),
    };
    let (start, end, matchers) = label_query_params(&params, api)?;
    let description = QueryDescription::new("label-values", matchers.join(" "), (start, end));
    let message = types::LabelValuesRequest { name, start, end, matchers };
    let values = api.frontend.run(&request, description, api.label_values(&request, message)).await?;
    json(values.map(|values| move || Ok(values))).await
}

/// Lists the label names. The range defaults to the last hour.
async fn label_names(
    State(routes): State<Arc<Routes>>,
    head: RequestHead,
    RawQuery(query): RawQuery,
) -> Result<Response, HttpError> {
    let request = routes.request(&head)?;
    let params = Params::new(query);
    let api = &routes.api;
    let (start, end, matchers) = label_query_params(&params, api)?;
    let description = QueryDescription::new("label-names", matchers.join(" "), (start, end));
    let message = types::LabelNamesRequest { start, end, matchers };
    let names = api.frontend.run(&request, description, api.label_names(&request, message)).await?;
    json(names.map(|names| move || Ok(names))).await
}

/// Reads the start, the end and the matchers of a label query.
fn label_query_params(params: &Params, api: &PyroscopeApi) -> Result<(i64, i64, Vec<String>), StatusError> {
    let (from, until) = params.range(["from", "until"], HOUR_MS, api.frontend.now().0)?;
    let matchers = params.all("query").filter(|text| !text.is_empty()).map(selector::matcher).collect();
    Ok((from.0, until.0, matchers))
}

#[cfg(test)]
mod tests;
