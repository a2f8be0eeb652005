//! The routes for readiness, metrics, build information, the configuration and flushing (docs/http-api.md).

use std::sync::{Arc, LazyLock};

use axum::extract::{Query, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Extension, Json, Router};
use flamelake_api::google::api::HttpBody;
use flamelake_api::roles::IngesterApi;
use flamelake_api::status::v1 as status;
use flamelake_auth::VisibleTenants;
use flamelake_model::{StatusError, TenantId};
use flamelake_rpc::{HttpError, MethodIdempotence, RouterBuilder, RpcRouter};
use flamelake_runtime::Readiness;
use flamelake_telemetry::{BuildInfo, Exemplars, OPEN_METRICS_CONTENT_TYPE};
use prometheus::Registry;
use serde::Deserialize;
use serde_json::json;

use crate::contribution::Contribution;

/// The state from which the status routes respond.
#[derive(Clone)]
pub(crate) struct StatusState {
    pub(crate) readiness: Arc<Readiness>,
    pub(crate) registry: Registry,
    /// The exemplars of traced requests.
    pub(crate) exemplars: Exemplars,
    /// The ingester of this process, if it has one.
    pub(crate) ingester: Option<Arc<dyn IngesterApi>>,
    /// The resolved configuration, its differences from the defaults, and the defaults. Each is YAML without secrets.
    pub(crate) config: Arc<ConfigTexts>,
}

#[derive(Debug)]
pub(crate) struct ConfigTexts {
    pub(crate) all: String,
    pub(crate) diff: String,
    pub(crate) defaults: String,
}

/// Returns the routes and RPC methods that only operators may call. [`rpc`] and [`routes`] return those that all clients may call.
pub(crate) fn contribution(admin: StatusState) -> Contribution {
    let operators = RouterBuilder::new().with_rpc_methods(config_rpc(&admin.config));
    let operators = operators.with_http_routes(operator_routes(admin.clone())).with_http_routes(config_routes(admin));
    Contribution { operators, ..Contribution::default() }
}

/// The operator routes that change state.
fn operator_routes(admin: StatusState) -> Router {
    Router::new().route("/ingester/flush", post(flush)).with_state(admin)
}

/// The routes that every client may call, and that already respond while the process starts.
pub(crate) fn starting_routes(admin: StatusState) -> Router {
    Router::new()
        .route("/ready", get(ready))
        .route("/healthz", get(async || "ok\n"))
        .route("/metrics", get(metrics))
        .with_state(admin)
}

/// The routes that both the public port and the admin port serve.
pub(crate) fn routes(admin: StatusState) -> Router {
    starting_routes(admin)
        .route("/api/v1/status/buildinfo", get(build_info))
        .route("/api/v1/openapi.json", get(async || Json(&*OPENAPI)))
}

/// The description of all routes, which `crates/tools/openapi` writes.
pub(crate) static OPENAPI: LazyLock<serde_json::Value> = LazyLock::new(|| {
    let mut document: serde_json::Value =
        serde_json::from_str(include_str!("../openapi.json")).expect("a test reads this file");
    document["info"]["version"] = BuildInfo::current().version.into();
    document
});

/// Serves the configuration through `status.v1.StatusService`, for gRPC and Connect clients.
fn config_rpc(config: &ConfigTexts) -> RpcRouter {
    let texts = [
        ("/status.v1.StatusService/GetConfig", config.all.clone()),
        ("/status.v1.StatusService/GetDiffConfig", config.diff.clone()),
        ("/status.v1.StatusService/GetDefaultConfig", config.defaults.clone()),
    ];
    texts.into_iter().fold(RpcRouter::new(), |router, (path, text)| {
        let data = axum::body::Bytes::from(text);
        router.with_tenantless_method(path, MethodIdempotence::Yes, move |_, _: status::GetConfigRequest| {
            let data = data.clone();
            async move { Ok(HttpBody { content_type: YAML.to_owned(), data, extensions: Vec::new() }) }
        })
    })
}

/// Serves the build information as an RPC method.
pub(crate) fn rpc() -> RpcRouter {
    RpcRouter::new().with_tenantless_method(
        "/status.v1.StatusService/GetBuildInfo",
        MethodIdempotence::Yes,
        |_, _: status::GetBuildInfoRequest| async {
            let build = BuildInfo::current();
            let data = status::GetBuildInfoData {
                version: build.version.to_owned(),
                revision: build.revision.to_owned(),
                ..status::GetBuildInfoData::default()
            };
            Ok(status::GetBuildInfoResponse { status: "success".to_owned(), data: Some(data) })
        },
    )
}

