//! Merges blocks into one block, or divides their rows among several blocks, by service or by time. All source blocks belong to one shard
//! (a subset of the tenant's services). The merge processes one partition at a time.
//!
//! At any moment, memory holds:
//!
//! - the index and symbols of one service from all sources,
//! - that service's rows, up to a limit,
//! - prefetched bytes of a few services,
//! - encoded output that does not yet fill a part of an upload.
//!
//! A service with more rows than the limit is read in slices of whole series. The slices still become one partition as long as the writer
//! has memory for their profiles and sums. A single series above the limit is split by time. Symbols are merged by content, and the block
//! writer renumbers them in preorder.
//!
//! A profile that is in several sources, because a retry reached two ingesters, is stored once. Duplicates have the same series and profile
//! id.

mod prefetch;
mod hourly;
mod results;
mod rows;
mod slices;
mod unknown_data;
mod uploads;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use flamelake_block::meta::{BlockMeta, Ulid};
use flamelake_block::partition::InMemoryPartition;
use flamelake_block::reader::{BlockReader, SalvageLevel};
use flamelake_block::writer::{FinishedBlock, block_folder};
use flamelake_catalog::DeletePredicate;
use flamelake_model::rows::ProfileRow;
use flamelake_model::{Labels, ProfileId, TenantId, TimeRange, TimestampNs};
use flamelake_object_storage::Bucket;
use flamelake_symbols::{SymbolDetailLevel, SymbolSource, SymbolTable};
use futures::future::BoxFuture;

use self::hourly::HourlySums;
use self::results::ResultBlocks;
use self::rows::RowsMerger;
use self::slices::{join_slices, slices};
use self::uploads::Uploads;
use crate::error::MergeError;
use crate::plan::MergeTask;

/// The bytes of memory that a merge needs per sample. The sample's stack id and value are held twice: once as read, and once while they are
/// encoded.
const SAMPLE_BYTES: u64 = 24;
/// The memory per buffered sample that may have a span id and a trace id.
const SAMPLE_WITH_IDS_BYTES: u64 = 72;
/// A merge may prefetch at most `1 / AHEAD_SHARE` of its memory limit for rows.
const AHEAD_SHARE: u64 = 4;
/// The block writer may buffer this many times the merge's memory limit for rows. It needs the buffer because it keeps some data of each
/// profile until all rows of the service are written.
const JOINED_FACTOR: u64 = 3;
/// Maximum number of source blocks that are opened at the same time.
const OPENS_AT_ONCE: usize = 16;
/// The memory per buffered profile.
const PROFILE_BYTES: u64 = 80;

/// The result of a merge.
#[derive(Debug)]
pub(crate) struct MergeOutput {
    pub(crate) blocks: Vec<MergedBlock>,
    pub(crate) counts: MergeCounts,
}

/// A merged block whose upload is not finished. Large files are uploaded in parts during the merge. Their last parts and the small files
/// are still missing from the bucket.
#[derive(Debug)]
pub(crate) struct MergedBlock {
    pub(crate) block: FinishedBlock,
    uploads: Uploads,
}

impl MergedBlock {
    /// Uploads the remaining data of all files. The block is complete once this succeeds.
    pub(crate) async fn upload(self) -> Result<Arc<BlockMeta>, MergeError> {
        self.uploads.finish(&self.block).await?;
        Ok(Arc::new(self.block.meta))
    }
}

/// Counts of the rows that a merge read from its source blocks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct MergeCounts {
    pub(crate) profiles: u64,
    pub(crate) samples: u64,
    /// Profiles that were dropped because an earlier source block has them too.
    pub(crate) duplicates: u64,
    /// Profiles that were dropped by a delete. `deleted_samples` counts their samples.
    pub(crate) deleted_profiles: u64,
    pub(crate) deleted_samples: u64,
    /// The hashes of the services of the deleted profiles.
    pub(crate) deleted_services: BTreeSet<u32>,
}

/// The data of one service (a partition) in one source block of a merge.
#[derive(Debug)]
struct Input {
    /// The index of the source block in the list of readers.
    source: usize,
    part: u16,
    /// Maps this source partition's stack ids to the ids in the merged symbol table. `None` if the ids are unchanged.
    stacks: Option<Vec<u32>>,
    /// The memory per buffered sample of this partition.
    sample_bytes: u64,
}

