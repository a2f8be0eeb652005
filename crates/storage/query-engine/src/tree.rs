//! Collects the partition sums that make up a call tree.

use flamelake_call_tree::top_k::SumSet;
use flamelake_query_model::query::{Query, QueryStats, kind};
use flamelake_runtime::yield_to_other_tasks;

use crate::partition_sum::PartitionSumReader;
use crate::{ProfileSource, ProfileSourceError, QueryContext, bounds};

/// Returns the sums of all selected partitions. Merging them by name is expensive, so they stay apart unless memory is short.
pub(crate) async fn query_call_tree(
    source: &dyn ProfileSource,
    query: &Query,
    kind: &kind::CallTree,
    context: &QueryContext,
    stats: &mut QueryStats,
) -> Result<SumSet, ProfileSourceError> {
    let sums = PartitionSumReader::new(source, query, context);
    let is_frugal = context.memory.should_minimise_memory_use();
    let bytes_max = if is_frugal { 0 } else { bounds::process_bounds().tree_bytes };
    let mut all = SumSet::new(kind.demand.clone());
    let mut charge = context.memory.reserve_nothing();
    for partition in sums.select_partitions().await? {
        for tree in sums.read_trees(&partition, stats).await? {
            all.add_or_merge(tree, bytes_max);
            charge.resize_to_bytes(all.memory_bytes()).await;
        }
        yield_to_other_tasks().await;
    }
    Ok(all)
}
