//! [`ProfileSource`], the interface through which the engine reads stored profiles. This crate implements it for blocks, and `ingester`
//! implements it for its head.

use std::collections::HashSet;
use std::sync::Arc;

use async_trait::async_trait;
use flamelake_block::meta::Ulid;
pub use flamelake_block::reader::BlockReader;
use flamelake_model::rows::{OptionalSampleColumns, ProfileRow, SampleBatch, SeriesLabelsAndTimeRange};
use flamelake_model::{StatusError, TimestampNs};
use flamelake_runtime::{LOOP_ITERATIONS_BETWEEN_YIELDS, yield_to_other_tasks};
use flamelake_symbols::{SymbolDetailLevel, SymbolSource};

use crate::CacheKey;

/// Identifies the contents of a partition for use in cache keys. It is unique within one tenant and one process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum PartitionContentId {
    /// A block and the number of its partition. These rows and their symbols never change.
    Block(Ulid, u16),
    /// Rows in an ingester's memory (its head). The key changes with every row that is added to them.
    Head(CacheKey),
    /// Either of the above, without the rows that a query reads from another source.
    WithoutCopies(CacheKey),
}

/// The metadata of one partition.
#[derive(Clone, Debug)]
pub struct PartitionInfo {
    /// The partition's number, which the methods of [`ProfileSource`] take as their `part` argument.
    pub part: u32,
    /// Identifies the partition's contents in cache keys. If it is `None`, sums of the partition are not cached.
    pub rows_id: Option<PartitionContentId>,
    /// Value of the label `service_name`.
    pub service_name: Arc<str>,
    /// The distinct profile type ids, sorted. They let a planner skip the partition.
    pub profile_types: Vec<Arc<str>>,
    /// The build ids of the binaries that have unsymbolised locations, exactly as they appear in the mappings.
    pub native_build_ids: Vec<Arc<str>>,
    /// Time of the earliest profile.
    pub min_time: TimestampNs,
    /// Time of the latest profile.
    pub max_time: TimestampNs,
}

