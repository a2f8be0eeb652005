//! Decompresses request bodies within a size limit. RPC methods and plain routes share this code, so that every route supports the same
//! encodings.

use std::io::{self, Read, Write as _};

use bytes::Bytes;
use flamelake_model::{ErrorCode, StatusError};
use flate2::write::{GzEncoder, ZlibEncoder};
use flate2::{Compression, Decompress, FlushDecompress, Status};
use http::{HeaderMap, StatusCode, header};

use crate::HttpError;

/// The supported values of `Content-Encoding`. A 415 response lists them in its error message and in its `Accept-Encoding` header.
pub(crate) const ACCEPTED_ENCODINGS: &str = "gzip, deflate, zstd";

/// The largest zstd window that a content coding may use (RFC 9659): 2²³ bytes. With a larger one, a few bytes of input could allocate a
/// lot of memory.
const ZSTD_WINDOW_LOG_MAX: u32 = 23;
/// The minimum amount by which the output buffer grows.
const STEP_BYTES: usize = 16 << 10;

/// The compression of a body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ContentEncoding {
    /// Gzip (RFC 1952). Several concatenated gzip streams are accepted too.
    Gzip,
    /// Deflate with a zlib header (RFC 1950). Raw deflate without the header (RFC 1951) is accepted too, because some clients send it under
    /// the same name.
    Deflate,
    /// Zstandard (RFC 8878). Several concatenated zstd frames are accepted too.
    Zstd,
}

/// Why a body cannot be decompressed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BodyDecompressionError {
    /// The encoding is not supported (415).
    #[error("unknown compression {0:?} in Content-Encoding: supported encodings are {ACCEPTED_ENCODINGS}, or none")]
    Unknown(String),
    /// The decompressed body exceeds the limit (413).
    #[error("the body is larger than {0} bytes after decompression")]
    TooLarge(usize),
    /// The body is not valid in the declared encoding (400).
    #[error("the body does not match its Content-Encoding: it is not valid {0} data, or it is truncated")]
    Damaged(&'static str),
}

impl BodyDecompressionError {
    /// The HTTP status for this error.
    pub fn status(&self) -> StatusCode {
        match self {
            Self::Unknown(_) => StatusCode::UNSUPPORTED_MEDIA_TYPE,
            Self::TooLarge(_) => StatusCode::PAYLOAD_TOO_LARGE,
            Self::Damaged(_) => StatusCode::BAD_REQUEST,
        }
    }
}

impl From<BodyDecompressionError> for HttpError {
    fn from(error: BodyDecompressionError) -> Self {
        let code = match error {
            BodyDecompressionError::Unknown(_) => ErrorCode::Unimplemented,
            BodyDecompressionError::TooLarge(_) => ErrorCode::ResourceExhausted,
            BodyDecompressionError::Damaged(_) => ErrorCode::InvalidArgument,
        };
        Self { status: error.status(), error: StatusError::new(code, error.to_string()) }
    }
}

/// Decompresses a body to at most `bytes_max` bytes, as its headers specify. An uncompressed body is returned without a copy.
///
/// # Errors
/// Fails if the encoding is unsupported, the body is invalid, or the output exceeds `bytes_max`. See [`BodyDecompressionError`].
pub fn decompress_body(headers: &HeaderMap, body: Bytes, bytes_max: usize) -> Result<Bytes, BodyDecompressionError> {
    match ContentEncoding::from_headers(headers)? {
        // A client may declare an encoding even for an empty body.
        Some(encoding) if !body.is_empty() => encoding.decompress(&body, bytes_max),
        _ if body.len() > bytes_max => Err(BodyDecompressionError::TooLarge(bytes_max)),
        _ => Ok(body),
    }
}

