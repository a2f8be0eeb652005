//! Finds the nodes that a flame graph shows, from the partial top-k lists that the servers sent. If the result is
//! uncertain, it determines what to request from the servers in the next round.
//!
//! The *cut* is the smallest total that is shown. A list may omit a node, so adding up a node's totals from all lists gives only a lower
//! bound for its true total. The *n*-th largest lower bound is therefore at most the true cut. The result is exact if every node that could
//! reach this cut is present in all lists.

use std::sync::Arc;

use flamelake_model::StatusError;

use super::lazy_merge::{LazyMerge, Node};
use super::name_list::NameList;
use super::shown_nodes::{ShownNode, ShownNodes};
use super::{PartialTopK, SumSet, TopKDemand, TrieSum};
use crate::flamegraph::FlameGraph;
use crate::flamegraph_diff::FlameGraphDiff;
use crate::tree::TreeView;

/// Sets a safety margin for the next round of requests, because new profiles can arrive between rounds. With 8, the querier also requests
/// nodes whose total is up to an eighth below the smallest total that is shown.
const MARGIN_SHARE: i64 = 8;
/// Maximum memory, in bytes, of a list of call paths that the querier sends to the servers in a request.
const LIST_BYTES_MAX: usize = 16 << 20;

/// The heaviest nodes of the sum of all servers' trees, with their exact values. `PROFILE_COUNT` is 1 for a flame graph, and 2 for a diff,
/// where each node has values for both compared profiles.
#[derive(Clone, Debug)]
pub struct HeaviestCallTreeNodes<const PROFILE_COUNT: usize>(ShownNodes<PROFILE_COUNT>);

/// The heaviest nodes of one profile, from which a flame graph is drawn.
pub type HeaviestFlameGraphNodes = HeaviestCallTreeNodes<1>;
/// The heaviest nodes of two compared profiles, from which a diff is drawn.
pub type HeaviestDiffNodes = HeaviestCallTreeNodes<2>;

/// The outcome of one round of requests in the search for the heaviest nodes across all servers.
#[derive(Clone, Debug)]
pub enum TopKSearchOutcome<const PROFILE_COUNT: usize> {
    /// The heaviest nodes are known exactly.
    Exact(HeaviestCallTreeNodes<PROFILE_COUNT>),
    /// The result is still uncertain. The query must be sent to the servers again, with this request for further nodes.
    NeedsAnotherRound(TopKDemand),
    /// The heaviest nodes cannot be determined from truncated trees. The querier must repeat the query and request the complete trees.
    NeedsWholeTrees,
}

/// The search for the heaviest nodes of a flame graph or of a diff.
///
/// It is a trait with two implementations, because a generic function is compiled in each crate that calls it. The local build optimises
/// this crate, but not those.
pub trait HeaviestNodesSearch<const PROFILE_COUNT: usize> {
    /// Finds the `max_nodes` heaviest nodes in the trees that the servers returned for `last_request`. `max_nodes` must not
    /// be 0. `tree_set_per_profile` has one set of trees for a flame graph, and two for a diff: one per compared profile.
    fn search_server_results(
        tree_set_per_profile: [SumSet; PROFILE_COUNT],
        max_nodes: usize,
        last_request: &TopKDemand,
    ) -> TopKSearchOutcome<PROFILE_COUNT>;
}

impl HeaviestNodesSearch<1> for HeaviestFlameGraphNodes {
    fn search_server_results(trees: [SumSet; 1], max_nodes: usize, last_request: &TopKDemand) -> TopKSearchOutcome<1> {
        Self::search(trees, max_nodes, last_request)
    }
}

impl HeaviestNodesSearch<2> for HeaviestDiffNodes {
    fn search_server_results(trees: [SumSet; 2], max_nodes: usize, last_request: &TopKDemand) -> TopKSearchOutcome<2> {
        Self::search(trees, max_nodes, last_request)
    }
}

