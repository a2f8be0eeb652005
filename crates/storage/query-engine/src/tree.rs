//! Whole trees: folds stack sums into function nodes, and merges these by name.

use std::sync::Arc;

use flamelake_model::query::{PartialQuery, QueryStats, SampleFilter};
use flamelake_model::tree::Tree;
use flamelake_symbols::SymbolSource;

use crate::call_site::CallSite;
use crate::leaves::Leaves;
use crate::select::{SelectedPartition, SeriesFilter, select};
use crate::stack_filter::function_tree;
use crate::stack_sums::{StackSums, sum_stacks};
use crate::{ProfileSource, SourceError};
use flamelake_runtime::pause;
use flamelake_runtime::query_memory::Charge;

/// Returns the exact tree of function names over all matching samples with a positive value.
pub(crate) async fn tree(
    source: &dyn ProfileSource,
    query: &PartialQuery,
    filter: &SampleFilter,
    stats: &mut QueryStats,
) -> Result<Tree, SourceError> {
    let series_filter = SeriesFilter::for_values(query);
    let (mut tree, mut charge) = (Tree::default(), Charge::empty());
    for partition in select(source, &series_filter).await? {
        let Some((symbols, values)) = self_values(source, &partition, &series_filter, filter, stats).await? else {
            continue;
        };
        merge_into(&mut tree, &*symbols, values);
        charge.set(tree.memory_bytes()).await;
        pause().await;
    }
    Ok(tree)
}

/// Returns a partition's symbols and self values of its function nodes, possibly several for a node. Returns `None` if the call site does not
/// occur in it.
pub(crate) async fn self_values(
    source: &dyn ProfileSource,
    partition: &SelectedPartition,
    series_filter: &SeriesFilter<'_>,
    filter: &SampleFilter,
    stats: &mut QueryStats,
) -> Result<Option<(Arc<dyn SymbolSource>, Vec<(u32, i64)>)>, SourceError> {
    let symbols = function_tree(source, partition, filter).await?;
    let site = CallSite::resolve(&*symbols, &filter.call_site).through(&*symbols, filter.through.as_deref());
    if site.is_empty() {
        return Ok(None);
    }
    let sums = StackSums::in_parts(symbols.stack_count());
    let mut values = sum_stacks(source, partition, series_filter, filter, sums, true, stats).await?.into_parts();
    symbols.replace_by_function_nodes(&mut values);
    // A stack without any name ends in the root, and flame graphs leave it out.
    values.retain(|(node, _)| *node != 0 && site.accepts(*node));
    let leaves = Leaves::resolve(&*symbols, &filter.leaf_skips);
    values.iter_mut().for_each(|(node, _)| *node = leaves.of(*node));
    Ok(Some((symbols, values)))
}

/// Merges the nodes that have a value, and their ancestors.
fn merge_into(tree: &mut Tree, symbols: &dyn SymbolSource, parts: Vec<(u32, i64)>) {
    let mut values = vec![0_i64; symbols.function_node_count() as usize];
    parts.into_iter().for_each(|(node, part)| values[node as usize] = values[node as usize].wrapping_add(part));
    let mut is_live: Vec<bool> = values.iter().map(|value| *value != 0).collect();
    // Parents have smaller ids, so one pass in descending order reaches every ancestor.
    for node in (1..values.len()).rev() {
        if is_live[node] {
            is_live[symbols.function_node_parent(node as u32) as usize] = true;
        }
    }
    let live = (1..values.len()).filter(|node| is_live[*node]).map(|node| node as u32);
    let node =
        |node| (node, symbols.function_node_parent(node), symbols.function_node_name(node), values[node as usize]);
    tree.merge_named(live.map(node), |name| symbols.name(name));
}
