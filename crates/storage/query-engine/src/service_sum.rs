//! Adds up the samples of one service across many blocks (docs/design/queries.md#a-service-is-summed-once). The result has one symbol table
//! for all versions of the service.
//!
//! Queries can run on the result as if it were a block with a single profile. Over a long time range, filters, flame graphs and tables then
//! process the service's stacks once, instead of once per daily block.

use std::sync::Arc;

use async_trait::async_trait;
use flamelake_model::rows::{OptionalSampleColumns, ProfileRow, SampleBatch, SeriesLabelsAndTimeRange};
use flamelake_model::sample_ids::CorrelationIdMatcher;
use flamelake_model::selector::Selector;
use flamelake_model::{Labels, ProfileId, TimeRange, TimestampNs, label_name};
use flamelake_query_model::query::{PartialAnswer, Query, QueryStats, SampleFilter, Selection, kind};
use flamelake_runtime::{boxed, yield_to_other_tasks};
use flamelake_symbols::{SymbolDetailLevel, SymbolSource, SymbolTable, SymbolTableSnapshot};
use parking_lot::Mutex;

use crate::partition_sum::is_one_sum_per_service;
use crate::process_filter::ProcessFilteredSource;
use crate::sample_filter::RowFilter;
use crate::select::{SeriesFilter, select_series};
use crate::stack_sums::{StackSums, sum_stacks};
use crate::{
    BlocksKey, CacheableQueryResult, Keyed, PartitionInfo, ProfileSource, ProfileSourceError, QueryContext,
    execute_query_in_context,
};

/// The samples that a query selects from one service, added up by stack across many blocks. Only samples with a positive value count.
#[derive(Debug)]
pub struct ServiceSum {
    series: Arc<[SeriesLabelsAndTimeRange]>,
    symbols: SymbolTableSnapshot,
    stacks: Vec<u32>,
    values: Vec<i64>,
    /// The number of profiles and samples that were read to compute the sum.
    stats: QueryStats,
}

/// The result of [`ServiceSumBuilder::finish`].
#[derive(Debug)]
pub struct BuiltServiceSum {
    /// The summed samples.
    pub sum: ServiceSum,
    /// Whether `sum` includes everything that was added. It is false if [`ServiceSumBuilder::add_samples_and_spill`] reached the memory
    /// limit, and has already returned some of the sums.
    pub is_complete: bool,
}

/// Builds a [`ServiceSum`]. Several tasks may add their blocks at the same time.
#[derive(Debug)]
pub struct ServiceSumBuilder {
    /// A query that selects the rows to sum, and that reads their symbols in full detail.
    query: Arc<Query>,
    series: Arc<[SeriesLabelsAndTimeRange]>,
    bytes_max: usize,
    growing: Mutex<GrowingSum>,
}

#[derive(Debug, Default)]
struct GrowingSum {
    symbols: SymbolTable,
    /// The sum of each stack's values, indexed by stack id. It wraps around on overflow.
    sums: Vec<i64>,
    stats: QueryStats,
    /// Whether these sums lack the samples that were added first. That happens if the builder reached its memory limit, returned the
    /// earlier sums to the caller, and started again.
    is_rest: bool,
}

impl ServiceSumBuilder {
    /// Creates a builder that adds up the samples which `query` selects in `range`, using at most about `memory_bytes_max` bytes.
    /// Returns `None` if the query needs more detail than one total value per stack, or if other queries are unlikely to reuse the
    /// result.
    pub fn for_query_if_cacheable(query: &Query, range: TimeRange, memory_bytes_max: usize) -> Option<Self> {
        let selection = &query.selection;
        let filter = &query.filter;
        let has_whole_profiles =
            RowFilter::new(filter).accepts_all() && CorrelationIdMatcher::from_selector(&selection.selector).is_empty();
        let is_one_process = filter.processes.as_ref().is_some_and(|processes| processes.ranges.len() <= 1);
        if !is_one_sum_per_service(query) || !has_whole_profiles || is_one_process {
            return None;
        }
        let service = selection.selector.find_required_value(label_name::SERVICE_NAME)?;
        let id = selection.profile_type.as_ref()?.to_string();
        let labels = Labels::from_pairs([(label_name::PROFILE_TYPE, &*id), (label_name::SERVICE_NAME, service)]);
        let series = Arc::from([SeriesLabelsAndTimeRange::new(labels, range.start_ns(), range.start_ns())]);
        let query = Arc::new(
            Query::new(Selection { range, ..selection.clone() }, kind::Pprof::default())
                .with_filter(SampleFilter { processes: filter.processes.clone(), ..SampleFilter::default() }),
        );
        Some(Self { query, series, bytes_max: memory_bytes_max, growing: Mutex::default() })
    }

