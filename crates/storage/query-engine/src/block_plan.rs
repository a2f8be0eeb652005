//! Plans which parts of a block a query needs, before any of them is read. With the plan, a block in a remote store can be fetched in a few
//! round trips. The block's partitions can also be processed in parallel.

#![deny(clippy::wildcard_enum_match_arm)]

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use async_trait::async_trait;
use flamelake_block::meta::PartitionMeta;
use flamelake_block::reader::{
    BlockReader, PartitionDataToRead, PrefetchedBuffers, READ_AHEAD_BYTES_MAX, RowsWithIds, SampleFetchPlan,
    SampleFetchPlanner, SampleGranularity, SampleSelection,
};
use flamelake_block::sums::PrecomputedSumsKind;
use flamelake_model::TimestampNs;
use flamelake_model::rows::{OptionalSampleColumns, ProfileRow, SampleBatch, SeriesLabelsAndTimeRange};
use flamelake_model::sample_ids::CorrelationIdMatcher;
use flamelake_query_model::query::{Query, Reads, SampleFilter, SumDetail};
use flamelake_runtime::boxed;
use flamelake_symbols::{SymbolDetailLevel, SymbolSource};
use futures::FutureExt as _;

use crate::block_source::{block_part, partition_info};
use crate::grid::TimeGrid;
use crate::id_filter::ID_COLUMNS;
use crate::id_search::IdSearch;
use crate::labels::needs_series;
use crate::partition_sum::starts_from_sums;
use crate::process_filter::ProcessFilteredSource;
use crate::sample_filter::RowFilter;
use crate::select::{SeriesFilter, reads_rollups, select_series};
use crate::shown_functions::as_hiding_filter;
use crate::{PartitionInfo, ProfileSource, ProfileSourceError};

/// The cost of reading one series, profile or function row, relative to the cost of reading one sample.
const ROW_WORK: u64 = 16;

/// Keeps the prefetched bytes of some partitions in memory until it is dropped.
#[derive(Debug)]
pub struct PrefetchedData {
    /// Holds the tables that the query needs, such as those of series and symbols.
    pub tables: PrefetchedBuffers,
    /// Holds the samples. It is empty if they were not prefetched.
    pub samples: PrefetchedBuffers,
    /// Where the samples are in the block. It is empty if they have not been located.
    pub sample_plan: SampleFetchPlan,
}

/// Lists which tables and partitions of a block one query reads.
#[derive(Debug)]
pub struct BlockReadPlan {
    /// The numbers of the partitions that may contain matching rows, in ascending order.
    parts: Vec<u16>,
    needs: PartitionDataToRead,
    /// Keeps the block's prefetched tables of series, profiles and precomputed sums in memory. It is set if planning had to read the
    /// series' labels to find the matching partitions.
    index: Option<PrefetchedBuffers>,
    /// The rows that may have the span ids or trace ids that the query selects. All rows count in a partition that is not listed.
    rows_with_ids: RowsWithIds,
}

