//! Folds partition sums into a table of functions.

use std::sync::Arc;

use flamelake_call_tree::table::{FunctionTable, RowsBuilder};
use flamelake_call_tree::top_k::CallTrie;
use flamelake_model::function_selector::FunctionSelector;
use flamelake_query_model::query::{Query, QueryStats, kind};
use flamelake_runtime::yield_to_other_tasks;

use crate::partition_sum::PartitionSumReader;
use crate::{ProfileSource, ProfileSourceError, QueryContext, bounds};

/// Returns the self value and the total of each selected function, in all services together or in each.
pub(crate) async fn query_table(
    source: &dyn ProfileSource,
    query: &Query,
    kind: &kind::Table,
    context: &QueryContext,
    stats: &mut QueryStats,
) -> Result<FunctionTable, ProfileSourceError> {
    let sums = PartitionSumReader::new(source, query, context);
    let mut table = FunctionTable::default();
    let mut rows = RowsBuilder::default();
    let mut charge = context.memory.reserve_nothing();
    for partition in sums.select_partitions().await? {
        if let Some(shown) = sums.read_shown_functions(&partition).await? {
            stats.merge(shown.stats.clone());
            for part in &shown.parts {
                prefetch_names(part.trie(), kind);
                rows.start_run();
                part.visit(&kind.functions, |name, values| rows.add(name, values));
            }
        } else {
            for tree in sums.read_trees(&partition, stats).await? {
                prefetch_names(tree.trie(), kind);
                rows.start_run();
                tree.visit_rows(&kind.functions, |name, values| rows.add(name, values));
            }
        }
        if kind.is_by_service {
            table.add_rows(Some(Arc::clone(&partition.service)), std::mem::take(&mut rows).finish());
        }
        charge.resize_to_bytes(table.memory_bytes() + rows.memory_bytes()).await;
        yield_to_other_tasks().await;
    }
    table.add_rows(None, rows.finish());
    bounds::check_function_points(table.count_rows())?;
    Ok(table)
}

/// Loads the names of a trie into the CPU's cache, in the order in which they are stored. Rows are visited in the order of their names, and
/// in a head's trie, each would then wait for memory.
fn prefetch_names(trie: &CallTrie, kind: &kind::Table) {
    if !matches!(kind.functions, FunctionSelector::Names(_)) {
        let first_bytes = (0..trie.name_count() as u32).filter_map(|name| trie.name_text(name).bytes().next());
        std::hint::black_box(first_bytes.fold(0, |all, byte| all ^ byte));
    }
}
