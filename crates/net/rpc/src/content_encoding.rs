//! Request bodies that their sender packed: which encodings are taken, and how they are unpacked within a bound. RPC methods and plain routes
//! share it, so that a client may pack in the same ways wherever it sends.

use std::io::{self, Read, Write as _};

use bytes::Bytes;
use flamelake_model::{ErrorCode, StatusError};
use flate2::write::{GzEncoder, ZlibEncoder};
use flate2::{Compression, Decompress, FlushDecompress, Status};
use http::{HeaderMap, StatusCode, header};

use crate::HttpError;

/// What a refusal names, and what the header `Accept-Encoding` of one says.
pub const ACCEPTED: &str = "gzip, deflate, zstd";

/// The largest window that a content coding may use (RFC 9659): 2²³ bytes. More would let a few bytes claim much memory.
const ZSTD_WINDOW_LOG_MAX: u32 = 23;
/// The buffer grows by at least this much.
const STEP_BYTES: usize = 16 << 10;

/// How a body is packed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ContentEncoding {
    /// RFC 1952, one member or several.
    Gzip,
    /// RFC 1950 (zlib), and the bare RFC 1951 that some clients send under this name.
    Deflate,
    /// RFC 8878, one frame or several.
    Zstd,
}

/// Why a body cannot be unpacked.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EncodingError {
    /// 415: nobody here reads that.
    #[error("unknown compression {0:?} in Content-Encoding: supported encodings are {ACCEPTED}, or none")]
    Unknown(String),
    /// 413: it is larger than it may be.
    #[error("the body is larger than {0} bytes once it is unpacked")]
    TooLarge(usize),
    /// 400: the header and the bytes disagree.
    #[error("the body is not what its Content-Encoding says: {0} is damaged, cut short or something else")]
    Damaged(&'static str),
}

impl EncodingError {
    /// How plain HTTP tells it.
    pub fn status(&self) -> StatusCode {
        match self {
            Self::Unknown(_) => StatusCode::UNSUPPORTED_MEDIA_TYPE,
            Self::TooLarge(_) => StatusCode::PAYLOAD_TOO_LARGE,
            Self::Damaged(_) => StatusCode::BAD_REQUEST,
        }
    }
}

impl From<EncodingError> for HttpError {
    fn from(error: EncodingError) -> Self {
        let code = match error {
            EncodingError::Unknown(_) => ErrorCode::Unimplemented,
            EncodingError::TooLarge(_) => ErrorCode::ResourceExhausted,
            EncodingError::Damaged(_) => ErrorCode::InvalidArgument,
        };
        Self { status: error.status(), error: StatusError::new(code, error.to_string()) }
    }
}

/// The body as it was before its sender packed it; one that is not packed costs nothing. At most `bytes_max` bytes come out.
///
/// # Errors
/// See [`EncodingError`].
pub fn unpack(headers: &HeaderMap, body: Bytes, bytes_max: usize) -> Result<Bytes, EncodingError> {
    match ContentEncoding::of(headers)? {
        // Who has nothing to send may name an encoding all the same.
        Some(encoding) if !body.is_empty() => encoding.unpack(&body, bytes_max),
        _ if body.len() > bytes_max => Err(EncodingError::TooLarge(bytes_max)),
        _ => Ok(body),
    }
}

impl ContentEncoding {
    /// What the headers say; `None` = as it is.
    ///
    /// # Errors
    /// An encoding that is not taken, or several on top of each other.
    pub fn of(headers: &HeaderMap) -> Result<Option<Self>, EncodingError> {
        let mut found = None;
        for value in headers.get_all(header::CONTENT_ENCODING) {
            let text = String::from_utf8_lossy(value.as_bytes());
            for name in text.split(',').map(str::trim).filter(|name| !name.is_empty()) {
                let encoding = match name.to_ascii_lowercase().as_str() {
                    "identity" => continue,
                    "gzip" | "x-gzip" => Self::Gzip,
                    "deflate" => Self::Deflate,
                    "zstd" => Self::Zstd,
                    _ => return Err(EncodingError::Unknown(text.into_owned())),
                };
                if found.replace(encoding).is_some() {
                    return Err(EncodingError::Unknown(text.into_owned()));
                }
            }
        }
        Ok(found)
    }

