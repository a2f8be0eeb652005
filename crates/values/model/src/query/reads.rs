//! Which stored data a query needs. The planner, the limit on samples and the reader of blocks look only at this, and not at the kind.

use super::kind::{Coverage, FunctionSeries};

/// The stored data that a query needs, from the cheapest to the most expensive.
#[derive(Clone, Copy, Debug)]
pub enum Reads<'a> {
    /// Only the time ranges of partitions.
    Metadata,
    /// The labels of series.
    Labels {
        /// The labels that the result needs. Empty: all.
        names: &'a [String],
    },
    /// The names and files of functions.
    FunctionNames,
    /// The time and the total of each profile.
    Totals,
    /// The time, duration and total of each push, also of a push without samples.
    Pushes(&'a Coverage),
    /// The span and the trace of each sample.
    SpanIds,
    /// The stacks of each profile apart.
    StacksOfEachProfile,
    /// One sum for the whole range.
    Sums(SumDetail),
    /// One sum for each time bucket and group.
    SumsOverTime(&'a FunctionSeries),
}

/// What a query needs to know about the stacks of a sum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SumDetail {
    /// Only which functions are on them.
    Functions,
    /// Their paths of function names.
    Paths,
    /// Their lines and addresses.
    Locations,
}

impl Reads<'_> {
    /// Whether the query reads what profiles measured, and not only what describes them.
    pub fn has_values(self) -> bool {
        match self {
            Self::Metadata | Self::Labels { .. } | Self::FunctionNames => false,
            Self::Totals | Self::Pushes(_) => true,
            Self::SpanIds | Self::StacksOfEachProfile | Self::Sums(_) | Self::SumsOverTime(_) => true,
        }
    }

    /// Whether the query reads samples.
    pub fn has_samples(self) -> bool {
        match self {
            Self::Metadata | Self::Labels { .. } | Self::FunctionNames => false,
            Self::Totals | Self::Pushes(_) => false,
            Self::SpanIds | Self::StacksOfEachProfile | Self::Sums(_) | Self::SumsOverTime(_) => true,
        }
    }
}
