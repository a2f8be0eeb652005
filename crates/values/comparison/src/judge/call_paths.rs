//! A shared call tree with the paths that have a notable cost in either of two trees. Any other tree can be mapped onto it. That gives a
//! *column*: an array with one sample count per node. In this form, even a large number of trees needs little memory.
//!
//! Nodes are numbered depth first. A call path with everything below it is therefore a range of numbers, and its cost is the difference of
//! two running sums.

use std::cell::RefCell;
use std::ops::Range;

use flamelake_call_tree::top_k::{CallPathId, CallPathInterner, ROOT_PATH};
use flamelake_call_tree::tree::{NameId, NameInterner, Tree};
use flamelake_frame_kinds::package::is_application_code;
use flamelake_model::greatest_common_divisor;
use foldhash::{HashMap, HashMapExt};

use super::anonymous::{AnonymousFunctions, BuildNames};
use super::names::{POSITION_MARK, is_overhead, stable_name};
use super::runtime_work::{COLLECTOR, LanguageRuntimeActivity};
use super::stable_paths::StablePaths;

/// A call path is kept if it has at least this fraction of the cost of either tree. The cost of a smaller path counts as self cost of its
/// caller.
const SHARE_MIN: f64 = 2e-4;
const NODES_MAX: usize = 12_000;
/// While both trees have fewer samples than this, call paths are kept or dropped by their number of samples, not by their share of the
/// tree. In a very small tree, even one sample is a large share, so shares would keep that tree's paths more often. This bias would look as
/// if cost had moved between paths.
const FEW_SAMPLES: f64 = 50_000.0;
/// A path's weight is its share of the first tree plus its share of the second. Shares are fixed-point numbers, in which this is 100 %.
const WHOLE_WEIGHT: f64 = (1_u64 << 40) as f64;

/// The result of mapping a node of an input tree onto [`CallPaths`], the call tree that the baseline and the candidate share.
///
/// - `Some((node, true))`: `node` has exactly the same call path.
/// - `Some((node, false))`: the call path was too cheap to be kept, and `node` is its nearest caller that was kept.
/// - `None`: the call path is overhead of the profiler.
pub(crate) type NodePlace = Option<(u32, bool)>;
const ROOT_PLACE: NodePlace = Some((0, true));

/// A tree of the call paths that have a notable cost, numbered depth first. Node 0 is the root.
#[derive(Debug, Default)]
pub struct CallPaths {
    /// The value that the profiler records for one sample, such as 10 ms. Stored values are divided by it to get sample counts.
    pub(crate) sample: f64,
    parents: Vec<usize>,
    depths: Vec<usize>,
    /// For each node, the exclusive end of the range of nodes in its subtree.
    ends: Vec<usize>,
    /// For each node, the index of its function in `functions`.
    called: Vec<usize>,
    children: HashMap<(usize, usize), usize>,
    numbers: HashMap<String, usize>,
    anonymous: AnonymousFunctions,
    /// Like `numbers`, by the id of the name in the [`StablePaths`] from which this tree was built.
    numbers_by_id: Vec<Option<u32>>,
    /// Caches two facts per function name for [`Self::locate`]. The boolean is false if the function belongs to the profiler itself and is
    /// ignored. The number is the function's index in `functions`, if it is listed there.
    known: RefCell<HashMap<String, (bool, Option<usize>)>>,
    pub(crate) functions: Vec<Function>,
}

/// A function, and the call paths in which it occurs.
#[derive(Debug)]
pub struct Function {
    pub(crate) name: String,
    /// One range of node numbers for each call of the function, covering that call and all its callees. Recursive calls get no separate
    /// range. The ranges are ascending and disjoint.
    pub paths: Vec<Range<usize>>,
    /// The depth of the function's outermost call.
    pub(crate) depth: usize,
    pub(crate) work: Option<LanguageRuntimeActivity>,
    /// Whether the name suggests that the function is the program's own code, and not a library.
    pub(crate) looks_own: bool,
}

