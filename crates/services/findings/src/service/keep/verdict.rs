//! What a check reports. It says only what the profiles show, and `apply` decides what that means for the findings.

use flamelake_detection::finding::{Ending, Finding};
use flamelake_detection::watch::LeakDetectionSensitivity;
use serde::{Deserialize, Serialize};

use super::document::StoredRelease;
use super::fault::{DetectorState, Fault};

/// One result of checking a service. A check that could not look gives no verdict.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Verdict {
    Fault(Box<Fault>),
    /// The trouble of a finding still shows, and there are no new figures.
    Lasts {
        id: String,
        at_ms: i64,
    },
    /// The profiles up to `at_ms` show that the trouble was over at `ended_ms`.
    Over {
        id: String,
        at_ms: i64,
        ended_ms: i64,
        ending: Ending,
    },
    Release(Box<StoredRelease>),
    /// Which leaks could have been found in the service with this hashed name.
    LeaksChecked(String, LeakDetectionSensitivity),
}

impl Verdict {
    pub(crate) fn fault(finding: Finding) -> Self {
        Self::Fault(Box::new(Fault { finding, detector_state: DetectorState::default() }))
    }

    pub(crate) fn recovered(finding: &Finding, at_ms: i64) -> Self {
        Self::Over { id: finding.id.clone(), at_ms, ended_ms: at_ms, ending: Ending::Recovered }
    }
}
