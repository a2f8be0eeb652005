//! What has happened to a finding, as the API sends it (docs/design/life.md).

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// One step in the life of a finding.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct FindingEvent {
    /// When it happened.
    pub at_ms: i64,
    /// What happened.
    pub kind: FindingEventKind,
    /// The person or the token that did it, if the server knows them.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub by: String,
    /// The name of the receiver for `sent` and `end_sent`, that of the alert for `alerted`, and the reason for `dismissed`.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub detail: String,
    /// For `opened`, `worsened` and `sent`, the finding's figures at that time. For `alerted`, those of the answer in the chat.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub change: String,
    /// For `dismissed`, when the dismissal was to end.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub until_ms: Option<i64>,
    /// For `dismissed`, whether the dismissal covered the whole service.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_of_service: bool,
}

/// A time in which a trouble showed, and after which it was over.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct EndedPeriod {
    /// When it began.
    pub since_ms: i64,
    /// When it ended.
    pub resolved_ms: i64,
}

/// What happened to a finding.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum FindingEventKind {
    /// A check found the trouble, for the first time or again.
    #[default]
    Opened,
    /// The trouble has become much worse, or has gained harm.
    Worsened,
    /// A receiver has accepted the finding.
    Sent,
    /// One of the team's own alerts fired for the service at the same time.
    Alerted,
    /// The finding or its service was dismissed.
    Dismissed,
    /// The dismissal has ended, or was undone.
    Restored,
    /// The trouble is over.
    Resolved,
    /// A receiver has accepted the end.
    EndSent,
    /// An event that only a later release knows.
    #[serde(other)]
    Other,
}

/// Why a finding is over.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Ending {
    /// The profiles show the recovery.
    Recovered,
    /// The affected pods were replaced, or no longer send these profiles.
    PodsGone,
    /// The change has lasted for so long that it counts as usual.
    NewNormal,
}

impl Ending {
    /// Returns the ending in a few words.
    pub fn describe(self) -> &'static str {
        match self {
            Self::Recovered => "recovered",
            Self::PodsGone => "its pods are gone",
            Self::NewNormal => "accepted as the new normal",
        }
    }
}

/// A user's decision not to hear of a finding, or of any finding of a service.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Dismissal {
    /// The service, if the dismissal covers all its findings.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service: Option<String>,
    /// The environment to which the dismissal of a service is limited, as the values of its labels joined by `/`. Empty: all environments.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub environment: String,
    /// The service's tenant. It is set only if the request is for several tenants, or for a pattern.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub tenant: String,
    /// When the dismissal began.
    pub since_ms: i64,
    /// When it ends. Without that time, the dismissal of a service lasts until it is undone, and that of a finding until the finding is over.
    pub until_ms: Option<i64>,
    /// Whether the dismissal of a finding covers all later episodes too, until it is undone.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub for_good: bool,
    /// The user's reason. It can be empty.
    pub reason: String,
    /// The person or the token that asked for it. Empty if the server does not know them.
    pub by: String,
}

impl Dismissal {
    /// Whether this is the dismissal of a finding that also covers its later episodes.
    pub fn outlasts_episode(&self) -> bool {
        self.service.is_none() && (self.for_good || self.until_ms.is_some())
    }

    /// Whether the dismissal has not ended yet.
    pub fn is_in_force(&self, now_ms: i64) -> bool {
        self.until_ms.is_none_or(|until_ms| now_ms < until_ms)
    }
}
