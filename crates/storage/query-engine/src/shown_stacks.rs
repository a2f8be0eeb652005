//! Applies the limit on the number of call tree nodes to a pprof export (docs/design/queries.md#exports-with-a-limit-on-nodes). The limit
//! keeps only some call paths. Each stack is shortened to its longest prefix that is one of those paths.

use flamelake_call_tree::top_k::PartialTopK;
use flamelake_symbols::SymbolSource;
use foldhash::{HashMap, HashMapExt as _};

/// Marks a function node that the export does not keep, or a name that none of the kept paths has.
const HIDDEN: u32 = u32::MAX;

/// The call paths that a pprof export keeps under its limit on nodes, as a tree.
pub(crate) struct KeptCallPaths<'a> {
    /// The id of each function name.
    names: HashMap<&'a str, u32>,
    /// Maps a parent node and the id of a name to the child node.
    children: HashMap<(u32, u32), u32>,
}

/// The stacks of one partition that an export contains, each with its value.
pub(crate) struct ExportedStacks {
    /// The stacks that keep all their locations.
    pub(crate) whole: Vec<(u32, i64)>,
    /// The truncated stacks. Each value is added to the longest prefix of its stack that the export keeps.
    pub(crate) cut: Vec<(u32, i64)>,
}

impl<'a> KeptCallPaths<'a> {
    pub(crate) fn new(list: &'a PartialTopK) -> Self {
        let mut names = HashMap::with_capacity(list.function_names().len());
        let mut children = HashMap::with_capacity(list.nodes().len());
        for (id, node) in (0..).zip(list.nodes()).skip(1) {
            let name = *names.entry(list.function_names()[node.name as usize].as_str()).or_insert(node.name);
            children.insert((node.parent, name), id);
        }
        Self { names, children }
    }

    /// Shortens each stack of `values` to its longest prefix that the pprof export keeps. Returns `None` if the partition has addresses
    /// without a function name. The kept call paths come from a flame graph, which treats such addresses differently from an export.
    pub(crate) fn truncate_stacks(&self, symbols: &dyn SymbolSource, values: &[(u32, i64)]) -> Option<ExportedStacks> {
        let listed = self.find_nodes(symbols);
        let is_shown = |stack: u32| listed[symbols.function_node(stack) as usize] != HIDDEN;
        let mut last_shown = vec![0; symbols.stack_count() as usize];
        // The number of lines of each location, or 0 until it is looked up.
        let mut line_counts = Vec::new();
        for stack in 1..symbols.stack_count() {
            let location = symbols.stack_location(stack);
            line_counts.resize(line_counts.len().max(location as usize + 1), 0_u32);
            let lines = &mut line_counts[location as usize];
            if *lines == 0 {
                *lines = symbols.location(location).lines.len() as u32;
            }
            if *lines == 0 {
                return None;
            }
            let parent = symbols.stack_parent(stack);
            let above = last_shown[parent as usize];
            // One location can hold two functions: a caller that the export keeps, and an inlined callee that it drops. Keep such a
            // location, because the querier needs the caller's total.
            let is_kept = above == parent && (is_shown(stack) || (*lines > 1 && is_shown(parent)));
            last_shown[stack as usize] = if is_kept { stack } else { above };
        }
        let mut shown = ExportedStacks { whole: Vec::new(), cut: Vec::new() };
        for &(stack, value) in values {
            let last = last_shown[stack as usize];
            match shown.cut.last_mut() {
                _ if last == stack => shown.whole.push((stack, value)),
                // Neighbouring stacks are often cut at the same place.
                Some((previous, sum)) if *previous == last => *sum = sum.wrapping_add(value),
                _ => shown.cut.push((last, value)),
            }
        }
        Some(shown)
    }

    /// Returns the kept node for each node of a partition's function tree, or [`HIDDEN`]. Each name is hashed at most once.
    fn find_nodes(&self, symbols: &dyn SymbolSource) -> Vec<u32> {
        let mut names = vec![None; symbols.name_count() as usize];
        let mut listed = vec![HIDDEN; symbols.function_node_count() as usize];
        listed[0] = 0;
        for node in 1..symbols.function_node_count() {
            let above = listed[symbols.function_node_parent(node) as usize];
            if above == HIDDEN {
                continue;
            }
            let own = symbols.function_node_name(node);
            let look_up = || self.names.get(symbols.name(own)).copied().unwrap_or(HIDDEN);
            let name = *names[own as usize].get_or_insert_with(look_up);
            if name != HIDDEN {
                listed[node as usize] = self.children.get(&(above, name)).copied().unwrap_or(HIDDEN);
            }
        }
        listed
    }
}