impl HeaviestFlameGraphNodes {
    /// Returns the same view that [`Tree::truncated_view`](crate::tree::Tree::truncated_view) would return for the fully merged tree.
    pub fn view(&self) -> TreeView<'_> {
        TreeView::from_drawable(&&self.0, self.0.nodes().len())
    }

    /// Returns the same flame graph as [`FlameGraph::new`] on the view, without building the view first.
    pub fn flame_graph(&self) -> FlameGraph {
        FlameGraph::from_drawable(&&self.0, self.0.nodes().len())
    }

    /// The sum of all values, shown or not.
    pub fn root_total(&self) -> i64 {
        self.0.nodes()[0].totals[0]
    }

    /// Returns the threshold of the flame graph: the smallest total of any node that is shown.
    pub fn smallest_visible_node_total(&self) -> i64 {
        self.0.nodes().iter().map(|node| node.totals[0]).min().unwrap_or(0)
    }

    /// Lists the call paths that the flame graph displays, without values, for sending to other servers. Returns `None` if the list is too
    /// large to send.
    pub fn visible_paths_within_size_limit(&self) -> Option<PartialTopK> {
        Some(PartialTopK::from_tree_paths(&self.0.paths())).filter(|list| list.memory_bytes() <= LIST_BYTES_MAX)
    }
}

impl HeaviestDiffNodes {
    /// Returns the same diff that [`FlameGraphDiff::new`] would return for the two fully merged trees.
    pub fn to_flame_graph_diff(&self) -> Result<FlameGraphDiff, StatusError> {
        let values = [0, 1].map(|side| self.0.nodes().iter().map(|node| node.values[side]).collect());
        let totals = [0, 1].map(|side| self.0.nodes().iter().map(|node| node.totals[side]).collect());
        FlameGraphDiff::from_totals(&self.0.paths(), &values, &totals, None)
    }
}

impl<const PROFILE_COUNT: usize> HeaviestCallTreeNodes<PROFILE_COUNT> {
    /// Number of nodes, excluding the root.
    pub fn node_count(&self) -> usize {
        self.0.nodes().len() - 1
    }

    fn search(
        tree_set_per_profile: [SumSet; PROFILE_COUNT],
        max_nodes: usize,
        last_request: &TopKDemand,
    ) -> TopKSearchOutcome<PROFILE_COUNT> {
        let trees = tree_set_per_profile.map(SumSet::into_trees);
        let listed = last_request.listed_tree();
        let search = LazyMerge::new(&trees, listed.as_ref(), max_nodes).and_then(|merge| Search::run(merge, max_nodes));
        let Some(search) = search else { return TopKSearchOutcome::NeedsWholeTrees };
        if search.is_exact() {
            return search.copy_shown().map(Self).map_or(TopKSearchOutcome::NeedsWholeTrees, TopKSearchOutcome::Exact);
        }
        let local_lists = |side: &Vec<TrieSum>| side.iter().filter(|tree| tree.bound() > 0).count() as i64;
        search.next_demand(last_request, trees.iter().map(local_lists).max().unwrap_or(1))
    }
}

/// The state of a search for the heaviest nodes. The trees are merged from the root down, but only as far as the nodes that may be shown.
struct Search<'a, const PROFILE_COUNT: usize> {
    merge: LazyMerge<'a, PROFILE_COUNT>,
    /// The nodes that the search has selected so far, the heaviest first. Their children have already been merged.
    taken: Vec<u32>,
    /// The number of nodes in `taken` whose total is large enough for the flame graph to show them.
    shown: usize,
    /// The smallest total that a node needs to be shown in the flame graph. Servers may have omitted nodes, so the true threshold can be
    /// higher.
    cut: i64,
}

impl<'a, const PROFILE_COUNT: usize> Search<'a, PROFILE_COUNT> {
    /// Runs the search for the heaviest nodes. Returns `None` if merging the complete trees would be cheaper. That happens if very many
    /// nodes have equal totals or the same parent.
    fn run(merge: LazyMerge<'a, PROFILE_COUNT>, max_nodes: usize) -> Option<Self> {
        let mut search = Self { merge, taken: Vec::new(), shown: 0, cut: 1 };
        search.take_heaviest(max_nodes)?;
        search.take_candidates(max_nodes)?;
        Some(search)
    }

