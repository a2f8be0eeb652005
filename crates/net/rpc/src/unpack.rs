//! Decompresses a gzip message. The memory for the output is counted against the request's limit before it is allocated.

use std::io::Read;

use bytes::Bytes;
use flamelake_model::StatusError;
use flamelake_pprof::inflate::inflate_single_member;
use flate2::bufread::MultiGzDecoder;

use crate::RequestMemoryAccount;

/// The initial buffer size if the input gives no size hint.
const FIRST_BYTES: usize = 64 << 10;
/// The maximum compression ratio of deflate.
const RATIO_MAX: usize = 1032;

/// Decompresses one or several concatenated gzip streams to at most `max` bytes, and reserves the output's size in `memory`.
///
/// # Errors
/// Fails with `resource_exhausted` or `unavailable` if the output needs too much memory, and with `invalid_argument` if the input is
/// damaged.
pub fn gunzip(compressed: &[u8], max: usize, memory: &RequestMemoryAccount) -> Result<Bytes, StatusError> {
    let size = gzip_size(compressed);
    let too_large = || {
        StatusError::resource_exhausted(format!(
            "decompressed size exceeds limit {max} bytes: the data that you sent is too large once it is decompressed. Send less data in each request"
        ))
    };
    if size.is_some_and(|size| size > max) {
        return Err(too_large());
    }
    // Make room for one byte more than the expected size. If the read does not fill that byte, the stream has ended, and no further read is
    // needed.
    let mut room = size.unwrap_or(FIRST_BYTES) + 1;
    memory.reserve_bytes(room)?;
    if let Some(plain) = size.and_then(|size| inflate_single_member(compressed, size)) {
        return Ok(plain.into());
    }
    let mut packed = MultiGzDecoder::new(compressed);
    let mut plain = Vec::new();
    loop {
        plain.reserve_exact(room);
        let read = packed.by_ref().take(room as u64).read_to_end(&mut plain);
        let read = read.map_err(|error| {
            StatusError::invalid_argument(format!(
                "decompression failed, because the gzip data is damaged or truncated: {error}"
            ))
        })?;
        if plain.len() > max {
            return Err(too_large());
        }
        if read < room {
            return Ok(plain.into());
        }
        room = plain.len().min(max - plain.len() + 1).max(FIRST_BYTES);
        memory.reserve_bytes(room)?;
    }
}

/// Returns the uncompressed size that the gzip trailer states. It is only a hint, because it can be wrong. With concatenated gzip streams,
/// which are rare, it covers only the last one.
fn gzip_size(packed: &[u8]) -> Option<usize> {
    // If the input is not gzip at all, the decoder reports that later.
    packed.starts_with(&[0x1f, 0x8b]).then_some(())?;
    let size = u32::from_le_bytes(*packed.split_last_chunk::<4>()?.1) as usize;
    Some(size.min(packed.len().saturating_mul(RATIO_MAX)))
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use flamelake_model::ErrorCode;
    use flate2::Compression;
    use flate2::write::GzEncoder;

    use super::*;
    use crate::request_memory::tests::pool;

    fn gzip(bytes: &[u8]) -> Vec<u8> {
        let mut writer = GzEncoder::new(Vec::new(), Compression::best());
        writer.write_all(bytes).unwrap();
        writer.finish().unwrap()
    }

    fn run(packed: &[u8], max: usize, memory: &RequestMemoryAccount) -> Result<Bytes, ErrorCode> {
        gunzip(packed, max, memory).map_err(|error| error.code)
    }

    #[test]
    fn unpacked_bytes_are_charged_once_and_exactly() {
        let pool = pool(2 << 20);
        let memory = pool.new_account();
        assert_eq!(run(&gzip(&[7; 1 << 20]), 1 << 20, &memory).unwrap().len(), 1 << 20);
        assert_eq!(pool.used(), (1 << 20) + 1);
        assert_eq!(run(&gzip(&[7; 2 << 20]), 8 << 20, &memory), Err(ErrorCode::ResourceExhausted), "the pool");
        assert_eq!(run(&gzip(&[7; 1001]), 1000, &memory), Err(ErrorCode::ResourceExhausted), "the message");
        assert_eq!(run(b"no gzip", 1000, &memory), Err(ErrorCode::InvalidArgument));
    }

    #[test]
    fn several_members_and_sizes_that_lie_are_read_all_the_same() {
        let memory = RequestMemoryAccount::unbounded();
        let members = [gzip(&[1; 300_000]), gzip(b"end")].concat();
        assert_eq!(run(&members, 300_003, &memory).unwrap().len(), 300_003);
        assert_eq!(run(&members, 300_002, &memory), Err(ErrorCode::ResourceExhausted));
        assert_eq!(run(&gzip(b"twice").repeat(2), 10, &memory).unwrap(), "twicetwice");
        let empty = gzip(b"");
        assert_eq!(run(&empty, 0, &memory).unwrap().len(), 0);
    }
}
