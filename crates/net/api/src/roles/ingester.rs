//! The APIs of an ingester, and the traits through which other roles find ingesters.
//!
//! Each caller sees only its own part: the distributor appends, the querier queries, and the compactor and operators flush.

use std::collections::BTreeSet;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use flamelake_model::{StatusError, TenantId};
use flamelake_pprof::frame::ProfileFrame;
use flamelake_query_model::query::{PartialAnswer, Query};
use flamelake_runtime::query_memory::QueryMemoryAccount;

use super::member::ClusterMemberClient;

/// Asks an ingester to store profiles of one tenant durably. Each profile is sent in the server's internal encoding, called a profile
/// frame, which is unrelated to stack frames.
#[derive(Clone, Debug)]
pub struct AppendRequest {
    /// The tenant that owns all profiles of this request.
    pub tenant: TenantId,
    /// The profiles to store. The response has one outcome for each, in the same order.
    pub frames: Vec<ProfileToAppend>,
}

/// One normalised profile of one service in an [`AppendRequest`]. If the ingester runs in another process, the field `decoded`
/// is not sent.
#[derive(Clone, Debug)]
pub struct ProfileToAppend {
    /// The output of [`ProfileFrame::encode`].
    pub encoded: Bytes,
    /// Decides which ingester gets this profile if its service is spread over several ingesters. It is 0 if it is unknown. Otherwise all
    /// copies of a push must have the same key, in every release (docs/design/copies.md#origins).
    pub shard_key: u64,
    /// The profile in decoded form, if available, so that an ingester in the same process need not decode `encoded` again.
    pub decoded: Option<Arc<ProfileFrame>>,
    /// Set if the ingester must compare the profile with the previous one of its process.
    pub lineage: Option<ProfileLineage>,
}

/// Says how a profile depends on the previous one of its process. Either its amounts are cumulative, or it is a snapshot whose duration
/// only the previous profile can show.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProfileLineage {
    /// A hash of the labels that the process has sent, including its session id.
    pub sender: u64,
    /// Whether the amounts can count from the start of the process.
    pub may_be_cumulative: bool,
    /// Whether the client has said that they do.
    pub is_declared: bool,
}

impl AppendRequest {
    /// Creates a request from encoded profiles. All get the shard key 0, so they are not spread over several ingesters.
    pub fn new(tenant: TenantId, encoded_profiles: Vec<Bytes>) -> Self {
        let frames = encoded_profiles
            .into_iter()
            .map(|encoded| ProfileToAppend { encoded, shard_key: 0, decoded: None, lineage: None })
            .collect();
        Self { tenant, frames }
    }
}

/// Says how far one write-ahead log has been written into committed blocks, for one tenant. All of the tenant's rows up to and including
/// the sequence number `through` are in blocks.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct WalFlushWatermark {
    /// The ID of the write-ahead log, in the form `<ingester>/<epoch>`.
    pub log: String,
    /// The sequence number of the last log segment whose rows are in blocks. A segment is a group of pushes that were written to the log
    /// together.
    pub through: u64,
}

/// A block as an ingester has written it. No merge or delete has replaced it, so that ingester may still have the same rows in memory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FlushedBlock {
    /// The block's id.
    pub id: String,
    /// A write-ahead log from which its rows came, in the form `<ingester>/<epoch>`.
    pub log: String,
}

/// A query for the profiles that an ingester holds in memory. Profiles that are already stored in blocks must not be counted twice. So the
/// ingester reads only those after the write-ahead log positions in `watermarks`, and those of `offered_blocks`.
#[derive(Clone, Debug)]
pub struct IngesterQuery {
    /// The tenant whose data is read.
    pub tenant: TenantId,
    /// The version of the tenant's catalog from which the log positions in `watermarks` were read. The catalog is the list of the tenant's
    /// blocks.
    pub catalog_version: u64,
    /// For each write-ahead log, the last position whose rows are stored in blocks, according to version `catalog_version` of the catalog.
    /// The list covers at least the logs that the query reads. A log without an entry has no rows in blocks.
    pub watermarks: Vec<WalFlushWatermark>,
    /// Blocks of the query that no member has read yet. The ingester adds the rows of those that it still has in memory, and names them
    /// in its answer (docs/design/queries.md#the-last-hour).
    pub offered_blocks: Vec<FlushedBlock>,
    /// What to compute from the rows.
    pub query: Query,
    /// Whether it is a part of a [background request](super::RequestOrigin::Background).
    pub is_background: bool,
    /// The memory of the attempt that this query is a part of. It stays within the process: for a query from another one, the role that
    /// answers starts an attempt of its own.
    pub memory: QueryMemoryAccount,
}

