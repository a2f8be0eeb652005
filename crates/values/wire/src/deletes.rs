//! Deletes and their receipts. A receipt is also stored in this form.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use ulid::Ulid;

/// The body of a delete request. Unknown fields are rejected, because a misspelt field must not widen a delete.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DeleteBody {
    /// A label selector for the profiles to delete. `{}` selects everything.
    pub selector: String,
    pub profile_type: Option<String>,
    /// The start of the range in Unix milliseconds. Both `start` and `end` are inclusive.
    pub start: Option<i64>,
    pub end: Option<i64>,
}

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct DeleteList {
    /// The newest 1,000 deletes.
    pub deletes: Vec<DeleteStatus>,
}

/// The status of a delete.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct DeleteStatus {
    #[schemars(with = "String")]
    pub id: Ulid,
    pub state: DeleteState,
    pub selector: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub profile_type: Option<String>,
    /// The inclusive start in Unix milliseconds, if the range has one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub start: Option<i64>,
    /// The inclusive end in Unix milliseconds, if the range has one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub end: Option<i64>,
    /// When the delete was accepted, in Unix milliseconds.
    pub requested_at_ms: i64,
    /// When the delete's cut-off point (its fence) was set. Rows pushed after that are not affected.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fenced_at_ms: Option<i64>,
    /// The time from which queries no longer return matching rows.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rewritten_at_ms: Option<i64>,
    /// An estimate of when the delete will be done. It is absent once the receipt is written.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expected_done_at_ms: Option<i64>,
    /// Data that may match the delete, but could not be removed. It is known once the state is `purging`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remaining: Option<Remaining>,
    /// When an operator restored the rows from a backup. After that, the receipt is no longer valid.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub undone_at_ms: Option<i64>,
    /// The receipt, once the delete is done.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub receipt: Option<Receipt>,
}

/// The progress of a delete.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum DeleteState {
    /// Waiting for the ingesters to flush.
    Accepted,
    /// Blocks are being rewritten.
    Rewriting,
    /// Queries no longer return matching rows, but some old files or logs still exist.
    Purging,
    /// No stored copy of the rows is left, apart from what the receipt names.
    Done,
}

/// The proof of what a delete has removed, and of what it could not.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Receipt {
    #[serde(default)]
    pub format: u32,
    #[schemars(with = "String")]
    pub id: Ulid,
    /// When the delete was accepted, in Unix milliseconds.
    pub requested_at_ms: i64,
    /// The time from which queries no longer returned matching rows, in Unix milliseconds.
    pub rewritten_at_ms: i64,
    /// When no stored copy of the rows was left, in Unix milliseconds.
    pub done_at_ms: i64,
    /// The number of blocks that contained matching rows.
    pub blocks: u64,
    pub profiles: u64,
    pub samples: u64,
    /// The number of bytes by which the rewritten blocks shrank.
    pub bytes: u64,
    /// A description of everything that is still stored: the data in `remaining`, and copies that the object store
    /// retains.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kept: Option<String>,
    /// Data that may match the delete, but could not be removed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remaining: Option<Remaining>,
}

/// Data that may match a delete, but is still stored and returned by queries.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Remaining {
    /// Sentences that say what was kept and why.
    pub reason: String,
    /// The hourly sums that were kept, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub whole_hours: Option<WholeHours>,
}

/// The selector and the range for a second delete that removes the remaining hourly sums. It also removes the profiles
/// in those sums that the first delete did not match.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct WholeHours {
    /// A label selector that matches only hourly sums.
    pub selector: String,
    /// The inclusive start in Unix milliseconds.
    pub start: i64,
    /// The inclusive end in Unix milliseconds.
    pub end: i64,
}
