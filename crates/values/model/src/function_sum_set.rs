//! The result of a query for the sums of functions.
//!
//! Joining the functions of thousands of partitions copies their names again and again. Within one process that is needless, because the
//! partitions' call trees are in a cache anyway. So such trees can be *deferred*: they are handed on as they are, and read only once.

mod numbering;

use std::sync::Arc;

pub use self::numbering::FunctionNumbering;
use crate::function_sums::PackedFunctionSums;
use crate::top_k::DataSourceCallTree;

/// The sums of functions in a table, and the call trees whose functions are not in that table yet.
#[derive(Clone, Debug, Default)]
pub struct FunctionSumSet {
    /// The selected functions of all trees that were not deferred.
    pub table: PackedFunctionSums,
    /// The deferred trees, which still have all their functions. The list is empty unless the query allows them.
    pub deferred: Vec<TreeOfService>,
}

/// The call tree of one partition.
#[derive(Clone, Debug)]
pub struct TreeOfService {
    /// The name of the partition's service.
    pub service: Arc<str>,
    /// The summed samples.
    pub tree: DataSourceCallTree,
}

impl FunctionSumSet {
    /// Adds another set. The order of the parts does not matter.
    pub fn merge(&mut self, mut part: Self) {
        self.table.merge(part.table);
        self.deferred.append(&mut part.deferred);
    }

    /// The memory in bytes that no cache accounts for.
    pub fn memory_bytes(&self) -> usize {
        self.table.memory_bytes() + size_of_val(&self.deferred[..])
    }
}

impl From<PackedFunctionSums> for FunctionSumSet {
    fn from(table: PackedFunctionSums) -> Self {
        Self { table, deferred: Vec::new() }
    }
}
