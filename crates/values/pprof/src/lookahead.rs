//! Reads the numbers of a small entry, such as a function, without checking for the end of the input at each byte.
//!
//! A [`Lookahead`] is an array that is longer than its entry can be, so the compiler leaves out most of these checks. The bytes after the
//! entry may be read too, and the caller checks once where it has ended.

use flamelake_model::varint::read_varint;

use crate::reader::join_seven_bits;

/// The number of bytes that a [`Lookahead`] has: an entry with a length of one byte, and room for the fields that may run beyond its end.
pub(crate) const LOOKAHEAD_BYTES: usize = 192;

/// A cursor over the next [`LOOKAHEAD_BYTES`] of the input. Callers read entries that cannot be longer.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Lookahead<'a> {
    bytes: &'a [u8; LOOKAHEAD_BYTES],
    /// The number of bytes that have been read.
    pub(crate) position: usize,
}

impl<'a> Lookahead<'a> {
    /// Returns `None` near the end of the input.
    #[inline(always)]
    pub(crate) fn new(input: &'a [u8]) -> Option<Self> {
        Some(Self { bytes: input.first_chunk()?, position: 0 })
    }

    #[inline(always)]
    pub(crate) fn byte(&mut self) -> u8 {
        self.position += 1;
        self.bytes[self.position - 1]
    }

    /// Reads the next byte if it is `wanted`. Returns whether it is.
    #[inline(always)]
    pub(crate) fn skip_if(&mut self, wanted: u8) -> bool {
        if self.bytes[self.position] != wanted {
            return false;
        }
        self.position += 1;
        true
    }

    /// Reads a varint whose length the CPU can predict, such as a consecutive id. `None` if it is invalid.
    #[inline(always)]
    pub(crate) fn varint(&mut self) -> Option<u64> {
        let first = u64::from(self.bytes[self.position]);
        if first < 0x80 {
            self.position += 1;
            return Some(first);
        }
        let second = u64::from(self.bytes[self.position + 1]);
        if second < 0x80 {
            self.position += 2;
            return Some(first - 0x80 + (second << 7));
        }
        self.long_varint()
    }

    /// Reads a varint that has one or two bytes in no predictable pattern, as a line number does. `None` if it is invalid.
    #[inline(always)]
    pub(crate) fn short_varint(&mut self) -> Option<u64> {
        let first = u64::from(self.bytes[self.position]);
        let is_long = first >> 7;
        let last = u64::from(self.bytes[self.position + is_long as usize]);
        if last >= 0x80 {
            return self.long_varint();
        }
        self.position += 1 + is_long as usize;
        Some(std::hint::select_unpredictable(is_long == 0, first, first - 0x80 * is_long + (last << 7)))
    }

    /// Reads a varint of any length, such as an address. `None` if it is invalid.
    #[inline(always)]
    pub(crate) fn long_varint(&mut self) -> Option<u64> {
        let bytes = self.bytes[self.position..].first_chunk::<10>()?;
        let word = u64::from_le_bytes(*bytes.first_chunk()?);
        let ends = !word & 0x8080_8080_8080_8080;
        if ends == 0 {
            let (value, is_longest) = read_nine_or_ten_bytes(bytes)?;
            self.position += 9 + usize::from(is_longest);
            return Some(value);
        }
        self.position += ends.trailing_zeros() as usize / 8 + 1;
        Some(join_seven_bits(word & (ends ^ (ends - 1))))
    }
}

/// Returns the value of a varint, and whether it has all ten bytes.
#[inline(never)]
fn read_nine_or_ten_bytes(bytes: &[u8; 10]) -> Option<(u64, bool)> {
    read_varint(bytes).ok().map(|(value, rest)| (value, rest.is_empty()))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        /// Most bytes have the continuation bit, so that long and overlong varints are frequent.
        #[test]
        fn all_ways_to_read_a_varint_agree(mut bytes in prop::collection::vec(prop_oneof![1 => any::<u8>(), 3 => 0x80_u8..], 0..24)) {
            let len = bytes.len();
            bytes.resize(len + LOOKAHEAD_BYTES, 1);
            for start in 0..=len {
                let bytes = &bytes[start..];
                let expected = read_varint(bytes).ok().map(|(value, rest)| (value, bytes.len() - rest.len()));
                for read in [Lookahead::varint, Lookahead::short_varint, Lookahead::long_varint] {
                    let mut ahead = Lookahead::new(bytes).unwrap();
                    prop_assert_eq!(read(&mut ahead).map(|value| (value, ahead.position)), expected);
                }
            }
        }
    }
}
