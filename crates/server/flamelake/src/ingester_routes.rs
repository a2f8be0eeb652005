//! Routes that prepare an ingester for a scale-down or for the removal of its disk (docs/http-api.md#ingesters). Only POST and DELETE
//! change anything, so that a browser cannot trigger them by following a link.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use flamelake_cluster::{Cluster, LeaveRingOutcome};
use flamelake_ingester::Ingester;
use flamelake_model::StatusError;
use flamelake_rpc::{HttpError, RouterBuilder};
use flamelake_runtime::Readiness;
use flamelake_wire::cluster::{DownscaleStatus, ShutdownStatus};
use tracing::info;

use crate::contribution::Contribution;

/// The state of these routes: the ingester of this process and its membership in the ring.
#[derive(Clone)]
pub(crate) struct IngesterControl {
    cluster: Arc<Cluster>,
    ingester: Option<Arc<Ingester>>,
    readiness: Arc<Readiness>,
}

impl IngesterControl {
    pub(crate) fn new(cluster: &Arc<Cluster>, ingester: Option<&Arc<Ingester>>, readiness: &Arc<Readiness>) -> Self {
        Self { cluster: Arc::clone(cluster), ingester: ingester.cloned(), readiness: Arc::clone(readiness) }
    }

    fn ingester(&self) -> Result<&Arc<Ingester>, HttpError> {
        let none = || {
            StatusError::unimplemented(
                "no ingester runs in this process: send the request to a process whose --target includes the ingester",
            )
            .into()
        };
        self.ingester.as_ref().ok_or_else(none)
    }
}

/// Returns the `/ingester/…` routes, with which operators shut down the ingester or make it read-only.
pub(crate) fn contribution(control: IngesterControl) -> Contribution {
    Contribution { operators: RouterBuilder::new().with_http_routes(routes(control)), ..Contribution::default() }
}

fn routes(control: IngesterControl) -> Router {
    Router::new()
        .route("/ingester/shutdown", post(shutdown))
        .route("/ingester/prepare-shutdown", get(prepared).post(prepare).delete(cancel_prepare))
        .route(
            "/ingester/prepare-instance-ring-downscale",
            get(read_only_since).post(make_read_only).delete(clear_read_only),
        )
        .with_state(control)
}

/// Refuses further pushes, writes all of the ingester's rows into blocks and leaves the ring. The process then reports that it is not
/// ready, but answers queries until SIGTERM.
async fn shutdown(State(control): State<IngesterControl>) -> Result<Response, HttpError> {
    let ingester = control.ingester()?;
    info!("shutdown of the ingester was requested");
    control.readiness.set_condition("ingester", false);
    control.cluster.stop_accepting_work().await;
    let outcome = control.cluster.try_leave_ring(Some(ingester), Duration::ZERO).await;
    if outcome == LeaveRingOutcome::StillMember {
        let message = "some profiles could not be written to blocks, but remain in the write-ahead log: check the server logs, and try again";
        return Err(StatusError::unavailable(message).into());
    }
    Ok(StatusCode::NO_CONTENT.into_response())
}

async fn prepared(State(control): State<IngesterControl>) -> Result<Response, HttpError> {
    control.ingester()?;
    Ok(Json(ShutdownStatus { prepared: control.cluster.should_leave_ring_at_shutdown() }).into_response())
}

/// Makes the next SIGTERM write all of the ingester's rows into blocks and leave the ring. This happens regardless of
/// `ring.unregister-on-shutdown` and of where the write-ahead log is stored.
async fn prepare(State(control): State<IngesterControl>) -> Result<Response, HttpError> {
    control.ingester()?;
    control.cluster.set_should_leave_ring_at_shutdown(true);
    Ok(StatusCode::NO_CONTENT.into_response())
}

async fn cancel_prepare(State(control): State<IngesterControl>) -> Result<Response, HttpError> {
    control.ingester()?;
    control.cluster.set_should_leave_ring_at_shutdown(false);
    Ok(StatusCode::NO_CONTENT.into_response())
}

async fn read_only_since(State(control): State<IngesterControl>) -> Result<Response, HttpError> {
    control.ingester()?;
    Ok(timestamp_response(control.cluster.read_only_since_ms()))
}

/// Stops new pushes to the ingester, which still answers queries.
async fn make_read_only(State(control): State<IngesterControl>) -> Result<Response, HttpError> {
    control.ingester()?;
    let status =
        control.cluster.set_read_only(true).await.map_err(|error| StatusError::from_error_with_code(&error))?;
    Ok(timestamp_response(status.since_ms))
}

async fn clear_read_only(State(control): State<IngesterControl>) -> Result<Response, HttpError> {
    control.ingester()?;
    let status =
        control.cluster.set_read_only(false).await.map_err(|error| StatusError::from_error_with_code(&error))?;
    Ok(timestamp_response(status.since_ms))
}

fn timestamp_response(ms: Option<i64>) -> Response {
    Json(DownscaleStatus { timestamp: ms.map_or(0, |ms| ms / 1000) }).into_response()
}
