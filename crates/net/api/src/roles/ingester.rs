//! The APIs of an ingester, and the traits through which other roles find ingesters.
//!
//! Each caller sees only its own part: the distributor appends, the querier queries, and the compactor and operators flush.

use std::collections::BTreeSet;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use flamelake_model::query::{PartialAnswer, PartialQuery};
use flamelake_model::{StatusError, TenantId};
use flamelake_pprof::frame::Frame;

use super::member::Member;

/// Profile frames of one tenant that are to be made durable.
#[derive(Clone, Debug)]
pub struct AppendRequest {
    /// The tenant that owns all of the frames.
    pub tenant: TenantId,
    /// The response has one outcome per frame, in this order.
    pub frames: Vec<AppendFrame>,
}

/// One profile frame of an [`AppendRequest`]. Only `encoded` is sent to another process.
#[derive(Clone, Debug)]
pub struct AppendFrame {
    /// The output of [`Frame::encode`].
    pub encoded: Bytes,
    /// Chooses the shard if the frame's service is spread over several ingesters.
    pub shard_key: u64,
    /// The decoded frame, if available, so that an ingester in the same process need not decode it again.
    pub decoded: Option<Arc<Frame>>,
}

impl AppendRequest {
    /// A request of encoded frames that all go to the first shard of their service.
    pub fn new(tenant: TenantId, frames: Vec<Bytes>) -> Self {
        let frames = frames.into_iter().map(|encoded| AppendFrame { encoded, shard_key: 0, decoded: None }).collect();
        Self { tenant, frames }
    }
}

/// How far a tenant's committed blocks cover one log: all rows with `seq <= through` are in blocks.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Watermark {
    /// The id of the log, as `<ingester>/<epoch>`.
    pub log: String,
    /// The sequence number of the last covered segment.
    pub through: u64,
}

/// A query to an ingester, which answers it from exactly the rows above the watermarks.
#[derive(Clone, Debug)]
pub struct IngesterQuery {
    /// The tenant whose data is read.
    pub tenant: TenantId,
    /// The catalog version from which the watermarks were taken.
    pub catalog_version: u64,
    /// The watermarks of that version, at least those of the logs that are read.
    /// A log without a watermark has no rows in blocks.
    pub watermarks: Vec<Watermark>,
    /// What to compute from the rows.
    pub query: PartialQuery,
}

/// The write path of an ingester.
#[async_trait]
pub trait IngesterAppendApi: Send + Sync {
    /// Returns once every frame is durable and visible to queries, with one outcome per frame: frames succeed or fail individually.
    /// After `resource_exhausted` or `failed_precondition` the frame is certainly not stored, so another ingester may take it. After
    /// any other error it may be stored.
    async fn append(&self, request: AppendRequest) -> Result<Vec<Result<(), StatusError>>, StatusError>;
}

/// Reads the rows that are not in blocks yet.
#[async_trait]
pub trait IngesterQueryApi: Send + Sync {
    /// Fails with `failed_precondition` if the catalog version is too old, for example because rows above its watermarks have left the
    /// head. The caller then plans again with a newer version.
    async fn query(&self, request: IngesterQuery) -> Result<PartialAnswer, StatusError>;
    /// Answers in place of the ingester `missing`, from its log in the bucket. Fails with `failed_precondition` as `query` does, and
    /// also if the watermarks of that log have moved.
    async fn query_for(&self, missing: &str, request: IngesterQuery) -> Result<PartialAnswer, StatusError>;
}

/// Moves an ingester's rows into blocks on request.
#[async_trait]
pub trait IngesterAdminApi: Send + Sync {
    /// Writes the in-memory rows (the head) of one tenant, or of all tenants, into blocks and commits them. For a single tenant, it also
    /// restores the ingester's open marks in the tenant's catalog if they were lost.
    async fn flush(&self, tenant: Option<TenantId>) -> Result<(), StatusError>;
    /// Flushes all tenants and deletes the parts of the write-ahead log that blocks now cover. Fails if the log still holds data that was
    /// acknowledged before the call.
    async fn purge_log(&self) -> Result<(), StatusError>;
}

/// A whole ingester, for the code that builds, wraps or serves one.
pub trait IngesterApi: IngesterAppendApi + IngesterQueryApi + IngesterAdminApi {}

