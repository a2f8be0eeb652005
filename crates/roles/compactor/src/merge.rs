//! Merges blocks of one shard into one block, or divides their rows among smaller shards, a partition at a time.
//!
//! At any moment, memory holds:
//!
//! - the index and symbols of one service from all sources,
//! - that service's rows, up to a limit,
//! - prefetched bytes of a few services,
//! - encoded output that does not yet fill a part of an upload.
//!
//! A service with more rows than the limit is split between series into several partitions. A series with more is split by time. Symbols
//! are merged by content, and the block writer renumbers them in preorder.
//!
//! A profile that is in several sources, because a retry reached two ingesters, is stored once. Duplicates have the same series and profile
//! id.

mod ahead;
mod rows;
mod slices;
mod uploads;

use std::collections::BTreeMap;
use std::sync::Arc;

use flamelake_block::meta::{BlockMeta, LogRange, Ulid, VERSION};
use flamelake_block::partition::PartitionRows;
use flamelake_block::reader::BlockReader;
use flamelake_block::shard::Shard;
use flamelake_block::writer::{BlockIdentity, BlockWriter, FinishedBlock, ShardIdentity, block_folder};
use flamelake_model::rows::ProfileRow;
use flamelake_model::{Labels, TenantId, TimeRange, TimestampNs};
use flamelake_object_storage::Bucket;
use flamelake_symbols::SymbolDetail;
use flamelake_symbols::{SymbolSource, SymbolTable};

use self::rows::RowsMerger;
use self::slices::slices;
use self::uploads::Uploads;
use crate::error::MergeError;
use crate::predicate::DeletePredicate;

/// The memory per buffered sample: its stack and value, once as read and once more while they are encoded.
const SAMPLE_BYTES: u64 = 24;
/// The memory per buffered sample that may have a span id and a trace id.
const SAMPLE_WITH_IDS_BYTES: u64 = 72;
/// Prefetched data may use `1 / AHEAD_SHARE` of the limit for rows.
const AHEAD_SHARE: u64 = 4;
/// Maximum number of sources that are opened at the same time.
const OPENS_AT_ONCE: usize = 16;
/// The memory per buffered profile.
const PROFILE_BYTES: u64 = 80;

/// The result of a merge.
#[derive(Debug)]
pub(crate) struct MergeOutput {
    /// One block for each id of the job.
    pub(crate) blocks: Vec<MergedBlock>,
    pub(crate) counts: Counts,
}

/// A block of which only the full parts of the large files have been uploaded so far.
#[derive(Debug)]
pub(crate) struct MergedBlock {
    pub(crate) block: FinishedBlock,
    uploads: Uploads,
}

impl MergedBlock {
    /// Uploads the rest. The block is complete once this succeeds.
    pub(crate) async fn upload(self) -> Result<Arc<BlockMeta>, MergeError> {
        self.uploads.finish(&self.block).await?;
        Ok(Arc::new(self.block.meta))
    }
}

/// Counts of the rows read from the sources.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Counts {
    pub(crate) profiles: u64,
    pub(crate) samples: u64,
    /// Profiles that were dropped because an earlier source has them too.
    pub(crate) duplicates: u64,
    /// Profiles that were dropped by a delete. `deleted_samples` counts their samples.
    pub(crate) deleted_profiles: u64,
    pub(crate) deleted_samples: u64,
}

/// One partition of one source.
#[derive(Debug)]
struct Input {
    /// The index of the source's reader.
    source: usize,
    part: u16,
    /// Maps its stack ids to ids in the merged symbols. `None` if they are unchanged.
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

/// One series of the result.
#[derive(Clone, Debug, Default)]
struct MergedSeries {
    labels: Labels,
    /// Where its rows come from: pairs of input index and series id in that input.
    from: Vec<(usize, u32)>,
    bytes: u64,
    samples: u64,
    /// Rows in this time range are deleted.
    delete_range: Option<TimeRange>,
}

impl MergedSeries {
    fn is_deleted(&self, row: &ProfileRow) -> bool {
        self.delete_range.is_some_and(|range| range.contains(TimestampNs(row.time_ns)))
    }
}

fn row_samples(row: &ProfileRow) -> u64 {
    u64::from(row.samples_end.saturating_sub(row.samples_start))
}

/// The sources and parameters of a merge.
#[derive(Debug)]
pub(crate) struct MergeJob<'a> {
    /// The ids of the results. Their number is a power of two, and the shard of the sources is divided into as many parts.
    pub(crate) ulids: &'a [Ulid],
    /// The level of the results.
    pub(crate) level: u32,
    /// Whether all members read blocks of version 2. If not, the result must be readable by every release.
    pub(crate) is_format_2: bool,
    pub(crate) sources: &'a [Ulid],
    /// The limit for the rows held in memory.
    pub(crate) rows_bytes_max: u64,
    /// Rows that match this predicate are dropped.
    pub(crate) predicate: Option<&'a DeletePredicate>,
}