/// The write path of an ingester.
#[async_trait]
pub trait IngesterAppendApi: Send + Sync {
    /// Stores the request's profiles, and returns once they are durable and visible to queries. Each profile succeeds or fails
    /// individually. After `resource_exhausted` or `failed_precondition`, the profile is certainly not stored, so it may be sent to another
    /// ingester. After any other error, it may have been stored.
    async fn append(&self, request: AppendRequest) -> Result<Vec<Result<(), StatusError>>, StatusError>;
}

/// While the bucket is down, a query may use a cached catalog up to this age. Ingesters remember a tenant's deletes for as long.
pub const UNCONFIRMED_CATALOG_AGE_MAX: std::time::Duration = std::time::Duration::from_secs(24 * 3600);

/// Reads the rows that are not in blocks yet.
#[async_trait]
pub trait IngesterQueryApi: Send + Sync {
    /// Answers a query from the rows in memory. Fails with `failed_precondition` if the request is based on an outdated catalog. For
    /// example, needed rows may have moved from memory into blocks that this catalog does not list yet. The caller then retries with a
    /// newer catalog.
    async fn query(&self, request: IngesterQuery) -> Result<PartialAnswer, StatusError>;
    /// Answers a query on behalf of the unresponsive ingester named `missing`, by reading that ingester's write-ahead log from the bucket.
    ///
    /// Fails with `failed_precondition` if the request is based on an outdated list of blocks. For example, `request.watermarks` says that
    /// the log is stored in blocks up to position 5, but it is by now stored up to position 7.
    async fn query_for(&self, missing: &str, request: IngesterQuery) -> Result<PartialAnswer, StatusError>;
}

/// Moves an ingester's rows into blocks on request.
#[async_trait]
pub trait IngesterAdminApi: Send + Sync {
    /// Writes the in-memory rows of one tenant, or of all tenants, into blocks and commits them.
    ///
    /// Flushing a single tenant also repairs its catalog (its list of blocks). The catalog records which ingesters hold rows of the tenant.
    /// If such a record for this ingester was lost, the flush restores it.
    async fn flush(&self, tenant: Option<TenantId>) -> Result<(), StatusError>;
    /// Flushes all tenants and deletes the parts of the write-ahead log that blocks now cover. Fails if the log still holds data that was
    /// acknowledged before the call.
    async fn purge_log(&self) -> Result<(), StatusError>;
}

/// All three APIs of an ingester together: append, query and admin. It is for code that builds, wraps or serves an ingester.
pub trait IngesterApi: IngesterAppendApi + IngesterQueryApi + IngesterAdminApi {}

impl<T: IngesterAppendApi + IngesterQueryApi + IngesterAdminApi> IngesterApi for T {}

/// The ingesters that accept pushes, according to the ring at this moment.
#[async_trait]
pub trait PushRouter: Send + Sync {
    /// Returns up to `count` ingesters to which a service's profiles can be sent, or an empty list if no ingester accepts pushes.
    /// `tenant_shards` is the number of ingesters over which the tenant is spread. The order of preference is:
    ///
    /// - the ingester that is assigned to the service
    /// - the tenant's other ingesters
    /// - the ingesters next to those on the hash ring
    fn for_service(
        &self,
        tenant: &TenantId,
        service_name: &str,
        tenant_shards: usize,
        count: usize,
    ) -> Vec<ClusterMemberClient<dyn IngesterAppendApi>>;
    /// Returns the number of ingesters over which to spread the profiles of `service`, or of the whole tenant if `service` is `None`.
    /// `needed` is the number that this distributor proposes, based on the pushes that it receives. The result is the same on all
    /// distributors for profiles with the timestamp `time_ns`.
    fn agree_on_shards(&self, _tenant: &TenantId, _service: Option<&str>, needed: usize, _time_ns: i64) -> usize {
        needed
    }
    /// Returns once some ingester accepts pushes, or after a few seconds without one.
    async fn wait_until_writable(&self) {}
}

