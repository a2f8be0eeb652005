//! Finds the nodes that a flame graph shows, or else determines what the next round must request to be certain of them.
//!
//! The *cut* is the smallest total that is shown. The totals in the local top-k lists of the members add up to a lower bound for each node,
//! so the *n*-th largest of them is at most the true cut. The answer is exact if every node that could reach this cut is known in all local
//! top-k lists.

use std::sync::Arc;

use super::lazy_merge::{LazyMerge, Node};
use super::name_list::NameList;
use super::shown_nodes::{ShownNode, ShownNodes};
use super::{Demand, LocalTopK, SourceTree, TreeSet, single_tree};
use crate::StatusError;
use crate::flamegraph::FlameGraph;
use crate::flamegraph_diff::FlameGraphDiff;
use crate::tree::TreeView;

/// A demand also lists the nodes within this fraction below the cut, because profiles arrive between two rounds.
const MARGIN_SHARE: i64 = 8;
/// A list that needs more memory is not sent.
const LIST_BYTES_MAX: usize = 16 << 20;

/// The nodes that survive the cut, with their exact values on each side of a comparison.
#[derive(Clone, Debug)]
pub struct GlobalTopK<const SIDES: usize>(ShownNodes<SIDES>);

/// What the tree sets of a query allow to conclude.
#[derive(Clone, Debug)]
pub enum Verdict<const SIDES: usize> {
    /// The answer.
    Exact(GlobalTopK<SIDES>),
    /// The query must be repeated with this demand.
    Open(Demand),
    /// The query must be repeated for whole trees.
    NeedsWholeTrees,
}

impl GlobalTopK<1> {
    /// The same as [`Tree::view`](crate::tree::Tree::view) of the merged tree set.
    pub fn view(&self) -> TreeView<'_> {
        TreeView::of(&&self.0, self.0.nodes().len())
    }

    /// The same as [`FlameGraph::new`] of the view, without building that.
    pub fn flame_graph(&self) -> FlameGraph {
        FlameGraph::of(&&self.0, self.0.nodes().len())
    }

    /// The sum of all values, shown or not.
    pub fn total(&self) -> i64 {
        self.0.nodes()[0].totals[0]
    }

    /// The smallest total that is shown.
    pub fn cut(&self) -> i64 {
        self.0.nodes().iter().map(|node| node.totals[0]).min().unwrap_or(0)
    }

    /// Lists the paths for other processes. Returns `None` if they are too many to send.
    pub fn to_list(&self) -> Option<LocalTopK> {
        Some(LocalTopK::list(&self.0.paths())).filter(|list| list.memory_bytes() <= LIST_BYTES_MAX)
    }
}

impl GlobalTopK<2> {
    /// The same as [`FlameGraphDiff::new`] of both merged tree sets.
    pub fn diff(&self) -> Result<FlameGraphDiff, StatusError> {
        let values = [0, 1].map(|side| self.0.nodes().iter().map(|node| node.values[side]).collect());
        let totals = [0, 1].map(|side| self.0.nodes().iter().map(|node| node.totals[side]).collect());
        FlameGraphDiff::of_totals(&self.0.paths(), &values, &totals, None)
    }
}

impl<const SIDES: usize> GlobalTopK<SIDES> {
    /// Number of nodes without the root.
    pub fn node_count(&self) -> usize {
        self.0.nodes().len() - 1
    }

    /// Cuts the answers to `demand` to `max_nodes` nodes, which must not be 0. There is one side for a flame graph, and two for a diff.
    pub fn find(sides: [TreeSet; SIDES], max_nodes: usize, demand: &Demand) -> Verdict<SIDES> {
        let trees = sides.map(TreeSet::into_trees);
        if let [side] = &trees[..]
            && let [tree] = &side[..]
            && tree.bound() == 0
        {
            return Self::verdict(single_tree::find(tree, max_nodes));
        }
        let listed = demand.listed_tree();
        let search = LazyMerge::new(&trees, listed.as_ref(), max_nodes).and_then(|merge| Search::run(merge, max_nodes));
        let Some(search) = search else { return Verdict::NeedsWholeTrees };
        if search.is_exact() {
            return Self::verdict(search.copy_shown());
        }
        let local_lists = |side: &Vec<SourceTree>| side.iter().filter(|tree| tree.bound() > 0).count() as i64;
        search.next_demand(demand, trees.iter().map(local_lists).max().unwrap_or(1))
    }

    fn verdict(shown: Option<ShownNodes<SIDES>>) -> Verdict<SIDES> {
        shown.map(Self).map_or(Verdict::NeedsWholeTrees, Verdict::Exact)
    }
}

/// A lazy merge that has gone as far as the cut.
struct Search<'a, const SIDES: usize> {
    merge: LazyMerge<'a, SIDES>,
    /// The expanded nodes, the heaviest first.
    taken: Vec<u32>,
    /// How many of them reach the cut.
    shown: usize,
    /// The smallest weight that is shown, judged by what the local top-k lists have.
    cut: i64,
}

