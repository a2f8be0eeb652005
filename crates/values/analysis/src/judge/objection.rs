//! The reasons for which a growth is not a regression.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Why a function that costs more is not blamed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Objection {
    /// The additional cost is below the bar.
    TooSmall,
    /// It is within callees that replace others, so their caller is judged instead.
    Replaced,
    /// The function costs each process what it did, and the load has fallen.
    ConstantWork,
    /// The other functions disagree too much about the work.
    UnclearWork,
    /// A part of the time does not show it.
    NotLasting,
    /// Other functions have lost that cost.
    Moved,
    /// The requests that it serves have saved as much elsewhere.
    Outweighed,
    /// The program is still warming up.
    WarmUp,
    /// Chance explains it.
    Noise,
    /// The one function that it is compared with may have become faster.
    FasterNeighbour,
    /// Too few processes show it.
    OddProcess,
    /// All functions cost more alike.
    AllAlike,
    /// A later release knows this reason.
    #[serde(other)]
    Other,
}

impl Objection {
    /// The end of a sentence that begins with "the growth of the function".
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
