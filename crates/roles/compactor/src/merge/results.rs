//! Distributes the rows of a merge over its result blocks, and writes the metadata of these blocks.
//!
//! Each `block.json` states what its block covers: a subset of the services (a shard), and ranges of write-ahead logs. Together, the result
//! blocks must cover exactly what the source blocks covered, including parts without rows. Otherwise a catalog repair could not tell an
//! empty part from a lost one. So an empty shard still gets a block, and an empty time period is assigned to the neighbouring block.

use std::collections::{BTreeMap, BTreeSet};

use flamelake_block::meta::{BlockMeta, FIRST_BLOCK_VERSION, RowTimeBounds, Ulid, WriteAheadLogRange};
use flamelake_block::partition::InMemoryPartition;
use flamelake_block::reader::BlockReader;
use flamelake_block::shard::Shard;
use flamelake_block::writer::{
    BlockProvenance, BlockWriter, FinishedBlock, PartitionInProgress, ShardMetadata, UploadPart, WriteError,
};
use flamelake_model::TenantId;
use flamelake_model::row_origin::RowOrigin;
use flamelake_runtime::spawn_blocking;

use super::rows::UsedStacks;
use crate::error::MergeError;
use crate::plan::MergeTask;

/// The blocks that one merge is writing. They differ either in their shards (subsets of the tenant's services) or in their time periods.
pub(super) struct ResultBlocks {
    parts: Vec<Part>,
    is_version_2: bool,
    is_hourly: bool,
    hourly_labels: Option<Vec<String>>,
}

struct Part {
    ulid: Ulid,
    level: u32,
    shard: Shard,
    period: RowTimeBounds,
    writer: BlockWriter,
    open: Option<PartitionInProgress>,
}

impl ResultBlocks {
    pub(super) fn new(
        sources: &[BlockReader],
        task: &MergeTask,
        ulids: &[Ulid],
        is_format_2: bool,
    ) -> Result<Self, MergeError> {
        let shard = sources.first().map_or(Shard::ALL_SERVICES, |reader| reader.meta().shard);
        let is_hourly = sources.iter().any(|reader| reader.meta().is_hourly);
        let periods = RowTimeBounds::split_timeline_at(&task.cuts);
        let places: Vec<_> =
            shard.split(task.split_bits).flat_map(|shard| periods.iter().map(move |period| (shard, *period))).collect();
        if places.len() != ulids.len()
            || sources.iter().any(|reader| (reader.meta().shard, reader.meta().is_hourly) != (shard, is_hourly))
        {
            return Err(MergeError::MixedShards);
        }
        // Keep block format 2 if any source block has it, even if the tenant's catalog was lost and recreated in format 1.
        let is_version_2 =
            is_format_2 || places.len() > 1 || sources.iter().any(|reader| reader.meta().version > FIRST_BLOCK_VERSION);
        let has_sizes = task.hourly_labels.is_none() && sources.iter().any(|reader| reader.meta().has_sizes());
        let mut parts = Vec::new();
        for ((shard, period), &ulid) in places.into_iter().zip(ulids) {
            let writer = BlockWriter::new(ulid)?.with_rollups()?;
            let writer = if is_version_2 { writer.with_daily_and_service_rollups() } else { writer };
            let writer = if has_sizes { writer.with_sizes()? } else { writer };
            let level = if period.last_ns == i64::MAX && task.ends_in_open_day { 1 } else { task.job.level };
            parts.push(Part { ulid, level, shard, period, writer, open: None });
        }
        let hourly_labels = match &task.hourly_labels {
            Some(kept) => Some(kept.iter().cloned().collect::<BTreeSet<_>>().into_iter().collect::<Vec<_>>()),
            None => {
                let mut all = sources.iter().map(|reader| reader.meta().hourly_labels.as_ref());
                all.next().flatten().filter(|first| all.all(|other| other == Some(*first))).cloned()
            }
        };
        Ok(Self { parts, is_version_2, is_hourly: is_hourly || task.hourly_labels.is_some(), hourly_labels })
    }

    /// Returns the indexes of the result blocks that receive the rows of `service` in `period`, each with the part of `period` that it
    /// covers.
    pub(super) fn targets(
        &self,
        service: &str,
        period: RowTimeBounds,
    ) -> Result<Vec<(usize, RowTimeBounds)>, MergeError> {
        let own = Shard::for_service(service);
        let parts = self.parts.iter().enumerate().filter(|(_, part)| part.shard.contains(own));
        let targets: Vec<_> = parts.filter_map(|(at, part)| Some((at, part.period.intersect(period)?))).collect();
        if targets.is_empty() { Err(MergeError::MixedShards) } else { Ok(targets) }
    }

