//! Reports the compactor's status: as `flamelake.compactor.v1` to other processes, and at `GET /compactor/status` to operators.

use std::sync::Arc;

use axum::extract::State;
use axum::routing::get;
use axum::{Json, Router};
use flamelake_api::flamelake::compactor::v1;
use flamelake_api::flamelake::compactor::v1::compactor_service_server::{CompactorService, CompactorServiceServer};
use flamelake_catalog::Ulid;
use flamelake_model::TenantId;
use flamelake_rpc::peer;
use flamelake_wire::cluster::{BlockExcludedFromMerging, CompactorStatus, RunningCompaction};
use tonic::{Request, Response, Status};

use crate::Compactor;

impl Compactor {
    /// The current merges, the excluded blocks, and the times of the last successful rounds.
    pub fn status(&self) -> CompactorStatus {
        let round = |work: &str| self.metrics.last_round.with_label_values(&[work]).get().saturating_mul(1000);
        let excluded = self.excluded.lock();
        let of_tenant = |(tenant, blocks): (&TenantId, &std::collections::BTreeMap<Ulid, _>)| {
            let block =
                |block: &Ulid| BlockExcludedFromMerging { tenant: tenant.to_string(), block: block.to_string() };
            blocks.keys().map(block).collect::<Vec<_>>()
        };
        CompactorStatus {
            merges: self.active_merges.all(),
            last_merge_round_ms: round("merge"),
            last_cleanup_round_ms: round("cleanup"),
            excluded: excluded.iter().flat_map(of_tenant).collect(),
        }
    }
}

/// Serves the compactor's status on the internal gRPC port.
#[derive(Debug)]
pub struct CompactorStatusRpcHandler(Arc<Compactor>);

/// Creates the gRPC service that reports the compactor's status, for `flamelake_rpc::RouterBuilder::with_grpc_service`.
pub fn compactor_status_grpc_service(compactor: Arc<Compactor>) -> CompactorServiceServer<CompactorStatusRpcHandler> {
    CompactorServiceServer::new(CompactorStatusRpcHandler(compactor))
}

#[tonic::async_trait]
impl CompactorService for CompactorStatusRpcHandler {
    async fn status(&self, request: Request<v1::StatusRequest>) -> Result<Response<v1::StatusResponse>, Status> {
        peer::unpack_peer_request(request)?;
        let CompactorStatus { merges, last_merge_round_ms, last_cleanup_round_ms, excluded } = self.0.status();
        let merge = |merge: RunningCompaction| {
            let RunningCompaction { tenant, level, blocks, since_ms } = merge;
            v1::Merge { tenant, level, blocks, since_ms }
        };
        let block =
            |BlockExcludedFromMerging { tenant, block }: BlockExcludedFromMerging| v1::ExcludedBlock { tenant, block };
        Ok(Response::new(v1::StatusResponse {
            merges: merges.into_iter().map(merge).collect(),
            last_merge_round_ms,
            last_cleanup_round_ms,
            excluded: excluded.into_iter().map(block).collect(),
        }))
    }
}

/// Returns the route `GET /compactor/status`. Serve it only on the admin port, because it reveals the names of tenants.
pub fn compactor_status_routes(compactor: Arc<Compactor>) -> Router {
    Router::new()
        .route("/compactor/status", get(async |State(compactor): State<Arc<Compactor>>| Json(compactor.status())))
        .with_state(compactor)
}
