//! gzip or plain, told apart by the magic bytes, into a reused buffer that never outgrows the limit.
//!
//! One libdeflate call is the fast path. libdeflate stops silently after the first gzip member, so whatever may hold a second
//! member or trailing bytes goes through a streaming decoder that reads to the end. The size in the gzip trailer is a hint only.

use std::io::Read as _;

use libdeflater::{DecompressionError, Decompressor};
use memchr::memmem;

use crate::error::DecodeError;

const MAGIC: [u8; 2] = [0x1f, 0x8b];
/// How a member starts: deflate is the only method.
const MEMBER: [u8; 3] = [0x1f, 0x8b, 8];
/// Header and trailer of the smallest member.
const MEMBER_BYTES_MIN: usize = 18;
/// DEFLATE cannot expand further than this.
const RATIO_MAX: usize = 1032;
/// How often a body may be packed: senders that pack what a library has packed already pack it twice.
const LAYERS_MAX: usize = 3;

/// The buffer of unpacked bytes. It keeps its largest size, so that a warm one is neither allocated nor zeroed again.
pub struct Inflater {
    /// Unpacks the first member of its input and ignores what follows.
    libdeflate: Decompressor,
    buffer: Vec<u8>,
    used: usize,
}

impl Default for Inflater {
    fn default() -> Self {
        Self { libdeflate: Decompressor::new(), buffer: Vec::new(), used: 0 }
    }
}

impl std::fmt::Debug for Inflater {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Inflater").field("used", &self.used).finish_non_exhaustive()
    }
}

impl Inflater {
    /// The bytes of the last [`run`](Self::run).
    pub fn bytes(&self) -> &[u8] {
        &self.buffer[..self.used]
    }

    /// Unpacks gzip, also gzip in gzip, and copies anything else. At most `limit` bytes come out of each layer, and none ever takes more
    /// than `limit + 1`.
    ///
    /// Bytes behind a member are found by the size that must end it and by the magic of the next one: garbage that ends in the
    /// member's own size passes unseen, and what comes out is the member.
    ///
    /// # Errors
    /// [`DecodeError::TooLarge`] past the limit; [`DecodeError::Gzip`] if the stream is cut short, damaged, followed by garbage or packed
    /// more than three times.
    pub fn run(&mut self, input: &[u8], limit: usize) -> Result<&[u8], DecodeError> {
        self.used = 0;
        if input.starts_with(&MAGIC) {
            self.gzip(input, limit)?
        } else {
            self.copy(input, limit)?
        }
        // No format that is read here begins like gzip.
        for layer in 1.. {
            if !self.bytes().starts_with(&MAGIC) {
                break;
            }
            if layer == LAYERS_MAX {
                return Err(DecodeError::Gzip("it is packed more than three times"));
            }
            let packed = self.bytes().to_vec();
            self.used = 0;
            self.gzip(&packed, limit)?;
        }
        Ok(self.bytes())
    }

    /// Gives memory back when the largest profile was much larger than usual ones.
    pub fn shrink_to(&mut self, bytes: usize) {
        if self.buffer.len() > bytes {
            self.buffer.truncate(bytes);
            self.buffer.shrink_to_fit();
            self.used = 0;
        }
    }

    fn copy(&mut self, input: &[u8], limit: usize) -> Result<(), DecodeError> {
        if input.len() > limit {
            return Err(DecodeError::TooLarge { limit });
        }
        self.reserve(input.len());
        self.buffer[..input.len()].copy_from_slice(input);
        self.used = input.len();
        Ok(())
    }

    fn reserve(&mut self, bytes: usize) {
        if self.buffer.len() < bytes {
            self.buffer.reserve_exact(bytes - self.buffer.len());
            self.buffer.resize(bytes, 0);
        }
    }

    fn gzip(&mut self, input: &[u8], limit: usize) -> Result<(), DecodeError> {
        let most = limit.saturating_add(1).min(input.len().saturating_mul(RATIO_MAX));
        let hint = size_hint(input).ok_or(DecodeError::Gzip("it is cut short"))?;
        self.reserve(hint.min(most).max(1));
        let room = self.buffer.len().min(most.max(1));
        match self.libdeflate.gzip_decompress(input, &mut self.buffer[..room]) {
            Ok(used) if used > limit => Err(DecodeError::TooLarge { limit }),
            Ok(used) if is_whole(input, used) => {
                self.used = used;
                Ok(())
            }
            Err(DecompressionError::InsufficientSpace) if room > limit => Err(DecodeError::TooLarge { limit }),
            // Several members, bytes behind the last, or a trailer that lies.
            Ok(_) | Err(DecompressionError::InsufficientSpace) => self.stream(input, limit),
            Err(DecompressionError::BadData) => Err(DecodeError::Gzip("it is damaged or cut short")),
        }
    }

    fn stream(&mut self, input: &[u8], limit: usize) -> Result<(), DecodeError> {
        let mut stream = flate2::bufread::MultiGzDecoder::new(input);
        loop {
            let room = (self.used + self.used / 2 + 4096).min(limit.saturating_add(1));
            self.reserve(room);
            let read = stream
                .read(&mut self.buffer[self.used..])
                .map_err(|_| DecodeError::Gzip("it is damaged, cut short or followed by other bytes"))?;
            self.used += read;
            if self.used > limit {
                return Err(DecodeError::TooLarge { limit });
            }
            if read == 0 {
                return Ok(());
            }
        }
    }
}

fn size_hint(input: &[u8]) -> Option<usize> {
    let trailer = input.get(MEMBER_BYTES_MIN - 4..)?.last_chunk::<4>()?;
    Some(u32::from_le_bytes(*trailer) as usize)
}

/// Is the first member all there is? Its size must stand at the very end, and no other member may start behind it; false alarms only cost the slow
/// path.
fn is_whole(input: &[u8], used: usize) -> bool {
    size_hint(input).is_some_and(|size| size as u32 == used as u32)
        && memmem::find(&input[MAGIC.len()..], &MEMBER).is_none()
}
