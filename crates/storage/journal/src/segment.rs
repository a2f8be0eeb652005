//! A segment of the write-ahead log: a group of pushes that are made durable together (docs/design/log.md#format-version-1).
//!
//! The body is encoded as soon as the group of pushes is complete. The segment number and the log's id (the epoch) are added only just
//! before the write. They are not known earlier, because the number of a failed write is reused.
//!
//! Decoding never panics, and the size of the input limits how much memory it allocates.

use bytes::{BufMut, Bytes};
use flamelake_model::TenantId;
use ulid::Ulid;

/// Size of a segment's header in bytes.
pub(crate) const HEADER_BYTES: usize = 44;
/// Size of the checksum at the end of a segment in bytes.
pub(crate) const TRAILER_BYTES: usize = 4;
/// First bytes of every segment.
pub(crate) const MAGIC: [u8; 4] = *b"FLJS";
/// Maximum size of a decompressed body.
pub(crate) const BODY_BYTES_MAX: usize = 256 << 20;

const VERSION: u8 = 1;
const KIND_SEGMENT: u8 = 1;
const KIND_TOMBSTONE: u8 = 2;
const CODEC_STORED: u8 = 0;
const CODEC_LZ4: u8 = 1;
/// The highest compression ratio that LZ4 can reach.
const LZ4_RATIO_MAX: usize = 255;
/// The encoder keeps buffers of this size for reuse. It keeps larger ones only as long as the segments fill a quarter of them.
const KEPT_BYTES: usize = 2 << 20;
/// Larger buffers than this are never kept.
const KEPT_BYTES_MAX: usize = 8 << 20;

/// The encoded profiles of one push for one tenant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JournalEntry {
    /// The tenant that pushed the profiles.
    pub tenant: TenantId,
    /// The profiles, each encoded as a *frame* (the form in which a distributor sends it to an ingester). The log does not interpret them.
    pub frames: Vec<Bytes>,
}

impl JournalEntry {
    /// Returns the encoded size of the entry, including framing. Limits are checked against it.
    pub fn encoded_len(&self) -> usize {
        8 + self.tenant.as_str().len() + self.frames.iter().map(|frame| 4 + frame.len()).sum::<usize>()
    }
}

/// A decoded segment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WriteAheadLogSegment {
    /// The id of the log to which the segment was written. Each run of an ingester has a new one.
    pub epoch: Ulid,
    /// The segment's number within its log.
    pub seq: u64,
    /// Name of the ingester.
    pub ingester: String,
    /// Whether this segment is the end marker of its log. It then has no entries, and no segment can follow it.
    pub tombstone: bool,
    /// The entries. Those of each tenant are in order of arrival.
    pub entries: Vec<JournalEntry>,
}

/// Why bytes are not a valid segment.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LogSegmentDecodeError {
    /// The input is shorter than the header, or than the lengths in it.
    #[error("the log segment is truncated")]
    Truncated,
    /// The input does not start with the magic bytes.
    #[error("the data is not a log segment: it does not start with the expected magic bytes")]
    Magic,
    /// The segment was written by a later release of Flamelake.
    #[error(
        "the log segment has format version {version}, but this release reads only version {VERSION}: upgrade Flamelake"
    )]
    Version {
        /// The format version in the segment's header.
        version: u8,
    },
    /// A checksum does not match.
    #[error("the log segment is corrupt: the checksum of the {part} does not match")]
    Checksum {
        /// The part whose checksum does not match: `header` or `segment`.
        part: &'static str,
    },
    /// The checksums match, but the content is invalid.
    #[error("a segment (batch of pushes) in the write-ahead log is malformed and cannot be read: {what}")]
    Malformed {
        /// What is wrong with the content.
        what: &'static str,
    },
}

/// A segment header whose checksum has been verified.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Header {
    pub(crate) epoch: Ulid,
    pub(crate) seq: u64,
    pub(crate) stored_bytes: usize,
    raw_bytes: usize,
    codec: u8,
    tombstone: bool,
}

impl Header {
    /// Returns the size of the whole segment.
    pub(crate) fn total_bytes(&self) -> usize {
        HEADER_BYTES + self.stored_bytes + TRAILER_BYTES
    }

