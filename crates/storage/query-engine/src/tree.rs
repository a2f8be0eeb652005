//! Flame graphs: folds stack sums into function nodes, propagates them once, and resolves names last.

use flamelake_model::query::{PartialQuery, QueryStats, SampleFilter};
use flamelake_model::tree::Tree;
use flamelake_symbols::SymbolDetail;
use flamelake_symbols::SymbolSource;

use crate::call_site::CallSite;
use crate::leaves::Leaves;
use crate::select::{SeriesFilter, select};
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
        let symbols = source.symbols(partition.part, SymbolDetail::Functions).await?;
        let site = CallSite::resolve(&*symbols, &filter.call_site);
        if site.is_empty() {
            continue;
        }
        let stacks = symbols.stack_count();
        let sums = sum_stacks(source, &partition, &series_filter, filter, stacks, true, stats).await?;
        let nodes = FunctionNodes::fold(&*symbols, &site, &Leaves::resolve(&*symbols, &filter.leaf_skips), &sums);
        nodes.merge_into(&mut tree, &*symbols);
        charge.set(tree.memory_bytes()).await;
        pause().await;
    }
    Ok(tree)
}

/// The self value of each function node.
struct FunctionNodes {
    selfs: Vec<i64>,
    /// Whether the node or one of its descendants has a value.
    live: Vec<bool>,
}

impl FunctionNodes {
    fn fold(symbols: &dyn SymbolSource, site: &CallSite, leaves: &Leaves, sums: &StackSums) -> Self {
        let count = symbols.function_node_count() as usize;
        let mut nodes = Self { selfs: vec![0; count], live: vec![false; count] };
        sums.each(|stack, sum| {
            let node = symbols.function_node(stack);
            // A stack without any name ends in the root, and flame graphs leave it out.
            if node != 0 && site.accepts(node) {
                let node = leaves.of(node);
                nodes.selfs[node as usize] = nodes.selfs[node as usize].wrapping_add(sum);
                nodes.live[node as usize] = true;
            }
        });
        // Parents have smaller ids, so one pass in descending order reaches every ancestor.
        for node in (1..count).rev() {
            if nodes.live[node] {
                nodes.live[symbols.function_node_parent(node as u32) as usize] = true;
            }
        }
        nodes
    }

    fn merge_into(&self, tree: &mut Tree, symbols: &dyn SymbolSource) {
        let live = (1..self.selfs.len()).filter(|node| self.live[*node]).map(|node| node as u32);
        let node = |node| {
            let (parent, name) = (symbols.function_node_parent(node), symbols.function_node_name(node));
            (node, parent, name, self.selfs[node as usize])
        };
        tree.merge_named(live.map(node), |name| symbols.name(name));
    }
}
