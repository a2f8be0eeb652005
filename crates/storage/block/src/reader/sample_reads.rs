//! Passes the samples of selected profiles to a caller, from the cache or from the block's files.

use std::ops::Range;

use flamelake_model::TimestampNs;
use flamelake_model::rows::{OptionalSampleColumns, ProfileRow, SampleBatch};
use flamelake_runtime::{LOOP_ITERATIONS_BETWEEN_YIELDS, yield_to_other_tasks};

use super::index::PartitionIndex;
use super::piece_cache::{PieceOrigin, StoredRows};
use super::prefetch::push;
use super::samples::{Piece, Samples, batches, column_names, divide_by_rows, in_memory, pieces};
use super::{BATCH_SAMPLES_MAX, BlockReader, ReadError};
use crate::table::Table;

/// The profiles of one partition whose samples a query reads.
#[derive(Clone, Copy, Debug)]
pub struct SampleSelection<'a> {
    /// Number of the partition in its block.
    pub partition_number: u16,
    /// Indexes of the selected series in the partition.
    pub series_indexes: &'a [u32],
    /// The earliest time of a selected profile.
    pub from: TimestampNs,
    /// The latest time of a selected profile.
    pub to: TimestampNs,
    /// The rows that [may have the query's ids](BlockReader::find_rows_with_ids), or `None` for all. The profiles outside of these rows are
    /// read without their samples.
    pub rows_with_ids: Option<&'a [Range<u64>]>,
}

impl SampleSelection<'_> {
    /// Lists the selected profiles in the order of their rows. Those whose samples are read are marked with `true`.
    pub(super) fn list_pieces<'a>(&self, index: PartitionIndex<'a>) -> Vec<(Piece<'a>, bool)> {
        let all = pieces(index, self.series_indexes, self.from, self.to);
        match self.rows_with_ids {
            Some(rows) => divide_by_rows(&all, rows),
            None => all.into_iter().map(|piece| (piece, true)).collect(),
        }
    }
}

/// Says where the samples of a piece are stored. `index` has the scale of each series. Without it, the values are stored in full.
pub(super) fn locate(origin: PieceOrigin, index: Option<PartitionIndex<'_>>, piece: &Piece<'_>) -> StoredRows {
    StoredRows { origin, rows: piece.rows(), scale: index.map_or(1, |index| index.scale(piece.series)) }
}

impl BlockReader {
    /// Like [`read_sample_batches`](Self::read_sample_batches), but can leave out the samples that do not have a query's ids.
    pub async fn read_selected_samples(
        &self,
        selection: SampleSelection<'_>,
        columns: OptionalSampleColumns,
        sink: &mut (dyn FnMut(SampleBatch<'_>) + Send),
    ) -> Result<(), ReadError> {
        let part = selection.partition_number;
        let index = self.index(part).await?;
        let origin = PieceOrigin::new(Table::Samples, part).with_columns(columns);
        let selected = selection.list_pieces(index);
        let runs: Vec<_> = selected.chunk_by(|one, next| one.1 == next.1).collect();
        for run in runs {
            let is_read = run[0].1;
            let pieces: Vec<_> = run.iter().map(|(piece, _)| *piece).collect();
            match &self.salvage {
                _ if !is_read => emit_without_samples(&pieces, sink),
                Some(salvage) => Box::pin(self.salvage_samples(salvage, part, &pieces, columns, sink)).await?,
                None => self.emit_pieces(origin, Some(index), &pieces, sink).await?,
            }
        }
        Ok(())
    }

    /// Passes the samples of some profiles to `sink`, in their order. Those that are not cached are read, and cached if there is room.
    pub(super) async fn emit_pieces(
        &self,
        origin: PieceOrigin,
        index: Option<PartitionIndex<'_>>,
        pieces: &[Piece<'_>],
        sink: &mut (dyn FnMut(SampleBatch<'_>) + Send),
    ) -> Result<(), ReadError> {
        let mut since_pause = 0;
        for batch in batches(pieces, BATCH_SAMPLES_MAX) {
            let found = self.pieces.look_up(origin, &batch);
            let missing = found.iter().filter(|(_, cached)| cached.is_none());
            let missing: Vec<_> = missing.map(|(piece, _)| locate(origin, index, piece)).collect();
            let read = self.read_and_cache(&missing).await?;
            let mut position = 0;
            for (piece, cached) in found {
                let count = in_memory(&piece.rows()).len();
                let (samples, start) = match &cached {
                    Some(cached) => (&cached.samples, (piece.rows().start - cached.rows.start) as usize),
                    None => (&read, position),
                };
                samples.emit(piece.series, piece.profiles, start..start + count, sink);
                position += if cached.is_none() { count } else { 0 };
                since_pause += count;
                if since_pause >= LOOP_ITERATIONS_BETWEEN_YIELDS {
                    yield_to_other_tasks().await;
                    since_pause = 0;
                }
            }
        }
        Ok(())
    }

    /// Reads samples with their original values, and caches them if there is room. `stored` must be ascending rows of one table, all with
    /// the same columns.
    pub(super) async fn read_and_cache(&self, stored: &[StoredRows]) -> Result<Samples, ReadError> {
        let rows = self.rows_in_file(stored)?;
        let Some(origin) = stored.first().map(|first| first.origin).filter(|_| !rows.is_empty()) else {
            return Ok(Samples::default());
        };
        let table = self.table(origin.table).await?;
        let columns = table.present_columns(origin.columns(), &rows);
        let mut samples = Samples::decode(&mut table.read(&column_names(columns), &rows).await?, columns)?;
        let mut start = 0;
        for one in stored {
            let own = start..start + one.count();
            start = own.end;
            let stacks = self.rows(one.origin.part, Table::Stacks)?;
            // Taking the maximum is one pass without branches, which is faster than a scan that stops early.
            let largest = samples.stacks[own.clone()].iter().copied().max();
            if largest.is_some_and(|stack| u64::from(stack) >= stacks.end - stacks.start) {
                return Err(table.damaged("a sample refers to a stack that does not exist"));
            }
            samples.multiply(own, one.scale);
        }
        self.pieces.insert(stored, &samples);
        Ok(samples)
    }

    /// Converts ascending rows of one table to row numbers of its file.
    pub(super) fn rows_in_file(&self, stored: &[StoredRows]) -> Result<Vec<Range<u64>>, ReadError> {
        let mut in_file = Vec::new();
        for StoredRows { origin, rows, .. } in stored {
            let first = self.rows(origin.part, origin.table)?.start;
            push(&mut in_file, first + rows.start..first + rows.end);
        }
        Ok(in_file)
    }
}

fn emit_without_samples(pieces: &[Piece<'_>], sink: &mut (dyn FnMut(SampleBatch<'_>) + Send)) {
    for piece in pieces {
        let empty = |row: &ProfileRow| ProfileRow { samples_start: 0, samples_end: 0, ..*row };
        let profiles: Vec<_> = piece.profiles.iter().map(empty).collect();
        sink(SampleBatch {
            series: piece.series,
            profiles: &profiles,
            stacks: &[],
            values: &[],
            spans: &[],
            traces: &[],
        });
    }
}
