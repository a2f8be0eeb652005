//! Counts memory against a request's limit while its message is decoded. Two bytes of protobuf, or three of JSON, can become a struct of
//! dozens of bytes.
//!
//! This works for any message type. A protobuf decoder advances its input buffer for each key, length and number. So the number of
//! `advance` calls indicates how much memory it has allocated. For JSON, the characters that separate values are counted before parsing.

use bytes::{Buf, Bytes};
use flamelake_model::StatusError;

use crate::RequestMemoryAccount;

/// The estimated bytes of memory that the protobuf decoder allocates for each key, length or number that it reads. The estimate is an
/// average for the elements of repeated fields. It assumes that an element takes at least two reads, and that its list doubles in capacity
/// when it is full.
pub(crate) const STEP_BYTES: usize = 64;
/// Memory is reserved each time the protobuf decoder has advanced its input buffer this many times.
const STEPS_PER_CHARGE: usize = 1024;
/// How many times the protobuf decoder may advance its input buffer for one message, regardless of the available memory. This is about a
/// second of work.
const STEPS_MAX: usize = 8 << 20;

fn too_many(fields_or_values: &str) -> StatusError {
    StatusError::resource_exhausted(format!(
        "the request is too large for the server to decode, because it has more than {STEPS_MAX} {fields_or_values}. Split it into smaller requests"
    ))
}

/// An input buffer that reserves memory for the request as the protobuf decoder consumes it. It ends early if the request is refused more
/// memory.
struct MeteredBuffer<'a> {
    rest: Bytes,
    memory: &'a RequestMemoryAccount,
    /// How many more times the decoder may advance the buffer before memory is reserved again.
    steps_until_charge: usize,
    steps: usize,
    /// The bytes consumed since memory was last reserved. They count as memory too, because the decoder copies strings.
    copied: usize,
    refused: Option<StatusError>,
}

impl MeteredBuffer<'_> {
    #[cold]
    fn charge(&mut self) {
        self.steps += STEPS_PER_CHARGE;
        let bytes = STEPS_PER_CHARGE * STEP_BYTES + std::mem::take(&mut self.copied);
        let taken = if self.steps > STEPS_MAX { Err(too_many("fields")) } else { self.memory.reserve_bytes(bytes) };
        self.steps_until_charge = STEPS_PER_CHARGE;
        if let Err(error) = taken {
            self.refused = Some(error);
            // Emptying the buffer makes the decoder stop.
            self.rest.clear();
        }
    }
}

impl Buf for MeteredBuffer<'_> {
    #[inline]
    fn remaining(&self) -> usize {
        self.rest.len()
    }

    #[inline]
    fn chunk(&self) -> &[u8] {
        &self.rest
    }

    #[inline]
    fn advance(&mut self, bytes: usize) {
        self.rest.advance(bytes);
        self.copied += bytes;
        self.steps_until_charge -= 1;
        if self.steps_until_charge == 0 {
            self.charge();
        }
    }

    /// Returns a slice of the body. This does not count against the request's memory, because nothing is copied.
    #[inline]
    fn copy_to_bytes(&mut self, bytes: usize) -> Bytes {
        self.rest.copy_to_bytes(bytes)
    }
}

/// Decodes a protobuf message and reserves its decoded size in `memory`. `Bytes` fields are slices of `body`.
///
/// # Errors
/// Fails with `invalid_argument` if the message is malformed, and with `resource_exhausted` or `unavailable` if it needs too much memory.
pub fn decode_within_memory_limit<M: prost::Message + Default>(
    body: Bytes,
    memory: &RequestMemoryAccount,
) -> Result<M, StatusError> {
    let mut body =
        MeteredBuffer { rest: body, memory, steps_until_charge: STEPS_PER_CHARGE, steps: 0, copied: 0, refused: None };
    let decoded = M::decode(&mut body);
    match body.refused {
        Some(error) => Err(error),
        None => decoded.map_err(|error| StatusError::invalid_argument(error.to_string())),
    }
}

