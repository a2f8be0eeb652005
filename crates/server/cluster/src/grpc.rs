//! Reaches the members of a real cluster over gRPC.

use std::sync::Arc;

use async_trait::async_trait;
use flamelake_api::roles::{IngesterApi, StoreGatewayApi};
use flamelake_ingester::RemoteIngester;
use flamelake_model::StatusError;
use flamelake_ring::ClusterMemberRecord;
use flamelake_rpc::peer::PeerChannels;
use flamelake_runtime::health::Sickness;
use flamelake_store_gateway::RemoteStoreGateway;

use crate::member_rpc::{health, view, wait_for_epoch};
use crate::remote::MemberConnector;
use crate::ring_view::{KnownIngester, VersionedIngesterList};

/// The implementation of [`MemberConnector`] that the server uses.
#[derive(Clone, Debug)]
pub struct GrpcMemberConnector(PeerChannels);

impl GrpcMemberConnector {
    /// Creates a client for other cluster members that uses the gRPC connections in `peer_channels`.
    pub fn new(peer_channels: PeerChannels) -> Self {
        Self(peer_channels)
    }
}

#[async_trait]
impl MemberConnector for GrpcMemberConnector {
    fn ingester(&self, _: &str, address: &str) -> Arc<dyn IngesterApi> {
        Arc::new(RemoteIngester::new(address, self.0.clone()))
    }

    fn gateway(&self, member: &ClusterMemberRecord) -> Arc<dyn StoreGatewayApi> {
        Arc::new(RemoteStoreGateway::new(&member.address, self.0.clone()))
    }

    async fn wait_for_epoch(&self, member: &ClusterMemberRecord, epoch: u64) -> Result<u64, StatusError> {
        wait_for_epoch(&self.0, member, epoch).await
    }

    async fn health(&self, member: &ClusterMemberRecord) -> Result<Option<Sickness>, StatusError> {
        health(&self.0, member).await
    }

    async fn view(&self, of: &KnownIngester) -> Result<VersionedIngesterList, StatusError> {
        view(&self.0, of).await
    }

    fn keep_only(&self, is_member: &dyn Fn(&str) -> bool) {
        self.0.retain_peers(is_member);
    }
}