impl BlockReadPlan {
    /// Plans which parts of the block the query reads. `source` is the block, or a view that exposes only some of its partitions. Returns
    /// `None` if the query can be answered from the block's metadata (`block.json`) alone.
    ///
    /// # Errors
    /// Fails like [`execute_query`](crate::execute_query()).
    #[boxed]
    pub async fn for_query(
        reader: &BlockReader,
        source: &dyn ProfileSource,
        query: &Query,
    ) -> Result<Option<Self>, ProfileSourceError> {
        let Some((mut needs, filter)) = needs(query) else { return Ok(None) };
        let mut admitted = source.partitions();
        admitted.retain(|partition| filter.may_match_partition(partition));
        // Addresses without a function name make a query need the location tree in three cases: a function search lists them, a filter
        // cannot hide them by name, or uploaded debug information resolves them.
        let minds_addresses = needs.functions || needs.symbols == Some(SymbolDetailLevel::Frames);
        let has_addresses = minds_addresses && admitted.iter().any(|it| !it.native_build_ids.is_empty());
        if has_addresses || (has_symbols(needs) && has_uploaded_names(source, &admitted).await?) {
            needs.symbols = Some(SymbolDetailLevel::Locations);
        }
        // Partition numbers in a block have 16 bits.
        let parts: Vec<u16> = admitted.iter().filter_map(|partition| u16::try_from(partition.part).ok()).collect();
        let search = IdSearch::new(query);
        let may_skip_partitions = search.as_ref().is_some_and(|search| search.may_skip_partitions);
        let match_labels = async {
            if filter.selects_only_by_service() || needs == PartitionDataToRead::default() {
                return Ok(None);
            }
            // A search for an id skips most partitions, so it does not fetch their profiles yet.
            let index_needs = if may_skip_partitions { PartitionDataToRead::default() } else { needs };
            let index = reader.prefetch_index(&parts, index_needs).boxed().await?;
            let selected = select_series(&PartitionSubsetView::new(reader, &parts), &filter).await?;
            Ok::<_, ProfileSourceError>(Some((index, selected)))
        };
        let find_ids = async {
            let Some(search) = &search else { return Ok(RowsWithIds::default()) };
            Ok(reader.find_rows_with_ids(&parts, &search.required, filter.from, filter.to).await?)
        };
        let (matched, rows_with_ids) = futures::try_join!(match_labels, find_ids)?;

        let mut plan = Self { parts, needs, index: None, rows_with_ids };
        if let Some((index, selected)) = matched {
            plan.index = Some(index);
            plan.parts = selected.iter().filter_map(|partition| u16::try_from(partition.part).ok()).collect();
            for partition in selected.iter().filter(|it| search.as_ref().is_some_and(|search| !search.applies_to(it))) {
                plan.rows_with_ids.by_partition.remove(&(partition.part as u16));
            }
        } else if search.is_none() && needs.samples.is_some() {
            plan.needs.range_of_whole_services = Some((filter.from, filter.to));
        }
        if may_skip_partitions {
            plan.parts.retain(|part| plan.rows_with_ids.by_partition.get(part).is_none_or(|rows| !rows.is_empty()));
        }
        Ok(Some(plan))
    }

