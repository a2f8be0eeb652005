//! Plans which parts of a block a query needs, before any of them is read. With the plan, a block in a remote store can be fetched in a few
//! round trips. The block's partitions can also be processed in parallel.

#![deny(clippy::wildcard_enum_match_arm)]

use std::sync::Arc;

use async_trait::async_trait;
use flamelake_block::reader::{
    BlockReader, PartitionDataToRead, PrefetchedBuffers, READ_AHEAD_BYTES_MAX, SampleFetchPlan, SampleGranularity,
    SelectedSeriesInPartition,
};
use flamelake_block::sums::PrecomputedSumsKind;
use flamelake_model::TimestampNs;
use flamelake_model::rows::{OptionalSampleColumns, ProfileRow, SampleBatch, SeriesLabelsAndTimeRange};
use flamelake_model::sample_ids::CorrelationIdMatcher;
use flamelake_query_model::query::{Query, Reads, SampleFilter, SumDetail};
use flamelake_runtime::boxed;
use flamelake_symbols::{SymbolDetailLevel, SymbolSource};
use futures::FutureExt as _;

use crate::block_source::partition_info;
use crate::id_filter::ID_COLUMNS;
use crate::labels::needs_series;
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
        let mut parts: Vec<u16> = admitted.iter().filter_map(|partition| u16::try_from(partition.part).ok()).collect();
        let mut index = None;
        if !filter.selects_only_by_service() && needs != PartitionDataToRead::default() {
            index = Some(reader.prefetch_index(&parts, needs).boxed().await?);
            let selected = select_series(&PartitionSubsetView::new(reader, &parts), &filter).await?;
            parts = selected.iter().filter_map(|partition| u16::try_from(partition.part).ok()).collect();
        }
        Ok(Some(Self { parts, needs, index }))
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
        if sums.is_none() && !reader.has_uncached_samples(partition_numbers, samples)? {
            return Ok(SampleFetchPlan::default());
        }
        let selected = select_series(&PartitionSubsetView::new(reader, partition_numbers), &filter).await?;
        let wanted: Vec<SelectedSeriesInPartition<'_>> = selected
            .iter()
            .map(|it| SelectedSeriesInPartition { partition_number: it.part as u16, series_indexes: &it.series })
            .collect();
        if let Some(PrecomputedSumsKind::Stacks(cells)) = sums {
            return Ok(reader.plan_service_rollup_fetch(&wanted, cells).await?);
        }
        Ok(reader.plan_sample_fetch(&wanted, filter.from, filter.to, samples).boxed().await?)
    }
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
}

impl std::fmt::Debug for PartitionSubsetView<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("PartitionSubsetView").field("block", &self.source().name()).field("parts", &self.parts).finish()
    }
}

impl<'a> PartitionSubsetView<'a> {
    /// Creates a view of the partitions `partition_numbers`, which must be in ascending order.
    pub fn new(block: &'a BlockReader, partition_numbers: &'a [u16]) -> Self {
        Self { block, parts: partition_numbers }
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
        self.source().samples(part, series, from, to, columns, sink).await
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