impl<T: IngesterAppendApi + IngesterQueryApi + IngesterAdminApi> IngesterApi for T {}

/// The ingesters that accept pushes, according to the ring at this moment.
#[async_trait]
pub trait AppendTargets: Send + Sync {
    /// Returns up to `count` ingesters for a service whose tenant is spread over `tenant_shards` ingesters. The service's owner comes
    /// first, then the tenant's other ingesters, then their neighbours on the ring. Empty if no ingester accepts pushes.
    fn for_service(
        &self,
        tenant: &TenantId,
        service_name: &str,
        tenant_shards: usize,
        count: usize,
    ) -> Vec<Member<dyn IngesterAppendApi>>;
    /// Returns the number of ingesters over which all distributors spread a service, or the whole tenant if `service` is `None`, for a
    /// profile with the timestamp `time_ns`. `needed` is the number that this distributor's own traffic requires.
    fn agree_on_shards(&self, _tenant: &TenantId, _service: Option<&str>, needed: usize, _time_ns: i64) -> usize {
        needed
    }
    /// Returns once some ingester accepts pushes, or after a few seconds without one.
    async fn wait_until_writable(&self) {}
}

/// All ingesters that may hold rows that are not in blocks yet, at one epoch of the ring. This includes dead ingesters.
#[derive(Clone, Debug)]
pub struct IngesterSet {
    /// Increases with every change of membership. It is 0 if the server runs without a ring.
    pub epoch: u64,
    /// The ingesters. A complete query result requires a response from each of them, except possibly those in `marking`.
    pub members: Vec<Member<dyn IngesterQueryApi>>,
    /// The names of the ingesters that record in a tenant's catalog (with an open mark) whenever they hold its rows. A query can skip such
    /// an ingester if the catalog has no open mark for it.
    pub marking: BTreeSet<String>,
}

/// The ingesters that a query must read from, according to the ring at this moment.
#[async_trait]
pub trait QueryTargets: Send + Sync {
    /// Returns the current set of ingesters.
    fn all(&self) -> IngesterSet;
    /// Waits until this process's view of the ring has reached `epoch`, which another process has reported. Fails with `unavailable` if
    /// that does not happen in time.
    async fn catch_up(&self, epoch: u64) -> Result<(), StatusError>;
    /// Waits until the ring is newer than `epoch`. Never returns if the server runs without a ring.
    async fn changed(&self, _epoch: u64) {
        std::future::pending().await
    }
    /// Returns the ingesters that can answer in place of an unresponsive one, in order of preference. Empty if they cannot read its log.
    fn stand_ins(&self, _missing: &str) -> Vec<Member<dyn IngesterQueryApi>> {
        Vec::new()
    }
    /// Checks whether an ingester is reachable, however busy it is. Returns within about a second.
    async fn is_reachable(&self, _name: &str) -> bool {
        true
    }
    /// Returns true if other ingesters would recover this ingester's rows after its loss. A query then waits for the recovery.
    fn is_recoverable(&self, _name: &str) -> bool {
        false
    }
}

/// The ingesters that a delete must flush and purge.
#[async_trait]
pub trait AdminTargets: Send + Sync {
    /// Refreshes the list of ingesters, even without etcd, so that it includes every ingester that has acknowledged a push so far. The
    /// error names an ingester that did not respond.
    async fn confirm(&self) -> Result<(), (String, StatusError)> {
        Ok(())
    }
    /// Every ingester that may hold rows outside of blocks, whether it is alive or not.
    fn all_ingesters(&self) -> Vec<Member<dyn IngesterAdminApi>>;
}

/// The only ingester of a server that runs without a ring.
#[derive(Debug)]
pub struct SingleIngester<T: ?Sized>(pub Member<T>);

#[async_trait]
impl QueryTargets for SingleIngester<dyn IngesterQueryApi> {
    fn all(&self) -> IngesterSet {
        IngesterSet { epoch: 0, members: vec![self.0.clone()], marking: BTreeSet::new() }
    }

    async fn catch_up(&self, _epoch: u64) -> Result<(), StatusError> {
        Ok(())
    }
}

impl AdminTargets for SingleIngester<dyn IngesterAdminApi> {
    fn all_ingesters(&self) -> Vec<Member<dyn IngesterAdminApi>> {
        vec![self.0.clone()]
    }
}
