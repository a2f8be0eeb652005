//! Decompresses gzip, Zstandard and LZ4, including nested layers. The magic bytes select the codec.

use std::io::{self, Read};

use bytes::Bytes;
use flamelake_pprof::DecodeError;
use flamelake_pprof::inflate::GzipDecompressor;
use lz4_flex::frame::FrameDecoder;

use crate::FormatError;

/// Maximum number of nested compression layers.
const LAYERS_MAX: usize = 3;
/// The lower and upper bound for the size of the Zstandard window, as base-2 logarithms. Every decoder supports the lower bound, and the
/// `zstd` tool accepts the upper bound by default.
const WINDOW_LOG_MIN: u32 = 23;
const WINDOW_LOG_MAX: u32 = 27;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Codec {
    Gzip,
    Zstd,
    Lz4,
}

/// Removes all compression layers. Each layer may yield at most `bytes_max` bytes.
///
/// # Errors
/// If the file is damaged, too large, or has too many layers.
pub fn decompress(body: &Bytes, bytes_max: usize) -> Result<Bytes, FormatError> {
    let mut plain = body.clone();
    for layer in 0.. {
        let Some(codec) = Codec::of(&plain) else { break };
        if layer == LAYERS_MAX {
            return Err(FormatError::malformed(
                "the file has more than three layers of compression, which is the limit: decompress it first",
            ));
        }
        plain = match codec {
            Codec::Gzip => Bytes::copy_from_slice(GzipDecompressor::default().decompress(&plain, bytes_max)?),
            codec => codec.unpack(&plain, bytes_max)?,
        };
    }
    Ok(plain)
}

/// Whether a file is compressed with gzip, Zstandard or LZ4.
pub fn is_compressed(body: &[u8]) -> bool {
    Codec::of(body).is_some()
}

/// Whether a file is compressed with Zstandard or LZ4, which pprof readers do not support.
pub(crate) fn is_zstd_or_lz4(body: &[u8]) -> bool {
    matches!(Codec::of(body), Some(Codec::Zstd | Codec::Lz4))
}

/// Decompresses up to `N` leading bytes of a Zstandard or LZ4 file. Empty for any other input.
pub(crate) fn first_bytes<const N: usize>(body: &[u8]) -> Vec<u8> {
    let codec = Codec::of(body).filter(|codec| *codec != Codec::Gzip);
    codec.and_then(|codec| codec.read(body, N).ok()).unwrap_or_default()
}

impl Codec {
    fn of(body: &[u8]) -> Option<Self> {
        match body {
            [0x1f, 0x8b, ..] => Some(Self::Gzip),
            [0x28, 0xb5, 0x2f, 0xfd, ..] => Some(Self::Zstd),
            // The second magic number is that of the legacy format, which `lz4 -l` writes.
            [0x04, 0x22, 0x4d, 0x18, ..] | [0x02, 0x21, 0x4c, 0x18, ..] => Some(Self::Lz4),
            _ => None,
        }
    }

    fn unpack(self, packed: &[u8], bytes_max: usize) -> Result<Bytes, FormatError> {
        let name = if self == Self::Lz4 { "LZ4" } else { "Zstandard" };
        let plain = self.read(packed, bytes_max.saturating_add(1));
        let plain = plain.map_err(|_| {
            FormatError::malformed(format!("the {name} file is damaged or cut short, so it cannot be decompressed"))
        })?;
        if plain.len() > bytes_max { Err(DecodeError::TooLarge { limit: bytes_max }.into()) } else { Ok(plain.into()) }
    }

    /// Decompresses at most `bytes` bytes.
    fn read(self, packed: &[u8], bytes: usize) -> io::Result<Vec<u8>> {
        let mut plain = Vec::new();
        if self == Self::Lz4 {
            let mut decoder = FrameDecoder::new(packed);
            // The decoder stops after each LZ4 frame, but tools may concatenate several.
            while !decoder.get_ref().is_empty() && plain.len() < bytes {
                let left = bytes - plain.len();
                decoder.by_ref().take(left as u64).read_to_end(&mut plain)?;
            }
            return Ok(plain);
        }
        let mut decoder = zstd::stream::read::Decoder::with_buffer(packed)?;
        decoder.window_log_max(bytes.max(1).ilog2().clamp(WINDOW_LOG_MIN, WINDOW_LOG_MAX))?;
        decoder.take(bytes as u64).read_to_end(&mut plain)?;
        Ok(plain)
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use flamelake_testkit::profile::gzip;

    use super::*;

    const TEXT: &[u8] = b"main;work 5\nmain;rest 2\n";

    fn lz4(plain: &[u8]) -> Vec<u8> {
        let mut encoder = lz4_flex::frame::FrameEncoder::new(Vec::new());
        encoder.write_all(plain).unwrap();
        encoder.finish().unwrap()
    }

    fn zstd(plain: &[u8]) -> Vec<u8> {
        zstd::bulk::compress(plain, 1).unwrap()
    }

    fn seen(body: Vec<u8>, bytes_max: usize) -> Result<Vec<u8>, String> {
        decompress(&body.into(), bytes_max).map(Vec::from).map_err(|refused| refused.to_string())
    }

    #[test]
    fn what_was_packed_comes_out_again() {
        let twice = TEXT.repeat(2);
        for (packed, plain) in [
            (TEXT.to_vec(), TEXT),
            (gzip(TEXT, 1), TEXT),
            (zstd(TEXT), TEXT),
            (lz4(TEXT), TEXT),
            (lz4(&gzip(TEXT, 1)), TEXT),
            (gzip(&zstd(TEXT), 1), TEXT),
            ([lz4(TEXT), lz4(TEXT)].concat(), &twice),
            ([zstd(TEXT), zstd(TEXT)].concat(), &twice),
        ] {
            assert_eq!(seen(packed, 100).as_deref(), Ok(plain));
        }
        assert_eq!(first_bytes::<4>(&lz4(TEXT)), b"main");
        assert_eq!(first_bytes::<4>(&zstd(TEXT)), b"main");
        assert!(first_bytes::<4>(TEXT).is_empty());
    }

    #[test]
    fn bounds_hold_and_damage_is_told() {
        // Use incompressible data, so that truncation falls inside a block.
        let noise: Vec<u8> = (0..300_000_u32).flat_map(|at| at.wrapping_mul(0x9e37_79b9).to_le_bytes()).collect();
        for (packed, name) in [(lz4(&noise), "LZ4"), (zstd(&noise), "Zstandard")] {
            assert_eq!(seen(packed.clone(), noise.len()).as_ref(), Ok(&noise), "{name}");
            assert!(seen(packed.clone(), noise.len() - 1).unwrap_err().contains("size limit of"), "{name}");
            let cut = packed[..packed.len() / 2].to_vec();
            assert_eq!(
                seen(cut, noise.len()),
                Err(format!("the {name} file is damaged or cut short, so it cannot be decompressed"))
            );
        }
        let four = (0..4).fold(TEXT.to_vec(), |plain, _| zstd(&plain));
        assert_eq!(
            seen(four, 1000),
            Err("the file has more than three layers of compression, which is the limit: decompress it first"
                .to_owned())
        );
    }
}
