//! Step 3 of a stack filter: builds the tree of the frames that remain. Each frame is named after the unit of code that the filter asks
//! for, such as its function, file or package.

use std::collections::HashMap;
use std::sync::Arc;

use flamelake_call_tree::top_k::CallTrie;
use flamelake_frame_names::position::{is_address, rename_address};
use flamelake_query_model::stack_filter::FrameGranularity;
use flamelake_symbols::{FunctionView, LocationView, MappingView, SymbolSource};
use foldhash::fast::RandomState;

use crate::StackFilterLocationMatcher;
use crate::locations::{NAMED, STARTS};
use crate::names::{LocationNames, Names};

/// The node of a stack for which the tree was not built.
const LEFT_OUT: u32 = u32::MAX;
const NO_LOCATIONS: &str = "filtered symbols have only the detail of functions";

/// The function tree of a partition after a filter was applied. A stack that the filter rejects is mapped to the root.
#[derive(Debug)]
pub struct FilteredCallTree {
    stack_nodes: Vec<u32>,
    trie: Arc<CallTrie>,
}

impl FilteredCallTree {
    /// Builds the filtered tree. Call this only after [`StackFilterLocationMatcher::match_more_locations`] has finished.
    pub fn new(matcher: &StackFilterLocationMatcher<'_>) -> Self {
        let stacks = matcher.match_stacks();
        // Mark the stacks that pass the filter, and their ancestors. Parents have lower ids, so one backward pass is
        // enough.
        let mut is_needed = vec![false; stacks.len()];
        for at in (1..stacks.len()).rev() {
            is_needed[stacks[at].end as usize] = true;
            is_needed[matcher.stacks[at].0 as usize] |= is_needed[at];
        }
        let joins_repeats = matches!(matcher.filter.granularity, FrameGranularity::Package | FrameGranularity::File);
        let needed = (1..stacks.len()).filter(|at| is_needed[*at] && stacks[*at].flags & STARTS != 0);
        let with_frames = needed.clone().filter(|at| matcher.shows_leaf_of(*at));
        let names = LocationNames::new(matcher, with_frames.map(|at| matcher.stacks[at].1));
        let mut paths = Paths::new();
        let mut nodes = vec![0; stacks.len()];
        for at in needed {
            let (parent, location) = matcher.stacks[at];
            let shown = if matcher.shows_leaf_of(at) { names.of_location(location) } else { &[] };
            // A stack can begin with addresses that have no function name. Leave those out, so that the first named function is a child of
            // the root, as in the unfiltered tree.
            let is_outermost = stacks[at].flags & !stacks[parent as usize].flags & NAMED != 0 && !shown.is_empty();
            let above = if is_outermost { 0 } else { nodes[parent as usize] };
            let descend = |node: u32, name: &u32| match joins_repeats && paths.nodes[node as usize].name == *name {
                true => node,
                false => paths.child(node, *name),
            };
            nodes[at] = shown.iter().fold(above, descend);
        }
        Self::from_paths(&paths, names.names, stacks.iter().map(|stack| nodes[stack.end as usize]))
    }

    /// Whether a function tree has frames that are named after an address.
    pub fn has_addresses(symbols: &dyn SymbolSource) -> bool {
        !symbols.is_known_to_lack_addresses() && (0..symbols.name_count()).any(|name| is_address(symbols.name(name)))
    }

