//! Reads protobuf wire primitives from a slice. Like common decoders, it rejects field number 0, overlong varints and unbalanced groups.
//!
//! Functions that are not inlined take the reader by value. Passing a reference would force the compiler to keep every reader in memory
//! instead of in registers.
//!
//! Scanning a profile is mostly reading varints, so short ones have fast paths here. A property test compares these with [`read_varint`].

use flamelake_model::varint::{VarintError, read_varint};

/// The error of a [`ProtobufReader`]: a message that describes why the input is invalid.
pub type ProtobufErrorMessage = &'static str;

/// The protobuf wire type of varint-encoded integers.
pub const WIRE_TYPE_VARINT: u8 = 0;
/// Wire type of 64-bit fixed-size values.
pub const WIRE_TYPE_FIXED64: u8 = 1;
/// Wire type of strings, messages and packed numbers.
pub const WIRE_TYPE_LENGTH_DELIMITED: u8 = 2;
/// Wire type that starts a group.
pub(crate) const WIRE_TYPE_GROUP_START: u8 = 3;
/// Wire type that ends a group.
pub(crate) const WIRE_TYPE_GROUP_END: u8 = 4;
/// Wire type of 32-bit fixed-size values.
pub const WIRE_TYPE_FIXED32: u8 = 5;

/// Maximum nesting depth of unknown groups.
const GROUPS_MAX: u32 = 100;

/// A cursor over a protobuf message.
#[derive(Clone, Copy, Debug)]
pub struct ProtobufReader<'a> {
    /// The unread bytes.
    pub rest: &'a [u8],
}

impl<'a> ProtobufReader<'a> {
    /// Creates a reader at the start of a message.
    pub fn new(rest: &'a [u8]) -> Self {
        Self { rest }
    }

