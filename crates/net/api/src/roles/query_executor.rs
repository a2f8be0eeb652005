//! What the public query API needs from the querier: admission through its queue, and the exact result of a query over all stored and recent rows.

use std::pin::Pin;
use std::sync::Arc;

use async_trait::async_trait;
use flamelake_model::hourly::HourlySumsBlock;
use flamelake_model::{StatusError, TenantId, TimestampMs};
use flamelake_query_model::query::{PartialAnswer, Query};
use flamelake_runtime::query_memory::QueryMemoryAccount;
use serde::{Deserialize, Serialize};

use super::{ProfileAbsenceQuery, QueryDescription};

/// The work of one request, which may run any number of queries.
pub type RequestWork<'a> = Pin<Box<dyn Future<Output = Result<(), StatusError>> + Send + 'a>>;

/// Who has made a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestOrigin {
    /// A client. The request counts towards the usage of its tenants.
    Client,
    /// The server itself, for recording rules or for a check that a client waits for.
    Server,
    /// The periodic checks for findings (docs/design/queries.md#background-requests). Their results are not cached, and what they know of
    /// the bucket may be minutes old.
    Background,
}

/// A broadcast request of the topic `Queries`. Each querier responds with a list of `flamelake_wire::queries::ListedQuery`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum QueryListRequest {
    /// Lists the running and the recently slow queries of clients, for one tenant or for all.
    List(Option<String>),
    /// Cancels the query with this id. The response has that query, if this querier knows it.
    Cancel(String),
}

/// What one query may use.
#[derive(Clone, Debug, Default)]
pub struct ExecutionLimits {
    /// The tenants that it reads. They are among those of its request.
    pub tenants: Arc<[TenantReadLimits]>,
    /// The account of its memory.
    pub memory: QueryMemoryAccount,
}

/// What a query may read of one tenant.
#[derive(Clone, Debug)]
pub struct TenantReadLimits {
    /// The tenant.
    pub tenant: TenantId,
    /// The samples that the query may cover in the tenant's blocks; 0 = no limit.
    pub samples_max: u64,
    /// The time of the oldest profile that it may read. `None` if the query's own range is within the tenant's limits.
    pub oldest: Option<TimestampMs>,
}

/// Runs validated queries. It knows where the rows are, but not what a result means.
#[async_trait]
pub trait QueryExecutor: Send + Sync {
    /// Begins a request. Its deadline counts from now.
    fn begin_request(&self, tenants: &[TenantId], origin: RequestOrigin) -> Arc<dyn QuerierRequest>;

    /// Whether the range is known to have no profiles. This check does not wait in the queue. After any failure, the answer is false.
    async fn is_silent(&self, query: &ProfileAbsenceQuery) -> bool;

    /// Whether no request is running.
    fn is_idle(&self) -> bool;
}

/// One request in the querier. Its queries share the tenants, the deadline, the version of each catalog and the meter.
#[async_trait]
pub trait QuerierRequest: std::fmt::Debug + Send + Sync {
    /// Waits for a permit in the queue and then runs `work`, both before the deadline. At most `concurrency_max` requests of these
    /// tenants run at once; 0 = no limit. Dropping the future cancels the work. A client's request is logged with its `description` and
    /// its `caller`, and an operator can block or cancel it.
    async fn run_when_admitted(
        &self,
        description: QueryDescription,
        caller: &str,
        concurrency_max: usize,
        work: RequestWork<'_>,
    ) -> Result<(), StatusError>;

    /// Returns the same request for some of its tenants. It shares the permit, the deadline, the catalogs and the meter. With
    /// `shows_tenant`, its lists of labels have `__tenant_id__`.
    fn narrow(&self, tenants: Arc<[TenantId]>, shows_tenant: bool) -> Arc<dyn QuerierRequest>;

    /// Returns the merged result over the rows of the allowed tenants. Its statistics list the data that could not be read.
    async fn execute(&self, query: &Query, execution_limits: &ExecutionLimits) -> Result<PartialAnswer, StatusError>;

    /// Returns the tenants' blocks of hourly sums. The list is current for a range that begins at `start_ms`.
    async fn load_hourly_sums(&self, start_ms: i64) -> Result<Vec<Arc<dyn HourlySumsBlock>>, StatusError>;

    /// Like [`Self::load_hourly_sums`], but without a request to the bucket. The list is as current as the tenants' last query.
    fn cached_hourly_sums(&self) -> Vec<Arc<dyn HourlySumsBlock>>;
}
