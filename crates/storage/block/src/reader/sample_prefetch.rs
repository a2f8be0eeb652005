//! The last stage of prefetching, which fetches the samples of selected series in a time range. These samples can be located only after the
//! lists of profiles and precomputed sums have been read.

use std::ops::Range;
use std::sync::Arc;

use flamelake_model::TimestampNs;
use flamelake_model::rows::OptionalSampleColumns;
use flamelake_runtime::boxed;

use super::cached_samples::group_by_run;
use super::piece_cache::{CachedRows, PieceOrigin, entry_bytes};
use super::prefetch::{PartitionDataToRead, PrefetchedBuffers, SampleGranularity, TableRows, push, try_reserve};
use super::rollups::{SumSources, as_pieces, as_profiles};
use super::samples::{Piece, column_names, pieces};
use super::{BlockReader, ReadError};
use crate::sums::BucketedTimeRange;
use crate::table::Table;

/// The series that a query selects in one partition of a block.
#[derive(Clone, Copy, Debug)]
pub struct SelectedSeriesInPartition<'a> {
    /// Number of the partition in its block.
    pub partition_number: u16,
    /// Indexes of the selected series in the partition.
    pub series_indexes: &'a [u32],
}

/// The samples that a query still has to fetch. The plan also pins the cache entries that the query will use.
#[derive(Debug, Default)]
pub struct SampleFetchPlan {
    columns: OptionalSampleColumns,
    /// The rows to fetch, in ascending order of partitions. Partitions whose samples are all cached can be left out.
    partitions: Vec<MissingRows>,
    cached: Vec<Arc<CachedRows>>,
    /// The bytes that will still be free in the sample cache once this query has filled it. This is the cache that holds all samples of a
    /// profile type as one entry.
    room: usize,
    /// Bytes that the query will try to add to the cache of individual profiles and precomputed sums.
    piece_bytes: usize,
}

/// The uncached rows of one partition in the tables `samples`, `rollup_samples` and `service_samples`. They are sorted,
/// and relative to the partition's first row.
#[derive(Debug, Default)]
struct MissingRows {
    part: u16,
    samples: Vec<Range<u64>>,
    sums: Vec<Range<u64>>,
    of_service: Vec<Range<u64>>,
}

