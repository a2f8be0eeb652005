//! What the public query API needs from the querier: a turn in its queue, and the exact result of a query over all stored and recent rows.

use std::pin::Pin;
use std::sync::Arc;

use async_trait::async_trait;
use flamelake_model::hourly::HourlySumsBlock;
use flamelake_model::query::{PartialQuery, PartialResultWithStats};
use flamelake_model::{StatusError, TenantId};

use super::ProfileAbsenceQuery;

/// The work of one request, which may run any number of queries.
pub type RequestWork<'a> = Pin<Box<dyn Future<Output = Result<(), StatusError>> + Send + 'a>>;

/// The call paths that a comparison has matched. The querier caches them for the next one, but cannot read them.
#[derive(Debug)]
pub struct ComparedPaths {
    /// Describes what was compared, without the times.
    pub subject: String,
    /// The paths, in the type of the code that compares.
    pub paths: Box<dyn std::any::Any + Send>,
    /// Their memory.
    pub bytes: usize,
}

/// Runs validated queries. It knows where the rows are, but not what a result means.
#[async_trait]
pub trait QueryExecutor: Send + Sync {
    /// Waits for a turn in the queue and then runs `work`, both within `querier.timeout`. The time is recorded under `method`. At most
    /// `concurrency_max` requests of these tenants run at once; 0 = no limit. Dropping the future cancels the work.
    async fn run_in_turn(
        &self,
        tenants: &[TenantId],
        method: &'static str,
        concurrency_max: usize,
        work: RequestWork<'_>,
    ) -> Result<(), StatusError>;

    /// Returns the merged result over all rows of the tenants. Its statistics list the data that could not be read. The query is refused if
    /// it covers more than `samples_max` samples in a tenant's blocks; 0 = no limit.
    async fn execute(
        &self,
        tenants: &[TenantId],
        query: &PartialQuery,
        samples_max: u64,
    ) -> Result<PartialResultWithStats, StatusError>;

    /// Returns the tenants' blocks of hourly sums. The list is current for a range that begins at `start_ms`.
    async fn load_hourly_sums(
        &self,
        tenants: &[TenantId],
        start_ms: i64,
    ) -> Result<Vec<Arc<dyn HourlySumsBlock>>, StatusError>;

    /// Like [`Self::load_hourly_sums`], but without a request to the bucket. The list is as current as the tenants' last query.
    fn cached_hourly_sums(&self, tenants: &[TenantId]) -> Vec<Arc<dyn HourlySumsBlock>>;

    /// Removes the paths for `subject` from the cache, and returns them.
    fn take_compared_paths(&self, tenants: &[TenantId], subject: &str) -> Option<ComparedPaths>;

    /// Caches the paths of a comparison, if there is room.
    fn keep_compared_paths(&self, tenants: &[TenantId], paths: ComparedPaths);

    /// Whether the range is known to have no profiles. This check does not wait in the queue. After any failure, the answer is false.
    async fn is_silent(&self, query: &ProfileAbsenceQuery) -> bool;

    /// Whether no request is running.
    fn is_idle(&self) -> bool;
}
