//! Binds the steps of single sign-on to the routes below `/auth`. They require no token, because users call them to get a session.

use axum::body::Body;
use axum::extract::{Query, State};
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse as _, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use flamelake_auth::{CallbackParams, LoginParams, SingleSignOnService};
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
) -> Result<Response, HttpError> {
    Ok(sign_on.login(params, &headers).await?.map(Body::from))
}

async fn callback(
    State(sign_on): State<SingleSignOnService>,
    Query(params): Query<CallbackParams>,
    headers: HeaderMap,
) -> Result<Response, HttpError> {
    Ok(sign_on.handle_provider_callback(params, &headers).await?.map(Body::from))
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
