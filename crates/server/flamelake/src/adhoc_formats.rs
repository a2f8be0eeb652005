//! Converts uploaded ad hoc files of any format to pprof, with the decoders of `/ingest`.

use bytes::Bytes;
use flamelake_distributor::decode_profile_file;
use flamelake_formats::{
    AppName, DecodeLimits, IncomingSeries, IngestQueryParams, ProfileFileFormat, detect_unsupported_compressed_profile,
    is_compressed,
};
use flamelake_rpc::{RequestMemoryAccount, gunzip};
use flamelake_tenant_documents::UploadedPprofProfile;

/// The samples per second assumed for the CPU events of a JFR file that states no rate. The samples are reported as nanoseconds.
const JFR_RATE: u32 = 100;
/// The maximum size of a decompressed file.
const UNPACKED_BYTES_MAX: usize = 256 << 20;
const GZIP: [u8; 2] = [0x1f, 0x8b];
/// The maximum number of nested gzip layers to unpack. Users sometimes compress a file that is already compressed.
const GZIP_LAYERS_MAX: usize = 3;
/// The memory for decoding one frame of a folded stack that no other stack shares.
const FRAME_BYTES: usize = 160;
/// How many bytes at the start of a file are checked to decide whether it is text.
const TEXT_PROBE_BYTES: usize = 4096;
/// The estimated bytes of memory for decoding one byte of a text file, in addition to `FRAME_BYTES` per stack frame. `BINARY_FACTOR` is the
/// estimate per byte for binary files.
const TEXT_FACTOR: usize = 2;
const BINARY_FACTOR: usize = 10;
/// The size limit for the first attempt to convert a file. It is the default maximum profile size of `/ingest`. Even much larger files
/// usually convert to less, because most of their content is repeated stacks.
const PUSH_PROFILE_BYTES_MAX: usize = 4 << 20;
/// The memory for building the tables of a profile whose size is `PUSH_PROFILE_BYTES_MAX`.
const PUSH_TABLES_BYTES: usize = 4 * PUSH_PROFILE_BYTES_MAX;
/// The estimated memory of one parsed JSON array or object. `JSON_VALUE_BYTES` is the estimate for any other JSON value.
const JSON_CONTAINER_BYTES: usize = 64;
const JSON_VALUE_BYTES: usize = 8;
/// The limits for decoding an uploaded file. Only its size is limited, because a user who uploads a file wants to see all of it.
const LIMITS: DecodeLimits = DecodeLimits::with_size_limit(UNPACKED_BYTES_MAX);

/// Decodes an uploaded file into pprof profiles. Before decoding, it reserves the estimated memory in the current request's memory account.
/// The error is a message for the user.
pub(crate) fn decode_pprofs(file: &Bytes) -> Result<Vec<UploadedPprofProfile>, String> {
    let memory = RequestMemoryAccount::current();
    let mut plain = file.clone();
    for _ in 0..GZIP_LAYERS_MAX {
        if plain.starts_with(&GZIP) {
            plain = gunzip(&plain, UNPACKED_BYTES_MAX, &memory).map_err(|error| error.message)?;
        }
    }
    // Refuse a file that is still compressed. The memory for decoding is estimated from the file's size, which would be far too small.
    if let Some(capture) = detect_unsupported_compressed_profile(&plain) {
        return Err(capture.to_string());
    }
    if is_compressed(&plain) {
        return Err("cannot read the file, because it is compressed with Zstandard or LZ4, or has too many layers of gzip: decompress it, or compress it once with gzip".to_owned());
    }
    let worst_bytes = decoded_bytes_estimate(&plain);
    let usual_bytes = (PUSH_TABLES_BYTES + parsed_bytes_estimate(&plain)).min(worst_bytes);
    let take_the_rest = || memory.reserve_bytes(worst_bytes - usual_bytes).map_err(|error| error.message);
    memory.reserve_bytes(usual_bytes).map_err(|error| error.message)?;
    let format = ProfileFileFormat::detect(&plain).map_err(|error| error.to_string());
    // For pprof and unknown formats, reserve the worst-case memory at once. Other formats can first be tried with less memory, because
    // their converters stop at a size limit.
    if matches!(format, Ok(ProfileFileFormat::Pprof) | Err(_)) {
        take_the_rest()?;
    }
    let format = format?;
    if format == ProfileFileFormat::Pprof {
        return Ok(vec![UploadedPprofProfile {
            name: "adhoc".to_owned(),
            pprof: plain,
            is_estimated: false,
            is_from_wall_clock: false,
        }]);
    }
    let source = IngestQueryParams {
        app: AppName::parse("adhoc")?,
        from_ns: 1_000_000_000,
        until_ns: 2_000_000_000,
        is_now: true,
        has_time: true,
        // Formats such as folded stacks do not say what their values measure. A sample rate of 0 keeps these values as counts, instead of
        // converting them to time.
        sample_rate: if format == ProfileFileFormat::Jfr { JFR_RATE } else { 0 },
        is_default_rate: true,
        spy: "unknown".to_owned(),
    };
    let read = |bytes_max| decode_profile_file(&plain, "", Some(format), &source, DecodeLimits { bytes_max, ..LIMITS });
    let decoded = match read(if usual_bytes < worst_bytes { PUSH_PROFILE_BYTES_MAX } else { LIMITS.bytes_max }) {
        Ok(decoded) if decoded.skipped.is_empty() || usual_bytes == worst_bytes => decoded,
        Err(refused) if usual_bytes == worst_bytes => return Err(refused.to_string()),
        // The profile exceeds the usual size, so charge the worst-case memory and decode the file again.
        _ => take_the_rest().and_then(|()| read(LIMITS.bytes_max).map_err(|refused| refused.to_string()))?,
    };
    let series_pprofs = |series: IncomingSeries| {
        let name = series.label("__name__").to_owned();
        let is_estimated = series.label(flamelake_model::label_name::HAS_ESTIMATED_STACKS_LABEL) == "true";
        let is_from_wall_clock = series.label(flamelake_model::label_name::JFR_EVENT) == "wall";
        series.profiles.into_iter().map(move |one| UploadedPprofProfile {
            name: name.clone(),
            pprof: one.content.into_pprof(),
            is_estimated,
            is_from_wall_clock,
        })
    };
    Ok(decoded.series.into_iter().flat_map(series_pprofs).collect())
}