    /// Whether all bytes have been read.
    #[inline(always)]
    pub fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }

    /// Reads a varint.
    #[inline(always)]
    pub fn varint(&mut self) -> Result<u64, ProtobufErrorMessage> {
        match self.rest {
            [a, rest @ ..] if *a < 0x80 => {
                self.rest = rest;
                Ok(u64::from(*a))
            }
            [a, b, rest @ ..] if *b < 0x80 => {
                self.rest = rest;
                Ok(u64::from(*a & 0x7f) | u64::from(*b) << 7)
            }
            [a, b, c, rest @ ..] if *c < 0x80 => {
                self.rest = rest;
                Ok(u64::from(*a & 0x7f) | u64::from(*b & 0x7f) << 7 | u64::from(*c) << 14)
            }
            [a, b, c, d, rest @ ..] if *d < 0x80 => {
                self.rest = rest;
                Ok(u64::from(*a & 0x7f) | u64::from(*b & 0x7f) << 7 | u64::from(*c & 0x7f) << 14 | u64::from(*d) << 21)
            }
            _ => self.long_varint(),
        }
    }

    /// Reads four varints if each has at most two bytes. It does not branch on their lengths, which the CPU cannot predict.
    #[inline(always)]
    pub fn try_read_four_short_varints(&mut self) -> Option<[u64; 4]> {
        let word = u64::from_le_bytes(*self.rest.first_chunk()?);
        let more = word & 0x8080_8080_8080_8080;
        if more & more << 8 != 0 {
            return None;
        }
        let mut start = 0;
        let four = [(); 4].map(|()| {
            let bytes = word >> start;
            let is_long = bytes >> 7 & 1;
            start += 8 + 8 * is_long;
            bytes & 0x7f | bytes >> 1 & 0x3f80 & is_long.wrapping_neg()
        });
        self.rest = &self.rest[start as usize / 8..];
        Some(four)
    }

    /// Reads a varint. Faster than [`varint`](Self::varint) when it has one or two bytes in no predictable pattern, as line numbers do.
    #[inline(always)]
    pub fn short_varint(&mut self) -> Result<u64, ProtobufErrorMessage> {
        let first = *self.rest.first().ok_or(CUT_SHORT)?;
        let is_long = first >> 7;
        match self.rest.get(usize::from(is_long)) {
            Some(last @ ..0x80) => {
                self.rest = &self.rest[usize::from(is_long) + 1..];
                Ok(u64::from(first & 0x7f) | u64::from(*last) << (7 * is_long))
            }
            _ => self.long_varint(),
        }
    }

    /// Reads a varint. Faster than [`varint`](Self::varint) when lengths vary and most exceed two bytes.
    #[inline(always)]
    pub(crate) fn read_typically_long_varint(&mut self) -> Result<u64, ProtobufErrorMessage> {
        let Some(word) = self.rest.first_chunk() else { return self.long_varint() };
        let word = u64::from_le_bytes(*word);
        let ends = !word & 0x8080_8080_8080_8080;
        if ends == 0 {
            return self.long_varint();
        }
        self.rest = &self.rest[ends.trailing_zeros() as usize / 8 + 1..];
        Ok(join_seven_bits(word & (ends ^ ends.wrapping_sub(1))))
    }

    #[inline(always)]
    fn long_varint(&mut self) -> Result<u64, ProtobufErrorMessage> {
        let (value, rest) = any_varint(self.rest)?;
        self.rest = rest;
        Ok(value)
    }

    /// Reads a field number and wire type.
    #[inline(always)]
    pub fn read_tag(&mut self) -> Result<(u32, u8), ProtobufErrorMessage> {
        if let [tag @ 8..0x80, rest @ ..] = self.rest {
            self.rest = rest;
            return Ok(((tag >> 3).into(), tag & 7));
        }
        let tag = self.long_varint()?;
        let number = u32::try_from(tag >> 3).unwrap_or(0);
        if number == 0 || number > 0x1fff_ffff {
            return Err("a protobuf field number is out of range");
        }
        Ok((number, (tag & 7) as u8))
    }

    /// Reads length-prefixed bytes.
    #[inline(always)]
    pub fn bytes(&mut self) -> Result<&'a [u8], ProtobufErrorMessage> {
        let len = self.varint()?;
        self.take(len)
    }

    /// Reads the next `len` bytes.
    #[inline(always)]
    pub fn take(&mut self, len: u64) -> Result<&'a [u8], ProtobufErrorMessage> {
        let len = usize::try_from(len).unwrap_or(usize::MAX);
        let (bytes, rest) = self
            .rest
            .split_at_checked(len)
            .ok_or("the declared length of a protobuf field exceeds the remaining bytes")?;
        self.rest = rest;
        Ok(bytes)
    }

    /// Reads the value of a varint field, and checks its wire type.
    #[inline(always)]
    pub fn varint_field(&mut self, wire_type: u8) -> Result<u64, ProtobufErrorMessage> {
        if wire_type == WIRE_TYPE_VARINT { self.varint() } else { Err(WRONG_TYPE) }
    }

    /// Reads the next field if it is a varint with this field number, which must be below 16.
    #[inline(always)]
    pub(crate) fn optional_int(&mut self, number: u8) -> Result<Option<u64>, ProtobufErrorMessage> {
        if self.take_tag(number, WIRE_TYPE_VARINT) { self.varint().map(Some) } else { Ok(None) }
    }

    /// Reads the next field if it is length-delimited and has this field number, which must be below 16.
    #[inline(always)]
    pub(crate) fn optional_message(&mut self, number: u8) -> Result<Option<ProtobufReader<'a>>, ProtobufErrorMessage> {
        if self.take_tag(number, WIRE_TYPE_LENGTH_DELIMITED) {
            self.nested_message(WIRE_TYPE_LENGTH_DELIMITED).map(Some)
        } else {
            Ok(None)
        }
    }

    /// Consumes the next byte if it is the tag for `number` and `wire`. Returns whether it matched.
    #[inline(always)]
    fn take_tag(&mut self, number: u8, wire: u8) -> bool {
        match self.rest {
            [tag, rest @ ..] if *tag == number << 3 | wire => {
                self.rest = rest;
                true
            }
            _ => false,
        }
    }

    /// Returns a reader for a nested message, and checks its wire type.
    #[inline(always)]
    pub fn nested_message(&mut self, wire_type: u8) -> Result<ProtobufReader<'a>, ProtobufErrorMessage> {
        if wire_type == WIRE_TYPE_LENGTH_DELIMITED { self.bytes().map(ProtobufReader::new) } else { Err(WRONG_TYPE) }
    }

    /// Reads one occurrence of a repeated varint field, packed or not, and calls `each` for every value.
    #[inline(always)]
    pub fn repeated_varints(&mut self, wire_type: u8, mut each: impl FnMut(u64)) -> Result<(), ProtobufErrorMessage> {
        match wire_type {
            WIRE_TYPE_VARINT => each(self.varint()?),
            WIRE_TYPE_LENGTH_DELIMITED => {
                let mut packed = ProtobufReader::new(self.bytes()?);
                while !packed.is_empty() {
                    each(packed.varint()?);
                }
            }
            _ => return Err(WRONG_TYPE),
        }
        Ok(())
    }

    /// Skips the value of an unknown field.
    #[inline(always)]
    pub fn skip(&mut self, number: u32, wire_type: u8) -> Result<(), ProtobufErrorMessage> {
        let mut copy = *self;
        copy.skip_nested(number, wire_type, GROUPS_MAX)?;
        *self = copy;
        Ok(())
    }

    fn skip_nested(&mut self, number: u32, wire: u8, depth: u32) -> Result<(), ProtobufErrorMessage> {
        match wire {
            WIRE_TYPE_VARINT => self.varint().map(drop),
            WIRE_TYPE_FIXED64 => self.fixed(8),
            WIRE_TYPE_LENGTH_DELIMITED => self.bytes().map(drop),
            WIRE_TYPE_FIXED32 => self.fixed(4),
            WIRE_TYPE_GROUP_START => loop {
                let depth = depth.checked_sub(1).ok_or("protobuf groups are nested too deeply")?;
                match self.read_tag()? {
                    (end, WIRE_TYPE_GROUP_END) if end == number => return Ok(()),
                    (_, WIRE_TYPE_GROUP_END) => {
                        return Err("the data is damaged or not protobuf (unmatched end-of-group marker)");
                    }
                    (inner, wire) => self.skip_nested(inner, wire, depth)?,
                }
            },
            WIRE_TYPE_GROUP_END => Err("the data is damaged or not protobuf (unmatched end-of-group marker)"),
            _ => Err("the data is damaged or not protobuf (unknown wire type)"),
        }
    }

    fn fixed(&mut self, len: usize) -> Result<(), ProtobufErrorMessage> {
        self.rest = self.rest.get(len..).ok_or("the input ends in the middle of a fixed-size protobuf value")?;
        Ok(())
    }
}