/// Reserves the memory that parsing a JSON document will need, estimated at `bytes_per_value` for each JSON value.
///
/// # Errors
/// Fails with `resource_exhausted` or `unavailable` if it would need too much memory.
pub fn reserve_memory_for_json(
    body: &[u8],
    memory: &RequestMemoryAccount,
    bytes_per_value: usize,
) -> Result<(), StatusError> {
    // Parsing copies the strings or decodes them from base64, so first reserve the size of the body. The loop below estimates the number of
    // values by counting commas and opening brackets. It also counts those inside strings, but large strings contain few of them.
    memory.reserve_bytes(body.len())?;
    let mut steps = 0;
    for _ in memchr::memchr3_iter(b',', b'{', b'[', body) {
        steps += 1;
        if steps % STEPS_PER_CHARGE == 0 {
            if steps > STEPS_MAX {
                return Err(too_many("values"));
            }
            memory.reserve_bytes(STEPS_PER_CHARGE * bytes_per_value)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use flamelake_model::ErrorCode;
    use prost::Message as _;

    use super::*;
    use crate::request_memory::tests::pool;

    #[derive(Clone, PartialEq, prost::Message)]
    struct List {
        #[prost(message, repeated, tag = "1")]
        lists: Vec<List>,
        #[prost(string, repeated, tag = "2")]
        texts: Vec<String>,
        #[prost(bytes = "bytes", repeated, tag = "3")]
        raw: Vec<Bytes>,
        #[prost(uint64, repeated, tag = "4")]
        numbers: Vec<u64>,
    }

    #[test]
    fn small_messages_are_read_as_ever() {
        let text = |text: &str| List { texts: vec![text.to_owned()], ..List::default() };
        let message = List {
            lists: vec![text("a"), text("b"), List::default()],
            raw: vec![Bytes::from_static(b"x"), Bytes::from(vec![7; 100_000])],
            numbers: (0..5000).collect(),
            ..text("long".repeat(100).as_str())
        };
        let body = Bytes::from(message.encode_to_vec());
        let pool = pool(1 << 20);
        let memory = pool.new_account();
        let read: List = decode_within_memory_limit(body.clone(), &memory).unwrap();
        assert_eq!(read, message);
        assert!(body.as_ptr_range().contains(&read.raw[1].as_ptr()), "not copied");
        assert!(pool.used() < 800_000, "{} bytes", pool.used());
        let cut = decode_within_memory_limit::<List>(body.slice(..body.len() - 1), &memory).unwrap_err();
        assert_eq!(cut.code, ErrorCode::InvalidArgument);
    }

    #[test]
    fn bytes_that_become_much_are_refused_before_they_do() {
        let pool = pool(32 << 20);
        let one = |field: u8| [field << 3 | 2, 0].repeat(8 << 20);
        let nested = [&[0x0a, 0x80, 0x80, 0x80, 0x08][..], &one(1)].concat();
        for body in [one(1), one(2), nested] {
            let error = decode_within_memory_limit::<List>(Bytes::from(body.clone()), &pool.new_account()).unwrap_err();
            assert_eq!(error.code, ErrorCode::ResourceExhausted);
            assert!(error.message.contains("server.request-bodies-bytes-max"), "{}", error.message);
            let error =
                decode_within_memory_limit::<List>(Bytes::from(body), &RequestMemoryAccount::unbounded()).unwrap_err();
            assert!(error.message.contains("more than 8388608 fields"), "{}", error.message);
        }
        assert_eq!(pool.used(), 0);
    }

    #[test]
    fn json_is_charged_by_its_values() {
        let pool = pool(32 << 20);
        let charge = |body: &str| reserve_memory_for_json(body.as_bytes(), &pool.new_account(), STEP_BYTES);
        charge(&format!(r#"{{"texts":["{}"]}}"#, "x".repeat(16 << 20))).unwrap();
        let error = charge(&format!(r#"{{"lists":[{}{{}}]}}"#, "{},".repeat(1 << 20))).unwrap_err();
        assert_eq!(error.code, ErrorCode::ResourceExhausted);
    }
}