    /// As headers have it.
    pub fn name(self) -> &'static str {
        match self {
            Self::Gzip => "gzip",
            Self::Deflate => "deflate",
            Self::Zstd => "zstd",
        }
    }

    /// Unpacks all of it: a stream that breaks off is an error, never a shorter body.
    ///
    /// # Errors
    /// [`EncodingError::TooLarge`] past the bound, [`EncodingError::Damaged`].
    pub fn unpack(self, packed: &[u8], bytes_max: usize) -> Result<Bytes, EncodingError> {
        let damaged = EncodingError::Damaged(self.name());
        match self {
            Self::Gzip => read(flate2::bufread::MultiGzDecoder::new(packed), packed.len(), bytes_max),
            Self::Deflate => return inflate(packed, bytes_max),
            Self::Zstd => zstd::stream::read::Decoder::with_buffer(packed).and_then(|mut decoder| {
                decoder.window_log_max(ZSTD_WINDOW_LOG_MAX)?;
                read(decoder, packed.len(), bytes_max)
            }),
        }
        .map_err(|_| damaged)?
        .ok_or(EncodingError::TooLarge(bytes_max))
    }

    /// Packs a reply: fast rather than small.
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

/// `None`: more than may be.
fn read(packed: impl Read, packed_bytes: usize, bytes_max: usize) -> io::Result<Option<Bytes>> {
    let mut plain = Vec::with_capacity(packed_bytes.saturating_mul(2).min(bytes_max));
    packed.take((bytes_max as u64).saturating_add(1)).read_to_end(&mut plain)?;
    Ok((plain.len() <= bytes_max).then(|| plain.into()))
}

/// The readers of `flate2` end quietly where zlib breaks off, so this asks the stream itself whether it is over.
fn inflate(packed: &[u8], bytes_max: usize) -> Result<Bytes, EncodingError> {
    let damaged = EncodingError::Damaged("deflate");
    let mut stream = Decompress::new(has_zlib_header(packed));
    let mut plain = Vec::new();
    loop {
        let before = (stream.total_in(), stream.total_out());
        plain.reserve(STEP_BYTES.max(plain.len() / 2));
        let rest = usize::try_from(before.0).ok().and_then(|read| packed.get(read..)).unwrap_or_default();
        let status = stream.decompress_vec(rest, &mut plain, FlushDecompress::None).map_err(|_| damaged.clone())?;
        if plain.len() > bytes_max {
            return Err(EncodingError::TooLarge(bytes_max));
        }
        if status == Status::StreamEnd {
            return Ok(plain.into());
        }
        if (stream.total_in(), stream.total_out()) == before {
            return Err(damaged);
        }
    }
}

/// Method 8, and a check number that makes the first two bytes a multiple of 31.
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

    fn sent(encoding: &str, body: Vec<u8>, bytes_max: usize) -> Result<Bytes, EncodingError> {
        let mut headers = HeaderMap::new();
        headers.insert(header::CONTENT_ENCODING, HeaderValue::from_str(encoding).unwrap());
        unpack(&headers, body.into(), bytes_max)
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
        assert_eq!(unpack(&HeaderMap::new(), Bytes::from_static(TEXT), 100).as_deref(), Ok(TEXT));
        assert_eq!(sent("zstd", Vec::new(), 100).as_deref(), Ok(&[][..]));
    }

    #[test]
    fn nothing_is_cut_short_quietly() {
        for kind in ["gzip", "deflate", "bare", "zstd"] {
            let name = if kind == "bare" { "deflate" } else { kind };
            let whole = packed(kind, &TEXT.repeat(400));
            let broken = whole[..whole.len() - 5].to_vec();
            assert_eq!(sent(name, broken, 1 << 20), Err(EncodingError::Damaged(name)), "{kind}");
            assert_eq!(sent(name, whole, 9_000), Err(EncodingError::TooLarge(9_000)), "{kind}");
        }
        assert_eq!(sent("gzip", TEXT.to_vec(), 100), Err(EncodingError::Damaged("gzip")));
    }

    #[test]
    fn other_encodings_are_refused_by_name() {
        for unknown in ["br", "snappy", "gzip, gzip", "gzip, br"] {
            let error = sent(unknown, TEXT.to_vec(), 100).unwrap_err();
            assert_eq!((error.status().as_u16(), &error), (415, &EncodingError::Unknown(unknown.to_owned())));
            assert!(error.to_string().ends_with("supported encodings are gzip, deflate, zstd, or none"), "{error}");
        }
    }
}
