//! The engine's entry point, which runs one query on one source of profiles: a block, or the rows in an ingester's memory.

use flamelake_model::query::{
    PartialQuery, PartialResult, PartialResultWithStats, ProfileSelectionCriteria, QueryStats, TimeSpan,
};
use flamelake_runtime::boxed;

use crate::id_filter::IdFilteredSource;
use crate::partition_sum::PartitionSumReader;
use crate::process_filter::ProcessFilteredSource;
use crate::select::SeriesFilter;
use crate::tree::TreeReader;
use crate::{
    ProfileSource, ProfileSourceError, QueryCacheHandle, coverage, function_series, functions, heatmap, labels, pprof,
    time_series,
};

/// Runs a query on one block, or on the rows in an ingester's memory. Dropping the future cancels the query the next time that it yields or
/// reads.
///
/// Fails with [`ProfileSourceError::Damaged`] if the source cannot be read, and with `resource_exhausted` if the answer would exceed a
/// limit.
#[boxed]
pub async fn execute_query(
    source: &dyn ProfileSource,
    query: &PartialQuery,
) -> Result<PartialResultWithStats, ProfileSourceError> {
    execute_query_with_cache(source, query, &QueryCacheHandle::default()).await
}

/// Like [`execute_query`], but reuses and stores intermediate results in `cache`.
#[boxed]
pub async fn execute_query_with_cache(
    source: &dyn ProfileSource,
    query: &PartialQuery,
    cache: &QueryCacheHandle,
) -> Result<PartialResultWithStats, ProfileSourceError> {
    // Apply the query's filters on span, trace and profile ids, and on processes, by wrapping `source` in views that hide non-matching
    // rows. The code for each kind of query then need not apply these filters.
    let of_ids = IdFilteredSource::new(source, query);
    let source = of_ids.as_ref().map_or(source, |subset| subset as &dyn ProfileSource);
    let subset = query.process_filter().map(|filter| ProcessFilteredSource { source, filter });
    let source = subset.as_ref().map_or(source, |subset| subset as &dyn ProfileSource);
    let mut stats = QueryStats::default();
    let result = match query {
        PartialQuery::LabelNames(selection) => {
            PartialResult::Strings(labels::query_label_names(source, query, selection).await?)
        }
        PartialQuery::LabelValues { selection, name } => {
            PartialResult::Strings(labels::query_label_values(source, query, selection, name).await?)
        }
        PartialQuery::Series { selection, label_names } => {
            PartialResult::LabelSets(labels::query_label_sets(source, query, selection, label_names).await?)
        }
        PartialQuery::Tree { filter, .. } => {
            let reader =
                TreeReader { sums: PartitionSumReader::with_filter(source, query, filter, cache), stats: &mut stats };
            PartialResult::Tree(reader.read_tree().await?)
        }
        PartialQuery::TreeSet { filter, demand, .. } => {
            let reader =
                TreeReader { sums: PartitionSumReader::with_filter(source, query, filter, cache), stats: &mut stats };
            PartialResult::TreeSet(Box::new(reader.read_tree_set(demand).await?))
        }
        PartialQuery::FunctionSums { filter, functions, is_by_service, may_defer, .. } => {
            let reader =
                TreeReader { sums: PartitionSumReader::with_filter(source, query, filter, cache), stats: &mut stats };
            PartialResult::FunctionSums(reader.read_function_sums(functions, *is_by_service, *may_defer).await?)
        }
        PartialQuery::Pprof { filter, go_pgo, shown, .. } => PartialResult::Pprof(
            pprof::export_pprof(source, query, filter, *go_pgo, shown.as_deref(), &mut stats).await?,
        ),
        PartialQuery::TimeSeries(series) => {
            PartialResult::TimeSeries(time_series::query_time_series(source, query, series, cache, &mut stats).await?)
        }
        PartialQuery::Coverage(pushes) => {
            PartialResult::Coverage(coverage::query_coverage(source, query, pushes, &mut stats).await?)
        }
        PartialQuery::FunctionSeries(series) => PartialResult::FunctionSeries(
            function_series::query_function_series(source, query, series, cache, &mut stats).await?,
        ),
        PartialQuery::Functions(index_query) => {
            PartialResult::Functions(functions::search_functions(source, query, index_query).await?)
        }
        PartialQuery::Heatmap(heatmap) => {
            PartialResult::Heatmap(heatmap::query_heatmap(source, query, heatmap, &mut stats).await?)
        }
        PartialQuery::TimeSpan(selection) => PartialResult::TimeSpan(time_span(source, query, selection)),
    };
    Ok(PartialResultWithStats { result, stats })
}

/// Computes the time span from the partitions' metadata, without reading any series.
fn time_span(
    source: &dyn ProfileSource,
    query: &PartialQuery,
    selection: &ProfileSelectionCriteria,
) -> Option<TimeSpan> {
    let filter = SeriesFilter::for_labels(query, selection);
    let spans = source.partitions().into_iter().filter(|partition| filter.may_match_partition(partition));
    spans
        .map(|partition| Some(TimeSpan { min: partition.min_time, max: partition.max_time }))
        .fold(None, TimeSpan::covering_both)
}
