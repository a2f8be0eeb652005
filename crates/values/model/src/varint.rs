//! Varints: the unsigned LEB128 numbers of protobuf, which our own encodings use too.
//!
//! Each byte holds seven bits of the number, the lowest bits first. The top bit of a byte is set if another byte follows.

mod writer;

pub use self::writer::VarintWriter;

/// The length of the longest varint, which has 64 bits.
const BYTES_MAX: usize = 10;

/// Why bytes do not begin with a varint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VarintError {
    /// The bytes end before the varint does.
    Truncated,
    /// The number needs more than 64 bits.
    Overflow,
    /// The varint continues beyond ten bytes, the maximum for 64 bits.
    TooLong,
}

/// Decodes the varint at the start of `bytes`, and returns it with the bytes that follow.
#[inline]
pub fn read_varint(bytes: &[u8]) -> Result<(u64, &[u8]), VarintError> {
    let mut value = 0;
    for (index, byte) in bytes.iter().take(BYTES_MAX).enumerate() {
        value |= u64::from(byte & 0x7f) << (7 * index);
        if *byte >= 0x80 {
            continue;
        }
        // Nine bytes hold 63 bits, so only one bit is left for the tenth.
        if index == BYTES_MAX - 1 && *byte > 1 {
            return Err(VarintError::Overflow);
        }
        return Ok((value, &bytes[index + 1..]));
    }
    Err(if bytes.len() < BYTES_MAX { VarintError::Truncated } else { VarintError::TooLong })
}

/// Appends one varint. [`VarintWriter`] is faster for many in a row.
#[inline]
pub fn put_varint(bytes: &mut Vec<u8>, value: u64) {
    encode(value, |byte| bytes.push(byte));
}

/// Passes each byte of the varint to `put`.
#[inline(always)]
fn encode(mut value: u64, mut put: impl FnMut(u8)) {
    while value >= 0x80 {
        put(value as u8 | 0x80);
        value >>= 7;
    }
    put(value as u8);
}

/// Maps 0, -1, 1, -2, 2 … to 0, 1, 2, 3, 4 …, so that a small negative number has a short varint too.
#[inline(always)]
pub fn zigzag(value: i64) -> u64 {
    ((value << 1) ^ (value >> 63)) as u64
}

/// Reverses [`zigzag`].
#[inline(always)]
pub fn unzigzag(value: u64) -> i64 {
    (value >> 1) as i64 ^ -((value & 1) as i64)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn invalid_varints_are_told_apart() {
        assert_eq!(read_varint(&[]), Err(VarintError::Truncated));
        assert_eq!(read_varint(&[0x80; 9]), Err(VarintError::Truncated));
        assert_eq!(read_varint(&[0x80; 10]), Err(VarintError::TooLong));
        assert_eq!(read_varint(&[&[0x80; 9][..], &[2]].concat()), Err(VarintError::Overflow));
    }

    proptest! {
        #[test]
        fn a_signed_number_is_read_as_it_was_written(value in any::<i64>(), shift in 0..64) {
            let mut bytes = Vec::new();
            put_varint(&mut bytes, zigzag(value >> shift));
            bytes.push(7);
            let (read, rest) = read_varint(&bytes).unwrap();
            prop_assert_eq!(unzigzag(read), value >> shift);
            prop_assert_eq!(rest, [7]);
        }
    }
}
