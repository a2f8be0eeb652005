//! Says which services cannot have the samples of a request, because their profilers do not send its id.

use std::collections::BTreeMap;

use flamelake_model::StatusError;
use flamelake_query_frontend::request::Request;
use flamelake_query_frontend::selection::join_first_names;
use flamelake_query_model::heatmap::HeatmapDotKind;
use flamelake_query_model::query::Selection;
use flamelake_readings::reading::QueryResultCaveat;

use super::source::service_of;
use super::trace::can_have_ids;
use crate::Overviews;

/// Only Datadog's profilers send this label. What is stored as their trace id is the id of a request's first span.
const DATADOG_LABEL: &str = "runtime_id";

/// The ids that the samples of a service have.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum SentIds {
    Nothing,
    Spans,
    Traces,
}

impl Overviews {
    /// Returns a note for the services in `places` that send no ids, and one for those that send only the ids of spans.
    pub(super) async fn note_missing_ids(
        &self,
        request: &Request,
        places: &[Selection],
    ) -> Result<Vec<QueryResultCaveat>, StatusError> {
        let mut services = BTreeMap::<SentIds, Vec<String>>::new();
        for place in places {
            let sent = self.find_sent_ids(request, place).await?;
            services.entry(sent).or_default().extend(service_of(&place.selector));
        }
        let describe = |(sent, services): (SentIds, Vec<String>)| {
            let names = join_first_names(&services);
            match sent {
                SentIds::Nothing => Some(QueryResultCaveat::new(
                    "no_request_ids",
                    format!("No sample of {names} in the range has the id of a trace or a span."),
                )),
                SentIds::Spans => Some(QueryResultCaveat::new(
                    "no_trace_ids",
                    format!(
                        "The profiler of {names} sends the ids of spans, but not of traces. Use the id of the request's first span there."
                    ),
                )),
                SentIds::Traces => None,
            }
        };
        Ok(services.into_iter().filter_map(describe).collect())
    }

    async fn find_sent_ids(&self, request: &Request, place: &Selection) -> Result<SentIds, StatusError> {
        let (sources, _) = self.list_sources(request, place).await?;
        for (label, sent) in [("trace_id", SentIds::Traces), ("span_id", SentIds::Spans)] {
            for source in sources.iter().filter(|source| can_have_ids(source)) {
                let with_id = source.without_label(label, "")?;
                if !self.read_dots(request, &with_id, HeatmapDotKind::Profile).await?.is_empty() {
                    return Ok(if source.label_names.contains(DATADOG_LABEL) { SentIds::Spans } else { sent });
                }
            }
        }
        Ok(SentIds::Nothing)
    }
}
