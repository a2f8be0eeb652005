//! Reads samples for callers that need only the sum per stack. Uses rollups (precomputed sums over time) where the block has them, and
//! single profiles for the rest.

use std::ops::Range;

use flamelake_model::TimestampNs;
use flamelake_model::rows::{OptionalSampleColumns, SampleBatch};
use flamelake_runtime::{LOOP_ITERATIONS_BETWEEN_YIELDS, yield_to_other_tasks};

use super::cached_samples::group_by_run;
use super::index::PartitionIndex;
use super::piece_cache::{CacheLookup, PieceOrigin};
use super::rollups::{Rollups, SumSources, as_pieces, as_profiles};
use super::samples::{Piece, Samples, batches, emit_cached, piece_positions, pieces};
use super::{BATCH_SAMPLES_MAX, BlockReader, ReadError};
use crate::table::Table;

/// If the rollups of one profile type in a partition have at most this many rows, they are all cached together. Otherwise only the rollups
/// that queries read are cached.
const KEPT_SUMS_MAX: u64 = 256 * 1024;

impl BlockReader {
    /// Like [`read_sample_batches`](Self::read_sample_batches) without the span and trace ids, but reads rollups where possible. Each
    /// rollup is passed to `sink` as one profile at the start of its time interval. Rollups and profiles come in no particular order.
    pub async fn read_samples_using_rollups(
        &self,
        partition_number: u16,
        series_indexes: &[u32],
        from: TimestampNs,
        to: TimestampNs,
        sink: &mut (dyn FnMut(SampleBatch<'_>) + Send),
    ) -> Result<(), ReadError> {
        let index = self.index(partition_number).await?;
        if !self.has_rollups(partition_number)? {
            return self
                .emit_profiles(partition_number, index, &pieces(index, series_indexes, from, to), true, sink)
                .await;
        }
        let rollups = self.rollups(partition_number).await?;
        let SumSources { sums, rest } = SumSources::new(index, rollups, series_indexes, from, to);
        for (run, sums) in group_by_run(index, &sums, |(series, _)| *series) {
            let first = rollups.samples_of(&index.series_of(run)).start;
            let profiles = as_profiles(sums);
            let pieces = as_pieces(&profiles);
            match self.cached_sums(partition_number, index, rollups, run).await? {
                Some(kept) => emit_cached(kept, first, &pieces, sink).await,
                None => self.emit_pieces(PieceOrigin::Rollups(partition_number), Some(index), &pieces, sink).await?,
            }
        }
        // Cache all samples of the profile type only if the query could not use any precomputed sum. In all other cases, the query needs
        // only a few of these samples.
        self.emit_profiles(partition_number, index, &rest, sums.is_empty(), sink).await
    }

    /// Whether these rollup samples are few enough to be cached as a whole. The caller must also check that there is room.
    pub(super) fn may_cache_sums(rows: &Range<u64>) -> bool {
        rows.end - rows.start <= KEPT_SUMS_MAX
    }

    /// Returns the stack ids and values of all precomputed sums of one run. A run is a group of consecutive series with the same profile
    /// type. Returns `None` if the sums are too large to cache.
    async fn cached_sums(
        &self,
        part: u16,
        index: PartitionIndex<'_>,
        rollups: &Rollups,
        run: usize,
    ) -> Result<Option<&Samples>, ReadError> {
        let Some(cell) = self.kept(part)?.sums.run(index, run) else { return Ok(None) };
        if let Some(sums) = cell.get() {
            return Ok(Some(sums));
        }
        let series = index.series_of(run);
        let rows = rollups.samples_of(&series);
        if !Self::may_cache_sums(&rows) {
            return Ok(None);
        }
        let of_series = rollups.of_series(&series).map(|(series, rollup)| (series, rollup.samples()));
        self.cache_rows(part, Table::RollupSamples, index, cell, rows, of_series).await
    }

    /// Passes the individual profiles in `wanted` to `sink`, for the times that no precomputed sum covers. If `keep` is true and there is
    /// room, all samples of their profile type are cached.
    async fn emit_profiles(
        &self,
        part: u16,
        index: PartitionIndex<'_>,
        wanted: &[Piece<'_>],
        keep: bool,
        sink: &mut (dyn FnMut(SampleBatch<'_>) + Send),
    ) -> Result<(), ReadError> {
        for (run, pieces) in group_by_run(index, wanted, |piece| piece.series) {
            match self.cached_samples(part, index, run, keep).await? {
                Some(kept) => emit_cached(kept, index.samples_of(index.series_of(run)).start, pieces, sink).await,
                None => self.emit_pieces(PieceOrigin::Profiles(part), Some(index), pieces, sink).await?,
            }
        }
        Ok(())
    }

    /// Passes the samples of some profiles to `sink`: first those in the cache, then the rest, which are read and cached.
    pub(super) async fn emit_pieces(
        &self,
        origin: PieceOrigin,
        index: Option<PartitionIndex<'_>>,
        pieces: &[Piece<'_>],
        sink: &mut (dyn FnMut(SampleBatch<'_>) + Send),
    ) -> Result<(), ReadError> {
        let CacheLookup { found, missing } = self.pieces.look_up(origin, pieces);
        let mut since_pause = 0;
        for (piece, cached) in found {
            since_pause += cached.samples.emit_piece(cached.rows.start, &piece, sink);
            if since_pause >= LOOP_ITERATIONS_BETWEEN_YIELDS {
                yield_to_other_tasks().await;
                since_pause = 0;
            }
        }
        let (part, table) = match origin {
            PieceOrigin::Profiles(part) => (part, Table::Samples),
            PieceOrigin::Rollups(part) => (part, Table::RollupSamples),
            PieceOrigin::Service(part) => (part, Table::ServiceSamples),
        };
        for batch in batches(&missing, BATCH_SAMPLES_MAX) {
            let read = self.read_batch(part, table, index, &batch, OptionalSampleColumns::default(), sink).await?;
            for (piece, rows) in piece_positions(&batch) {
                self.pieces.insert(origin, piece.rows(), &read.stacks[rows.clone()], &read.values[rows]);
            }
        }
        Ok(())
    }
}
