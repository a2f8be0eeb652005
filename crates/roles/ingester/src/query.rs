//! Answers a query from the rows that are not yet in the blocks that the querier reads. The request has a *watermark* for each log: the
//! last segment whose rows are in those blocks. Only later rows count, so each row is read once (docs/design/catalog.md#each-row-once).

use flamelake_api::roles::IngesterQuery;
use flamelake_debuginfo::{PerQuerySymbolTableLookup, SymbolisedProfileSource};
use flamelake_model::query::PartialAnswer;
use flamelake_model::{StatusError, TenantId};
use flamelake_query_engine::{ProfileSourceError, QueryContext, execute_query_in_context};

use crate::error::IngesterError;
use crate::head::Head;
use crate::head::snapshot::{HeadSnapshot, watermark_lookup};
use crate::shared::IngesterState;

pub(crate) async fn query(shared: &IngesterState, request: IngesterQuery) -> Result<PartialAnswer, StatusError> {
    answer(shared, &shared.head, request).await
}

/// Runs the query on the in-memory rows in `head`, which may have been loaded from another ingester's log. It uses this ingester's CPU
/// cores and symboliser.
pub(crate) async fn answer(
    shared: &IngesterState,
    head: &Head,
    request: IngesterQuery,
) -> Result<PartialAnswer, StatusError> {
    let source = snapshot(head, &request).map_err(|error| StatusError::from_error_with_code(&error))?;
    let head_start = source.start;
    let names = PerQuerySymbolTableLookup::new(&request.tenant, shared.symboliser.as_ref());
    let results = shared.results.begin_query(&request.tenant, shared.clock.monotonic());
    // Native stack frames are stored as addresses. This wrapper gives them function names from uploaded symbols.
    let source = SymbolisedProfileSource::new(&source, &names, &results);
    let attempt = async |memory| {
        let context = QueryContext { cache: results.clone(), memory };
        let answer =
            shared.budget.compute(&request.tenant, execute_query_in_context(&source, &request.query, &context)).await;
        answer.map_err(|error| match error {
            ProfileSourceError::Status(status) => status,
            damaged @ ProfileSourceError::Damaged { .. } => StatusError::internal(damaged.to_string()),
        })
    };
    let mut answer = shared.budget.run_query(&request.memory, attempt).await?;
    let lookups = results.hits_and_misses();
    shared.metrics.sums_computed.inc_by(lookups.misses);
    shared.metrics.sums_reused.inc_by(lookups.hits);
    shared.metrics.result_cache_bytes.set(shared.results.memory_bytes() as i64);
    // Rows of a damaged log are missing from memory, so the answer must say that it may be incomplete.
    answer.stats.excluded.extend(shared.damaged_logs());
    answer.stats.head_start = Some(head_start);
    Ok(answer)
}

/// Selects the in-memory rows that the query does not read from blocks. Fails if some of them have already been dropped from memory after a
/// flush. The querier then plans again with a newer catalog.
fn snapshot(head: &Head, request: &IngesterQuery) -> Result<HeadSnapshot, IngesterError> {
    let Some(tenant) = head.tenant(&request.tenant) else { return Ok(HeadSnapshot::empty()) };
    let stale =
        |tenant: &TenantId| IngesterError::StaleCatalog { tenant: tenant.clone(), version: request.catalog_version };
    let through = watermark_lookup(request.watermarks.iter().map(|mark| (mark.log.as_str(), mark.through)));
    tenant
        .snapshot(request.catalog_version, &request.query.selection.selector, request.query.scan_time_range(), through)
        .ok_or_else(|| stale(&request.tenant))
}