    pub(crate) fn parse(bytes: &[u8]) -> Result<Self, LogSegmentDecodeError> {
        let header: &[u8; HEADER_BYTES] = bytes.first_chunk().ok_or(LogSegmentDecodeError::Truncated)?;
        if header[..4] != MAGIC {
            return Err(LogSegmentDecodeError::Magic);
        }
        if crc32c::crc32c(&header[..40]) != u32_at(header, 40) {
            return Err(LogSegmentDecodeError::Checksum { part: "header" });
        }
        if header[4] != VERSION {
            return Err(LogSegmentDecodeError::Version { version: header[4] });
        }
        let tombstone = match header[5] {
            KIND_SEGMENT => false,
            KIND_TOMBSTONE => true,
            _ => return Err(LogSegmentDecodeError::Malformed { what: "its header has an unknown segment type" }),
        };
        let mut epoch = [0; 16];
        epoch.copy_from_slice(&header[8..24]);
        let mut seq = [0; 8];
        seq.copy_from_slice(&header[24..32]);
        Ok(Self {
            epoch: Ulid::from_bytes(epoch),
            seq: u64::from_le_bytes(seq),
            stored_bytes: u32_at(header, 32) as usize,
            raw_bytes: u32_at(header, 36) as usize,
            codec: header[6],
            tombstone,
        })
    }
}

fn u32_at(bytes: &[u8; HEADER_BYTES], at: usize) -> u32 {
    u32::from_le_bytes([bytes[at], bytes[at + 1], bytes[at + 2], bytes[at + 3]])
}

impl WriteAheadLogSegment {
    /// Decodes the segment at the start of `bytes`, and ignores what follows it.
    pub fn decode(bytes: &[u8]) -> Result<Self, LogSegmentDecodeError> {
        let header = check(bytes)?;
        let stored = &bytes[HEADER_BYTES..HEADER_BYTES + header.stored_bytes];
        let body = unpack(&header, stored)?;
        let (ingester, entries) = Body { bytes: body }.parse()?;
        let Header { epoch, seq, tombstone, .. } = header;
        if tombstone && !entries.is_empty() {
            return Err(LogSegmentDecodeError::Malformed { what: "it is an end marker, but contains entries" });
        }
        Ok(Self { epoch, seq, ingester, tombstone, entries })
    }

    /// Encodes a tombstone, which is an empty segment that marks the end of a log.
    pub fn encode_end_of_log_marker(ingester_name: &str, log_epoch: Ulid, segment_number: u64) -> Bytes {
        PackedBody::pack(ingester_name, &[]).stamp(KIND_TOMBSTONE, log_epoch, segment_number)
    }

    /// Whether `bytes` start with a valid end marker (tombstone), the empty segment that ends a log.
    pub fn is_end_of_log_marker(bytes: &[u8]) -> bool {
        check(bytes).is_ok_and(|header| header.tombstone)
    }
}

/// Parses the header and verifies both checksums, without decompressing the body.
pub(crate) fn check(bytes: &[u8]) -> Result<Header, LogSegmentDecodeError> {
    let header = Header::parse(bytes)?;
    let end = HEADER_BYTES + header.stored_bytes;
    let trailer: &[u8; TRAILER_BYTES] =
        bytes.get(end..).and_then(<[u8]>::first_chunk).ok_or(LogSegmentDecodeError::Truncated)?;
    if crc32c::crc32c(&bytes[..end]) != u32::from_le_bytes(*trailer) {
        return Err(LogSegmentDecodeError::Checksum { part: "segment" });
    }
    Ok(header)
}

fn unpack(header: &Header, stored: &[u8]) -> Result<Bytes, LogSegmentDecodeError> {
    let raw_bytes = header.raw_bytes;
    match header.codec {
        CODEC_STORED if raw_bytes == stored.len() => Ok(Bytes::copy_from_slice(stored)),
        CODEC_LZ4 if raw_bytes <= BODY_BYTES_MAX && raw_bytes <= stored.len().saturating_mul(LZ4_RATIO_MAX) => {
            let mut raw = vec![0; raw_bytes];
            match lz4_flex::block::decompress_into(stored, &mut raw) {
                Ok(written) if written == raw_bytes => Ok(Bytes::from(raw)),
                _ => Err(LogSegmentDecodeError::Malformed { what: "its body cannot be decompressed" }),
            }
        }
        CODEC_STORED | CODEC_LZ4 => {
            Err(LogSegmentDecodeError::Malformed { what: "its header has an impossible body length" })
        }
        _ => Err(LogSegmentDecodeError::Malformed { what: "its header has an unknown compression codec" }),
    }
}

