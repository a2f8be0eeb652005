//! What others see of a process.

use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use flamelake_api::roles::{AdminTargets, IngesterApi, IngesterAppendApi};
use flamelake_ring::RingHandle;
use flamelake_runtime::clock::SharedClock;
use http::{Request, StatusCode};
use http_body_util::BodyExt as _;
use parking_lot::Mutex;
use tower::ServiceExt as _;

/// What a process answers to others, once it does.
#[derive(Clone, Default)]
pub(crate) struct Service {
    pub(crate) ingester: Option<Arc<dyn IngesterApi>>,
    pub(crate) ring: Option<(RingHandle, SharedClock)>,
}

/// What a process tells about itself as it comes up.
#[derive(Clone, Default)]
pub(crate) struct Face(Arc<Mutex<Inner>>);

#[derive(Default)]
struct Inner {
    service: Service,
    front: Option<Front>,
}

impl Face {
    pub(crate) fn set_service(&self, service: Service) {
        self.0.lock().service = service;
    }

    pub(crate) fn service(&self) -> Service {
        self.0.lock().service.clone()
    }

    pub(crate) fn set_front(&self, front: Front) {
        self.0.lock().front = Some(front);
    }

    pub(crate) fn front(&self) -> Option<Front> {
        self.0.lock().front.clone()
    }

    /// A dead process holds nothing of a runtime that is gone.
    pub(crate) fn clear(&self) {
        let inner = std::mem::take(&mut *self.0.lock());
        drop(inner);
    }
}

/// The doors of a process that takes pushes and queries.
#[derive(Clone)]
pub(crate) struct Front {
    pub(crate) write: Arc<dyn IngesterAppendApi>,
    pub(crate) admin: Arc<dyn AdminTargets>,
    pub(crate) read: Router,
}

impl Front {
    /// A flame graph over everything as the legacy route answers it, and whether it says that something is left out.
    pub(crate) async fn query(&self, tenant: &str) -> Result<Vec<u8>, (StatusCode, String)> {
        const PATH: &str = "/pyroscope/render?query=process_cpu%3Acpu%3Ananoseconds%3Acpu%3Ananoseconds%7B%7D\
                            &from=1795359590000&until=1795360200000&max-nodes=4096&format=json";
        let request = Request::get(PATH).header("X-Scope-OrgID", tenant).body(Body::empty());
        let response = self.read.clone().oneshot(request.expect("a request of literals")).await;
        let (parts, body) = response.unwrap_or_else(|never| match never {}).into_parts();
        let bytes = body.collect().await.map(|body| body.to_bytes().to_vec()).unwrap_or_default();
        if parts.status != StatusCode::OK {
            return Err((parts.status, String::from_utf8_lossy(&bytes).into_owned()));
        }
        match parts.headers.get("x-flamelake-partial") {
            Some(left_out) => Err((StatusCode::OK, format!("an answer leaves out {left_out:?}"))),
            None => Ok(bytes),
        }
    }
}

/// How a process is told to end in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ending {
    /// It will not come back: commits all and leaves the ring.
    Leave,
    /// It will come back: stays a member.
    Pause,
}
