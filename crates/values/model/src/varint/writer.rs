//! Writes many varints through a small buffer.
//!
//! The position in the buffer stays in a register, whereas pushing to a `Vec` would store and reload its length for each byte.

use super::{BYTES_MAX, encode, zigzag};

/// The buffer is flushed when it holds more than this many bytes.
const FULL_BYTES: usize = 1024;

/// A buffered writer of varints. [`Self::append`] creates and flushes it.
#[derive(Debug)]
pub struct VarintWriter<'a> {
    out: &'a mut Vec<u8>,
    buffer: &'a mut [u8; FULL_BYTES + BYTES_MAX],
    len: usize,
}

impl VarintWriter<'_> {
    /// Runs `write_varints` and appends its varints to `out`.
    #[inline(always)]
    pub fn append(out: &mut Vec<u8>, write_varints: impl FnOnce(&mut VarintWriter<'_>)) {
        let mut numbers = VarintWriter { out, buffer: &mut [0; FULL_BYTES + BYTES_MAX], len: 0 };
        write_varints(&mut numbers);
        numbers.flush();
    }

    /// Writes a number as a varint.
    #[inline(always)]
    pub fn put(&mut self, value: u64) {
        if self.len > FULL_BYTES {
            self.flush();
        }
        encode(value, |byte| {
            self.buffer[self.len] = byte;
            self.len += 1;
        });
    }

    /// Writes a signed number in [zigzag] form.
    #[inline(always)]
    pub fn put_signed(&mut self, value: i64) {
        self.put(zigzag(value));
    }

    /// Like [`put`](Self::put), but faster for numbers of unpredictable size, because it has no branches for varints of up to eight bytes.
    #[inline(always)]
    pub fn put_branchless(&mut self, value: u64) {
        if value >= 1 << 56 || self.len > FULL_BYTES {
            return self.put(value);
        }
        // Spread the 56 bits over eight bytes of seven bits each, by splitting them into groups of 28, 14 and 7 bits.
        let halves = value & 0x0fff_ffff | (value & 0x00ff_ffff_f000_0000) << 4;
        let pairs = halves & 0x0000_3fff_0000_3fff | (halves & 0x0fff_c000_0fff_c000) << 2;
        let sevens = pairs & 0x007f_007f_007f_007f | (pairs & 0x3f80_3f80_3f80_3f80) << 1;
        // Set the continuation bit in all bytes of the varint except the last. `last` is the index of that last byte.
        let last = (sevens | 1).ilog2() / 8;
        let more = 0x0080_8080_8080_8080 >> (56 - 8 * last);
        self.buffer[self.len..self.len + 8].copy_from_slice(&(sevens | more).to_le_bytes());
        self.len += last as usize + 1;
    }

    /// Like [`put_branchless`](Self::put_branchless), for a signed number.
    #[inline(always)]
    pub fn put_signed_branchless(&mut self, value: i64) {
        self.put_branchless(zigzag(value));
    }

    /// Like [`put`](Self::put), but faster for numbers of one or two bytes in no predictable pattern, such as line numbers.
    #[inline(always)]
    pub fn put_short(&mut self, value: u64) {
        if value >= 1 << 14 || self.len > FULL_BYTES {
            return self.put(value);
        }
        let is_long = value >= 0x80;
        // Adding the upper seven bits once more moves them into the second byte.
        let bytes = (value + (value & 0x3f80)) as u16 | u16::from(is_long) << 7;
        self.buffer[self.len..self.len + 2].copy_from_slice(&bytes.to_le_bytes());
        self.len += 1 + usize::from(is_long);
    }

    /// Like [`put_short`](Self::put_short), for a signed number.
    #[inline(always)]
    pub fn put_signed_short(&mut self, value: i64) {
        self.put_short(zigzag(value));
    }

    #[inline(always)]
    fn flush(&mut self) {
        self.out.extend_from_slice(&self.buffer[..self.len]);
        self.len = 0;
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn numbers_are_written_as_protobuf_does(values in prop::collection::vec((any::<u64>(), 0..64), 0..600)) {
            let values = values.iter().map(|(value, shift)| value >> shift);
            let mut ours = vec![7];
            let mut theirs = vec![7];
            VarintWriter::append(&mut ours, |out| {
                for value in values.clone() {
                    out.put(value);
                }
            });
            for value in values {
                prost::encoding::encode_varint(value, &mut theirs);
            }
            prop_assert_eq!(ours, theirs);
        }

        #[test]
        fn irregular_numbers_are_written_like_others(values in prop::collection::vec((any::<i64>(), 0..64), 0..600)) {
            let edges = (0..63).flat_map(|bit| [1_i64 << bit, (1 << bit) - 1, -1 << bit, (-1 << bit) - 1]);
            let values = values.iter().map(|(value, shift)| value >> shift).chain(edges);
            let mut irregular = Vec::new();
            let mut short = Vec::new();
            let mut plain = Vec::new();
            VarintWriter::append(&mut irregular, |out| {
                for value in values.clone() {
                    out.put_signed_branchless(value);
                }
            });
            VarintWriter::append(&mut short, |out| {
                for value in values.clone() {
                    out.put_signed_short(value);
                }
            });
            VarintWriter::append(&mut plain, |out| {
                for value in values {
                    out.put_signed(value);
                }
            });
            prop_assert_eq!(&irregular, &plain);
            prop_assert_eq!(&short, &plain);
        }
    }
}