impl Input {
    /// The memory for a profile and its samples.
    fn row_bytes(&self, row: &ProfileRow) -> u64 {
        PROFILE_BYTES + row_samples(row) * self.sample_bytes
    }
}

/// One series of the merged block, with the location and size of its rows in the source blocks.
#[derive(Clone, Debug, Default)]
struct MergedSeries {
    labels: Labels,
    /// Where the series' rows come from. Each pair has the index of a source partition, and the series' id in that partition.
    from: Vec<(usize, u32)>,
    bytes: u64,
    profiles: u64,
    samples: u64,
    filter: RowFilter,
}

/// A set of profiles: for the labels of each series, the sorted profile ids.
pub type ProfileIdsBySeries = BTreeMap<Labels, Arc<[ProfileId]>>;

/// Which rows a merge writes.
#[derive(Clone, Copy, Debug)]
pub(crate) enum KeptRows<'a> {
    All,
    /// The rows that do not match a delete.
    Undeleted(&'a DeletePredicate),
    /// Only the listed profiles. The restore of a backup uses this to copy just the profiles that are missing from the current data.
    Listed(&'a ProfileIdsBySeries),
    /// Those of the listed profiles that can still be read from a damaged block.
    Salvaged(&'a ProfileIdsBySeries, SalvageLevel),
}

impl KeptRows<'_> {
    fn to_filter(self, block: &BlockMeta, series: &Labels) -> RowFilter {
        match self {
            Self::All => RowFilter::All,
            Self::Undeleted(predicate) => {
                predicate.time_range_to_delete(block, series).map_or(RowFilter::All, RowFilter::Outside)
            }
            Self::Listed(profiles) | Self::Salvaged(profiles, _) => {
                RowFilter::Listed(profiles.get(series).cloned().unwrap_or_default())
            }
        }
    }
}

/// Which rows of one series a merge writes.
#[derive(Clone, Debug, Default)]
enum RowFilter {
    #[default]
    All,
    Outside(TimeRange),
    Listed(Arc<[ProfileId]>),
}

impl RowFilter {
    fn drops(&self, row: &ProfileRow) -> bool {
        match self {
            Self::All => false,
            Self::Outside(range) => range.contains(TimestampNs(row.time_ns)),
            Self::Listed(ids) => ids.binary_search(&row.id).is_err(),
        }
    }
}

fn row_samples(row: &ProfileRow) -> u64 {
    u64::from(row.samples_end.saturating_sub(row.samples_start))
}

/// The sources and parameters of a merge.
#[derive(Debug)]
pub(crate) struct MergeJob<'a> {
    /// One block id for each block that the task writes.
    pub(crate) ulids: &'a [Ulid],
    pub(crate) task: &'a MergeTask,
    /// Whether all members of the cluster can read block format 2. If not, the result must be readable by every release.
    pub(crate) is_format_2: bool,
    /// Maximum size of the rows held in memory.
    pub(crate) rows_bytes_max: u64,
    pub(crate) kept: KeptRows<'a>,
    /// The source blocks whose unknown files and columns may be left out. Such data in any other source fails the merge.
    pub(crate) may_lose_unknown_data: &'a [Ulid],
}

/// Reads the source blocks and encodes the result blocks. If the result is divided by service, every subset of services (shard) gets a
/// block, even an empty one. If it is divided by time, a period without rows gets no block; a neighbouring block covers that period
/// instead.
pub(crate) fn merge<'a>(
    bucket: &'a Bucket,
    tenant: &'a TenantId,
    job: MergeJob<'a>,
) -> BoxFuture<'a, Result<MergeOutput, MergeError>> {
    Box::pin(async move {
        let uploads_of = |ulid: &Ulid| (*ulid, Uploads::new(bucket.clone(), block_folder(tenant, *ulid)));
        let mut uploads: BTreeMap<Ulid, Uploads> = job.ulids.iter().map(uploads_of).collect();
        match encode(bucket, tenant, job, &mut uploads).await {
            Ok((blocks, counts)) => {
                let with_uploads =
                    |block: FinishedBlock| Some(MergedBlock { uploads: uploads.remove(&block.meta.ulid)?, block });
                Ok(MergeOutput { blocks: blocks.into_iter().filter_map(with_uploads).collect(), counts })
            }
            Err(error) => {
                futures::future::join_all(uploads.into_values().map(Uploads::abort)).await;
                Err(error)
            }
        }
    })
}