/// The sample counts of one set of profiles for each node of the shared call tree. They are stored as running sums, so the cost of a
/// subtree takes one subtraction.
#[derive(Clone, Debug)]
pub struct CostColumn(Vec<f64>);

impl CostColumn {
    pub(crate) fn from_node_costs(costs: impl IntoIterator<Item = f64>) -> Self {
        let sums = costs.into_iter().scan(0.0, |sum, cost| {
            *sum += cost;
            Some(*sum)
        });
        Self(std::iter::once(0.0).chain(sums).collect())
    }

    /// Adds up the sample counts of several sets of profiles, node by node. `columns` must not be empty.
    pub fn sum<'a>(columns: impl IntoIterator<Item = &'a Self>) -> Self {
        let mut sums = Vec::new();
        for Self(column) in columns {
            sums.resize(column.len(), 0.0);
            for (sum, cost) in sums.iter_mut().zip(column) {
                *sum += cost;
            }
        }
        Self(sums)
    }

    pub(crate) fn count_nodes(&self) -> usize {
        self.0.len() - 1
    }

    /// The cost of a range of nodes.
    pub(crate) fn cost_of(&self, nodes: &Range<usize>) -> f64 {
        self.0[nodes.end] - self.0[nodes.start]
    }

    /// Adds up the costs of `paths`, each of which is a range of nodes.
    pub fn cost_of_paths(&self, paths: &[Range<usize>]) -> f64 {
        paths.iter().map(|nodes| self.cost_of(nodes)).sum()
    }

    /// Returns the shortest prefix of the range `nodes` that costs at least `cost`. If the whole range costs less, it is returned whole.
    /// The result always has at least one node.
    pub(crate) fn take(&self, nodes: &Range<usize>, cost: f64) -> Range<usize> {
        let sums = &self.0[nodes.start + 1..nodes.end];
        let is_short = |sum: &f64| sum - self.0[nodes.start] < cost;
        // The prefix is usually a tiny part of the range, so the search begins with growing steps.
        let mut end = 16;
        while sums.get(end).is_some_and(is_short) {
            end *= 2;
        }
        let short = sums[..end.min(sums.len())].partition_point(is_short);
        nodes.start..nodes.start + short + 1
    }

    /// The self cost of a node, without its callees.
    pub(crate) fn own(&self, node: usize) -> f64 {
        self.0[node + 1] - self.0[node]
    }

    /// Returns the cost of all call paths.
    pub fn total(&self) -> f64 {
        self.0[self.0.len() - 1]
    }
}

impl CallPaths {
    /// Builds the shared call tree of two trees. `usual_sample` is the value that most profilers record for one sample, such as 10 ms.
    /// The anonymous functions of a file count as one, apart from those in `anonymous`.
    pub fn new(usual_sample: f64, trees: [&Tree; 2], anonymous: AnonymousFunctions) -> Self {
        let mut paths = StablePaths::default();
        paths.set_anonymous(anonymous);
        let values = trees.map(|tree| paths.stored.intern_tree(tree)).map(|values| {
            let mut by_path = vec![0; paths.stored.count_paths()];
            for (path, value) in values {
                by_path[path as usize] = value;
            }
            by_path
        });
        Self::from_values(usual_sample, &mut paths, [&values[0], &values[1]])
    }

    /// Like [`Self::new`], for two trees on the same `paths`. Each slice of `values` has the self value of each stored path.
    pub(crate) fn from_values(usual_sample: f64, paths: &mut StablePaths, values: [&[i64]; 2]) -> Self {
        let sample = values.map(|values| estimate_sample(&values[1..], usual_sample)).into_iter().fold(1.0, f64::max);
        let sums = values.map(|values| values[1..].iter().map(|value| *value.max(&0) as f64).sum::<f64>().max(1.0));
        let scales = sums.map(|sum| WHOLE_WEIGHT / sum.max(sums[0].max(sums[1]).min(FEW_SAMPLES * sample)));
        let weigh = |path: usize| (0..2).map(|side| (values[side][path].max(0) as f64 * scales[side]) as i64).sum();
        let weights: Vec<_> = (0..paths.stored.count_paths()).map(weigh).collect();

        // Names that differ only in details of the build, such as an address, are one function.
        paths.stabilise_names();
        let anonymous = paths.anonymous().clone();
        let (merged, weights, names) = paths.merge_weights(weights);
        Self { anonymous, ..Self::from_weights(sample, merged, names, weights) }
    }

