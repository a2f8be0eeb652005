//! The client and server of the gRPC service through which a process sends a request to all members of the cluster ([`ClusterBroadcaster`]).

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use async_trait::async_trait;
use flamelake_api::flamelake::member::v1;
use flamelake_api::flamelake::member::v1::inquiry_service_client::InquiryServiceClient;
use flamelake_api::flamelake::member::v1::inquiry_service_server::{InquiryService, InquiryServiceServer};
use flamelake_api::roles::broadcast::{ClusterBroadcastHandler, ClusterBroadcastTopic, ClusterBroadcaster};
use flamelake_model::StatusError;
use flamelake_ring::{ClusterMemberRecord, ClusterRole, MemberId, RingHandle};
use flamelake_rpc::peer::{self, PeerChannels};
use futures::future::join_all;
use parking_lot::Mutex;
use tonic::{Request, Response, Status};

const CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// A single member may have to write to the bucket before it answers.
const MEMBER_CALL_TIMEOUT: Duration = Duration::from_secs(10);
const ANSWER_BYTES_MAX: usize = 128 << 20;

/// Sends broadcast requests to the members of the ring, and handles such requests from other members.
#[derive(Debug)]
pub struct ClusterRequestBroadcaster {
    ring: RingHandle,
    own_id: MemberId,
    peers: PeerChannels,
    /// The handler of each topic. Handlers hold this struct to send requests of their own, so a strong reference would form a cycle.
    respondents: Mutex<BTreeMap<u32, Weak<dyn ClusterBroadcastHandler>>>,
}

impl ClusterRequestBroadcaster {
    /// Creates the broadcaster. It cannot answer requests from other members until a handler for their topic is added with
    /// [`register_topic_handler`](Self::register_topic_handler).
    pub fn new(ring: RingHandle, local_member_id: MemberId, peer_channels: PeerChannels) -> Arc<Self> {
        Arc::new(Self { ring, own_id: local_member_id, peers: peer_channels, respondents: Mutex::default() })
    }

    /// Registers the component of this process that handles requests about `topic`.
    pub fn register_topic_handler(
        &self,
        topic: ClusterBroadcastTopic,
        handler: &Arc<impl ClusterBroadcastHandler + 'static>,
    ) {
        self.respondents.lock().insert(topic as u32, Arc::downgrade(handler) as _);
    }

    /// Returns the gRPC service that receives broadcast requests from other members. It is served on the internal port.
    pub fn into_grpc_service(self: Arc<Self>) -> InquiryServiceServer<Self> {
        InquiryServiceServer::from_arc(self)
    }

    /// Sends a JSON request to one other member, and returns its response.
    pub async fn ask_member(
        &self,
        member: &ClusterMemberRecord,
        topic: ClusterBroadcastTopic,
        request: Vec<u8>,
    ) -> Result<Vec<u8>, StatusError> {
        self.call(member, topic, request, MEMBER_CALL_TIMEOUT).await
    }

    async fn answer(&self, topic: u32, request: &[u8]) -> Option<Result<Vec<u8>, StatusError>> {
        let respondent = self.respondents.lock().get(&topic)?.upgrade()?;
        Some(respondent.answer(request).await)
    }

    async fn call(
        &self,
        member: &ClusterMemberRecord,
        topic: ClusterBroadcastTopic,
        request: Vec<u8>,
        timeout: Duration,
    ) -> Result<Vec<u8>, StatusError> {
        let mut client =
            InquiryServiceClient::new(self.peers.channel(&member.address)?).max_decoding_message_size(ANSWER_BYTES_MAX);
        let answer = client
            .ask(peer::build_peer_request(v1::AskRequest { topic: topic as u32, json: request.into() }, timeout))
            .await;
        Ok(answer.map_err(|status| peer::error_from_peer_status(member.id.as_str(), &status))?.into_inner().json.into())
    }
}

#[async_trait]
impl ClusterBroadcaster for ClusterRequestBroadcaster {
    async fn ask_in_json(
        &self,
        topic: ClusterBroadcastTopic,
        request: Vec<u8>,
    ) -> Vec<(String, Result<Vec<u8>, StatusError>)> {
        let role = match topic {
            ClusterBroadcastTopic::Admin => None,
            ClusterBroadcastTopic::Pushes => Some(ClusterRole::Distributor),
            ClusterBroadcastTopic::StoredBytes => Some(ClusterRole::Compactor),
            ClusterBroadcastTopic::Checks | ClusterBroadcastTopic::Queries => Some(ClusterRole::Querier),
        };
        let snapshot = self.ring.snapshot();
        let mut others: Vec<_> =
            snapshot.members().iter().filter(|seen| seen.healthy).map(|seen| &seen.member).collect();
        self.peers.retain_peers(|address| others.iter().any(|member| member.address == address));
        others.retain(|member| member.id != self.own_id && role.is_none_or(|role| member.roles.contains(&role)));
        // A relieved querier checks no services, so waiting for its part would only hold up the others.
        if matches!(topic, ClusterBroadcastTopic::Checks) {
            let is_relieved =
                |id| snapshot.get(id).is_some_and(|seen| seen.relieved_roles.contains(&ClusterRole::Querier));
            others.retain(|member| !is_relieved(&member.id));
        }
        let calls = join_all(others.iter().map(|member| self.call(member, topic, request.clone(), CALL_TIMEOUT)));
        let (own, answers) = futures::join!(self.answer(topic as u32, &request), calls);
        others
            .iter()
            .map(|member| member.id.to_string())
            .zip(answers)
            .chain(own.map(|own| (self.own_id.to_string(), own)))
            .collect()
    }
}

#[async_trait]
impl InquiryService for ClusterRequestBroadcaster {
    async fn ask(&self, request: Request<v1::AskRequest>) -> Result<Response<v1::AskResponse>, Status> {
        let peer::PeerRequest { message: v1::AskRequest { topic, json }, timeout } =
            peer::unpack_peer_request(request)?;
        let answer = async {
            self.answer(topic, &json)
                .await
                .ok_or_else(|| StatusError::unimplemented("this cluster member cannot answer an internal request from another member, because it lacks the required role or runs an older release. Check its `target` setting, and that all members run the same release"))?
        };
        Ok(Response::new(v1::AskResponse { json: peer::with_deadline(timeout, answer).await?.into() }))
    }
}