/// Decodes a varint of any length, and returns it with the remaining bytes.
#[inline(never)]
fn any_varint(bytes: &[u8]) -> Result<(u64, &[u8]), ProtobufErrorMessage> {
    read_varint(bytes).map_err(|error| match error {
        VarintError::Truncated => CUT_SHORT,
        VarintError::Overflow => "a varint overflows 64 bits",
        VarintError::TooLong => "a varint is longer than 10 bytes",
    })
}

/// Concatenates the lower seven bits of each byte.
#[inline(always)]
pub(crate) fn join_seven_bits(bytes: u64) -> u64 {
    let sevens = bytes & 0x7f7f_7f7f_7f7f_7f7f;
    let pairs = sevens & 0x007f_007f_007f_007f | (sevens & 0x7f00_7f00_7f00_7f00) >> 1;
    let quads = pairs & 0x0000_3fff_0000_3fff | (pairs & 0x3fff_0000_3fff_0000) >> 2;
    quads & 0x0fff_ffff | (quads & 0x0fff_ffff_0000_0000) >> 4
}

const CUT_SHORT: ProtobufErrorMessage = "a varint is cut short";
const WRONG_TYPE: ProtobufErrorMessage = "a field has the wrong wire type";

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        /// Most bytes have the continuation bit, so that long, overlong and truncated varints are frequent.
        #[test]
        fn all_ways_to_read_a_varint_agree(bytes in prop::collection::vec(prop_oneof![any::<u8>(), 0x80_u8..], 0..14)) {
            for start in 0..=bytes.len() {
                let expected = any_varint(&bytes[start..]);
                for read in [ProtobufReader::varint, ProtobufReader::short_varint, ProtobufReader::read_typically_long_varint] {
                    let mut reader = ProtobufReader::new(&bytes[start..]);
                    prop_assert_eq!(read(&mut reader).map(|value| (value, reader.rest)), expected);
                }
            }
        }
    }
}
