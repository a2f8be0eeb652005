//! The API of a store-gateway, and the trait through which the querier finds store-gateways.

use async_trait::async_trait;
use flamelake_model::{StatusError, TenantId};
use flamelake_query_model::query::{PartialAnswer, Query};
use flamelake_runtime::query_memory::QueryMemoryAccount;

use super::member::ClusterMemberClient;

/// A query to a store-gateway, which either answers it from exactly the given blocks or fails.
#[derive(Clone, Debug)]
pub struct StoreGatewayQuery {
    /// The tenant whose data is read.
    pub tenant: TenantId,
    /// The ULIDs of the blocks to read, as text. They come from the version of the tenant's catalog (its list of blocks) with which the
    /// querier planned the query.
    pub blocks: Vec<String>,
    /// If true, a block with a missing file counts as damaged and is excluded from the result. If false, a missing file fails the query,
    /// because the block may have been merged into another one.
    pub exclude_missing: bool,
    /// What to compute from the rows.
    pub query: Query,
    /// Whether it is a part of a [background request](super::RequestOrigin::Background).
    pub is_background: bool,
    /// The memory of the attempt that this query is a part of. It stays within the process: for a query from another one, the role that
    /// answers starts an attempt of its own.
    pub memory: QueryMemoryAccount,
}

/// Reads the rows of committed blocks.
#[async_trait]
pub trait StoreGatewayApi: Send + Sync {
    /// Answers a query from the given blocks. Damaged blocks are excluded and listed in the statistics of the answer. If a file is missing
    /// and `exclude_missing` is false, the query fails with `not_found` and names the block. The caller then chooses the blocks again and
    /// retries.
    async fn query(&self, request: StoreGatewayQuery) -> Result<PartialAnswer, StatusError>;
}

/// Finds the store-gateways that can serve a block, using the cluster's current hash ring.
#[async_trait]
pub trait StoreGatewayLocator: Send + Sync {
    /// Returns the store-gateways that can serve a block, starting with the one to which the block is assigned. Empty if the cluster has no
    /// store-gateway.
    fn for_block(&self, block: &str) -> Vec<ClusterMemberClient<dyn StoreGatewayApi>>;
    /// Returns once some store-gateway is available, or after a few seconds without one.
    async fn wait_until_readable(&self) {}
    /// Sends a trivial request to a store-gateway, and returns when that request has ended in any way. The caller applies a timeout.
    async fn ping(&self, _name: &str) {}
}
