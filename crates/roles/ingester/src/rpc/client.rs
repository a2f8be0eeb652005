//! The gRPC client of the ingester.

use async_trait::async_trait;
use flamelake_api::QueryAnswerChunkAssembler;
use flamelake_api::flamelake::ingester::v1;
use flamelake_api::flamelake::ingester::v1::ingester_service_client::IngesterServiceClient;
use flamelake_api::flamelake::query::v1::AnswerChunk;
use flamelake_api::roles::{
    AppendRequest, IngesterAdminApi, IngesterAppendApi, IngesterQuery, IngesterQueryApi, ProfileLineage,
    ProfileToAppend,
};
use flamelake_model::{ErrorCode, StatusError, TenantId};
use flamelake_query_model::query::PartialAnswer;
use flamelake_rpc::code::error_code_from_grpc_number;
use flamelake_rpc::large_answers;
use flamelake_rpc::peer::{self, PeerChannel, PeerChannels};

/// An ingester in another process.
#[derive(Clone, Debug)]
pub struct RemoteIngester {
    address: String,
    peers: PeerChannels,
}

type Answer = Result<tonic::Response<tonic::Streaming<AnswerChunk>>, tonic::Status>;

impl RemoteIngester {
    /// Creates a client for the ingester at `host:port`. It connects on the first call.
    pub fn new(address: &str, peers: PeerChannels) -> Self {
        Self { address: address.to_owned(), peers }
    }

    fn client(&self) -> Result<IngesterServiceClient<PeerChannel>, StatusError> {
        let channel = self.peers.channel(&self.address)?;
        let bytes_max = self.peers.config().message_bytes_max.as_usize();
        Ok(IngesterServiceClient::new(channel).max_decoding_message_size(bytes_max))
    }

    /// Limits the size of the complete call trees that the query may return, so that the answer fits into the maximum gRPC message size.
    fn limit(&self, mut request: IngesterQuery) -> IngesterQuery {
        request.query.limit_whole_sums(|bytes| bytes.min(self.peers.config().message_bytes_max.as_usize() / 8 * 7));
        request
    }

    async fn assemble(&self, request: &IngesterQuery, answer: Answer) -> Result<PartialAnswer, StatusError> {
        let mut pieces = answer.map_err(|status| self.error(&status))?.into_inner();
        let mut assembler =
            QueryAnswerChunkAssembler::new(&request.query, self.peers.config().message_bytes_max.as_usize());
        let mut charge = request.memory.reserve_nothing();
        while let Some(piece) = pieces.message().await.map_err(|status| self.error(&status))? {
            assembler.add_chunk(piece)?;
            charge.resize_to_bytes(assembler.estimate_memory_to_decode()).await;
        }
        large_answers::offload_to_thread_if_large(assembler.estimate_memory_to_decode(), move || assembler.finish())
            .await?
    }

    fn error(&self, status: &tonic::Status) -> StatusError {
        peer::error_from_peer_status(&format!("ingester {}", self.address), status)
    }
}

fn outcome(outcome: v1::Outcome) -> Result<(), StatusError> {
    if outcome.code == 0 {
        return Ok(());
    }
    let code = u8::try_from(outcome.code).ok().and_then(error_code_from_grpc_number).unwrap_or(ErrorCode::Unknown);
    Err(StatusError::new(code, outcome.message))
}

#[async_trait]
impl IngesterAppendApi for RemoteIngester {
    async fn append(&self, request: AppendRequest) -> Result<Vec<Result<(), StatusError>>, StatusError> {
        let frames = request.frames.len();
        let to_message = |(frame, profile): (u32, &ProfileToAppend)| {
            let ProfileLineage { sender, may_be_cumulative, is_declared } = profile.lineage?;
            Some(v1::Lineage { frame, sender, may_be_cumulative, is_declared })
        };
        let lineages = (0..).zip(&request.frames).filter_map(to_message).collect();
        let shard_keys = request.frames.iter().map(|frame| frame.shard_key).collect();
        let encoded = request.frames.into_iter().map(|frame| frame.encoded).collect();
        let message = v1::AppendRequest { tenant: request.tenant.to_string(), frames: encoded, lineages, shard_keys };
        let request = peer::build_peer_request(message, self.peers.config().append_timeout);
        let answer = self.client()?.append(request).await.map_err(|status| {
            let error = self.error(&status);
            // The request was never sent, so the distributor can safely try another ingester.
            if peer::is_connect_error(&status) {
                StatusError::new(ErrorCode::FailedPrecondition, error.message)
            } else {
                error
            }
        });
        let answer = answer?.into_inner();
        if answer.outcomes.len() != frames {
            return Err(StatusError::internal(format!(
                "internal error: ingester {} returned {} results for {frames} profile frames; please report this",
                self.address,
                answer.outcomes.len()
            )));
        }
        Ok(answer.outcomes.into_iter().map(outcome).collect())
    }
}

#[async_trait]
impl IngesterQueryApi for RemoteIngester {
    async fn query(&self, request: IngesterQuery) -> Result<PartialAnswer, StatusError> {
        let request = self.limit(request);
        let message = peer::build_peer_request(v1::QueryRequest::from(&request), self.peers.config().query_timeout);
        self.assemble(&request, self.client()?.query(message).await).await
    }

    async fn query_for(&self, missing: &str, request: IngesterQuery) -> Result<PartialAnswer, StatusError> {
        let request = self.limit(request);
        let message = v1::QueryForRequest { ingester: missing.to_owned(), query: Some((&request).into()) };
        let message = peer::build_peer_request(message, self.peers.config().query_timeout);
        self.assemble(&request, self.client()?.query_for(message).await).await
    }
}

#[async_trait]
impl IngesterAdminApi for RemoteIngester {
    async fn flush(&self, tenant: Option<TenantId>) -> Result<(), StatusError> {
        let message = v1::FlushRequest { tenant: tenant.map(|tenant| tenant.to_string()).unwrap_or_default() };
        let request = peer::build_peer_request(message, self.peers.config().query_timeout);
        self.client()?.flush(request).await.map_err(|status| self.error(&status))?;
        Ok(())
    }

    async fn purge_log(&self) -> Result<(), StatusError> {
        let request = peer::build_peer_request(v1::PurgeLogRequest {}, self.peers.config().query_timeout);
        self.client()?.purge_log(request).await.map_err(|status| self.error(&status))?;
        Ok(())
    }
}
