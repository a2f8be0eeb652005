//! Reads what is left of a damaged block (docs/design/backup.md#repairing-a-block).
//!
//! A salvaging reader leaves out the partitions and profiles that depend on damaged bytes. Every byte that it does use is verified as usual.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use flamelake_model::rows::{OptionalSampleColumns, SampleBatch};
use flamelake_runtime::boxed;
use flamelake_symbols::{SymbolDetailLevel, SymbolSource, SymbolTable};

use super::piece_cache::PieceOrigin;
use super::samples::{Piece, column_names};
use super::symbols::{BlockSymbols, FunctionTree};
use super::table_reader::TableReader;
use super::{BlockReader, ReadError};
use crate::table::Table;

/// How much of a profile must be intact for a salvage to keep it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SalvageLevel {
    /// All of the profile.
    Complete,
    /// What a flame graph shows. Source files, lines, addresses, span ids and trace ids are dropped where they are damaged.
    FlameGraph,
}

/// What a salvaging reader knows about the damage.
#[derive(Debug)]
pub(super) struct Salvage {
    level: SalvageLevel,
    /// The condition of each partition, indexed by its number.
    partitions: Vec<PartitionHealth>,
    /// The damaged byte ranges of the table `samples`, ascending.
    damaged_samples: Vec<Range<u64>>,
}

/// The condition of a partition's series, profiles and symbols.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PartitionHealth {
    Intact,
    /// The tree of function names is damaged. It can be derived from the other symbols, so no data is lost.
    LocationsOnly,
    /// The symbols are damaged, except for the tree of function names.
    NamesOnly,
    Lost,
}

/// Complete symbols that were made of the intact part of a partition's symbols.
pub(super) struct SalvagedSymbols {
    pub(super) symbols: Arc<dyn SymbolSource>,
    /// The id in `symbols` of each stored stack.
    new_stacks: Vec<u32>,
}

impl fmt::Debug for SalvagedSymbols {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SalvagedSymbols").field("stacks", &self.new_stacks.len()).finish_non_exhaustive()
    }
}

impl SalvagedSymbols {
    fn renumber(&self, stacks: &[u32]) -> Vec<u32> {
        stacks.iter().map(|stack| self.new_stacks[*stack as usize]).collect()
    }
}

/// Returns whether a read has succeeded. Fails if it could succeed in another attempt.
fn was_read<T>(read: Result<T, ReadError>) -> Result<bool, ReadError> {
    match read {
        Err(error) if error.is_missing_or_damaged() => Ok(false),
        read => read.map(|_| true),
    }
}

impl Salvage {
    /// Divides profiles into those whose `columns` are intact, and the others. `first_row` is the partition's first row in `table`.
    fn divide<'a>(
        &self,
        table: &TableReader,
        first_row: u64,
        pieces: &[Piece<'a>],
        columns: OptionalSampleColumns,
    ) -> Result<(Vec<Piece<'a>>, Vec<Piece<'a>>), ReadError> {
        let names = column_names(columns);
        let is_intact = |piece: &Piece<'_>| {
            let rows = first_row + piece.rows().start..first_row + piece.rows().end;
            Ok::<_, ReadError>(!table.locate(&names, &[rows])?.iter().any(|bytes| self.is_damaged(bytes)))
        };
        let mut intact = Vec::new();
        let mut damaged = Vec::new();
        for piece in pieces {
            if is_intact(piece)? {
                intact.push(*piece);
                continue;
            }
            for profiles in piece.profiles.chunks(1) {
                let profile = Piece { series: piece.series, profiles };
                if is_intact(&profile)? { intact.push(profile) } else { damaged.push(profile) }
            }
        }
        Ok((intact, damaged))
    }

    fn is_damaged(&self, bytes: &Range<u64>) -> bool {
        let next = self.damaged_samples.partition_point(|damaged| damaged.end <= bytes.start);
        !bytes.is_empty() && self.damaged_samples.get(next).is_some_and(|damaged| damaged.start < bytes.end)
    }
}

impl BlockReader {
    /// Finds the damage in the block, and returns a reader whose [`read_sample_batches`](Self::read_sample_batches) skips the profiles
    /// that do not reach `level`. The caller must skip [lost partitions](Self::is_partition_lost), and must not read ahead.
    #[boxed]
    pub async fn into_salvaging(mut self, level: SalvageLevel) -> Result<Self, ReadError> {
        let mut partitions = Vec::new();
        for part in self.meta.partitions.iter().map(|partition| partition.part).collect::<Vec<_>>() {
            partitions.push(self.examine_partition(part, level).await?);
            self.evict_partition(part);
        }
        let damaged_samples = self.file(Table::Samples)?.0.find_damaged_chunks().await?;
        Ok(Self { salvage: Some(Salvage { level, partitions, damaged_samples }), ..self })
    }

