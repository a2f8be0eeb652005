//! The harm that profiles can prove (docs/findings.md#harm).

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Why a trouble deserves to wake a person. CPU cost alone is never harm, and neither is the absence of profiles.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Harm {
    /// Processes are known to keep dying.
    Restarts,
    /// Requests queue behind a lock, a pool or a call.
    PileUp,
    /// Memory or goroutines climb without bound, or the garbage collector takes most of a pod's time.
    Exhaustion,
}

impl Harm {
    /// Returns the name in JSON and in the label of an alert, such as `pile_up`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Restarts => "restarts",
            Self::PileUp => "pile_up",
            Self::Exhaustion => "exhaustion",
        }
    }

    /// Returns the harm as a column of a row.
    pub fn describe(self) -> &'static str {
        match self {
            Self::Restarts => "harm: processes keep dying",
            Self::PileUp => "harm: requests pile up",
            Self::Exhaustion => "harm: resources run out",
        }
    }
}
