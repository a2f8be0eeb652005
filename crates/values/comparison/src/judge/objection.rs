//! The reasons why a function that costs more than before may still not be a regression.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The reason why a function's higher cost is not reported as a regression.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "Objection")]
pub enum RegressionDismissalReason {
    /// The additional cost is below the reporting threshold.
    TooSmall,
    /// The additional cost is in new functions that replace old ones, as after a rename. The caller of the old and the new functions is
    /// judged instead.
    Replaced,
    /// The function costs the same per process as before, like a timer. Its share of the total rose only because the load fell.
    ConstantWork,
    /// The growth may be due to more requests. The other functions changed too unevenly to estimate the change in traffic.
    UnclearWork,
    /// The growth does not show throughout the candidate's time range.
    NotLasting,
    /// The cost has moved here from other functions.
    Moved,
    /// Other functions that serve the same requests became cheaper, which makes up for most of the growth.
    Outweighed,
    /// The program is still warming up.
    WarmUp,
    /// The growth is within the random variation.
    Noise,
    /// The traffic was estimated mostly from one other function. That function may have become faster, which would make this one only seem
    /// slower.
    FasterNeighbour,
    /// Too few processes show the growth.
    OddProcess,
    /// All functions grew by about the same factor.
    AllAlike,
    /// A reason that was added in a newer version of Flamelake.
    #[serde(other)]
    Other,
}

impl RegressionDismissalReason {
    /// Returns this reason as the end of a sentence about a function's growth, such as "is within the noise".
    pub fn describe(self) -> &'static str {
        match self {
            Self::TooSmall => "is too small to matter",
            Self::Replaced => "is within code that replaces other code, whose caller is judged instead",
            Self::ConstantWork => "is constant work under a lower load",
            Self::UnclearWork => "may be more work",
            Self::NotLasting => "does not last",
            Self::Moved => "is cost that moved there",
            Self::Outweighed => "is outweighed by savings in the same requests",
            Self::WarmUp => "is a warm-up",
            Self::Noise => "is within the noise",
            Self::FasterNeighbour => "may only show that the rest became faster",
            Self::OddProcess => "is in few of the processes",
            Self::AllAlike => "is that of all functions",
            Self::Other => "has another explanation",
        }
    }
}
