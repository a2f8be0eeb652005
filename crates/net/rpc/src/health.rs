//! The standard gRPC health service, `grpc.health.v1.Health`. Its method `Check` is served in every RPC protocol of the port, and `Watch`
//! only over gRPC.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;

use flamelake_model::{ErrorCode, StatusError};
use futures::{Stream, StreamExt as _};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tonic_health::pb;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_server::{Health as HealthRpc, HealthServer};

use crate::{MethodIdempotence, RpcRouter};

/// The maximum size of a health request. It is small because any client may call these methods, and a request holds only a service name.
const MESSAGE_BYTES_MAX: usize = 4 << 10;

/// The serving status of each service. The empty name stands for the whole process. Clones share their state.
#[derive(Clone, Debug)]
pub struct ServiceHealth {
    serving: Arc<watch::Sender<BTreeMap<String, bool>>>,
    /// Ends the `Watch` streams, which would otherwise keep their connections open during shutdown.
    ended: CancellationToken,
}

impl ServiceHealth {
    /// Creates the status of a process that is not ready yet.
    pub fn new() -> Self {
        let serving = Arc::new(watch::Sender::new(BTreeMap::from([(String::new(), false)])));
        Self { serving, ended: CancellationToken::new() }
    }

    /// Sets whether a service is ready. The empty name sets it for the whole process.
    pub fn set_serving(&self, service: &str, serving: bool) {
        self.serving.send_modify(|states| {
            states.insert(service.to_owned(), serving);
        });
    }

    /// Ends all `Watch` streams. Call it when the process stops.
    pub fn end_watch_streams(&self) {
        self.ended.cancel();
    }

    fn status(&self, service: &str) -> Option<ServingStatus> {
        self.serving.borrow().get(service).map(|serving| serving_status(*serving))
    }

    fn check_status(&self, service: &str) -> Result<ServingStatus, StatusError> {
        self.status(service).ok_or_else(|| {
            StatusError::new(ErrorCode::NotFound, format!("cannot check the health of the unknown service {service:?}"))
        })
    }

    /// Returns a router with the method `Check`.
    pub(crate) fn rpc(&self) -> RpcRouter {
        let health = self.clone();
        let router =
            RpcRouter::new().with_tenantless_method(CHECK, MethodIdempotence::Yes, move |_, request: CheckRequest| {
                let status = health.check_status(&request.service);
                std::future::ready(status.map(|status| CheckResponse { status: status as i32 }))
            });
        router.with_body_size_limit(CHECK, MESSAGE_BYTES_MAX)
    }

    /// Returns the tonic service. The public port uses it only for `Watch`. A gRPC-only port uses it for both `Check` and `Watch`.
    pub(crate) fn grpc_service(&self) -> HealthServer<impl HealthRpc> {
        HealthServer::new(self.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX)
    }
}

impl Default for ServiceHealth {
    fn default() -> Self {
        Self::new()
    }
}

/// Path of `Check`.
pub(crate) const CHECK: &str = "/grpc.health.v1.Health/Check";
/// Path of `Watch`.
pub(crate) const WATCH: &str = "/grpc.health.v1.Health/Watch";

#[tonic::async_trait]
impl HealthRpc for ServiceHealth {
    async fn check(
        &self,
        request: tonic::Request<pb::HealthCheckRequest>,
    ) -> Result<tonic::Response<pb::HealthCheckResponse>, tonic::Status> {
        let status =
            self.check_status(&request.get_ref().service).map_err(|error| crate::code::to_grpc_status(&error))?;
        Ok(tonic::Response::new(pb::HealthCheckResponse { status: status as i32 }))
    }

    type WatchStream = Pin<Box<dyn Stream<Item = Result<pb::HealthCheckResponse, tonic::Status>> + Send>>;

    async fn watch(
        &self,
        request: tonic::Request<pb::HealthCheckRequest>,
    ) -> Result<tonic::Response<Self::WatchStream>, tonic::Status> {
        let service = request.into_inner().service;
        let statuses = futures::stream::unfold((self.serving.subscribe(), None), move |(mut states, last)| {
            let service = service.clone();
            async move {
                let changed = |states: &BTreeMap<String, bool>| Some(watch_status(states, &service)) != last;
                let status = watch_status(&*states.wait_for(changed).await.ok()?, &service);
                Some((Ok(pb::HealthCheckResponse { status: status as i32 }), (states, Some(status))))
            }
        });
        Ok(tonic::Response::new(statuses.take_until(self.ended.clone().cancelled_owned()).boxed()))
    }
}

fn watch_status(states: &BTreeMap<String, bool>, service: &str) -> ServingStatus {
    states.get(service).map_or(ServingStatus::ServiceUnknown, |serving| serving_status(*serving))
}

fn serving_status(serving: bool) -> ServingStatus {
    if serving { ServingStatus::Serving } else { ServingStatus::NotServing }
}

/// A copy of `grpc.health.v1.HealthCheckRequest`, because tonic's type does not support JSON.
#[derive(Clone, PartialEq, prost::Message, Deserialize)]
struct CheckRequest {
    #[prost(string, tag = "1")]
    #[serde(default)]
    service: String,
}

/// `grpc.health.v1.HealthCheckResponse`.
#[derive(Clone, PartialEq, prost::Message, Serialize)]
struct CheckResponse {
    #[prost(int32, tag = "1")]
    #[serde(serialize_with = "status_name")]
    status: i32,
}

fn status_name<S: serde::Serializer>(status: &i32, serializer: S) -> Result<S::Ok, S::Error> {
    let status = ServingStatus::try_from(*status).unwrap_or(ServingStatus::Unknown);
    serializer.serialize_str(status.as_str_name())
}