/// All ingesters that may hold rows that are not in blocks yet, including dead ingesters. The set is taken from version `epoch` of the
/// cluster's member list.
#[derive(Clone, Debug)]
pub struct IngesterMembershipSnapshot {
    /// Increases with every change of membership. It is 0 if the server runs without a ring.
    pub epoch: u64,
    /// The ingesters of the set. A complete query result requires a response from each of them. An ingester can be skipped only if it is
    /// listed in `marking` and the tenant's catalog shows that it holds no rows of the tenant.
    pub members: Vec<ClusterMemberClient<dyn IngesterQueryApi>>,
    /// The names of the ingesters that a query may be able to skip. While such an ingester holds rows of a tenant, it keeps an entry,
    /// called an open mark, in the tenant's catalog. If the catalog has no such entry, the query need not ask that ingester.
    pub marking: BTreeSet<String>,
}

/// The ingesters that a query must read from, according to the ring at this moment.
#[async_trait]
pub trait QueryIngesterLocator: Send + Sync {
    /// Returns the current set of ingesters.
    fn all(&self) -> IngesterMembershipSnapshot;
    /// Waits until this process's copy of the cluster's member list has reached the version `epoch`, which another process has reported.
    /// Fails with `unavailable` if that does not happen in time.
    async fn catch_up(&self, epoch: u64) -> Result<(), StatusError>;
    /// Waits until the cluster's member list has a newer version than `epoch`. Never returns if the server does not run in a cluster.
    async fn changed(&self, _epoch: u64) {
        std::future::pending().await
    }
    /// Returns the ingesters that can answer queries in place of an unresponsive ingester, in order of preference. Empty if no other
    /// ingester can read the write-ahead log of the unresponsive one.
    fn stand_ins(&self, _missing: &str) -> Vec<ClusterMemberClient<dyn IngesterQueryApi>> {
        Vec::new()
    }
    /// Checks whether an ingester is reachable, however busy it is. Returns within about a second.
    async fn is_reachable(&self, _name: &str) -> bool {
        true
    }
    /// Whether other ingesters would recover the rows of the named ingester if it were lost for good. If so, a query that cannot reach it
    /// waits for that recovery.
    fn is_recoverable(&self, _name: &str) -> bool {
        false
    }
}

/// Finds the ingesters that take part in deleting profiles. Each must write its in-memory rows into blocks and then delete the parts of its
/// write-ahead log that those blocks cover.
#[async_trait]
pub trait IngesterDiscoveryForDeletes: Send + Sync {
    /// Refreshes the list of ingesters, so that it includes every ingester that has acknowledged a push so far. This works even while etcd,
    /// which stores the member list, is unavailable. If an ingester does not respond, the error holds its name and the cause.
    async fn confirm(&self) -> Result<(), (String, StatusError)> {
        Ok(())
    }
    /// Every ingester that may hold rows outside of blocks, whether it is alive or not.
    fn all_ingesters(&self) -> Vec<ClusterMemberClient<dyn IngesterAdminApi>>;
}

/// The only ingester of a server that runs without a ring.
#[derive(Debug)]
pub struct StandaloneIngester<Api: ?Sized>(pub ClusterMemberClient<Api>);

#[async_trait]
impl QueryIngesterLocator for StandaloneIngester<dyn IngesterQueryApi> {
    fn all(&self) -> IngesterMembershipSnapshot {
        IngesterMembershipSnapshot { epoch: 0, members: vec![self.0.clone()], marking: BTreeSet::new() }
    }

    async fn catch_up(&self, _epoch: u64) -> Result<(), StatusError> {
        Ok(())
    }
}

impl IngesterDiscoveryForDeletes for StandaloneIngester<dyn IngesterAdminApi> {
    fn all_ingesters(&self) -> Vec<ClusterMemberClient<dyn IngesterAdminApi>> {
        vec![self.0.clone()]
    }
}
