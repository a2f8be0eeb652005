//! Applies `max_nodes` to pprof results (docs/compatibility/query.md#merged-profiles). Where a stack continues into nodes that are too
//! light, the rest of it is replaced by one location, `other`.
//!
//! As in a flame graph, a node is a path of function names, including inlined ones, and its weight is its total. The threshold is also the
//! same: the total of the n-th heaviest node. All nodes that tie with it are kept.

use crate::frame::{Line, Location};
use crate::merge::{FunctionToIntern, MappingDescriptor, MappingRef, PprofBuilder};
use crate::stack_tree::{EMPTY_STACK, StackTree};

const OTHER: &str = "other";
/// The file name of a placeholder mapping that marks truncated stacks. When a server cuts off the end of a stack to answer a query, it puts
/// a location with this mapping there. The name cannot clash with a real path, because it contains a zero byte.
const TRUNCATION_MARKER: &str = "\0cut";

/// A summary of a flame graph, used to check that a truncated pprof profile was built from the same samples.
///
/// For a pprof query with a node limit, the querier first computes the flame graph. It then fetches the stacks, cut down to the call paths
/// in that graph. The merged stacks must have the same total and node count as the graph.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FlameGraphCutoff {
    /// The sum of all sample values.
    pub total: i64,
    /// The smallest total of any node that the flame graph shows. Call tree nodes with a smaller total are cut off.
    pub threshold: i64,
    /// The number of call tree nodes whose total is at least `threshold`.
    pub nodes: usize,
}

/// A profile's samples do not match the flame graph whose truncation was to be applied to them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SamplesDifferFromFlameGraph;

/// A tree of function names with the total of each node. Node 0 is the root, and parents come before their children.
struct Paths {
    totals: Vec<i64>,
    parents: Vec<u32>,
    /// The node of each stack that a sample uses. A location with inlined functions has several nodes, and this is the innermost.
    of_stacks: Vec<u32>,
}

impl Paths {
    fn of(builder: &PprofBuilder) -> Self {
        let tree = &builder.tree;
        // In this tree, the ids of names take the place of locations.
        let mut names = StackTree::default();
        let mut of_stacks = vec![EMPTY_STACK; tree.stacks.len()];
        let is_used = tree.mark_used();
        for (id, stack) in tree.stacks.iter().enumerate().skip(1).filter(|(id, _)| is_used[*id]) {
            let mut node = of_stacks[stack.parent as usize];
            for line in builder.location_lines(stack.location).iter().rev() {
                node = names.intern_child(node, builder.functions[line.function as usize].name);
            }
            of_stacks[id] = node;
        }
        let parents: Vec<u32> = names.stacks.iter().map(|node| node.parent).collect();
        drop(names);
        let mut totals = vec![0_i128; parents.len()];
        for (node, value) in of_stacks.iter().zip(&tree.values) {
            totals[*node as usize] += i128::from(*value);
        }
        // Children come after their parents, so one backward pass turns self values into totals.
        for node in (1..parents.len()).rev() {
            totals[parents[node] as usize] += totals[node];
        }
        let totals = totals.into_iter().map(|total| total.clamp(i64::MIN.into(), i64::MAX.into()) as i64).collect();
        Self { totals, parents, of_stacks }
    }

    /// The smallest total that a node needs to be kept. `None` if the tree has at most `max_nodes`
    /// nodes.
    fn threshold(&self, max_nodes: usize) -> Option<i64> {
        let mut totals = self.totals[1..].to_vec();
        if totals.len() <= max_nodes {
            return None;
        }
        let (_, least, _) = totals.select_nth_unstable_by(max_nodes - 1, |a, b| b.cmp(a));
        Some(*least)
    }

    /// Says for each node whether it and all its callers have a total of at least `least`.
    fn mark_kept(&self, least: i64) -> Vec<bool> {
        let mut is_kept = vec![true; self.parents.len()];
        for node in 1..self.parents.len() {
            is_kept[node] = is_kept[self.parents[node] as usize] && self.totals[node] >= least;
        }
        is_kept
    }
}

impl PprofBuilder {
    /// Keeps the `max_nodes` heaviest paths of function names. 0 keeps all.
    pub fn truncate(&mut self, max_nodes: usize) {
        if max_nodes == 0 || self.is_empty() {
            return;
        }
        let paths = Paths::of(self);
        if let Some(least) = paths.threshold(max_nodes) {
            self.keep(&paths, least);
        }
    }