impl ContentEncoding {
    /// Parses `Content-Encoding`. Returns `None` if the body is not compressed.
    ///
    /// # Errors
    /// Fails if an encoding is not supported, or if several are applied on top of each other.
    pub fn from_headers(headers: &HeaderMap) -> Result<Option<Self>, BodyDecompressionError> {
        let mut found = None;
        for value in headers.get_all(header::CONTENT_ENCODING) {
            let text = String::from_utf8_lossy(value.as_bytes());
            for name in text.split(',').map(str::trim).filter(|name| !name.is_empty()) {
                let encoding = match name.to_ascii_lowercase().as_str() {
                    "identity" => continue,
                    "gzip" | "x-gzip" => Self::Gzip,
                    "deflate" => Self::Deflate,
                    "zstd" => Self::Zstd,
                    _ => return Err(BodyDecompressionError::Unknown(text.into_owned())),
                };
                if found.replace(encoding).is_some() {
                    return Err(BodyDecompressionError::Unknown(text.into_owned()));
                }
            }
        }
        Ok(found)
    }

    /// The name of the encoding in headers.
    pub fn name(self) -> &'static str {
        match self {
            Self::Gzip => "gzip",
            Self::Deflate => "deflate",
            Self::Zstd => "zstd",
        }
    }

    /// Decompresses the whole input. A truncated stream is an error, never a shorter body.
    ///
    /// # Errors
    /// Fails with [`BodyDecompressionError::TooLarge`] if the output exceeds `bytes_max`, and [`BodyDecompressionError::Damaged`] if the
    /// input is invalid.
    pub fn decompress(self, compressed: &[u8], bytes_max: usize) -> Result<Bytes, BodyDecompressionError> {
        let damaged = BodyDecompressionError::Damaged(self.name());
        match self {
            Self::Gzip => read(flate2::bufread::MultiGzDecoder::new(compressed), compressed.len(), bytes_max),
            Self::Deflate => return inflate(compressed, bytes_max),
            Self::Zstd => zstd::stream::read::Decoder::with_buffer(compressed).and_then(|mut decoder| {
                decoder.window_log_max(ZSTD_WINDOW_LOG_MAX)?;
                read(decoder, compressed.len(), bytes_max)
            }),
        }
        .map_err(|_| damaged)?
        .ok_or(BodyDecompressionError::TooLarge(bytes_max))
    }

    /// Compresses a response, favouring speed over size.
    pub(crate) fn pack(self, plain: &[u8]) -> io::Result<Bytes> {
        let packed = Vec::with_capacity(plain.len() / 2 + 64);
        Ok(match self {
            Self::Gzip => {
                let mut out = GzEncoder::new(packed, Compression::fast());
                out.write_all(plain)?;
                out.finish()?
            }
            Self::Deflate => {
                let mut out = ZlibEncoder::new(packed, Compression::fast());
                out.write_all(plain)?;
                out.finish()?
            }
            Self::Zstd => zstd::bulk::compress(plain, 1)?,
        }
        .into())
    }
}

/// Reads all output of a decompressor. Returns `None` if the output exceeds `bytes_max`.
fn read(packed: impl Read, packed_bytes: usize, bytes_max: usize) -> io::Result<Option<Bytes>> {
    let mut plain = Vec::with_capacity(packed_bytes.saturating_mul(2).min(bytes_max));
    packed.take((bytes_max as u64).saturating_add(1)).read_to_end(&mut plain)?;
    Ok((plain.len() <= bytes_max).then(|| plain.into()))
}

/// Decompresses a `deflate` body to at most `bytes_max` bytes. It uses the low-level decompressor and checks for the end of the stream,
/// because the readers of `flate2` treat a truncated zlib stream as complete.
fn inflate(packed: &[u8], bytes_max: usize) -> Result<Bytes, BodyDecompressionError> {
    let damaged = BodyDecompressionError::Damaged("deflate");
    let mut stream = Decompress::new(has_zlib_header(packed));
    let mut plain = Vec::new();
    loop {
        let before = (stream.total_in(), stream.total_out());
        plain.reserve(STEP_BYTES.max(plain.len() / 2));
        let rest = usize::try_from(before.0).ok().and_then(|read| packed.get(read..)).unwrap_or_default();
        let status = stream.decompress_vec(rest, &mut plain, FlushDecompress::None).map_err(|_| damaged.clone())?;
        if plain.len() > bytes_max {
            return Err(BodyDecompressionError::TooLarge(bytes_max));
        }
        if status == Status::StreamEnd {
            return Ok(plain.into());
        }
        if (stream.total_in(), stream.total_out()) == before {
            return Err(damaged);
        }
    }
}