    /// Returns the source on which the query runs for the partitions `partition_numbers`, which must be in ascending order. It leaves out
    /// samples that cannot have the query's ids.
    pub fn view<'a>(&'a self, reader: &'a BlockReader, partition_numbers: &'a [u16]) -> PartitionSubsetView<'a> {
        let rows_with_ids = Some(&self.rows_with_ids.by_partition);
        PartitionSubsetView { rows_with_ids, ..PartitionSubsetView::new(reader, partition_numbers) }
    }

    /// Estimates the cost of running the query on one partition. The unit is the time that it takes to add up one sample.
    pub fn estimate_partition_cost(&self, reader: &BlockReader, partition_number: u16) -> u64 {
        let Some(partition) = reader.meta().partitions.get(usize::from(partition_number)) else { return 0 };
        // If the query reads samples, estimate its cost by the number of samples alone. The estimate decides how many parallel tasks are
        // used. Each task fetches its samples with a separate request, so further tasks pay off only if there are many samples.
        if self.needs.samples.is_some() {
            return partition.samples;
        }
        let if_read = |is_read: bool, rows: u64| if is_read { rows } else { 0 };
        let rows = partition
            .series
            .saturating_add(if_read(self.needs.profiles, partition.profiles))
            .saturating_add(if_read(self.needs.functions, partition.tables.functions.count));
        rows.saturating_mul(ROW_WORK)
    }

    /// Returns the partitions on which one call of the engine runs for `batch`. These are usually the batch itself. If the query
    /// [needs whole services](Query::needs_whole_services), all partitions of a service run with the batch that has its first.
    pub fn list_partitions_to_run(&self, reader: &BlockReader, query: &Query, batch: &[u16]) -> Vec<u16> {
        if !query.needs_whole_services() {
            return batch.to_vec();
        }
        let mut first_parts = std::collections::HashMap::new();
        let runs_now = |part: &u16| {
            let service = &reader.meta().partitions[usize::from(*part)].service_name;
            batch.binary_search(first_parts.entry(service).or_insert(*part)).is_ok()
        };
        self.parts.iter().copied().filter(runs_now).collect()
    }

    /// Splits the planned partitions into batches that are each small enough to be prefetched at once.
    ///
    /// # Errors
    /// Fails like [`execute_query`](crate::execute_query()).
    pub fn split_into_prefetch_batches(&self, reader: &BlockReader) -> Result<Vec<&[u16]>, ProfileSourceError> {
        Ok(reader.group_partitions_for_read_ahead(&self.parts, self.needs)?)
    }

    /// Prefetches the tables that the query needs from the partitions `partition_numbers`, and their samples if possible. The fetched bytes
    /// stay in memory until the result is dropped.
    ///
    /// # Errors
    /// Fails like [`execute_query`](crate::execute_query()).
    #[boxed]
    pub async fn prefetch_query_inputs(
        &self,
        reader: &BlockReader,
        query: &Query,
        partition_numbers: &[u16],
    ) -> Result<PrefetchedData, ProfileSourceError> {
        let tables =
            async { Ok::<_, ProfileSourceError>(reader.read_ahead(partition_numbers, self.needs).boxed().await?) };
        if self.index.is_none() && !reader.is_index_cached(partition_numbers) {
            return Ok(PrefetchedData {
                tables: tables.await?,
                samples: PrefetchedBuffers::default(),
                sample_plan: SampleFetchPlan::default(),
            });
        }
        // The table that locates each profile's samples is already prefetched or cached, so the samples can be fetched together with the
        // other tables. If the samples are too large to prefetch, the caller fetches them later in several steps.
        let samples = async {
            let plan = self.locate_samples(reader, query, partition_numbers).await?;
            let fits =
                plan.leading_partitions_that_fit(reader, partition_numbers, READ_AHEAD_BYTES_MAX).boxed().await?
                    == partition_numbers;
            let ahead = if fits {
                plan.prefetch_samples(reader, partition_numbers).boxed().await?
            } else {
                PrefetchedBuffers::default()
            };
            Ok((ahead, plan))
        };
        let (tables, (samples, plan)) = futures::try_join!(tables, samples)?;
        Ok(PrefetchedData { tables, samples, sample_plan: plan })
    }

    /// Works out which samples of the partitions `partition_numbers` must still be fetched for the query, and where they are in the block.
    ///
    /// # Errors
    /// Fails like [`execute_query`](crate::execute_query()).
    #[boxed]
    pub async fn locate_samples(
        &self,
        reader: &BlockReader,
        query: &Query,
        partition_numbers: &[u16],
    ) -> Result<SampleFetchPlan, ProfileSourceError> {
        let Some((samples, (_, filter))) = self.needs.samples.zip(needs(query)) else {
            return Ok(SampleFetchPlan::default());
        };
        let has_sums = |part: &u16| reader.meta().partitions[usize::from(*part)].tables.service_step_s > 0;
        let sums = filter.sums.filter(|_| partition_numbers.iter().any(has_sums));
        let view = self.view(reader, partition_numbers);
        let mut planner = SampleFetchPlanner::new(reader, samples);
        for partition in select_series(&view, &filter).await? {
            let partition_number = partition.part as u16;
            if let Some(PrecomputedSumsKind::Stacks(cells)) = sums {
                planner.add_service_rollups(partition_number, &partition.series, cells).await?;
                continue;
            }
            // The time range of a read decides which rollups it uses. So plan the same reads as the query will make.
            let series_by_range = match query.process_filter() {
                Some(processes) => {
                    let source = ProcessFilteredSource { source: &view, filter: processes };
                    source.plan(partition.part, &partition.series, filter.from, filter.to).await?
                }
                None => BTreeMap::from([((filter.from, filter.to), partition.series)]),
            };
            let stored = &reader.meta().partitions[usize::from(partition_number)];
            for (range, series) in &series_by_range {
                for (from, to) in split_into_reads(query, samples, stored, *range) {
                    planner.add_samples(view.select(partition_number, series, from, to)).await?;
                }
            }
        }
        Ok(planner.finish())
    }
}

