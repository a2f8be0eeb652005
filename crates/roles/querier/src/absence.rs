//! A cheap check for whether a tenant has no profiles in a time range. If so, its recording rules need not be evaluated.

use flamelake_api::roles::{IngesterMembershipSnapshot, ProfileAbsenceQuery};
use flamelake_model::selector::Selector;
use flamelake_model::{StatusError, TimeRange, TimestampMs, TimestampNs};
use flamelake_query_model::query::{PartialResult, Query, Selection, kind};
use flamelake_runtime::query_memory::QueryMemoryAccount;

use crate::fan_out::FanOut;
use crate::marked::MarkedIngesters;
use crate::members::AllIngesters;
use crate::plan::Plan;
use crate::request_view::RequestView;

/// Returns true if neither blocks nor ingesters have profiles of the tenant in the range. It does not retry or wait for ingesters. In case
/// of doubt, the rules are evaluated as usual.
pub(crate) async fn is_silent(fan_out: &FanOut, query: &ProfileAbsenceQuery) -> Result<bool, StatusError> {
    let Ok(range) = TimeRange::new(TimestampMs(query.start_ms), TimestampMs(query.end_ms)) else { return Ok(false) };
    // Read the ring before the catalog. An ingester that leaves in between has committed its rows, so the catalog includes them.
    let IngesterMembershipSnapshot { epoch, members, marking } = fan_out.ingesters.all();
    let state = match fan_out.catalog.cached_state(&query.tenant) {
        Some(known) if !query.is_confirmed => known,
        _ => fan_out.catalog.poll(&query.tenant).await?,
    };
    if state.blocks.values().any(|meta| range.overlaps(TimestampNs(meta.min_time_ns), TimestampNs(meta.max_time_ns))) {
        return Ok(false);
    }
    let span = Query::new(Selection { profile_type: None, selector: Selector::default(), range }, kind::TimeSpan);
    let plan = Plan::new(&query.tenant, &state, &span, false, &QueryMemoryAccount::default());
    // The catalog says which ingesters hold rows of the tenant, but a cached catalog may miss some. Unless the catalog is known to be
    // current, query all ingesters. That is cheaper than reloading it from the bucket.
    let marked = if query.is_confirmed { plan.marked } else { MarkedIngesters::Unknown };
    let ingesters = AllIngesters { members, marking, partial: false, failover: None };
    let answer = ingesters.query(&plan.ingesters, &marked, &RequestView::default()).await?;
    let PartialResult::TimeSpan(span) = answer.result else { return Ok(false) };
    let is_complete = answer.stats.excluded.is_empty() && answer.stats.ring_epoch <= epoch;
    Ok(is_complete && span.is_none_or(|span| !range.intersects(span)))
}

#[cfg(test)]
mod tests;