    /// Selects the `max_nodes` nodes with the largest known totals, and all nodes that tie with the last of them. It stores that last total
    /// in `cut`, as the threshold for being shown in the flame graph.
    fn take_heaviest(&mut self, max_nodes: usize) -> Option<()> {
        // In a diff, the root counts towards `max_nodes`, so one node fewer is selected below it (docs/compatibility/query.md#differences).
        let wanted = max_nodes - usize::from(PROFILE_COUNT > 1);
        if wanted == 0 {
            self.cut = self.merge.nodes[0].weight().max(1);
        }
        while let Some((weight, at)) = self.merge.pop(self.cut) {
            self.take(at, max_nodes)?;
            if self.taken.len() >= wanted {
                self.cut = weight;
            }
        }
        self.shown = self.taken.len();
        Some(())
    }

    /// Selects further nodes that the flame graph may show once all servers have reported their totals. A node is selected if its largest
    /// possible total is near or above the smallest total that is shown.
    fn take_candidates(&mut self, max_nodes: usize) -> Option<()> {
        let cut = self.cut;
        let bound = self.bound();
        // `near` is the total that a node must be able to reach to be requested by its path in the next round.
        //
        // `bound` is the largest possible total of a node that no server sent. If it reaches `cut`, the smallest total that is shown, then
        // any unknown node might belong in the flame graph. Requesting known nodes cannot settle that, so `near` is set out of reach. The
        // next round makes the servers send lighter nodes instead.
        let near = if bound < cut { (cut - cut / MARGIN_SHARE).max(bound + 1) } else { i64::MAX };
        while let Some((_, at)) = self.merge.pop(0).filter(|_| bound > 0) {
            // Keep requesting every node that an earlier round requested (`is_listed`). Otherwise round 2 might request only node A, round
            // 3 only node B, and so on, and no round would return both exact totals.
            let node = &self.merge.nodes[at as usize];
            if node.is_listed || node.weight_max() >= near {
                self.take(at, max_nodes)?;
            }
        }
        Some(())
    }

    fn take(&mut self, at: u32, max_nodes: usize) -> Option<()> {
        self.taken.push(at);
        self.taken.extend(self.merge.expand_run(at));
        (!self.merge.is_too_large(max_nodes)).then_some(())
    }

    /// The largest total that a node can have if no server has sent it.
    fn bound(&self) -> i64 {
        self.merge.bounds.into_iter().max().unwrap_or(0)
    }

    /// Whether the exact total is known for every node that could be heavy enough to be shown.
    fn is_exact(&self) -> bool {
        let mut nodes = self.taken.iter().map(|at| &self.merge.nodes[*at as usize]);
        self.bound() < self.cut && nodes.all(|node| node.is_exact() || node.weight_max() < self.cut)
    }

    /// Copies the shown nodes in the order in which they are drawn, so that drawing reads memory sequentially. Returns `None` if two
    /// siblings have the same name, which happens only if an input tree is malformed.
    fn copy_shown(&self) -> Option<ShownNodes<PROFILE_COUNT>> {
        let Self { merge, shown, cut, .. } = self;
        let copy = |node: &Node<PROFILE_COUNT>| ShownNode::new(node.name, node.values, node.totals);
        let text = |node: &&Node<PROFILE_COUNT>| merge.names[node.name as usize];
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
        Some(ShownNodes::new(nodes, Arc::new(NameList::from_names(&merge.names))))
    }

    /// Builds the request for the next round, which lists the nodes that the flame graph may show.
    ///
    /// A node that no server sent may also be almost heavy enough to be shown. In that case, the request also lowers `floor`, the total
    /// above which a server must send every node. For example, with 5 servers and a smallest shown total of 100, `floor` becomes at most
    /// 10. A node that all servers omit then has a total of at most 50.
    fn next_demand(&self, before: &TopKDemand, local_lists: i64) -> TopKSearchOutcome<PROFILE_COUNT> {
        let is_near = self.merge.bounds.iter().any(|bound| *bound >= self.cut - self.cut / MARGIN_SHARE);
        let floor = if is_near { before.floor.min(self.cut / 2 / local_lists.max(1)) } else { before.floor };
        let listed = PartialTopK::from_merge(&self.merge, &self.taken, 0).into_list();
        if floor == 0 || listed.memory_bytes() > LIST_BYTES_MAX {
            return TopKSearchOutcome::NeedsWholeTrees;
        }
        TopKSearchOutcome::NeedsAnotherRound(TopKDemand { floor, listed: Some(Arc::new(listed)), ..before.clone() })
    }
}
