//! Files of any format as pprof messages, for ad hoc profiles: read by the decoders of `/ingest`.

use bytes::Bytes;
use flamelake_distributor::read_file;
use flamelake_formats::{AppName, DecodeLimits, Format, PushSeries, Source, is_packed};
use flamelake_rpc::{RequestMemory, gunzip};
use flamelake_tenant_documents::AdHocPprof;

/// Samples a second of a JFR file's CPU events, unless the file says another rate. They are told in nanoseconds.
const JFR_RATE: u32 = 100;
/// Of a file once it is unpacked.
const UNPACKED_BYTES_MAX: usize = 256 << 20;
const GZIP: [u8; 2] = [0x1f, 0x8b];
/// People pack a file that is packed.
const GZIP_LAYERS_MAX: usize = 3;
/// What a frame of a folded stack takes while it is read, if no other stack has it.
const FRAME_BYTES: usize = 160;
/// Text is told by its first bytes.
const TEXT_LOOKED_AT: usize = 4096;
/// What a byte takes beside that, and a byte of other formats.
const TEXT_FACTOR: usize = 2;
const BINARY_FACTOR: usize = 10;
/// By default, `/ingest` accepts profiles of this size. It reads any file within that limit, because most of a file only repeats stacks.
const PUSH_PROFILE_BYTES_MAX: usize = 4 << 20;
/// What the tables of such a profile take while they are built.
const PUSH_TABLES_BYTES: usize = 4 * PUSH_PROFILE_BYTES_MAX;
/// What a list or an object of JSON takes once it is parsed, and any other value.
const JSON_CONTAINER_BYTES: usize = 64;
const JSON_VALUE_BYTES: usize = 8;
/// Whoever uploads a file wants to see all of it.
const LIMITS: DecodeLimits = DecodeLimits::of_bytes(UNPACKED_BYTES_MAX);

/// The profiles of a file; the error is told to the user. What it becomes is charged to the request before it does.
pub(crate) fn pprofs(file: &Bytes) -> Result<Vec<AdHocPprof>, String> {
    let memory = RequestMemory::current();
    let mut plain = file.clone();
    for _ in 0..GZIP_LAYERS_MAX {
        if plain.starts_with(&GZIP) {
            plain = gunzip(&plain, UNPACKED_BYTES_MAX, &memory).map_err(|error| error.message)?;
        }
    }
    // What it would become is charged by its bytes, so none may be hidden within.
    if is_packed(&plain) {
        return Err("the file is packed by Zstandard or LZ4, or too often: unpack it, or pack it by gzip".to_owned());
    }
    let worst_bytes = grown(&plain);
    let usual_bytes = (PUSH_TABLES_BYTES + parsed_bytes(&plain)).min(worst_bytes);
    let take_the_rest = || memory.take(worst_bytes - usual_bytes).map_err(|error| error.message);
    memory.take(usual_bytes).map_err(|error| error.message)?;
    let format = Format::of(&plain).map_err(|error| error.to_string());
    // Only a format that is converted is bounded by the size of its profile.
    if matches!(format, Ok(Format::Pprof) | Err(_)) {
        take_the_rest()?;
    }
    let format = format?;
    if format == Format::Pprof {
        return Ok(vec![AdHocPprof { name: "adhoc".to_owned(), pprof: plain }]);
    }
    let source = Source {
        app: AppName::parse("adhoc")?,
        from_ns: 1_000_000_000,
        until_ns: 2_000_000_000,
        is_now: true,
        has_time: true,
        // Stacks without types are counted, not measured: their values stay as they are.
        sample_rate: if format == Format::Jfr { JFR_RATE } else { 0 },
        spy: "unknown".to_owned(),
    };
    let read = |bytes_max| read_file(&plain, "", Some(format), &source, DecodeLimits { bytes_max, ..LIMITS });
    let decoded = match read(if usual_bytes < worst_bytes { PUSH_PROFILE_BYTES_MAX } else { LIMITS.bytes_max }) {
        Ok(decoded) if decoded.skipped.is_empty() || usual_bytes == worst_bytes => decoded,
        Err(refused) if usual_bytes == worst_bytes => return Err(refused.to_string()),
        // Only a file with a larger profile is charged for the worst case.
        _ => take_the_rest().and_then(|()| read(LIMITS.bytes_max).map_err(|refused| refused.to_string()))?,
    };
    let of_series = |series: PushSeries| {
        let name = series.label("__name__").to_owned();
        series.profiles.into_iter().map(move |one| AdHocPprof { name: name.clone(), pprof: one.content.into_pprof() })
    };
    Ok(decoded.series.into_iter().flat_map(of_series).collect())
}

/// What a file takes beside the tables of its profile. JSON is parsed whole; the other formats are read in place.
fn parsed_bytes(plain: &[u8]) -> usize {
    if !matches!(plain.trim_ascii_start().first(), Some(b'{' | b'[')) {
        return plain.len() / 2;
    }
    let containers = memchr::memchr2_iter(b'{', b'[', plain).count();
    containers * JSON_CONTAINER_BYTES + memchr::memchr_iter(b',', plain).count() * JSON_VALUE_BYTES
}

/// Most that a file becomes on its way, told before it is looked at. Frames of text become nodes of a tree, and what is left of them entries
/// of a profile; other formats grow with their bytes.
fn grown(plain: &[u8]) -> usize {
    let mut start = plain.iter().take(TEXT_LOOKED_AT);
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
        let of = |file: &[u8]| pprofs(&Bytes::copy_from_slice(file));
        let names = |file: &[u8]| of(file).unwrap().into_iter().map(|one| one.name).collect::<Vec<_>>();
        assert_eq!(names(&ProfileBuilder::cpu().time_ns(1).folded("main;a 1").gzip()), ["adhoc"]);
        assert_eq!(names(b"main;a 3\nmain;b 4\n"), ["process_cpu"]);
        assert_eq!(names(b"main;a\nmain;b\n"), ["process_cpu"]);
        assert_eq!(
            names(b"shop 1/1 5.0: cycles:\n\t55d1 work+0x1 (/bin/shop)\n\t55d2 main+0x9 (/bin/shop)\n\n"),
            ["process_cpu"]
        );
        assert_eq!(names(&gzip(&gzip(b"main;a 3\n", 1), 1)), ["process_cpu"]);
        for packed in [b"\x28\xb5\x2f\xfd", b"\x04\x22\x4d\x18"] {
            assert!(of(packed).err().is_some_and(|error| error.contains("pack it by gzip")), "{packed:?}");
        }
        for bad in [&b""[..], b"a picture is worth a thousand words", b"\x1f\x8bxx"] {
            assert!(of(bad).is_err(), "{bad:?}");
        }
    }
}
