//! Few rounds to a store that is far away: what a query reads of all its partitions is fetched together, one request for a small file.
//!
//! Reading ahead changes no answer. What was not fetched ahead, or not kept, is fetched when it is read.

use std::ops::Range;
use std::sync::Arc;

use flamelake_model::rows::{ProfileRow, SampleColumns};
use flamelake_runtime::pause;
use flamelake_symbols::SymbolDetail;
use futures::future::try_join_all;

use super::file::Ahead;
use super::index::{PROFILE_COLUMNS, SERIES_COLUMNS};
use super::rollups::ROLLUP_COLUMNS;
use super::samples::sample_bytes;
use super::windows::Windows;
use super::{BlockReader, FRAME_COLUMNS, ReadError};
use crate::meta::PartitionMeta;
use crate::table::{OPTIONAL_TABLES, TABLES, Table};

/// What a query reads of each partition that it touches, besides series.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Needs {
    /// Profiles.
    pub profiles: bool,
    /// Symbols.
    pub symbols: Option<SymbolDetail>,
    /// Names and files of functions, as [`BlockReader::functions`] lists them.
    pub functions: bool,
    /// Samples.
    pub samples: Option<SampleNeeds>,
}

/// How a query reads samples.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SampleNeeds {
    /// By [`BlockReader::summed`].
    Summed,
    /// By [`BlockReader::samples`].
    Each(SampleColumns),
}

/// Bytes that are fetched ahead at once, small files aside: what the limit on blocks that are read at the same time counts for each.
pub const AHEAD_BYTES_MAX: u64 = 32 * 1024 * 1024;

/// About what a series takes in memory: a dozen labels.
const SERIES_BYTES: usize = 1024;
/// About what a profile takes in its table: half of it is its id.
const PROFILE_BYTES: u64 = 32;

/// Bytes of a block that were fetched ahead. They are at hand as long as this lives.
#[derive(Debug, Default)]
#[must_use]
#[expect(dead_code, reason = "holding them is their use")]
pub struct ReadAhead {
    bytes: Vec<Arc<Ahead>>,
    windows: Vec<Arc<Windows>>,
}

/// Rows of one table.
pub(super) struct TableRows {
    pub(super) table: Table,
    pub(super) columns: Vec<&'static str>,
    /// Ascending, apart from each other.
    pub(super) rows: Vec<Range<u64>>,
}

impl Needs {
    /// Spans or traces, which are never kept.
    fn has_ids(&self) -> bool {
        matches!(self.samples, Some(SampleNeeds::Each(columns)) if columns != SampleColumns::default())
    }

    /// The columns of a table; none = it is not read.
    fn columns(&self, table: Table) -> Vec<&'static str> {
        let has_symbols = self.symbols.is_some();
        let has_locations = self.symbols == Some(SymbolDetail::Locations);
        let if_so = |is_read: bool, columns: &[&'static str]| if is_read { columns.to_vec() } else { Vec::new() };
        let mut columns = match table {
            Table::Series => SERIES_COLUMNS.to_vec(),
            Table::Profiles => if_so(self.profiles || self.samples.is_some(), &PROFILE_COLUMNS),
            Table::Stacks => if_so(has_symbols, &["up", "fnstack"]),
            Table::FunctionStacks => if_so(has_symbols, &["up", "function"]),
            Table::Functions => if_so(has_symbols || self.functions, &["name"]),
            Table::Frames => if_so(has_locations, &FRAME_COLUMNS),
            Table::Rollups => if_so(self.samples == Some(SampleNeeds::Summed), &ROLLUP_COLUMNS),
            Table::RollupSamples => if_so(self.samples == Some(SampleNeeds::Summed), &["stack", "value"]),
            Table::Samples => if_so(self.samples.is_some(), &["stack", "value"]),
        };
        match table {
            Table::Stacks if has_locations => columns.push("location"),
            Table::Functions if has_locations => columns.extend(["system_name", "filename", "start_line"]),
            Table::Functions if self.functions => columns.push("filename"),
            _ => {}
        }
        columns
    }
}