    /// Interns a placeholder location that means "this stack was cut off here", and returns its index. Use it as the leaf of a truncated
    /// stack.
    pub fn intern_truncation_marker(&mut self) -> u32 {
        let mapping =
            self.intern_mapping(MappingDescriptor { filename: TRUNCATION_MARKER, ..MappingDescriptor::default() });
        self.intern_location(mapping, 0, false, &[])
    }

    /// Whether the builder contains the placeholder for the cut-off end of a stack, which
    /// [`intern_truncation_marker`](Self::intern_truncation_marker) creates.
    pub fn has_truncation_marker(&self) -> bool {
        (0..self.mappings.len() as u32).any(|mapping| self.is_truncation_marker(mapping))
    }

    fn is_truncation_marker(&self, mapping: u32) -> bool {
        self.strings.get(self.mappings[mapping as usize].filename) == TRUNCATION_MARKER
    }

    /// Applies a query's node limit to a profile that was merged from partial results which were already truncated. The cut-off end of each
    /// stack becomes a location named `other`.
    ///
    /// `flame_graph` summarises the graph that decided where the partial results were truncated.
    ///
    /// # Errors
    /// Fails, and changes nothing, if the samples do not match `flame_graph`. That happens if the flame graph was built from other samples,
    /// or if some samples are negative or have no function.
    pub fn try_truncate_like_flame_graph(
        &mut self,
        flame_graph: FlameGraphCutoff,
    ) -> Result<(), SamplesDifferFromFlameGraph> {
        let paths = Paths::of(self);
        let nodes = paths.totals[1..].iter().filter(|total| **total >= flame_graph.threshold).count();
        let is_named = (0..self.locations.len() as u32).all(|at| {
            !self.location_lines(at).is_empty() || self.is_truncation_marker(self.locations[at as usize].mapping)
        });
        let is_same = is_named && flame_graph == FlameGraphCutoff { total: paths.totals[0], nodes, ..flame_graph };
        if !is_same {
            return Err(SamplesDifferFromFlameGraph);
        }
        self.keep(&paths, flame_graph.threshold);
        Ok(())
    }

    /// Truncates each stack at the first call tree node whose total is below `least`. A location named `other` replaces the removed part.
    /// It also replaces the placeholder leaf of a stack that was truncated earlier.
    fn keep(&mut self, paths: &Paths, least: i64) {
        let is_kept = paths.mark_kept(least);
        let is_marker = |location: &Location| {
            location.lines_start == location.lines_end && self.is_truncation_marker(location.mapping)
        };
        let markers: Vec<bool> = self.locations.iter().map(is_marker).collect();
        // For each stack, its longest prefix that is kept, and the sum of the samples that are cut off below it.
        let mut prefixes = vec![EMPTY_STACK; self.tree.stacks.len()];
        let mut cut_values = vec![0_i64; self.tree.stacks.len()];
        for (id, stack) in self.tree.stacks.iter().enumerate().skip(1) {
            let above = prefixes[stack.parent as usize];
            if above == stack.parent && is_kept[paths.of_stacks[id] as usize] && !markers[stack.location as usize] {
                prefixes[id] = id as u32;
            } else {
                prefixes[id] = above;
                let value = std::mem::take(&mut self.tree.values[id]);
                cut_values[above as usize] = cut_values[above as usize].wrapping_add(value);
            }
        }
        let mut other = None;
        for (prefix, value) in (0..).zip(cut_values).filter(|(_, value)| *value != 0) {
            let other = *other.get_or_insert_with(|| self.other_location());
            let stack = self.tree.intern_child(prefix, other);
            self.tree.add_value(stack, value);
        }
    }

    /// Interns the location named `other`, which replaces the truncated end of a stack. It normally becomes the last location. But if the
    /// program has a real function named `other` without a file or line, that function's location is reused.
    fn other_location(&mut self) -> u32 {
        let function =
            self.intern_function(FunctionToIntern { name: OTHER, system_name: OTHER, ..FunctionToIntern::default() });
        let mapping = match (0..self.mappings.len() as u32).find(|mapping| !self.is_truncation_marker(*mapping)) {
            Some(index) => MappingRef { index, shift: 0 },
            None => self.intern_mapping(MappingDescriptor::default()),
        };
        self.intern_location(mapping, 0, false, &[Line { function, line: 0 }])
    }
}
