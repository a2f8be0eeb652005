//! An immutable view of the in-memory rows that a query reads, as one [`ProfileSource`]. It leaves out the rows that the query already
//! reads from blocks.

use std::sync::{Arc, OnceLock};

use async_trait::async_trait;
use flamelake_model::rows::{OptionalSampleColumns, ProfileRow, SampleBatch, SeriesLabelsAndTimeRange};
use flamelake_model::selector::Selector;
use flamelake_model::{StatusError, TimestampNs, label_name};
use flamelake_query_engine::{PartitionContentId, PartitionInfo, ProfileSource, ProfileSourceError};
use flamelake_runtime::{LOOP_ITERATIONS_BETWEEN_YIELDS, yield_to_other_tasks};
use flamelake_symbols::SymbolDetailLevel;
use flamelake_symbols::SymbolSource;
use hashbrown::HashMap;

use super::TenantHead;
use super::generation::{Generation, PartitionHead, PartitionSymbols};
use super::rows::{Chunk, SeriesHead};

/// The rows of one tenant that a query reads. It shares its chunks with the ingester's live data, and is scanned outside the tenant's lock.
pub(crate) struct HeadSnapshot {
    partitions: Vec<SnapshotPartition>,
    /// The selected services have no row before this time, not even outside the query's range.
    pub(crate) start: TimestampNs,
}

struct SnapshotPartition {
    info: PartitionInfo,
    /// Rows up to this log segment are read from blocks, so they are skipped here. 0 = no rows are skipped.
    above: u64,
    series: Vec<SeriesHead>,
    entries: OnceLock<Arc<[SeriesLabelsAndTimeRange]>>,
    symbols: Arc<PartitionSymbols>,
}

impl TenantHead {
    /// Takes a snapshot of the in-memory rows that a query does not read from blocks. For each log, these are the rows after segment
    /// `through(log)`. Services that `selector` excludes, or without rows in the time range `rows`, are left out, because their series would
    /// be copied under the lock that pushes need. Returns `None` if some of the needed rows are no longer in memory.
    pub(crate) fn snapshot(
        &self,
        catalog_version: u64,
        selector: &Selector,
        rows: (TimestampNs, TimestampNs),
        through: impl Fn(&str) -> u64,
    ) -> Option<HeadSnapshot> {
        let state = self.state.lock();
        if catalog_version < state.first_version || state.dropped.iter().any(|(log, dropped)| through(log) < *dropped) {
            return None;
        }
        let flushing = state.flushing.iter().map(Arc::as_ref);
        let retained = state.retained.iter().map(|retained| retained.generation.as_ref());
        let mut snapshot = HeadSnapshot::empty();
        for generation in state.open.values().chain(flushing).chain(retained) {
            let through = through(&generation.log);
            if generation.to > through {
                add_partitions(&mut snapshot, generation, selector, through, rows);
            }
        }
        Some(snapshot)
    }
}

fn add_partitions(
    out: &mut HeadSnapshot,
    generation: &Generation,
    selector: &Selector,
    through: u64,
    rows: (TimestampNs, TimestampNs),
) {
    let above = if through <= generation.from { 0 } else { through };
    for partition in generation.partitions.values() {
        let is_selected = selector.may_match_series_with_label(label_name::SERVICE_NAME, &partition.service_name);
        if !is_selected {
            continue;
        }
        out.start = out.start.min(TimestampNs(partition.min_time_ns));
        let is_in_range = rows.0.0 <= partition.max_time_ns && partition.min_time_ns <= rows.1.0;
        if is_in_range && partition.has_rows_above(above) {
            out.partitions.push(SnapshotPartition {
                info: info(partition, out.partitions.len() as u32, above),
                above,
                series: partition.series.clone(),
                entries: OnceLock::new(),
                symbols: Arc::clone(&partition.symbols),
            });
        }
    }
}

fn info(partition: &PartitionHead, part: u32, above: u64) -> PartitionInfo {
    PartitionInfo {
        part,
        rows_id: Some(PartitionContentId::Head { revision: partition.revision, above }),
        service_name: Arc::clone(&partition.service_name),
        profile_types: partition.profile_types.iter().cloned().collect(),
        native_build_ids: partition.symbols.native_build_ids(),
        min_time: TimestampNs(partition.min_time_ns),
        max_time: TimestampNs(partition.max_time_ns),
    }
}

impl HeadSnapshot {
    /// Returns a snapshot without rows, for a tenant that this ingester has never seen.
    pub(crate) fn empty() -> Self {
        Self { partitions: Vec::new(), start: TimestampNs(i64::MAX) }
    }

    fn partition(&self, part: u32) -> Result<&SnapshotPartition, ProfileSourceError> {
        self.partitions.get(part as usize).ok_or_else(|| StatusError::internal("internal error: the query refers to a partition that is not in the ingester's memory; please report this").into())
    }
}

#[async_trait]
impl ProfileSource for HeadSnapshot {
    fn name(&self) -> String {
        "head".to_owned()
    }

