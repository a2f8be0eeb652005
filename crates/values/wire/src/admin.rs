//! The admin API's types for tenants, tokens, sessions and usage. Types that contain a secret do not implement `Debug`.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::billing::Quota;

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
#[schemars(rename = "AdminParameters")]
pub struct AdminQueryParameters {
    /// Limits the result to this tenant. For usage, it can also be a pattern, whose tenants are added up.
    pub tenant: Option<String>,
    /// The month of the usage report: `2026-12`, `this` or `last`.
    pub month: String,
    /// How usage is grouped: `day`, `service`, or both separated by a comma. With `tenant` in this list, each tenant of a pattern has its own rows.
    pub by: String,
    /// How long the removal of a tenant can still be undone, counted from now. Default: `7d`. If a removal is already pending, its deadline
    /// stays the same when you omit this parameter or repeat its value.
    pub grace: Option<String>,
    /// Lists only older entries in the history of changes to tenants and tokens: those whose `version` is below this number.
    pub before: Option<u64>,
}

/// The parameters for creating or updating a tenant or token. Unknown parameters are ignored.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(rename = "PutParameters")]
pub struct PutTenantOrTokenParameters {
    /// If true, updating a tenant keeps the current value of each setting that the request body omits. Updating a token keeps its expiry
    /// time.
    pub keep: bool,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(rename = "RevokeParameters")]
