//! What a querier asks of ingesters and store-gateways (docs/design/queries.md). A query is a selection, a filter and a kind.
//!
//! Each answers with an exact partial result. Nothing is rounded or rendered until the querier has merged them all. Until then, sums are
//! `i64` and wrap on overflow.

pub mod kind;
mod result;

use std::sync::Arc;

use flamelake_model::process::ProcessFilter;
use flamelake_model::{TimeRange, TimestampMs, TimestampNs};

use self::kind::QueryKind;
pub use self::kind::{CachedBlocks, Kind, Reads, SumDetail, TenantLabel};
pub(crate) use self::result::Merging;
pub use self::result::{PartialAnswer, PartialResult, QueryStats};
pub use crate::function_series::{
    AllFunctionsTotalSeries, FunctionSeriesPoint, FunctionSeriesResult, FunctionTimeSeries,
};
use crate::result_limits::ResultSizeLimits;
pub use crate::selection::{SampleFilter, Selection};
use crate::stack_filter::StackFilter;
pub use crate::time_series::{Exemplar, ExemplarKind, PartialTimeSeries, PartialTimeSeriesPoint};

/// A validated query. Code that works with one kind only names that kind as `K`.
#[derive(Clone, Debug, Hash)]
pub struct Query<K = Kind> {
    /// The profiles to read.
    pub selection: Selection,
    /// The samples to count.
    pub filter: SampleFilter,
    /// What to compute from them.
    pub kind: K,
}

/// A query for the totals of profiles over time.
pub type TimeSeriesQuery = Query<kind::TimeSeries>;
/// A query for the values of functions over time.
pub type FunctionSeriesQuery = Query<kind::FunctionSeries>;
/// A query for single profiles or spans.
pub type HeatmapQuery = Query<kind::Heatmap>;
/// A query for the cells of a heatmap.
pub type HeatmapCellsQuery = Query<kind::HeatmapCells>;

impl<K: QueryKind> From<Query<K>> for Query {
    fn from(Query { selection, filter, kind }: Query<K>) -> Self {
        Self { selection, filter, kind: kind.into() }
    }
}

impl Query {
    /// Creates a query that counts all samples of the selection.
    pub fn new(selection: Selection, kind: impl Into<Kind>) -> Self {
        Self { selection, filter: SampleFilter::default(), kind: kind.into() }
    }

    /// Replaces the filter.
    #[must_use]
    pub fn with_filter(self, filter: SampleFilter) -> Self {
        Self { filter, ..self }
    }

    /// Says which stored data the query needs.
    pub fn reads(&self) -> Reads<'_> {
        self.kind.reads(&self.filter)
    }

    /// Returns the first and the last time of the profiles that the query reads. Code that skips blocks or profiles must use this, because
    /// time buckets can reach beyond the selection's range (docs/compatibility/query.md#time-series).
    pub fn scan_time_range(&self) -> (TimestampNs, TimestampNs) {
        self.kind.scan_time_range(&self.selection, &self.filter)
    }

    /// Returns the same query without the profiles from before `oldest`, or `None` if no time is left. Time buckets keep their places, so
    /// that the results of both queries can be merged.
    pub fn without_profiles_before(&self, oldest: TimestampMs) -> Option<Self> {
        let cut = |range: TimeRange| TimeRange::new(range.start().max(oldest), range.end()).ok();
        let range = cut(self.selection.range)?;
        let mut query = self.clone();
        match self.kind {
            Kind::TimeSeries(_) | Kind::Heatmap(_) | Kind::HeatmapCells(_) | Kind::FunctionSeries(_) => {
                query.filter.within = Some(cut(self.filter.within.unwrap_or(TimeRange::since(oldest)))?);
            }
            Kind::LabelNames(_)
            | Kind::LabelValues(_)
            | Kind::LabelSets(_)
            | Kind::TimeSpan(_)
            | Kind::FunctionSearch(_)
            | Kind::Coverage(_)
            | Kind::CallTree(_)
            | Kind::Table(_)
            | Kind::RowList(_)
            | Kind::Pprof(_) => query.selection.range = range,
        }
        Some(query)
    }

    /// Returns the form under which the answer from `blocks` is cached. All queries that get the same answer from them have the same form.
    /// Returns `None` if the answer is not worth caching.
    pub fn to_cache_key(&self, blocks: CachedBlocks) -> Option<Self> {
        self.kind.to_cache_key(&self.selection, &self.filter, blocks)
    }

    /// Whether one call of the engine must get all partitions that a service has in a block. The compactor divides a large service by
    /// series, so the rows of one profile can be in several partitions.
    pub fn needs_whole_services(&self) -> bool {
        let has_exemplars = matches!(&self.kind, Kind::TimeSeries(series) if series.exemplars != ExemplarKind::None);
        has_exemplars || matches!(self.kind, Kind::HeatmapCells(_))
    }

    /// Returns the result for no rows.
    pub fn empty_result(&self) -> PartialResult {
        self.kind.empty_result(&ResultSizeLimits::for_memory_limit(u64::MAX))
    }

    /// Returns the filter on processes, if there is one.
    pub fn process_filter(&self) -> Option<&ProcessFilter> {
        self.filter.processes.as_deref()
    }

    /// Returns the filter on stacks, if there is one.
    pub fn stack_filter(&self) -> Option<&Arc<StackFilter>> {
        self.filter.stacks.as_ref()
    }

    /// Changes the bytes up to which another process may answer with whole sums in place of a partial top-k list. Only call trees have that limit.
    pub fn limit_whole_sums(&mut self, change: impl FnOnce(usize) -> usize) {
        if let Kind::CallTree(tree) = &mut self.kind
            && let Some(whole) = &mut tree.demand.whole
        {
            whole.bytes_max = change(whole.bytes_max);
        }
    }
}
