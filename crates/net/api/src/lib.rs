//! The wire formats, and the interfaces between roles:
//!
//! - the code generated from `proto/`, and its conversions to and from `model` and `query-model`
//! - the JSON document of flame graphs
//! - the check whether the Go compiler accepts a profile
//! - the traits through which roles call each other
//!
//! The crate contains no networking and no server logic. Modules are named after protobuf packages: `push.v1` is [`push::v1`].

mod decimals;
mod generated;
mod method;
mod convert;
pub mod flamebearer;
mod go_pgo;
pub mod roles;
mod flame_graph_responses;
mod profile_json;
mod stacktraces_response;

pub use convert::{
    QueryAnswerChunkAssembler, encode_answer_as_chunks, labels_from_pairs, labels_to_protobuf_pairs, parse_tenant_id,
};
pub use flame_graph_responses::{FastEncodingDiffResponse, FastEncodingStacktracesResponse};
pub use generated::{
    adhocprofiles, capabilities, debuginfo, flamelake, google, push, querier, settings, status, types, vcs, version,
};
pub use go_pgo::go_pgo_rejection_reason;
pub use method::{METHODS, RpcMethod};
pub use profile_json::profile_to_json;
pub use stacktraces_response::StacktracesResponse;

/// The public part of `proto/` as an encoded `google.protobuf.FileDescriptorSet`, for gRPC reflection.
pub const FILE_DESCRIPTOR_SET: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));
