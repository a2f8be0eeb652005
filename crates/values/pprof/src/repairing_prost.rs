//! Stands in for `prost` in the messages that agents push, so that a string that is not UTF-8 is repaired instead of refused.
//!
//! Linux cuts a thread's name at 15 bytes, also inside a character. A message selects this module with `#[prost(prost_path = "…")]`.

pub use prost::{DecodeError, Message, alloc, bytes};

/// The functions that derived code calls for each field.
pub mod encoding {
    pub use prost::encoding::*;

    /// The functions for strings. Invalid bytes become U+FFFD.
    pub mod string {
        use prost::DecodeError;
        use prost::bytes::Buf;
        pub use prost::encoding::string::{encode, encode_repeated, encoded_len, encoded_len_repeated};
        use prost::encoding::{DecodeContext, WireType, bytes};

        /// Reads only by advancing its input. An input that limits the memory of a request then counts the copied strings.
        struct Consuming<B>(B);

        impl<B: Buf> Buf for Consuming<B> {
            fn remaining(&self) -> usize {
                self.0.remaining()
            }

            fn chunk(&self) -> &[u8] {
                self.0.chunk()
            }

            fn advance(&mut self, bytes: usize) {
                self.0.advance(bytes);
            }
        }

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
            bytes::merge(wire_type, &mut raw, &mut Consuming(input), context)?;
            *value =
                String::from_utf8(raw).unwrap_or_else(|error| String::from_utf8_lossy(error.as_bytes()).into_owned());
            Ok(())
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
