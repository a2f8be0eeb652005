//! The input of the block writer: the rows of a partition and the symbols that they refer to.

use std::sync::Arc;

use flamelake_model::rows::ProfilesOfOneSeries;
use flamelake_symbols::SymbolSource;

/// All rows of one partition, in memory.
pub struct InMemoryPartition {
    /// Value of the label `service_name`.
    pub service_name: String,
    /// The symbols that the samples' stack ids refer to. Unused symbols are not written.
    pub symbols: Arc<dyn SymbolSource>,
    /// The series, in any order. The writer sorts them by labels.
    pub series: Vec<ProfilesOfOneSeries>,
}

/// One flag per stack, indexed by stack id. A flag is true if any sample of the partition refers to that stack.
pub type UsedStackFlags = Vec<bool>;

/// A partition whose series are produced while it is being written, so that only one series is in memory at a time.
pub struct StreamingPartition<'a> {
    /// Value of the label `service_name`.
    pub service_name: String,
    /// The symbols that the samples' stack ids refer to. Unused symbols are not written.
    pub symbols: Arc<dyn SymbolSource>,
    /// For each stack, whether any sample refers to it. Has one entry per stack, and at least one entry.
    pub used_stacks: UsedStackFlags,
    /// Total number of samples in all series, or a slight overestimate. It determines the size of buffers and row
    /// groups.
    pub samples: u64,
    /// The series, sorted by labels.
    pub series: Box<dyn Iterator<Item = ProfilesOfOneSeries> + 'a>,
}

impl From<InMemoryPartition> for StreamingPartition<'_> {
    fn from(mut rows: InMemoryPartition) -> Self {
        rows.series.sort_by(|a, b| a.labels.cmp(&b.labels));
        let mut used_stacks = cleared_stack_usage_mask(&*rows.symbols);
        for stack in rows.series.iter().flat_map(|series| &series.stacks) {
            used_stacks[*stack as usize] = true;
        }
        Self {
            service_name: rows.service_name,
            symbols: rows.symbols,
            used_stacks,
            samples: rows.series.iter().map(|series| series.stacks.len() as u64).sum(),
            series: Box::new(rows.series.into_iter()),
        }
    }
}

/// Returns the initial value of [`StreamingPartition::used_stacks`], which is `false` for every stack.
pub fn cleared_stack_usage_mask(symbols: &dyn SymbolSource) -> UsedStackFlags {
    vec![false; (symbols.stack_count() as usize).max(1)]
}

impl std::fmt::Debug for StreamingPartition<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("StreamingPartition")
            .field("service_name", &self.service_name)
            .field("samples", &self.samples)
            .finish_non_exhaustive()
    }
}

impl std::fmt::Debug for InMemoryPartition {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("InMemoryPartition")
            .field("service_name", &self.service_name)
            .field("series", &self.series.len())
            .finish()
    }
}
