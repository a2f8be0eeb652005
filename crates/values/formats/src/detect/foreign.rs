//! Recognises files that are mistaken for profiles or arrive in their place, so that the error can name the file type and suggest a fix.

use super::FormatDetectionError;

fn foreign(what: &'static str, advice: &'static str) -> FormatDetectionError {
    FormatDetectionError::Foreign { what, advice }
}

const UNPACK: &str = "unpack it first";
const ITS_PROFILE: &str = "send the profile that it was generated from";
const PERF_SCRIPT: &str = "send the output of `perf script`";

/// Recognises binary files that are not supported profiles, such as archives, by their magic bytes. Returns the error that describes the
/// file.
pub(super) fn binary(body: &[u8]) -> Option<FormatDetectionError> {
    const KNOWN: [(&[u8], &str, &str); 14] = [
        (b"PERFILE2", "a binary perf.data file from `perf record`", PERF_SCRIPT),
        (b"JAVA PROFILE ", "a heap dump of a JVM", "send a recording of the Java Flight Recorder"),
        (b"\x28\xb5\x2f\xfd", "a Zstandard file", UNPACK),
        (b"\x04\x22\x4d\x18", "an LZ4 file", UNPACK),
        (b"\xfd7zXZ\0", "an XZ file", UNPACK),
        (b"BZh", "a bzip2 file", UNPACK),
        (b"PK\x03\x04", "a ZIP archive", UNPACK),
        (b"7z\xbc\xaf\x27\x1c", "a 7-Zip archive", UNPACK),
        (b"\x7fELF", "a program", "send a profile of it"),
        (b"MOJ", "a binary file of Austin", "convert it with mojo2austin"),
        (b"\x04\x08{", "a Ruby object, as stackprof writes it", "convert it with `stackprof --json`"),
        (b"Nettrace", "a trace of .NET", "convert it with `dotnet-trace convert --format Speedscope`"),
        (b"%PDF-", "a PDF document", "send a profile"),
        (b"\x89PNG", "a picture", ITS_PROFILE),
    ];
    if let Some((_, what, advice)) = KNOWN.iter().find(|(magic, ..)| body.starts_with(magic)) {
        return Some(foreign(what, advice));
    }
    if body.starts_with(b"go ") && memchr::memmem::find(&body[..body.len().min(16)], b" trace\0").is_some() {
        return Some(foreign("a Go execution trace, not a profile", "fetch /debug/pprof/profile"));
    }
    // Match the full magic of POSIX and GNU tar, because `ustar` alone also occurs in a function called `mustard`.
    if body.get(257..).is_some_and(|at| at.starts_with(b"ustar\0") || at.starts_with(b"ustar  \0")) {
        return Some(foreign("a tar archive", UNPACK));
    }
    // A legacy gperftools CPU profile starts with five machine words: 0, 3, 0, the period in
    // microseconds, and 0.
    let is_old = |words: &[&[u8]]| words.iter().enumerate().all(|(at, word)| is_word(word, [0, 3, 0][at]));
    let of_size =
        |bytes: usize| body.len() > 5 * bytes && is_old(&body.chunks_exact(bytes).take(3).collect::<Vec<_>>());
    (of_size(8) || of_size(4))
        .then(|| foreign("a CPU profile in the old format of gperftools", "convert it with `pprof -proto`"))
}

fn is_word(word: &[u8], value: u8) -> bool {
    word.first() == Some(&value) && word[1..].iter().all(|byte| *byte == 0)
}

/// Error bodies of web servers. They may be preceded by the status code.
const HTTP_ERRORS: [&str; 9] = [
    "page not found",
    "not found",
    "unauthorized",
    "forbidden",
    "bad request",
    "bad gateway",
    "internal server error",
    "service unavailable",
    "gateway timeout",
];

