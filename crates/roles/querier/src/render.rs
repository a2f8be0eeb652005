//! Exact answers to what clients draw: cut once, laid out, encoded. All of it takes CPU: call it off the async threads.

use flamelake_api::google::v1 as pprof;
use flamelake_api::querier::v1;
use flamelake_model::flamegraph::FlameGraph;
use flamelake_model::flamegraph_diff::FlameGraphDiff;
use flamelake_model::tree::Tree;
use flamelake_model::{ProfileType, StatusError, TimestampMs};
use flamelake_pprof::{DOT_NODES_DEFAULT, DOT_SOURCE_NODES, PprofBuilder, PprofMeta};
use prost::Message as _;

use crate::error::QuerierError;

/// A flame graph of at most `max_nodes` nodes (ties stay).
pub(crate) fn flamegraph(tree: &Tree, max_nodes: Option<usize>) -> v1::FlameGraph {
    FlameGraph::new(&tree.view(max_nodes)).into()
}

/// Tree bytes of at most `max_nodes` nodes (ties stay).
pub(crate) fn tree_bytes(tree: &Tree, max_nodes: Option<usize>) -> Vec<u8> {
    tree.view(max_nodes).to_bytes()
}

/// Two exact trees, cut as one.
pub(crate) fn diff(left: &Tree, right: &Tree, max_nodes: Option<usize>) -> Result<v1::FlameGraphDiff, StatusError> {
    Ok(FlameGraphDiff::new(left, right, max_nodes)?.into())
}

/// Who reads a merged profile.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reader {
    /// Clients of `SelectMergeProfile`: time and period are what the API has always said, and locations without functions have no line.
    Program,
    /// `go tool pprof` and others that open files.
    File,
}

/// A merged profile of the answered type, encoded; no bytes when there are no samples.
pub(crate) fn profile(
    bytes: Vec<u8>,
    profile_type: &ProfileType,
    end: TimestampMs,
    max_nodes: Option<usize>,
    reader: Reader,
) -> Result<Vec<u8>, StatusError> {
    let mut builder = read(bytes)?;
    if builder.is_empty() {
        return Ok(Vec::new());
    }
    let meta = match reader {
        Reader::Program => PprofMeta::of(profile_type, end),
        Reader::File => {
            builder.name_addresses();
            PprofMeta::of_file(profile_type, end, builder.coverage())
        }
    };
    if let Some(max_nodes) = max_nodes {
        builder.truncate(max_nodes);
    }
    Ok(builder.encode(Some(&meta)))
}

/// The message of what [`profile`] has encoded.
pub(crate) fn message(encoded: &[u8]) -> Result<pprof::Profile, StatusError> {
    pprof::Profile::decode(encoded).map_err(|_| StatusError::from_coded(&QuerierError::Mismatch))
}

/// Graphviz text; empty when there are no samples.
pub(crate) fn dot(bytes: Vec<u8>, profile_type: &ProfileType, max_nodes: Option<usize>) -> Result<String, StatusError> {
    let mut builder = read(bytes)?;
    builder.name_addresses();
    let max_nodes = max_nodes.unwrap_or(DOT_NODES_DEFAULT);
    builder.truncate(max_nodes.max(DOT_SOURCE_NODES));
    Ok(flamelake_pprof::dot(&builder, &profile_type.to_string(), &profile_type.sample_unit, max_nodes))
}

/// Takes the bytes, so that they are freed before the profile is cut.
fn read(bytes: Vec<u8>) -> Result<PprofBuilder, StatusError> {
    let mut builder = PprofBuilder::new();
    builder.merge_encoded(&bytes).map_err(|_| StatusError::from_coded(&QuerierError::Mismatch))?;
    Ok(builder)
}
