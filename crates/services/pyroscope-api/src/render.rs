//! Truncates exact answers and converts them to the formats that clients draw. The work is CPU-bound, so do not run it on the async
//! threads.

use flamelake_api::google::v1 as pprof;
use flamelake_api::querier::v1;
use flamelake_call_tree::flamegraph_diff::FlameGraphDiff;
use flamelake_call_tree::tree::Tree;
use flamelake_model::{ProfileType, StatusError, TimestampMs};
use flamelake_pprof::{
    PartialProfile, PprofBuilder, PprofMetadata, ProfileTimeMetadata, UnsymbolisedLocationPolicy,
    try_append_pprof_metadata,
};
use flamelake_query_frontend::error::QueryApiError;
use prost::Message as _;

/// Builds a diff flame graph from two complete call trees. `max_nodes` limits the combined graph, not each tree separately.
pub(crate) fn diff(left: &Tree, right: &Tree, max_nodes: Option<usize>) -> Result<v1::FlameGraphDiff, StatusError> {
    Ok(FlameGraphDiff::new(left, right, max_nodes)?.into())
}

/// The consumer of a merged profile, which determines its metadata and how unnamed locations are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ProfileConsumer {
    /// Clients of the API method `SelectMergeProfile`. They expect the profile's timestamp to be the end of the range, and its sampling
    /// period to depend only on the name of the profile type. Locations without a function get no line entry.
    Program,
    /// Tools that open pprof files, such as `go tool pprof`.
    File,
}

impl ProfileConsumer {
    fn meta(self, profile_type: &ProfileType, end: TimestampMs, coverage: ProfileTimeMetadata) -> PprofMetadata {
        match self {
            Self::Program => PprofMetadata::with_default_period(profile_type, end),
            Self::File => PprofMetadata::for_pprof_file(profile_type, end, coverage),
        }
    }
}

/// Keeps the `max_nodes` heaviest call paths; 0 keeps all. For pprof files, it first gives each location without a function its address as
/// a name.
pub(crate) fn truncate(mut builder: PprofBuilder, max_nodes: usize, reader: ProfileConsumer) -> PprofBuilder {
    if reader == ProfileConsumer::File {
        builder.name_unsymbolised_locations();
    }
    builder.truncate(max_nodes);
    builder
}

/// Encodes a profile with its metadata. The result is empty if there are no samples.
fn encode_profile(builder: &PprofBuilder, kind: &ProfileType, end: TimestampMs, reader: ProfileConsumer) -> Vec<u8> {
    builder.encode(Some(&reader.meta(kind, end, builder.merged_timing())))
}

/// Like [`encode_profile`], but for a merged profile that needs no truncation. It is neither decoded nor copied if that can be avoided.
pub(crate) fn encode_whole_profile(
    mut profile: PartialProfile,
    kind: &ProfileType,
    end: TimestampMs,
    reader: ProfileConsumer,
) -> Result<Vec<u8>, StatusError> {
    let needs_names = reader == ProfileConsumer::File;
    match &mut profile {
        PartialProfile::Encoded(bytes) => {
            let unsymbolised = if needs_names {
                UnsymbolisedLocationPolicy::RequireReencoding
            } else {
                UnsymbolisedLocationPolicy::Keep
            };
            if try_append_pprof_metadata(bytes, unsymbolised, |coverage| reader.meta(kind, end, coverage)).is_ok() {
                return Ok(std::mem::take(bytes));
            }
        }
        PartialProfile::Built(builder) => {
            if !(needs_names && builder.has_unsymbolised_locations()) {
                return Ok(encode_profile(builder, kind, end, reader));
            }
        }
    }
    Ok(encode_profile(&truncate(into_builder(profile)?, 0, reader), kind, end, reader))
}

/// Decodes the output of [`encode_profile`] into its protobuf message.
pub(crate) fn decode_message(encoded: &[u8]) -> Result<pprof::Profile, StatusError> {
    pprof::Profile::decode(encoded).map_err(|_| StatusError::from_error_with_code(&QueryApiError::Mismatch))
}

/// Returns a merged profile in the form that can be truncated.
pub(crate) fn into_builder(profile: PartialProfile) -> Result<PprofBuilder, StatusError> {
    profile.into_builder().map_err(|_| StatusError::from_error_with_code(&QueryApiError::Mismatch))
}
