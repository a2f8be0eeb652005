//! The profiles and samples that a query selects.

use std::sync::Arc;

use crate::function_regex::FunctionRegex;
use crate::process::ProcessFilter;
use crate::selector::Selector;
use crate::stack_filter::StackFilter;
use crate::{ProfileId, ProfileType, TimeRange, TimestampMs};

/// Selects profiles by type, labels and time.
#[derive(Clone, Debug)]
pub struct Selection {
    /// Restricts series to this type (label `__profile_type__`); `None` only in label queries.
    pub profile_type: Option<ProfileType>,
    /// Restricts series by labels.
    pub selector: Selector,
    /// Restricts profiles by time, both ends inclusive.
    pub range: TimeRange,
}

/// Restricts which samples count. An empty list does not restrict anything. In the id lists, any entry may match.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SampleFilter {
    /// Whole profiles by id.
    pub profile_ids: Vec<ProfileId>,
    /// Samples by span id: the 8 bytes of the hex text read as a little-endian number; never 0.
    pub span_ids: Vec<u64>,
    /// Samples by trace id: the 16 bytes of the hex text; never all zero.
    pub trace_ids: Vec<[u8; 16]>,
    /// Stacks whose function names, root first, start with exactly this list; inlined frames count.
    pub call_site: Vec<String>,
    /// Pushes by process and time. Older releases ignore it, so set it only after all members have answered a query for coverage.
    pub processes: Option<Arc<ProcessFilter>>,
    /// Profiles by time, for function series only. Their first and last bucket can reach beyond the range that was asked for.
    pub within: Option<TimeRange>,
    /// Functions to remove from the inner end of each stack, for trees and function series only. The first expression that leaves a frame
    /// applies. If there is no such expression, the stack stays whole.
    pub leaf_skips: Vec<FunctionRegex>,
    /// For trees only: the caller needs just the stacks that pass through this function. Older releases send all.
    pub through: Option<String>,
    /// Which stacks count, and how frames are shown. `call_site` and `leaf_skips` apply to its result.
    pub stacks: Option<Arc<StackFilter>>,
}

impl SampleFilter {
    /// Whether a sample can be rejected for its stack.
    pub fn drops_stacks(&self) -> bool {
        !self.call_site.is_empty() || self.stacks.as_ref().is_some_and(|stacks| stacks.drops_stacks())
    }

    /// Whether the filter accepts every sample.
    pub fn is_empty(&self) -> bool {
        self == &Self::default()
    }
}

/// The last point of the grid `start, start+step, …` that is not after the end of the range.
pub(crate) fn last_point(range: TimeRange, step_ms: i64) -> TimestampMs {
    let start = range.start().0;
    let end = range.end().0;
    let step = i128::from(step_ms.max(1));
    let last = i128::from(start) + (i128::from(end) - i128::from(start)) / step * step;
    TimestampMs(i64::try_from(last).unwrap_or(end))
}