    /// Whether this is a salvaging reader, and no profile of the partition can be read.
    pub fn is_partition_lost(&self, partition_number: u16) -> bool {
        let health = self.salvage.as_ref().and_then(|salvage| salvage.partitions.get(usize::from(partition_number)));
        health == Some(&PartitionHealth::Lost)
    }

    async fn examine_partition(&self, part: u16, level: SalvageLevel) -> Result<PartitionHealth, ReadError> {
        let read_essentials = async {
            self.table(Table::Samples).await?;
            self.index(part).await
        };
        if !was_read(Box::pin(read_essentials).await)? {
            return Ok(PartitionHealth::Lost);
        }
        let has_names = was_read(Box::pin(self.trees(part)).await)?;
        let has_locations = was_read(Box::pin(self.decode_without_function_tree(part)).await)?;
        Ok(match (has_names, has_locations) {
            (true, true) => PartitionHealth::Intact,
            (false, true) => PartitionHealth::LocationsOnly,
            (true, false) if level == SalvageLevel::FlameGraph => PartitionHealth::NamesOnly,
            (_, false) => PartitionHealth::Lost,
        })
    }

    async fn decode_without_function_tree(&self, part: u16) -> Result<BlockSymbols, ReadError> {
        let locations = self.decode_location_table(part, SymbolDetailLevel::Locations).await?;
        let rows = [self.rows(part, Table::Functions)?];
        let functions = self.table(Table::Functions).await?.read(&["name"], &rows).await?;
        let names = FunctionTree::decode_names(&functions, &locations)?;
        Ok(BlockSymbols::new(Arc::new(names), Some(locations)))
    }

    /// Returns what replaces the symbols of a partition, or `None` if they are not partly damaged.
    pub(super) async fn salvage_symbols(
        &self,
        salvage: &Salvage,
        part: u16,
    ) -> Result<Option<&SalvagedSymbols>, ReadError> {
        let cell = &self.kept(part)?.salvaged;
        let from_names = || async {
            let tree = self.trees(part).await?;
            let symbols = Arc::new(BlockSymbols::from_names(tree));
            Ok(SalvagedSymbols { symbols, new_stacks: tree.stack_nodes().to_vec() })
        };
        let from_locations = || async {
            // A symbol table builds the tree of function names from the stacks that it is given.
            let stored = self.decode_without_function_tree(part).await?;
            let mut table = SymbolTable::new();
            let new_stacks = table.import_stacks_and_map_ids(&stored);
            Ok(SalvagedSymbols { symbols: Arc::new(table.snapshot()), new_stacks })
        };
        match salvage.partitions.get(usize::from(part)) {
            Some(PartitionHealth::NamesOnly) => cell.get_or_try_init(from_names).await.map(Some),
            Some(PartitionHealth::LocationsOnly) => cell.get_or_try_init(from_locations).await.map(Some),
            _ => Ok(None),
        }
    }

    /// Passes those of the `wanted` profiles to `sink` whose samples can be read.
    pub(super) async fn salvage_samples(
        &self,
        salvage: &Salvage,
        part: u16,
        wanted: &[Piece<'_>],
        columns: OptionalSampleColumns,
        sink: &mut (dyn FnMut(SampleBatch<'_>) + Send),
    ) -> Result<(), ReadError> {
        let table = self.table(Table::Samples).await?;
        let rows = self.rows(part, Table::Samples)?;
        let with_ids = table.present_columns(columns, std::slice::from_ref(&rows));
        let without_ids = OptionalSampleColumns::default();
        let (complete, damaged) = salvage.divide(table, rows.start, wanted, with_ids)?;
        let partial = match salvage.level {
            SalvageLevel::Complete => Vec::new(),
            SalvageLevel::FlameGraph => salvage.divide(table, rows.start, &damaged, without_ids)?.0,
        };

        let salvaged = self.salvage_symbols(salvage, part).await?;
        let mut renumber = |batch: SampleBatch<'_>| match salvaged {
            Some(salvaged) => sink(SampleBatch { stacks: &salvaged.renumber(batch.stacks), ..batch }),
            None => sink(batch),
        };
        let index = self.index(part).await?;
        for (pieces, columns) in [(complete, with_ids), (partial, without_ids)] {
            let origin = PieceOrigin::new(Table::Samples, part).with_columns(columns);
            self.emit_pieces(origin, Some(index), &pieces, &mut renumber).await?;
        }
        Ok(())
    }
}