async fn encode(
    bucket: &Bucket,
    tenant: &TenantId,
    job: MergeJob<'_>,
    uploads: &mut BTreeMap<Ulid, Uploads>,
) -> Result<(Vec<FinishedBlock>, MergeCounts), MergeError> {
    let MergeJob { ulids, task, is_format_2, rows_bytes_max, kept, may_lose_unknown_data } = job;
    let open = |block: Ulid| async move {
        let failed = |source| MergeError::Read { block, source };
        let reader = BlockReader::open(bucket.clone(), tenant, block).await.map_err(failed)?;
        match unknown_data::check(&reader, may_lose_unknown_data.contains(&block)).await {
            // The tables of a damaged block may be unreadable. The salvage decides whether it can do without them.
            Err(MergeError::Read { .. }) if matches!(kept, KeptRows::Salvaged(..)) => {}
            result => result?,
        }
        match kept {
            KeptRows::Salvaged(_, level) => reader.into_salvaging(level).await.map_err(failed),
            _ => Ok(reader),
        }
    };
    let mut readers = Vec::new();
    for some in task.job.blocks.chunks(OPENS_AT_ONCE) {
        readers.extend(futures::future::try_join_all(some.iter().copied().map(open)).await?);
    }
    let mut results = ResultBlocks::new(&readers, task, ulids, is_format_2)?;
    let mut counts = MergeCounts::default();
    let ahead_bytes_max = rows_bytes_max / AHEAD_SHARE;
    for run in prefetch::runs(&readers, inputs_by_service(&readers).await?, ahead_bytes_max)? {
        // The prefetched bytes stay in memory for as long as this guard exists.
        let _ahead = match kept {
            // A prefetch would run into the damaged bytes.
            KeptRows::Salvaged(..) => Vec::new(),
            _ => prefetch::fetch(&readers, &run, ahead_bytes_max).await?,
        };
        for (service, mut inputs) in run.services {
            let symbols = merge_symbols(&readers, &mut inputs).await?;
            let series = all_series(&readers, &inputs, kept).await?;
            let mut sums = match &task.hourly_labels {
                Some(labels) => Some(HourlySums::plan(&readers[0], &service, &series, labels).await?),
                None => None,
            };
            // When the merge converts rows into hourly sums, it holds both in memory. The rows that it reads then get only half of the
            // memory limit.
            let slice_bytes_max = if sums.is_some() { rows_bytes_max / 2 } else { rows_bytes_max };
            let slices = slices(&readers, &inputs, series, slice_bytes_max).await?;
            // A large service is read in several parts (slices). Normally, consecutive slices are joined into one partition of the new
            // block. When the merge creates hourly sums, a limit of 0 turns this off, because the sums already combine several slices.
            let joined_bytes_max = if sums.is_some() { 0 } else { rows_bytes_max.saturating_mul(JOINED_FACTOR) };
            let merger = RowsMerger::new(&readers, &inputs, rows_bytes_max);
            let mut partitions = join_slices(slices, joined_bytes_max).into_iter();
            while let Some(slices) = partitions.next() {
                for (at, period) in results.targets(&service, slices[0].period)? {
                    let Some(uploads) = uploads.get_mut(&ulids[at]) else { continue };
                    // The symbol table is written before the rows, and must contain only the stacks that these rows use. If the rows are
                    // read in several parts, an extra pass over all parts must find those stacks first.
                    let mut used = match slices.len() {
                        1 => None,
                        _ => Some(merger.find_used_stacks(&slices, period, &*symbols).await?),
                    };
                    for slice in &slices {
                        let mut series = merger.rows(slice, period, &mut counts).await?;
                        series.retain(|one| !one.profiles.is_empty());
                        if let Some(sums) = &mut sums {
                            for one in std::mem::take(&mut series) {
                                sums.add(&one);
                                flamelake_runtime::yield_to_other_tasks().await;
                            }
                            // Write the accumulated hourly sums once all rows of the service have been read. Write them earlier if they
                            // take more than half of the memory limit for rows.
                            if partitions.len() == 0 || sums.bytes() > rows_bytes_max / 2 {
                                series = sums.take();
                            }
                        }
                        if !series.is_empty() {
                            let rows = InMemoryPartition {
                                service_name: service.clone(),
                                symbols: Arc::clone(&symbols),
                                series,
                            };
                            uploads.add(results.write(at, rows, used.take()).await?).await?;
                        }
                    }
                    uploads.add(results.end_partition(at).await?).await?;
                }
            }
            for input in inputs {
                readers[input.source].evict_partition(input.part);
            }
        }
    }
    Ok((results.finish(tenant, &readers).await?, counts))
}

