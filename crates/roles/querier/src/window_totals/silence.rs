//! Finds out cheaply that a tenant has no profiles in a range, so that its recording rules need no queries.

use flamelake_api::roles::{IngesterSet, SilenceQuery};
use flamelake_model::query::{PartialQuery, PartialResult, Selection};
use flamelake_model::selector::Selector;
use flamelake_model::{StatusError, TimeRange, TimestampMs, TimestampNs};

use crate::fan_out::FanOut;
use crate::marked::MarkedIngesters;
use crate::members::AllIngesters;
use crate::plan::Plan;

/// Checks the catalog's blocks and the ingesters, as a query would. It neither plans again nor waits: the queries of the rules do that.
pub(super) async fn is_silent(fan_out: &FanOut, query: &SilenceQuery) -> Result<bool, StatusError> {
    let Ok(range) = TimeRange::new(TimestampMs(query.start_ms), TimestampMs(query.end_ms)) else { return Ok(false) };
    // Read the ring before the catalog. An ingester that leaves in between has committed its rows, so the catalog includes them.
    let IngesterSet { epoch, members, marking } = fan_out.ingesters.all();
    let state = match fan_out.catalog.known(&query.tenant) {
        Some(known) if !query.is_confirmed => known,
        _ => fan_out.catalog.poll(&query.tenant).await?,
    };
    if state.blocks.values().any(|meta| range.overlaps(TimestampNs(meta.min_time_ns), TimestampNs(meta.max_time_ns))) {
        return Ok(false);
    }
    let span = PartialQuery::TimeSpan(Selection { profile_type: None, selector: Selector::default(), range });
    let plan = Plan::new(&query.tenant, &state, &span, false);
    // A cached state lacks the newest marks. Asking all ingesters costs less than a request to the bucket.
    let marked = if query.is_confirmed { plan.marked } else { MarkedIngesters::Unknown };
    let ingesters = AllIngesters { members, marking, partial: false, failover: None };
    let answer = ingesters.query(&plan.ingesters, &marked).await?;
    let PartialResult::TimeSpan(span) = answer.result else { return Ok(false) };
    let is_complete = answer.stats.excluded.is_empty() && answer.stats.ring_epoch <= epoch;
    Ok(is_complete && span.is_none_or(|span| !range.overlaps(span.min, span.max)))
}
