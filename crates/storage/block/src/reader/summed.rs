//! Reads samples for callers that need only the sum per stack. Uses rollups (precomputed sums over time) where the block has them, and
//! single profiles for the rest.

use flamelake_model::TimestampNs;
use flamelake_model::rows::SampleBatch;

use super::index::PartitionIndex;
use super::piece_cache::PieceOrigin;
use super::rollups::{SumSources, as_pieces, as_profiles};
use super::samples::pieces;
use super::{BlockReader, ReadError};
use crate::table::Table;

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
        let (index, SumSources { sums, rest }) =
            self.find_sum_sources(partition_number, series_indexes, from, to).await?;
        let sums = as_profiles(&sums);
        for (table, pieces) in [(Table::RollupSamples, as_pieces(&sums)), (Table::Samples, rest)] {
            self.emit_pieces(PieceOrigin::new(table, partition_number), Some(index), &pieces, sink).await?;
        }
        Ok(())
    }

    /// Chooses the rollups and the single profiles that add up to the samples of some series within `[from, to]`.
    pub(super) async fn find_sum_sources(
        &self,
        part: u16,
        series: &[u32],
        from: TimestampNs,
        to: TimestampNs,
    ) -> Result<(PartitionIndex<'_>, SumSources<'_>), ReadError> {
        let index = self.index(part).await?;
        let sources = match self.has_rollups(part)? {
            true => SumSources::new(index, self.rollups(part).await?, series, from, to),
            false => SumSources { sums: Vec::new(), rest: pieces(index, series, from, to) },
        };
        Ok((index, sources))
    }
}
