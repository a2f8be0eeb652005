//! The API types for requests to delete profiles, and for their receipts, which record what was removed. A receipt is also stored in this
//! form.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use ulid::Ulid;

/// The body of a delete request. Unknown fields are rejected, because ignoring a misspelt field could delete more than intended.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "DeleteBody")]
pub struct DeleteProfilesRequestBody {
    /// A label selector for the profiles to delete. `{}` selects everything.
    pub selector: String,
    pub profile_type: Option<String>,
    /// The start of the range in Unix milliseconds. Both `start` and `end` are inclusive.
    pub start: Option<i64>,
    pub end: Option<i64>,
}

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "DeleteList")]
pub struct DeleteRequestList {
    /// The newest 1,000 delete requests.
    pub deletes: Vec<DeleteRequestStatus>,
}

/// The status of a request to delete profiles.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "DeleteStatus")]
pub struct DeleteRequestStatus {
    #[schemars(with = "String")]
    pub id: Ulid,
    pub state: DeleteRequestState,
    pub selector: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub profile_type: Option<String>,
    /// The inclusive start in Unix milliseconds, if the range has one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub start: Option<i64>,
    /// The inclusive end in Unix milliseconds, if the range has one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub end: Option<i64>,
    /// When the delete request was accepted, in Unix milliseconds.
    pub requested_at_ms: i64,
    /// The token or the person that sent the request. It is absent on a server without tokens, and for requests from before release 0.9.0.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub requested_by: String,
    /// The cut-off time of the delete request, in Unix milliseconds. Profiles that are pushed after the cut-off are not deleted, even if
    /// they match.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fenced_at_ms: Option<i64>,
    /// The time from which queries no longer return the deleted profiles, in Unix milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rewritten_at_ms: Option<i64>,
    /// An estimate of when the delete request will be done, in Unix milliseconds. It is absent once the request is done and has a receipt.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expected_done_at_ms: Option<i64>,
    /// Data that may match the delete request, but could not be removed. This field is not set before the request reaches the state
    /// `purging`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remaining: Option<UndeletedDataNotice>,
    /// When an operator restored the deleted profiles from a backup. After that, the receipt no longer proves that they are deleted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub undone_at_ms: Option<i64>,
    /// The record of what was removed. It is present once the delete request is done.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub receipt: Option<DeletionReceipt>,
}

/// The progress of a request to delete profiles.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "DeleteState")]
pub enum DeleteRequestState {
    /// The request is accepted, and waits for the ingesters to write the profiles in their memory to blocks.
    Accepted,
    /// The blocks that contain matching profiles are being rewritten without them.
    Rewriting,
    /// Queries no longer return the deleted profiles, but old files or write-ahead logs that contain them still exist.
    Purging,
    /// No stored copy of the deleted profiles is left, apart from the exceptions that the receipt lists.
    Done,
}

/// The record of what a finished delete request has removed, and of what it could not remove.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Receipt")]
pub struct DeletionReceipt {
    #[serde(default)]
    pub format: u32,
    #[schemars(with = "String")]
    pub id: Ulid,
    /// When the delete request was accepted, in Unix milliseconds.
    pub requested_at_ms: i64,
    /// The time from which queries no longer returned the deleted profiles, in Unix milliseconds.
    pub rewritten_at_ms: i64,
    /// When the last stored copy of the deleted profiles was removed, in Unix milliseconds.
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
    /// Data that may match the delete request, but could not be removed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remaining: Option<UndeletedDataNotice>,
}

/// Data that may match a delete request, but is still stored and returned by queries.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Remaining")]
pub struct UndeletedDataNotice {
    /// Sentences that say what was kept and why.
    pub reason: String,
    /// A second delete request that would remove the hourly sums which this request kept. An hourly sum combines an hour of profiles from
    /// many processes. The field is absent if no hourly sums were kept.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub whole_hours: Option<HourlySumsDeleteRequest>,
}

/// The selector and the time range for a second delete request, which removes the hourly sums that the first request kept. An hourly sum
/// combines an hour of profiles from many processes. Removing it therefore also removes data that the first request did not match.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "WholeHours")]
pub struct HourlySumsDeleteRequest {
    /// A label selector that matches only hourly sums, and no individual profiles. An hourly sum combines an hour of profiles from many
    /// processes.
    pub selector: String,
    /// The inclusive start in Unix milliseconds.
    pub start: i64,
    /// The inclusive end in Unix milliseconds.
    pub end: i64,
}