    /// Keeps the heavy ones of `paths`, whose calls are in `names`. `weights` has the weight of each path without its callees.
    fn from_weights(sample: f64, paths: &CallPathInterner, names: &NameInterner, weights: Vec<i64>) -> Self {
        let order = paths.list_in_preorder();
        let mut totals = weights;
        for path in order.iter().rev() {
            totals[paths.parent_of(*path) as usize] += totals[*path as usize];
        }
        let least = find_least_weight(paths, &totals);
        let mut below: HashMap<CallPathId, Vec<CallPathId>> = HashMap::new();
        for path in order.into_iter().filter(|path| totals[*path as usize] > least) {
            below.entry(paths.parent_of(path)).or_default().push(path);
        }

        let mut call_paths = Self { sample, parents: vec![0], depths: vec![0], ..Self::default() };
        let mut calls = vec![(0, 0)];
        let mut pending = vec![(ROOT_PATH, 0)];
        while let Some((path, mut node)) = pending.pop() {
            for name in paths.calls_of(path) {
                let depth = call_paths.depths[node] + 1;
                call_paths.parents.push(node);
                call_paths.depths.push(depth);
                calls.push((*name, depth));
                node = calls.len() - 1;
            }
            // Sort by name, because the order of a tree's nodes depends on where its profiles are stored, and the verdict must not depend
            // on that.
            let mut callees = below.remove(&path).unwrap_or_default();
            callees.sort_unstable_by_key(|callee| names.get(paths.calls_of(*callee)[0]));
            pending.extend(callees.into_iter().rev().map(|callee| (callee, node)));
        }
        call_paths.index(&calls, names);
        call_paths
    }

    /// `calls` has the name and the depth of each node.
    fn index(&mut self, calls: &[(NameId, usize)], names: &NameInterner) {
        self.ends = (1..=calls.len()).collect();
        // The root has no function.
        self.called = vec![usize::MAX];
        self.numbers_by_id = vec![None; names.len()];
        for node in (1..calls.len()).rev() {
            self.ends[self.parents[node]] = self.ends[self.parents[node]].max(self.ends[node]);
        }
        for (node, &(name, depth)) in calls.iter().enumerate().skip(1) {
            let number = *self.numbers_by_id[name as usize].get_or_insert(self.functions.len() as u32) as usize;
            if number == self.functions.len() {
                let name = names.get(name);
                let work = LanguageRuntimeActivity::from_function_name(name);
                let looks_own = is_application_code(name);
                self.numbers.insert(name.to_owned(), number);
                self.functions.push(Function { name: name.to_owned(), paths: Vec::new(), depth, work, looks_own });
            }
            self.children.insert((self.parents[node], number), node);
            self.called.push(number);
            let function = &mut self.functions[number];
            function.depth = function.depth.min(depth);
            // A recursive call is inside the previous range, and must not be counted again.
            if function.paths.last().is_none_or(|outer| outer.end <= node) {
                function.paths.push(node..self.ends[node]);
            }
        }
        // Garbage collection is spread over several functions. Add one function for all of them, so that it is tested as a whole.
        if self.list_collectors().count() > 1 && !self.numbers.contains_key(COLLECTOR) {
            let paths = self.paths_of(LanguageRuntimeActivity::GarbageCollection);
            self.numbers.insert(COLLECTOR.to_owned(), self.functions.len());
            self.functions.push(Function {
                name: COLLECTOR.to_owned(),
                paths,
                depth: 1,
                work: LanguageRuntimeActivity::from_function_name(COLLECTOR),
                looks_own: false,
            });
        }
    }