/// Reads the sources and encodes the results. A result without rows has no partitions.
pub(crate) async fn merge(bucket: &Bucket, tenant: &TenantId, job: MergeJob<'_>) -> Result<MergeOutput, MergeError> {
    let uploads_of = |ulid: &Ulid| Uploads::new(bucket.clone(), block_folder(tenant, *ulid));
    let mut uploads: Vec<Uploads> = job.ulids.iter().map(uploads_of).collect();
    match Box::pin(encode(bucket, tenant, job, &mut uploads)).await {
        Ok((blocks, counts)) => {
            let blocks = blocks.into_iter().zip(uploads).map(|(block, uploads)| MergedBlock { block, uploads });
            Ok(MergeOutput { blocks: blocks.collect(), counts })
        }
        Err(error) => {
            futures::future::join_all(uploads.into_iter().map(Uploads::abort)).await;
            Err(error)
        }
    }
}

async fn encode(
    bucket: &Bucket,
    tenant: &TenantId,
    job: MergeJob<'_>,
    uploads: &mut [Uploads],
) -> Result<(Vec<FinishedBlock>, Counts), MergeError> {
    let MergeJob { ulids, level, is_format_2, sources, rows_bytes_max, predicate } = job;
    let open = |block: Ulid| async move {
        BlockReader::open(bucket.clone(), tenant, block).await.map_err(|source| MergeError::Read { block, source })
    };
    let mut readers = Vec::with_capacity(sources.len());
    for some in sources.chunks(OPENS_AT_ONCE) {
        readers.extend(futures::future::try_join_all(some.iter().copied().map(open)).await?);
    }
    let log_ranges = log_ranges(readers.iter().flat_map(|reader| reader.meta().log_ranges.iter()));
    let shards = result_shards(&readers, ulids.len())?;
    // A block of version 2 stays one, even if its catalog was lost and has begun again in format 1.
    let is_version_2 =
        is_format_2 || !shards[0].is_whole() || readers.iter().any(|reader| reader.meta().version > VERSION);
    let new_writer = |ulid: &Ulid| {
        let writer = BlockWriter::new(*ulid).and_then(BlockWriter::with_rollups);
        writer.map(|writer| if is_version_2 { writer.with_long_rollups() } else { writer })
    };
    let mut writers: Vec<BlockWriter> = ulids.iter().map(new_writer).collect::<Result<_, _>>()?;
    let mut counts = Counts::default();
    let ahead_bytes_max = rows_bytes_max / AHEAD_SHARE;
    for run in ahead::runs(&readers, inputs_by_service(&readers).await?, ahead_bytes_max)? {
        let _ahead = ahead::fetch(&readers, &run, ahead_bytes_max).await?;
        for (service, mut inputs) in run.services {
            let own = Shard::of_service(&service);
            let at = shards.iter().position(|shard| shard.contains(own)).ok_or(MergeError::MixedShards)?;
            let symbols = merge_symbols(&readers, &mut inputs).await?;
            let series = all_series(&readers, &inputs, predicate).await?;
            for slice in slices(&readers, &inputs, series, rows_bytes_max).await? {
                let mut series = RowsMerger::new(&readers, &inputs, rows_bytes_max).rows(&slice, &mut counts).await?;
                series.retain(|one| !one.profiles.is_empty());
                if series.is_empty() {
                    continue;
                }
                let rows = PartitionRows { service_name: service.clone(), symbols: Arc::clone(&symbols), series };
                let write = move || writers[at].write_partition(rows).map(|()| writers);
                writers = flamelake_runtime::spawn_blocking(write).await.map_err(|_| MergeError::WriterDied)??;
                uploads[at].add(writers[at].take_parts()).await?;
            }
            for input in inputs {
                readers[input.source].forget(input.part);
            }
        }
    }
    let empty_time_ns = readers.iter().map(|reader| reader.meta().max_time_ns).max().unwrap_or_default();
    let mut blocks = Vec::new();
    for ((writer, &ulid), &shard) in writers.into_iter().zip(ulids).zip(&shards) {
        let (tenant, log_ranges, sources) = (tenant.clone(), log_ranges.clone(), sources.to_vec());
        let identity = BlockIdentity { ulid, tenant, level, log_ranges, sources };
        let shard = is_version_2.then_some(ShardIdentity { shard, is_split: ulids.len() > 1, empty_time_ns });
        let finish = move || writer.finish_as(identity, shard);
        blocks.push(flamelake_runtime::spawn_blocking(finish).await.map_err(|_| MergeError::WriterDied)??);
    }
    Ok((blocks, counts))
}

