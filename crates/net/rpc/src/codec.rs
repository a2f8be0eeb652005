//! Encodes and decodes messages as protobuf or as proto3 JSON (docs/compatibility/wire.md#json).

use bytes::Bytes;
use flamelake_model::json_repair::repair_json;
use flamelake_model::{ErrorCode, StatusError};
use flamelake_wire::response::RpcResponse;
use serde::de::DeserializeOwned;
use serde_json::{Map, Number, Value};

use crate::{RequestMemoryAccount, metered};

/// The encoding of a call's messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Codec {
    Proto,
    Json,
}

impl Codec {
    /// Decodes a message. The `bytes` fields of a protobuf message are slices of `body`. Fails with `invalid_argument` for a malformed
    /// message, and with other codes if the request would use too much memory.
    pub(crate) fn decode<M: prost::Message + Default + DeserializeOwned>(self, body: Bytes) -> Result<M, StatusError> {
        let memory = RequestMemoryAccount::current();
        match self {
            Self::Proto => metered::decode_within_memory_limit(body, &memory).map_err(|error| match error.code {
                ErrorCode::InvalidArgument => StatusError::invalid_argument(format!(
                    "cannot unmarshal message: the request body is not the protobuf message that this API method expects ({}). Check the message type and the Content-Type header",
                    error.message
                )),
                _ => error,
            }),
            Self::Json => decode_json(&body, &memory),
        }
    }

    /// Encodes a message.
    pub(crate) fn encode(self, message: &dyn RpcResponse) -> Result<Bytes, StatusError> {
        match self {
            Self::Proto => Ok(message.encode_as_protobuf().into()),
            Self::Json => {
                let json = message.encode_as_json();
                json.map(Bytes::from)
                    .map_err(|error| StatusError::new(ErrorCode::Internal, format!("marshal message: {error}")))
            }
        }
    }
}

/// The estimated memory, in bytes, per value when JSON is parsed into a generic tree. It is high because even a small JSON object allocates
/// a map with room for eleven fields.
const TREE_VALUE_BYTES: usize = 512;

fn decode_json<M: DeserializeOwned>(body: &[u8], memory: &RequestMemoryAccount) -> Result<M, StatusError> {
    // Some editors and shells put a byte order mark before UTF-8 text.
    let body = body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(body);
    if body.is_empty() {
        return Err(StatusError::invalid_argument(
            "zero-length payload is not a valid JSON object: the request body is empty. To send a request without fields, use the body {}",
        ));
    }
    if body.trim_ascii_start().first() != Some(&b'{') {
        return Err(StatusError::invalid_argument("the request body is not a JSON object: it must start with {"));
    }
    metered::reserve_memory_for_json(body, memory, metered::STEP_BYTES)?;
    serde_json::from_slice(body).or_else(|error| {
        metered::reserve_memory_for_json(body, memory, TREE_VALUE_BYTES)?;
        decode_lenient(body).ok_or_else(|| {
            StatusError::invalid_argument(format!(
                "cannot unmarshal message: the request body is not the JSON that this API method expects ({error}). Check the JSON syntax, and the names and types of the fields"
            ))
        })
    })
}

/// Decodes JSON that the strict, generated deserialisers have rejected. They reject two forms that proto3 JSON allows: `null` for an unset
/// field, and integers written as `1.0` or `1e3`. They also reject text that is not Unicode. These cases are rare, so only they pay for this
/// slower second attempt.
fn decode_lenient<M: DeserializeOwned>(body: &[u8]) -> Option<M> {
    let value: Value = serde_json::from_str(&repair_json(body)).ok()?;
    serde_json::from_value(normalise(value)).ok()
}

fn normalise(value: Value) -> Value {
    match value {
        Value::Object(fields) => Value::Object(set_fields(fields)),
        Value::Array(items) => Value::Array(items.into_iter().map(normalise).collect()),
        Value::Number(number) => Value::Number(integral(number)),
        other => other,
    }
}

fn set_fields(fields: Map<String, Value>) -> Map<String, Value> {
    fields.into_iter().filter(|(_, value)| !value.is_null()).map(|(name, value)| (name, normalise(value))).collect()
}

fn integral(number: Number) -> Number {
    /// The value 2⁵³, up to which an `f64` represents every integer exactly.
    const EXACT_MAX: f64 = 9_007_199_254_740_992.0;
    match number.as_f64() {
        Some(value) if number.is_f64() && value.fract() == 0.0 && value.abs() <= EXACT_MAX => {
            Number::from(value as i64)
        }
        _ => number,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Clone, PartialEq, prost::Message, serde::Serialize, serde::Deserialize)]
    #[serde(default)]
    struct Message {
        #[prost(string, tag = "1")]
        text: String,
        #[prost(int64, repeated, tag = "2")]
        numbers: Vec<i64>,
        #[prost(double, tag = "3")]
        step: f64,
    }

    fn read(json: &'static str) -> Option<Message> {
        Codec::Json.decode(Bytes::from_static(json.as_bytes())).ok()
    }

    #[test]
    fn null_is_unset_and_integers_may_look_like_doubles() {
        let message = |numbers: &[i64]| Some(Message { numbers: numbers.to_vec(), ..Message::default() });
        assert_eq!(read(r#"{"text":null,"numbers":null,"step":null}"#), message(&[]));
        assert_eq!(read(r#"{"numbers":[1.0,-2e3]}"#), message(&[1, -2000]));
        assert_eq!(read(r#"{"numbers":[1.5]}"#), None);
        assert_eq!(read(r#"{"numbers":[null]}"#), None);
        assert_eq!(read(r#"{"numbers":[1e30]}"#), None);
        for json in [r#" {"text":null,"step":2.5} "#, "\u{feff}{\"step\":2.5}"] {
            assert_eq!(read(json), Some(Message { step: 2.5, ..Message::default() }), "{json}");
        }
    }

    #[test]
    fn only_objects_are_messages() {
        for json in ["", "[]", "null", "7", "{} {}", r#"{"text":"a""#] {
            assert_eq!(read(json), None, "{json}");
        }
    }
}
