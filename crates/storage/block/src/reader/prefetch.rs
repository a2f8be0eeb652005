//! Read-ahead, which reduces the number of round trips to the object store. The data that a query needs is fetched for
//! all partitions together, and a small file takes a single request.
//!
//! Reading ahead never changes a result. Anything that is neither prefetched nor cached is fetched on demand.

use std::ops::Range;
use std::sync::Arc;

use flamelake_model::TimestampNs;
use flamelake_model::rows::{OptionalSampleColumns, ProfileRow};
use flamelake_runtime::{boxed, yield_to_other_tasks};
use flamelake_symbols::SymbolDetailLevel;
use futures::future::try_join_all;

use super::file::Prefetch;
use super::index::{SERIES_COLUMNS, profile_columns};
use super::rollups::ROLLUP_COLUMNS;
use super::windows::Windows;
use super::{BlockReader, FRAME_COLUMNS, ReadError};
use crate::meta::{BlockMeta, PartitionMeta};
use crate::sums::PrecomputedSumsKind;
use crate::table::{OPTIONAL_TABLES, PUSH_COLUMNS, TABLES, Table};

/// Describes which data a query reads from each partition. The series are always read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PartitionDataToRead {
    /// Whether the query reads profiles.
    pub profiles: bool,
    /// The level of detail at which the query reads symbols, if it does.
    pub symbols: Option<SymbolDetailLevel>,
    /// Whether the query reads the names and files of functions, with [`BlockReader::read_function_names_and_files`].
    pub functions: bool,
    /// How the query reads samples, if it does.
    pub samples: Option<SampleGranularity>,
    /// The query's time range, if it selects the samples of whole services, and not those of some series or ids.
    pub range_of_whole_services: Option<(TimestampNs, TimestampNs)>,
    /// The precomputed sums that the query can read instead of profiles and samples, in partitions that have them.
    pub sums: Option<PrecomputedSumsKind>,
}

/// How a query reads samples.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SampleGranularity {
    /// The query needs only the sum per stack. It calls [`BlockReader::read_samples_using_rollups`], which can use precomputed sums (rollups).
    Summed,
    /// The query needs the samples of each profile. It calls [`BlockReader::read_sample_batches`] with these columns.
    Each(OptionalSampleColumns),
}

/// Maximum number of bytes of one block that are prefetched at once. Small files, which are fetched whole, do not count. The limit on
/// concurrent block reads assumes that each block uses this amount of memory.
pub const READ_AHEAD_BYTES_MAX: u64 = 32 * 1024 * 1024;

/// Maximum number of a partition's samples that are fetched before the query knows which of them it selects.
const UNLOCATED_SAMPLES_MAX: u64 = 4 * 1024 * 1024;
/// The same for the samples of rollups, of which a query selects only those of one length.
const UNLOCATED_ROLLUP_SAMPLES_MAX: u64 = 256 * 1024;

/// Approximate memory of a series with a dozen labels.
const SERIES_BYTES: usize = 1024;
/// Approximate size of one row in the table `profiles`. The profile id takes half of it.
const PROFILE_BYTES: u64 = 32;

/// A guard that keeps prefetched bytes of a block in memory until it is dropped.
#[derive(Debug, Default)]
#[must_use]
#[expect(dead_code, reason = "holding them is their use")]
pub struct PrefetchedBuffers {
    bytes: Vec<Arc<Prefetch>>,
    windows: Vec<Arc<Windows>>,
}

/// The rows and columns to fetch from one table.
pub(super) struct TableRows {
    pub(super) table: Table,
    pub(super) columns: Vec<&'static str>,
    /// Ranges of row numbers, ascending and disjoint.
    pub(super) rows: Vec<Range<u64>>,
}

