//! The last stage of prefetching, which fetches the samples of selected series in a time range. These samples can be located only after the
//! lists of profiles and precomputed sums have been read.

use std::sync::Arc;

use flamelake_model::rows::OptionalSampleColumns;
use flamelake_runtime::{boxed, yield_to_other_tasks};

use super::index::PartitionIndex;
use super::piece_cache::{CachedRows, PieceOrigin, StoredRows};
use super::prefetch::{PrefetchedBuffers, SampleGranularity, TableRows};
use super::rollups::{SumSources, as_pieces, as_profiles};
use super::sample_reads::{SampleSelection, locate};
use super::samples::{Piece, batches, column_names};
use super::{BATCH_SAMPLES_MAX, BlockReader, ReadError};
use crate::sums::BucketedTimeRange;
use crate::table::Table;

/// Collects the reads of one query into a [`SampleFetchPlan`].
#[derive(Debug)]
pub struct SampleFetchPlanner<'a> {
    reader: &'a BlockReader,
    granularity: SampleGranularity,
    plan: SampleFetchPlan,
}

/// The samples that a query still has to fetch. The plan also pins the cache entries that the query will use.
#[derive(Debug, Default)]
pub struct SampleFetchPlan {
    /// The rows to fetch, sorted by table, partition and row.
    missing: Vec<StoredRows>,
    cached: Vec<Arc<CachedRows>>,
}

impl<'a> SampleFetchPlanner<'a> {
    /// Starts the plan of a query that reads samples with `granularity`.
    pub fn new(reader: &'a BlockReader, granularity: SampleGranularity) -> Self {
        Self { reader, granularity, plan: SampleFetchPlan::default() }
    }

    /// Plans one call of [`BlockReader::read_selected_samples`] or [`BlockReader::read_samples_using_rollups`].
    pub async fn add_samples(&mut self, selection: SampleSelection<'_>) -> Result<(), ReadError> {
        let reader = self.reader;
        let SampleSelection { partition_number: part, series_indexes, from, to, .. } = selection;
        let of_samples = PieceOrigin::new(Table::Samples, part);
        match self.granularity {
            SampleGranularity::Each(columns) => {
                let index = reader.index(part).await?;
                let selected = selection.list_pieces(index).into_iter();
                let pieces: Vec<_> = selected.filter_map(|(piece, is_read)| is_read.then_some(piece)).collect();
                self.add_pieces(of_samples.with_columns(columns), Some(index), &pieces);
            }
            SampleGranularity::Summed => {
                let (index, SumSources { sums, rest }) =
                    reader.find_sum_sources(part, series_indexes, from, to).await?;
                let of_rollups = PieceOrigin::new(Table::RollupSamples, part);
                self.add_pieces(of_rollups, Some(index), &as_pieces(&as_profiles(&sums)));
                self.add_pieces(of_samples, Some(index), &rest);
            }
        }
        Ok(())
    }

    /// Plans one call of [`BlockReader::read_service_rollups`] for each time interval in `range`. The samples of the individual series are
    /// planned only for the times that the sums of the whole service do not cover.
    #[boxed]
    pub async fn add_service_rollups(
        &mut self,
        partition_number: u16,
        series_indexes: &[u32],
        range: BucketedTimeRange,
    ) -> Result<(), ReadError> {
        let Some(&first_series) = series_indexes.first() else { return Ok(()) };
        let origin = PieceOrigin::new(Table::ServiceSamples, partition_number);
        for cell in range.bucket_ranges_overlapping_partition(self.reader.partition(partition_number)?) {
            let (rollups, gaps) = self.reader.cover_service(partition_number, first_series, cell).await?;
            self.add_pieces(origin, None, &as_pieces(&as_profiles(&rollups)));
            for (from, to) in gaps {
                self.add_samples(SampleSelection { partition_number, series_indexes, from, to, rows_with_ids: None })
                    .await?;
            }
        }
        Ok(())
    }

    /// Returns the plan, and makes room in the cache for the samples that it fetches.
    pub fn finish(self) -> SampleFetchPlan {
        let mut plan = self.plan;
        plan.missing.sort_unstable_by_key(|stored| (stored.origin, stored.rows.start));
        // Two reads can use the same rollup.
        plan.missing.dedup_by(|next, earlier| next.origin == earlier.origin && next.rows.start < earlier.rows.end);
        self.reader.pieces.make_room(count_cached_bytes(&plan.missing));
        plan
    }

