//! The call tree of one data source, such as one service in one block. It consists of a call trie and the self values of some of its nodes.
//!
//! A subtree is a range of node ids, so its total is the difference of two prefix sums. Nothing is computed for the nodes that a query does
//! not visit.

use std::any::Any;
use std::sync::{Arc, OnceLock};

use flamelake_model::function_selector::FunctionSelector;

use super::call_trie::{Place, Step};
use super::node_set::NodeSet;
use super::rows_of_trie::visit_selected;
use super::{CallTrie, RowsOfTrie, SelfAndTotalCalculator};
use crate::table::{SelfAndTotalPair, UnpackedRows};
use crate::tree::{NameId, NodeId, ParentId, ROOT_NODE, Tree};

/// Decides when a tree gets a private copy of its call paths, instead of sharing a larger set of paths (a call trie) with other trees. With
/// 32, it does so if at most one in 32 nodes of the shared trie has a self value in this tree.
const SPARSE_SHARE: usize = 32;

/// The self value and the total of each function, indexed by the id of its name.
type SumsByName = Box<[SelfAndTotalPair]>;

/// The call tree of one data source, such as one service in one block. It consists of a call trie and the self values of some of its nodes.
/// Cheap to clone.
#[derive(Clone, Debug)]
pub struct TrieSum {
    trie: Arc<CallTrie>,
    /// Whether the call trie may be shared with other trees, and so may contain paths that have no value in this tree.
    is_shared: bool,
    /// The nodes that have a self value. Despite the name, they can have children.
    leaves: NodeSet,
    /// Prefix sums of the self values: entry `i` is the sum over the first `i` nodes in `leaves`. The last entry is the sum of all values.
    sums: Arc<[i64]>,
    /// For each node in `leaves`, the part of its value that belongs to children which the server omitted. Empty unless a server truncated
    /// the tree to its heaviest nodes.
    rests: Vec<i64>,
    /// An upper bound for the total of any omitted node. It is 0 for a complete tree.
    bound: i64,
    /// True if no node has a larger total than its parent. It is false only with negative values or with sums that overflow.
    is_ordered: bool,
    /// The self value and the total of each function. They are computed on first use and shared by all clones.
    functions: Arc<OnceLock<SumsByName>>,
    /// The cache entry that the call trie belongs to, if any. The cache then counts the trie's memory, and the query does not. Holding this
    /// reference prevents the cache from evicting the entry.
    keeper: Option<Arc<dyn Any + Send + Sync>>,
}

/// A cursor on one node of the tree. It also holds the index range in `leaves` (the nodes with a self value) that belongs to the node's
/// subtree. From that range, the node's total is computed with one subtraction.
#[derive(Clone, Copy, Debug)]
pub(super) struct Branch {
    place: Place,
    first: u32,
    end: u32,
}

impl Branch {
    /// Returns the id of the node's name in the call trie.
    #[inline]
    pub(super) fn name(self) -> u32 {
        self.place.name
    }
}

impl TrieSum {
    /// Builds a tree from `(node, self value)` pairs on a call trie. The pairs can be in any order, and values for the same node are added
    /// up.
    pub fn from_self_values(trie: Arc<CallTrie>, nodes_with_self_values: Vec<(NodeId, i64)>) -> Self {
        let leaves = NodeSet::from_nodes(nodes_with_self_values.iter().map(|(node, _)| *node), trie.node_count());
        let mut sums: Arc<[i64]> = std::iter::repeat_n(0, 1 + leaves.len()).collect();
        let self_values = &mut Arc::make_mut(&mut sums)[1..];
        for (node, value) in nodes_with_self_values {
            let sum = &mut self_values[leaves.count_before(node) as usize];
            *sum = sum.wrapping_add(value);
        }
        Self::with_leaves(trie, leaves, sums)
    }

    /// Like [`from_self_values`](Self::from_self_values), but faster, for nodes that are distinct and in ascending order. `self_values` has one value
    /// per node.
    pub fn from_sorted_nodes(trie: Arc<CallTrie>, ascending_nodes: &[NodeId], self_values: &[i64]) -> Self {
        let leaves = NodeSet::from_nodes(ascending_nodes.iter().copied(), trie.node_count());
        assert_eq!(leaves.len(), self_values.len(), "each node must have exactly one value");
        let sums = std::iter::once(0).chain(self_values.iter().copied()).collect();
        Self::with_leaves(trie, leaves, sums)
    }

