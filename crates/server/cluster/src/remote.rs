//! What leaves the process: roles and members elsewhere. The server reaches them over gRPC, the simulation over a network of its own.

use std::fmt::Debug;
use std::sync::Arc;

use async_trait::async_trait;
use flamelake_api::roles::{IngesterApi, StoreGatewayApi};
use flamelake_model::StatusError;
use flamelake_ring::Member;

use crate::ring_view::{KnownIngester, RingView};

/// See the module.
#[async_trait]
pub trait Remote: Debug + Send + Sync {
    /// The ingester of this name at this address (`host:port`).
    fn ingester(&self, name: &str, address: &str) -> Arc<dyn IngesterApi>;

    /// The store-gateway of a member.
    fn gateway(&self, member: &Member) -> Arc<dyn StoreGatewayApi>;

    /// The epoch of the ring that a member has noted: `epoch`, if the member reaches it soon.
    async fn noted(&self, member: &Member, epoch: u64) -> Result<u64, StatusError>;

    /// The ingesters that another member knows.
    async fn view(&self, of: &KnownIngester) -> Result<RingView, StatusError>;

    /// Closes the connections to all other addresses.
    fn keep_only(&self, is_member: &dyn Fn(&str) -> bool);
}
