//! Converts whole trees on call tries, and the offer to accept them, to and from `flamelake.query.v1`.

use std::sync::Arc;

use flamelake_model::top_k::{CallTrie, Demand, KnownTries, SourceTree, TreeSet, TrieId, WholeTrees};
use flamelake_model::{ExactDivisor, StatusError, common_divisor};

use super::bytes16;
use crate::flamelake::query::v1;
use crate::flamelake::query::v1::trie_values::Trie;
use crate::flamelake::query::v1::{partial_query, partial_result};

impl From<&WholeTrees> for partial_query::WholeTrees {
    fn from(whole: &WholeTrees) -> Self {
        Self { bytes_max: whole.bytes_max as u64, known_tries: whole.known.ids().flat_map(|id| id.0).collect() }
    }
}

impl From<partial_query::WholeTrees> for WholeTrees {
    fn from(whole: partial_query::WholeTrees) -> Self {
        let known = KnownTries::from_ids(whole.known_tries.as_chunks().0.iter().copied().map(TrieId));
        Self { bytes_max: usize::try_from(whole.bytes_max).unwrap_or(usize::MAX), known: Arc::new(known) }
    }
}

/// Encodes trees for a querier. A call trie that the querier has already is replaced by its id.
pub(super) fn encode_trees(trees: &[SourceTree], known: &KnownTries) -> partial_result::Trees {
    partial_result::Trees { trees: trees.iter().map(|tree| encode_tree(tree, known)).collect() }
}

fn encode_tree(tree: &SourceTree, known: &KnownTries) -> v1::TrieValues {
    let trie = match known.contains(tree.trie()) {
        true => Trie::Known(tree.trie().id().0.to_vec().into()),
        false => Trie::Encoded(tree.trie().encode().into()),
    };
    // Small numbers have short varints. So values are divided by their common divisor, and each node is sent as its distance from the last.
    let unit = ExactDivisor::new(common_divisor(tree.self_values()));
    let values = Vec::from_iter(tree.self_values().map(|value| unit.divide(value)));
    let mut node_distances = Vec::with_capacity(values.len());
    let mut previous = 0;
    tree.nodes_with_values().for_each(|node| {
        node_distances.push(node - previous);
        previous = node;
    });
    v1::TrieValues { trie: Some(trie), node_distances, values, unit: unit.get() }
}

/// Decodes the trees that a member has sent in answer to `demand`.
pub(super) fn decode_trees(sent: partial_result::Trees, demand: Demand) -> Result<TreeSet, StatusError> {
    let known = demand.whole.as_ref().map(|whole| Arc::clone(&whole.known)).unwrap_or_default();
    let mut trees = TreeSet::new(demand);
    for tree in sent.trees {
        trees.add(decode_tree(tree, &known)?);
    }
    Ok(trees)
}

fn decode_tree(sent: v1::TrieValues, known: &Arc<KnownTries>) -> Result<SourceTree, StatusError> {
    let malformed = || StatusError::internal("a partial tree is malformed");
    let is_known = matches!(sent.trie, Some(Trie::Known(_)));
    let trie = match sent.trie.ok_or_else(malformed)? {
        Trie::Known(id) => Arc::clone(known.get(TrieId(bytes16(&id)?)).ok_or_else(malformed)?),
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
    let tree = SourceTree::from_sorted_values(trie, &nodes, &values);
    Ok(if is_known { tree.with_cache_entry(Arc::<KnownTries>::clone(known)) } else { tree })
}

/// Adds up the distances to node ids. Returns `None` if a node is the root, is listed twice, or is not in the call trie.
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
