//! The stored record of a cluster member (`docs/design/ring.md#format-version-1`).

use std::fmt;

use serde::{Deserialize, Serialize};
use ulid::Ulid;

use crate::sharding_rule::IngesterShardingRule;

/// The version of the format in which this release stores member records.
pub const MEMBER_FORMAT_VERSION: u32 = 1;
/// Maximum number of tokens (positions on the hash ring) per member.
pub const RING_TOKENS_PER_MEMBER_MAX: usize = 4096;
const ID_BYTES_MAX: usize = 128;

/// The name of a member: 1 to 128 letters, digits, `-`, `_` or `.`. It is also used as a folder name, so `.` and `..` are invalid.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct MemberId(String);

impl MemberId {
    /// Parses a member id. If `text` is invalid, the error states which ids are allowed.
    pub fn parse(text: &str) -> Result<Self, String> {
        let good = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
        if text.is_empty() || text.len() > ID_BYTES_MAX || matches!(text, "." | "..") || !text.chars().all(good) {
            return Err(format!(
                "member id {text:?} must consist of 1 to {ID_BYTES_MAX} letters, digits, '-', '_' or '.', and must not be only one or two dots"
            ));
        }
        Ok(Self(text.to_owned()))
    }

    /// The name as a string.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl TryFrom<String> for MemberId {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        Self::parse(&text)
    }
}

impl fmt::Display for MemberId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// A job that a process performs in the cluster, such as ingesting or querying.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ClusterRole {
    /// Accepts profiles.
    Distributor,
    /// Makes profiles durable and holds the recent ones.
    Ingester,
    /// Runs queries on blocks.
    StoreGateway,
    /// Serves the query API.
    Querier,
    /// Merges blocks.
    Compactor,
    /// A role from a newer release of Flamelake.
    #[serde(other)]
    Unknown,
}

impl ClusterRole {
    /// All roles that this release of Flamelake knows.
    pub const ALL: [Self; 5] = [Self::Distributor, Self::Ingester, Self::StoreGateway, Self::Querier, Self::Compactor];

    /// The name used in stored records, reports and messages.
    pub fn name(self) -> &'static str {
        match self {
            Self::Distributor => "distributor",
            Self::Ingester => "ingester",
            Self::StoreGateway => "store-gateway",
            Self::Querier => "querier",
            Self::Compactor => "compactor",
            Self::Unknown => "unknown",
        }
    }

    /// Whether the consistent-hash ring assigns work to the processes with this role. That work is services for ingesters, blocks for
    /// store-gateways, and tenants for compactors.
    pub(crate) fn uses_hash_ring(self) -> bool {
        matches!(self, Self::Ingester | Self::StoreGateway | Self::Compactor)
    }
}

/// The lifecycle state of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum MemberLifecycleState {
    /// Registered, but not accepting work yet.
    Joining,
    /// Accepts work.
    Active,
    /// Accepts no new work, but still answers queries.
    Leaving,
    /// A state from a newer release of Flamelake.
    #[serde(other)]
    Unknown,
}

impl MemberLifecycleState {
    /// The name used in stored records, reports and messages.
    pub fn name(self) -> &'static str {
        match self {
            Self::Joining => "JOINING",
            Self::Active => "ACTIVE",
            Self::Leaving => "LEAVING",
            Self::Unknown => "UNKNOWN",
        }
    }
}

/// State that a member publishes to the other members, and updates while it runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PublishedMemberState {
    /// The highest format version of any catalog that the member has read or written.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stored_format: Option<u32>,
    /// The tenants and services that, according to this process, push too much data for one ingester and must be spread over several.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[serde(rename = "spreads")]
    pub sharding_rules: Vec<IngesterShardingRule>,
}

/// The stored record of one process of the cluster. Whether the process is running is stored under a separate key ([`MemberLeaseRecord`]).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterMemberRecord {
    /// The [`MEMBER_FORMAT_VERSION`] in which the record was written.
    pub format: u32,
    /// The member's name.
    pub id: MemberId,
    /// Identifies one run of the process; generated at each start.
    pub incarnation: Ulid,
    /// The roles that the process runs.
    pub roles: Vec<ClusterRole>,
    /// The host and port of the member's internal gRPC server.
    pub address: String,
    /// The failure domain: members of one zone can fail together. Empty if there is no zone.
    #[serde(default)]
    pub zone: String,
    /// The lifecycle state.
    pub state: MemberLifecycleState,
    /// The location of the member's write-ahead log. `None` if there is nothing to recover when the member is lost.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log_url: Option<String>,
    /// Whether queries can skip this ingester for tenants of which it holds no rows. If true, the ingester keeps an entry, called an open
    /// mark, in a tenant's catalog while it holds rows of that tenant. If false, every query must be sent to it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub opens_marks: bool,
    /// The highest format version of catalogs and blocks that this member accepts, given both its Flamelake release and its settings.
    /// `None` for releases that support only format 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub storage_format: Option<u32>,
    /// The highest format version of catalogs and blocks that the member's release can read, regardless of its settings. Read it through
    /// [`ClusterMemberRecord::newest_readable_format_version`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reads_format: Option<u32>,
    /// The name of the member's bucket or folder, such as `s3://profiles`. `None` for releases before 0.5.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub storage: Option<String>,
    /// The id that is stored in that bucket or folder. `None` for members of release 0.8.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<Ulid>,
    /// The values that the member has published to the other members since it started, such as the newest catalog format that it has seen.
    #[serde(flatten)]
    pub announcement: PublishedMemberState,
    /// The time of the first registration, in Unix milliseconds.
    pub registered_at_ms: i64,
    /// When the member was switched to read-only mode, in Unix milliseconds. `None` if it accepts writes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub read_only_since_ms: Option<i64>,
    /// The member's positions on the consistent-hash ring, in ascending order.
    pub tokens: Vec<u32>,
}

