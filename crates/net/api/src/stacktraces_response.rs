//! The response of `SelectMergeStacktraces`, which may hold a profile that is already encoded. Decoding a large profile into the generated
//! message would take ten times its size in memory, and as long as the query itself.

use flamelake_wire::response::RpcResponse;
use prost::encoding::{WireType, encode_key, encode_varint, encoded_len_varint};

use crate::flame_graph_responses::FastEncodingStacktracesResponse;
use crate::profile_json::profile_to_json;

/// The numbers of the fields `SelectMergeStacktracesResponse.pprof` and `PprofProfile.profile`.
const PPROF_FIELD: u32 = 5;
const PROFILE_FIELD: u32 = 1;

/// Encodes as a `SelectMergeStacktracesResponse`.
#[derive(Debug)]
pub enum StacktracesResponse {
    /// Any response.
    Message(Box<FastEncodingStacktracesResponse>),
    /// A response that has only the field `pprof`. The profile must come from Flamelake's own encoder.
    EncodedProfile(Vec<u8>),
}

impl RpcResponse for StacktracesResponse {
    fn protobuf_len(&self) -> usize {
        match self {
            Self::Message(message) => message.protobuf_len(),
            Self::EncodedProfile(profile) => field_bytes(field_bytes(profile.len())),
        }
    }

    fn encode_as_protobuf(&self) -> Vec<u8> {
        let profile = match self {
            Self::Message(message) => return message.encode_as_protobuf(),
            Self::EncodedProfile(profile) => profile,
        };
        let mut out = Vec::with_capacity(self.protobuf_len());
        for (field, length) in [(PPROF_FIELD, field_bytes(profile.len())), (PROFILE_FIELD, profile.len())] {
            encode_key(field, WireType::LengthDelimited, &mut out);
            encode_varint(length as u64, &mut out);
        }
        out.extend_from_slice(profile);
        out
    }

    fn encode_as_json(&self) -> serde_json::Result<Vec<u8>> {
        let profile = match self {
            Self::Message(message) => return message.encode_as_json(),
            Self::EncodedProfile(profile) => profile,
        };
        let mut json = profile_to_json(profile).map_err(<serde_json::Error as serde::ser::Error>::custom)?;
        json.splice(0..0, *br#"{"pprof":{"profile":"#);
        json.extend_from_slice(b"}}");
        Ok(json)
    }
}

/// The size of a length-delimited field whose tag has one byte.
fn field_bytes(content_bytes: usize) -> usize {
    1 + encoded_len_varint(content_bytes as u64) + content_bytes
}

#[cfg(test)]
mod tests {
    use prost::Message as _;

    use super::*;
    use crate::google::v1::{Profile, Sample};
    use crate::querier::v1::{PprofProfile, SelectMergeStacktracesResponse};

    #[test]
    fn an_encoded_profile_is_sent_like_its_message() {
        let sample = Sample { location_id: (1..200).collect(), value: vec![-3], label: Vec::new() };
        for profile in [Profile::default(), Profile { sample: vec![sample], period: 7, ..Profile::default() }] {
            let encoded = StacktracesResponse::EncodedProfile(profile.encode_to_vec());
            let pprof = Some(PprofProfile { profile: Some(profile) });
            let message = SelectMergeStacktracesResponse { pprof, ..SelectMergeStacktracesResponse::default() };
            assert_eq!(encoded.encode_as_protobuf(), message.encode_to_vec());
            assert_eq!(encoded.protobuf_len(), message.encoded_len());
            let json: serde_json::Value = serde_json::from_slice(&encoded.encode_as_json().unwrap()).unwrap();
            assert_eq!(json, serde_json::to_value(&message).unwrap());
        }
    }
}
