//! The gRPC server of the ingester.

use std::pin::Pin;
use std::sync::Arc;

use flamelake_api::flamelake::ingester::v1;
use flamelake_api::flamelake::ingester::v1::ingester_service_server::{IngesterService, IngesterServiceServer};
use flamelake_api::flamelake::query::v1::AnswerChunk;
use flamelake_api::roles::{AppendRequest, IngesterApi, IngesterQuery, ProfileLineage};
use flamelake_api::{encode_answer_as_chunks, parse_tenant_id};
use flamelake_model::{StatusError, TenantId};
use flamelake_rpc::code::to_grpc_status;
use flamelake_rpc::{large_answers, peer};
use futures::{Stream, stream};
use tonic::{Request, Response, Status};

/// Serves the gRPC methods of an ingester in this process.
pub struct IngesterRpcHandler {
    ingester: Arc<dyn IngesterApi>,
}

impl std::fmt::Debug for IngesterRpcHandler {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("IngesterRpcHandler")
    }
}

/// Builds the ingester's gRPC service for `flamelake_rpc::RouterBuilder::with_grpc_service`. It refuses messages larger than
/// `message_bytes_max`.
pub fn ingester_grpc_service(
    ingester: Arc<dyn IngesterApi>,
    message_bytes_max: usize,
) -> IngesterServiceServer<IngesterRpcHandler> {
    IngesterServiceServer::new(IngesterRpcHandler { ingester }).max_decoding_message_size(message_bytes_max)
}

fn outcome(outcome: Result<(), StatusError>) -> v1::Outcome {
    match outcome {
        Ok(()) => v1::Outcome::default(),
        Err(error) => v1::Outcome { code: error.code as u32, message: error.message },
    }
}

fn parse_tenant(text: &str) -> Result<TenantId, Status> {
    parse_tenant_id(text).map_err(|error| to_grpc_status(&error))
}

#[tonic::async_trait]
impl IngesterService for IngesterRpcHandler {
    async fn append(&self, request: Request<v1::AppendRequest>) -> Result<Response<v1::AppendResponse>, Status> {
        let peer::PeerRequest { message: request, timeout } = peer::unpack_peer_request(request)?;
        let v1::AppendRequest { tenant, frames, lineages, shard_keys } = request;
        let mut request = AppendRequest::new(parse_tenant(&tenant)?, frames);
        for (profile, shard_key) in request.frames.iter_mut().zip(shard_keys) {
            profile.shard_key = shard_key;
        }
        for v1::Lineage { frame, sender, may_be_cumulative, is_declared } in lineages {
            if let Some(profile) = request.frames.get_mut(frame as usize) {
                profile.lineage = Some(ProfileLineage { sender, may_be_cumulative, is_declared });
            }
        }
        let outcomes = peer::with_deadline(timeout, self.ingester.append(request)).await?;
        Ok(Response::new(v1::AppendResponse { outcomes: outcomes.into_iter().map(outcome).collect() }))
    }

    type QueryStream = Pin<Box<dyn Stream<Item = Result<AnswerChunk, Status>> + Send>>;

    async fn query(&self, request: Request<v1::QueryRequest>) -> Result<Response<Self::QueryStream>, Status> {
        let peer::PeerRequest { message: request, timeout } = peer::unpack_peer_request(request)?;
        let request = IngesterQuery::try_from(request).map_err(|error| to_grpc_status(&error))?;
        let answer = peer::with_deadline(timeout, self.ingester.query(request)).await?;
        let chunks = large_answers::offload_to_thread_if_large(answer.result.memory_bytes(), move || {
            encode_answer_as_chunks(answer)
        })
        .await;
        Ok(Response::new(Box::pin(stream::iter(chunks.map_err(|error| to_grpc_status(&error))?.map(Ok)))))
    }

    type QueryForStream = Self::QueryStream;

    async fn query_for(&self, request: Request<v1::QueryForRequest>) -> Result<Response<Self::QueryStream>, Status> {
        let peer::PeerRequest { message: v1::QueryForRequest { ingester, query }, timeout } =
            peer::unpack_peer_request(request)?;
        let request = query.unwrap_or_default();
        let request = IngesterQuery::try_from(request).map_err(|error| to_grpc_status(&error))?;
        let answer = peer::with_deadline(timeout, self.ingester.query_for(&ingester, request)).await?;
        let chunks = large_answers::offload_to_thread_if_large(answer.result.memory_bytes(), move || {
            encode_answer_as_chunks(answer)
        })
        .await;
        Ok(Response::new(Box::pin(stream::iter(chunks.map_err(|error| to_grpc_status(&error))?.map(Ok)))))
    }

    async fn flush(&self, request: Request<v1::FlushRequest>) -> Result<Response<v1::FlushResponse>, Status> {
        let peer::PeerRequest { message: request, timeout } = peer::unpack_peer_request(request)?;
        let tenant = if request.tenant.is_empty() { None } else { Some(parse_tenant(&request.tenant)?) };
        peer::with_deadline(timeout, self.ingester.flush(tenant)).await?;
        Ok(Response::new(v1::FlushResponse {}))
    }

    async fn purge_log(&self, request: Request<v1::PurgeLogRequest>) -> Result<Response<v1::PurgeLogResponse>, Status> {
        let timeout = peer::unpack_peer_request(request)?.timeout;
        peer::with_deadline(timeout, self.ingester.purge_log()).await?;
        Ok(Response::new(v1::PurgeLogResponse {}))
    }
}