    /// Returns the query that selects the samples to add up, and that reads their symbols. Callers use it as the cache key of the result,
    /// and to plan what to fetch from each block.
    pub fn sample_selection_query(&self) -> &Arc<Query> {
        &self.query
    }

    /// Returns the current memory use of the builder, in bytes.
    pub fn memory_bytes(&self) -> usize {
        self.growing.lock().memory_bytes()
    }

    /// Adds the samples of `source` to the sum. `query` must be [`Self::sample_selection_query`], or select the same rows of `source`.
    ///
    /// Whenever the sum exceeds its memory limit, the builder finishes it and starts an empty one. The sums that were finished in this way
    /// are returned.
    ///
    /// # Errors
    /// Fails like [`execute_query`](crate::execute_query()).
    #[boxed]
    pub async fn add_samples_and_spill(
        &self,
        source: &dyn ProfileSource,
        query: &Query,
    ) -> Result<Vec<ServiceSum>, ProfileSourceError> {
        let subset = query.process_filter().map(|filter| ProcessFilteredSource { source, filter });
        let source = subset.as_ref().map_or(source, |subset| subset as &dyn ProfileSource);
        let series_filter = SeriesFilter::for_values(query);
        let all = SampleFilter::default();
        let mut full = Vec::new();
        for partition in select_series(source, &series_filter).await? {
            let symbols = source.symbols(partition.part, SymbolDetailLevel::Locations).await?;
            let mut stats = QueryStats::default();
            let sums = StackSums::with_partial_sums(symbols.stack_count());
            let values = sum_stacks(source, &partition, &series_filter, &all, sums, true, &mut stats).await?;
            full.extend(self.add_partition(&*symbols, values.into_parts(), &stats));
            yield_to_other_tasks().await;
        }
        Ok(full)
    }

    fn add_partition(
        &self,
        symbols: &dyn SymbolSource,
        mut values: Vec<(u32, i64)>,
        read: &QueryStats,
    ) -> Option<ServiceSum> {
        let mut growing = self.growing.lock();
        growing.symbols.import_stacks_ignoring_build_ids(symbols, &mut values);
        let GrowingSum { symbols, sums, stats, .. } = &mut *growing;
        sums.resize(symbols.stack_count() as usize, 0);
        for (stack, value) in values {
            sums[stack as usize] = sums[stack as usize].wrapping_add(value);
        }
        stats.profiles += read.profiles;
        stats.samples += read.samples;
        let rest = || GrowingSum { is_rest: true, ..GrowingSum::default() };
        (growing.memory_bytes() > self.bytes_max).then(|| std::mem::replace(&mut *growing, rest()).freeze(&self.series))
    }

    /// Returns the summed samples that [`Self::add_samples_and_spill`] has not already returned.
    pub fn finish(&self) -> BuiltServiceSum {
        let growing = std::mem::take(&mut *self.growing.lock());
        let is_complete = !growing.is_rest;
        BuiltServiceSum { sum: growing.freeze(&self.series), is_complete }
    }
}

impl GrowingSum {
    fn memory_bytes(&self) -> usize {
        self.symbols.memory_bytes() + size_of_val(&self.sums[..])
    }

