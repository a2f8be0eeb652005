//! A manual implementation of `types.v1.StackTraceSelector` that records unknown fields. Generated code would drop an unknown filter, and
//! the query would silently return unfiltered results.

use std::collections::BTreeMap;

use prost::bytes::{Buf, BufMut};
use prost::encoding::{DecodeContext, WireType, message, skip_field};
use prost::{DecodeError, Message};
use serde::de::IgnoredAny;
use serde::{Deserialize, Deserializer, Serialize};

use crate::types::v1::{GoPgo, Location};

/// A filter in a request of the public API that selects which stack traces the query includes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct StackTraceSelector {
    /// Selects the stacks that start with these frames, root first. An empty list selects all stacks.
    #[serde(alias = "call_site", skip_serializing_if = "Vec::is_empty")]
    pub call_site: Vec<Location>,
    /// How to trim the stacks for Go's profile-guided optimisation (PGO). If it is set, `call_site` is ignored.
    #[serde(alias = "go_pgo", skip_serializing_if = "Option::is_none")]
    pub go_pgo: Option<GoPgo>,
    /// The name or number of an unsupported field in the request, if there was one, so that the request can be refused.
    #[serde(flatten, skip_serializing, deserialize_with = "first_field")]
    pub unknown_field: Option<String>,
}

fn first_field<'de, D: Deserializer<'de>>(fields: D) -> Result<Option<String>, D::Error> {
    let fields = BTreeMap::<String, Option<IgnoredAny>>::deserialize(fields)?;
    Ok(fields.into_iter().find_map(|(name, value)| value.map(|_| name)))
}

impl Message for StackTraceSelector {
    fn encode_raw(&self, buffer: &mut impl BufMut) {
        message::encode_repeated(1, &self.call_site, buffer);
        message::encode_repeated(2, self.go_pgo.as_slice(), buffer);
    }

    fn merge_field(
        &mut self,
        tag: u32,
        wire_type: WireType,
        buffer: &mut impl Buf,
        context: DecodeContext,
    ) -> Result<(), DecodeError> {
        match tag {
            1 => return message::merge_repeated(wire_type, &mut self.call_site, buffer, context),
            2 => return message::merge(wire_type, self.go_pgo.get_or_insert_default(), buffer, context),
            3 => self.unknown_field = Some("frame_filter".to_owned()),
            _ => self.unknown_field = Some(tag.to_string()),
        }
        skip_field(wire_type, tag, buffer, context)
    }

    fn encoded_len(&self) -> usize {
        message::encoded_len_repeated(1, &self.call_site) + message::encoded_len_repeated(2, self.go_pgo.as_slice())
    }

    fn clear(&mut self) {
        *self = Self::default();
    }
}
