//! Decompresses gzip input, or copies uncompressed input, into a reused buffer that is bounded by the size limit. The magic bytes show
//! whether the input is gzip.
//!
//! A gzip file can consist of several concatenated streams, called *members*. The fast path is a single libdeflate call, which silently
//! stops after the first member. Input that may contain a second member or trailing bytes therefore goes through a streaming decoder, which
//! reads to the end. The size in the gzip trailer is only a hint.

use std::io::Read as _;

use libdeflater::{DecompressionError, Decompressor};
use memchr::memmem;

use crate::error::DecodeError;

const MAGIC: [u8; 2] = [0x1f, 0x8b];
/// The start of a gzip member: the magic bytes and 8 for deflate, the only compression method.
const MEMBER: [u8; 3] = [0x1f, 0x8b, 8];
/// The minimum size of the header and trailer of one gzip stream together.
const MEMBER_BYTES_MIN: usize = 18;
/// The highest compression ratio that DEFLATE can reach.
const RATIO_MAX: usize = 1032;
/// Maximum number of nested gzip layers. Some clients compress a profile that their library has already compressed.
const LAYERS_MAX: usize = 3;

/// A gzip decompressor that owns its output buffer. The buffer keeps its largest size, so later calls neither allocate nor zero it.
pub struct GzipDecompressor {
    /// The fast decompressor, which reads only the first gzip member and ignores the rest.
    libdeflate: Decompressor,
    buffer: Vec<u8>,
    used: usize,
}

impl Default for GzipDecompressor {
    fn default() -> Self {
        Self { libdeflate: Decompressor::new(), buffer: Vec::new(), used: 0 }
    }
}

impl std::fmt::Debug for GzipDecompressor {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("GzipDecompressor").field("used", &self.used).finish_non_exhaustive()
    }
}

impl GzipDecompressor {
    /// The output of the last [`decompress`](Self::decompress).
    pub fn bytes(&self) -> &[u8] {
        &self.buffer[..self.used]
    }

    /// Decompresses gzip, including nested gzip, and copies any other input. Each layer may yield at most `output_bytes_max` bytes, and the
    /// buffer grows to at most `output_bytes_max + 1`.
    ///
    /// To detect bytes after the first gzip stream, it checks the size in the last four bytes and searches for the magic bytes of another
    /// stream. If trailing garbage happens to end in the correct size, it goes unnoticed, and the content of the stream is returned.
    ///
    /// # Errors
    /// [`DecodeError::TooLarge`] above the limit. [`DecodeError::Gzip`] if the stream is truncated, damaged, followed by garbage, or has
    /// more than three layers.
    pub fn decompress(&mut self, input: &[u8], output_bytes_max: usize) -> Result<&[u8], DecodeError> {
        self.used = 0;
        if input.starts_with(&MAGIC) {
            self.gzip(input, output_bytes_max)?
        } else {
            self.copy(input, output_bytes_max)?
        }
        // No supported profile format starts with the gzip magic bytes. If the output starts with them, the input was compressed more than
        // once, so decompress it again.
        for layer in 1.. {
            if !self.bytes().starts_with(&MAGIC) {
                break;
            }
            if layer == LAYERS_MAX {
                return Err(DecodeError::Gzip(
                    "the data has more than three layers of compression, which is the limit",
                ));
            }
            let packed = self.bytes().to_vec();
            self.used = 0;
            self.gzip(&packed, output_bytes_max)?;
        }
        Ok(self.bytes())
    }

    /// Shrinks the buffer to at most `capacity_bytes_max`, to free the memory after an unusually large profile.
    pub fn shrink_to(&mut self, capacity_bytes_max: usize) {
        if self.buffer.len() > capacity_bytes_max {
            self.buffer.truncate(capacity_bytes_max);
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
        // Allow one byte more than the limit, to detect output that is too large. Also cap the buffer at the input size times the highest
        // possible compression ratio. A tiny input with a forged size then cannot allocate much memory.
        let most = limit.saturating_add(1).min(input.len().saturating_mul(RATIO_MAX));
        let hint = size_hint(input).ok_or(DecodeError::Gzip("the gzip data is cut short"))?;
        self.reserve(hint.min(most).max(1));
        let room = self.buffer.len().min(most.max(1));
        match self.libdeflate.gzip_decompress(input, &mut self.buffer[..room]) {
            Ok(used) if used > limit => Err(DecodeError::TooLarge { limit }),
            Ok(used) if is_single_member(input, used) => {
                self.used = used;
                Ok(())
            }
            Err(DecompressionError::InsufficientSpace) if room > limit => Err(DecodeError::TooLarge { limit }),
            // The input has several concatenated gzip streams, trailing bytes, or a wrong size in its trailer.
            Ok(_) | Err(DecompressionError::InsufficientSpace) => self.stream(input, limit),
            Err(DecompressionError::BadData) => Err(DecodeError::Gzip("the gzip data is damaged or cut short")),
        }
    }

    /// The slow path: decompresses all gzip members, and grows the buffer as needed.
    fn stream(&mut self, input: &[u8], limit: usize) -> Result<(), DecodeError> {
        let mut stream = flate2::bufread::MultiGzDecoder::new(input);
        loop {
            let room = (self.used + self.used / 2 + 4096).min(limit.saturating_add(1));
            self.reserve(room);
            let read = stream
                .read(&mut self.buffer[self.used..])
                .map_err(|_| DecodeError::Gzip("the gzip data is damaged, cut short or followed by other bytes"))?;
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

/// Decompresses the usual gzip input, which is one stream of exactly `size` bytes. Returns `None` for any other input, which needs a
/// streaming decoder.
pub fn inflate_single_member(input: &[u8], size: usize) -> Option<Vec<u8>> {
    let mut plain = vec![0; size];
    let used = Decompressor::new().gzip_decompress(input, &mut plain).ok()?;
    (used == size && is_single_member(input, used)).then_some(plain)
}

/// The uncompressed size that the last four bytes declare, modulo 2³². `None` if the input is too short to be gzip.
fn size_hint(input: &[u8]) -> Option<usize> {
    let trailer = input.get(MEMBER_BYTES_MIN - 4..)?.last_chunk::<4>()?;
    Some(u32::from_le_bytes(*trailer) as usize)
}

/// Whether the input is a single gzip stream: it ends with the size of that stream's output and contains no other gzip header. A wrong
/// `false` is harmless, because the input then only takes the slow path.
fn is_single_member(input: &[u8], used: usize) -> bool {
    size_hint(input).is_some_and(|size| size as u32 == used as u32)
        && memmem::find(&input[MAGIC.len()..], &MEMBER).is_none()
}