    /// Builds a complete tree. `sums` must hold a 0, followed by the self value of each node in `leaves`. These are turned into running
    /// sums in place, which saves a second array.
    fn with_leaves(trie: Arc<CallTrie>, leaves: NodeSet, mut sums: Arc<[i64]>) -> Self {
        let mut sum = 0_i64;
        // All values and running sums are combined into `signs` with bitwise OR. It therefore becomes negative as soon as any of them is
        // negative.
        let mut signs = 0_i64;
        for value in Arc::make_mut(&mut sums) {
            sum = sum.wrapping_add(*value);
            signs |= sum | *value;
            *value = sum;
        }
        Self {
            trie,
            is_shared: true,
            leaves,
            sums,
            rests: Vec::new(),
            bound: 0,
            is_ordered: signs >= 0,
            functions: Arc::default(),
            keeper: None,
        }
    }

    /// Records that the tree's call trie belongs to this cache entry, and keeps the entry alive. The cache already counts the trie's
    /// memory, so it no longer counts towards the query's memory limit.
    #[must_use]
    pub fn with_trie_owned_by_cache(self, cache_entry: Arc<dyn Any + Send + Sync>) -> Self {
        Self { keeper: Some(cache_entry), ..self }
    }

    /// Drops the tree's reference to the cache entry that holds its call trie. Call this before the tree is stored in another cache entry.
    pub(super) fn release_keeper(&mut self) {
        self.keeper = None;
    }

