//! The APIs that a simulated process exposes to the other processes and to the code that drives the simulation.

use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use flamelake_api::roles::{IngesterApi, IngesterAppendApi, IngesterDiscoveryForDeletes};
use flamelake_cluster::{Cluster, OwnHealth};
use flamelake_compactor::Compactor;
use flamelake_ring::RingHandle;
use flamelake_runtime::clock::SharedClock;
use http::{Request, StatusCode};
use http_body_util::BodyExt as _;
use parking_lot::Mutex;
use tower::ServiceExt as _;

/// The APIs that a process serves to its peers. The fields are `None` while the process is starting.
#[derive(Clone, Default)]
pub(crate) struct PeerApis {
    pub(crate) ingester: Option<Arc<dyn IngesterApi>>,
    pub(crate) ring: Option<(RingHandle, SharedClock)>,
    pub(crate) health: Option<OwnHealth>,
}

/// A shared handle on which a process publishes its endpoints as it starts.
#[derive(Clone, Default)]
pub(crate) struct Endpoints(Arc<Mutex<Inner>>);

#[derive(Default)]
struct Inner {
    service: PeerApis,
    front: Option<FrontEnd>,
    compactor: Option<Arc<Compactor>>,
}

impl Endpoints {
    pub(crate) fn set_service(&self, service: PeerApis) {
        self.0.lock().service = service;
    }

    pub(crate) fn service(&self) -> PeerApis {
        self.0.lock().service.clone()
    }

    pub(crate) fn set_front(&self, front: FrontEnd) {
        self.0.lock().front = Some(front);
    }

    pub(crate) fn front(&self) -> Option<FrontEnd> {
        self.0.lock().front.clone()
    }

    pub(crate) fn set_compactor(&self, compactor: Arc<Compactor>) {
        self.0.lock().compactor = Some(compactor);
    }

    pub(crate) fn compactor(&self) -> Option<Arc<Compactor>> {
        self.0.lock().compactor.clone()
    }

    /// Drops the endpoints of a killed process, so that they do not outlive its runtime.
    pub(crate) fn clear(&self) {
        let inner = std::mem::take(&mut *self.0.lock());
        drop(inner);
    }
}

/// The entry points of a front-end process, which accepts pushes and queries.
#[derive(Clone)]
pub(crate) struct FrontEnd {
    pub(crate) write: Arc<dyn IngesterAppendApi>,
    pub(crate) admin: Arc<dyn IngesterDiscoveryForDeletes>,
    pub(crate) read: Router,
    pub(crate) cluster: Arc<Cluster>,
}

impl FrontEnd {
    /// Queries a flame graph of all the tenant's data through the legacy HTTP route. If the answer is marked as incomplete, it is returned
    /// as `Err` with status 200.
    pub(crate) async fn query(&self, tenant: &str) -> Result<Vec<u8>, (StatusCode, String)> {
        const PATH: &str = "/pyroscope/render?query=process_cpu%3Acpu%3Ananoseconds%3Acpu%3Ananoseconds%7B%7D\
                            &from=1795359590000&until=1795360200000&max-nodes=4096&format=json";
        let request = Request::get(PATH).header("X-Scope-OrgID", tenant).body(Body::empty());
        let response = self.read.clone().oneshot(request.expect("the query request is valid")).await;
        let (parts, body) = response.unwrap_or_else(|never| match never {}).into_parts();
        let bytes = body.collect().await.map(|body| body.to_bytes().to_vec()).unwrap_or_default();
        if parts.status != StatusCode::OK {
            return Err((parts.status, String::from_utf8_lossy(&bytes).into_owned()));
        }
        match parts.headers.get("x-flamelake-partial") {
            Some(left_out) => Err((StatusCode::OK, format!("the answer is partial; it leaves out {left_out:?}"))),
            None => Ok(bytes),
        }
    }
}

/// The kind of clean shutdown that a process is asked to perform.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ShutdownMode {
    /// The process writes all its data to committed blocks, and removes itself from the list of cluster members.
    Leave,
    /// The process stays registered in the ring (the list of cluster members), because it will restart.
    Pause,
}
