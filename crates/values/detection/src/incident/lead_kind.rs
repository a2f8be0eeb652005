//! The kinds of lead, by which the API names a verdict (docs/design/overview.md#leads).

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// What a lead has noticed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum LeadKind {
    /// A function had a high cost for a short time.
    Spike,
    /// A function or a pod costs more than usual.
    #[default]
    Rise,
    /// Memory or goroutines keep growing.
    Growth,
    /// Requests or threads wait more than usual.
    Waiting,
    /// A new version costs more than the one before it.
    Release,
    /// The service sends nothing, or its profiles keep breaking off.
    Silence,
    /// Processes keep restarting.
    Restarts,
    /// The service does almost nothing.
    Fall,
    /// The cost is higher, and no function is to blame. This is not a fault.
    Work,
    /// New processes cost more while they warm up. This is not a fault.
    WarmUp,
}

impl LeadKind {
    /// Returns the name of the kind as it appears in JSON, such as `warm_up`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Spike => "spike",
            Self::Rise => "rise",
            Self::Growth => "growth",
            Self::Waiting => "waiting",
            Self::Release => "release",
            Self::Silence => "silence",
            Self::Restarts => "restarts",
            Self::Fall => "fall",
            Self::Work => "work",
            Self::WarmUp => "warm_up",
        }
    }

    /// Whether something is wrong. The other kinds only explain a higher cost.
    pub fn is_fault(self) -> bool {
        !matches!(self, Self::Work | Self::WarmUp)
    }
}
