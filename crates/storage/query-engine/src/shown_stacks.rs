//! Applies the limit on the number of call tree nodes to a pprof export (docs/design/queries.md#exports-with-a-limit-on-nodes). The limit
//! keeps only some call paths. Each stack is shortened to its longest prefix that is one of those paths.

use std::collections::HashMap;

use flamelake_call_tree::top_k::PartialTopK;
use flamelake_symbols::SymbolSource;

use crate::call_site::CallSite;
use crate::stack_sums::StackSums;

/// Marks a function node that the export does not keep.
const HIDDEN: u32 = u32::MAX;

/// The call paths that a pprof export keeps under its limit on nodes, as a tree. Maps a parent node and a function name to the index of the
/// child node.
pub(crate) struct KeptCallPaths<'a>(HashMap<(u32, &'a str), u32, foldhash::fast::RandomState>);

/// The summed value of each stack in one partition, after stacks were shortened to meet an export's limit on nodes.
pub(crate) struct TruncatedStacks {
    /// The stacks that keep all their locations.
    pub(crate) whole: StackSums,
    /// The truncated stacks. Each value is added to the longest prefix of its stack that the export keeps.
    pub(crate) cut: StackSums,
}

impl<'a> KeptCallPaths<'a> {
    pub(crate) fn new(list: &'a PartialTopK) -> Self {
        let nodes = list.nodes().iter().zip(0..).skip(1);
        Self(nodes.map(|(node, at)| ((node.parent, list.function_names()[node.name as usize].as_str()), at)).collect())
    }

    /// Shortens each stack of `sums` to its longest prefix that the pprof export keeps. Returns `None` if the partition has addresses
    /// without a function name. The kept call paths come from a flame graph, which treats such addresses differently from an export.
    pub(crate) fn truncate_stacks(
        &self,
        symbols: &dyn SymbolSource,
        sums: &StackSums,
        site: &CallSite,
    ) -> Option<TruncatedStacks> {
        let mut listed = vec![HIDDEN; symbols.function_node_count() as usize];
        listed[0] = 0;
        for node in 1..symbols.function_node_count() {
            let above = listed[symbols.function_node_parent(node) as usize];
            if above != HIDDEN {
                let key = (above, symbols.name(symbols.function_node_name(node)));
                listed[node as usize] = self.0.get(&key).copied().unwrap_or(HIDDEN);
            }
        }
        let stacks = symbols.stack_count();
        let mut last_shown = vec![0; stacks as usize];
        let mut is_checked = Vec::new();
        for stack in 1..stacks {
            let location = symbols.stack_location(stack);
            is_checked.resize(is_checked.len().max(location as usize + 1), false);
            if !std::mem::replace(&mut is_checked[location as usize], true)
                && symbols.location(location).lines.is_empty()
            {
                return None;
            }
            let parent = symbols.stack_parent(stack);
            let is_shown = |stack: u32| listed[symbols.function_node(stack) as usize] != HIDDEN;
            // One location can hold two functions: a caller that the export keeps, and an inlined callee that it drops. Keep such a
            // location, because the querier needs the caller's total.
            let has_inlined = || is_shown(parent) && symbols.location(location).lines.len() > 1;
            let above = last_shown[parent as usize];
            last_shown[stack as usize] =
                if above == parent && (is_shown(stack) || has_inlined()) { stack } else { above };
        }
        let mut shown = TruncatedStacks { whole: StackSums::new(stacks), cut: StackSums::new(stacks) };
        sums.for_each_sum(|stack, sum| {
            if site.accepts_stack(symbols, stack) {
                let last = last_shown[stack as usize];
                if last == stack { &mut shown.whole } else { &mut shown.cut }.add(last, sum);
            }
        });
        Some(shown)
    }
}
