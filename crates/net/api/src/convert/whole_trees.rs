//! Converts complete call trees to and from the protobuf messages of `flamelake.query.v1`. It also converts the part of a query that says
//! when the querier accepts a complete tree instead of only its costliest nodes.
//!
//! Each tree is sent in two parts: its structure without any costs (a "call trie"), and a list of the costs.

use std::sync::Arc;

use flamelake_call_tree::top_k::{CallTrie, CallTrieHash, KnownTries, SumSet, TopKDemand, TrieSum, WholeSums};
use flamelake_model::varint::{VarintWriter, read_varint, unzigzag};
use flamelake_model::{FastDivisorForMultiples, StatusError, greatest_common_divisor};

use super::bytes16;
use crate::flamelake::query::v1;
use crate::flamelake::query::v1::{SentTrie, partial_query, partial_result};

impl From<&WholeSums> for partial_query::WholeTrees {
    fn from(whole: &WholeSums) -> Self {
        Self { bytes_max: whole.bytes_max as u64, known_tries: whole.known.hashes().flat_map(|id| id.0).collect() }
    }
}

impl From<partial_query::WholeTrees> for WholeSums {
    fn from(whole: partial_query::WholeTrees) -> Self {
        let known = KnownTries::from_hashes(whole.known_tries.as_chunks().0.iter().copied().map(CallTrieHash));
        Self { bytes_max: usize::try_from(whole.bytes_max).unwrap_or(usize::MAX), known: Arc::new(known) }
    }
}

/// Encodes call trees for a querier. Each tree is sent as its call paths, called a call trie, and a list of costs. If the querier has
/// cached a trie, only the trie's ID is sent.
pub(super) fn encode_trees(trees: &[TrieSum], known: &KnownTries) -> partial_result::Trees {
    partial_result::Trees { trees: trees.iter().map(|tree| encode_tree(tree, known)).collect() }
}

fn encode_tree(tree: &TrieSum, known: &KnownTries) -> v1::TrieValues {
    let trie = match known.contains(tree.trie()) {
        true => SentTrie::Known(tree.trie().id().0.to_vec().into()),
        false => SentTrie::Encoded(tree.trie().encode().into()),
    };
    // Make the numbers small, because small varints are shorter. Values are divided by their common divisor, and each node ID is sent as
    // the difference from the previous ID.
    let unit = FastDivisorForMultiples::new(greatest_common_divisor(tree.self_values()));
    let mut values = Vec::with_capacity(tree.self_values().size_hint().0);
    VarintWriter::append(&mut values, |writer| {
        for value in tree.self_values() {
            writer.put_signed(unit.divide_exact(value));
        }
    });
    let mut distances = Vec::with_capacity(values.len());
    VarintWriter::append(&mut distances, |writer| {
        let mut previous = 0;
        for node in tree.ids_of_nodes_with_values() {
            writer.put(u64::from(node - previous));
            previous = node;
        }
    });
    v1::TrieValues { trie: Some(trie), node_distances: distances.into(), values: values.into(), unit: unit.value() }
}

/// Decodes the call trees that another server process has sent. `demand` says which tree nodes were requested from that process.
pub(super) fn decode_trees(sent: partial_result::Trees, demand: TopKDemand) -> Result<SumSet, StatusError> {
    let known = demand.whole.as_ref().map(|whole| Arc::clone(&whole.known)).unwrap_or_default();
    let mut trees = SumSet::new(demand);
    for tree in sent.trees {
        trees.add(decode_tree(tree, &known)?);
    }
    Ok(trees)
}

fn decode_tree(sent: v1::TrieValues, known: &Arc<KnownTries>) -> Result<TrieSum, StatusError> {
    let malformed =
        || StatusError::internal("the query result from another process is malformed: a call tree cannot be decoded");
    let is_known = matches!(sent.trie, Some(SentTrie::Known(_)));
    let trie = match sent.trie.ok_or_else(malformed)? {
        SentTrie::Known(id) => Arc::clone(known.get(CallTrieHash(bytes16(&id)?)).ok_or_else(malformed)?),
        SentTrie::Encoded(bytes) => {
            Arc::new(CallTrie::decode(&bytes).map_err(|error| StatusError::internal(error.to_string()))?)
        }
    };
    let nodes = distances_to_nodes(&sent.node_distances, trie.node_count()).ok_or_else(malformed)?;
    let values = read_list(&sent.values, |value| unzigzag(value).checked_mul(sent.unit)).ok_or_else(malformed)?;
    if nodes.len() != values.len() {
        return Err(malformed());
    }
    let tree = TrieSum::from_sorted_nodes(trie, &nodes, &values);
    Ok(if is_known { tree.with_trie_owned_by_cache(Arc::<KnownTries>::clone(known)) } else { tree })
}

/// Decodes delta-encoded node IDs: `[2, 3]` becomes `[2, 5]`. Returns `None` if an ID is 0 (the root), occurs twice, or is not below
/// `node_count`.
fn distances_to_nodes(distances: &[u8], node_count: usize) -> Option<Vec<u32>> {
    let mut node = 0_u32;
    let nodes = read_list(distances, |distance| {
        node = node.checked_add(u32::try_from(distance).ok().filter(|distance| *distance > 0)?)?;
        Some(node)
    })?;
    ((node as usize) < node_count).then_some(nodes)
}

/// Converts each varint of `bytes`. Returns `None` if one is malformed, or if `convert` refuses it.
fn read_list<T>(mut bytes: &[u8], mut convert: impl FnMut(u64) -> Option<T>) -> Option<Vec<T>> {
    let mut list = Vec::with_capacity(bytes.len());
    while let [first, later @ ..] = bytes {
        let number;
        (number, bytes) = if *first < 0x80 { (u64::from(*first), later) } else { read_varint(bytes).ok()? };
        list.push(convert(number)?);
    }
    Some(list)
}

#[cfg(test)]
mod tests {
    use flamelake_call_tree::tree::Tree;
    use prost::Message as _;

    use super::*;

    /// The lists of the message as `query.proto` declares them.
    #[derive(Clone, PartialEq, prost::Message)]
    struct Declared {
        #[prost(bytes = "vec", tag = "2")]
        encoded: Vec<u8>,
        #[prost(uint32, repeated, tag = "3")]
        node_distances: Vec<u32>,
        #[prost(sint64, repeated, tag = "4")]
        values: Vec<i64>,
        #[prost(int64, tag = "5")]
        unit: i64,
    }

    #[test]
    fn the_lists_have_their_declared_encoding_and_must_fit_the_trie() {
        let mut tree = Tree::new();
        tree.add(["main"], -3);
        tree.add(std::iter::repeat_n("main", 201), 3000);
        let tree = TrieSum::from(&tree);
        let declared =
            Declared { encoded: tree.trie().encode(), node_distances: vec![1, 200], values: vec![-1, 1000], unit: 3 };
        let known = Arc::<KnownTries>::default();
        assert_eq!(encode_tree(&tree, &known).encode_to_vec(), declared.encode_to_vec());
        let read = |sent: &Declared| decode_tree(v1::TrieValues::decode(&sent.encode_to_vec()[..]).unwrap(), &known);
        assert!(read(&declared).unwrap().node_values().eq(tree.node_values()));
        let changes: [fn(&mut Declared); 4] = [
            |sent| sent.node_distances[1] = 0,
            |sent| sent.node_distances[1] = 201,
            |sent| sent.values.truncate(1),
            |sent| sent.unit = i64::MAX,
        ];
        for change in changes {
            let mut sent = declared.clone();
            change(&mut sent);
            assert!(read(&sent).is_err(), "{sent:?}");
        }
    }
}