    /// Maps a tree onto the call paths, and returns its sample counts without the profiler's overhead.
    pub fn map_tree(&self, tree: &Tree) -> CostColumn {
        let values = (1..).zip(tree.iter_with_name_ids()).map(|(node, (.., value))| (node, value.max(0) as f64));
        self.add_up(&self.locate(tree), values, self.sample)
    }

    /// Converts the values of an input tree into sample counts for the nodes of this tree. `places` maps each input node to a node of this
    /// tree, and comes from [`Self::locate`]. `sample` is the value that the profiler records for one sample, such as 10 ms.
    pub(crate) fn add_up(
        &self,
        places: &[NodePlace],
        values: impl Iterator<Item = (u32, f64)>,
        sample: f64,
    ) -> CostColumn {
        let mut costs = vec![0.0; self.count_nodes()];
        for (at, value) in values {
            if let Some((node, _)) = &places[at as usize] {
                costs[*node as usize] += value;
            }
        }
        // Divide by `sample` only after summing. The stored values are integers, so their sums are exact in any order, which keeps the
        // result reproducible.
        CostColumn::from_node_costs(costs.into_iter().map(|cost| cost / sample))
    }

    /// Maps each node of `tree` to the corresponding node of the shared call tree. The first entry is for the root.
    fn locate(&self, tree: &Tree) -> Vec<NodePlace> {
        let mut places = Vec::with_capacity(tree.len() + 1);
        places.push(ROOT_PLACE);
        for (parent, name, _) in tree.iter_with_name_ids() {
            places.push(match places[parent as usize] {
                Some((caller, true)) => self.locate_name(caller, tree.name_text(name)),
                place => place,
            });
        }
        places
    }

    fn locate_name(&self, caller: u32, name: &str) -> NodePlace {
        let mut known = self.known.borrow_mut();
        let (counts, number) = known.get(name).copied().unwrap_or_else(|| {
            let number = self.numbers.get(&*self.anonymous.stabilise(name)).copied();
            *known.entry(name.to_owned()).or_insert((!is_overhead(name), number))
        });
        counts.then(|| self.locate_function(caller, number))
    }

    /// Like [`Self::locate`], for each stored path of the `paths` from which this tree was built.
    pub(crate) fn locate_paths(&self, paths: &StablePaths) -> Vec<NodePlace> {
        let mut places = vec![ROOT_PLACE; paths.stored.count_paths()];
        for path in paths.stored.list_in_preorder() {
            let mut place = places[paths.stored.parent_of(path) as usize];
            for name in paths.stored.calls_of(path) {
                if !matches!(place, Some((_, true))) {
                    break;
                }
                place = self.locate_callee(place, paths, *name);
            }
            places[path as usize] = place;
        }
        places
    }

    /// Returns the place of a call from the place `caller`. `name` is a stored name of `paths`.
    #[inline]
    pub(crate) fn locate_callee(&self, caller: NodePlace, paths: &StablePaths, name: NameId) -> NodePlace {
        let Some((caller, true)) = caller else { return caller };
        let number = self.numbers_by_id.get(paths.stable_name_of(name) as usize).copied().flatten();
        (!paths.is_overhead(name)).then(|| self.locate_function(caller, number.map(|number| number as usize)))
    }

    fn locate_function(&self, caller: u32, number: Option<usize>) -> (u32, bool) {
        let own = number.and_then(|number| self.children.get(&(caller as usize, number)));
        own.map_or((caller, false), |node| (*node as u32, true))
    }

    pub(crate) fn count_nodes(&self) -> usize {
        self.parents.len()
    }

    /// Returns the range of nodes that consists of `node` and all its descendants.
    pub(crate) fn subtree(&self, node: usize) -> Range<usize> {
        node..self.ends[node]
    }

    pub(crate) fn parent(&self, node: usize) -> usize {
        self.parents[node]
    }

