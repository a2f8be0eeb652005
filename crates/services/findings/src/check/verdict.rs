//! What a check reports. It says only what the profiles show, and `keep` decides what that means for the findings.

use flamelake_detection::finding::{Ending, Finding};
use flamelake_detection::incident::recovery::RecoveryTest;
use flamelake_detection::watch::{LeakDetectionSensitivity, RegressionOnset};
use serde::{Deserialize, Serialize};

use crate::keep::document::StoredRelease;

/// One result of checking a service. A check that could not look gives no verdict.
#[derive(Clone, Debug)]
pub(crate) enum Verdict {
    Fault(Box<Fault>),
    /// The trouble of a finding still shows, and there are no new figures.
    Lasts {
        id: String,
        at_ms: i64,
    },
    Over {
        id: String,
        at_ms: i64,
        ending: Ending,
    },
    Release(Box<StoredRelease>),
    /// Which leaks could have been found in the service with this hashed name.
    LeaksChecked(String, LeakDetectionSensitivity),
}

/// A trouble that the profiles show.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Fault {
    /// The figures. An incident has no id yet. `resolved_ms` is set if the profiles also show the recovery.
    pub(crate) finding: Finding,
    pub(crate) clues: Clues,
}

/// What is stored beside the figures, for later checks and for marks.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Clues {
    /// How a regression began.
    pub(crate) onset: RegressionOnset,
    /// The kind of an incident's mark, such as `silence`.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(crate) mark: String,
    /// The place of an incident among those that the detector last reported in its service.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) rank: Option<usize>,
    /// What would show that an incident is over.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) recovery: Option<RecoveryTest>,
}

impl Verdict {
    pub(crate) fn fault(finding: Finding) -> Self {
        Self::Fault(Box::new(Fault { finding, clues: Clues::default() }))
    }

    pub(crate) fn recovered(finding: &Finding, at_ms: i64) -> Self {
        Self::Over { id: finding.id.clone(), at_ms, ending: Ending::Recovered }
    }
}