    /// Adds series to the result block with index `at`, and returns the parts of its files that are ready for upload. One service may be
    /// written in several calls. The first of them must then list in `used` all stacks that the rows of those calls refer to.
    pub(super) async fn write(
        &mut self,
        at: usize,
        rows: InMemoryPartition,
        used: Option<UsedStacks>,
    ) -> Result<Vec<UploadPart>, MergeError> {
        self.encode(at, |Part { writer, open, .. }| {
            if let Some(UsedStacks { stacks, samples }) = used {
                *open = Some(writer.begin_partition(rows.service_name.clone(), &*rows.symbols, &stacks, samples)?);
            }
            match open {
                Some(open) => rows.series.into_iter().try_for_each(|series| writer.write_series(open, series)),
                None => writer.write_partition(rows),
            }
        })
        .await
    }

    /// Ends a partition that was written in several steps.
    pub(super) async fn end_partition(&mut self, at: usize) -> Result<Vec<UploadPart>, MergeError> {
        let Some(open) = self.parts[at].open.take() else { return Ok(Vec::new()) };
        self.encode(at, |part| part.writer.end_partition(open)).await
    }

    async fn encode(
        &mut self,
        at: usize,
        work: impl FnOnce(&mut Part) -> Result<(), WriteError> + Send + 'static,
    ) -> Result<Vec<UploadPart>, MergeError> {
        // Encoding is CPU-bound and runs on a blocking thread. That thread must own the writers, so they move there and back.
        let mut parts = std::mem::take(&mut self.parts);
        let write = move || work(&mut parts[at]).map(|()| parts);
        self.parts = spawn_blocking(write).await.map_err(|_| MergeError::WriterDied)??;
        Ok(self.parts[at].writer.take_upload_parts())
    }

    pub(super) async fn finish(
        mut self,
        tenant: &TenantId,
        sources: &[BlockReader],
    ) -> Result<Vec<FinishedBlock>, MergeError> {
        self.join_empty_periods();
        let periods: Vec<RowTimeBounds> = self.parts.iter().map(|part| part.period).collect();
        let empty_time_ns = sources.iter().map(|reader| reader.meta().max_time_ns).max().unwrap_or_default();
        let mut blocks = Vec::new();
        // Hourly sums have no ids that a query could compare.
        let origins = if self.is_hourly { BTreeMap::new() } else { join_origins(sources) };
        for Part { ulid, level, shard, period, mut writer, .. } in self.parts {
            writer.set_origins(&origins);
            let mut identity =
                BlockProvenance { ulid, tenant: tenant.clone(), level, log_ranges: Vec::new(), sources: Vec::new() };
            for source in sources {
                if let Some(ranges) = claimed_ranges(source.meta(), period, &periods) {
                    identity.sources.push(source.meta().ulid);
                    identity.log_ranges.extend(ranges);
                }
            }
            identity.log_ranges = WriteAheadLogRange::merge_adjacent_or_overlapping(identity.log_ranges);
            let shard = self.is_version_2.then_some(ShardMetadata {
                shard,
                is_split: periods.len() > 1,
                is_hourly: self.is_hourly,
                hourly_labels: self.hourly_labels.clone(),
                empty_time_ns,
            });
            blocks.push(
                spawn_blocking(move || writer.finish_with_optional_shard(identity, shard))
                    .await
                    .map_err(|_| MergeError::WriterDied)??,
            );
        }
        Ok(blocks)
    }

    fn join_empty_periods(&mut self) {
        self.parts.dedup_by(|later, earlier| {
            let joins = later.shard == earlier.shard && (later.writer.is_empty() || earlier.writer.is_empty());
            if joins {
                let period = RowTimeBounds { last_ns: later.period.last_ns, ..earlier.period };
                if earlier.writer.is_empty() {
                    std::mem::swap(earlier, later);
                }
                earlier.period = period;
            }
            joins
        });
    }
}

/// Lists the origins of each service's rows in all source blocks.
fn join_origins(sources: &[BlockReader]) -> BTreeMap<&str, Vec<RowOrigin>> {
    let mut by_service = BTreeMap::<&str, Vec<RowOrigin>>::new();
    for partition in sources.iter().flat_map(|source| &source.meta().partitions).filter(|part| part.profiles > 0) {
        let origins = by_service.entry(&partition.service_name).or_default();
        for origin in partition.list_origins() {
            origin.add_to(origins);
        }
    }
    by_service
}

/// Returns the write-ahead log ranges that one result block inherits from the block `source`. `periods` are the time periods of all result
/// blocks, and `own` is the period of this one.
///
/// If all rows of `source` fall into one period, the block of that period inherits all ranges, and the other blocks get `None`. This keeps
/// the lists in `block.json` short.
fn claimed_ranges(
    source: &BlockMeta,
    own: RowTimeBounds,
    periods: &[RowTimeBounds],
) -> Option<Vec<WriteAheadLogRange>> {
    let has_all_rows =
        |period: &&RowTimeBounds| period.first_ns <= source.min_time_ns && source.max_time_ns <= period.last_ns;
    match periods.iter().find(has_all_rows) {
        Some(period) => (*period == own).then(|| source.log_ranges.to_vec()),
        None => Some(source.log_ranges.iter().filter_map(|range| range.restrict_to_period(own)).collect()),
    }
}