/// Divides a time range into the ranges for which a query reads a partition's rollups. A query for sums over time reads each bucket alone.
fn split_into_reads(
    query: &Query,
    samples: SampleGranularity,
    partition: &PartitionMeta,
    (from, to): (TimestampNs, TimestampNs),
) -> Vec<(TimestampNs, TimestampNs)> {
    let uses_rollups = samples == SampleGranularity::Summed && !partition.tables.rollups.is_empty();
    if let Reads::SumsOverTime(series) = query.reads()
        && uses_rollups
        && !starts_from_sums(query)
    {
        let grid = TimeGrid::new(query.selection.range, series.step_ms).clip_to(query.filter.within);
        // The range can end after the last bucket.
        let last_ns = to.0.min(partition.max_time_ns);
        let first = grid.bucket(from.0.max(partition.min_time_ns));
        let next =
            |bucket: &u64| grid.bucket(grid.bucket_bounds(*bucket).1.0.checked_add(1).filter(|it| *it <= last_ns)?);
        let bounds = std::iter::successors(first, next).map(|bucket| grid.bucket_bounds(bucket));
        return bounds.map(|(first, last)| (first.max(from), last.min(to))).collect();
    }
    vec![(from, to)]
}

/// Whether the answer to a query can depend on the names of functions.
pub fn query_needs_symbols(query: &Query) -> bool {
    needs(query).is_some_and(|(needs, _)| has_symbols(needs))
}

fn has_symbols(needs: PartitionDataToRead) -> bool {
    needs.symbols.is_some() || needs.functions
}

async fn has_uploaded_names(
    source: &dyn ProfileSource,
    partitions: &[PartitionInfo],
) -> Result<bool, ProfileSourceError> {
    for partition in partitions.iter().filter(|partition| !partition.native_build_ids.is_empty()) {
        if source.debug_info_version(partition.part).await?.is_some() {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns which tables of a block the query reads, and the filter that selects its series. Returns `None` if the block's metadata
/// (`block.json`) is enough to answer the query.
fn needs(query: &Query) -> Option<(PartitionDataToRead, SeriesFilter<'_>)> {
    // A query with a stack filter also needs the table of code locations. The filter can match source files and binaries, and the tree of
    // functions has only function names.
    let functions =
        if query.stack_filter().is_some() { SymbolDetailLevel::Locations } else { SymbolDetailLevel::Functions };
    let totals = PartitionDataToRead { profiles: true, ..PartitionDataToRead::default() };
    let stacks = |symbols, samples| PartitionDataToRead { symbols: Some(symbols), samples: Some(samples), ..totals };
    let filter = &query.filter;
    let needs = match query.reads() {
        Reads::Metadata => return None,
        Reads::Labels { .. } => {
            return needs_series(query).then(|| (PartitionDataToRead::default(), SeriesFilter::for_labels(query)));
        }
        Reads::FunctionNames => {
            let needs = PartitionDataToRead { functions: true, ..PartitionDataToRead::default() };
            return Some((needs, SeriesFilter::for_labels(query)));
        }
        Reads::Rows { with_ids } => PartitionDataToRead { profiles: with_ids, ..PartitionDataToRead::default() },
        Reads::Totals | Reads::Pushes(_) => totals,
        Reads::SpanIds => PartitionDataToRead { samples: Some(SampleGranularity::Each(ID_COLUMNS)), ..totals },
        Reads::StacksOfEachProfile => stacks(functions, SampleGranularity::Each(OptionalSampleColumns::default())),
        Reads::Sums(SumDetail::Functions) if as_hiding_filter(filter).is_some() => {
            stacks(SymbolDetailLevel::Frames, samples(filter))
        }
        Reads::Sums(SumDetail::Functions | SumDetail::Paths) => stacks(functions, samples(filter)),
        Reads::Sums(SumDetail::Locations) => stacks(SymbolDetailLevel::Locations, samples(filter)),
        Reads::SumsOverTime(series) if reads_rollups(query, series) => stacks(functions, SampleGranularity::Summed),
        Reads::SumsOverTime(_) => stacks(functions, SampleGranularity::Each(RowFilter::new(filter).columns())),
    };
    let selects_ids = !CorrelationIdMatcher::from_selector(&query.selection.selector).is_empty();
    let samples = if selects_ids { Some(SampleGranularity::Each(ID_COLUMNS)) } else { needs.samples };
    let filter = SeriesFilter::for_values(query);
    Some((PartitionDataToRead { samples, sums: filter.sums, ..needs }, filter))
}

fn samples(filter: &SampleFilter) -> SampleGranularity {
    let rows = RowFilter::new(filter);
    if rows.accepts_all() { SampleGranularity::Summed } else { SampleGranularity::Each(rows.columns()) }
}

/// A view of a block that exposes only a subset of the block's partitions.
pub struct PartitionSubsetView<'a> {
    block: &'a BlockReader,
    parts: &'a [u16],
    /// See [`BlockReadPlan::view`].
    rows_with_ids: Option<&'a BTreeMap<u16, Vec<Range<u64>>>>,
}

impl std::fmt::Debug for PartitionSubsetView<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("PartitionSubsetView").field("block", &self.source().name()).field("parts", &self.parts).finish()
    }
}

