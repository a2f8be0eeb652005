//! Binds the steps of single sign-on to the routes below `/auth`. They require no token, because users call them to get a session.

use axum::body::Body;
use axum::extract::{Query, State};
use axum::http::{HeaderMap, header};
use axum::response::{Html, IntoResponse as _, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use flamelake_auth::{CallbackParams, LoginParams, SingleSignOnService};
use flamelake_comparison::markup::escape_xml;
use flamelake_model::StatusError;
use flamelake_rpc::HttpError;
use flamelake_wire::admin::CreateSessionRequest;

pub(crate) fn routes(sign_on: SingleSignOnService) -> Router {
    Router::new()
        .route("/auth/login", get(login))
        .route("/auth/callback", get(callback))
        .route("/auth/token", post(token))
        .route("/auth/logout", post(logout))
        .with_state(sign_on)
}

async fn login(
    State(sign_on): State<SingleSignOnService>,
    Query(params): Query<LoginParams>,
    headers: HeaderMap,
) -> Response {
    answer_browser(sign_on.login(params, &headers).await, &headers)
}

async fn callback(
    State(sign_on): State<SingleSignOnService>,
    Query(params): Query<CallbackParams>,
    headers: HeaderMap,
) -> Response {
    answer_browser(sign_on.handle_provider_callback(params, &headers).await, &headers)
}

/// Answers a step to which a browser has navigated. No script would show a failure to the user, so it becomes a page.
fn answer_browser(step: Result<Response<()>, StatusError>, headers: &HeaderMap) -> Response {
    let error = match step {
        Ok(response) => return response.map(Body::from),
        Err(error) => error,
    };
    let page = include_str!("sign_on/failure.html").replace("MESSAGE", &escape_xml(&error.message));
    let response = HttpError::from(error).into_response();
    let accepted = headers.get(header::ACCEPT).and_then(|value| value.to_str().ok()).unwrap_or_default();
    if !accepted.contains("text/html") {
        return response;
    }
    let policy = [(header::CONTENT_SECURITY_POLICY, "default-src 'none'; style-src 'unsafe-inline'")];
    (response.status(), policy, Html(page)).into_response()
}

async fn token(
    State(sign_on): State<SingleSignOnService>,
    Json(request): Json<CreateSessionRequest>,
) -> Result<Response, HttpError> {
    Ok(([(header::CACHE_CONTROL, "no-store")], Json(sign_on.redeem_login_code(&request)?)).into_response())
}

async fn logout(State(sign_on): State<SingleSignOnService>) -> Response {
    sign_on.logout().map(Body::from)
}