    fn freeze(self, series: &Arc<[SeriesLabelsAndTimeRange]>) -> ServiceSum {
        let mut stacks = Vec::new();
        let mut values = Vec::new();
        for (stack, sum) in (0..).zip(self.sums).filter(|(_, sum)| *sum != 0) {
            // A sum of positive values can overflow and become negative, and queries ignore negative samples. So store such a sum as up to
            // three positive samples. Adding them overflows in the same way, and gives the original sum.
            let parts = if sum > 0 { [sum, 0, 0] } else { [i64::MAX, 1, sum - i64::MIN] };
            for part in parts.into_iter().take_while(|part| *part > 0) {
                stacks.push(stack);
                values.push(part);
            }
        }
        stacks.shrink_to_fit();
        values.shrink_to_fit();
        ServiceSum { series: Arc::clone(series), symbols: self.symbols.snapshot(), stacks, values, stats: self.stats }
    }
}

impl ServiceSum {
    /// Runs a query on these summed samples, with the same result as on the original blocks. The query must select the same rows as the one
    /// that was passed to [`ServiceSumBuilder::for_query_if_cacheable`].
    ///
    /// # Errors
    /// Fails like [`execute_query`](crate::execute_query()).
    pub async fn run_query(&self, query: &Query, context: &QueryContext) -> Result<PartialAnswer, ProfileSourceError> {
        let mut query = query.clone();
        query.selection.selector = Selector::all();
        query.filter.processes = None;
        Ok(PartialAnswer { stats: self.stats.clone(), ..execute_query_in_context(self, &query, context).await? })
    }

    /// Returns the memory use of the sum, in bytes.
    pub fn memory_bytes(&self) -> usize {
        self.symbols.memory_bytes() + size_of_val(&self.stacks[..]) + size_of_val(&self.values[..])
    }

    fn profile(&self) -> [ProfileRow; 1] {
        let time_ns = self.series[0].min_time.0;
        let id = ProfileId([0; 16]);
        let samples_end = self.stacks.len() as u32;
        [ProfileRow {
            time_ns,
            id,
            duration_ns: 0,
            period: 0,
            received_bytes: 0,
            total: 0,
            samples_start: 0,
            samples_end,
        }]
    }
}

impl Keyed for ServiceSum {
    type Key = BlocksKey;
}

impl CacheableQueryResult for ServiceSum {
    fn own_bytes(&self) -> usize {
        self.memory_bytes()
    }
}

/// These methods ignore their time range arguments. The summed samples appear as a single profile, which is in the time range of every
/// query that runs on them.
#[async_trait]
impl ProfileSource for ServiceSum {
    fn name(&self) -> String {
        "the sum of a service".to_owned()
    }

    fn partitions(&self) -> Vec<PartitionInfo> {
        let SeriesLabelsAndTimeRange { labels, min_time, max_time, .. } = &self.series[0];
        vec![PartitionInfo {
            part: 0,
            rows_id: None,
            service_name: labels.value_or_empty(label_name::SERVICE_NAME).into(),
            profile_types: vec![labels.value_or_empty(label_name::PROFILE_TYPE).into()],
            native_build_ids: Vec::new(),
            min_time: *min_time,
            max_time: *max_time,
        }]
    }

    async fn series(&self, _: u32) -> Result<Arc<[SeriesLabelsAndTimeRange]>, ProfileSourceError> {
        Ok(Arc::clone(&self.series))
    }

    async fn profiles(
        &self,
        _: u32,
        _: &[u32],
        _: TimestampNs,
        _: TimestampNs,
        sink: &mut (dyn for<'r> FnMut(u32, &'r [ProfileRow]) + Send),
    ) -> Result<(), ProfileSourceError> {
        sink(0, &self.profile());
        Ok(())
    }

    async fn samples(
        &self,
        _: u32,
        _: &[u32],
        _: TimestampNs,
        _: TimestampNs,
        _: OptionalSampleColumns,
        sink: &mut (dyn for<'r> FnMut(SampleBatch<'r>) + Send),
    ) -> Result<(), ProfileSourceError> {
        let profiles = &self.profile();
        let stacks = &self.stacks;
        let values = &self.values;
        sink(SampleBatch { series: 0, profiles, stacks, values, spans: &[], traces: &[] });
        Ok(())
    }

    async fn symbols(&self, _: u32, _: SymbolDetailLevel) -> Result<Arc<dyn SymbolSource>, ProfileSourceError> {
        Ok(Arc::new(self.symbols.clone()))
    }
}
