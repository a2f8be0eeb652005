//! Stands in for `prost` in the messages that agents push, so that a string that is not UTF-8 is repaired instead of refused.
//!
//! Linux cuts a thread's name at 15 bytes, also inside a character. A message selects this module with `#[prost(prost_path = "…")]`.

pub use prost::{DecodeError, Message, alloc, bytes};

/// The functions that derived code calls for each field.
pub mod encoding {
    pub use prost::encoding::*;

    /// The functions for strings. Invalid bytes are replaced.
    pub mod string {
        use flamelake_model::text_repair::repair_text;
        use prost::DecodeError;
        use prost::bytes::Buf;
        pub use prost::encoding::string::{encode, encode_repeated, encoded_len, encoded_len_repeated};
        use prost::encoding::{DecodeContext, WireType, bytes, decode_varint};

        /// Decodes one string.
        ///
        /// # Errors
        /// If the field is not length-delimited, or is cut off.
        pub fn merge(
            wire_type: WireType,
            value: &mut String,
            input: &mut impl Buf,
            context: DecodeContext,
        ) -> Result<(), DecodeError> {
            let mut raw = Vec::new();
            match peek_string(input.chunk()).filter(|_| wire_type == WireType::LengthDelimited) {
                // An input that limits the memory of a request counts a string only if it is advanced over it. At the limit, it ends early.
                Some(text) => {
                    raw = text.to_vec();
                    decode_varint(input)?;
                    input.advance(raw.len().min(input.remaining()));
                }
                None => bytes::merge(wire_type, &mut raw, input, context)?,
            }
            *value = String::from_utf8(raw).unwrap_or_else(|error| repair_text(error.as_bytes()).into_owned());
            Ok(())
        }

        /// Returns the string at the start of `bytes`, if all of it is there.
        fn peek_string(mut bytes: &[u8]) -> Option<&[u8]> {
            let length = usize::try_from(decode_varint(&mut bytes).ok()?).ok()?;
            bytes.get(..length)
        }

        /// Decodes one string of a list.
        ///
        /// # Errors
        /// Like [`merge`].
        pub fn merge_repeated(
            wire_type: WireType,
            values: &mut Vec<String>,
            input: &mut impl Buf,
            context: DecodeContext,
        ) -> Result<(), DecodeError> {
            let mut value = String::new();
            merge(wire_type, &mut value, input, context)?;
            values.push(value);
            Ok(())
        }
    }
}
