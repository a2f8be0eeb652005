//! The verdict that a comparison and the check of a release have in common.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The result of checking a release for regressions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "Verdict")]
pub enum ReleaseVerdict {
    /// The release does not have enough profiles for a verdict yet. This is the only provisional verdict. Any other verdict changes only if
    /// the time range is checked again, or if the release reaches another environment.
    #[default]
    Pending,
    /// No function costs clearly more than before, after correcting for more or fewer requests.
    Pass,
    /// The release has a regression.
    Fail,
    /// The release cannot be compared with the version before it, or a regression is neither proven nor ruled out.
    NotJudged,
}

impl ReleaseVerdict {
    /// Whether the verdict is `Pass` or `Fail`.
    pub fn is_conclusive(self) -> bool {
        matches!(self, Self::Pass | Self::Fail)
    }
}