/// The encoded body of a segment, with space for the header in front. Only the log's id (the epoch) and the segment number are still
/// missing.
#[derive(Debug)]
pub(crate) struct PackedBody {
    bytes: Vec<u8>,
    raw_bytes: u32,
    codec: u8,
}

/// Encodes and compresses the bodies of segments in reusable buffers. Fresh buffers would have to be zeroed and paged in for each segment.
#[derive(Debug, Default)]
pub(crate) struct Packer {
    raw: Vec<u8>,
    compressed: Vec<u8>,
}

impl Packer {
    /// Encodes and compresses entries. The caller must keep them within [`BODY_BYTES_MAX`].
    pub(crate) fn pack(&mut self, ingester: &str, entries: &[JournalEntry]) -> PackedBody {
        let Self { raw, compressed } = self;
        raw.clear();
        raw.reserve_exact(body_bytes_max(ingester, entries));
        write_body(ingester, entries, raw);
        let room = lz4_flex::block::get_maximum_output_size(raw.len());
        if compressed.len() < room {
            *compressed = vec![0; room];
        }
        let (codec, body) = match lz4_flex::block::compress_into(raw, compressed) {
            Ok(len) if len < raw.len() => (CODEC_LZ4, &compressed[..len]),
            _ => (CODEC_STORED, &raw[..]),
        };
        let mut bytes = Vec::with_capacity(HEADER_BYTES + body.len() + TRAILER_BYTES);
        bytes.put_bytes(0, HEADER_BYTES);
        bytes.put_slice(body);
        let raw_bytes = u32::try_from(raw.len()).expect("bounded by the caller");
        if raw.capacity() > (4 * raw.len()).clamp(KEPT_BYTES, KEPT_BYTES_MAX) {
            *self = Self::default();
        }
        PackedBody { bytes, raw_bytes, codec }
    }
}

impl PackedBody {
    /// Encodes and compresses the body of one segment, without reusing buffers; see [`Packer::pack`].
    pub(crate) fn pack(ingester: &str, entries: &[JournalEntry]) -> Self {
        Packer::default().pack(ingester, entries)
    }

    /// Encodes the body of one segment without compression. The caller must keep the entries within [`BODY_BYTES_MAX`].
    pub(crate) fn without_compression(ingester: &str, entries: &[JournalEntry]) -> Self {
        let mut bytes = Vec::with_capacity(HEADER_BYTES + body_bytes_max(ingester, entries) + TRAILER_BYTES);
        bytes.put_bytes(0, HEADER_BYTES);
        write_body(ingester, entries, &mut bytes);
        let raw_bytes = u32::try_from(bytes.len() - HEADER_BYTES).expect("bounded by the caller");
        Self { bytes, raw_bytes, codec: CODEC_STORED }
    }

    /// Adds the header and the checksum, and returns the finished segment.
    pub(crate) fn finish(self, epoch: Ulid, seq: u64) -> Bytes {
        self.stamp(KIND_SEGMENT, epoch, seq)
    }

    fn stamp(mut self, kind: u8, epoch: Ulid, seq: u64) -> Bytes {
        let stored = u32::try_from(self.bytes.len() - HEADER_BYTES).expect("bounded by the caller");
        let mut header = [0u8; HEADER_BYTES];
        let mut rest = &mut header[..];
        rest.put_slice(&MAGIC);
        rest.put_slice(&[VERSION, kind, self.codec, 0]);
        rest.put_slice(&epoch.to_bytes());
        rest.put_u64_le(seq);
        rest.put_u32_le(stored);
        rest.put_u32_le(self.raw_bytes);
        let crc = crc32c::crc32c(&header[..40]);
        header[40..].copy_from_slice(&crc.to_le_bytes());
        self.bytes[..HEADER_BYTES].copy_from_slice(&header);
        let crc = crc32c::crc32c(&self.bytes);
        self.bytes.put_u32_le(crc);
        Bytes::from(self.bytes)
    }
}