/// Groups the partitions of all source blocks by the service whose data they hold. Within a service, they are in the order of the source
/// blocks.
async fn inputs_by_service(readers: &[BlockReader]) -> Result<BTreeMap<String, Vec<Input>>, MergeError> {
    let mut services: BTreeMap<String, Vec<Input>> = BTreeMap::new();
    for (source, reader) in readers.iter().enumerate() {
        for partition in reader.meta().partitions.iter().filter(|partition| !reader.is_partition_lost(partition.part)) {
            let has_ids = reader.may_have_span_or_trace_ids(partition.part).await;
            let has_ids = has_ids.map_err(|source| MergeError::Read { block: reader.meta().ulid, source })?;
            let sample_bytes = if has_ids { SAMPLE_WITH_IDS_BYTES } else { SAMPLE_BYTES };
            let input = Input { source, part: partition.part, stacks: None, sample_bytes };
            services.entry(partition.service_name.clone()).or_default().push(input);
        }
    }
    Ok(services)
}

/// Merges the symbol tables of one service from all source blocks. For each source, it stores the mapping from old to new stack ids in
/// `Input::stacks`.
async fn merge_symbols(readers: &[BlockReader], inputs: &mut [Input]) -> Result<Arc<dyn SymbolSource>, MergeError> {
    let symbols_of = async |input: &Input| {
        let reader = &readers[input.source];
        let symbols = reader.read_partition_symbols(input.part, SymbolDetailLevel::Locations).await;
        symbols.map_err(|source| MergeError::Read { block: reader.meta().ulid, source })
    };
    // If the service has only one source partition, keep its symbol table and stack ids. This saves building a new table.
    if let [only] = inputs {
        return symbols_of(only).await;
    }
    let mut table = SymbolTable::new();
    for input in inputs {
        let symbols = symbols_of(input).await?;
        input.stacks = Some(table.import_stacks_and_map_ids(&*symbols));
    }
    Ok(Arc::new(table.snapshot()))
}

/// The distinct series of one service in all source blocks, sorted by labels, with the location and size of their rows.
async fn all_series(
    readers: &[BlockReader],
    inputs: &[Input],
    kept: KeptRows<'_>,
) -> Result<Vec<MergedSeries>, MergeError> {
    let mut merged: BTreeMap<Labels, MergedSeries> = BTreeMap::new();
    for (at, input) in inputs.iter().enumerate() {
        let reader = &readers[input.source];
        let failed = |source| MergeError::Read { block: reader.meta().ulid, source };
        let entries = reader.read_partition_series(input.part).await.map_err(failed)?;
        let ids: Vec<u32> = (0..entries.len() as u32).collect();
        let mut sizes = vec![(0_u64, 0_u64, 0_u64); entries.len()];
        let mut measure = |series: u32, profiles: &[ProfileRow]| {
            let (bytes, count, samples) = &mut sizes[series as usize];
            *count += profiles.len() as u64;
            *bytes += profiles.iter().map(|row| input.row_bytes(row)).sum::<u64>();
            *samples += profiles.iter().map(row_samples).sum::<u64>();
        };
        reader
            .read_profile_rows(input.part, &ids, TimestampNs(i64::MIN), TimestampNs(i64::MAX), &mut measure)
            .await
            .map_err(failed)?;
        for ((series, entry), (bytes, profiles, samples)) in (0..).zip(entries.iter()).zip(sizes) {
            let one = merged.entry(entry.labels.clone()).or_default();
            one.from.push((at, series));
            one.bytes += bytes;
            one.profiles += profiles;
            one.samples += samples;
        }
    }
    // A merge filters rows only when it rewrites a single block. So `readers[0]` is the source block whose metadata the filter needs.
    let filter = |labels: &Labels| kept.to_filter(readers[0].meta(), labels);
    Ok(merged.into_iter().map(|(labels, one)| MergedSeries { filter: filter(&labels), labels, ..one }).collect())
}
