//! The dependencies of an ingester, including its hook into the cluster.

use std::sync::Arc;

use async_trait::async_trait;
use flamelake_catalog::CatalogStore;
use flamelake_debuginfo::Symboliser;
use flamelake_journal::LogStore;
use flamelake_object_storage::Bucket;
use flamelake_runtime::clock::SharedClock;
use prometheus::Registry;

/// Registers this ingester in the ring, so that queriers find it.
#[async_trait]
pub trait Registrar: Send + Sync + std::fmt::Debug {
    /// Returns once every new query includes this ingester. A peer that sealed the log has also removed this ingester from the ring, so the
    /// ingester awaits this call before it accepts pushes into a new log.
    async fn register_again(&self);

    /// Whether queriers contact this ingester only for tenants in whose catalogs it has an open mark. If so, a push must open a mark first.
    fn needs_marks(&self) -> bool {
        false
    }
}

/// The registrar of a single server, which has no ring to register in.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoRing;

#[async_trait]
impl Registrar for NoRing {
    async fn register_again(&self) {}
}

/// The dependencies of an ingester.
#[derive(Clone, Debug)]
pub struct IngesterDeps {
    /// The bucket to which blocks are written.
    pub bucket: Bucket,
    /// The storage of write-ahead logs.
    pub logs: Arc<dyn LogStore>,
    /// The catalogs, which list the live blocks and how much of each log they cover.
    pub catalog: Arc<CatalogStore>,
    /// Registers this ingester again after a peer has sealed its log.
    pub registrar: Arc<dyn Registrar>,
    /// Resolves addresses in query results to function names. With `None`, addresses stay unresolved.
    pub symboliser: Option<Symboliser>,
    /// The source of time for flushes, retries and the dedup window.
    pub clock: SharedClock,
    /// Where metrics are registered.
    pub registry: Registry,
}