pub struct RevokeTokenParameters {
    /// Identifies the token to revoke if several tokens have the same name. Give the complete list of tenants that the token may access,
    /// separated by commas.
    pub tenants: Option<String>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct TenantList {
    pub tenants: Vec<TenantSummary>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(rename = "TenantRow")]
pub struct TenantSummary {
    pub tenant: String,
    /// How many earlier tenants had this name and were removed. 0 for the first tenant with this name.
    pub life: u64,
    pub title: String,
    /// The name of the tenant's plan, or empty.
    pub plan: String,
    pub state: TenantState,
    /// 0 if the tenant has no quota.
    pub monthly_quota_bytes: u64,
    /// The bytes that count towards the quota in this month. It is known only for a tenant that has a quota and has pushed recently.
    pub quota_used_bytes: Option<u64>,
    pub stored_bytes: Option<u64>,
    pub max_stored_bytes: u64,
    pub retention_seconds: u64,
    pub profiles_today: u64,
    pub bytes_today: u64,
    pub refused_today: u64,
    pub queries_today: u64,
    /// The reason why a push was refused in the last few minutes, or empty.
    pub refused_now: String,
    /// The status of the tenant's removal. After the removal has finished, this field still records what was deleted.
    pub removal: Option<TenantRemovalStatus>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Tenant")]
pub struct TenantDetails {
    #[serde(flatten)]
    pub row: TenantSummary,
    pub limits: Vec<TenantLimitWithOrigin>,
    /// The milliseconds that remain until the tenant's removal can no longer be undone, by the server's clock.
    pub grace_left_ms: Option<i64>,
}

/// The value of each limit, keyed by the limit's name in the configuration section `overrides`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "LimitValues")]
pub struct TenantLimitValues(pub BTreeMap<String, String>);

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Limit")]
pub struct TenantLimitWithOrigin {
    pub name: String,
    pub value: String,
    /// Where the value comes from: `api`, `plan`, `file` or `default`.
    pub source: String,
    /// If the source is `file`, the tenant name or the pattern of the line that sets the value. If it is `plan`, the name of the plan.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub line: Option<String>,
}

/// The state of a tenant, ordered from fully working to removed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum TenantState {
    #[default]
    Active,
    Suspended,
    /// The tenant is scheduled for removal, which can still be undone.
    Removing,
    Erasing,
    Removed,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Removal")]
pub struct TenantRemovalStatus {
    pub requested_by: String,
    pub requested_at_ms: i64,
    pub erase_at_ms: i64,
    /// The grace period that was last requested: the time in milliseconds during which the removal can be undone. Requesting the same
    /// period again does not move the deadline.
    pub grace_ms: Option<i64>,
    /// Whether the tenant was suspended before its removal was requested. If so, undoing the removal leaves it suspended.
    #[serde(default)]
    pub was_suspended: bool,
    /// The number of the tenant's objects to delete from the bucket. It is set just before the deletion starts. By then, the tenant's data
    /// has been purged from the write-ahead logs, and its usage is final.
    pub objects: Option<usize>,
    pub bytes: u64,
    pub done_at_ms: Option<i64>,
    /// A note about copies of the tenant's data that the object store still retains after Flamelake has deleted the objects.
    pub kept: Option<String>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct TenantPatch {
    pub title: Option<String>,
    /// The name of the tenant's plan. An empty name takes the plan away.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub plan: Option<String>,
    /// The limits to change, keyed by their names in the configuration section `overrides`. `null` removes a limit.
    pub limits: BTreeMap<String, Value>,
}

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "TokenRequest")]
pub struct CreateTokenRequest {
    /// The tenants that the token may access. `*` means all tenants.
    pub tenants: Vec<String>,
    /// The permissions of the token: `push`, `query`, `delete`, `write-settings` or `admin`.
    pub rights: Vec<String>,
    pub expires_at_ms: Option<i64>,
    /// The SHA-256 hash of the token, if the caller has generated the token itself.
    pub sha256: Option<String>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Token")]
pub struct AccessTokenDetails {
    pub name: String,
    /// Where the token is defined: `api` or `file`.
    pub source: String,
    /// `valid`, `expired` or `revoked`.
    pub state: String,
    pub tenants: Vec<String>,
    pub rights: Vec<String>,
    /// Who created the token. It is absent for tokens in the file, and for those from before release 0.9.0.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub created_by: String,
    #[serde(flatten)]
    pub times: Option<TokenLifecycleTimestamps>,
}

// When a token was created, expires and was revoked. Tokens that are defined in a file have none of these times.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "TokenTimes")]
pub struct TokenLifecycleTimestamps {
    pub created_at_ms: i64,
    pub expires_at_ms: Option<i64>,
    pub revoked_at_ms: Option<i64>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[expect(missing_debug_implementations, reason = "it has a secret")]
pub struct CreatedToken {
    #[serde(flatten)]
    pub details: AccessTokenDetails,
    /// The secret, if this request has generated it. It is never shown again.
    pub token: Option<String>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct ListedToken {
    #[serde(flatten)]
    pub details: AccessTokenDetails,
    /// The `token_id` of the token's audit lines.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub id: String,
    pub last_used_at_ms: Option<i64>,
    pub last_used_from: Option<String>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct TokenList {
    pub tokens: Vec<ListedToken>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[expect(missing_debug_implementations, reason = "both fields together are a secret")]
#[schemars(rename = "SessionRequest")]
pub struct CreateSessionRequest {
    pub code: String,
    pub verifier: String,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[expect(missing_debug_implementations, reason = "it has a secret")]
#[schemars(rename = "Session")]
pub struct CreatedSessionToken {
    pub token: String,
    /// The lifetime of the session's token in seconds.
    pub expires_in: u64,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct UsageReport {
    pub month: String,
    /// When the month was closed, in Unix milliseconds. The rows of a closed month never change.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub closed_at_ms: Option<i64>,
    pub rows: Vec<UsageRow>,
    /// Whether the caller is an operator, who may request an exact count.
    #[serde(default)]
    pub may_recount: bool,
    /// The tenant's plan. It is included only if the request names one tenant.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub plan: Option<String>,
    /// The tenant's quota. It is included only if the request names one tenant and the current month.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub quota: Option<Quota>,
    /// The tenant's limits. They are included only if the request names one tenant.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limits: Option<Vec<TenantLimitWithOrigin>>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct UsageRow {
    pub tenant: String,
    /// How many earlier tenants had this name and were removed. 0 for the first tenant with this name.
    pub life: u64,
    /// Whether the row belongs to a removed tenant whose name is now used by a new tenant.
    pub is_earlier_life: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub day: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service: Option<String>,
    #[serde(flatten)]
    pub work: ServiceUsageCounters,
    /// Whether `profiles` is an estimate. It is an estimate if some pushes have not yet been counted in stored blocks, or if their block is
    /// damaged.
    pub is_estimate: bool,
    /// Whether `bytes` is an estimate. It is whenever `profiles` is, and also for profiles from before storage format 4.
    #[serde(default)]
    pub is_bytes_estimate: bool,
    /// The part of `profiles` that belongs to closed months, but was not on their statements.
    #[serde(default)]
    pub late_profiles: u64,
    /// The size of the `late_profiles`, which is a part of `bytes`.
    #[serde(default)]
    pub late_bytes: u64,
    /// The size of the stored data when it was last measured.
    pub stored_bytes: u64,
    /// The stored bytes of each day, added up over the days. For example, 10 GB that are stored for 3 days count as 30 GB-days.
    pub stored_byte_days: u64,
}

/// The usage counters of one service. Usage that belongs to no single service is listed under an empty service name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(rename = "Work")]
pub struct ServiceUsageCounters {
    /// The number of stored profiles. While it is an estimate, it includes retries.
    pub profiles: u64,
    /// The uncompressed size of these profiles, including their labels.
    pub bytes: u64,
    /// The part of `bytes` whose profiles were stored with their sizes, so that a count in the blocks replaces it. Only servers use it.
    #[serde(skip_serializing_if = "is_zero")]
    #[schemars(skip)]
    pub countable_bytes: u64,
    /// Profiles that were not stored, by reason.
    pub refused: BTreeMap<String, u64>,
    /// The time and the reason of the most recent push that was refused.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_refusal: Option<(i64, String)>,
    /// The number of queries from clients.
    pub queries: u64,
    /// The total duration of the queries.
    pub query_ms: u64,
    /// The number of stored rows that the queries read. A row is a sample or a profile.
    pub query_rows: u64,
}

fn is_zero(count: &u64) -> bool {
    *count == 0
}

impl ServiceUsageCounters {
    /// Adds the counters of `other`. For `last_refusal`, it keeps whichever is newer.
    pub fn add(&mut self, other: &Self) {
        self.profiles += other.profiles;
        self.bytes += other.bytes;
        self.countable_bytes += other.countable_bytes;
        self.queries += other.queries;
        self.query_ms += other.query_ms;
        self.query_rows += other.query_rows;
        self.last_refusal = self.last_refusal.take().max(other.last_refusal.clone());
        for (reason, count) in &other.refused {
            *self.refused.entry(reason.clone()).or_default() += count;
        }
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "SenderList")]
pub struct AccessDenialReport {
    pub senders: Vec<AccessDenialTally>,
}

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "RefusedSender")]
pub struct AccessDenialTally {
    #[serde(flatten)]
    pub sender: AccessDenialKey,
    pub last_at_ms: i64,
    pub requests: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Sender")]
pub struct AccessDenialKey {
    pub token: String,
    pub address: String,
    pub tenant: String,
    pub reason: String,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ChangeList")]
pub struct AdminChangeList {
    /// The changes, newest first.
    pub changes: Vec<AdminAuditEntry>,
    /// If older changes may exist, the value of `before` that lists them. A page of one tenant's changes can be empty and still have it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_before: Option<u64>,
}

/// An entry in the history of changes to tenants and tokens. If the stored entry is damaged, only `version` is set, and `action` describes
/// the damage.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "AdminChange")]
pub struct AdminAuditEntry {
    pub version: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub at_ms: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
    pub action: String,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Repair")]
pub struct AdminRepairResponse {
    /// A description of the damage that was repaired, if there was any.
    pub repaired: Option<String>,
}