impl PartitionDataToRead {
    /// Returns the columns of `table` that the query reads. The list is empty if it does not read the table.
    fn columns(&self, block: &BlockMeta, table: Table) -> Vec<&'static str> {
        let has_symbols = self.symbols.is_some();
        let has_frames = self.symbols >= Some(SymbolDetailLevel::Frames);
        let has_locations = self.symbols == Some(SymbolDetailLevel::Locations);
        let if_so = |is_read: bool, columns: &[&'static str]| if is_read { columns.to_vec() } else { Vec::new() };
        let is_by_service = matches!(self.sums, Some(PrecomputedSumsKind::Stacks(_)));
        let mut columns = match table {
            Table::Pushes => if_so(self.sums.is_some() && !is_by_service, &PUSH_COLUMNS),
            Table::ServiceRollups => if_so(is_by_service, &ROLLUP_COLUMNS),
            Table::ServiceSamples => if_so(is_by_service, &["stack", "value"]),
            Table::Series => SERIES_COLUMNS.to_vec(),
            Table::Profiles => if_so(self.profiles || self.samples.is_some(), profile_columns(block)),
            Table::Stacks => if_so(has_symbols, &["fnstack"]),
            Table::FunctionStacks => if_so(has_symbols, &["up", "function"]),
            Table::Functions => if_so(has_symbols || self.functions, &["name"]),
            Table::Frames => if_so(has_frames, &FRAME_COLUMNS),
            Table::Rollups => if_so(self.samples == Some(SampleGranularity::Summed), &ROLLUP_COLUMNS),
            Table::RollupSamples => if_so(self.samples == Some(SampleGranularity::Summed), &["stack", "value"]),
            Table::Samples => if_so(self.samples.is_some(), &["stack", "value"]),
        };
        match table {
            Table::Stacks if has_locations => columns.extend(["up", "location"]),
            Table::Functions if has_frames => columns.extend(["system_name", "filename", "start_line"]),
            Table::Functions if self.functions => columns.push("filename"),
            _ => {}
        }
        columns
    }
}

