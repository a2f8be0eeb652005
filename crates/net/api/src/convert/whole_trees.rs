//! Converts complete call trees to and from the protobuf messages of `flamelake.query.v1`. It also converts the part of a query that says
//! when the querier accepts a complete tree instead of only its costliest nodes.
//!
//! Each tree is sent in two parts: its structure without any costs (a "call trie"), and a list of the costs.

use std::sync::Arc;

use flamelake_model::top_k::{
    CallTreeSet, CallTrie, CallTrieHash, CallTriesKnownToQuerier, DataSourceCallTree, HeaviestNodesRequest,
    UnprunedResponseOptions,
};
use flamelake_model::{FastDivisorForMultiples, StatusError, greatest_common_divisor};

use super::bytes16;
use crate::flamelake::query::v1;
use crate::flamelake::query::v1::trie_values::Trie;
use crate::flamelake::query::v1::{partial_query, partial_result};

impl From<&UnprunedResponseOptions> for partial_query::WholeTrees {
    fn from(whole: &UnprunedResponseOptions) -> Self {
        Self { bytes_max: whole.bytes_max as u64, known_tries: whole.known.hashes().flat_map(|id| id.0).collect() }
    }
}

impl From<partial_query::WholeTrees> for UnprunedResponseOptions {
    fn from(whole: partial_query::WholeTrees) -> Self {
        let known =
            CallTriesKnownToQuerier::from_hashes(whole.known_tries.as_chunks().0.iter().copied().map(CallTrieHash));
        Self { bytes_max: usize::try_from(whole.bytes_max).unwrap_or(usize::MAX), known: Arc::new(known) }
    }
}

/// Encodes call trees for a querier. Each tree is sent as its call paths, called a call trie, and a list of costs. If the querier has
/// cached a trie, only the trie's ID is sent.
pub(super) fn encode_trees(trees: &[DataSourceCallTree], known: &CallTriesKnownToQuerier) -> partial_result::Trees {
    partial_result::Trees { trees: trees.iter().map(|tree| encode_tree(tree, known)).collect() }
}

fn encode_tree(tree: &DataSourceCallTree, known: &CallTriesKnownToQuerier) -> v1::TrieValues {
    let trie = match known.contains(tree.trie()) {
        true => Trie::Known(tree.trie().id().0.to_vec().into()),
        false => Trie::Encoded(tree.trie().encode().into()),
    };
    // Make the numbers small, because small varints are shorter. Values are divided by their common divisor, and each node ID is sent as
    // the difference from the previous ID.
    let unit = FastDivisorForMultiples::new(greatest_common_divisor(tree.self_values()));
    let values = Vec::from_iter(tree.self_values().map(|value| unit.divide_exact(value)));
    let mut node_distances = Vec::with_capacity(values.len());
    let mut previous = 0;
    tree.ids_of_nodes_with_values().for_each(|node| {
        node_distances.push(node - previous);
        previous = node;
    });
    v1::TrieValues { trie: Some(trie), node_distances, values, unit: unit.value() }
}

/// Decodes the call trees that another server process has sent. `demand` says which tree nodes were requested from that process.
pub(super) fn decode_trees(
    sent: partial_result::Trees,
    demand: HeaviestNodesRequest,
) -> Result<CallTreeSet, StatusError> {
    let known = demand.whole.as_ref().map(|whole| Arc::clone(&whole.known)).unwrap_or_default();
    let mut trees = CallTreeSet::new(demand);
    for tree in sent.trees {
        trees.add(decode_tree(tree, &known)?);
    }
    Ok(trees)
}

fn decode_tree(sent: v1::TrieValues, known: &Arc<CallTriesKnownToQuerier>) -> Result<DataSourceCallTree, StatusError> {
    let malformed =
        || StatusError::internal("the query result from another process is malformed: a call tree cannot be decoded");
    let is_known = matches!(sent.trie, Some(Trie::Known(_)));
    let trie = match sent.trie.ok_or_else(malformed)? {
        Trie::Known(id) => Arc::clone(known.get(CallTrieHash(bytes16(&id)?)).ok_or_else(malformed)?),
        Trie::Encoded(bytes) => {
            Arc::new(CallTrie::decode(&bytes).map_err(|error| StatusError::internal(error.to_string()))?)
        }
    };
    let nodes = distances_to_nodes(sent.node_distances, trie.node_count()).ok_or_else(malformed)?;
    let mut values = sent.values;
    if nodes.len() != values.len() {
        return Err(malformed());
    }
    for value in &mut values {
        *value = value.checked_mul(sent.unit).ok_or_else(malformed)?;
    }
    let tree = DataSourceCallTree::from_sorted_nodes(trie, &nodes, &values);
    Ok(if is_known { tree.with_trie_owned_by_cache(Arc::<CallTriesKnownToQuerier>::clone(known)) } else { tree })
}

/// Decodes delta-encoded node IDs: `[2, 3]` becomes `[2, 5]`. Returns `None` if an ID is 0 (the root), occurs twice, or is not below
/// `node_count`.
fn distances_to_nodes(mut distances: Vec<u32>, node_count: usize) -> Option<Vec<u32>> {
    let mut node = 0_u32;
    for distance in &mut distances {
        if *distance == 0 {
            return None;
        }
        node = node.checked_add(*distance)?;
        *distance = node;
    }
    ((node as usize) < node_count).then_some(distances)
}