/// Divides the common shard of the sources into `count` parts. Every part gets a block, even without rows: a repair could not tell an
/// empty shard from a missing one.
fn result_shards(readers: &[BlockReader], count: usize) -> Result<Vec<Shard>, MergeError> {
    let shard = readers.first().map_or(Shard::WHOLE, |reader| reader.meta().shard);
    let parts: Vec<Shard> = shard.split(count.trailing_zeros() as u8).collect();
    let is_common = readers.iter().all(|reader| reader.meta().shard == shard);
    if is_common && parts.len() == count { Ok(parts) } else { Err(MergeError::MixedShards) }
}

/// Groups the partitions of all sources by service. Each service's inputs are in the order of the sources.
async fn inputs_by_service(readers: &[BlockReader]) -> Result<BTreeMap<String, Vec<Input>>, MergeError> {
    let mut services: BTreeMap<String, Vec<Input>> = BTreeMap::new();
    for (source, reader) in readers.iter().enumerate() {
        for partition in &reader.meta().partitions {
            let has_ids = reader.has_ids(partition.part).await;
            let has_ids = has_ids.map_err(|source| MergeError::Read { block: reader.meta().ulid, source })?;
            let sample_bytes = if has_ids { SAMPLE_WITH_IDS_BYTES } else { SAMPLE_BYTES };
            let input = Input { source, part: partition.part, stacks: None, sample_bytes };
            services.entry(partition.service_name.clone()).or_default().push(input);
        }
    }
    Ok(services)
}

/// Merges the symbols of all inputs, and stores each input's mapping of stack ids in `Input::stacks`.
async fn merge_symbols(readers: &[BlockReader], inputs: &mut [Input]) -> Result<Arc<dyn SymbolSource>, MergeError> {
    let symbols_of = async |input: &Input| {
        let reader = &readers[input.source];
        let symbols = reader.symbols(input.part, SymbolDetail::Locations).await;
        symbols.map_err(|source| MergeError::Read { block: reader.meta().ulid, source })
    };
    if let [only] = inputs {
        return symbols_of(only).await;
    }
    let mut table = SymbolTable::new();
    for input in inputs {
        let symbols = symbols_of(input).await?;
        input.stacks = Some(table.absorb(&*symbols));
    }
    Ok(Arc::new(table.snapshot()))
}

/// The distinct series of all inputs, sorted by labels, with the location and size of their rows.
async fn all_series(
    readers: &[BlockReader],
    inputs: &[Input],
    predicate: Option<&DeletePredicate>,
) -> Result<Vec<MergedSeries>, MergeError> {
    let mut merged: BTreeMap<Labels, MergedSeries> = BTreeMap::new();
    for (at, input) in inputs.iter().enumerate() {
        let reader = &readers[input.source];
        let failed = |source| MergeError::Read { block: reader.meta().ulid, source };
        let entries = reader.series(input.part).await.map_err(failed)?;
        let ids: Vec<u32> = (0..entries.len() as u32).collect();
        let mut sizes = vec![(0_u64, 0_u64); entries.len()];
        let mut measure = |series: u32, profiles: &[ProfileRow]| {
            let (bytes, samples) = &mut sizes[series as usize];
            *bytes += profiles.iter().map(|row| input.row_bytes(row)).sum::<u64>();
            *samples += profiles.iter().map(row_samples).sum::<u64>();
        };
        reader
            .profiles(input.part, &ids, TimestampNs(i64::MIN), TimestampNs(i64::MAX), &mut measure)
            .await
            .map_err(failed)?;
        for ((series, entry), (bytes, samples)) in (0..).zip(entries.iter()).zip(sizes) {
            let one = merged.entry(entry.labels.clone()).or_default();
            one.from.push((at, series));
            one.bytes += bytes;
            one.samples += samples;
        }
    }
    let range = |labels: &Labels| {
        predicate.filter(|predicate| predicate.matches_series(labels)).map(|predicate| predicate.range)
    };
    Ok(merged.into_iter().map(|(labels, one)| MergedSeries { delete_range: range(&labels), labels, ..one }).collect())
}

/// Combines the log ranges of all sources. Adjacent or overlapping ranges of the same log are joined.
fn log_ranges<'a>(ranges: impl Iterator<Item = &'a LogRange>) -> Vec<LogRange> {
    let mut sorted: Vec<&LogRange> = ranges.collect();
    sorted.sort_by_key(|range| (&range.log, range.from, range.to));
    let mut out: Vec<LogRange> = Vec::new();
    for range in sorted {
        match out.last_mut() {
            Some(last) if last.log == range.log && range.from <= last.to => last.to = last.to.max(range.to),
            _ => out.push(range.clone()),
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn touching_ranges_of_a_log_become_one() {
        let range = |log: &str, from, to| LogRange { log: log.to_owned(), from, to };
        let ranges = [range("b", 5, 9), range("a", 10, 20), range("a", 0, 4), range("a", 4, 7), range("b", 5, 9)];
        let merged = log_ranges(ranges.iter());
        assert_eq!(merged, [range("a", 0, 7), range("a", 10, 20), range("b", 5, 9)]);
    }
}