impl BlockReader {
    /// Splits a list of partitions into consecutive groups that are each small enough to be prefetched at once. Usually
    /// there is only one group.
    pub fn group_partitions_for_read_ahead<'p>(
        &self,
        partition_numbers: &'p [u16],
        data_to_read: PartitionDataToRead,
    ) -> Result<Vec<&'p [u16]>, ReadError> {
        let mut runs = Vec::new();
        let mut start = 0;
        let mut bytes = 0_u64;
        for (at, part) in partition_numbers.iter().enumerate() {
            let more = self.estimate_read_ahead_bytes(*part, data_to_read)?;
            if at > start && bytes.saturating_add(more) > READ_AHEAD_BYTES_MAX {
                runs.push(&partition_numbers[start..at]);
                start = at;
                bytes = 0;
            }
            bytes = bytes.saturating_add(more);
        }
        runs.extend(partition_numbers.get(start..).filter(|run| !run.is_empty()));
        Ok(runs)
    }

    /// Estimates how many bytes are prefetched for a partition, not counting small files and cached data.
    pub fn estimate_read_ahead_bytes(
        &self,
        partition_number: u16,
        data_to_read: PartitionDataToRead,
    ) -> Result<u64, ReadError> {
        let mut bytes = 0_u64;
        for (table, file, _) in self.tables.iter().filter(|(_, file, _)| !file.is_small()) {
            if data_to_read.columns(&self.meta, *table).is_empty()
                || !self.reads_all_rows(partition_number, *table, data_to_read)?
                || self.is_cached(partition_number, *table, data_to_read)?
            {
                continue;
            }
            let rows = self.rows(partition_number, *table)?;
            let share =
                u128::from(file.meta.bytes) * u128::from(rows.end - rows.start) / u128::from(file.meta.rows.max(1));
            bytes = bytes.saturating_add(u64::try_from(share).unwrap_or(u64::MAX));
        }
        Ok(bytes)
    }

    /// Prefetches the rows that a query needs of these partitions, from all tables at once. `partition_numbers` must be ascending.
    ///
    /// It fetches only rows whose position is known from `block.json`. The samples of a time range can be located only after the list of
    /// profiles has been read: see [`SampleFetchPlanner`](super::SampleFetchPlanner).
    #[boxed]
    pub async fn read_ahead(
        &self,
        partition_numbers: &[u16],
        data_to_read: PartitionDataToRead,
    ) -> Result<PrefetchedBuffers, ReadError> {
        self.fetch_all_ahead(self.table_rows(partition_numbers, data_to_read)?).await
    }

    /// Whether the lists of series, profiles and precomputed sums of these partitions are cached. These lists form the index that locates
    /// samples by series and time.
    ///
    /// If they are cached, [`read_ahead`](Self::read_ahead) fetches no samples. A [plan](super::SampleFetchPlan) then selects
    /// exactly the samples that are needed.
    pub fn is_index_cached(&self, partition_numbers: &[u16]) -> bool {
        let has = |part: &u16| {
            let has_rollups = self.has_rollups(*part).unwrap_or(false);
            self.kept(*part).is_ok_and(|kept| {
                let has_profiles = kept.series.initialized() && kept.profiles.initialized();
                has_profiles && (!has_rollups || kept.rollups.initialized())
            })
        };
        partition_numbers.iter().all(has)
    }

    /// Returns the rows that [`read_ahead`](Self::read_ahead) fetches.
    fn table_rows(&self, parts: &[u16], needs: PartitionDataToRead) -> Result<Vec<TableRows>, ReadError> {
        let mut wanted = Vec::new();
        let has_index = self.is_index_cached(parts);
        for table in TABLES.into_iter().chain(OPTIONAL_TABLES) {
            let columns = needs.columns(&self.meta, table);
            // If the lists of series and profiles are cached, fetch no samples here. A `SampleFetchPlan` can then select exactly the rows
            // that are missing.
            let is_by_series = matches!(table, Table::Samples | Table::RollupSamples);
            if columns.is_empty() || !self.has_table(table) || (is_by_series && has_index) {
                continue;
            }
            let mut rows = Vec::new();
            let mut is_needed = false;
            for &part in parts {
                let range = self.rows(part, table)?;
                if range.is_empty() || self.is_cached(part, table, needs)? {
                    continue;
                }
                is_needed = true;
                if table == Table::Pushes {
                    for range in self.missing_pushes(part, needs)? {
                        push(&mut rows, range);
                    }
                } else if self.reads_all_rows(part, table, needs)? {
                    push(&mut rows, range);
                }
            }
            // Add the table even if it is not known yet which of its rows the query needs. Its footer is then prefetched, or the whole file
            // if it is small.
            if is_needed {
                wanted.push(TableRows { table, columns, rows });
            }
        }
        Ok(wanted)
    }

    /// Estimates the memory that [`load_index`](Self::load_index) will use.
    pub fn estimate_index_bytes(&self) -> usize {
        let count = |count: u64| usize::try_from(count).unwrap_or(usize::MAX);
        let of = |partition: &PartitionMeta| {
            let profiles = count(partition.profiles).saturating_mul(size_of::<ProfileRow>());
            profiles.saturating_add(count(partition.series).saturating_mul(SERIES_BYTES))
        };
        self.meta().partitions.iter().map(of).fold(0, usize::saturating_add)
    }

    /// Reads and caches the lists of series and profiles of all partitions. Later queries can then locate their samples without fetching
    /// these lists first.
    #[boxed]
    pub async fn load_index(&self) -> Result<(), ReadError> {
        let parts: Vec<u16> = self.meta().partitions.iter().map(|partition| partition.part).collect();
        let needs = PartitionDataToRead { profiles: true, ..PartitionDataToRead::default() };
        for run in self.group_partitions_for_read_ahead(&parts, needs)? {
            let _ahead = self.read_ahead(run, needs).await?;
            for part in run {
                self.index(*part).await?;
                yield_to_other_tasks().await;
            }
        }
        Ok(())
    }

    /// Prefetches the lists of series, profiles and precomputed sums of these partitions. Use it for a query that must match series labels
    /// before it knows which samples it needs.
    ///
    /// If there are very many profiles, only the series are fetched. Their labels then narrow down which profiles are needed.
    #[boxed]
    pub async fn prefetch_index(
        &self,
        partition_numbers: &[u16],
        data_to_read: PartitionDataToRead,
    ) -> Result<PrefetchedBuffers, ReadError> {
        let index = PartitionDataToRead { symbols: None, functions: false, ..data_to_read };
        // Skip partitions whose series are cached. The query can match their labels at once, and then fetch only the profiles that it
        // needs.
        let is_unknown = |part: &u16| self.kept(*part).is_ok_and(|kept| kept.series.get().is_none());
        let partition_numbers: Vec<u16> = partition_numbers.iter().copied().filter(is_unknown).collect();
        let mut bytes = 0_u64;
        for part in &partition_numbers {
            let rows = self.rows(*part, Table::Profiles)?;
            bytes = (rows.end - rows.start).saturating_mul(PROFILE_BYTES).saturating_add(bytes);
        }
        let mut wanted = self.table_rows(
            &partition_numbers,
            if bytes > READ_AHEAD_BYTES_MAX / 4 { PartitionDataToRead::default() } else { index },
        )?;
        wanted.retain(|rows| [Table::Series, Table::Profiles, Table::Rollups, Table::Pushes].contains(&rows.table));
        self.fetch_all_ahead(wanted).await
    }

    /// Returns how many bytes [`fetch_all_ahead`](Self::fetch_all_ahead) would hold in memory for these rows. Small files, which are
    /// fetched whole, are not counted.
    pub(super) async fn bytes_to_fetch(&self, wanted: &[TableRows]) -> Result<u64, ReadError> {
        let sizes = wanted.iter().map(|rows| async move {
            match self.file(rows.table)?.0.is_small() {
                true => Ok(0),
                false => self.table(rows.table).await?.bytes_to_fetch(&rows.columns, &rows.rows),
            }
        });
        Ok(try_join_all(sizes).await?.into_iter().fold(0, u64::saturating_add))
    }

    pub(super) async fn fetch_all_ahead(&self, wanted: Vec<TableRows>) -> Result<PrefetchedBuffers, ReadError> {
        let fetched = try_join_all(wanted.iter().map(|rows| self.fetch_table_ahead(rows))).await?;
        let (bytes, windows): (Vec<_>, Vec<_>) = fetched.into_iter().unzip();
        Ok(PrefetchedBuffers { bytes: bytes.into_iter().flatten().collect(), windows })
    }

    async fn fetch_table_ahead(&self, wanted: &TableRows) -> Result<(Vec<Arc<Prefetch>>, Arc<Windows>), ReadError> {
        let (file, opened) = self.file(wanted.table)?;
        let mut held = Vec::new();
        if file.is_small() && opened.get().is_none() {
            held.extend(file.fetch_ahead([0..file.meta.bytes]).await?);
        }
        let table = self.table(wanted.table).await?;
        held.extend(table.fetch_ahead(&wanted.columns, &wanted.rows).await?);
        Ok((held, table.hold_windows(&wanted.columns, &wanted.rows)))
    }

    /// Whether everything that a query would read of a table is already decoded and cached.
    pub(super) fn is_cached(&self, part: u16, table: Table, needs: PartitionDataToRead) -> Result<bool, ReadError> {
        let kept = self.kept(part)?;
        let has_symbols = needs.symbols.is_none_or(|detail| kept.has_symbols(detail));
        let partition = self.partition(part)?;
        Ok(match table {
            Table::Profiles | Table::Samples | Table::Rollups | Table::RollupSamples
                if needs.sums.is_some_and(|sums| !sums.plan(partition).1) =>
            {
                true
            }
            Table::Pushes => self.missing_pushes(part, needs)?.is_empty(),
            Table::ServiceRollups | Table::ServiceSamples => kept.service_rollups.initialized(),
            Table::Series => kept.series.get().is_some(),
            Table::Profiles => kept.profiles.get().is_some(),
            Table::Functions => has_symbols && !needs.functions,
            Table::Stacks if needs.symbols == Some(SymbolDetailLevel::Locations) => has_symbols,
            Table::Stacks | Table::FunctionStacks => has_symbols || kept.trees.initialized(),
            Table::Frames => has_symbols,
            Table::Rollups => kept.rollups.get().is_some(),
            // Only a `SampleFetchPlan` can tell which samples are cached.
            Table::Samples | Table::RollupSamples => false,
        })
    }

    /// Returns the rows of the table `pushes` that a query needs and that are not cached.
    fn missing_pushes(&self, part: u16, needs: PartitionDataToRead) -> Result<Vec<Range<u64>>, ReadError> {
        let partition = self.partition(part)?;
        let kept = self.kept(part)?.pushes.get();
        let mut missing = Vec::new();
        for section in needs.sums.into_iter().flat_map(|sums| sums.plan(partition).0) {
            let (at, rows) = self.find_section(part, section)?;
            missing.extend(kept.is_none_or(|kept| !kept[at].initialized()).then_some(rows));
        }
        Ok(missing)
    }

    /// Whether all of a partition's rows in `table` are fetched before its series and profiles are known.
    ///
    /// For samples, that saves a round trip. It is done only if the query selects whole services for at least half of the partition's time.
    fn reads_all_rows(&self, part: u16, table: Table, needs: PartitionDataToRead) -> Result<bool, ReadError> {
        let rows_max = match table {
            Table::Samples if needs.samples == Some(SampleGranularity::Summed) && self.has_rollups(part)? => 0,
            Table::Samples => UNLOCATED_SAMPLES_MAX,
            Table::RollupSamples => UNLOCATED_ROLLUP_SAMPLES_MAX,
            Table::ServiceSamples => 0,
            _ => return Ok(true),
        };
        let Some((from, to)) = needs.range_of_whole_services else { return Ok(false) };
        let rows = self.rows(part, table)?;
        Ok(rows.end - rows.start <= rows_max && self.share_of_time(part, from, to)? >= 0.5)
    }
}

/// Appends a range that starts after all others, and merges it with the last one if they touch.
pub(super) fn push(rows: &mut Vec<Range<u64>>, range: Range<u64>) {
    match rows.last_mut() {
        Some(last) if last.end == range.start => last.end = range.end,
        _ if range.is_empty() => {}
        _ => rows.push(range),
    }
}
