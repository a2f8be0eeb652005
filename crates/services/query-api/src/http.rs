//! The plain HTTP routes. This module only parses parameters and builds response documents.
//!
//! The legacy routes are in this file (docs/compatibility/query.md#plain-routes). They return flame graphs as JSON or Graphviz text, and
//! labels, by running the same queries as the RPC methods. Flamelake's own routes each have a submodule.

mod time;
mod selector;
mod timeline;
mod pgo;
mod pprof;
mod collapsed;
mod functions;
mod function_index;
mod readings;
mod compare;
mod overview;

use std::sync::Arc;

use axum::body::Body;
use axum::extract::{RawQuery, State};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use flamelake_api::flamebearer::FlamebearerDocument;
use flamelake_api::types::v1 as types;
use flamelake_model::stack_filter::{StackFilter, format_filter_term};
use flamelake_model::{HOUR_MS, StatusError, TimestampMs, label_name};
use flamelake_rpc::large_answers::run_blocking;
use flamelake_rpc::{HttpError, TenancyMode};
use flamelake_wire::parameters::{SampleFilterParameters, parameters_from_pairs};
use http::header;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tower_http::compression::CompressionLayer;

use self::selector::TypedSelector;
use self::timeline::{Axis, BARS, step_seconds};
use crate::check::{SampleFilterInput, SeriesInput, StacktracesInput};
use crate::error::QueryApiError;
use crate::notices::RequestHead;
use crate::request::Request;
use crate::rpc::{PARTIAL_HEADER, partial_header};
use crate::service::PossiblyIncompleteAnswer;
use crate::{QueryApi, about};

/// The maximum number of `groupBy` parameters that are read. Validation then rejects a query that groups by too many labels.
const GROUP_BY_MAX: usize = 256;

#[derive(Clone)]
struct Routes {
    api: QueryApi,
    tenancy: TenancyMode,
}

impl QueryApi {
    /// Returns the plain HTTP routes of the public port.
    pub fn http_routes(&self, tenancy: TenancyMode) -> Router {
        let routes = Arc::new(Routes { api: self.clone(), tenancy });
        // This route compresses its response itself, so it bypasses the compression layer.
        let packed = Router::new().route("/api/v1/pgo/go", get(pgo::go)).with_state(Arc::clone(&routes));
        Router::new()
            .route("/pyroscope/render", get(render))
            .route("/pyroscope/render-diff", get(render_diff))
            .route("/pyroscope/label-names", get(label_names))
            .route("/pyroscope/label-values", get(label_values))
            .route("/api/v1/compare", post(compare::compare))
            .route("/api/v1/functions", get(function_index::list))
            .route("/api/v1/functions/series", get(functions::series))
            .route("/api/v1/pprof", get(pprof::export).post(pprof::export))
            .route("/api/v1/readings", get(readings::readings).post(readings::readings))
            .route("/api/v1/readings/types", get(readings::types).post(readings::types))
            .route("/api/v1/readings/why-empty", get(overview::why_empty))
            .route("/api/v1/tenant_limits", get(tenant_limits))
            .route("/api/v1/times", get(time::read_typed_range))
            .route("/api/v1/traces", get(overview::trace))
            .route("/api/v1/traces/ids", get(overview::ids))
            .layer(axum::middleware::from_fn(flamelake_rpc::large_answers::compress_large_responses))
            .layer(CompressionLayer::new().gzip(true).no_br().no_deflate().no_zstd())
            .with_state(routes)
            .merge(packed)
            .merge(self.prometheus(tenancy))
            .layer(axum::middleware::from_fn(crate::notices::add_header))
    }
}

impl Routes {
    fn request(&self, head: &RequestHead) -> Result<Request, StatusError> {
        // Pass `false` to hide UTF-8 label names. These HTTP routes are older than such names, so their clients may not support them.
        Ok(self.api.begin_labelled_request(&self.tenancy.tenants(&head.headers)?, false, head.notices.clone()))
    }
}

/// The parameters of a query string. If a parameter is repeated, `get` returns the first. Invalid escapes are decoded leniently.
struct Params(Vec<(String, String)>);

impl Params {
    fn new(query: Option<String>) -> Self {
        let query = query.unwrap_or_default();
        Self(url::form_urlencoded::parse(query.as_bytes()).into_owned().collect())
    }

    fn read<T: Default + Serialize + DeserializeOwned>(&self) -> T {
        parameters_from_pairs(&self.0)
    }

    fn get(&self, name: &str) -> &str {
        self.all(name).next().unwrap_or_default()
    }

