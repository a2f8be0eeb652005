//! Conversions between protobuf messages and the types of `model` and `query-model`.

mod answer;
mod flamegraph;
mod heatmap;
mod heatmap_cells;
mod function_series;
mod table;
mod function_index;
mod coverage;
mod copies;
mod partial_top_k;
mod whole_trees;
mod kind;
mod query;

use flamelake_model::{Labels, ProfileType, StatusError};

pub use answer::{QueryAnswerChunkAssembler, encode_answer_as_chunks};
pub use query::parse_tenant_id;

use crate::types::v1;

impl From<&Labels> for v1::Labels {
    fn from(labels: &Labels) -> Self {
        Self { labels: labels_to_protobuf_pairs(labels) }
    }
}

impl From<&v1::Labels> for Labels {
    fn from(labels: &v1::Labels) -> Self {
        labels_from_pairs(&labels.labels)
    }
}

/// Converts a label set to protobuf pairs, sorted by name.
pub fn labels_to_protobuf_pairs(labels: &Labels) -> Vec<v1::LabelPair> {
    labels.iter().map(|label| v1::LabelPair { name: label.name.to_string(), value: label.value.to_string() }).collect()
}

/// Builds a label set from pairs in any order. If a name repeats, the last pair wins. Empty values are dropped.
pub fn labels_from_pairs(pairs: &[v1::LabelPair]) -> Labels {
    Labels::from_pairs(pairs.iter().map(|pair| (pair.name.as_str(), pair.value.as_str())))
}

impl From<&ProfileType> for v1::ProfileType {
    fn from(profile_type: &ProfileType) -> Self {
        Self {
            id: profile_type.to_string(),
            name: profile_type.name.clone(),
            sample_type: profile_type.sample_type.clone(),
            sample_unit: profile_type.sample_unit.clone(),
            period_type: profile_type.period_type.clone(),
            period_unit: profile_type.period_unit.clone(),
        }
    }
}

/// Checks that an id has exactly 16 bytes.
fn bytes16(bytes: &[u8]) -> Result<[u8; 16], StatusError> {
    bytes.try_into().map_err(|_| {
        StatusError::invalid_argument(
            "a message from another process is malformed: an id, such as a profile id or trace id, must have 16 bytes",
        )
    })
}
