//! Converts whole trees on call tries, and the offer to accept them, to and from `flamelake.query.v1`.

use std::sync::Arc;

use flamelake_model::top_k::{CallTrie, Demand, KnownTries, SourceTree, TreeSet, TrieId, WholeTrees};
use flamelake_model::{StatusError, common_divisor};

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
        let known = KnownTries::of_ids(whole.known_tries.as_chunks().0.iter().copied().map(TrieId));
        Self { bytes_max: usize::try_from(whole.bytes_max).unwrap_or(usize::MAX), known: Arc::new(known) }
    }
}

pub(super) fn encode_trees(trees: &[SourceTree], known: &KnownTries) -> partial_result::Trees {
    let encode = |tree: &SourceTree| {
        let trie = match known.contains(tree.trie()) {
            true => Trie::Known(tree.trie().id().0.to_vec().into()),
            false => Trie::Encoded(tree.trie().encode().into()),
        };
        let unit = common_divisor(tree.values().map(|(_, value)| value));
        let mut before = 0;
        let columns = tree.values().map(|(node, value)| (node - std::mem::replace(&mut before, node), value / unit));
        let (node_distances, values) = columns.unzip();
        v1::TrieValues { trie: Some(trie), node_distances, values, unit }
    };
    partial_result::Trees { trees: trees.iter().map(encode).collect() }
}

pub(super) fn decode_trees(sent: partial_result::Trees, demand: Demand) -> Result<TreeSet, StatusError> {
    let malformed = || StatusError::internal("a partial tree is malformed");
    let known = demand.whole.as_ref().map(|whole| Arc::clone(&whole.known)).unwrap_or_default();
    let mut trees = TreeSet::new(demand);
    for v1::TrieValues { trie, node_distances, values, unit } in sent.trees {
        let is_known = matches!(trie, Some(Trie::Known(_)));
        let trie = match trie.ok_or_else(malformed)? {
            Trie::Known(id) => Arc::clone(known.get(TrieId(bytes16(&id)?)).ok_or_else(malformed)?),
            Trie::Encoded(bytes) => {
                Arc::new(CallTrie::decode(&bytes).map_err(|error| StatusError::internal(error.to_string()))?)
            }
        };
        let mut node = 0_u32;
        let place = |(distance, value): (&u32, &i64)| {
            node = node.checked_add(*distance).filter(|node| (1..trie.node_count()).contains(&(*node as usize)))?;
            Some((node, value.checked_mul(unit)?))
        };
        let placed = node_distances.iter().zip(&values).map(place).collect::<Option<Vec<_>>>();
        let placed = placed.filter(|_| node_distances.len() == values.len()).ok_or_else(malformed)?;
        let tree = SourceTree::on(trie, placed);
        trees.add(if is_known { tree.kept_by(Arc::<KnownTries>::clone(&known)) } else { tree });
    }
    Ok(trees)
}
