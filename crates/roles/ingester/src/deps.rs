//! What an ingester works with, and what it asks of the cluster.

use std::sync::Arc;

use async_trait::async_trait;
use flamelake_catalog::CatalogStore;
use flamelake_debuginfo::Symboliser;
use flamelake_journal::LogStore;
use flamelake_object_storage::Bucket;
use flamelake_runtime::clock::SharedClock;
use prometheus::Registry;

/// Makes this ingester known to everybody who asks ingesters.
#[async_trait]
pub trait Registrar: Send + Sync + std::fmt::Debug {
    /// Ends once every query that begins from now on asks this ingester. Awaited before a new log takes pushes in the place of one that
    /// a peer sealed: the peer has removed this ingester from the ring.
    async fn register_anew(&self);
}

/// Nobody else asks: there is no ring.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoRing;

#[async_trait]
impl Registrar for NoRing {
    async fn register_anew(&self) {}
}

/// What an ingester works with.
#[derive(Clone, Debug)]
pub struct IngesterDeps {
    /// Where blocks go.
    pub bucket: Bucket,
    /// Where logs go.
    pub logs: Arc<dyn LogStore>,
    /// Which blocks are live, and what of the logs they cover.
    pub catalog: Arc<CatalogStore>,
    /// Tells everybody that this ingester is there.
    pub registrar: Arc<dyn Registrar>,
    /// Names addresses in answers; `None`: they stay as they are.
    pub symboliser: Option<Symboliser>,
    /// Time.
    pub clock: SharedClock,
    /// Where metrics are registered.
    pub registry: Registry,
}