impl ClusterMemberRecord {
    /// Whether the member runs this role.
    pub fn has_role(&self, role: ClusterRole) -> bool {
        self.roles.contains(&role)
    }

    /// The highest format version of catalogs and blocks that the member's Flamelake release can read. Older releases do not report this
    /// version. For them, the result is 2 if they set `storage_format`, and otherwise 1.
    pub fn newest_readable_format_version(&self) -> u32 {
        self.reads_format.unwrap_or(if self.storage_format.is_some() { 2 } else { 1 })
    }

    /// Whether another ingester can recover this member's write-ahead log. It cannot if the log is on the member's own disk.
    pub fn has_wal_in_object_store(&self) -> bool {
        self.log_url.as_deref().is_some_and(|url| !url.starts_with("file:"))
    }

    /// Encodes the record in the stored format.
    pub fn to_json(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("a struct of strings and numbers always serialises to JSON")
    }

    /// Decodes the record stored under `id`. The error says why it is unusable.
    pub fn from_json(id: &MemberId, bytes: &[u8]) -> Result<Self, String> {
        let mut member: Self = serde_json::from_slice(bytes).map_err(|error| error.to_string())?;
        if member.format > MEMBER_FORMAT_VERSION {
            return Err(format!(
                "cluster member {id} registered in etcd with format {}, but this release reads only formats up to {MEMBER_FORMAT_VERSION}. Upgrade Flamelake on this server",
                member.format
            ));
        }
        if member.id != *id {
            return Err(format!(
                "the etcd entry of cluster member {id} contains a different id, {}. Check whether the entry was copied or edited",
                member.id
            ));
        }
        if member.tokens.len() > RING_TOKENS_PER_MEMBER_MAX {
            return Err(format!(
                "the etcd entry of cluster member {id} has {} tokens (positions on the hash ring), but at most {RING_TOKENS_PER_MEMBER_MAX} are allowed. Check whether the entry was edited",
                member.tokens.len()
            ));
        }
        member.tokens.sort_unstable();
        member.tokens.dedup();
        Ok(member)
    }
}

/// The record that shows that a member's process is running. It is attached to an etcd lease, and disappears when the lease expires.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberLeaseRecord {
    /// Identifies the run of the member's process that wrote this record. Each start generates a new value.
    pub incarnation: Ulid,
    /// When this run of the member's process started, in Unix milliseconds.
    pub started_at_ms: i64,
}

#[cfg(test)]
mod tests {
    use super::*;

    const STORED: &str = r#"{"format":1,"id":"a-0","incarnation":"01ARZ3NDEKTSV4RRFFQ69G5FAV","roles":["ingester","store-gateway"],"address":"a-0:9095","zone":"z","state":"ACTIVE","log_url":"bucket","registered_at_ms":7,"tokens":[1,2]}"#;

    fn id(text: &str) -> MemberId {
        MemberId::parse(text).unwrap()
    }

    #[test]
    fn the_stored_form_stays() {
        let member = ClusterMemberRecord::from_json(&id("a-0"), STORED.as_bytes()).unwrap();
        assert_eq!(String::from_utf8(member.to_json()).unwrap(), STORED);
    }

    #[test]
    fn newer_words_are_read_and_newer_formats_are_not() {
        let newer =
            STORED.replace("store-gateway", "symbolizer").replace("ACTIVE", "DREAMING").replace(":7", ":7,\"x\":1");
        let member = ClusterMemberRecord::from_json(&id("a-0"), newer.as_bytes()).unwrap();
        assert_eq!((member.roles[1], member.state), (ClusterRole::Unknown, MemberLifecycleState::Unknown));
        let error = |text: &str| ClusterMemberRecord::from_json(&id("a-0"), text.as_bytes()).unwrap_err();
        assert_eq!(
            error(&STORED.replace(":1,\"id", ":2,\"id")),
            "cluster member a-0 registered in etcd with format 2, but this release reads only formats up to 1. Upgrade Flamelake on this server"
        );
        assert_eq!(
            error(&STORED.replace("a-0\",\"inc", "b\",\"inc")),
            "the etcd entry of cluster member a-0 contains a different id, b. Check whether the entry was copied or edited"
        );
        assert!(!error("{}").is_empty());
    }

    #[test]
    fn ids_are_names_of_folders() {
        for bad in ["", ".", "..", "a/b", "a b", "ä", &"x".repeat(129)] {
            assert!(MemberId::parse(bad).is_err(), "{bad}");
        }
        assert_eq!(id("Ingester-0_a.b").as_str(), "Ingester-0_a.b");
    }
}