    pub(crate) fn callees(&self, node: usize) -> impl Iterator<Item = usize> {
        let inside = move |callee: usize| (callee < self.ends[node]).then_some(callee);
        std::iter::successors(inside(node + 1), move |callee| inside(self.ends[*callee]))
    }

    /// The number of calls from the root to a node.
    pub(crate) fn depth(&self, node: usize) -> usize {
        self.depths[node]
    }

    /// Returns the function of a node, or `None` for the root.
    pub(crate) fn function_of(&self, node: usize) -> Option<&Function> {
        self.functions.get(self.called[node])
    }

    /// Returns the name of a node's function, or an empty string for the root.
    pub(crate) fn name(&self, node: usize) -> &str {
        self.function_of(node).map_or("", |function| &function.name)
    }

    pub(crate) fn paths_of(&self, work: LanguageRuntimeActivity) -> Vec<Range<usize>> {
        join_ranges(
            self.functions
                .iter()
                .filter(|function| function.work == Some(work))
                .flat_map(|function| function.paths.clone()),
        )
    }

    /// Returns the call paths in which the runtime works for all requests at once, such as the garbage collector and Go's scheduler. They
    /// grow when any code allocates more, so the traffic cannot be estimated from them.
    pub(crate) fn list_background(&self) -> Vec<Range<usize>> {
        let goroutines = self.callees(0).filter(|node| self.name(*node) == "runtime.goexit");
        let outermost = self.callees(0).chain(goroutines.flat_map(|node| self.callees(node)));
        let is_runtime = |node: &usize| {
            self.name(*node).strip_prefix("runtime.").is_some_and(|name| !["main", "goexit"].contains(&name))
        };
        let of_go = outermost.filter(is_runtime).map(|node| self.subtree(node));
        let collector = self.paths_of(LanguageRuntimeActivity::GarbageCollection);
        join_ranges(of_go.chain(collector).chain(self.paths_of(LanguageRuntimeActivity::Compilation)))
    }

    /// Lists the individual functions that collect garbage, without the combined entry [`COLLECTOR`].
    pub(crate) fn list_collectors(&self) -> impl Iterator<Item = &Function> {
        self.functions.iter().filter(|function| {
            function.work == Some(LanguageRuntimeActivity::GarbageCollection) && function.name != COLLECTOR
        })
    }

    /// Finds a function by the name that it has in the profiles.
    pub fn find(&self, name: &str) -> Option<&Function> {
        self.numbers.get(&*self.anonymous.stabilise(name)).map(|number| &self.functions[*number])
    }

    /// Returns the call paths of the function that a stored finding names. An anonymous function that is not told apart stands for all
    /// those of its file, as does the name that release 0.5.0 gave them together.
    pub fn find_paths(&self, name: &str) -> Vec<Range<usize>> {
        if !name.contains(POSITION_MARK) || self.anonymous.contains(name) {
            return self.find(name).map(|function| function.paths.clone()).unwrap_or_default();
        }
        let file = stable_name(name);
        let of_file = self.functions.iter().filter(|function| stable_name(&function.name) == file);
        join_ranges(of_file.flat_map(|function| function.paths.clone()))
    }

    /// Returns the name under which one of `names`, which are those of one build, stands for the same function as `name`.
    pub fn find_name_among<'a>(&self, name: &str, names: &'a BuildNames) -> Option<&'a String> {
        names.iter().find(|other| self.anonymous.contains(other) && self.anonymous.stabilise(other) == name)
    }
}

/// Returns the weight that a path must exceed to be kept. `totals` has the weight of each path with its callees.
fn find_least_weight(paths: &CallPathInterner, totals: &[i64]) -> i64 {
    let least = (SHARE_MIN * WHOLE_WEIGHT) as i64;
    let heavy = (0..).zip(totals).filter(|(_, total)| **total > least);
    let mut heavy: Vec<_> = heavy.map(|(path, total)| (*total, paths.calls_of(path).len().max(1))).collect();
    heavy.sort_unstable();
    // If more than `NODES_MAX` nodes are heavy enough, the limit rises.
    let mut nodes = 0;
    for (total, calls) in heavy.into_iter().rev() {
        nodes += calls;
        if nodes > NODES_MAX {
            return total;
        }
    }
    least
}

