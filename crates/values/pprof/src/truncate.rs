//! Applies `max_nodes` to pprof results (docs/compatibility/query.md#merged-profiles). Where a stack continues into nodes that are too
//! light, the rest of it is replaced by one location, `other`.
//!
//! As in a flame graph, a node is a path of function names, including inlined ones, and its weight is its total. The threshold is also the
//! same: the total of the n-th heaviest node. All nodes that tie with it are kept.

use hashbrown::HashMap;

use crate::frame::Line;
use crate::merge::{FunctionToIntern, MappingDescriptor, MappingRef, PprofBuilder};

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
///
/// Consecutive samples share most of their callers, so each sample is recorded by how it differs from the one before it.
struct Paths {
    parents: Vec<u32>,
    totals: Vec<i64>,
    /// For each sample, the number of locations at the root end of its stack that are the same as in the previous sample.
    shared: Vec<u32>,
    /// The tree node of each location in each sample's stack, concatenated. Locations that a stack shares with the previous sample's stack
    /// are left out. A location with inlined functions has several nodes, and only the innermost is listed.
    ends: Vec<u32>,
}

impl Paths {
    fn of(builder: &PprofBuilder) -> Self {
        let mut children: HashMap<(u32, u32), u32, foldhash::fast::RandomState> = HashMap::default();
        let mut parents = vec![0_u32];
        let mut totals = vec![0_i128];
        let mut shared = Vec::new();
        let mut ends = Vec::new();
        let mut path = Vec::new();
        let mut before = &[][..];
        for (sample, value) in builder.values.iter().enumerate() {
            let stack = builder.stack(sample);
            path.truncate(stack.iter().rev().zip(before.iter().rev()).take_while(|(own, other)| own == other).count());
            shared.push(path.len() as u32);
            let mut node = path.last().copied().unwrap_or(0);
            for location in stack.iter().rev().skip(path.len()) {
                for line in builder.location_lines(*location).iter().rev() {
                    let parent = node;
                    let name = builder.functions[line.function as usize].name;
                    let new = parents.len() as u32;
                    node = *children.entry((parent, name)).or_insert(new);
                    if node == new {
                        parents.push(parent);
                        totals.push(0);
                    }
                }
                path.push(node);
                ends.push(node);
            }
            totals[node as usize] += i128::from(*value);
            before = stack;
        }
        // Children come after their parents, so one backward pass turns self values into totals.
        for node in (1..parents.len()).rev() {
            totals[parents[node] as usize] += totals[node];
        }
        let totals = totals.into_iter().map(|total| total.clamp(i64::MIN.into(), i64::MAX.into()) as i64).collect();
        Self { parents, totals, shared, ends }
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

    /// Returns, for each sample, how many locations of its stack to keep, counted from the root. The stack is cut before the first location
    /// whose call tree node has a total below `least`.
    fn kept_locations(&self, builder: &PprofBuilder, least: i64) -> Vec<usize> {
        let mut is_kept = vec![true; self.parents.len()];
        for node in 1..self.parents.len() {
            is_kept[node] = is_kept[self.parents[node] as usize] && self.totals[node] >= least;
        }
        let mut ends = self.ends.iter();
        let mut path = Vec::new();
        let count = |(sample, shared): (usize, &u32)| {
            path.truncate(*shared as usize);
            path.extend(
                ends.by_ref().take(builder.stack(sample).len() - path.len()).map(|node| is_kept[*node as usize]),
            );
            path.partition_point(|is_kept| *is_kept)
        };
        self.shared.iter().enumerate().map(count).collect()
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
            self.keep(paths, least);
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
        self.keep(paths, flame_graph.threshold);
        Ok(())
    }

    /// Truncates each stack at the first call tree node whose total is below `least`. A location named `other` replaces the removed part.
    /// It also replaces the placeholder leaf of a stack that was truncated earlier.
    fn keep(&mut self, paths: Paths, least: i64) {
        let kept = paths.kept_locations(self, least);
        drop(paths);
        let (locations, ends, values) = self.take_samples();
        let mut other = None;
        let mut start = 0;
        let mut stack = Vec::new();
        for ((end, value), kept) in ends.into_iter().map(|end| end as usize).zip(values).zip(kept) {
            let whole = &locations[start..end];
            let is_marked =
                whole.first().is_some_and(|leaf| self.is_truncation_marker(self.locations[*leaf as usize].mapping));
            let kept = kept.min(whole.len() - usize::from(is_marked));
            stack.clear();
            if kept < whole.len() {
                stack.push(*other.get_or_insert_with(|| self.other_location()));
            }
            stack.extend_from_slice(&whole[whole.len() - kept..]);
            self.add(&stack, value);
            start = end;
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
