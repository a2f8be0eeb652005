//! What a check knows about a trouble.

use flamelake_detection::finding::Finding;
use flamelake_detection::incident::recovery::RecoveryTest;
use flamelake_detection::watch::RegressionOnset;
use serde::{Deserialize, Serialize};

/// A trouble that the profiles show.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Fault {
    /// The figures. An incident has no key yet, and another finding has its key as `id`. `resolved_ms` is set if the profiles also show the recovery.
    pub(crate) finding: Finding,
    pub(crate) detector_state: DetectorState,
}

/// What the detector stores beside the figures, for later checks and for badges.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct DetectorState {
    /// How a regression began.
    pub(crate) onset: RegressionOnset,
    /// The kind of an incident's badge, such as `silence`.
    #[serde(skip_serializing_if = "String::is_empty")]
    #[serde(rename = "mark")]
    pub(crate) badge: String,
    /// The place of an incident among those that the detector last reported in its service.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) rank: Option<usize>,
    /// What would show that an incident is over.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) recovery: Option<RecoveryTest>,
}