/// Whether a node is in a list of ascending, disjoint ranges.
pub(crate) fn contains(paths: &[Range<usize>], node: usize) -> bool {
    paths.get(paths.partition_point(|path| path.end <= node)).is_some_and(|path| path.start <= node)
}

/// The nodes that are in both lists of ascending, disjoint ranges.
pub fn intersect(left: &[Range<usize>], right: &[Range<usize>]) -> Vec<Range<usize>> {
    let mut both = Vec::new();
    let mut at_left = 0;
    let mut at_right = 0;
    while let (Some(one), Some(other)) = (left.get(at_left), right.get(at_right)) {
        both.extend(Some(one.start.max(other.start)..one.end.min(other.end)).filter(|nodes| !nodes.is_empty()));
        *(if one.end <= other.end { &mut at_left } else { &mut at_right }) += 1;
    }
    both
}

/// Returns the ranges within `0..nodes` that `paths` does not cover. The ranges in `paths` must be ascending and disjoint.
pub(crate) fn complement(paths: &[Range<usize>], nodes: usize) -> Vec<Range<usize>> {
    let starts = std::iter::once(0).chain(paths.iter().map(|path| path.end));
    let ends = paths.iter().map(|path| path.start).chain([nodes]);
    starts.zip(ends).map(|(start, end)| start..end).filter(|nodes| !nodes.is_empty()).collect()
}

/// Sorts ranges, and joins those that overlap.
pub fn join_ranges<T: Copy + Ord>(ranges: impl IntoIterator<Item = Range<T>>) -> Vec<Range<T>> {
    let mut paths: Vec<_> = ranges.into_iter().collect();
    paths.sort_by_key(|path| path.start);
    paths.dedup_by(|next, path| {
        let overlaps = next.start <= path.end;
        if overlaps {
            path.end = path.end.max(next.end);
        }
        overlaps
    });
    paths
}

/// Estimates the value that the profiler records for one sample, such as 10 ms. It is needed because profiles store time or bytes, whereas
/// their noise depends on the number of samples. Usually all values are multiples of it.
fn estimate_sample(values: &[i64], usual: f64) -> f64 {
    let values = || values.iter().copied().filter(|value| *value > 0);
    let common = greatest_common_divisor(values()) as f64;
    let smallest = values().min().unwrap_or(1) as f64;
    // `common`, the greatest common divisor of all values, is normally the value of one sample. With few stacks it can be too large: if
    // each stack has two samples, it is twice that value. So cap it at ten times `usual`, for example at 100 ms, because profilers sample
    // at least ten times a second.
    if common >= usual / 100.0 { common.min(10.0 * usual) } else { smallest.clamp(usual / 10.0, usual) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tree(stacks: &[(&str, i64)]) -> Tree {
        let mut tree = Tree::new();
        for (stack, value) in stacks {
            tree.add(stack.split(';'), *value);
        }
        tree
    }

    #[test]
    fn recursion_counts_once_and_unknown_paths_count_for_their_caller() {
        let known = tree(&[("main;a;b;a", 3), ("main;c;a", 4), ("main;c", 5)]);
        let call_paths =
            CallPaths { sample: 1.0, ..CallPaths::new(1.0, [&known, &known], AnonymousFunctions::default()) };
        let column = call_paths.map_tree(&tree(&[
            ("main;a;b;a", 1),
            ("main;c;x;a", 2),
            ("main;c;a", 4),
            ("y", 8),
            ("main;(idle)", 9),
        ]));
        let cost = |name| column.cost_of_paths(&call_paths.find(name).unwrap().paths);
        assert_eq!([cost("a"), cost("b"), cost("c"), cost("main"), column.total()], [5.0, 1.0, 6.0, 7.0, 15.0]);
    }
}
