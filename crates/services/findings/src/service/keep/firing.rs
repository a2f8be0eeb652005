//! The stored form of one of the team's own alerts (docs/design/life.md#the-teams-own-alerts).

use std::collections::BTreeMap;

use flamelake_model::MINUTE_MS;
use serde::{Deserialize, Serialize};

/// A cause that shows within this time still coincides with an alert. The pods of one service that fire within it share one answer.
pub(crate) const FOLLOW_UP_MS: i64 = 15 * MINUTE_MS;

/// One alert of a team, from when it began to fire.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct FiringAlert {
    pub(crate) name: String,
    pub(crate) service: String,
    /// Empty if the alert has none.
    pub(crate) namespace: String,
    /// A hash of all its labels.
    pub(crate) fingerprint: String,
    pub(crate) starts_ms: Option<i64>,
    pub(crate) received_ms: i64,
    /// The id of the finding that coincides with it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) finding: Option<String>,
    /// For each chat that has got an answer, whether that had the finding.
    #[serde(rename = "told")]
    pub(crate) notification_log: BTreeMap<String, bool>,
}

impl FiringAlert {
    pub(crate) fn is_followed(&self, now_ms: i64) -> bool {
        now_ms < self.received_ms + FOLLOW_UP_MS
    }

    /// Identifies the firing within its tenant.
    pub(crate) fn to_id(&self) -> String {
        format!("{}@{}", self.fingerprint, self.received_ms)
    }

    /// Whether the answer to this firing also stands for a `new` one.
    pub(super) fn covers(&self, new: &Self) -> bool {
        let is_alike = (&self.name, &self.service, &self.namespace) == (&new.name, &new.service, &new.namespace);
        is_alike
            && match new.starts_ms {
                None => true,
                Some(_) if self.fingerprint == new.fingerprint => new.starts_ms <= self.starts_ms,
                Some(starts_ms) => self.is_followed(starts_ms),
            }
    }
}