/// Whether `packed` starts with a zlib header. Such a header has compression method 8, and its two bytes, read as one number, are a
/// multiple of 31.
fn has_zlib_header(packed: &[u8]) -> bool {
    matches!(packed, [method, flags, ..] if method & 0x0f == 8 && u16::from_be_bytes([*method, *flags]) % 31 == 0)
}

#[cfg(test)]
mod tests {
    use http::HeaderValue;

    use super::*;

    const TEXT: &[u8] = b"main;work 5\nmain;rest 2\n";

    fn packed(name: &str, text: &[u8]) -> Vec<u8> {
        let pack = |encoding: ContentEncoding| encoding.pack(text).unwrap().to_vec();
        match name {
            "gzip" => pack(ContentEncoding::Gzip),
            "deflate" => pack(ContentEncoding::Deflate),
            "zstd" => pack(ContentEncoding::Zstd),
            "bare" => {
                let mut out = flate2::write::DeflateEncoder::new(Vec::new(), Compression::fast());
                out.write_all(text).unwrap();
                out.finish().unwrap()
            }
            _ => text.to_vec(),
        }
    }

    fn sent(encoding: &str, body: Vec<u8>, bytes_max: usize) -> Result<Bytes, BodyDecompressionError> {
        let mut headers = HeaderMap::new();
        headers.insert(header::CONTENT_ENCODING, HeaderValue::from_str(encoding).unwrap());
        decompress_body(&headers, body.into(), bytes_max)
    }

    #[test]
    fn what_was_packed_comes_out_again() {
        for (encoding, kind) in [
            ("gzip", "gzip"),
            ("X-GZip", "gzip"),
            ("deflate", "deflate"),
            ("deflate", "bare"),
            ("zstd", "zstd"),
            ("identity", ""),
            ("identity, zstd", "zstd"),
            ("", ""),
        ] {
            assert_eq!(sent(encoding, packed(kind, TEXT), TEXT.len()).as_deref(), Ok(TEXT), "{encoding} {kind}");
        }
        let twice = [packed("gzip", TEXT), packed("gzip", TEXT)].concat();
        assert_eq!(sent("gzip", twice, 100).unwrap().len(), 2 * TEXT.len());
        assert_eq!(decompress_body(&HeaderMap::new(), Bytes::from_static(TEXT), 100).as_deref(), Ok(TEXT));
        assert_eq!(sent("zstd", Vec::new(), 100).as_deref(), Ok(&[][..]));
    }

    #[test]
    fn nothing_is_cut_short_quietly() {
        for kind in ["gzip", "deflate", "bare", "zstd"] {
            let name = if kind == "bare" { "deflate" } else { kind };
            let whole = packed(kind, &TEXT.repeat(400));
            let broken = whole[..whole.len() - 5].to_vec();
            assert_eq!(sent(name, broken, 1 << 20), Err(BodyDecompressionError::Damaged(name)), "{kind}");
            assert_eq!(sent(name, whole, 9_000), Err(BodyDecompressionError::TooLarge(9_000)), "{kind}");
        }
        assert_eq!(sent("gzip", TEXT.to_vec(), 100), Err(BodyDecompressionError::Damaged("gzip")));
    }

    #[test]
    fn other_encodings_are_refused_by_name() {
        for unknown in ["br", "snappy", "gzip, gzip", "gzip, br"] {
            let error = sent(unknown, TEXT.to_vec(), 100).unwrap_err();
            assert_eq!((error.status().as_u16(), &error), (415, &BodyDecompressionError::Unknown(unknown.to_owned())));
            assert!(error.to_string().ends_with("supported encodings are gzip, deflate, zstd, or none"), "{error}");
        }
    }
}
