//! The message `flamelake.query.v1.TrieValues`, with its two lists of numbers left encoded.
//!
//! On the wire, a list of numbers is a `bytes` field that holds their varints. The generated code would walk through each list three times:
//! to collect the numbers, to measure their size, and to write them. A comparison sends millions of them.

use bytes::Bytes;

/// The self values of some nodes of a call trie. `query.proto` describes the fields.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct TrieValues {
    /// The call trie, or its id.
    #[prost(oneof = "SentTrie", tags = "1, 2")]
    pub trie: Option<SentTrie>,
    /// The varints of the distances between the nodes.
    #[prost(bytes = "bytes", tag = "3")]
    pub node_distances: Bytes,
    /// The zigzag varints of the values.
    #[prost(bytes = "bytes", tag = "4")]
    pub values: Bytes,
    /// The number by which all values were divided.
    #[prost(int64, tag = "5")]
    pub unit: i64,
}

/// How a call trie is sent.
#[derive(Clone, PartialEq, Eq, Hash, prost::Oneof)]
pub enum SentTrie {
    /// The id of a call trie that the querier has.
    #[prost(bytes = "bytes", tag = "1")]
    Known(Bytes),
    /// The whole call trie.
    #[prost(bytes = "bytes", tag = "2")]
    Encoded(Bytes),
}