impl BlockReader {
    /// Cuts partitions into runs, each of which is small enough to be fetched ahead at once. Mostly there is one.
    pub fn runs_to_read_ahead<'p>(&self, parts: &'p [u16], needs: Needs) -> Result<Vec<&'p [u16]>, ReadError> {
        let mut runs = Vec::new();
        let (mut start, mut bytes) = (0, 0_u64);
        for (at, part) in parts.iter().enumerate() {
            let more = self.bytes_ahead(*part, needs)?;
            if at > start && bytes.saturating_add(more) > AHEAD_BYTES_MAX {
                runs.push(&parts[start..at]);
                (start, bytes) = (at, 0);
            }
            bytes = bytes.saturating_add(more);
        }
        runs.extend(parts.get(start..).filter(|run| !run.is_empty()));
        Ok(runs)
    }

    /// About how much of the larger files is read for a partition.
    pub fn bytes_ahead(&self, part: u16, needs: Needs) -> Result<u64, ReadError> {
        let mut bytes = 0_u64;
        for (table, file, _) in self.tables.iter().filter(|(_, file, _)| !file.is_small()) {
            let has_sums = *table == Table::Samples && needs.samples == Some(SampleNeeds::Summed);
            if needs.columns(*table).is_empty()
                || (has_sums && self.has_rollups(part)?)
                || self.keeps(part, *table, needs)?
            {
                continue;
            }
            let rows = self.rows(part, *table)?;
            let share =
                u128::from(file.meta.bytes) * u128::from(rows.end - rows.start) / u128::from(file.meta.rows.max(1));
            bytes = bytes.saturating_add(u64::try_from(share).unwrap_or(u64::MAX));
        }
        Ok(bytes)
    }

    /// Fetches what `block.json` alone tells of some partitions (ascending), all tables at once: series and what else is needed. Which
    /// samples a time range needs is known afterwards: see [`plan_samples`](Self::plan_samples).
    pub async fn read_ahead(&self, parts: &[u16], needs: Needs) -> Result<ReadAhead, ReadError> {
        self.fetch_all_ahead(self.table_rows(parts, needs)?).await
    }

    /// Is it known which samples series and times have? Then [`read_ahead`](Self::read_ahead) leaves samples to
    /// [`plan_samples`](Self::plan_samples).
    pub fn has_index(&self, parts: &[u16]) -> bool {
        let has = |part: &u16| {
            let has_rollups = self.has_rollups(*part).unwrap_or(false);
            self.kept(*part).is_ok_and(|kept| {
                let has_profiles = kept.series.initialized() && kept.profiles.initialized();
                has_profiles && (!has_rollups || kept.rollups.initialized())
            })
        };
        parts.iter().all(has)
    }

    /// What [`read_ahead`](Self::read_ahead) fetches.
    fn table_rows(&self, parts: &[u16], needs: Needs) -> Result<Vec<TableRows>, ReadError> {
        let mut room = self.sample_room();
        let mut wanted = Vec::new();
        let has_index = self.has_index(parts);
        for table in TABLES.into_iter().chain(OPTIONAL_TABLES) {
            let columns = needs.columns(table);
            // Which samples are kept, and which are worth it, is better known with series and profiles at hand.
            let is_by_series = matches!(table, Table::Samples | Table::RollupSamples);
            if columns.is_empty() || !self.has_table(table) || (is_by_series && has_index) {
                continue;
            }
            let mut rows = Vec::new();
            let mut is_needed = false;
            for &part in parts {
                let range = self.rows(part, table)?;
                if range.is_empty() || self.keeps(part, table, needs)? {
                    continue;
                }
                is_needed = true;
                if self.is_read_whole(part, table, needs, &mut room)? {
                    push(&mut rows, range);
                }
            }
            // Of a table without rows yet, the footer or the whole small file will be wanted.
            if is_needed {
                wanted.push(TableRows { table, columns, rows });
            }
        }
        Ok(wanted)
    }

    /// Memory that [`load_index`](Self::load_index) will take, about.
    pub fn index_bytes(&self) -> usize {
        let count = |count: u64| usize::try_from(count).unwrap_or(usize::MAX);
        let of = |partition: &PartitionMeta| {
            let profiles = count(partition.profiles).saturating_mul(size_of::<ProfileRow>());
            profiles.saturating_add(count(partition.series).saturating_mul(SERIES_BYTES))
        };
        self.meta().partitions.iter().map(of).fold(0, usize::saturating_add)
    }

    /// Reads series and profiles of all partitions, which are kept: queries then begin with what they sum.
    pub async fn load_index(&self) -> Result<(), ReadError> {
        let parts: Vec<u16> = self.meta().partitions.iter().map(|partition| partition.part).collect();
        let needs = Needs { profiles: true, ..Needs::default() };
        for run in self.runs_to_read_ahead(&parts, needs)? {
            let _ahead = self.read_ahead(run, needs).await?;
            for part in run {
                self.index(*part).await?;
                pause().await;
            }
        }
        Ok(())
    }

    /// Fetches what tells which partitions and samples are needed, where labels decide: series, and profiles and rollups unless these are so
    /// many that it is better to know the series first.
    pub async fn read_index_ahead(&self, parts: &[u16], needs: Needs) -> Result<ReadAhead, ReadError> {
        let index = Needs { symbols: None, functions: false, ..needs };
        // Where series are kept, they tell which profiles are worth a request.
        let is_unknown = |part: &u16| self.kept(*part).is_ok_and(|kept| kept.series.get().is_none());
        let parts: Vec<u16> = parts.iter().copied().filter(is_unknown).collect();
        let mut bytes = 0_u64;
        for part in &parts {
            let rows = self.rows(*part, Table::Profiles)?;
            bytes = (rows.end - rows.start).saturating_mul(PROFILE_BYTES).saturating_add(bytes);
        }
        let mut wanted = self.table_rows(&parts, if bytes > AHEAD_BYTES_MAX / 4 { Needs::default() } else { index })?;
        wanted.retain(|rows| [Table::Series, Table::Profiles, Table::Rollups].contains(&rows.table));
        self.fetch_all_ahead(wanted).await
    }

    /// What [`fetch_all_ahead`](Self::fetch_all_ahead) would hold of the larger files.
    pub(super) async fn bytes_to_fetch(&self, wanted: &[TableRows]) -> Result<u64, ReadError> {
        let sizes = wanted.iter().map(|rows| async move {
            match self.file(rows.table)?.0.is_small() {
                true => Ok(0),
                false => self.table(rows.table).await?.bytes_to_fetch(&rows.columns, &rows.rows),
            }
        });
        Ok(try_join_all(sizes).await?.into_iter().fold(0, u64::saturating_add))
    }

    pub(super) async fn fetch_all_ahead(&self, wanted: Vec<TableRows>) -> Result<ReadAhead, ReadError> {
        let fetched = try_join_all(wanted.iter().map(|rows| self.fetch_table_ahead(rows))).await?;
        let (bytes, windows): (Vec<_>, Vec<_>) = fetched.into_iter().unzip();
        Ok(ReadAhead { bytes: bytes.into_iter().flatten().collect(), windows })
    }

    async fn fetch_table_ahead(&self, wanted: &TableRows) -> Result<(Vec<Arc<Ahead>>, Arc<Windows>), ReadError> {
        let (file, opened) = self.file(wanted.table)?;
        let mut held = Vec::new();
        if file.is_small() && opened.get().is_none() {
            held.extend(file.fetch_ahead([0..file.meta.bytes]).await?);
        }
        let table = self.table(wanted.table).await?;
        held.extend(table.fetch_ahead(&wanted.columns, &wanted.rows).await?);
        Ok((held, table.hold_windows(&wanted.columns, &wanted.rows)))
    }

    /// Is what a query would read of a table decoded already?
    pub(super) fn keeps(&self, part: u16, table: Table, needs: Needs) -> Result<bool, ReadError> {
        let kept = self.kept(part)?;
        let has_symbols = match needs.symbols {
            None => true,
            Some(SymbolDetail::Functions) => kept.trees.get().is_some(),
            Some(SymbolDetail::Locations) => kept.locations.get().is_some(),
        };
        Ok(match table {
            Table::Series => kept.series.get().is_some(),
            Table::Profiles => kept.profiles.get().is_some(),
            Table::Functions => has_symbols && !needs.functions,
            Table::Stacks | Table::FunctionStacks | Table::Frames => has_symbols,
            Table::Rollups => kept.rollups.get().is_some(),
            Table::RollupSamples => kept.sums.is_complete(),
            Table::Samples => kept.samples.is_complete() && !needs.has_ids(),
        })
    }

    /// Is all of a partition read whatever the series and times are? `room`: bytes of samples that can still be kept.
    fn is_read_whole(&self, part: u16, table: Table, needs: Needs, room: &mut usize) -> Result<bool, ReadError> {
        let by_time = match table {
            Table::Samples => {
                needs.has_ids() || (needs.samples == Some(SampleNeeds::Summed) && self.has_rollups(part)?)
            }
            Table::RollupSamples => !Self::may_keep_sums(&self.rows(part, table)?),
            _ => return Ok(true),
        };
        Ok(!by_time && take_room(room, &self.rows(part, table)?))
    }
}

/// Whether the samples of these rows can be kept.
pub(super) fn take_room(room: &mut usize, rows: &Range<u64>) -> bool {
    let rest = room.checked_sub(sample_bytes(rows));
    *room = rest.unwrap_or(*room);
    rest.is_some()
}

/// Adds a range that lies behind the others.
pub(super) fn push(rows: &mut Vec<Range<u64>>, range: Range<u64>) {
    match rows.last_mut() {
        Some(last) if last.end == range.start => last.end = range.end,
        _ if range.is_empty() => {}
        _ => rows.push(range),
    }
}
