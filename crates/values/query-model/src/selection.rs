//! The profiles and samples that a query selects.

use std::sync::Arc;

use flamelake_model::function_selector::FunctionRegex;
use flamelake_model::process::ProcessFilter;
use flamelake_model::selector::Selector;
use flamelake_model::{ProfileId, ProfileType, TimeRange, TimestampMs, TimestampNs};

use crate::copies::CopyFilter;
use crate::stack_filter::StackFilter;

/// Selects profiles by type, labels and time.
#[derive(Clone, Debug, Hash)]
pub struct Selection {
    /// If set, selects only the series of this profile type. Queries that need no profile type, such as label queries, may leave it `None`.
    pub profile_type: Option<ProfileType>,
    /// Restricts series by labels.
    pub selector: Selector,
    /// Restricts profiles by time, both ends inclusive.
    pub range: TimeRange,
}

impl Selection {
    /// Returns when the first time bucket begins. It ends at the start of the range.
    pub(crate) fn first_bucket_start(&self, step_ms: i64) -> TimestampNs {
        TimestampMs(self.range.start().0.saturating_sub(step_ms)).to_ns()
    }

    /// Returns the time of the last point of a series. Points are `step_ms` apart, from the start of the range to at most its end.
    pub fn last_point_time(&self, step_ms: i64) -> TimestampMs {
        let start = self.range.start().0;
        let end = self.range.end().0;
        let step = i128::from(step_ms.max(1));
        let last = i128::from(start) + (i128::from(end) - i128::from(start)) / step * step;
        TimestampMs(i64::try_from(last).unwrap_or(end))
    }
}

/// Restricts which samples a query counts. An empty list does not restrict anything. A sample passes a list of ids if it matches any one of
/// them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct SampleFilter {
    /// Keeps only the profiles with these ids.
    pub profile_ids: Vec<ProfileId>,
    /// Keeps only the samples with these span ids. Each id is decoded from hex to 8 bytes, which are read as a little-endian number. It is
    /// never 0.
    pub span_ids: Vec<u64>,
    /// Keeps only the samples with these trace ids. Each id is decoded from hex to 16 bytes, and is never all zero.
    pub trace_ids: Vec<[u8; 16]>,
    /// Keeps only the stacks whose function names, root first, start with exactly this list. Inlined frames count as frames.
    pub call_site: Vec<String>,
    /// Keeps only the profiles that certain processes pushed at certain times.
    pub processes: Option<Arc<ProcessFilter>>,
    /// Keeps only the profiles in this time range. Only queries for values over time use this field. They need it because their
    /// first and last time bucket can extend beyond the requested range, or into expired profiles.
    pub within: Option<TimeRange>,
    /// Patterns for functions to remove from the leaf end of each stack. The patterns are tried in order, and the first that leaves at
    /// least one frame is applied. If every pattern would remove all frames, the stack is not changed. Only queries for call trees and for
    /// function values over time use this field.
    pub leaf_skips: Vec<FunctionRegex>,
    /// If set, the caller of a call tree query needs only the stacks that contain this function. The result may have
    /// others too.
    pub through: Option<String>,
    /// The stack filter, which drops stacks and rewrites their frames. `call_site` and `leaf_skips` are applied afterwards, to the
    /// rewritten stacks.
    pub stacks: Option<Arc<StackFilter>>,
    /// If true, neighbouring addresses without a name that are in the same binary become one frame, which is named after the binary. That
    /// happens after the stack filter. Exports ignore this field.
    pub joins_addresses: bool,
    /// Hides the profiles that the query reads from another source. Only the querier sets it, and only for a source that needs it.
    pub copies: Option<Arc<CopyFilter>>,
}

impl SampleFilter {
    /// Whether the filter can reject a sample because of its stack.
    pub fn may_drop_stacks(&self) -> bool {
        !self.call_site.is_empty() || self.stacks.as_ref().is_some_and(|stacks| stacks.may_drop_stacks())
    }

    /// Whether the filter accepts every sample.
    pub fn is_empty(&self) -> bool {
        self == &Self { joins_addresses: self.joins_addresses, ..Self::default() }
    }
}