/// An error from reading a block or an ingester's rows, or from running a query on them.
#[derive(Debug, thiserror::Error)]
pub enum ProfileSourceError {
    /// A block is damaged or missing. The query can still be answered from the other blocks and the ingesters.
    #[error("cannot read profiles from the block or in-memory data `{name}`: {reason}")]
    Damaged {
        /// Name of the block.
        name: String,
        /// A description of the damage, such as the name of the missing file.
        reason: String,
        /// True if a file is missing. A compaction may have removed it, so the query should be planned again.
        missing: bool,
    },
    /// Any other failure.
    #[error(transparent)]
    Status(#[from] StatusError),
}

/// The rows of one tenant in one block, or in an immutable snapshot of an ingester's head. Every `part` argument is a partition number from
/// [`ProfileSource::partitions`]. The methods mirror those of [`BlockReader`], which describes their results.
#[async_trait]
pub trait ProfileSource: Send + Sync {
    /// Returns a name for log messages and for reports of excluded blocks. It is the block's ULID, or `head` for the rows in an ingester's
    /// memory.
    fn name(&self) -> String;
    /// Returns the source's partitions.
    fn partitions(&self) -> Vec<PartitionInfo>;
    /// Returns the series of a partition.
    async fn series(&self, part: u32) -> Result<Arc<[SeriesLabelsAndTimeRange]>, ProfileSourceError>;
    /// Passes the profiles of some series in `[from, to]` to `sink`.
    async fn profiles(
        &self,
        part: u32,
        series: &[u32],
        from: TimestampNs,
        to: TimestampNs,
        sink: &mut (dyn for<'r> FnMut(u32, &'r [ProfileRow]) + Send),
    ) -> Result<(), ProfileSourceError>;
    /// Passes the samples of some series in `[from, to]` to `sink`.
    async fn samples(
        &self,
        part: u32,
        series: &[u32],
        from: TimestampNs,
        to: TimestampNs,
        columns: OptionalSampleColumns,
        sink: &mut (dyn for<'r> FnMut(SampleBatch<'r>) + Send),
    ) -> Result<(), ProfileSourceError>;
    /// Passes samples to a caller that only adds them up by stack. Unlike `samples`, it omits span and trace ids. It may also pass a rollup
    /// (a precomputed sum) in place of several profiles of a series, and a rollup has no profile id.
    async fn summed(
        &self,
        part: u32,
        series: &[u32],
        from: TimestampNs,
        to: TimestampNs,
        sink: &mut (dyn for<'r> FnMut(SampleBatch<'r>) + Send),
    ) -> Result<(), ProfileSourceError> {
        self.samples(part, series, from, to, OptionalSampleColumns::default(), sink).await
    }
    /// Returns the underlying block, if queries may use its [precomputed sums](flamelake_block::sums). A view that hides some rows returns
    /// `None`, because those sums would include the hidden rows.
    fn sums(&self) -> Option<&BlockReader> {
        None
    }
    /// Returns the symbols of a partition.
    async fn symbols(&self, part: u32, detail: SymbolDetailLevel) -> Result<Arc<dyn SymbolSource>, ProfileSourceError>;
    /// Returns the version of the uploaded debug information that [`symbols`](Self::symbols) uses to resolve function names, or `None` if
    /// it uses no uploaded information.
    async fn debug_info_version(&self, _part: u32) -> Result<Option<CacheKey>, ProfileSourceError> {
        Ok(None)
    }
    /// Calls `sink` with the name and source file of each function of a partition, in no particular order and possibly more than once.
    async fn functions(
        &self,
        part: u32,
        sink: &mut (dyn for<'r> FnMut(&'r str, &'r str) + Send),
    ) -> Result<(), ProfileSourceError> {
        let symbols = self.symbols(part, SymbolDetailLevel::Locations).await?;
        for_each_function(&*symbols, sink).await;
        Ok(())
    }
}

/// Calls `visit_name_and_file` once for each function that a location refers to. Then calls it for each address that flame graphs show
/// instead of a function name. The symbols must have been read with [`SymbolDetailLevel::Locations`].
pub async fn for_each_function(
    symbols: &dyn SymbolSource,
    visit_name_and_file: &mut (dyn for<'r> FnMut(&'r str, &'r str) + Send),
) {
    let mut locations = IdSet::default();
    let mut functions = IdSet::default();
    let mut names = HashSet::new();
    let mut has_unnamed = false;
    for stack in 1..symbols.stack_count() {
        if (stack as usize).is_multiple_of(LOOP_ITERATIONS_BETWEEN_YIELDS) {
            yield_to_other_tasks().await;
        }
        let location = symbols.stack_location(stack);
        if !locations.is_new(location) {
            continue;
        }
        let lines = symbols.location(location).lines;
        has_unnamed |= lines.is_empty();
        for line in lines.iter().filter(|line| functions.is_new(line.function)) {
            let view = symbols.function(line.function);
            visit_name_and_file(view.name, view.filename);
            names.insert(view.name);
        }
    }
    if !has_unnamed {
        return;
    }
    for node in 1..symbols.function_node_count() {
        if (node as usize).is_multiple_of(LOOP_ITERATIONS_BETWEEN_YIELDS) {
            yield_to_other_tasks().await;
        }
        let name = symbols.name(symbols.function_node_name(node));
        if names.insert(name) {
            visit_name_and_file(name, "");
        }
    }
}

/// A set of ids that grows on demand.
#[derive(Default)]
struct IdSet(Vec<bool>);

impl IdSet {
    fn is_new(&mut self, id: u32) -> bool {
        let id = id as usize;
        if self.0.len() <= id {
            self.0.resize(id + 1, false);
        }
        !std::mem::replace(&mut self.0[id], true)
    }
}
