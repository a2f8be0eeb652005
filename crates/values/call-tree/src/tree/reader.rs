//! A bounds-checked reader of numbers and strings, shared by the encodings of trees.

use flamelake_model::varint::{VarintError, read_varint};

use super::TreeDecodeError;

/// A cursor that reports invalid input with its offset.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Reader<'a> {
    bytes: &'a [u8],
    at: usize,
}

impl<'a> Reader<'a> {
    pub(crate) fn new(bytes: &'a [u8]) -> Self {
        Self { bytes, at: 0 }
    }

    /// Number of unread bytes.
    pub(crate) fn remaining(&self) -> usize {
        self.bytes.len() - self.at
    }

    pub(crate) fn error(&self, what: &'static str) -> TreeDecodeError {
        TreeDecodeError { at: self.at, what }
    }

    pub(crate) fn byte(&mut self) -> Result<u8, TreeDecodeError> {
        let byte = *self.bytes.get(self.at).ok_or_else(|| self.error("unexpected end of input"))?;
        self.at += 1;
        Ok(byte)
    }

    /// Reads a varint of at most ten bytes. A value above 64 bits is an error.
    pub(crate) fn varint(&mut self) -> Result<u64, TreeDecodeError> {
        let (value, rest) = read_varint(&self.bytes[self.at..]).map_err(|error| match error {
            VarintError::Truncated => TreeDecodeError { at: self.bytes.len(), what: "unexpected end of input" },
            VarintError::Overflow | VarintError::TooLong => self.error("a number is longer than 64 bits"),
        })?;
        self.at = self.bytes.len() - rest.len();
        Ok(value)
    }

    /// Reads a count of items of at least `bytes_each` bytes. The items must fit into the remaining input, which bounds allocations.
    pub(crate) fn count(&mut self, bytes_each: usize) -> Result<usize, TreeDecodeError> {
        let count = self.varint()?;
        let fits = usize::try_from(count).ok().filter(|count| *count <= self.remaining() / bytes_each);
        fits.ok_or_else(|| self.error("a count exceeds the remaining input"))
    }

    /// Reads exactly `length` bytes.
    pub(crate) fn bytes(&mut self, length: usize) -> Result<&'a [u8], TreeDecodeError> {
        let bytes = self.bytes[self.at..].get(..length).ok_or_else(|| self.error("unexpected end of input"))?;
        self.at += length;
        Ok(bytes)
    }

    /// Reads a length-prefixed UTF-8 string.
    pub(crate) fn text(&mut self) -> Result<&'a str, TreeDecodeError> {
        let length = self.count(1)?;
        let start = *self;
        std::str::from_utf8(self.bytes(length)?).map_err(|_| start.error("a name is not UTF-8"))
    }
}