impl<'a, const SIDES: usize> Search<'a, SIDES> {
    /// Returns `None` if so many nodes are tied or siblings that whole trees are cheaper.
    fn run(merge: LazyMerge<'a, SIDES>, max_nodes: usize) -> Option<Self> {
        let mut search = Self { merge, taken: Vec::new(), shown: 0, cut: 1 };
        search.take_heaviest(max_nodes)?;
        search.take_candidates(max_nodes)?;
        Some(search)
    }

    /// Takes the nodes with the largest lower bounds, and those that tie with the last. Its weight is the cut.
    fn take_heaviest(&mut self, max_nodes: usize) -> Option<()> {
        // In a diff, the root counts as a node (docs/compatibility/query.md#differences).
        let wanted = max_nodes - usize::from(SIDES > 1);
        if wanted == 0 {
            self.cut = self.merge.nodes[0].weight().max(1);
        }
        while let Some((weight, at)) = self.merge.pop(self.cut) {
            self.take(at, max_nodes)?;
            if self.taken.len() == wanted {
                self.cut = weight;
            }
        }
        self.shown = self.taken.len();
        Some(())
    }

    /// Takes the nodes whose upper bound is near the cut.
    fn take_candidates(&mut self, max_nodes: usize) -> Option<()> {
        let cut = self.cut;
        let bound = self.bound();
        // If the bounds reach the cut, every node could, and only a lower floor helps.
        let near = if bound < cut { (cut - cut / MARGIN_SHARE).max(bound + 1) } else { i64::MAX };
        while let Some((_, at)) = self.merge.pop(0).filter(|_| bound > 0) {
            // A node that an earlier round requested is requested again. Otherwise two nodes could take turns at being uncertain, and the
            // rounds would not end.
            let node = &self.merge.nodes[at as usize];
            if node.is_listed || node.weight_max() >= near {
                self.take(at, max_nodes)?;
            }
        }
        Some(())
    }

    fn take(&mut self, at: u32, max_nodes: usize) -> Option<()> {
        self.merge.expand(at);
        self.taken.push(at);
        (!self.merge.is_too_large(max_nodes)).then_some(())
    }

    /// The upper bound of a node that no member has sent.
    fn bound(&self) -> i64 {
        self.merge.bounds.into_iter().max().unwrap_or(0)
    }

    /// Whether every node that could reach the cut is known from all members.
    fn is_exact(&self) -> bool {
        let mut nodes = self.taken.iter().map(|at| &self.merge.nodes[*at as usize]);
        self.bound() < self.cut && nodes.all(|node| node.is_exact() || node.weight_max() < self.cut)
    }

    /// Copies the shown nodes in the order in which a view visits them, so that drawing reads memory from start to end.
    /// Returns `None` for siblings of one name, which only a malformed source has.
    fn copy_shown(&self) -> Option<ShownNodes<SIDES>> {
        let Self { merge, shown, cut, .. } = self;
        let copy = |node: &Node<SIDES>| ShownNode::new(node.name, node.values, node.totals);
        let text = |node: &&Node<SIDES>| merge.names[node.name as usize];
        let root = &merge.nodes[0];
        let mut nodes = Vec::with_capacity(shown + 1);
        let mut open = vec![(0, root)];
        let mut siblings = Vec::new();
        nodes.push(copy(root));
        while let Some((at, parent)) = open.pop() {
            let children = parent.children().map(|child| &merge.nodes[child as usize]);
            siblings.extend(children.filter(|child| child.weight() >= *cut));
            siblings.sort_unstable_by_key(text);
            if siblings.windows(2).any(|pair| text(&pair[0]) == text(&pair[1])) {
                return None;
            }
            nodes[at].children = nodes.len() as u32..(nodes.len() + siblings.len()) as u32;
            for child in siblings.drain(..) {
                open.push((nodes.len(), child));
                nodes.push(copy(child));
            }
        }
        Some(ShownNodes::new(nodes, Arc::new(NameList::of(&merge.names))))
    }

    /// Builds the request for the next round, which lists the nodes that may be shown. If the bounds of omitted nodes are near the cut, it
    /// also lowers the *floor*, the total from which members must send a node. The floors of all members then add up to at most half of the
    /// cut.
    fn next_demand(&self, before: &Demand, local_lists: i64) -> Verdict<SIDES> {
        let is_near = self.merge.bounds.iter().any(|bound| *bound >= self.cut - self.cut / MARGIN_SHARE);
        let floor = if is_near { before.floor.min(self.cut / 2 / local_lists.max(1)) } else { before.floor };
        let listed = LocalTopK::of(&self.merge, &self.taken, 0).into_list();
        if floor == 0 || listed.memory_bytes() > LIST_BYTES_MAX {
            return Verdict::NeedsWholeTrees;
        }
        Verdict::Open(Demand { floor, listed: Some(Arc::new(listed)), ..before.clone() })
    }
}
