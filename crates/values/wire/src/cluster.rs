//! The API types that report the servers (members) of a cluster and their current activity.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The members of a cluster.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct RingReport {
    pub epoch: u64,
    /// The time of this response, in Unix milliseconds.
    pub now_ms: i64,
    pub members: Vec<ClusterMemberReport>,
}

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "MemberReport")]
pub struct ClusterMemberReport {
    pub id: String,
    pub roles: Vec<String>,
    pub address: String,
    pub zone: String,
    pub state: String,
    pub healthy: bool,
    /// Why the member cannot work well although it is alive, as `CAUSE: DETAILS`. Absent if it can.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sickness: Option<String>,
    /// The roles whose work healthier members have taken over from this sick member.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub relieved_roles: Vec<String>,
    /// Whether an operator has requested the removal of this member. The cluster first recovers the member's data, and then removes the
    /// member.
    pub forget: bool,
    pub read_only_since_ms: Option<i64>,
    pub log_url: Option<String>,
    pub incarnation: String,
    /// When the member first registered, in Unix milliseconds.
    pub registered_at_ms: i64,
    /// When the member last started, in Unix milliseconds.
    #[serde(default)]
    pub started_at_ms: u64,
    /// For how many seconds the member has been down, as seen by the server that answers this request.
    pub unhealthy_seconds: Option<u64>,
    pub tokens: usize,
    /// For each role, the fraction of the hash ring that the member owns, from 0 to 1.
    pub shares: BTreeMap<String, f64>,
    /// The health that the member reports. Only the admin API includes it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub health: Option<ClusterMemberHealth>,
}

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ForgetForm")]
pub struct RemoveClusterMemberRequest {
    pub id: String,
    /// Confirms that data may be lost. You must set it to remove a member that keeps its write-ahead log on a local disk, because no other
    /// server can recover that log.
    #[serde(default)]
    pub accept_loss: bool,
}

/// The health status that a member reports about itself.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Health")]
pub struct ClusterMemberHealth {
    pub version: String,
    pub directory_version: Option<u64>,
    /// A description of the member's problem. Empty if the member is healthy.
    pub problem: String,
    pub runbook: String,
}

/// The current status of a compactor.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct CompactorStatus {
    pub merges: Vec<RunningCompaction>,
    /// When the compactor last finished a round of merges without any failure, in Unix milliseconds. The time is rounded down to whole
    /// seconds. It is 0 before the first such round.
    pub last_merge_round_ms: i64,
    /// When the last round of retention and clean-up ended, in the same format as `last_merge_round_ms`.
    pub last_cleanup_round_ms: i64,
    #[serde(rename = "set_aside")]
    pub excluded: Vec<BlockExcludedFromMerging>,
}

/// A block that is excluded from merging. The server logs give the reason.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ExcludedBlock")]
pub struct BlockExcludedFromMerging {
    pub tenant: String,
    pub block: String,
}

/// A merge in progress.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "MergeStatus")]
pub struct RunningCompaction {
    pub tenant: String,
    /// The compaction level of the block that the merge produces.
    pub level: u32,
    /// The ids of the source blocks.
    pub blocks: Vec<String>,
    /// When the merge started, in Unix milliseconds.
    pub since_ms: i64,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct ShutdownStatus {
    pub prepared: bool,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct DownscaleStatus {
    /// When the ingester began to refuse pushes, in Unix seconds, or 0 if it accepts them.
    pub timestamp: i64,
}