    fn all<'a>(&'a self, name: &str) -> impl Iterator<Item = &'a str> {
        self.0.iter().filter(move |(given, _)| given == name).map(|(_, value)| value.as_str())
    }

    /// Reads the filters on samples. Each term of the parameter `stacks`, such as `focus=…`, may also be given as a separate parameter.
    fn sample_filter(&self) -> SampleFilterInput {
        let SampleFilterParameters { profile_id, span_id, trace_id, call_site, stacks } = self.read();
        let terms = self
            .0
            .iter()
            .filter(|(name, _)| StackFilter::is_filter_syntax_keyword(name))
            .map(|(name, value)| format_filter_term(name, value));
        SampleFilterInput {
            profile_ids: profile_id,
            span_ids: span_id,
            trace_ids: trace_id,
            call_site,
            stacks: [stacks, terms.collect()].concat().join(" "),
            ..SampleFilterInput::default()
        }
    }

    /// Reads the stack filter from the parameters, and ignores the other filters on samples, such as span ids.
    fn stack_filter(&self) -> SampleFilterInput {
        SampleFilterInput { stacks: self.sample_filter().stacks, ..SampleFilterInput::default() }
    }

    /// Returns the entry of `formats` that the parameter `format` names. The default is the first entry.
    fn format(&self, formats: &[&'static str]) -> Result<&'static str, StatusError> {
        let given = self.get("format").trim();
        let found = formats.iter().find(|format| given.is_empty() || format.eq_ignore_ascii_case(given));
        found
            .copied()
            .ok_or_else(|| StatusError::invalid_argument(format!("format must be one of: {}", formats.join(", "))))
    }

    /// Reads the node limit of a flame graph. Returns 0, which selects the default, if the parameter is missing or invalid.
    fn max_nodes(&self) -> i64 {
        let given = ["maxNodes", "max-nodes"].map(|name| self.get(name)).into_iter().find(|text| !text.is_empty());
        given.and_then(|text| text.parse().ok()).unwrap_or(0)
    }

    fn range(
        &self,
        names: [&str; 2],
        length_ms: i64,
        now: TimestampMs,
    ) -> Result<(TimestampMs, TimestampMs), StatusError> {
        parse_range(names.map(|name| (name, self.get(name))), length_ms, now)
    }
}

/// Parses a time range from two pairs of parameter name and value. The end defaults to now, and the start to `length_ms` before the end.
fn parse_range(
    [from, until]: [(&str, &str); 2],
    length_ms: i64,
    now: TimestampMs,
) -> Result<(TimestampMs, TimestampMs), StatusError> {
    let parse = |(name, text): (&str, &str), default: TimestampMs| match text.trim() {
        "" => Ok(default),
        _ => time::parse(name, text, now),
    };
    let until = parse(until, now)?;
    Ok((parse(from, TimestampMs(until.0.saturating_sub(length_ms)))?, until))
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

async fn tenant_limits(State(routes): State<Arc<Routes>>, head: RequestHead) -> Result<Response, HttpError> {
    let tenants = routes.tenancy.tenants(&head.headers)?;
    let limits = routes.api.tenant_limits(tenants.require_single_tenant("limits")?);
    Ok(Json(about::limits(&limits)).into_response())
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
    let (from, until) = params.range(["from", "until"], HOUR_MS, api.now().0)?;
    let request = request.narrow_to_all(&[&query.selector]);
    let stacktraces = stacktraces(&query, (from, until), &params);
    let as_text = |body: Body| ([(header::CONTENT_TYPE, "text/plain; charset=utf-8")], body).into_response();
    match params.format(&["json", "dot", "collapsed", "pprof"])? {
        "dot" => {
            let text = api.run(&request, "render", api.dot(&request, &stacktraces)).await?;
            return Ok(answer(text, |text| as_text(text.into())));
        }
        "collapsed" => {
            let tree = api.run(&request, "render", collapsed::read_tree(api, &request, &stacktraces)).await?;
            return Ok(answer(tree, |tree| as_text(collapsed::write_lines(&tree))));
        }
        "pprof" => return pprof::respond(api, &request, &stacktraces).await,
        _ => {}
    }
    let sums = api.hourly_sums(&request, from.0).await?;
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
        Box::pin(api.run(&request, "render", all)).await?;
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
    let now = api.now().0;
    let left_input = stacktraces(&left, params.range(["leftFrom", "leftUntil"], HOUR_MS, now)?, &params);
    let right_input = stacktraces(&right, params.range(["rightFrom", "rightUntil"], HOUR_MS, now)?, &params);
    let graph = Box::pin(api.run(&request, "render-diff", api.diff(&request, &left_input, &right_input))).await?;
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
    let message = types::LabelValuesRequest { name, start, end, matchers };
    let values = api.run(&request, "label-values", api.label_values(&request, message)).await?;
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
    let message = types::LabelNamesRequest { start, end, matchers };
    let names = api.run(&request, "label-names", api.label_names(&request, message)).await?;
    json(names.map(|names| move || Ok(names))).await
}

/// Reads the start, the end and the matchers of a label query.
fn label_query_params(params: &Params, api: &QueryApi) -> Result<(i64, i64, Vec<String>), StatusError> {
    let (from, until) = params.range(["from", "until"], HOUR_MS, api.now().0)?;
    let matchers = params.all("query").filter(|text| !text.is_empty()).map(selector::matcher).collect();
    Ok((from.0, until.0, matchers))
}

/// Builds and serialises a document on a blocking thread, so that it does not delay other connections.
async fn json<T, F>(document: PossiblyIncompleteAnswer<F>) -> Result<Response, HttpError>
where
    T: Serialize,
    F: FnOnce() -> Result<T, StatusError> + Send + 'static,
{
    let PossiblyIncompleteAnswer { value: build, excluded } = document;
    let written = run_blocking(move || {
        let document = build()?;
        serde_json::to_vec(&document).map_err(|_| StatusError::from_error_with_code(&QueryApiError::Mismatch))
    });
    let value = written.await??;
    Ok(answer(PossiblyIncompleteAnswer { value, excluded }, |bytes| {
        ([(header::CONTENT_TYPE, "application/json")], bytes).into_response()
    }))
}

/// Builds a response, and adds a header that lists the excluded data if the answer is partial.
fn answer<T>(answer: PossiblyIncompleteAnswer<T>, respond: impl FnOnce(T) -> Response) -> Response {
    let mut response = respond(answer.value);
    if let Some(value) = partial_header(&answer.excluded) {
        response.headers_mut().insert(PARTIAL_HEADER, value);
    }
    response
}

#[cfg(test)]
mod tests;