/// Estimates the memory for parsing a file, excluding the tables of its profile. JSON is parsed into a tree, and other formats are read in
/// place.
fn parsed_bytes_estimate(plain: &[u8]) -> usize {
    if !matches!(plain.trim_ascii_start().first(), Some(b'{' | b'[')) {
        return plain.len() / 2;
    }
    let containers = memchr::memchr2_iter(b'{', b'[', plain).count();
    containers * JSON_CONTAINER_BYTES + memchr::memchr_iter(b',', plain).count() * JSON_VALUE_BYTES
}

/// Estimates the worst-case memory for decoding a file, without decoding it. A text file, such as folded stacks, needs a fixed amount
/// for each stack frame that it lists, so the frames are counted. Other formats need a multiple of their size.
fn decoded_bytes_estimate(plain: &[u8]) -> usize {
    let mut start = plain.iter().take(TEXT_PROBE_BYTES);
    let is_text = start.all(|byte| *byte >= b' ' || byte.is_ascii_whitespace());
    if is_text && !plain.trim_ascii_start().starts_with(b"{") {
        return memchr::memchr2_iter(b';', b'\n', plain).count() * FRAME_BYTES + plain.len() * TEXT_FACTOR;
    }
    plain.len() * BINARY_FACTOR
}

#[cfg(test)]
mod tests {
    use flamelake_testkit::ProfileBuilder;
    use flamelake_testkit::profile::gzip;

    use super::*;

    #[test]
    fn files_become_profiles() {
        let of = |file: &[u8]| decode_pprofs(&Bytes::copy_from_slice(file));
        let names = |file: &[u8]| of(file).unwrap().into_iter().map(|one| one.name).collect::<Vec<_>>();
        assert_eq!(names(&ProfileBuilder::cpu().time_ns(1).folded_stacks("main;a 1").gzip()), ["adhoc"]);
        assert_eq!(names(b"main;a 3\nmain;b 4\n"), ["process_cpu"]);
        assert_eq!(names(b"main;a\nmain;b\n"), ["process_cpu"]);
        assert_eq!(
            names(b"shop 1/1 5.0: cycles:\n\t55d1 work+0x1 (/bin/shop)\n\t55d2 main+0x9 (/bin/shop)\n\n"),
            ["process_cpu"]
        );
        assert_eq!(names(&gzip(&gzip(b"main;a 3\n", 1), 1)), ["process_cpu"]);
        for packed in [b"\x28\xb5\x2f\xfd", b"\x04\x22\x4d\x18"] {
            assert!(of(packed).err().is_some_and(|error| error.contains("once with gzip")), "{packed:?}");
        }
        for bad in [&b""[..], b"a picture is worth a thousand words", b"\x1f\x8bxx"] {
            assert!(of(bad).is_err(), "{bad:?}");
        }
    }
}