    /// Protects the cached ones of `pieces` from eviction, and adds the others to the rows to fetch.
    fn add_pieces(&mut self, origin: PieceOrigin, index: Option<PartitionIndex<'_>>, pieces: &[Piece<'_>]) {
        let SampleFetchPlan { missing, cached } = &mut self.plan;
        for batch in batches(pieces, BATCH_SAMPLES_MAX) {
            for (piece, entry) in self.reader.pieces.look_up(origin, &batch) {
                match entry {
                    Some(entry) if cached.last().is_some_and(|last| Arc::ptr_eq(last, &entry)) => {}
                    Some(entry) => cached.push(entry),
                    None if piece.rows().is_empty() => {}
                    None => missing.push(locate(origin, index, &piece)),
                }
            }
        }
    }
}

impl SampleFetchPlan {
    /// Returns the longest prefix of `partition_numbers` whose uncached samples take at most `bytes_max` bytes to fetch. The first
    /// partition is included even if it is larger. `partition_numbers` must be ascending.
    #[boxed]
    pub async fn leading_partitions_that_fit<'p>(
        &self,
        reader: &BlockReader,
        partition_numbers: &'p [u16],
        bytes_max: u64,
    ) -> Result<&'p [u16], ReadError> {
        // Find the number of partitions that fit by binary search. The first attempt uses all partitions, because they usually fit.
        let mut least = partition_numbers.len().min(1);
        let mut most = partition_numbers.len();
        let mut count = partition_numbers.len();
        while least < most {
            match reader.bytes_to_fetch(&self.table_rows(reader, &partition_numbers[..count]).await?).await?
                <= bytes_max
            {
                true => least = count,
                false => most = count - 1,
            }
            count = (least + most).div_ceil(2);
        }
        Ok(&partition_numbers[..least])
    }

    /// Fetches the uncached samples of the partitions `partition_numbers`, which must be ascending.
    #[boxed]
    pub async fn prefetch_samples(
        &self,
        reader: &BlockReader,
        partition_numbers: &[u16],
    ) -> Result<PrefetchedBuffers, ReadError> {
        reader.fetch_all_ahead(self.table_rows(reader, partition_numbers).await?).await
    }

    /// Decodes the [prefetched](Self::prefetch_samples) samples of these partitions into the cache, as far as they fit. A page is then
    /// decompressed once, even if the query reads it for many services or time buckets.
    #[boxed]
    pub async fn decode_into_cache(&self, reader: &BlockReader, partition_numbers: &[u16]) -> Result<(), ReadError> {
        for of_table in self.list_missing_by_table(partition_numbers) {
            let mut rest = of_table.as_slice();
            while !rest.is_empty() {
                let (batch, later) = rest.split_at(count_first_batch(rest));
                rest = later;
                // A concurrent query can have decoded the same rows.
                let batch: Vec<_> = batch.iter().filter(|one| !reader.pieces.has_start_of(one)).cloned().collect();
                if count_cached_bytes(&batch) > reader.pieces.free_bytes() {
                    return Ok(());
                }
                reader.read_and_cache(&batch).await?;
                yield_to_other_tasks().await;
            }
        }
        Ok(())
    }

    /// Lists the uncached rows of some partitions, for each table that has any.
    fn list_missing_by_table(&self, parts: &[u16]) -> Vec<Vec<StoredRows>> {
        let is_wanted = |stored: &&StoredRows| parts.binary_search(&stored.origin.part).is_ok();
        let tables = self.missing.chunk_by(|one, next| one.origin.table == next.origin.table);
        let wanted = tables.map(|of_table| of_table.iter().filter(is_wanted).cloned().collect::<Vec<_>>());
        wanted.filter(|of_table| !of_table.is_empty()).collect()
    }

    async fn table_rows(&self, reader: &BlockReader, parts: &[u16]) -> Result<Vec<TableRows>, ReadError> {
        let mut wanted = Vec::new();
        for stored in self.list_missing_by_table(parts) {
            let table = stored[0].origin.table;
            let rows = reader.rows_in_file(&stored)?;
            let mut columns = stored[0].origin.columns();
            if columns != OptionalSampleColumns::default() {
                columns = reader.table(table).await?.present_columns(columns, &rows);
            }
            wanted.push(TableRows { table, columns: column_names(columns), rows });
        }
        Ok(wanted)
    }
}

fn count_cached_bytes(stored: &[StoredRows]) -> usize {
    stored.iter().map(StoredRows::cached_bytes).fold(0, usize::saturating_add)
}

/// Returns how many of the leading `stored` are decoded together, which is at least one.
fn count_first_batch(stored: &[StoredRows]) -> usize {
    let mut rows = 0;
    let fits = |one: &&StoredRows| {
        rows += one.count() as u64;
        rows <= BATCH_SAMPLES_MAX
    };
    stored.iter().take_while(fits).count().max(1)
}
