//! The dependencies of an ingester, including its hook into the cluster.

use std::sync::Arc;

use async_trait::async_trait;
use flamelake_api::roles::Budget;
use flamelake_catalog::CatalogStore;
use flamelake_debuginfo::Symboliser;
use flamelake_journal::LogStore;
use flamelake_object_storage::Bucket;
use flamelake_runtime::clock::SharedClock;
use prometheus::Registry;

/// Registers this ingester in the ring (the cluster's member list), so that queriers find it.
#[async_trait]
pub trait RingRegistrar: Send + Sync + std::fmt::Debug {
    /// Registers this ingester in the cluster again, and returns once every new query includes it.
    ///
    /// This is needed after another ingester has considered this one dead, closed its write-ahead log, and removed it from the member list.
    /// The call must complete before pushes are accepted into a new log.
    async fn register_again(&self);

    /// Whether queriers contact this ingester only if the tenant's catalog has an entry (a mark) for it. If so, a push must add that entry
    /// first.
    fn needs_marks(&self) -> bool {
        false
    }
}

/// The implementation for a single server, which has no cluster to register in. It does nothing.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoopRingRegistrar;

#[async_trait]
impl RingRegistrar for NoopRingRegistrar {
    async fn register_again(&self) {}
}

/// The dependencies of an ingester.
#[derive(Clone, Debug)]
pub struct IngesterDeps {
    /// The bucket to which blocks are written.
    pub bucket: Bucket,
    /// The storage of write-ahead logs.
    pub logs: Arc<dyn LogStore>,
    /// The catalogs, which list each tenant's current blocks and how much of each write-ahead log is stored in them.
    pub catalog: Arc<CatalogStore>,
    /// Registers this ingester in the cluster again after another ingester has considered it dead and closed its write-ahead log.
    pub registrar: Arc<dyn RingRegistrar>,
    /// Resolves addresses in query results to function names. With `None`, addresses stay unresolved.
    pub symboliser: Option<Symboliser>,
    /// The source of time for flushes, retries and the dedup window.
    pub clock: SharedClock,
    /// Where metrics are registered.
    pub registry: Registry,
    /// The cores and the memory that the roles of this process share.
    pub budget: Budget,
}
