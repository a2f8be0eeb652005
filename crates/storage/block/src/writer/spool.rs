//! Buffers an encoded file in parts of equal size, so that the caller can upload finished parts while the rest is being encoded.

use std::io::{self, Write};

use bytes::Bytes;

use crate::checksum::{CHUNK_BYTES, chunk_checksums};

/// Size of a part. It is the minimum that object stores accept in a multipart upload, and a multiple of the checksum chunk size.
pub const UPLOAD_PART_BYTES: usize = 5 * 1024 * 1024;

const _: () = assert!((UPLOAD_PART_BYTES as u64).is_multiple_of(CHUNK_BYTES), "checksums do not cross parts");

/// The finished parts of a file, and the part that is being filled.
#[derive(Default)]
pub(super) struct Spool {
    full: Vec<Bytes>,
    current: Vec<u8>,
    /// Checksums of all finished parts, including those that were already taken.
    checksums: String,
    full_bytes: u64,
}

impl Spool {
    /// Takes the parts that were finished since the last call, in order.
    pub(super) fn take_full(&mut self) -> Vec<Bytes> {
        std::mem::take(&mut self.full)
    }

    /// Returns the size and checksums of the whole file, and the bytes that have not been taken yet.
    pub(super) fn finish(mut self) -> (u64, String, Bytes) {
        let bytes = self.full_bytes + self.current.len() as u64;
        self.checksums.push_str(&chunk_checksums(&self.current, CHUNK_BYTES));
        if self.full.is_empty() {
            return (bytes, self.checksums, self.current.into());
        }
        let mut rest = self.full.concat();
        rest.append(&mut self.current);
        (bytes, self.checksums, rest.into())
    }

    fn end_part(&mut self) {
        let part = std::mem::replace(&mut self.current, Vec::with_capacity(UPLOAD_PART_BYTES));
        self.checksums.push_str(&chunk_checksums(&part, CHUNK_BYTES));
        self.full_bytes += part.len() as u64;
        self.full.push(part.into());
    }
}

impl Write for Spool {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let taken = bytes.len().min(UPLOAD_PART_BYTES - self.current.len());
        self.current.extend_from_slice(&bytes[..taken]);
        if self.current.len() == UPLOAD_PART_BYTES {
            self.end_part();
        }
        Ok(taken)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_and_the_rest_are_the_file() {
        let whole: Vec<u8> = (0..2 * UPLOAD_PART_BYTES + 70_000).map(|at| (at / 7) as u8).collect();
        let mut spool = Spool::default();
        spool.write_all(&whole[..UPLOAD_PART_BYTES + 5]).expect("memory");
        let taken = spool.take_full();
        spool.write_all(&whole[UPLOAD_PART_BYTES + 5..]).expect("memory");
        let (bytes, checksums, rest) = spool.finish();
        assert_eq!(bytes, whole.len() as u64);
        assert_eq!(checksums, chunk_checksums(&whole, CHUNK_BYTES));
        assert_eq!(taken.iter().map(Bytes::len).collect::<Vec<_>>(), [UPLOAD_PART_BYTES]);
        assert!([taken[0].as_ref(), rest.as_ref()].concat() == whole, "nothing is missing");
    }
}
