//! The routes of the Prometheus HTTP API, under `/prometheus`. The query routes also accept a POST with a form.

use std::sync::Arc;

use axum::Router;
use axum::body::Bytes;
use axum::extract::{DefaultBodyLimit, Path, RawQuery, State};
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use flamelake_model::{ErrorCode, PossiblyIncompleteAnswer, StatusError};
use flamelake_promql::document::{PrometheusResponseData, json_string_literal};
use flamelake_promql::{self as promql, EvaluationTimes, parse_promql_query};
use flamelake_query_frontend::QueryDescription;
use flamelake_query_frontend::http::compress_responses;
use flamelake_query_frontend::notices::{PARTIAL_HEADER, RequestHead, add_header, partial_header};
use flamelake_rpc::TenancyMode;
use flamelake_rpc::large_answers::run_blocking;
use http::header;

use crate::call::{ApiError, ApiRequest, Prometheus};
use crate::labels::{self, MetadataQuery};
use crate::metrics::Metric;
use crate::params::invalid;
use crate::source::ProfileSource;
use crate::{PrometheusApi, federate};

/// The maximum size of a form body.
const FORM_BYTES_MAX: usize = 1 << 20;
/// The Prometheus version to report. Clients use it to decide which features of the API are available.
const API_VERSION: &str = "3.0.0";

