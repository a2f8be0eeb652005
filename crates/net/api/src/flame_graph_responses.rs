//! Fast encoders for the responses that contain a flame graph.
//!
//! The generated protobuf encoder computes the length of each number once per enclosing message, and then writes it byte by byte. That
//! would take about a tenth of the time of a query. Ours makes a single pass over the graph's numbers.
//!
//! The generated encoders are also generic, so they would be compiled in the crate that calls them. The local build does not optimise that
//! crate, but it does optimise this one.

use flamelake_model::varint::VarintWriter;
use flamelake_wire::response::RpcResponse;
use prost::Message as _;
use prost::encoding::{WireType, encode_key, encode_varint, int64, string};

use crate::querier::v1::{DiffResponse, FlameGraph, Level, SelectMergeStacktracesResponse};

/// The size of the protobuf tag and length prefix of a flame graph between 16 KiB and 2 MiB, which covers most flame graphs.
const HEADER_BYTES_USUAL: usize = 4;

/// A wrapper that encodes a `SelectMergeStacktracesResponse` faster. Its protobuf and JSON output equal those of the wrapped message.
#[derive(Clone, Debug, Default)]
pub struct FastEncodingStacktracesResponse(pub SelectMergeStacktracesResponse);

/// Like [`FastEncodingStacktracesResponse`], for a `DiffResponse`.
#[derive(Clone, Debug, Default)]
pub struct FastEncodingDiffResponse(pub DiffResponse);

impl RpcResponse for FastEncodingDiffResponse {
    fn protobuf_len(&self) -> usize {
        self.0.protobuf_len()
    }

    fn encode_as_protobuf(&self) -> Vec<u8> {
        self.0.encode_as_protobuf()
    }

    fn encode_as_json(&self) -> serde_json::Result<Vec<u8>> {
        self.0.encode_as_json()
    }
}

impl RpcResponse for FastEncodingStacktracesResponse {
    fn protobuf_len(&self) -> usize {
        self.0.protobuf_len()
    }

    fn encode_as_json(&self) -> serde_json::Result<Vec<u8>> {
        self.0.encode_as_json()
    }

    fn encode_as_protobuf(&self) -> Vec<u8> {
        let SelectMergeStacktracesResponse { flamegraph: Some(graph), tree, dot, r#async, pprof } = &self.0 else {
            return self.0.encode_to_vec();
        };
        let tree = tree.clone();
        let dot = dot.clone();
        let r#async = r#async.clone();
        let pprof = pprof.clone();
        let rest = SelectMergeStacktracesResponse { flamegraph: None, tree, dot, r#async, pprof };
        let mut bytes = vec![0; HEADER_BYTES_USUAL];
        let mut header = Vec::new();
        put_graph(graph, &mut bytes);
        put_header(1, bytes.len() - HEADER_BYTES_USUAL, &mut header);
        bytes.splice(..HEADER_BYTES_USUAL, header);
        rest.encode_raw(&mut bytes);
        bytes
    }
}

fn put_graph(FlameGraph { names, levels, total, max_self }: &FlameGraph, bytes: &mut Vec<u8>) {
    let numbers: usize = levels.iter().map(|level| level.values.len()).sum();
    // Reserve four bytes per number, which is enough for most varints in a flame graph.
    bytes.reserve(string::encoded_len_repeated(1, names) + 4 * numbers);
    string::encode_repeated(1, names, bytes);
    let mut packed = Vec::new();
    for Level { values } in levels {
        packed.clear();
        VarintWriter::append(&mut packed, |out| {
            for value in values {
                out.put_branchless(*value as u64);
            }
        });
        if packed.is_empty() {
            put_header(2, 0, bytes);
            continue;
        }
        put_header(2, 1 + prost::length_delimiter_len(packed.len()) + packed.len(), bytes);
        put_header(1, packed.len(), bytes);
        bytes.extend_from_slice(&packed);
    }
    for (tag, number) in [(3, total), (4, max_self)].into_iter().filter(|(_, number)| **number != 0) {
        int64::encode(tag, number, bytes);
    }
}

fn put_header(tag: u32, length: usize, bytes: &mut Vec<u8>) {
    encode_key(tag, WireType::LengthDelimited, bytes);
    encode_varint(length as u64, bytes);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::querier::v1::{AsyncQueryResponse, FlameGraphDiff};

    #[test]
    fn the_bytes_are_those_of_the_generated_code() {
        let around = |bit: u32| [-1, 0, 1].map(|step| (1_i64 << bit).wrapping_add(step));
        let mixed = (0..64).map(|bit| 0x5a3c_96e1_7bd2_48f7_i64 >> bit);
        let numbers: Vec<i64> = (0..64).flat_map(around).chain(mixed).chain([-1, i64::MAX]).collect();
        let levels = [&numbers[..], &[], &[0], &numbers[..50]].map(|values| Level { values: values.to_vec() }).into();
        let full =
            FlameGraph { names: vec!["total".into(), String::new(), "größe".into()], levels, total: -7, max_self: 9 };
        // The length prefixes of these two graphs take three and four bytes.
        let [usual, huge] =
            [20_000, 3 << 20].map(|bytes| FlameGraph { names: vec!["a".repeat(bytes)], ..full.clone() });
        for flamegraph in [None, Some(FlameGraph::default()), Some(full), Some(usual), Some(huge)] {
            for r#async in [None, Some(AsyncQueryResponse::default())] {
                let message =
                    SelectMergeStacktracesResponse { flamegraph: flamegraph.clone(), r#async, ..Default::default() };
                let answer = FastEncodingStacktracesResponse(message.clone());
                assert_eq!(answer.encode_as_protobuf(), message.encode_to_vec());
                assert_eq!(answer.encode_as_json().unwrap(), serde_json::to_vec(&message).unwrap());
            }
        }
    }

    #[test]
    fn a_diff_has_the_bytes_of_the_generated_code() {
        let levels = vec![Level { values: vec![0, 7, 0, 0, -1, i64::MAX, 1] }];
        let graph = FlameGraphDiff { names: vec!["größe \"a\"".into()], levels, total: 7, ..Default::default() };
        for flamegraph in [None, Some(graph)] {
            let message = DiffResponse { flamegraph };
            let answer = FastEncodingDiffResponse(message.clone());
            assert_eq!(answer.encode_as_protobuf(), message.encode_to_vec());
            assert_eq!(answer.encode_as_json().unwrap(), serde_json::to_vec(&message).unwrap());
        }
    }
}
