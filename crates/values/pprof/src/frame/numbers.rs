//! Writes many varints through a small buffer. Its position stays in a register, while the length of a vector is stored and loaded for each byte.

/// The buffer is emptied when it holds this much.
const FULL_BYTES: usize = 1024;
/// Of a varint.
const BYTES_MAX: usize = 10;

/// Small numbers for small distances, whatever their sign.
fn zigzag(value: i64) -> u64 {
    ((value << 1) ^ (value >> 63)) as u64
}

/// See the module.
pub(super) struct Numbers<'a> {
    out: &'a mut Vec<u8>,
    buffer: &'a mut [u8; FULL_BYTES + BYTES_MAX],
    len: usize,
}

impl Numbers<'_> {
    /// Appends what `write` puts.
    #[inline(always)]
    pub(super) fn append(out: &mut Vec<u8>, write: impl FnOnce(&mut Numbers<'_>)) {
        let mut numbers = Numbers { out, buffer: &mut [0; FULL_BYTES + BYTES_MAX], len: 0 };
        write(&mut numbers);
        numbers.flush();
    }

    #[inline(always)]
    pub(super) fn put(&mut self, mut value: u64) {
        if self.len > FULL_BYTES {
            self.flush();
        }
        while value >= 0x80 {
            self.buffer[self.len] = value as u8 | 0x80;
            self.len += 1;
            value >>= 7;
        }
        self.buffer[self.len] = value as u8;
        self.len += 1;
    }

    #[inline(always)]
    pub(super) fn put_signed(&mut self, value: i64) {
        self.put(zigzag(value));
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
            let (mut ours, mut theirs) = (vec![7], vec![7]);
            Numbers::append(&mut ours, |out| values.clone().for_each(|value| out.put(value)));
            values.for_each(|value| prost::encoding::encode_varint(value, &mut theirs));
            prop_assert_eq!(ours, theirs);
        }
    }
}
