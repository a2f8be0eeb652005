//! The cache of a partition's decoded samples. Each profile type is cached separately, so a CPU query neither decodes nor holds the heap
//! profiles.

use std::ops::Range;
use std::sync::OnceLock;

use flamelake_model::rows::{OptionalSampleColumns, SampleBatch};
use tokio::sync::OnceCell;

use super::index::PartitionIndex;
use super::samples::{Piece, Samples, batches, emit_cached, in_memory, sample_bytes};
use super::{BATCH_SAMPLES_MAX, BlockReader, ReadError};
use crate::table::Table;

/// The cached stack ids and sample values of a partition. Consecutive series with the same profile type are cached together, as one entry.
/// Such a group is called a run, and [`PartitionIndex`] numbers the runs.
#[derive(Debug, Default)]
pub(super) struct SampleCache(OnceLock<Box<[OnceCell<Samples>]>>);

impl SampleCache {
    pub(super) fn run(&self, index: PartitionIndex<'_>, run: usize) -> Option<&OnceCell<Samples>> {
        self.0.get_or_init(|| (0..index.runs()).map(|_| OnceCell::new()).collect()).get(run)
    }

    /// Whether the samples of all profile types of the partition are cached.
    pub(super) fn is_complete(&self) -> bool {
        self.0.get().is_some_and(|runs| runs.iter().all(OnceCell::initialized))
    }

    /// Whether the samples of one run are cached. A run is a group of consecutive series with the same profile type.
    pub(super) fn has(&self, run: usize) -> bool {
        self.0.get().and_then(|runs| runs.get(run)).is_some_and(OnceCell::initialized)
    }

    pub(super) fn memory_bytes(&self) -> usize {
        let runs = self.0.get().into_iter().flatten();
        runs.filter_map(OnceCell::get).map(Samples::memory_bytes).sum()
    }
}

/// Groups items by run, that is, by the group of consecutive series with the same profile type to which their series belongs. The items
/// must be sorted by series.
pub(super) fn group_by_run<'p, T>(
    index: PartitionIndex<'p>,
    ordered: &'p [T],
    series: impl Fn(&T) -> u32 + Copy,
) -> impl Iterator<Item = (usize, &'p [T])> {
    let run = move |one: &T| index.run_of(series(one));
    let runs = ordered.chunk_by(move |one, next| run(one) == run(next));
    runs.filter_map(move |some| Some((run(some.first()?), some)))
}

impl BlockReader {
    /// Passes the stacks and values of some profiles to `sink`. On a cache miss, the whole profile type is read and cached if there is
    /// room.
    pub(super) async fn emit_samples(
        &self,
        part: u16,
        index: PartitionIndex<'_>,
        wanted: &[Piece<'_>],
        sink: &mut (dyn FnMut(SampleBatch<'_>) + Send),
    ) -> Result<(), ReadError> {
        for (run, pieces) in group_by_run(index, wanted, |piece| piece.series) {
            let first = index.samples_of(index.series_of(run)).start;
            match self.cached_samples(part, index, run, true).await? {
                Some(kept) => emit_cached(kept, first, pieces, sink).await,
                None => {
                    for batch in batches(pieces, BATCH_SAMPLES_MAX) {
                        self.read_batch(
                            part,
                            Table::Samples,
                            Some(index),
                            &batch,
                            OptionalSampleColumns::default(),
                            sink,
                        )
                        .await?;
                    }
                }
            }
        }
        Ok(())
    }

    /// Returns the cached stack ids and sample values of one run, a group of consecutive series with the same profile type.
    ///
    /// On a cache miss, the samples are read and cached if `keep` is true and they fit. Otherwise the result is `None`.
    pub(super) async fn cached_samples(
        &self,
        part: u16,
        index: PartitionIndex<'_>,
        run: usize,
        keep: bool,
    ) -> Result<Option<&Samples>, ReadError> {
        let Some(cell) = self.kept(part)?.samples.run(index, run) else { return Ok(None) };
        if let Some(samples) = cell.get() {
            return Ok(Some(samples));
        }
        if !keep {
            return Ok(None);
        }
        let rows = index.samples_of(index.series_of(run));
        let of_series = index.series_of(run).map(|series| (series, index.samples_of(series..series + 1)));
        self.cache_rows(part, Table::Samples, index, cell, rows, of_series).await
    }

    /// Reads consecutive sample rows of a partition into the cache entry `cell`, unless they do not fit in the cache. `of_series` gives the
    /// rows of each series.
    pub(super) async fn cache_rows<'c>(
        &self,
        part: u16,
        table: Table,
        index: PartitionIndex<'_>,
        cell: &'c OnceCell<Samples>,
        rows: Range<u64>,
        of_series: impl Iterator<Item = (u32, Range<u64>)> + Send,
    ) -> Result<Option<&'c Samples>, ReadError> {
        // Several concurrent reads may pass this check. The cache then exceeds its limit, but only by the data of those
        // reads.
        if sample_bytes(&rows) > self.sample_room() {
            return Ok(None);
        }
        let first = self.rows(part, table)?.start;
        let read = async {
            let in_file = first + rows.start..first + rows.end;
            let mut samples = self.read_samples(part, table, &[in_file], OptionalSampleColumns::default()).await?;
            for (series, own) in of_series.filter(|(_, own)| !own.is_empty()) {
                samples.multiply(in_memory(&(own.start - rows.start..own.end - rows.start)), index.scale(series));
            }
            self.count_cached_samples(&samples);
            Ok(samples)
        };
        cell.get_or_try_init(|| read).await.map(Some)
    }
}
