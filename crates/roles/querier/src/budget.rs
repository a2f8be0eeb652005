//! What cutting and rendering are charged to the memory of queries, before they allocate it. The factors are estimates.

use flamelake_model::StatusError;
use flamelake_model::merge::PROFILE_READ_FACTOR;
use flamelake_model::tree::Tree;
use flamelake_rpc::RequestMemory;
use flamelake_runtime::query_memory::{Charge, within_budget};

use crate::merge::off_reactor;

/// For each node of a tree that is cut: its total, a copy to find the threshold, and its place among the drawn ones.
const CUT_NODE_BYTES: usize = 20;
/// For each node that is drawn: its view, its bar, its name, and these as JSON.
const DRAWN_NODE_BYTES: usize = 320;
/// Of a smaller tree, all nodes are taken as drawn. Counting them would cost more than the error matters.
const COUNTED_NODES_MIN: usize = 50_000;
/// For each byte of an encoded profile that is sent: the message with ids of 64 bits, and that message as JSON.
const PROFILE_SENT_FACTOR: usize = 10;

/// Runs a query within the memory of queries. `attempt` is called again if the query had to give way to others.
pub(crate) async fn in_budget<T, F: Future<Output = Result<T, StatusError>>>(
    attempt: impl Fn() -> F,
) -> Result<T, StatusError> {
    Box::pin(within_budget(attempt)).await.map_err(|error| StatusError::resource_exhausted(error.to_string()))?
}

/// A tree, and the charges for drawing it.
pub(crate) struct ChargedTree {
    pub(crate) tree: Tree,
    _charge: Charge,
}

impl ChargedTree {
    /// `copies`: how often the work of drawing holds the tree's nodes. A difference builds the union of its sides.
    pub(crate) async fn new(tree: Tree, max_nodes: Option<usize>, copies: usize) -> Result<Self, StatusError> {
        let charge = Charge::of((tree.memory_bytes() + tree.len() * CUT_NODE_BYTES) * copies).await;
        let (drawn, tree, charge) = match tree.len() {
            nodes @ ..COUNTED_NODES_MIN => (nodes.min(max_nodes.unwrap_or(nodes)), tree, charge),
            _ => off_reactor(move || (tree.count_drawn(max_nodes), tree, charge)).await?,
        };
        hold_until_sent(Charge::of(drawn * DRAWN_NODE_BYTES).await);
        Ok(Self { tree, _charge: charge })
    }
}

/// For reading an encoded profile, cutting it and encoding it again.
pub(crate) async fn charge_profile_cut(encoded: &[u8]) -> Charge {
    Charge::of(encoded.len() * (1 + PROFILE_READ_FACTOR)).await
}

/// For the response that is made of an encoded profile.
pub(crate) async fn charge_profile_response(encoded: &[u8]) {
    hold_until_sent(Charge::of(encoded.len() * PROFILE_SENT_FACTOR).await);
}

/// The response is encoded after the query has ended.
fn hold_until_sent(charge: Charge) {
    RequestMemory::current().hold(charge);
}
