//! What the querier can ask of a store-gateway, and how it finds the one to ask.

use async_trait::async_trait;
use flamelake_model::query::{PartialAnswer, PartialQuery};
use flamelake_model::{StatusError, TenantId};

use super::member::Member;

/// A question to a store-gateway: answered from exactly these blocks, or failed.
#[derive(Clone, Debug)]
pub struct StoreGatewayQuery {
    /// Whose data.
    pub tenant: TenantId,
    /// ULIDs of live blocks, as text.
    pub blocks: Vec<String>,
    /// A missing file is damage: its block is set aside. Else the question is refused, because the file may have been moved.
    pub set_missing_aside: bool,
    /// The question.
    pub query: PartialQuery,
}

/// The committed-read side.
#[async_trait]
pub trait StoreGatewayApi: Send + Sync {
    /// `not_found` naming the block when a file is missing (plan again), unless it is to be set aside; damaged blocks are set aside in
    /// the stats.
    async fn query(&self, request: StoreGatewayQuery) -> Result<PartialAnswer, StatusError>;
}

/// The store-gateways of a cluster, as the ring has them at this moment.
#[async_trait]
pub trait StoreGateways: Send + Sync {
    /// Who answers for a block, the owner first. Empty if there is none.
    fn for_block(&self, block: &str) -> Vec<Member<dyn StoreGatewayApi>>;
    /// Returns once some store-gateway answers for blocks, or after a few seconds without one.
    async fn until_readable(&self) {}
}
