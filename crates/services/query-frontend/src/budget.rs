//! Reserves memory in the budget of queries before a result is truncated and rendered. The sizes in this module are estimates.

use flamelake_call_tree::tree::Tree;
use flamelake_model::StatusError;
use flamelake_rpc::RequestMemoryAccount;
use flamelake_rpc::large_answers::run_blocking;
use flamelake_runtime::query_memory::{MemoryReservation, QueryMemoryAccount};

/// The working memory needed to truncate a call tree, in bytes per node. It holds the node's total value, its index in the output, and a
/// copy of the total. The copies are used to find the threshold below which nodes are dropped.
const CUT_NODE_BYTES: usize = 20;
/// The estimated bytes of memory for each node that a flame graph shows. This covers the node's data, its name, and the JSON of both.
const DRAWN_NODE_BYTES: usize = 320;
/// For a call tree with at least this many nodes, this module counts the nodes that the flame graph will show, to reserve the right amount
/// of memory. For smaller trees, the request's `max_nodes` is a good enough estimate.
const COUNTED_NODES_MIN: usize = 50_000;

/// A call tree, together with the memory that is reserved for turning it into a flame graph.
#[derive(Debug)]
pub struct ChargedTree {
    tree: Tree,
    _charge: MemoryReservation,
}

/// Gives access to the tree. The field `tree` is private, because a `move` closure that used it directly would capture only that field. The
/// memory reservation would then be released too early.
impl std::ops::Deref for ChargedTree {
    type Target = Tree;

    fn deref(&self) -> &Tree {
        &self.tree
    }
}

impl ChargedTree {
    /// Reserves the memory needed to truncate and draw `tree`.
    ///
    /// `copies` is the number of times that drawing holds the nodes in memory. It is 2 for a diff, which builds the union of its two trees.
    pub async fn new(
        memory: &QueryMemoryAccount,
        tree: Tree,
        max_nodes: Option<usize>,
        copies: usize,
    ) -> Result<Self, StatusError> {
        let charge = memory.reserve((tree.memory_bytes() + tree.len() * CUT_NODE_BYTES) * copies).await;
        let (drawn, tree, charge) = match tree.len() {
            nodes @ ..COUNTED_NODES_MIN => (nodes.min(max_nodes.unwrap_or(nodes)), tree, charge),
            _ => run_blocking(move || (tree.count_nodes_after_truncation(max_nodes), tree, charge)).await?,
        };
        charge_drawing(memory, drawn).await;
        Ok(Self { tree, _charge: charge })
    }
}

/// Reserves the memory for a flame graph with `nodes` nodes. The reservation lasts until the response has been sent.
pub(crate) async fn charge_drawing(memory: &QueryMemoryAccount, nodes: usize) {
    hold_until_sent(memory.reserve(nodes * DRAWN_NODE_BYTES).await);
}

/// Like [`charge_drawing`], but does not wait. Returns whether the memory was added to the reservation `charge`. If so, the caller must
/// pass the reservation to [`hold_until_sent`].
pub(crate) fn try_charge_drawing(charge: &mut MemoryReservation, nodes: usize) -> bool {
    charge.try_reserve_more_bytes(nodes * DRAWN_NODE_BYTES)
}

/// Keeps the memory reservation `charge` until the response has been sent, because the response is encoded after the query has ended.
pub fn hold_until_sent(charge: MemoryReservation) {
    RequestMemoryAccount::current().hold_until_response(charge);
}
