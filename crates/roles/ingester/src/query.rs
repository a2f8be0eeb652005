//! Answers a query from the rows that are not yet in the blocks that the querier reads. The request has a *watermark* for each log: the
//! last segment whose rows are in those blocks. Only later rows count, so each row is read once (docs/design/catalog.md#each-row-once).
//! The rows of blocks that the request offers count too, if they are still in memory.

use flamelake_api::roles::IngesterQuery;
use flamelake_debuginfo::{PerQuerySymbolTableLookup, SymbolisedProfileSource};
use flamelake_model::StatusError;
use flamelake_query_engine::{ProfileSourceError, QueryContext, execute_query_in_context};
use flamelake_query_model::query::PartialAnswer;

use crate::error::IngesterError;
use crate::head::Head;
use crate::head::snapshot::HeadSnapshot;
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
    let snapshot = snapshot(head, &request).map_err(|error| StatusError::from_error_with_code(&error))?;
    let names = PerQuerySymbolTableLookup::new(&request.tenant, shared.symboliser.as_ref())
        .in_background(request.is_background);
    let results =
        shared.results.begin_query(&request.tenant, shared.clock.monotonic()).in_background(request.is_background);
    // Native stack frames are stored as addresses. This wrapper gives them function names from uploaded symbols.
    let source = SymbolisedProfileSource::new(&snapshot, &names, &results);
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
    answer.stats.head_start = Some(snapshot.start);
    answer.stats.head = (!snapshot.contents.origins.is_empty()).then(|| snapshot.contents.clone());
    answer.stats.time_since_delete = shared.time_since_delete(&request.tenant);
    answer.stats.answered_blocks.clone_from(&snapshot.answered_blocks);
    Ok(answer)
}

/// Selects the in-memory rows that the query does not read from blocks. Fails if some of them have already been dropped from memory after a
/// flush. The querier then plans again with a newer catalog.
fn snapshot(head: &Head, request: &IngesterQuery) -> Result<HeadSnapshot, IngesterError> {
    let Some(tenant) = head.tenant(&request.tenant) else { return Ok(HeadSnapshot::empty()) };
    let stale = || IngesterError::StaleCatalog { tenant: request.tenant.clone(), version: request.catalog_version };
    tenant.snapshot(request).ok_or_else(stale)
}
