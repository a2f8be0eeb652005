//! The gRPC server and client of `flamelake.storegateway.v1`.

use std::pin::Pin;
use std::sync::Arc;

use async_trait::async_trait;
use flamelake_api::flamelake::query::v1::AnswerChunk;
use flamelake_api::flamelake::storegateway::v1;
use flamelake_api::flamelake::storegateway::v1::store_gateway_service_client::StoreGatewayServiceClient;
use flamelake_api::flamelake::storegateway::v1::store_gateway_service_server::{
    StoreGatewayService, StoreGatewayServiceServer,
};
use flamelake_api::roles::{StoreGatewayApi, StoreGatewayQuery};
use flamelake_api::{QueryAnswerChunkAssembler, encode_answer_as_chunks};
use flamelake_model::StatusError;
use flamelake_query_model::query::PartialAnswer;
use flamelake_rpc::code::to_grpc_status;
use flamelake_rpc::large_answers;
use flamelake_rpc::peer::{self, PeerChannels};
use futures::{Stream, stream};
use tonic::{Request, Response, Status};

/// Serves a local store-gateway over gRPC.
pub struct StoreGatewayRpc {
    gateway: Arc<dyn StoreGatewayApi>,
}

impl std::fmt::Debug for StoreGatewayRpc {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("StoreGatewayRpc")
    }
}

/// Creates the gRPC service for `flamelake_rpc::RouterBuilder::with_grpc_service`. It rejects messages larger than `message_bytes_max`.
pub fn store_gateway_service(
    gateway: Arc<dyn StoreGatewayApi>,
    message_bytes_max: usize,
) -> StoreGatewayServiceServer<StoreGatewayRpc> {
    StoreGatewayServiceServer::new(StoreGatewayRpc { gateway }).max_decoding_message_size(message_bytes_max)
}

#[tonic::async_trait]
impl StoreGatewayService for StoreGatewayRpc {
    type QueryStream = Pin<Box<dyn Stream<Item = Result<AnswerChunk, Status>> + Send>>;

    async fn query(&self, request: Request<v1::QueryRequest>) -> Result<Response<Self::QueryStream>, Status> {
        let peer::PeerRequest { message: request, timeout } = peer::unpack_peer_request(request)?;
        let request = StoreGatewayQuery::try_from(request).map_err(|error| to_grpc_status(&error))?;
        let answer = peer::with_deadline(timeout, self.gateway.query(request)).await?;
        let chunks = large_answers::offload_to_thread_if_large(answer.result.memory_bytes(), move || {
            encode_answer_as_chunks(answer)
        })
        .await;
        Ok(Response::new(Box::pin(stream::iter(chunks.map_err(|error| to_grpc_status(&error))?.map(Ok)))))
    }
}

/// The client for a store-gateway in another process.
#[derive(Clone, Debug)]
pub struct RemoteStoreGateway {
    address: String,
    peers: PeerChannels,
}

impl RemoteStoreGateway {
    /// Creates a client for the store-gateway at `host:port`. It does not connect yet.
    pub fn new(address: &str, peer_channels: PeerChannels) -> Self {
        Self { address: address.to_owned(), peers: peer_channels }
    }

    fn error(&self, status: &Status) -> StatusError {
        peer::error_from_peer_status(&format!("store-gateway {}", self.address), status)
    }
}

#[async_trait]
impl StoreGatewayApi for RemoteStoreGateway {
    async fn query(&self, mut request: StoreGatewayQuery) -> Result<PartialAnswer, StatusError> {
        let config = self.peers.config();
        let bytes_max = config.message_bytes_max.as_usize();
        let mut client =
            StoreGatewayServiceClient::new(self.peers.channel(&self.address)?).max_decoding_message_size(bytes_max);
        request.query.limit_whole_sums(|bytes| bytes.min(bytes_max / 8 * 7));
        let message = peer::build_peer_request(v1::QueryRequest::from(&request), config.query_timeout);
        let mut pieces = client.query(message).await.map_err(|status| self.error(&status))?.into_inner();
        let mut assembler = QueryAnswerChunkAssembler::new(&request.query, bytes_max);
        let mut charge = request.memory.reserve_nothing();
        while let Some(piece) = pieces.message().await.map_err(|status| self.error(&status))? {
            assembler.add_chunk(piece)?;
            charge.resize_to_bytes(assembler.estimate_memory_to_decode()).await;
        }
        large_answers::offload_to_thread_if_large(assembler.estimate_memory_to_decode(), move || assembler.finish())
            .await?
    }
}
