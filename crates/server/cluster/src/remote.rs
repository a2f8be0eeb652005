//! The interface to other processes. The server implements it with gRPC, and the simulation with its own network.

use std::fmt::Debug;
use std::sync::Arc;

use async_trait::async_trait;
use flamelake_api::roles::{IngesterApi, StoreGatewayApi};
use flamelake_model::StatusError;
use flamelake_ring::ClusterMemberRecord;
use flamelake_runtime::health::Sickness;

use crate::ring_view::{KnownIngester, VersionedIngesterList};

/// Reaches the roles and members that run in other processes.
#[async_trait]
pub trait MemberConnector: Debug + Send + Sync {
    /// A client for the ingester with this name at `address` (`host:port`).
    fn ingester(&self, name: &str, address: &str) -> Arc<dyn IngesterApi>;

    /// A client for the store-gateway of a member.
    fn gateway(&self, member: &ClusterMemberRecord) -> Arc<dyn StoreGatewayApi>;

    /// Asks `member` which version of the cluster's member list it has. If that version is below `epoch`, the member waits briefly for an
    /// update before it answers.
    async fn wait_for_epoch(&self, member: &ClusterMemberRecord, epoch: u64) -> Result<u64, StatusError>;

    /// Asks `member` whether it is sick.
    async fn health(&self, member: &ClusterMemberRecord) -> Result<Option<Sickness>, StatusError>;

    /// Asks the ingester `of` for its list of all ingesters in the cluster, and for the version of that list.
    async fn view(&self, of: &KnownIngester) -> Result<VersionedIngesterList, StatusError>;

    /// Closes the connections to all addresses for which `is_member` is false.
    fn keep_only(&self, is_member: &dyn Fn(&str) -> bool);
}
