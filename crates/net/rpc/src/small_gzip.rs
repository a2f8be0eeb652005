//! Gzip framing without compression, for small responses such as the one to each push.
//!
//! Such responses fit into one packet anyway. A compression library would waste time initialising its tables for each message, even at
//! level 0.

use bytes::Bytes;
use flate2::Crc;

const BYTES_MAX: u16 = 512;
/// The gzip header (RFC 1952): method deflate, with no file name, time or operating system.
const HEADER: [u8; 10] = [0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 0xff];
/// The header of a final, uncompressed deflate block (RFC 1951, section 3.2.4).
const LAST_STORED_BLOCK: u8 = 1;

/// Wraps the message in gzip framing. Returns `None` if it is large enough to be compressed.
pub(crate) fn wrap(message: &[u8]) -> Option<Bytes> {
    let len = u16::try_from(message.len()).ok().filter(|len| *len <= BYTES_MAX)?;
    let mut crc = Crc::new();
    crc.update(message);
    let lengths = [len, !len].map(u16::to_le_bytes);
    let trailer = [crc.sum(), len.into()].map(u32::to_le_bytes);
    Some([&HEADER[..], &[LAST_STORED_BLOCK], lengths.as_flattened(), message, trailer.as_flattened()].concat().into())
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;

    use super::*;

    #[test]
    fn a_gzip_reader_returns_every_small_message() {
        let bytes: Vec<u8> = (0..=BYTES_MAX).map(|at| at as u8).collect();
        for len in 0..bytes.len() {
            let mut plain = Vec::new();
            flate2::read::MultiGzDecoder::new(&wrap(&bytes[..len]).unwrap()[..]).read_to_end(&mut plain).unwrap();
            assert_eq!(plain, bytes[..len]);
        }
        assert_eq!(wrap(&bytes), None);
    }
}