impl SampleFetchPlan {
    /// Looks up profiles in the cache. Protects the cached ones from eviction, and returns the sample rows of the others.
    fn missing(&mut self, reader: &BlockReader, origin: PieceOrigin, pieces: &[Piece<'_>]) -> Vec<Range<u64>> {
        let lookup = reader.pieces.look_up(origin, pieces);
        self.cached.extend(lookup.found.into_iter().map(|(_, cached)| cached));
        let rows: Vec<_> = lookup.missing.iter().map(Piece::rows).collect();
        self.piece_bytes = rows.iter().map(entry_bytes).fold(self.piece_bytes, usize::saturating_add);
        rows
    }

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

    async fn table_rows(&self, reader: &BlockReader, parts: &[u16]) -> Result<Vec<TableRows>, ReadError> {
        let mut samples = Vec::new();
        let mut sums = Vec::new();
        let mut of_service = Vec::new();
        for missing in self.partitions.iter().filter(|missing| parts.binary_search(&missing.part).is_ok()) {
            for (table, rows, in_file) in [
                (Table::Samples, &missing.samples, &mut samples),
                (Table::RollupSamples, &missing.sums, &mut sums),
                (Table::ServiceSamples, &missing.of_service, &mut of_service),
            ] {
                let first = reader.rows(missing.part, table)?.start;
                for rows in rows {
                    push(in_file, first + rows.start..first + rows.end);
                }
            }
        }
        let mut columns = self.columns;
        if columns != OptionalSampleColumns::default() && !samples.is_empty() {
            columns = reader.table(Table::Samples).await?.present_columns(columns, &samples);
        }
        let of = |table, columns, rows: Vec<Range<u64>>| {
            (!rows.is_empty()).then(|| TableRows { table, columns: column_names(columns), rows })
        };
        let wanted = [
            of(Table::Samples, columns, samples),
            of(Table::RollupSamples, OptionalSampleColumns::default(), sums),
            of(Table::ServiceSamples, OptionalSampleColumns::default(), of_service),
        ];
        Ok(wanted.into_iter().flatten().collect())
    }
}

impl BlockReader {
    /// Whether a query needs samples of these partitions that are not cached.
    pub fn has_uncached_samples(
        &self,
        partition_numbers: &[u16],
        read_mode: SampleGranularity,
    ) -> Result<bool, ReadError> {
        let needs = PartitionDataToRead { samples: Some(read_mode), ..PartitionDataToRead::default() };
        for &part in partition_numbers {
            let is_empty = self.rows(part, Table::Samples)?.is_empty();
            if !is_empty && !self.is_cached(part, Table::Samples, needs)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Determines which samples of the wanted series within `[from, to]` are not cached, and makes room to cache them.
    /// `series_by_partition` lists partitions in ascending order, each with its series.
    #[boxed]
    pub async fn plan_sample_fetch(
        &self,
        series_by_partition: &[SelectedSeriesInPartition<'_>],
        from: TimestampNs,
        to: TimestampNs,
        read_mode: SampleGranularity,
    ) -> Result<SampleFetchPlan, ReadError> {
        let columns = match read_mode {
            SampleGranularity::Each(columns) => columns,
            SampleGranularity::Summed => OptionalSampleColumns::default(),
        };
        let mut plan = SampleFetchPlan { columns, room: self.sample_room(), ..SampleFetchPlan::default() };
        for &SelectedSeriesInPartition { partition_number: part, series_indexes: series } in series_by_partition {
            let missing = self.missing_rows(part, series, from, to, read_mode, &mut plan).await?;
            if !missing.samples.is_empty() || !missing.sums.is_empty() {
                plan.partitions.push(missing);
            }
        }
        self.pieces.make_room(plan.piece_bytes);
        Ok(plan)
    }

    /// Like [`plan_sample_fetch`](Self::plan_sample_fetch), but for a query that reads precomputed sums of whole services. Such a query
    /// calls [`read_service_rollups`](Self::read_service_rollups) once per time interval in `bucketed_range`. The samples of
    /// individual series are fetched only for the times that these sums do not cover.
    #[boxed]
    pub async fn plan_service_rollup_fetch(
        &self,
        series_by_partition: &[SelectedSeriesInPartition<'_>],
        bucketed_range: BucketedTimeRange,
    ) -> Result<SampleFetchPlan, ReadError> {
        let mut plan = SampleFetchPlan { room: self.sample_room(), ..SampleFetchPlan::default() };
        let non_empty = series_by_partition.iter().filter(|selected| !selected.series_indexes.is_empty());
        for &SelectedSeriesInPartition { partition_number: part, series_indexes: series } in non_empty {
            let mut missing = MissingRows { part, ..MissingRows::default() };
            let room = plan.room;
            let is_cached = self.kept(part)?.samples.is_complete();
            let mut left = room;
            for cell in bucketed_range.bucket_ranges_overlapping_partition(self.partition(part)?) {
                let (rollups, gaps) = self.cover_service(part, series[0], cell).await?;
                missing.of_service.extend(plan.missing(
                    self,
                    PieceOrigin::Service(part),
                    &as_pieces(&as_profiles(&rollups)),
                ));
                for (from, to) in gaps.into_iter().filter(|_| !is_cached) {
                    let more = self.missing_rows(part, series, from, to, SampleGranularity::Summed, &mut plan).await?;
                    missing.samples.extend(more.samples);
                    missing.sums.extend(more.sums);
                    // Each call of `missing_rows` may reserve cache space for the same samples, which are cached only once. So restore the
                    // free space after each call, and keep the lowest value in `left` to apply it after the loop.
                    left = left.min(std::mem::replace(&mut plan.room, room));
                }
            }
            for rows in [&mut missing.samples, &mut missing.sums, &mut missing.of_service] {
                rows.sort_unstable_by_key(|rows| (rows.start, std::cmp::Reverse(rows.end)));
                rows.dedup_by(|next, outer| next.end <= outer.end);
            }
            plan.room = left;
            plan.partitions.push(missing);
        }
        self.pieces.make_room(plan.piece_bytes);
        Ok(plan)
    }

    /// Returns the rows that [`read_sample_batches`](Self::read_sample_batches) and [`read_samples_using_rollups`](Self::read_samples_using_rollups) will
    /// have to fetch, because they are not cached.
    async fn missing_rows(
        &self,
        part: u16,
        series: &[u32],
        from: TimestampNs,
        to: TimestampNs,
        needs: SampleGranularity,
        plan: &mut SampleFetchPlan,
    ) -> Result<MissingRows, ReadError> {
        let kept = self.kept(part)?;
        let index = self.index(part).await?;
        let mut samples = Vec::new();
        let mut sums = Vec::new();
        let (singles, keep) = if needs == SampleGranularity::Summed && self.has_rollups(part)? {
            let rollups = self.rollups(part).await?;
            let cover = SumSources::new(index, rollups, series, from, to);
            let runs = group_by_run(index, &cover.sums, |(series, _)| *series);
            for (run, some) in runs.filter(|(run, _)| !kept.sums.has(*run)) {
                let whole = rollups.samples_of(&index.series_of(run));
                match Self::may_cache_sums(&whole) && try_reserve(&mut plan.room, &whole) {
                    true => sums.push(whole),
                    false => {
                        sums.extend(plan.missing(self, PieceOrigin::Rollups(part), &as_pieces(&as_profiles(some))))
                    }
                }
            }
            (cover.rest, cover.sums.is_empty())
        } else {
            (pieces(index, series, from, to), true)
        };
        if plan.columns != OptionalSampleColumns::default() {
            return Ok(MissingRows {
                part,
                samples: singles.iter().map(Piece::rows).collect(),
                sums,
                of_service: Vec::new(),
            });
        }
        let runs = group_by_run(index, &singles, |piece| piece.series);
        for (run, pieces) in runs.filter(|(run, _)| !kept.samples.has(*run)) {
            let whole = index.samples_of(index.series_of(run));
            match needs {
                _ if keep && try_reserve(&mut plan.room, &whole) => samples.push(whole),
                SampleGranularity::Summed => samples.extend(plan.missing(self, PieceOrigin::Profiles(part), pieces)),
                SampleGranularity::Each(_) => samples.extend(pieces.iter().map(Piece::rows)),
            }
        }
        Ok(MissingRows { part, samples, sums, of_service: Vec::new() })
    }
}