    /// Builds a copy of a function tree in which neighbouring addresses of one binary are one frame, named after the binary. With
    /// `stacks`, the copy has only these, and only these may be looked up in it.
    pub fn with_joined_addresses(symbols: &dyn SymbolSource, stacks: Option<&[u32]>) -> Self {
        let is_needed = stacks.map(|stacks| mark_paths(symbols, stacks));
        let mut names = Names::default();
        let mut renamed = vec![None; symbols.name_count() as usize];
        let mut paths = Paths::new();
        let mut nodes = vec![0; symbols.function_node_count() as usize];
        for node in
            (1..symbols.function_node_count()).filter(|node| is_needed.as_ref().is_none_or(|it| it[*node as usize]))
        {
            let old_name = symbols.function_node_name(node);
            let (name, is_address) = *renamed[old_name as usize].get_or_insert_with(|| {
                let text = symbols.name(old_name);
                let binary = rename_address(text);
                let is_address = binary.is_some();
                (names.intern(binary.as_deref().unwrap_or(text)), is_address)
            });
            let above = nodes[symbols.function_node_parent(node) as usize];
            let is_repeat = is_address && paths.nodes[above as usize].name == name;
            nodes[node as usize] = if is_repeat { above } else { paths.child(above, name) };
        }
        let find_node = |stack: u32| nodes[symbols.function_node(stack) as usize];
        let Some(stacks) = stacks else {
            return Self::from_paths(&paths, names, (0..symbols.stack_count()).map(find_node));
        };
        let Self { stack_nodes: ends, trie } = Self::from_paths(&paths, names, stacks.iter().copied().map(find_node));
        let mut stack_nodes = vec![LEFT_OUT; symbols.stack_count() as usize];
        for (stack, node) in stacks.iter().zip(ends) {
            stack_nodes[*stack as usize] = node;
        }
        Self { stack_nodes, trie }
    }

    /// `stack_nodes` has the node of `paths` in which each stack ends.
    fn from_paths(paths: &Paths, names: Names, stack_nodes: impl Iterator<Item = u32>) -> Self {
        // Renumber the nodes in preorder, as `CallTrie` requires.
        let ids = paths.number_in_preorder();
        let mut parents = vec![0; ids.len()];
        let mut node_names = vec![0; ids.len()];
        for (node, id) in paths.nodes.iter().zip(&ids) {
            parents[*id as usize] = ids[node.parent as usize];
            node_names[*id as usize] = node.name;
        }
        let trie =
            CallTrie::from_preorder(parents, node_names, names.text, names.ends).expect("the nodes are in preorder");
        Self { stack_nodes: stack_nodes.map(|node| ids[node as usize]).collect(), trie: Arc::new(trie) }
    }

    /// Like [`new`](Self::new), but maps all stacks that pass the filter to the same unnamed node. That is enough to
    /// compute totals, and reads no names.
    pub fn for_totals_only(matcher: &StackFilterLocationMatcher<'_>) -> Self {
        let stacks = matcher.match_stacks();
        let mut has_frames = vec![false; stacks.len()];
        for (at, &(parent, _)) in matcher.stacks.iter().enumerate().skip(1) {
            let is_shown = stacks[at].flags & STARTS != 0;
            has_frames[at] = is_shown && (has_frames[parent as usize] || matcher.shows_leaf_of(at));
        }
        let trie =
            CallTrie::from_preorder(vec![0; 2], vec![0; 2], String::new(), vec![0]).expect("one node is in order");
        let stack_nodes = stacks.iter().map(|stack| u32::from(has_frames[stack.end as usize])).collect();
        Self { stack_nodes, trie: Arc::new(trie) }
    }

    /// Builds the function tree of some stacks without removing any frames. This provides a [`CallTrie`] (the tree of call paths in preorder)
    /// for symbols that do not store one. Only `stacks` may be looked up in the result.
    pub fn unfiltered(symbols: &dyn SymbolSource, stacks: impl Iterator<Item = u32>) -> Self {
        let mut ends: Vec<_> = stacks.map(|stack| (stack, i64::from(stack))).collect();
        symbols.replace_by_function_nodes(&mut ends);
        let nodes = symbols.function_node_count() as usize;
        let parent_of = |node| symbols.function_node_parent(node);
        let name_of = |node| symbols.function_node_name(node);
        let trie = CallTrie::from_tree_subset(&mut ends, nodes, parent_of, name_of, |name| symbols.name(name));
        let mut stack_nodes = vec![LEFT_OUT; symbols.stack_count() as usize];
        for (node, stack) in ends {
            stack_nodes[stack as usize] = node;
        }
        Self { stack_nodes, trie: Arc::new(trie) }
    }