impl<'a> PartitionSubsetView<'a> {
    /// Creates a view of the partitions `partition_numbers`, which must be in ascending order.
    pub fn new(block: &'a BlockReader, partition_numbers: &'a [u16]) -> Self {
        Self { block, parts: partition_numbers, rows_with_ids: None }
    }

    fn select<'s>(&'s self, part: u16, series: &'s [u32], from: TimestampNs, to: TimestampNs) -> SampleSelection<'s> {
        let rows_with_ids = self.rows_with_ids.and_then(|rows| rows.get(&part)).map(Vec::as_slice);
        SampleSelection { partition_number: part, series_indexes: series, from, to, rows_with_ids }
    }

    fn source(&self) -> &dyn ProfileSource {
        self.block
    }
}

#[async_trait]
impl ProfileSource for PartitionSubsetView<'_> {
    fn name(&self) -> String {
        self.source().name()
    }

    fn sums(&self) -> Option<&BlockReader> {
        self.source().sums()
    }

    fn partitions(&self) -> Vec<PartitionInfo> {
        let meta = self.block.meta();
        let partitions = self.parts.iter().filter_map(|part| meta.partitions.get(usize::from(*part)));
        partitions.map(|partition| partition_info(meta.ulid, partition)).collect()
    }

    async fn series(&self, part: u32) -> Result<Arc<[SeriesLabelsAndTimeRange]>, ProfileSourceError> {
        self.source().series(part).await
    }

    async fn profiles(
        &self,
        part: u32,
        series: &[u32],
        from: TimestampNs,
        to: TimestampNs,
        sink: &mut (dyn for<'r> FnMut(u32, &'r [ProfileRow]) + Send),
    ) -> Result<(), ProfileSourceError> {
        self.source().profiles(part, series, from, to, sink).await
    }

    async fn samples(
        &self,
        part: u32,
        series: &[u32],
        from: TimestampNs,
        to: TimestampNs,
        columns: OptionalSampleColumns,
        sink: &mut (dyn for<'r> FnMut(SampleBatch<'r>) + Send),
    ) -> Result<(), ProfileSourceError> {
        Ok(self.block.read_selected_samples(self.select(block_part(part)?, series, from, to), columns, sink).await?)
    }

    async fn summed(
        &self,
        part: u32,
        series: &[u32],
        from: TimestampNs,
        to: TimestampNs,
        sink: &mut (dyn for<'r> FnMut(SampleBatch<'r>) + Send),
    ) -> Result<(), ProfileSourceError> {
        self.source().summed(part, series, from, to, sink).await
    }

    async fn symbols(&self, part: u32, detail: SymbolDetailLevel) -> Result<Arc<dyn SymbolSource>, ProfileSourceError> {
        self.source().symbols(part, detail).await
    }

    async fn functions(
        &self,
        part: u32,
        sink: &mut (dyn for<'r> FnMut(&'r str, &'r str) + Send),
    ) -> Result<(), ProfileSourceError> {
        self.source().functions(part, sink).await
    }
}
