//! Flame graphs with a limit on nodes: adds up each partition in its own numbering, and leaves the merging by name to the end.

use flamelake_model::forest::{Demand, Forest, SourceTree};
use flamelake_model::query::{PartialQuery, QueryStats, SampleFilter};
use flamelake_runtime::pause;
use flamelake_runtime::query_memory::{Charge, QueryMemory};

use crate::select::{SeriesFilter, select};
use crate::tree::self_values;
use crate::{ProfileSource, SourceError, bounds};

/// Returns the trees of all partitions, over all matching samples with a positive value.
pub(crate) async fn forest(
    source: &dyn ProfileSource,
    query: &PartialQuery,
    filter: &SampleFilter,
    demand: &Demand,
    stats: &mut QueryStats,
) -> Result<Forest, SourceError> {
    let series_filter = SeriesFilter::for_values(query);
    let (mut forest, mut charge) = (Forest::new(demand.clone()), Charge::empty());
    for partition in select(source, &series_filter).await? {
        let Some((symbols, values)) = self_values(source, &partition, &series_filter, filter, stats).await? else {
            continue;
        };
        let describe = |node| (symbols.function_node_parent(node), symbols.function_node_name(node));
        forest.add(match symbols.outline() {
            Some(outline) => SourceTree::on(outline, values),
            None => {
                SourceTree::new(values, symbols.function_node_count() as usize, describe, |name| symbols.name(name))
            }
        });
        forest.fit(bounds::of_process().tree_bytes);
        if QueryMemory::current().is_frugal() {
            forest.shrink();
        }
        charge.set(forest.memory_bytes()).await;
        pause().await;
    }
    Ok(forest)
}