/// Returns the maximum size of what [`write_body`] appends. Each entry counts its tenant's name, which is written only once.
fn body_bytes_max(ingester: &str, entries: &[JournalEntry]) -> usize {
    let entry_bytes: usize = entries.iter().map(|entry| 1 + entry.encoded_len()).sum();
    10 + ingester.len() + entry_bytes
}

/// Appends the uncompressed body to `raw`.
fn write_body(ingester: &str, entries: &[JournalEntry], raw: &mut Vec<u8>) {
    let mut tenants: Vec<&TenantId> = entries.iter().map(|entry| &entry.tenant).collect();
    tenants.sort_unstable();
    tenants.dedup();
    raw.put_u16_le(u16::try_from(ingester.len()).expect("ingester names are short"));
    raw.put_slice(ingester.as_bytes());
    raw.put_u32_le(tenants.len() as u32);
    for tenant in &tenants {
        raw.put_u8(u8::try_from(tenant.as_str().len()).expect("tenant ids have at most 150 bytes"));
        raw.put_slice(tenant.as_str().as_bytes());
    }
    raw.put_u32_le(entries.len() as u32);
    for entry in entries {
        let tenant = tenants.binary_search(&&entry.tenant).expect("listed above");
        raw.put_u32_le(tenant as u32);
        raw.put_u32_le(entry.frames.len() as u32);
        for frame in &entry.frames {
            raw.put_u32_le(frame.len() as u32);
            raw.put_slice(frame);
        }
    }
}

/// A cursor over the decompressed body of a segment. The encoded profiles that it returns are slices of the body, not copies.
struct Body {
    bytes: Bytes,
}

impl Body {
    fn parse(mut self) -> Result<(String, Vec<JournalEntry>), LogSegmentDecodeError> {
        let length = self.u16()?;
        let ingester = self.text(length)?;
        let tenants = self.list(1, |body| {
            let length = usize::from(body.take(1)?[0]);
            let text = body.text(length)?;
            TenantId::parse(&text)
                .map_err(|_| LogSegmentDecodeError::Malformed { what: "it contains an invalid tenant id" })
        })?;
        let entries = self.list(8, |body| {
            let tenant = body.u32()? as usize;
            let tenant = tenants
                .get(tenant)
                .ok_or(LogSegmentDecodeError::Malformed {
                    what: "an entry refers to a tenant that the segment does not list",
                })?
                .clone();
            let frames = body.list(4, |body| {
                let length = body.u32()? as usize;
                body.take(length)
            })?;
            Ok(JournalEntry { tenant, frames })
        })?;
        Ok((ingester, entries))
    }

    /// Parses a count, followed by that number of items. `item_bytes_min` is used to reject an impossible count before allocating.
    fn list<T>(
        &mut self,
        item_bytes_min: usize,
        mut item: impl FnMut(&mut Self) -> Result<T, LogSegmentDecodeError>,
    ) -> Result<Vec<T>, LogSegmentDecodeError> {
        let count = self.u32()? as usize;
        if count > self.bytes.len() / item_bytes_min {
            return Err(LogSegmentDecodeError::Truncated);
        }
        (0..count).map(|_| item(self)).collect()
    }

    fn take(&mut self, count: usize) -> Result<Bytes, LogSegmentDecodeError> {
        if count > self.bytes.len() { Err(LogSegmentDecodeError::Truncated) } else { Ok(self.bytes.split_to(count)) }
    }

    fn u16(&mut self) -> Result<usize, LogSegmentDecodeError> {
        let bytes = self.take(2)?;
        Ok(usize::from(u16::from_le_bytes([bytes[0], bytes[1]])))
    }

    fn u32(&mut self) -> Result<u32, LogSegmentDecodeError> {
        let bytes = self.take(4)?;
        Ok(u32::from_le_bytes([bytes[0], bytes[1], bytes[2], bytes[3]]))
    }

    fn text(&mut self, length: usize) -> Result<String, LogSegmentDecodeError> {
        let bytes = self.take(length)?;
        String::from_utf8(bytes.to_vec())
            .map_err(|_| LogSegmentDecodeError::Malformed { what: "it contains a name that is not valid UTF-8" })
    }
}

