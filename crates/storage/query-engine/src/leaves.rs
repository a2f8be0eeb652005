//! Implements `SampleFilter::leaf_skips`, which removes matching functions from the leaf end of each stack. The value of the stack then
//! counts for the innermost remaining function.
//!
//! The new leaf of every call path is computed once per partition, so each regular expression is tested only once for each function name.

use flamelake_model::function_selector::FunctionRegex;
use flamelake_symbols::SymbolSource;

use crate::call_site::CallSite;

/// Maps each node of the function tree to its new leaf, for a query that removes certain functions from the leaf end of stacks. For
/// example, if `malloc` is removed, `main > parse > malloc` maps to `main > parse`. The map is empty if the query removes no functions.
pub(crate) struct LeafMap(Vec<u32>);

impl LeafMap {
    /// Computes the new leaf of every call path in one partition. `skips` are the regular expressions for the functions to remove from the
    /// leaf end of a stack (`SampleFilter::leaf_skips`).
    pub(crate) fn resolve(symbols: &dyn SymbolSource, skips: &[FunctionRegex]) -> Self {
        let count = if skips.is_empty() { 0 } else { symbols.function_node_count() };
        let mut leaves: Vec<u32> = (0..count).collect();
        // The expressions in `skips` are alternatives: each stack uses the first one that leaves at least one of its frames. Apply them in
        // reverse order, so that the result of an earlier expression overwrites that of a later one.
        for skip in skips.iter().rev() {
            let mut is_skipped = vec![None; symbols.name_count() as usize];
            let mut ends = vec![0; count as usize];
            for node in 1..count {
                let name = symbols.function_node_name(node);
                let skipped = *is_skipped[name as usize].get_or_insert_with(|| skip.is_match(symbols.name(name)));
                let end = if skipped { ends[symbols.function_node_parent(node) as usize] } else { node };
                ends[node as usize] = end;
                if end != 0 {
                    leaves[node as usize] = end;
                }
            }
        }
        Self(leaves)
    }

    /// Replaces each stack id in `values` with the node of the function tree in which the stack ends. Drops the stacks that are empty, or
    /// that do not start with the call path that `site` requires.
    pub(crate) fn replace_stacks(&self, symbols: &dyn SymbolSource, site: &CallSite, values: &mut Vec<(u32, i64)>) {
        symbols.replace_by_function_nodes(values);
        // Drop the stacks that the call-site filter rejects, and the empty ones. An empty stack maps to the root (node 0), and flame graphs
        // omit it.
        values.retain(|(node, _)| *node != 0 && site.accepts(*node));
        if !self.0.is_empty() {
            for (node, _) in values.iter_mut() {
                *node = self.0[*node as usize];
            }
        }
    }
}
