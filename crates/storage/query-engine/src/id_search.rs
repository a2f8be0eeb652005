//! Works out which span ids or trace ids a sample must have to count in a query. A block can then skip the rows without them.

#![deny(clippy::wildcard_enum_match_arm)]

use flamelake_block::reader::RequiredId;
use flamelake_model::sample_ids::{CorrelationId, CorrelationIdLabel, CorrelationIdMatcher};
use flamelake_model::selector::{MatchOp, Matcher};
use flamelake_query_model::query::{Query, Reads, SumDetail};

use crate::select::SelectedPartition;

/// The conditions that every sample of a query's answer meets.
pub(crate) struct IdSearch<'a> {
    pub(crate) required: Vec<RequiredId>,
    /// The labels of the matchers from which conditions were derived.
    label_names: Vec<&'a str>,
    /// Whether a partition without such samples adds nothing to the answer. Other queries also count the profiles without them.
    pub(crate) may_skip_partitions: bool,
}

impl<'a> IdSearch<'a> {
    /// Returns `None` if the query also counts samples without ids.
    pub(crate) fn new(query: &'a Query) -> Option<Self> {
        let matchers = query.selection.selector.matchers().iter();
        let (label_names, mut required): (Vec<_>, Vec<_>) =
            matchers.filter_map(|matcher| Some((matcher.name(), find_required_id(matcher)?))).unzip();
        let is_by_selector = !required.is_empty();
        let filter = &query.filter;
        let spans = (!filter.span_ids.is_empty()).then(|| RequiredId::Span(filter.span_ids.clone()));
        let traces = (!filter.trace_ids.is_empty()).then(|| RequiredId::Trace(filter.trace_ids.clone()));
        let of_filter = spans.into_iter().chain(traces);
        let may_skip_partitions = match query.reads() {
            Reads::Metadata | Reads::Labels { .. } | Reads::FunctionNames => return None,
            Reads::Rows { .. } | Reads::Pushes(_) => false,
            Reads::Totals | Reads::StacksOfEachProfile => true,
            Reads::SpanIds => {
                required.push(RequiredId::Span(Vec::new()));
                true
            }
            Reads::Sums(detail) => {
                required.extend(of_filter);
                // An export reports the time of all profiles that its selector matches.
                is_by_selector || detail != SumDetail::Locations
            }
            Reads::SumsOverTime(_) => {
                required.extend(of_filter);
                false
            }
        };
        (!required.is_empty()).then_some(Self { required, label_names, may_skip_partitions })
    }

    /// Whether the conditions hold in a partition. They do not if a series has an id as an ordinary label, which then applies to all its
    /// samples.
    pub(crate) fn applies_to(&self, partition: &SelectedPartition) -> bool {
        let has_label = |name: &&str| partition.entries.iter().any(|entry| entry.labels.get(name).is_some());
        !self.label_names.iter().any(has_label)
    }
}

/// Returns the condition that follows from a matcher, or `None` if it accepts samples without an id.
fn find_required_id(matcher: &Matcher) -> Option<RequiredId> {
    CorrelationIdMatcher::new(matcher).filter(|_| !matcher.matches_value(""))?;
    let label = CorrelationIdLabel::from_name(matcher.name().as_bytes())?;
    if matcher.op() == MatchOp::Equal {
        return match label.parse_value(matcher.value().as_bytes())? {
            CorrelationId::Span(id) => Some(RequiredId::Span(vec![id])),
            CorrelationId::Trace(id) => Some(RequiredId::Trace(vec![id])),
            CorrelationId::Profile(_) => None,
        };
    }
    match label {
        CorrelationIdLabel::Span | CorrelationIdLabel::DatadogSpan => Some(RequiredId::Span(Vec::new())),
        CorrelationIdLabel::Trace | CorrelationIdLabel::DatadogRoot => Some(RequiredId::Trace(Vec::new())),
        // It can also match the id of a profile.
        CorrelationIdLabel::Profile => None,
    }
}