impl PrometheusApi {
    /// Returns the routes of the Prometheus HTTP API.
    pub fn http_routes(&self, tenancy: TenancyMode) -> Router {
        let state = Arc::new(Prometheus::new(self.clone(), tenancy));
        let routes = Router::new()
            .route("/prometheus/api/v1/query", get(query).post(query))
            .route("/prometheus/api/v1/query_range", get(query_range).post(query_range))
            .route("/prometheus/api/v1/labels", get(label_names).post(label_names))
            .route("/prometheus/api/v1/label/{name}/values", get(label_values))
            .route("/prometheus/api/v1/series", get(series).post(series))
            .route("/prometheus/api/v1/metadata", get(metadata))
            .route("/prometheus/api/v1/format_query", get(format_query).post(format_query))
            .route("/prometheus/api/v1/query_exemplars", get(query_exemplars).post(query_exemplars))
            .route("/prometheus/api/v1/rules", get(async || document(r#"{"groups":[]}"#)))
            .route("/prometheus/api/v1/alerts", get(async || document(r#"{"alerts":[]}"#)))
            .route("/prometheus/api/v1/status/buildinfo", get(async || document(&build_info())))
            .route("/prometheus/federate", get(federate::federate))
            .layer(DefaultBodyLimit::max(FORM_BYTES_MAX));
        compress_responses(routes).with_state(state).layer(axum::middleware::from_fn(add_header))
    }
}

/// Wraps `data`, which is JSON, in a success response.
fn document(data: &str) -> Response {
    json_response(format!(r#"{{"status":"success","data":{data}}}"#))
}

fn json_response(text: String) -> Response {
    ([(header::CONTENT_TYPE, "application/json")], text).into_response()
}

/// Builds a success response. Besides `warnings`, it warns about data that could not be read (`excluded`) and about a truncated result
/// (`cut`). The unreadable data is also listed in the header `x-flamelake-partial`.
fn answer(call: &ApiRequest, data: &str, excluded: &[String], cut: bool, warnings: Vec<String>) -> Response {
    let gaps = excluded.iter().map(|gap| format!("the answer leaves out {gap}"));
    let too_old = call.request.notices.describe_range();
    let cut = cut.then(|| "results truncated due to limit".to_owned());
    let warnings: Vec<String> =
        gaps.chain(too_old).chain(cut).chain(warnings).map(|warning| json_string_literal(&warning)).collect();
    let mut response = if warnings.is_empty() {
        document(data)
    } else {
        json_response(format!(r#"{{"status":"success","data":{data},"warnings":[{}]}}"#, warnings.join(",")))
    };
    if let Some(value) = partial_header(excluded) {
        response.headers_mut().insert(PARTIAL_HEADER, value);
    }
    response
}

fn query_param_error(error: StatusError) -> ApiError {
    match error.code {
        ErrorCode::InvalidArgument => invalid("query", &error.message).into(),
        _ => error.into(),
    }
}

async fn query(
    State(state): State<Arc<Prometheus>>,
    head: RequestHead,
    RawQuery(query_string): RawQuery,
    form: Bytes,
) -> Result<Response, ApiError> {
    let call = state.call(&head, query_string.as_deref(), &form)?;
    let at = call.params.time("time", state.api.frontend.now().0)?;
    evaluate(&state, &call, "promql-query", EvaluationTimes::single(at), true).await
}

async fn query_range(
    State(state): State<Arc<Prometheus>>,
    head: RequestHead,
    RawQuery(query_string): RawQuery,
    form: Bytes,
) -> Result<Response, ApiError> {
    let call = state.call(&head, query_string.as_deref(), &form)?;
    let steps = call.params.steps()?;
    evaluate(&state, &call, "promql-range", steps, false).await
}

async fn evaluate(
    state: &Prometheus,
    call: &ApiRequest,
    method: &'static str,
    steps: EvaluationTimes,
    instant: bool,
) -> Result<Response, ApiError> {
    let limit = call.params.limit()?;
    // Parse first, so that an invalid query takes no slot in the queue.
    let query = parse_promql_query(call.params.get("query")).map_err(query_param_error)?;
    let description = QueryDescription::new(method, call.params.get("query"), (steps.start, steps.last_ms()));
    let request = state.build_request(call, query, steps, instant)?;
    let source = ProfileSource::new(&state.api, &call.request);
    let work = promql::evaluate_to_json(&source, request, limit);
    let PossiblyIncompleteAnswer { value: PrometheusResponseData { data, is_cut }, excluded } =
        state.run(call, description, Box::pin(work)).await?;
    Ok(answer(call, &data, &excluded, is_cut, source.warnings()))
}

async fn label_names(
    State(state): State<Arc<Prometheus>>,
    head: RequestHead,
    RawQuery(query_string): RawQuery,
    form: Bytes,
) -> Result<Response, ApiError> {
    let call = state.call(&head, query_string.as_deref(), &form)?;
    let request = MetadataQuery::new(&state.api, &call.params)?;
    let names = labels::names(&state.api, &call.request, &request);
    let names = state.run(&call, call.describe_matches("promql-labels", request.range()), Box::pin(names)).await?;
    list_response(&call, names, json_string_literal).await
}

async fn label_values(
    State(state): State<Arc<Prometheus>>,
    Path(name): Path<String>,
    head: RequestHead,
    RawQuery(query_string): RawQuery,
) -> Result<Response, ApiError> {
    let call = state.call(&head, query_string.as_deref(), &[])?;
    let name = labels::unescape(&name);
    if name.is_empty() {
        return Err(StatusError::invalid_argument(
            "invalid label name: \"\": the label name in the URL is empty. Give one, as in /label/service_name/values",
        )
        .into());
    }
    let request = MetadataQuery::new(&state.api, &call.params)?;
    let values = labels::values(&state.api, &call.request, &request, &name);
    let values =
        state.run(&call, call.describe_matches("promql-label-values", request.range()), Box::pin(values)).await?;
    list_response(&call, values, json_string_literal).await
}

async fn series(
    State(state): State<Arc<Prometheus>>,
    head: RequestHead,
    RawQuery(query_string): RawQuery,
    form: Bytes,
) -> Result<Response, ApiError> {
    let call = state.call(&head, query_string.as_deref(), &form)?;
    let request = MetadataQuery::new(&state.api, &call.params)?;
    if request.selectors.is_empty() {
        return Err(StatusError::invalid_argument("no match[] parameter provided").into());
    }
    let sets = labels::series(&state.api, &call.request, &request);
    let sets = state.run(&call, call.describe_matches("promql-series", request.range()), Box::pin(sets)).await?;
    list_response(&call, sets, str::to_owned).await
}

async fn list_response(
    call: &ApiRequest,
    strings: PossiblyIncompleteAnswer<Vec<String>>,
    write: fn(&str) -> String,
) -> Result<Response, ApiError> {
    let limit = call.params.limit()?;
    let PossiblyIncompleteAnswer { value: strings, excluded } = strings;
    let is_cut = strings.len() > limit;
    let encode = move || {
        let entries: Vec<String> = strings.iter().take(limit).map(|text| write(text)).collect();
        format!("[{}]", entries.join(","))
    };
    Ok(answer(call, &run_blocking(encode).await?, &excluded, is_cut, Vec::new()))
}

async fn metadata(
    State(state): State<Arc<Prometheus>>,
    head: RequestHead,
    RawQuery(query_string): RawQuery,
) -> Result<Response, ApiError> {
    let call = state.call(&head, query_string.as_deref(), &[])?;
    let limit = call.params.limit()?;
    let wanted = call.params.get("metric");
    let metrics = Metric::ALL.into_iter().filter(|metric| wanted.is_empty() || metric.name() == wanted).take(limit);
    let texts: Vec<String> = metrics
        .map(|metric| {
            let help = json_string_literal(metric.help());
            format!(r#""{}":[{{"type":"gauge","help":{help},"unit":""}}]"#, metric.name())
        })
        .collect();
    Ok(document(&format!("{{{}}}", texts.join(","))))
}

async fn format_query(
    State(state): State<Arc<Prometheus>>,
    head: RequestHead,
    RawQuery(query_string): RawQuery,
    form: Bytes,
) -> Result<Response, ApiError> {
    let call = state.call(&head, query_string.as_deref(), &form)?;
    let query = parse_promql_query(call.params.get("query")).map_err(query_param_error)?;
    Ok(document(&json_string_literal(&query.to_string())))
}

/// Always returns an empty list, because profiles are looked up by their id rather than through exemplar labels.
async fn query_exemplars(
    State(state): State<Arc<Prometheus>>,
    head: RequestHead,
    RawQuery(query_string): RawQuery,
    form: Bytes,
) -> Result<Response, ApiError> {
    let call = state.call(&head, query_string.as_deref(), &form)?;
    parse_promql_query(call.params.get("query")).map_err(query_param_error)?;
    Ok(document("[]"))
}

/// Returns the build information, from which clients infer which requests are supported.
fn build_info() -> String {
    let build = flamelake_telemetry::BuildInfo::current();
    serde_json::json!({
        "application": "Flamelake",
        "version": API_VERSION,
        "revision": build.revision,
        "branch": "",
        "buildUser": "",
        "buildDate": "",
        "goVersion": "",
    })
    .to_string()
}