    fn partitions(&self) -> Vec<PartitionInfo> {
        self.partitions.iter().map(|partition| partition.info.clone()).collect()
    }

    async fn series(&self, part: u32) -> Result<Arc<[SeriesLabelsAndTimeRange]>, ProfileSourceError> {
        let partition = self.partition(part)?;
        Ok(Arc::clone(partition.entries.get_or_init(|| partition.series.iter().map(entry).collect())))
    }

    async fn profiles(
        &self,
        part: u32,
        series: &[u32],
        from: TimestampNs,
        to: TimestampNs,
        sink: &mut (dyn for<'r> FnMut(u32, &'r [ProfileRow]) + Send),
    ) -> Result<(), ProfileSourceError> {
        self.partition(part)?.runs(series, from, to, |series, chunk, run| sink(series, &chunk.profiles[run]));
        Ok(())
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
        let partition = self.partition(part)?;
        let mut unpacked = UnpackBuffers::default();
        let mut since_pause = 0;
        for one in series.chunks(1) {
            partition.runs(one, from, to, |series, chunk, run| {
                let batch = batch(series, chunk, run, columns, &mut unpacked);
                since_pause += batch.stacks.len();
                sink(batch);
            });
            if since_pause >= LOOP_ITERATIONS_BETWEEN_YIELDS {
                yield_to_other_tasks().await;
                since_pause = 0;
            }
        }
        Ok(())
    }

    async fn symbols(
        &self,
        part: u32,
        _detail: SymbolDetailLevel,
    ) -> Result<Arc<dyn SymbolSource>, ProfileSourceError> {
        Ok(Arc::new(self.partition(part)?.symbols.snapshot()))
    }
}

fn entry(series: &SeriesHead) -> SeriesLabelsAndTimeRange {
    SeriesLabelsAndTimeRange {
        labels: series.labels.clone(),
        min_time: TimestampNs(series.min_time_ns),
        max_time: TimestampNs(series.max_time_ns),
    }
}

impl SnapshotPartition {
    /// Finds the profiles that the query needs: those in the time range that it does not already read from blocks. Calls `run` once for
    /// each stretch of such profiles that are adjacent in a chunk.
    fn runs(
        &self,
        series: &[u32],
        from: TimestampNs,
        to: TimestampNs,
        mut run: impl FnMut(u32, &Chunk, std::ops::Range<usize>),
    ) {
        for series in series {
            let Some(head) = self.series.get(*series as usize) else { continue };
            for chunk in &head.chunks {
                let seen = |at: usize| {
                    let time = chunk.profiles[at].time_ns;
                    from.0 <= time && time <= to.0 && chunk.seqs[at] > self.above
                };
                let mut at = 0;
                while at < chunk.profiles.len() {
                    let start = at;
                    while at < chunk.profiles.len() && seen(at) {
                        at += 1;
                    }
                    if start < at {
                        run(*series, chunk, start..at);
                    }
                    at += 1;
                }
            }
        }
    }
}

/// Reusable buffers for the decoded samples of a batch.
#[derive(Default)]
struct UnpackBuffers {
    rows: Vec<ProfileRow>,
    stacks: Vec<u32>,
    values: Vec<i64>,
}

/// Decodes the adjacent profiles `run` of `chunk` into a batch of samples for a query. The sample indexes in the batch start at 0 for the
/// first of these profiles.
fn batch<'a>(
    series: u32,
    chunk: &'a Chunk,
    run: std::ops::Range<usize>,
    columns: OptionalSampleColumns,
    UnpackBuffers { rows, stacks, values }: &'a mut UnpackBuffers,
) -> SampleBatch<'a> {
    stacks.clear();
    values.clear();
    run.clone().for_each(|profile| chunk.unpack(profile, stacks, values));
    let profiles = &chunk.profiles[run];
    let first = profiles.first().map_or(0, |row| row.samples_start);
    let samples = first as usize..profiles.last().map_or(0, |row| row.samples_end) as usize;
    rows.clear();
    rows.extend(profiles.iter().map(|row| ProfileRow {
        samples_start: row.samples_start - first,
        samples_end: row.samples_end - first,
        ..*row
    }));
    SampleBatch {
        series,
        profiles: rows,
        stacks,
        values,
        spans: if columns.spans && !chunk.spans.is_empty() { &chunk.spans[samples.clone()] } else { &[] },
        traces: if columns.traces && !chunk.traces.is_empty() { &chunk.traces[samples] } else { &[] },
    }
}

/// Builds a lookup from log name to watermark (the last log segment that is stored in blocks). It returns 0 for a log that is not listed.
pub(crate) fn watermark_lookup<'a>(watermarks: impl IntoIterator<Item = (&'a str, u64)>) -> impl Fn(&str) -> u64 {
    let by_log: HashMap<String, u64> = watermarks.into_iter().map(|(log, through)| (log.to_owned(), through)).collect();
    move |log| by_log.get(log).copied().unwrap_or_default()
}
