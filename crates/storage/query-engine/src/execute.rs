//! The engine's entry point, which runs one query on one source of profiles: a block, or the rows in an ingester's memory.

#![deny(clippy::wildcard_enum_match_arm)]

use flamelake_model::TimeRange;
use flamelake_query_model::query::{Kind, PartialAnswer, Query, QueryStats};
use flamelake_runtime::boxed;

use crate::copy_filter::CopyFilteredSource;
use crate::id_filter::IdFilteredSource;
use crate::process_filter::ProcessFilteredSource;
use crate::select::SeriesFilter;
use crate::{
    ProfileSource, ProfileSourceError, QueryContext, coverage, function_series, functions, heatmap, heatmap_cells,
    labels, pprof, row_list, table, time_series, tree,
};

/// Runs a query on one block, or on the rows in an ingester's memory. Dropping the future cancels the query the next time that it yields or
/// reads.
///
/// Fails with [`ProfileSourceError::Damaged`] if the source cannot be read, and with `resource_exhausted` if the answer would exceed a
/// limit.
#[boxed]
pub async fn execute_query(source: &dyn ProfileSource, query: &Query) -> Result<PartialAnswer, ProfileSourceError> {
    execute_query_in_context(source, query, &QueryContext::default()).await
}

/// Like [`execute_query`], but with the cache and the memory of `context`.
#[boxed]
pub async fn execute_query_in_context(
    source: &dyn ProfileSource,
    query: &Query,
    context: &QueryContext,
) -> Result<PartialAnswer, ProfileSourceError> {
    // Apply the query's filters on copies, on ids and on processes, by wrapping `source` in views that hide non-matching
    // rows. The code for each kind of query then need not apply these filters.
    let without_copies = CopyFilteredSource::new(source, query);
    let source = without_copies.as_ref().map_or(source, |subset| subset as &dyn ProfileSource);
    let of_ids = IdFilteredSource::new(source, query);
    let source = of_ids.as_ref().map_or(source, |subset| subset as &dyn ProfileSource);
    let subset = query.process_filter().map(|filter| ProcessFilteredSource { source, filter });
    let source = subset.as_ref().map_or(source, |subset| subset as &dyn ProfileSource);
    let mut stats = QueryStats::default();
    let result = match &query.kind {
        Kind::LabelNames(_) => labels::query_label_names(source, query).await?.into(),
        Kind::LabelValues(kind) => labels::query_label_values(source, query, &kind.name).await?.into(),
        Kind::LabelSets(kind) => labels::query_label_sets(source, query, &kind.names).await?.into(),
        Kind::RowList(kind) => row_list::list_rows(source, query, kind).await?.into(),
        Kind::TimeSpan(_) => time_span(source, query).into(),
        Kind::FunctionSearch(kind) => functions::search_functions(source, query, kind).await?.into(),
        Kind::TimeSeries(kind) => {
            time_series::query_time_series(source, query, kind, context, &mut stats).await?.into()
        }
        Kind::Heatmap(kind) => heatmap::query_heatmap(source, query, kind, &mut stats).await?.into(),
        Kind::HeatmapCells(kind) => {
            heatmap_cells::query_heatmap_cells(source, query, kind, &context.memory, &mut stats).await?.into()
        }
        Kind::Coverage(kind) => {
            coverage::query_coverage(source, query, kind, &context.memory, &mut stats).await?.into()
        }
        Kind::CallTree(kind) => Box::new(tree::query_call_tree(source, query, kind, context, &mut stats).await?).into(),
        Kind::Table(kind) => table::query_table(source, query, kind, context, &mut stats).await?.into(),
        Kind::FunctionSeries(kind) => {
            function_series::query_function_series(source, query, kind, context, &mut stats).await?.into()
        }
        Kind::Pprof(kind) => pprof::export_pprof(source, query, kind, &context.memory, &mut stats).await?.into(),
    };
    Ok(PartialAnswer { result, stats })
}

/// Computes the time span from the partitions' metadata, without reading any series.
fn time_span(source: &dyn ProfileSource, query: &Query) -> Option<TimeRange> {
    let filter = SeriesFilter::for_labels(query);
    let spans = source.partitions().into_iter().filter(|partition| filter.may_match_partition(partition));
    spans
        .map(|partition| Some(TimeRange::covering(partition.min_time, partition.max_time)))
        .fold(None, TimeRange::covering_both)
}
