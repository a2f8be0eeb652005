//! The running and the recently slow queries of a cluster, as the admin API lists them.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct QueryListParameters {
    /// Lists only the queries that read this tenant.
    pub tenant: Option<String>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct QueryList {
    /// The queries that are queued or running, the oldest first, and then the recently slow ones, the newest first.
    pub queries: Vec<ListedQuery>,
    /// The queriers whose queries are missing from the list, each with the reason.
    pub unanswered: Vec<String>,
}

/// One query of a client. Its line in the server logs has the same values.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ListedQuery {
    /// Identifies the query, to cancel it or to find its log line.
    pub id: String,
    /// `queued`, `running`, or the outcome: `ok`, `abandoned`, `blocked`, `canceled`, or another error code.
    pub state: String,
    /// The cluster member that has received the query.
    pub querier: String,
    /// Several tenants are separated by `|`.
    pub tenant: String,
    /// The name of the token or the person, and the client's address.
    pub caller: String,
    /// The kind of query, such as `SelectMergeStacktraces` or `render`.
    pub method: String,
    /// The profile type and the selector, or the PromQL expression, as the client wrote them. It is cut after 2,000 bytes.
    pub selector: String,
    /// The start of the requested range. `null` if the request has none.
    pub from_ms: Option<i64>,
    pub until_ms: Option<i64>,
    pub started_at_ms: i64,
    pub queued_ms: u64,
    pub running_ms: u64,
    /// The profiles and samples that the finished steps of the query have added up.
    pub rows_read: u64,
    /// The bytes that the finished steps have read from the files of blocks. Rows that were already in memory do not count.
    pub bytes_read: u64,
}

impl ListedQuery {
    pub const QUEUED: &str = "queued";
    pub const RUNNING: &str = "running";

    pub fn has_ended(&self) -> bool {
        ![Self::QUEUED, Self::RUNNING].contains(&self.state.as_str())
    }
}