#[cfg(test)]
mod fuzz;

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn entries() -> impl Strategy<Value = Vec<JournalEntry>> {
        let frame = proptest::collection::vec(any::<u8>(), 0..40).prop_map(Bytes::from);
        let entry = ("[a-c]{1,2}", proptest::collection::vec(frame, 0..4));
        let entry =
            entry.prop_map(|(tenant, frames)| JournalEntry { tenant: TenantId::parse(&tenant).unwrap(), frames });
        proptest::collection::vec(entry, 0..6)
    }

    fn encode(entries: &[JournalEntry]) -> Bytes {
        PackedBody::pack("one", entries).finish(Ulid::from_parts(7, 8), 9)
    }

    proptest! {
        #[test]
        fn what_was_written_is_read(entries in entries()) {
            let segment = WriteAheadLogSegment::decode(&encode(&entries)).unwrap();
            prop_assert_eq!(&segment.ingester, "one");
            prop_assert_eq!((segment.epoch, segment.seq, segment.tombstone), (Ulid::from_parts(7, 8), 9, false));
            prop_assert_eq!(segment.entries, entries);
        }

        #[test]
        fn a_body_without_compression_is_read_and_fits_its_estimate(entries in entries()) {
            let bytes = PackedBody::without_compression("one", &entries).finish(Ulid::from_parts(7, 8), 9);
            prop_assert!(bytes.len() <= HEADER_BYTES + body_bytes_max("one", &entries) + TRAILER_BYTES);
            prop_assert_eq!(WriteAheadLogSegment::decode(&bytes).unwrap().entries, entries);
        }

        #[test]
        fn nothing_of_a_body_is_in_the_next(bodies in proptest::collection::vec(entries(), 2..5)) {
            let mut packer = Packer::default();
            for entries in bodies {
                prop_assert_eq!(packer.pack("one", &entries).finish(Ulid::from_parts(7, 8), 9), encode(&entries));
            }
        }

        #[test]
        fn any_flipped_bit_is_found(entries in entries(), at in any::<proptest::sample::Index>(), bit in 0u32..8) {
            let mut bytes = encode(&entries).to_vec();
            let at = at.index(bytes.len());
            bytes[at] ^= 1u8 << bit;
            prop_assert!(WriteAheadLogSegment::decode(&bytes).is_err());
        }

        #[test]
        fn random_bytes_never_panic(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
            let _ = WriteAheadLogSegment::decode(&bytes);
            let _ = Body { bytes: Bytes::from(bytes.clone()) }.parse();
            let mut dressed = PackedBody::pack("x", &[]);
            dressed.bytes.truncate(HEADER_BYTES);
            dressed.bytes.extend_from_slice(&bytes);
            dressed.raw_bytes = 1000;
            dressed.codec = CODEC_LZ4;
            prop_assert!(WriteAheadLogSegment::decode(&dressed.finish(Ulid::nil(), 1)).is_err());
        }
    }

    #[test]
    fn a_cut_segment_is_refused_at_every_length() {
        let bytes =
            encode(&[JournalEntry { tenant: TenantId::anonymous(), frames: vec![Bytes::from_static(b"frame")] }]);
        for end in 0..bytes.len() {
            assert!(WriteAheadLogSegment::decode(&bytes[..end]).is_err(), "{end}");
        }
    }

    #[test]
    fn a_later_version_is_named() {
        let mut bytes = encode(&[]).to_vec();
        bytes[4] = 2;
        let crc = crc32c::crc32c(&bytes[..40]);
        bytes[40..44].copy_from_slice(&crc.to_le_bytes());
        assert_eq!(WriteAheadLogSegment::decode(&bytes), Err(LogSegmentDecodeError::Version { version: 2 }));
    }

    #[test]
    fn repeated_bytes_are_packed() {
        let frame = Bytes::from(vec![7; 100_000]);
        let bytes = encode(&[JournalEntry { tenant: TenantId::anonymous(), frames: vec![frame] }]);
        assert!(bytes.len() < 1_000, "{}", bytes.len());
    }

    #[test]
    fn tombstones_are_known() {
        let bytes = WriteAheadLogSegment::encode_end_of_log_marker("one", Ulid::nil(), 4);
        assert!(
            WriteAheadLogSegment::is_end_of_log_marker(&bytes)
                && !WriteAheadLogSegment::is_end_of_log_marker(&encode(&[]))
        );
        assert!(WriteAheadLogSegment::decode(&bytes).unwrap().tombstone);
    }
}
