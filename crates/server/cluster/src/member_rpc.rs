//! Client and server of the gRPC service `flamelake.member.v1`. Through it, a process reports which version (epoch) of the cluster's member
//! list it has, which ingesters are in that list, and whether it is sick.
//!
//! A joining ingester uses the service to wait until the other members know about it, before it accepts pushes. A process that gets no
//! updates from etcd uses it to fetch the list from the ingesters.

use std::time::Duration;

use flamelake_api::flamelake::member::v1;
use flamelake_api::flamelake::member::v1::member_service_client::MemberServiceClient;
use flamelake_api::flamelake::member::v1::member_service_server::{MemberService, MemberServiceServer};
use flamelake_model::StatusError;
use flamelake_ring::{ClusterMemberRecord, RingHandle};
use flamelake_rpc::peer::{self, PeerChannels};
use flamelake_runtime::clock::SharedClock;
use flamelake_runtime::health::{Severity, Sickness};
use tonic::{Request, Response, Status};

use crate::health::OwnHealth;
use crate::ring_view::{KnownIngester, VersionedIngesterList};

/// How long this process waits for the version of the member list that a caller asks about. After that, it answers with the version that it
/// has.
const EPOCH_WAIT: Duration = Duration::from_secs(1);
const CALL_TIMEOUT: Duration = Duration::from_secs(2);

/// The server of the gRPC service `flamelake.member.v1`, which reports this process's list of cluster members.
#[derive(Debug)]
struct MemberRpc {
    ring: RingHandle,
    health: OwnHealth,
    clock: SharedClock,
}

/// Builds the gRPC service through which other members ask for this process's list of ingesters and its version. It is served on the
/// internal port.
pub fn member_list_grpc_service(
    ring: RingHandle,
    health: OwnHealth,
    clock: SharedClock,
) -> MemberServiceServer<impl MemberService> {
    MemberServiceServer::new(MemberRpc { ring, health, clock })
}

#[tonic::async_trait]
impl MemberService for MemberRpc {
    async fn note(&self, request: Request<v1::NoteRequest>) -> Result<Response<v1::NoteResponse>, Status> {
        let request = peer::unpack_peer_request(request)?.message;
        tokio::select! {
            biased;
            _ = self.ring.wait_for_snapshot(|snapshot| snapshot.member_list_version() >= request.epoch) => {}
            () = self.clock.sleep(EPOCH_WAIT) => {}
        }
        let encode = |Sickness { severity, cause, detail }| v1::Sickness { severity: severity as u32, cause, detail };
        let sickness = self.health.sickness().map(encode);
        Ok(Response::new(v1::NoteResponse { epoch: self.ring.member_list_version(), sickness }))
    }

    async fn view(&self, request: Request<v1::ViewRequest>) -> Result<Response<v1::ViewResponse>, Status> {
        peer::unpack_peer_request(request)?;
        let VersionedIngesterList { epoch, ingesters } = VersionedIngesterList::from_snapshot(&self.ring.snapshot());
        let ingester = |KnownIngester { name, address }| v1::Ingester { id: name, address };
        Ok(Response::new(v1::ViewResponse { epoch, ingesters: ingesters.into_iter().map(ingester).collect() }))
    }
}

/// Asks `member` which version of the cluster's member list it has. If that version is below `epoch`, the member waits briefly for an
/// update before it answers.
pub(crate) async fn wait_for_epoch(
    peers: &PeerChannels,
    member: &ClusterMemberRecord,
    epoch: u64,
) -> Result<u64, StatusError> {
    Ok(note(peers, member, epoch).await?.epoch)
}

/// Asks `member` whether it is sick. Every member has seen epoch 0, so the call does not wait.
pub(crate) async fn health(
    peers: &PeerChannels,
    member: &ClusterMemberRecord,
) -> Result<Option<Sickness>, StatusError> {
    let decode = |v1::Sickness { severity, cause, detail }| {
        let mild = [Severity::CutOff, Severity::Slow].into_iter().find(|known| *known as u32 == severity);
        Sickness { severity: mild.unwrap_or(Severity::Failing), cause, detail }
    };
    Ok(note(peers, member, 0).await?.sickness.map(decode))
}

async fn note(peers: &PeerChannels, member: &ClusterMemberRecord, epoch: u64) -> Result<v1::NoteResponse, StatusError> {
    let mut client = MemberServiceClient::new(peers.channel(&member.address)?);
    let request = peer::build_peer_request(v1::NoteRequest { epoch }, CALL_TIMEOUT);
    let answer =
        client.note(request).await.map_err(|status| peer::error_from_peer_status(member.id.as_str(), &status))?;
    Ok(answer.into_inner())
}

/// Asks the ingester `of` for its list of all ingesters in the cluster, and for the version of that list.
pub(crate) async fn view(peers: &PeerChannels, of: &KnownIngester) -> Result<VersionedIngesterList, StatusError> {
    let mut client = MemberServiceClient::new(peers.channel(&of.address)?);
    let request = peer::build_peer_request(v1::ViewRequest {}, CALL_TIMEOUT);
    let answer =
        client.view(request).await.map_err(|status| peer::error_from_peer_status(&of.name, &status))?.into_inner();
    let ingester = |v1::Ingester { id, address }| KnownIngester { name: id, address };
    Ok(VersionedIngesterList { epoch: answer.epoch, ingesters: answer.ingesters.into_iter().map(ingester).collect() })
}