    /// Whether the tree was built for this stack.
    #[inline]
    pub fn has_stack(&self, stack: u32) -> bool {
        self.stack_nodes.get(stack as usize).is_some_and(|node| *node != LEFT_OUT)
    }
}

/// Says for each node of a function tree whether one of the `stacks` passes through it.
fn mark_paths(symbols: &dyn SymbolSource, stacks: &[u32]) -> Vec<bool> {
    let mut is_marked = vec![false; symbols.function_node_count() as usize];
    for stack in stacks {
        let mut node = symbols.function_node(*stack);
        while node != 0 && !std::mem::replace(&mut is_marked[node as usize], true) {
            node = symbols.function_node_parent(node);
        }
    }
    is_marked
}

struct Node {
    parent: u32,
    name: u32,
    /// The id of the first child, or 0 if the node has no children. Most nodes have only one child, which then needs no
    /// entry in a hash table.
    first_child: u32,
}

/// A tree of call paths that is being built. Each node has a name id.
struct Paths {
    nodes: Vec<Node>,
    later_children: HashMap<(u32, u32), u32, RandomState>,
}

impl Paths {
    fn new() -> Self {
        Self { nodes: vec![Node { parent: 0, name: u32::MAX, first_child: 0 }], later_children: HashMap::default() }
    }

    fn child(&mut self, parent: u32, name: u32) -> u32 {
        let new = self.nodes.len() as u32;
        let child = match self.nodes[parent as usize].first_child {
            0 => {
                self.nodes[parent as usize].first_child = new;
                new
            }
            first if self.nodes[first as usize].name == name => first,
            _ => *self.later_children.entry((parent, name)).or_insert(new),
        };
        if child == new {
            self.nodes.push(Node { parent, name, first_child: 0 });
        }
        child
    }

    /// Numbers the nodes in preorder, so that each node is directly followed by its descendants. Returns the new id of each node, indexed
    /// by its old id.
    fn number_in_preorder(&self) -> Vec<u32> {
        let mut sizes = vec![1_u32; self.nodes.len()];
        for (at, node) in self.nodes.iter().enumerate().skip(1).rev() {
            sizes[node.parent as usize] += sizes[at];
        }
        let mut ids = vec![0; sizes.len()];
        let mut next_ids = vec![1; sizes.len()];
        for (at, node) in self.nodes.iter().enumerate().skip(1) {
            ids[at] = next_ids[node.parent as usize];
            next_ids[node.parent as usize] += sizes[at];
            next_ids[at] = ids[at] + 1;
        }
        ids
    }
}

impl SymbolSource for FilteredCallTree {
    fn stack_count(&self) -> u32 {
        self.stack_nodes.len() as u32
    }

    fn function_node(&self, stack: u32) -> u32 {
        self.stack_nodes[stack as usize]
    }

    fn function_node_count(&self) -> u32 {
        self.trie.node_count() as u32
    }

    fn function_node_parent(&self, node: u32) -> u32 {
        self.trie.parent_of(node)
    }

    fn function_node_name(&self, node: u32) -> u32 {
        self.trie.name_id_of(node)
    }

    fn name_count(&self) -> u32 {
        self.trie.name_count() as u32
    }

    fn name(&self, name: u32) -> &str {
        self.trie.name_text(name)
    }

    fn trie(&self) -> Option<Arc<CallTrie>> {
        Some(Arc::clone(&self.trie))
    }

    fn stack_parent(&self, _: u32) -> u32 {
        unreachable!("{NO_LOCATIONS}")
    }

    fn stack_location(&self, _: u32) -> u32 {
        unreachable!("{NO_LOCATIONS}")
    }

    fn location(&self, _: u32) -> LocationView<'_> {
        unreachable!("{NO_LOCATIONS}")
    }

    fn function(&self, _: u32) -> FunctionView<'_> {
        unreachable!("{NO_LOCATIONS}")
    }

    fn mapping(&self, _: u32) -> MappingView<'_> {
        unreachable!("{NO_LOCATIONS}")
    }
}
