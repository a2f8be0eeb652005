//! Reads a JFR chunk: header, events, constants and metadata. Each chunk is self-contained.

use crate::FormatError;
use crate::jfr::metadata::Classes;
use crate::jfr::pools::Pools;
use crate::jfr::reader::{Reader, invalid_recording};

const MAGIC: &[u8] = b"FLR\0";
const HEADER_BYTES: usize = 68;
/// The header flag for varint-encoded integers.
const FLAG_COMPRESSED: u8 = 1;

/// The unparsed bytes of a complete chunk, and its header.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RawChunk<'a> {
    bytes: &'a [u8],
    header: &'a [u8; HEADER_BYTES],
}

impl<'a> RawChunk<'a> {
    /// Splits the next chunk off a recording. `None` if the profiler never finished the chunk, or the file is truncated inside it.
    pub(crate) fn split(rest: &mut &'a [u8]) -> Result<Option<Self>, FormatError> {
        if !Self::starts(rest) {
            return Err(FormatError::malformed("this is not a JFR recording: it does not start with FLR"));
        }
        let Some(header) = rest.first_chunk::<HEADER_BYTES>() else { return Ok(None) };
        match (u16::from_be_bytes([header[4], header[5]]), u16::from_be_bytes([header[6], header[7]])) {
            (1 | 2, _) => {}
            (0, minor) => {
                return Err(FormatError::malformed(format!(
                    "this is a JFR recording of version 0.{minor}, as Oracle's JDK 7 and 8 write it, and cannot be read: record with \
                     OpenJDK 8u262 or later, JDK 11 or later, or async-profiler"
                )));
            }
            (major, minor) => {
                return Err(FormatError::malformed(format!(
                    "JFR version {major}.{minor} is unknown: versions 1 and 2 can be read"
                )));
            }
        }
        if header[HEADER_BYTES - 1] & FLAG_COMPRESSED == 0 {
            return invalid_recording("it uses uncompressed integers, which are not supported");
        }
        let size = usize::try_from(number(header, 8)).unwrap_or_default();
        let Some((bytes, after)) = rest.split_at_checked(size).filter(|_| size >= HEADER_BYTES) else {
            return Ok(None);
        };
        *rest = after;
        Ok(Some(Self { bytes, header }))
    }

    /// Whether `rest` begins with the magic bytes of a JFR chunk. If `rest` is shorter than the magic bytes, only the available bytes are
    /// compared.
    pub(crate) fn starts(rest: &[u8]) -> bool {
        rest.iter().zip(MAGIC).all(|(byte, magic)| byte == magic)
    }

    /// Whether the file was copied while the JVM was still writing this chunk. The chunk's header then covers only the events that had been
    /// flushed before the copy.
    pub(crate) fn is_open(&self) -> bool {
        const STATE: usize = 64;
        self.header[STATE] != 0
    }

    /// Returns the start and end of the chunk, in nanoseconds since the epoch.
    pub(crate) fn time_ns(&self) -> (i64, i64) {
        let start = number(self.header, 32);
        (start, start.saturating_add(number(self.header, 40).max(0)))
    }
}

/// A chunk with its metadata and constant pools parsed.
#[derive(Debug)]
pub(crate) struct Chunk<'a> {
    pub(crate) events: &'a [u8],
    pub(crate) classes: Classes,
    pub(crate) pools: Pools<'a>,
    /// Frequency of the clock that times the events.
    pub(crate) ticks_per_s: i64,
}

impl<'a> Chunk<'a> {
    /// Parses the metadata and the constant pools of a chunk.
    pub(crate) fn read(raw: RawChunk<'a>) -> Result<Self, FormatError> {
        let RawChunk { bytes: chunk, header } = raw;
        let offset = |at| usize::try_from(number(header, at)).unwrap_or(usize::MAX);
        let pools = offset(16);
        let metadata = offset(24);
        let Some(bytes) = chunk.get(metadata..) else {
            return invalid_recording("the metadata offset points outside its chunk");
        };
        let mut reader = Reader::new(bytes);
        reader.varint()?;
        if reader.varint()? != 0 {
            return invalid_recording("the metadata offset does not point to a metadata event");
        }
        let classes = Classes::read(&mut reader)?;
        let pools = Pools::read(chunk, pools, &classes)?;
        let ticks_per_s = Some(number(header, 56)).filter(|ticks| *ticks > 0).unwrap_or(1_000_000_000);
        Ok(Self { events: &chunk[HEADER_BYTES..], classes, pools, ticks_per_s })
    }
}

fn number(header: &[u8; HEADER_BYTES], at: usize) -> i64 {
    header[at..].first_chunk::<8>().copied().map_or(0, i64::from_be_bytes)
}
