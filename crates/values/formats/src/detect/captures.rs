//! Recognises profiler files that must be converted before they are pushed, so that the error can
//! name the format and the conversion command.

use super::FormatDetectionError;
use crate::text::lines;

const MEMRAY: FormatDetectionError = FormatDetectionError::Foreign {
    what: "a memray capture",
    advice: "convert it with `memray transform speedscope FILE`",
};
const HEAPTRACK: FormatDetectionError = FormatDetectionError::Foreign {
    what: "a heaptrack capture",
    advice: "convert it with `heaptrack_print FILE --flamegraph-cost-type peak -F stacks.txt`, and send the stacks as inuse_space \
             (--kind inuse_space, or a name that ends in .inuse_space)",
};
const MASSIF: FormatDetectionError = FormatDetectionError::Foreign {
    what: "a Valgrind massif file",
    advice: "run massif with --xtree-memory=full, and send the file xtmemory.kcg.PID that it then writes",
};
const CACHEGRIND: FormatDetectionError = FormatDetectionError::Foreign {
    what: "a Valgrind cachegrind file, which records no calls",
    advice: "record with `valgrind --tool=callgrind --cache-sim=yes`, and send that file",
};
/// The error for a trace of Apple's Instruments, which is a directory, and for files exported from
/// such a trace.
pub const UNSUPPORTED_APPLE_INSTRUMENTS_FORMAT_ERROR: FormatDetectionError = FormatDetectionError::Foreign {
    what: "an Instruments trace",
    advice: "export its table time-profile with `xctrace export`, and fold that with inferno-collapse-xctrace; or open the trace or a \
             deep copy of its call tree in speedscope, and send what speedscope exports",
};
const FIREFOX_BINARY: FormatDetectionError = FormatDetectionError::Foreign {
    what: "a binary profile of the Firefox Profiler",
    advice: "save it as JSON, for example with `samply record -o profile.json.gz`",
};
const VTUNE: FormatDetectionError = FormatDetectionError::Foreign {
    what: "a report of Intel VTune",
    advice: "write its report top-down as CSV, and fold that with inferno-collapse-vtune",
};
const VISUAL_STUDIO: FormatDetectionError = FormatDetectionError::Foreign {
    what: "a report of Visual Studio's profiler",
    advice: "export its call tree as CSV, and fold that with stackcollapse-vsprof.pl or inferno-collapse-vsprof",
};
pub(super) const GHC: FormatDetectionError = FormatDetectionError::Foreign {
    what: "a profile or an event log of GHC",
    advice: "open the file that `+RTS -pj` writes in speedscope, and send what speedscope exports",
};

/// Number of leading bytes that [`binary`] needs to recognise memray and heaptrack files.
pub(super) const MAGIC_BYTES: usize = 64;
/// Number of leading bytes that are searched for strings that identify an Instruments file.
const INSPECTED_BYTES: usize = 4096;

fn mentions(body: &[u8], word: &str) -> bool {
    memchr::memmem::find(&body[..body.len().min(INSPECTED_BYTES)], word.as_bytes()).is_some()
}

pub(super) fn binary(body: &[u8]) -> Option<FormatDetectionError> {
    let is_archive = body.starts_with(b"PK\x03\x04") || body.get(257..262) == Some(b"ustar");
    match () {
        () if body.starts_with(b"memray\0") => Some(MEMRAY),
        () if body.starts_with(b"hdrbhetb") => Some(GHC),
        () if is_heaptrack(body) => Some(HEAPTRACK),
        () if is_archive && mentions(body, ".trace/") => Some(UNSUPPORTED_APPLE_INSTRUMENTS_FORMAT_ERROR),
        () if body.starts_with(b"bplist00") && mentions(body, "com.apple.xray") => {
            Some(UNSUPPORTED_APPLE_INSTRUMENTS_FORMAT_ERROR)
        }
        () if body.get(2..6) == Some(b"JSLB") && !body[0].is_ascii() => Some(FIREFOX_BINARY),
        () => None,
    }
}

/// Whether a file is a heaptrack capture. The first line is `v` and two hexadecimal versions, and
/// each later line begins with one letter.
fn is_heaptrack(body: &[u8]) -> bool {
    let mut lines = body[..body.len().min(MAGIC_BYTES)].split(|byte| *byte == b'\n');
    let versions = lines.next().and_then(|line| line.trim_ascii_end().strip_prefix(b"v "));
    versions.is_some_and(|own| own.len() >= 5 && own.iter().all(|byte| byte.is_ascii_hexdigit() || *byte == b' '))
        && lines.next().is_some_and(|line| matches!(line, [b'x' | b'X' | b'I', b' ', ..]))
}

pub(super) fn text(text: &str) -> Option<FormatDetectionError> {
    const HEAD_LINES: usize = 12;
    let head = || lines(text).map(|(_, line)| line.trim()).filter(|line| !line.is_empty()).take(HEAD_LINES);
    let first = head().next()?;
    if first.starts_with('<') && ["<trace-query-result", "<trace-toc"].iter().any(|tag| mentions(text.as_bytes(), tag))
    {
        return Some(UNSUPPORTED_APPLE_INSTRUMENTS_FORMAT_ERROR);
    }
    if first.contains("Symbol Name") && ["Weight", "Running Time", "Bytes Used"].iter().any(|own| first.contains(own)) {
        return Some(UNSUPPORTED_APPLE_INSTRUMENTS_FORMAT_ERROR);
    }
    if is_heaptrack(text.as_bytes()) {
        return Some(HEAPTRACK);
    }
    if let Some(report) = head().find_map(recognise_heading) {
        return Some(report);
    }
    if !first.starts_with("desc:") && !first.starts_with("cmd:") {
        return None;
    }
    let has = |start: &str| head().any(|line| line.starts_with(start));
    if has("time_unit:") {
        return Some(MASSIF);
    }
    (has("events: Ir") && !has("positions:") && !text.contains("calls=")).then_some(CACHEGRIND)
}

/// Recognises the title of a report, or the names of its columns.
fn recognise_heading(line: &str) -> Option<FormatDetectionError> {
    // A function can have any name, but a folded stack ends in its count.
    if line.ends_with(|c: char| c.is_ascii_digit()) {
        return None;
    }
    let line = line.trim_start_matches('"');
    match () {
        () if line.starts_with("Function") && line.contains("CPU Time") => Some(VTUNE),
        () if line.starts_with("Level") && line.contains("Function Name") => Some(VISUAL_STUDIO),
        () if line.starts_with("Function Name") && line.contains("Total CPU") => Some(VISUAL_STUDIO),
        () if line.contains("Time and Allocation Profiling Report") || line.starts_with("SAMPLE_UNIT \"") => Some(GHC),
        () => None,
    }
}
