//! Flame graphs with a limit on nodes: adds up each partition in its own numbering, and leaves the merging by name to the end.

use flamelake_model::query::{PartialQuery, QueryStats, SampleFilter};
use flamelake_model::top_k::{Demand, SourceTree, TreeSet};
use flamelake_runtime::pause;
use flamelake_runtime::query_memory::{Charge, QueryMemory};

use crate::select::{SeriesFilter, select};
use crate::tree::self_values;
use crate::{ProfileSource, SourceError, bounds};

/// Returns the trees of all partitions, over all matching samples with a positive value.
pub(crate) async fn tree_set(
    source: &dyn ProfileSource,
    query: &PartialQuery,
    filter: &SampleFilter,
    demand: &Demand,
    stats: &mut QueryStats,
) -> Result<TreeSet, SourceError> {
    let series_filter = SeriesFilter::for_values(query);
    let (mut tree_set, mut charge) = (TreeSet::new(demand.clone()), Charge::empty());
    for partition in select(source, &series_filter).await? {
        let Some((symbols, values)) = self_values(source, &partition, &series_filter, filter, stats).await? else {
            continue;
        };
        let describe = |node| (symbols.function_node_parent(node), symbols.function_node_name(node));
        tree_set.add(match symbols.trie() {
            Some(trie) => SourceTree::on(trie, values),
            None => {
                SourceTree::new(values, symbols.function_node_count() as usize, describe, |name| symbols.name(name))
            }
        });
        tree_set.fit(bounds::of_process().tree_bytes);
        if QueryMemory::current().is_frugal() {
            tree_set.shrink();
        }
        charge.set(tree_set.memory_bytes()).await;
        pause().await;
    }
    Ok(tree_set)
}
