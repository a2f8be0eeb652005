//! Samples for callers to whom only the sum of each stack counts: rollups where the block has them, single profiles for the rest.

use std::ops::Range;

use flamelake_model::TimestampNs;
use flamelake_model::rows::{SampleBatch, SampleColumns};
use flamelake_runtime::{STEPS_BETWEEN_PAUSES, pause};

use super::index::PartitionIndex;
use super::kept_samples::by_run;
use super::piece_cache::{Lookup, Origin};
use super::rollups::{Covered, Rollups, as_pieces, as_profiles};
use super::samples::{Piece, Samples, batches, emit_kept, pieces, places};
use super::{BATCH_SAMPLES_MAX, BlockReader, ReadError};
use crate::table::Table;

/// Samples of the rollups of one profile type that are kept of a partition at most; of more, only those that queries need are cached.
const KEPT_SUMS_MAX: u64 = 256 * 1024;

impl BlockReader {
    /// What [`samples`](Self::samples) tells without optional columns: rollups are handed on like one profile at the start of their time, in no
    /// particular order with the profiles.
    pub async fn summed(
        &self,
        part: u16,
        series: &[u32],
        from: TimestampNs,
        to: TimestampNs,
        sink: &mut (dyn FnMut(SampleBatch<'_>) + Send),
    ) -> Result<(), ReadError> {
        let index = self.index(part).await?;
        if !self.has_rollups(part)? {
            return self.emit_singles(part, index, &pieces(index, series, from, to), true, sink).await;
        }
        let rollups = self.rollups(part).await?;
        let Covered { sums, rest } = Covered::new(index, rollups, series, from, to);
        for (run, sums) in by_run(index, &sums, |(series, _)| *series) {
            let first = rollups.samples_of(&index.series_of(run)).start;
            let profiles = as_profiles(sums);
            let pieces = as_pieces(&profiles);
            match self.kept_sums(part, index, rollups, run).await? {
                Some(kept) => emit_kept(kept, first, &pieces, sink).await,
                None => self.emit_pieces(Origin::Rollups(part), index, &pieces, sink).await?,
            }
        }
        // All samples are only decoded for those who need most of them.
        self.emit_singles(part, index, &rest, sums.is_empty(), sink).await
    }

    /// Are they few enough? There must be room, too.
    pub(super) fn may_keep_sums(rows: &Range<u64>) -> bool {
        rows.end - rows.start <= KEPT_SUMS_MAX
    }

    /// All stacks and values of the rollups of a run, unless they would be too many to keep.
    async fn kept_sums(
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
        if !Self::may_keep_sums(&rows) {
            return Ok(None);
        }
        let of_series = rollups.of_series(&series).map(|(series, rollup)| (series, rollup.samples()));
        self.keep_rows(part, Table::RollupSamples, index, cell, rows, of_series).await
    }

    /// Hands on the profiles that no rollup covers. With `keep`, all of their type are kept if there is room.
    async fn emit_singles(
        &self,
        part: u16,
        index: PartitionIndex<'_>,
        wanted: &[Piece<'_>],
        keep: bool,
        sink: &mut (dyn FnMut(SampleBatch<'_>) + Send),
    ) -> Result<(), ReadError> {
        for (run, pieces) in by_run(index, wanted, |piece| piece.series) {
            match self.kept_samples(part, index, run, keep).await? {
                Some(kept) => emit_kept(kept, index.samples_of(index.series_of(run)).start, pieces, sink).await,
                None => self.emit_pieces(Origin::Profiles(part), index, pieces, sink).await?,
            }
        }
        Ok(())
    }

    /// Hands on what is cached of some pieces, then reads and caches the rest.
    async fn emit_pieces(
        &self,
        origin: Origin,
        index: PartitionIndex<'_>,
        pieces: &[Piece<'_>],
        sink: &mut (dyn FnMut(SampleBatch<'_>) + Send),
    ) -> Result<(), ReadError> {
        let Lookup { found, missing } = self.pieces.look_up(origin, pieces);
        let mut since_pause = 0;
        for (piece, cached) in found {
            since_pause += cached.samples.emit_piece(cached.rows.start, &piece, sink);
            if since_pause >= STEPS_BETWEEN_PAUSES {
                pause().await;
                since_pause = 0;
            }
        }
        let (part, table) = match origin {
            Origin::Profiles(part) => (part, Table::Samples),
            Origin::Rollups(part) => (part, Table::RollupSamples),
        };
        for batch in batches(&missing, BATCH_SAMPLES_MAX) {
            let read = self.read_batch(part, table, index, &batch, SampleColumns::default(), sink).await?;
            for (piece, rows) in places(&batch) {
                self.pieces.insert(origin, piece.rows(), &read.stacks[rows.clone()], &read.values[rows]);
            }
        }
        Ok(())
    }
}
