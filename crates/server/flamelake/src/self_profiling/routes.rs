//! `/debug/pprof/`: the routes that `go tool pprof` and scraping agents use.

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::{Query, State};
use axum::http::header;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use flamelake_model::StatusError;
use flamelake_rpc::HttpError;
use flamelake_runtime::clock::SharedClock;
use serde::Deserialize;

use super::cpu::CpuProfiler;
use super::heap;

const SECONDS_DEFAULT: u64 = 30;
const SECONDS_MAX: u64 = 300;
const INDEX: &str = "profiles of this process, as gzipped pprof:\n  /debug/pprof/profile?seconds=30   CPU, of the next seconds (1 to 300)\n  \
    /debug/pprof/heap                 what is allocated, where the process was started with _RJEM_MALLOC_CONF=prof:true\n";

/// Builds the routes, which are meant for operators only.
pub(crate) fn routes(cpu: Arc<CpuProfiler>, clock: SharedClock) -> Router {
    Router::new()
        .route("/debug/pprof/", get(async || INDEX))
        .route("/debug/pprof/profile", get(profile))
        .with_state(cpu)
        .route("/debug/pprof/heap", get(heap_profile).with_state(clock))
}

#[derive(Deserialize)]
struct Seconds {
    seconds: Option<u64>,
}

async fn profile(State(cpu): State<Arc<CpuProfiler>>, Query(params): Query<Seconds>) -> Result<Response, HttpError> {
    let seconds = params.seconds.unwrap_or(SECONDS_DEFAULT);
    if !(1..=SECONDS_MAX).contains(&seconds) {
        return Err(StatusError::invalid_argument(format!(
            "parameter `seconds` must be from 1 to {SECONDS_MAX}, got {seconds}"
        ))
        .into());
    }
    Ok(file("profile.pb.gz", cpu.profile(Duration::from_secs(seconds)).await?))
}

async fn heap_profile(State(clock): State<SharedClock>) -> Result<Response, HttpError> {
    Ok(file("heap.pb.gz", heap::profile(&clock).await?))
}

fn file(name: &str, body: Vec<u8>) -> Response {
    let disposition = format!("attachment; filename=\"{name}\"");
    let headers =
        [(header::CONTENT_TYPE, "application/octet-stream".to_owned()), (header::CONTENT_DISPOSITION, disposition)];
    (headers, body).into_response()
}
