//! Finds the nodes that a flame graph shows, or says what must be asked to be sure of them.
//!
//! The totals in treetops add up to a lower bound for each node, so the *n*-th largest of them is at most the true cut. The answer is exact
//! if every node that could reach this cut is known in all treetops.

use std::sync::Arc;

use super::crown_nodes::{CrownNode, CrownNodes};
use super::descent::{Descent, Node, nodes_max};
use super::name_list::NameList;
use super::{Demand, Forest, SourceTree, Treetop, solo};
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
pub struct Crown<const SIDES: usize>(CrownNodes<SIDES>);

/// What the forests of a query allow to conclude.
#[derive(Clone, Debug)]
pub enum Verdict<const SIDES: usize> {
    /// The answer.
    Exact(Crown<SIDES>),
    /// The query must be repeated with this demand.
    Open(Demand),
    /// The query must be repeated for whole trees.
    NeedsWholeTrees,
}

impl Crown<1> {
    /// The same as [`Tree::view`](crate::tree::Tree::view) of the merged forest.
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
    pub fn to_list(&self) -> Option<Treetop> {
        Some(Treetop::list(&self.0.paths())).filter(|list| list.memory_bytes() <= LIST_BYTES_MAX)
    }
}

impl Crown<2> {
    /// The same as [`FlameGraphDiff::new`] of both merged forests.
    pub fn diff(&self) -> Result<FlameGraphDiff, StatusError> {
        let values = [0, 1].map(|side| self.0.nodes().iter().map(|node| node.values[side]).collect());
        let totals = [0, 1].map(|side| self.0.nodes().iter().map(|node| node.totals[side]).collect());
        FlameGraphDiff::of_totals(&self.0.paths(), &values, &totals, None)
    }
}

impl<const SIDES: usize> Crown<SIDES> {
    /// Number of nodes without the root.
    pub fn node_count(&self) -> usize {
        self.0.nodes().len() - 1
    }

    /// Cuts the answers to `demand` to `max_nodes` nodes, which must not be 0. There is one side for a flame graph, and two for a diff.
    pub fn find(sides: [Forest; SIDES], max_nodes: usize, demand: &Demand) -> Verdict<SIDES> {
        let trees = sides.map(Forest::into_trees);
        if let [side] = &trees[..]
            && let [tree] = &side[..]
            && tree.bound() == 0
        {
            return Self::verdict(solo::find(tree, max_nodes));
        }
        let listed = demand.listed_tree();
        let search =
            Descent::new(&trees, listed.as_ref(), max_nodes).and_then(|descent| Search::run(descent, max_nodes));
        let Some(search) = search else { return Verdict::NeedsWholeTrees };
        if search.is_exact {
            return Self::verdict(search.copy_shown());
        }
        let treetops = |side: &Vec<SourceTree>| side.iter().filter(|tree| tree.bound() > 0).count() as i64;
        search.next_demand(demand, trees.iter().map(treetops).max().unwrap_or(1))
    }

    fn verdict(shown: Option<CrownNodes<SIDES>>) -> Verdict<SIDES> {
        shown.map(Self).map_or(Verdict::NeedsWholeTrees, Verdict::Exact)
    }
}

/// A descent that has gone as far as the cut.
struct Search<'a, const SIDES: usize> {
    descent: Descent<'a, SIDES>,
    /// The expanded nodes, the heaviest first.
    taken: Vec<u32>,
    /// How many of them reach the cut.
    shown: usize,
    /// The smallest weight that is shown, judged by what the treetops have.
    cut: i64,
    is_exact: bool,
}

impl<'a, const SIDES: usize> Search<'a, SIDES> {
    fn run(mut descent: Descent<'a, SIDES>, max_nodes: usize) -> Option<Self> {
        let is_too_large = |descent: &Descent<'_, SIDES>| descent.nodes.len() > nodes_max(max_nodes);
        // In a diff, the root counts as a node (docs/compatibility/query.md#differences).
        let wanted = max_nodes - usize::from(SIDES > 1);
        let (mut taken, mut cut) = (Vec::new(), if wanted == 0 { descent.nodes[0].weight().max(1) } else { 1 });
        while let Some((weight, at)) = descent.pop(cut) {
            descent.expand(at);
            taken.push(at);
            if taken.len() == wanted {
                cut = weight;
            }
            if is_too_large(&descent) {
                return None;
            }
        }
        let (shown, bound) = (taken.len(), descent.bounds.into_iter().max().unwrap_or(0));
        // If the bounds reach the cut, every node could, and only a lower floor helps.
        let near = if bound < cut { (cut - cut / MARGIN_SHARE).max(bound + 1) } else { i64::MAX };
        while let Some((_, at)) = descent.pop(0).filter(|_| bound > 0) {
            // What was listed stays listed. Otherwise two nodes could take turns at being open.
            let node = &descent.nodes[at as usize];
            if node.is_listed || node.weight_max() >= near {
                descent.expand(at);
                taken.push(at);
            }
            if is_too_large(&descent) {
                return None;
            }
        }
        let mut nodes = taken.iter().map(|at| &descent.nodes[*at as usize]);
        let is_exact = bound < cut && nodes.all(|node| node.is_exact() || node.weight_max() < cut);
        Some(Self { descent, taken, shown, cut, is_exact })
    }

    /// Copies the shown nodes in the order in which a view visits them, so that drawing reads memory from start to end.
    /// Returns `None` for siblings of one name, which only a malformed source has.
    fn copy_shown(&self) -> Option<CrownNodes<SIDES>> {
        let Self { descent, shown, cut, .. } = self;
        let copy = |node: &Node<SIDES>| CrownNode::new(node.name, node.values, node.totals);
        let text = |node: &&Node<SIDES>| descent.names[node.name as usize];
        let root = &descent.nodes[0];
        let (mut nodes, mut open, mut siblings) = (Vec::with_capacity(shown + 1), vec![(0, root)], Vec::new());
        nodes.push(copy(root));
        while let Some((at, parent)) = open.pop() {
            let children = parent.children().map(|child| &descent.nodes[child as usize]);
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
        Some(CrownNodes::new(nodes, Arc::new(NameList::of(&descent.names))))
    }

    /// Lists the nodes that matter. If the bounds are near the cut, it also lowers the floor until they add up to half of it.
    fn next_demand(&self, before: &Demand, treetops: i64) -> Verdict<SIDES> {
        let is_near = self.descent.bounds.iter().any(|bound| *bound >= self.cut - self.cut / MARGIN_SHARE);
        let floor = if is_near { before.floor.min(self.cut / 2 / treetops.max(1)) } else { before.floor };
        let listed = Treetop::of(&self.descent, &self.taken, 0).into_list();
        if floor == 0 || listed.memory_bytes() > LIST_BYTES_MAX {
            return Verdict::NeedsWholeTrees;
        }
        Verdict::Open(Demand { heaviest: before.heaviest, floor, listed: Some(Arc::new(listed)) })
    }
}
