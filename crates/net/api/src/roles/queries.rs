//! Interfaces for queries that the server starts itself. They serve recording rules, the automatic search for problems such as regressions
//! ("findings"), and asynchronous requests whose result the client fetches later.
//!
//! The querier treats them like all other queries. They wait in the same queue, and the limits of their tenants apply.

use async_trait::async_trait;
use flamelake_model::process::SampleLabelNamesByService;
use flamelake_model::selector::Selector;
use flamelake_model::{PossiblyIncompleteAnswer, ProfileType, StatusError, TenantId};
use flamelake_query_model::coverage::Coverage;
use flamelake_query_model::query::{PartialResult, Query, Selection};
use flamelake_tenant_rules::recording_rule::RecordingRuleAggregation;

use crate::querier::v1::{SelectMergeStacktracesRequest, SelectMergeStacktracesResponse};

/// Answers the RPC method `SelectMergeStacktraces`.
#[async_trait]
pub trait StacktraceMerger: Send + Sync {
    /// Merges the matching profiles of all `tenants` and returns them in the format that the request names. `caller` is for the query's
    /// log line.
    async fn merge_stacktraces(
        &self,
        tenants: &[TenantId],
        caller: &str,
        request: SelectMergeStacktracesRequest,
    ) -> Result<PossiblyIncompleteAnswer<SelectMergeStacktracesResponse>, StatusError>;
}

/// A query for the sum or the average of all profile values in one time window.
#[derive(Clone, Debug)]
pub struct ProfileTotalsQuery {
    /// The tenant whose profiles are read.
    pub tenant: TenantId,
    /// The type of the profiles whose values are added up.
    pub profile_type: ProfileType,
    /// Restricts the series by their labels.
    pub selector: Selector,
    /// Counts only the samples in which this function is on the stack. `None`: counts all samples.
    pub function: Option<String>,
    /// Names of the labels to group by.
    pub group_by: Vec<String>,
    /// Whether the values are added up or averaged.
    pub value: RecordingRuleAggregation,
    /// Start in Unix milliseconds, exclusive.
    pub start_ms: i64,
    /// End in Unix milliseconds, inclusive.
    pub end_ms: i64,
}

/// The sum of the profile values in one group of series, or their average rounded to a whole number. A group consists of the series with
/// equal values of the query's `group_by` labels.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SeriesGroupAggregate {
    /// Values of the `group_by` labels, in the same order; `None` if the series lack the label.
    pub group: Vec<Option<String>>,
    /// The sum or average, in the unit of the profile type.
    pub total: i64,
}

/// A query that checks whether a tenant has no profiles at all in a time range.
#[derive(Clone, Debug)]
pub struct ProfileAbsenceQuery {
    /// The tenant to check.
    pub tenant: TenantId,
    /// Start in Unix milliseconds, exclusive.
    pub start_ms: i64,
    /// End in Unix milliseconds, inclusive.
    pub end_ms: i64,
    /// If true, the tenant's current list of blocks is read from the bucket. If false, a cached list is used, which saves a request but may
    /// miss new blocks.
    pub is_confirmed: bool,
}

/// Answers [`ProfileTotalsQuery`].
#[async_trait]
pub trait ProfileTotalsReader: Send + Sync {
    /// Returns one entry for each group that has profiles in the window.
    async fn window_totals(
        &self,
        query: ProfileTotalsQuery,
    ) -> Result<PossiblyIncompleteAnswer<Vec<SeriesGroupAggregate>>, StatusError>;

    /// Whether the range is known to have no profiles. It is always safe to return false, which is also the answer after any failure.
    async fn is_silent(&self, _query: ProfileAbsenceQuery) -> bool {
        false
    }
}

/// The scheduling priority of a query, which depends on whether a client is waiting for its result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QueryPriority {
    /// A client is waiting for the result.
    Interactive,
    /// No client is waiting, so interactive queries run first.
    Background,
}

/// Runs queries for the server components that analyse profiles themselves, such as the search for regressions. The results are exact. The
/// caller must keep time ranges within the retention period.
#[async_trait]
pub trait ProfileQueryRunner: ProfileTotalsReader {
    /// Returns the merged result of a query. It fails if any data could not be read.
    async fn read(&self, tenant: &TenantId, query: Query, urgency: QueryPriority)
    -> Result<PartialResult, StatusError>;

    /// Returns when each profiled process pushed profiles, in time buckets of `cell_ms` milliseconds. Also returns the names of the labels
    /// that are set on single samples. Such labels vary within one push, so they do not identify a process.
    async fn read_pushes(
        &self,
        tenant: &TenantId,
        selection: Selection,
        cell_ms: i64,
        urgency: QueryPriority,
    ) -> Result<(Coverage, SampleLabelNamesByService), StatusError>;
}
