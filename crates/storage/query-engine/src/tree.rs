//! Adds up the selected samples of each partition, and combines these sums into a query result. The result is one merged call tree, a set
//! of unmerged trees, or a table of functions.

use std::sync::Arc;

use flamelake_model::function_series::FunctionSelector;
use flamelake_model::function_sum_set::{FunctionSumSet, TreeOfService};
use flamelake_model::function_sums::FunctionSumsBuilder;
use flamelake_model::query::QueryStats;
use flamelake_model::top_k::{CallTreeSet, DataSourceCallTree, HeaviestNodesRequest};
use flamelake_model::tree::Tree;
use flamelake_runtime::query_memory::{MemoryReservation, QueryMemoryAccount};
use flamelake_runtime::yield_to_other_tasks;

use crate::partition_sum::PartitionSumReader;
use crate::{ProfileSourceError, bounds};

/// Builds the result of one flame graph or function table query, by combining the summed samples of all selected partitions. Only samples
/// with a positive value are included.
pub(crate) struct TreeReader<'a> {
    pub(crate) sums: PartitionSumReader<'a>,
    pub(crate) stats: &'a mut QueryStats,
}

impl TreeReader<'_> {
    /// Merges all partitions into one complete call tree of function names.
    pub(crate) async fn read_tree(self) -> Result<Tree, ProfileSourceError> {
        let mut all = Tree::default();
        let mut add = |tree: DataSourceCallTree| {
            tree.merge_into(&mut all);
            all.memory_bytes()
        };
        self.each_tree(&mut add).await?;
        Ok(all)
    }

    /// Returns the call trees of all partitions as a set of separate trees. Merging them by function name is expensive, so it is postponed
    /// unless memory is short.
    pub(crate) async fn read_tree_set(self, demand: &HeaviestNodesRequest) -> Result<CallTreeSet, ProfileSourceError> {
        let mut all = CallTreeSet::new(demand.clone());
        let bytes_max = if QueryMemoryAccount::current().should_minimise_memory_use() {
            0
        } else {
            bounds::process_bounds().tree_bytes
        };
        let mut add = |tree| {
            all.add_or_merge(tree, bytes_max);
            all.memory_bytes()
        };
        self.each_tree(&mut add).await?;
        Ok(all)
    }

    /// Returns the self value and the total of each selected function, in all services together or in each. With `may_defer`, the
    /// trees that are in the cache are returned as they are.
    pub(crate) async fn read_function_sums(
        self,
        functions: &FunctionSelector,
        is_by_service: bool,
        may_defer: bool,
    ) -> Result<FunctionSumSet, ProfileSourceError> {
        let may_defer = may_defer && !QueryMemoryAccount::current().should_minimise_memory_use();
        let mut deferred = Vec::new();
        let mut table = FunctionSumsBuilder::default();
        let mut charge = MemoryReservation::empty();
        for partition in self.sums.select_partitions().await? {
            if is_by_service {
                table.start_service(&partition.service);
            }
            if let Some(shown) = self.sums.read_shown_functions(&partition).await? {
                self.stats.merge(shown.stats.clone());
                for part in &shown.parts {
                    table.start_run();
                    part.visit(functions, |name, sums| table.add(name, sums));
                }
            } else {
                for tree in self.sums.read_trees(&partition, self.stats).await? {
                    if may_defer && tree.is_cached() {
                        tree.prepare_function_sums();
                        deferred.push(TreeOfService { service: Arc::clone(&partition.service), tree });
                    } else {
                        table.start_run();
                        tree.visit_function_sums(functions, |name, sums| table.add(name, sums));
                    }
                }
            }
            charge.resize_to_bytes(table.memory_bytes()).await;
            yield_to_other_tasks().await;
        }
        let table = table.finish();
        bounds::check_function_points(table.len())?;
        Ok(FunctionSumSet { table, deferred })
    }

    /// Calls `add` with each call tree of each selected partition. `add` returns the size of the result so far in bytes, which is counted
    /// against the query's memory limit.
    async fn each_tree(
        self,
        add: &mut (dyn FnMut(DataSourceCallTree) -> usize + Send),
    ) -> Result<(), ProfileSourceError> {
        let mut charge = MemoryReservation::empty();
        for partition in self.sums.select_partitions().await? {
            for tree in self.sums.read_trees(&partition, self.stats).await? {
                charge.resize_to_bytes(add(tree)).await;
            }
            yield_to_other_tasks().await;
        }
        Ok(())
    }
}
