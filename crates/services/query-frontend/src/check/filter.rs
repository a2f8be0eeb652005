//! Parses the sample filters of a request: ids and call sites. An invalid filter is a client error even if no data would match.

use std::sync::Arc;

use flamelake_model::sample_ids::CorrelationIdLabel;
use flamelake_model::selector::MatchOp;
use flamelake_model::{ProfileId, StatusError};
use flamelake_query_model::query::kind::GoPgoOptions;
use flamelake_query_model::query::{Query, SampleFilter};
use flamelake_query_model::stack_filter::StackFilter;
use hex::FromHex;

/// The maximum number of profile ids, span ids or trace ids that a request may select. It applies to each kind separately.
const IDS_MAX: usize = 10_000;
/// The maximum number of stack frames in `call_site`, the call path by which a request selects stacks.
const CALL_SITE_MAX: usize = 4096;

/// The fields of a request that select or rewrite samples within the matching profiles, before validation.
#[derive(Clone, Debug, Default)]
pub struct SampleFilterInput {
    /// The ids of the profiles to select, as UUIDs.
    pub profile_ids: Vec<String>,
    /// The ids of the spans to select, each as 16 hex characters.
    pub span_ids: Vec<String>,
    /// The ids of the traces to select, each as 32 hex characters.
    pub trace_ids: Vec<String>,
    /// The call path to select, as function names that start at the root of the stack.
    pub call_site: Vec<String>,
    /// Set if the profile is for Go's profile-guided optimisation.
    pub go_pgo: Option<GoPgoOptions>,
    /// The filter that keeps or rewrites call stacks, as unparsed text such as `focus=…`.
    pub stacks: String,
    /// The names of the labels to write on the samples of an exported pprof file.
    pub labels: Vec<String>,
}

impl SampleFilterInput {
    /// Rejects a filter that has both span ids and trace ids.
    pub(crate) fn check_combination(&self) -> Result<(), StatusError> {
        if self.span_ids.is_empty() || self.trace_ids.is_empty() {
            return Ok(());
        }
        Err(StatusError::invalid_argument("span_selector and trace_id_selector cannot be combined: set one of them"))
    }

    /// Validates the filter and parses its ids.
    pub fn check(&self) -> Result<SampleFilter, StatusError> {
        if self.call_site.len() > CALL_SITE_MAX {
            return Err(StatusError::invalid_argument(format!(
                "call_site exceeds the limit of {CALL_SITE_MAX} stack frames: list fewer function names in call_site"
            )));
        }
        let stacks = StackFilter { labels: self.labels.clone(), ..StackFilter::parse(&self.stacks)? };
        Ok(SampleFilter {
            stacks: (!stacks.is_empty()).then(|| Arc::new(stacks)),
            profile_ids: read_all(&self.profile_ids, "profile id", "a UUID", ProfileId::parse)?,
            span_ids: read_all(&self.span_ids, "span id", "16 hex characters", |text| {
                FromHex::from_hex(text).ok().map(u64::from_le_bytes)
            })?,
            trace_ids: read_all(&self.trace_ids, "trace id", "32 hex characters", |text| FromHex::from_hex(text).ok())?,
            call_site: self.call_site.clone(),
            ..SampleFilter::default()
        })
    }
}

/// Fails if the selector compares `span_id` or `trace_id` with a malformed id. A series may also have an ordinary label of that name, for
/// which any value is valid. So call this only after a query has found nothing.
pub(crate) fn check_selected_ids(query: &Query) -> Result<(), StatusError> {
    if !query.reads().has_values() {
        return Ok(());
    }
    for matcher in query.selection.selector.matchers().iter().filter(|matcher| matcher.op() == MatchOp::Equal) {
        let name = matcher.name();
        let value = matcher.value();
        let (label, digits, field) = match CorrelationIdLabel::from_name(name.as_bytes()) {
            Some(label @ CorrelationIdLabel::Span) => (label, 16, "span_selector"),
            Some(label @ CorrelationIdLabel::Trace) => (label, 32, "trace_id_selector"),
            _ => continue,
        };
        if !value.is_empty() && label.parse_value(value.as_bytes()).is_none() {
            return Err(StatusError::invalid_argument(format!(
                "invalid {name} {value:?} in the label selector: it must be {digits} hex characters, not all zeros. The request field {field} uses the same format"
            )));
        }
    }
    Ok(())
}

fn read_all<T>(
    texts: &[String],
    what: &str,
    form: &str,
    read: impl Fn(&str) -> Option<T>,
) -> Result<Vec<T>, StatusError> {
    if texts.len() > IDS_MAX {
        return Err(StatusError::invalid_argument(format!(
            "the request selects too many {what}s: at most {IDS_MAX} are allowed"
        )));
    }
    let invalid = |text: &String| StatusError::invalid_argument(format!("invalid {what} {text:?}: it must be {form}"));
    texts.iter().map(|text| read(text).ok_or_else(|| invalid(text))).collect()
}