/// Recognises text that is not a supported profile, such as an HTML page, by its beginning. Returns the error that describes it.
pub(super) fn text(text: &str) -> Option<FormatDetectionError> {
    let start = text.trim_start();
    let begins = |words: &[&str]| {
        words.iter().any(|word| start.get(..word.len()).is_some_and(|own| own.eq_ignore_ascii_case(word)))
    };
    if begins(&["<!doctype html", "<html", "<head", "<body"]) {
        let advice = "check the address that it was fetched from: this may be a login or an error page";
        return Some(foreign("an HTML page, not a profile", advice));
    }
    let words = start.trim_end().trim_start_matches(|c: char| c.is_ascii_digit() || c == ' ');
    if HTTP_ERRORS.iter().any(|answer| words.eq_ignore_ascii_case(answer)) {
        return Some(foreign("an HTTP error response, not a profile", "check the address that it was fetched from"));
    }
    if begins(&["<svg", "<?xml", "<!doctype"]) {
        return Some(foreign("an XML file, perhaps a drawn flame graph", ITS_PROFILE));
    }
    // Go's heap profiles also begin with `heap profile:`, but the caller has already ruled them out. So this file comes from gperftools.
    if begins(&["heap profile:"]) {
        return Some(foreign("a heap profile of gperftools", "convert it with `pprof -proto`"));
    }
    if begins(&["# HELP ", "# TYPE "]) {
        return Some(foreign("a list of metrics, not a profile", "fetch /debug/pprof/profile"));
    }
    if begins(&["Sampling at "]) && !start.contains(';') {
        return Some(foreign("the multi-line output of bcc's profile tool", "run it with -f"));
    }
    if is_log(start) {
        return Some(foreign("a log file", "send a profile"));
    }
    None
}

/// Whether the first lines all start with a date or look like an access log. Log lines often end in a number and would pass for folded
/// stacks.
fn is_log(text: &str) -> bool {
    let has_date = |line: &str| {
        let date = line.trim_start_matches('[').as_bytes();
        // A line with a `;` is a stack and not a log line, even if its root frame is a timestamp.
        !line.contains(';')
            && date.len() > 10
            && date[..10]
                .iter()
                .enumerate()
                .all(|(at, byte)| if matches!(at, 4 | 7) { *byte == b'-' } else { byte.is_ascii_digit() })
    };
    let is_request = |line: &str| line.contains("] \"") && line.contains(" HTTP/");
    let mut lines = text.lines().take(3).filter(|line| !line.is_empty()).peekable();
    lines.peek().is_some() && lines.all(|line| has_date(line) || is_request(line))
}

/// Recognises reports of other profilers by phrases in their first lines. Call it only for text that is not stacks, because a function name
/// could contain any phrase.
pub(super) fn report(text: &str) -> Option<FormatDetectionError> {
    const HEAD_LINES: usize = 20;
    const KNOWN: [(&str, &str, &str); 11] = [
        ("Showing nodes accounting for ", "a report of `go tool pprof`", ITS_PROFILE),
        ("-----------+-----", "a report of `go tool pprof`", ITS_PROFILE),
        ("PeriodType: ", "a report of `go tool pprof`", ITS_PROFILE),
        ("digraph ", "a Graphviz graph", ITS_PROFILE),
        ("# To display the perf.data header info", "a report of `perf report`", PERF_SCRIPT),
        (
            "Flat profile:",
            "a report of gprof, which holds no stacks",
            "record with `perf record`, and send the output of `perf script`",
        ),
        (
            "Ordered by: ",
            "a report of cProfile, which holds no stacks",
            "send the file that `python -m cProfile -o FILE` writes",
        ),
        ("--- Execution profile ---", "a report of async-profiler", "write it with `-o collapsed`"),
        ("Python v", "a dump of py-spy", "record with `py-spy record --format raw`"),
        ("Full thread dump ", "a thread dump of a JVM", "send a recording of the Java Flight Recorder"),
        ("Analysis of sampling ", "a report of the macOS tool `sample`", "fold it with stackcollapse-sample.awk"),
    ];
    let head = || text.lines().filter(|line| !line.trim().is_empty()).take(HEAD_LINES);
    // bpftrace prints maps keyed by stack as `@[` or `@counts[`.
    if head().any(|line| line.starts_with('@') && line.ends_with('[')) {
        return Some(foreign("output of bpftrace", "fold it with stackcollapse-bpftrace.pl"));
    }
    // DTrace prints one indented frame per line, with a backtick between library and function.
    if head().any(|line| line.starts_with([' ', '\t']) && line.contains('`') && !line.trim().contains(' ')) {
        return Some(foreign("output of DTrace", "fold it with stackcollapse.pl"));
    }
    let found = KNOWN.iter().find(|(words, ..)| head().any(|line| line.contains(words)));
    found.map(|(_, what, advice)| foreign(what, advice))
}