    /// Like [`from_self_values`](Self::from_self_values), but also builds the call trie from an input tree in another representation. The input tree
    /// has `input_node_count` nodes. Its root must be 0, and parents must come before their children.
    pub fn new<'a>(
        mut nodes_with_self_values: Vec<(NodeId, i64)>,
        input_node_count: usize,
        parent_and_name_id_of: impl Fn(NodeId) -> (ParentId, NameId),
        text_of_name_id: impl Fn(NameId) -> &'a str,
    ) -> Self {
        let trie = CallTrie::from_tree_subset(
            &mut nodes_with_self_values,
            input_node_count,
            |node| parent_and_name_id_of(node).0,
            |node| parent_and_name_id_of(node).1,
            text_of_name_id,
        );
        Self { is_shared: false, ..Self::from_self_values(Arc::new(trie), nodes_with_self_values) }
    }

    /// Builds a tree that has only a server's heaviest nodes. `bound` is the largest total that an omitted node may have. `values` holds
    /// `(node, [self value, total of omitted children])` for each node where either is not 0.
    pub(super) fn with_bound(trie: CallTrie, mut values: Vec<(u32, [i64; 2])>, bound: i64) -> Self {
        values.sort_unstable_by_key(|(node, _)| *node);
        let rests = values.iter().map(|(_, [_, rest])| *rest).collect();
        let sums = values.into_iter().map(|(node, [value, rest])| (node, value + rest)).collect();
        Self { is_shared: false, rests, bound, ..Self::from_self_values(Arc::new(trie), sums) }
    }

    /// Number of nodes, excluding the root. In a shared call trie, nodes without a value count too.
    pub(super) fn len(&self) -> usize {
        self.trie.node_count() - 1
    }

    /// Whether the trees together have at most `limit` nodes. A node counts only if it or one of its descendants has a value.
    pub(super) fn have_at_most(trees: &[Self], limit: usize) -> bool {
        let sum = |count: fn(&Self) -> usize| trees.iter().map(count).sum::<usize>();
        sum(Self::len) <= limit
            || (sum(|tree| tree.leaves.len()) <= limit
                && trees.iter().flat_map(Self::run_lens).try_fold(limit + trees.len(), usize::checked_sub).is_some())
    }

    /// Number of nodes that have a self value.
    pub(super) fn value_count(&self) -> usize {
        self.leaves.len()
    }

    /// Divides the tree into chains of single children with the same total, and lists the number of nodes in each chain. The first chain
    /// includes the root.
    fn run_lens(&self) -> impl Iterator<Item = usize> + '_ {
        let mut open = vec![self.root()];
        std::iter::from_fn(move || {
            let top = open.pop()?;
            let len = self.run_len(top);
            open.extend(self.children(self.skip(top, len - 1)));
            Some(len as usize)
        })
    }

    /// Whether the tree has no values at all, including in omitted nodes.
    pub(super) fn is_empty(&self) -> bool {
        self.leaves.len() == 0 && self.bound == 0
    }

    /// Returns how many bytes this tree counts against the memory limit of the query. The call trie does not count if a cache already
    /// accounts for it.
    pub(super) fn own_bytes(&self) -> usize {
        self.memory_bytes_without_trie() + if self.keeper.is_some() { 0 } else { self.trie.memory_bytes() }
    }

    /// Returns the memory of the tree's values and of its sums per function, excluding the call trie.
    pub fn memory_bytes_without_trie(&self) -> usize {
        let functions = self.trie.name_count() * size_of::<[i64; 2]>();
        self.leaves.memory_bytes() + size_of_val(&self.sums[..]) + size_of_val(&self.rests[..]) + functions
    }

    pub(super) fn bound(&self) -> i64 {
        self.bound
    }

    pub(super) fn is_ordered(&self) -> bool {
        self.is_ordered
    }

    /// Returns the call trie that the tree's values are attached to.
    pub fn trie(&self) -> &Arc<CallTrie> {
        &self.trie
    }

    /// Whether other trees may have the same call trie.
    pub(super) fn is_shared(&self) -> bool {
        self.is_shared
    }

    /// Lists `(node, self value)` for the nodes that have a self value, in ascending order. If the tree has only a server's heaviest nodes,
    /// each value includes the totals of the node's omitted children.
    pub fn node_values(&self) -> impl Iterator<Item = (NodeId, i64)> + '_ {
        self.ids_of_nodes_with_values().zip(self.self_values())
    }

    /// Lists the ids of the nodes that have a self value, in ascending order.
    #[inline]
    pub fn ids_of_nodes_with_values(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.leaves.iter()
    }

    /// Like [`node_values`](Self::node_values), but yields only the self values, without their node ids.
    #[inline]
    pub fn self_values(&self) -> impl Iterator<Item = i64> + '_ {
        self.sums.windows(2).map(|sums| sums[1].wrapping_sub(sums[0]))
    }

    /// The wrapping sum of all values.
    pub fn total_value(&self) -> i64 {
        self.total(self.root())
    }

    /// Lists the self value and the total of each selected function. The first call computes these sums for all functions, and later calls
    /// reuse them.
    pub fn fold_rows(&self, functions_to_include: &FunctionSelector) -> UnpackedRows {
        let mut table = UnpackedRows::default();
        self.visit_rows(functions_to_include, |name, sums| table.push(name, sums));
        table
    }

    /// Like [`fold_rows`](Self::fold_rows), but calls `sink` with each row instead of building a table.
    pub fn visit_rows(&self, functions_to_include: &FunctionSelector, sink: impl FnMut(&str, SelfAndTotalPair)) {
        visit_selected(&self.trie, functions_to_include, |name| self.sums_by_name()[name as usize], sink);
    }

    /// Returns the sums that the functions would have if the hidden ones were removed from all stacks. That changes no total. The self
    /// value of a hidden function goes to its nearest caller that is shown.
    pub fn sum_functions_except(&self, is_hidden: impl Fn(&str) -> bool) -> RowsOfTrie {
        let trie = &*self.trie;
        let is_hidden: Vec<_> = (0..trie.name_count() as NameId).map(|name| is_hidden(trie.name_text(name))).collect();
        let keep_total = |(&[_, total], is_hidden): (&SelfAndTotalPair, &bool)| [0, if *is_hidden { 0 } else { total }];
        let mut sums: SumsByName = self.sums_by_name().iter().zip(&is_hidden).map(keep_total).collect();
        for (mut node, value) in self.node_values() {
            while node != ROOT_NODE && is_hidden[trie.name_id_of(node) as usize] {
                node = trie.parent_of(node);
            }
            if node != ROOT_NODE {
                let [own, _] = &mut sums[trie.name_id_of(node) as usize];
                *own = own.wrapping_add(value);
            }
        }
        RowsOfTrie { trie: Arc::clone(&self.trie), sums }
    }

    /// Like [`Self::sum_functions_except`], where the callers decide whether a call is hidden. `enter` gets the state of the caller and the
    /// name id of the call. It returns the state of the call, and whether it is shown. The root has the default state.
    pub fn sum_shown_calls<S: Copy + Default>(&self, mut enter: impl FnMut(S, NameId) -> (S, bool)) -> RowsOfTrie {
        #[derive(Clone, Copy, Default)]
        struct Call<S> {
            state: S,
            /// The innermost function of the path that is shown.
            owner: Option<NameId>,
            /// Whether the call is shown, and is not a recursive one.
            is_outermost: bool,
            /// The sum of the values that the walk had passed before the call.
            passed: i64,
        }
        let mut sums: SumsByName = vec![[0; 2]; self.trie.name_count()].into();
        let mut is_open = vec![false; sums.len()];
        let mut callers = Vec::new();
        let mut call = Call::<S>::default();
        let mut passed = 0_i64;
        self.trie.visit(self.node_values(), |step| match step {
            Step::Enter(name) => {
                let (state, is_shown) = enter(call.state, name);
                let is_outermost = is_shown && !std::mem::replace(&mut is_open[name as usize], true);
                callers.push(call);
                call = Call { state, owner: if is_shown { Some(name) } else { call.owner }, is_outermost, passed };
            }
            Step::Add(value) => {
                passed = passed.wrapping_add(value);
                if let Some(name) = call.owner {
                    let [own, _] = &mut sums[name as usize];
                    *own = own.wrapping_add(value);
                }
            }
            Step::Leave => {
                if let Some(name) = call.owner.filter(|_| call.is_outermost) {
                    is_open[name as usize] = false;
                    let [_, total] = &mut sums[name as usize];
                    *total = total.wrapping_add(passed.wrapping_sub(call.passed));
                }
                call = callers.pop().unwrap_or_default();
            }
        });
        RowsOfTrie { trie: Arc::clone(&self.trie), sums }
    }

    #[inline]
    fn sums_by_name(&self) -> &[SelfAndTotalPair] {
        self.functions.get_or_init(|| self.fold_functions())
    }

    fn fold_functions(&self) -> SumsByName {
        let mut fold = SelfAndTotalCalculator::new(&self.trie);
        let by_name_id = fold.compute_sums(&self.node_values().collect::<Vec<_>>());
        let sums = (0..self.trie.name_count() as u32).map(|name| by_name_id.self_and_total_of(name));
        sums.map(|sum| [sum.self_value, sum.total]).collect()
    }

    pub(super) fn root(&self) -> Branch {
        Branch { place: self.trie.root(), first: 0, end: self.leaves.len() as u32 }
    }

    /// Prefetches into the CPU cache the table entry through which this node's children are found.
    #[inline]
    pub(super) fn touch(&self, branch: Branch) {
        std::hint::black_box(self.trie.next_fork(branch.place));
    }

    #[inline]
    pub(super) fn total(&self, branch: Branch) -> i64 {
        self.sums[branch.end as usize].wrapping_sub(self.sums[branch.first as usize])
    }

    /// Returns a node's self value.
    #[inline]
    pub(super) fn value(&self, branch: Branch) -> i64 {
        if !self.is_leaf(branch) {
            return 0;
        }
        let rest = self.rests.get(branch.first as usize).copied().unwrap_or(0);
        self.total(Branch { end: branch.first + 1, ..branch }).wrapping_sub(rest)
    }

    #[inline]
    fn is_leaf(&self, branch: Branch) -> bool {
        self.leaves.contains(branch.place.node)
    }

    /// Counts the nodes from this one down to the first that has several children or a self value. They all have the same total.
    #[inline]
    pub(super) fn run_len(&self, branch: Branch) -> u32 {
        let last = if branch.first < branch.end { self.trie.next_fork(branch.place) } else { branch.place.node };
        self.leaves.next_or(branch.place.node, last) - branch.place.node + 1
    }

    /// Returns the node that is `steps` levels below this one. Both must be in the same run, which is a chain of single children with the
    /// same total.
    #[inline]
    pub(super) fn skip(&self, branch: Branch, steps: u32) -> Branch {
        Branch { place: self.trie.skip(branch.place, steps), ..branch }
    }

    /// Lists the children whose subtree contains a value.
    #[inline]
    pub(super) fn children(&self, parent: Branch) -> impl Iterator<Item = Branch> + '_ {
        let mut first = parent.first + u32::from(self.is_leaf(parent));
        let mut places = self.trie.fork_children(parent.place);
        std::iter::from_fn(move || {
            while first < parent.end {
                let (place, end) = match places {
                    [] => (self.trie.skip(parent.place, 1), parent.end),
                    [last] => (*last, parent.end),
                    [place, sibling, ..] => (*place, self.leaves.count_before(sibling.node)),
                };
                places = places.get(1..).unwrap_or_default();
                if first < end {
                    return Some(Branch { place, first: std::mem::replace(&mut first, end), end });
                }
            }
            None
        })
    }

    /// Lists `(id, parent id, name id, self value)` for each node whose subtree contains a value. The nodes get new ids in the order of the
    /// list, starting at 1. The root has the id 0 and is not listed.
    pub(super) fn walk(&self) -> impl Iterator<Item = (u32, u32, u32, i64)> + '_ {
        let mut open: Vec<(u32, Branch)> = self.children(self.root()).map(|child| (0, child)).collect();
        (1..).map_while(move |id| {
            let (parent, branch) = open.pop()?;
            open.extend(self.children(branch).map(|child| (id, child)));
            Some((id, parent, branch.name(), self.value(branch)))
        })
    }

    /// Multiplies all values by a positive number. If that overflows, the tree records that a child's total may now exceed its parent's.
    pub(super) fn multiply(&mut self, factor: i64) {
        self.functions = Arc::default();
        for value in Arc::make_mut(&mut self.sums).iter_mut().chain(&mut self.rests).chain([&mut self.bound]) {
            self.is_ordered &= value.checked_mul(factor).is_some();
            *value = value.saturating_mul(factor);
        }
    }

    /// If the tree uses only a small part of a shared call trie, replaces that trie with a private copy of the used paths.
    pub(super) fn detach(&mut self) {
        if self.is_shared && self.leaves.len() * SPARSE_SHARE <= self.len() {
            *self = self.copy_paths();
        }
    }

    /// Returns a copy of the tree with a new call trie, which has only the paths that lead to this tree's values.
    pub(super) fn copy_paths(&self) -> Self {
        let mut links = vec![(0, 0)];
        let mut values = Vec::with_capacity(self.leaves.len());
        for (id, parent, name, value) in self.walk() {
            links.push((parent, name));
            values.extend((value != 0).then_some((id, value)));
        }
        Self::new(values, links.len(), |node| links[node as usize], |name| self.trie.name_text(name))
    }

    /// Merges this tree into `tree` by function name. This tree must be complete, not truncated to a server's heaviest nodes.
    pub fn merge_into(&self, tree: &mut Tree) {
        let mut names = vec![None; self.trie.name_count()];
        let mut current = ROOT_NODE;
        let mut above = Vec::new();
        self.trie.visit(self.node_values(), |step| match step {
            Step::Enter(name) => {
                #[cfg(test)]
                super::tests::count_visit();
                let name = *names[name as usize].get_or_insert_with(|| tree.intern(self.trie.name_text(name)));
                above.push(current);
                current = tree.child(current, name);
            }
            Step::Add(value) => tree.add_value(current, value),
            Step::Leave => current = above.pop().unwrap_or(ROOT_NODE),
        });
    }
}

impl From<&Tree> for TrieSum {
    fn from(tree: &Tree) -> Self {
        let values = (1..).zip(tree.iter_with_name_ids()).map(|(node, (_, _, value))| (node, value));
        let values = values.filter(|(_, value)| *value != 0).collect();
        Self::new(values, tree.len() + 1, |node| tree.parent_and_name(node), |name| tree.name_text(name))
    }
}