/// The routes that show the configuration.
fn config_routes(admin: StatusState) -> Router {
    Router::new()
        .route("/config", get(config))
        .route("/api/v1/status/config", get(async |State(admin): State<StatusState>| yaml(&admin.config.all)))
        .route("/api/v1/status/config/diff", get(async |State(admin): State<StatusState>| yaml(&admin.config.diff)))
        .route(
            "/api/v1/status/config/default",
            get(async |State(admin): State<StatusState>| yaml(&admin.config.defaults)),
        )
        .with_state(admin)
}

async fn ready(State(admin): State<StatusState>) -> Response {
    match admin.readiness.check_all_conditions() {
        Ok(()) => "ready\n".into_response(),
        Err(missing) => {
            (StatusCode::SERVICE_UNAVAILABLE, format!("not ready: {}\n", missing.join(", "))).into_response()
        }
    }
}

/// Serves the metrics in the Prometheus text format, or as OpenMetrics if there are exemplars and the client accepts it. A tenant's name is
/// shown only to callers that may see that tenant.
async fn metrics(
    State(admin): State<StatusState>,
    visible: Option<Extension<VisibleTenants>>,
    headers: HeaderMap,
) -> Result<Response, HttpError> {
    let visible = visible.map(|Extension(visible)| visible).unwrap_or_default();
    // Encode the metrics on a blocking thread, because with thousands of tenants the text is megabytes long.
    flamelake_rpc::large_answers::run_blocking(move || encode_metrics(&admin, &visible, &headers)).await?
}

fn encode_metrics(admin: &StatusState, visible: &VisibleTenants, headers: &HeaderMap) -> Result<Response, HttpError> {
    let text = flamelake_telemetry::encode_metrics_hiding_tenants(&admin.registry, &|tenant| visible.includes(tenant))
        .map_err(|error| StatusError::internal(error.to_string()))?;
    let accepted = headers.get(header::ACCEPT).and_then(|value| value.to_str().ok()).unwrap_or_default();
    if accepted.contains("application/openmetrics-text") && !admin.exemplars.is_empty() {
        return Ok((
            [(header::CONTENT_TYPE, OPEN_METRICS_CONTENT_TYPE)],
            admin.exemplars.convert_to_open_metrics(&text),
        )
            .into_response());
    }
    Ok(([(header::CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")], text).into_response())
}

#[derive(Deserialize)]
struct ConfigMode {
    #[serde(default)]
    mode: String,
}

async fn config(State(admin): State<StatusState>, Query(query): Query<ConfigMode>) -> Result<Response, HttpError> {
    match query.mode.as_str() {
        "" => Ok(yaml(&admin.config.all)),
        "diff" => Ok(yaml(&admin.config.diff)),
        "defaults" => Ok(yaml(&admin.config.defaults)),
        other => Err(StatusError::invalid_argument(format!(
            "the parameter mode must be `diff` or `defaults`, not {other:?}"
        ))
        .into()),
    }
}

const YAML: &str = "text/plain; charset=utf-8";

fn yaml(text: &str) -> Response {
    ([(header::CONTENT_TYPE, YAML)], text.to_owned()).into_response()
}

/// Serves the build information. It is indented if the client accepts `application/json+pretty`.
async fn build_info(headers: HeaderMap) -> Response {
    let build = BuildInfo::current();
    let body = json!({"status": "success", "data": {
        "version": build.version, "revision": build.revision, "branch": "", "buildUser": "", "buildDate": "", "goVersion": "",
    }});
    let is_pretty =
        |value: &axum::http::HeaderValue| value.to_str().is_ok_and(|text| text.contains("application/json+pretty"));
    if headers.get_all(header::ACCEPT).iter().any(is_pretty) {
        return ([(header::CONTENT_TYPE, "application/json+pretty")], format!("{body:#}")).into_response();
    }
    Json(body).into_response()
}

#[derive(Deserialize)]
struct FlushScope {
    tenant: Option<String>,
}

/// Writes the ingester's in-memory rows into blocks, and responds when the blocks are committed. The HTTP status says whether that
/// succeeded.
async fn flush(State(admin): State<StatusState>, Query(scope): Query<FlushScope>) -> Result<Response, HttpError> {
    let tenant = scope.tenant.as_deref().map(TenantId::parse).transpose();
    let tenant = tenant.map_err(|error| StatusError::invalid_argument(error.to_string()))?;
    let Some(ingester) = &admin.ingester else {
        return Err(StatusError::unimplemented(
            "no ingester runs in this process: send the request to a process whose --target includes the ingester",
        )
        .into());
    };
    ingester.flush(tenant).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}
