//! Detects the format of a file from its decompressed content, never from its name. Every route and command uses this one detector.

mod captures;
mod foreign;
mod json;
mod protobuf;

pub use self::captures::UNSUPPORTED_APPLE_INSTRUMENTS_FORMAT_ERROR;
use crate::text::{is_text, lines, text};
use crate::unpack::first_bytes;
use crate::{ProfileFileFormat, austin, callgrind, folded, go_text, jemalloc, perf_script, pstats, tree};

/// Why a file is not in a supported format.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FormatDetectionError {
    /// The file has no content.
    #[error("the file is empty")]
    Empty,
    /// The file was recognised, but is not a supported profile.
    #[error("this is {what}; {advice}")]
    Foreign {
        /// A description of the file, such as "a ZIP archive".
        what: &'static str,
        /// Advice for the user, such as how to convert the file.
        advice: &'static str,
    },
    /// Only some of the lines end in a count.
    #[error(
        "cannot detect the profile format, because only {counted} of {lines} lines end in a count (folded stacks have a count on each line, as in `main;work 3`; plain stack lines have no counts)"
    )]
    Mixed {
        /// Number of lines with a count.
        counted: usize,
        /// Number of lines that were inspected.
        lines: usize,
    },
    /// The file was not recognised at all.
    #[error("unrecognised profile format (the contents do not match any format listed in docs/ingest.md)")]
    Unknown,
}

/// The magic bytes of a Java Flight Recorder (JFR) recording.
const JFR_MAGIC: &[u8] = b"FLR\0";
/// Number of lines that are inspected to classify a text.
const INSPECTED_LINES: usize = 1000;

impl ProfileFileFormat {
    /// Detects the format of a decompressed body. A JFR recording is also recognised inside Zstandard or LZ4.
    ///
    /// # Errors
    /// If the format is not supported. The error describes the file, if it is recognised.
    pub fn detect(body: &[u8]) -> Result<Self, FormatDetectionError> {
        if body.is_empty() {
            return Err(FormatDetectionError::Empty);
        }
        // JFR recordings are often compressed while they are written, so also check the first
        // decompressed bytes.
        if body.starts_with(JFR_MAGIC) || first_bytes::<{ JFR_MAGIC.len() }>(body) == JFR_MAGIC {
            return Ok(Self::Jfr);
        }
        if pstats::is_recognised(body) {
            return Ok(Self::Pstats);
        }
        if let Some(foreign) = captures::binary(body)
            .or_else(|| detect_unsupported_compressed_profile(body))
            .or_else(|| foreign::binary(body))
        {
            return Err(foreign);
        }
        if is_text(body) {
            return of_text(&text(body));
        }
        protobuf::format(body).or_else(|| tree::format(body)).ok_or(FormatDetectionError::Unknown)
    }
}

/// Recognises a compressed raw output file of the memory profilers memray or heaptrack, and returns the error that says how to convert it.
/// Only the beginning of the LZ4 or Zstandard data is decompressed.
pub fn detect_unsupported_compressed_profile(body: &[u8]) -> Option<FormatDetectionError> {
    captures::binary(&first_bytes::<{ captures::MAGIC_BYTES }>(body))
}

fn of_text(text: &str) -> Result<ProfileFileFormat, FormatDetectionError> {
    if text.trim().is_empty() {
        return Err(FormatDetectionError::Empty);
    }
    structured(text).unwrap_or_else(|| stacks(text).map_err(|error| foreign::report(text).unwrap_or(error)))
}

/// Detects the text formats that have a distinctive structure or header, such as JSON or `perf script` output. Returns `None` if none
/// matches. The text may then still be folded stacks, or one stack per line.
pub(crate) fn structured(text: &str) -> Option<Result<ProfileFileFormat, FormatDetectionError>> {
    let is_found = |is_recognised: fn(&str) -> bool, format| is_recognised(text).then_some(Ok(format));
    // Check for Go text first, because a goroutine dump may be preceded by log output of any kind.
    is_found(go_text::is_recognised, ProfileFileFormat::GoText)
        .or_else(|| json::format(text))
        .or_else(|| captures::text(text).or_else(|| foreign::text(text)).map(Err))
        .or_else(|| is_found(callgrind::is_recognised, ProfileFileFormat::Callgrind))
        .or_else(|| is_found(jemalloc::is_recognised, ProfileFileFormat::Jemalloc))
        .or_else(|| is_found(perf_script::is_recognised, ProfileFileFormat::PerfScript))
        .or_else(|| is_found(austin::is_recognised, ProfileFileFormat::Folded))
}

/// Counts the lines of a text by their shape.
#[derive(Clone, Copy, Debug, Default)]
struct LineCounts {
    lines: usize,
    /// Lines that end in a count, even a malformed one.
    counted: usize,
    /// Lines whose last word starts like a number.
    numbered: usize,
    /// Lines that look like a table row with a number in the last cell.
    table_rows: usize,
    /// Lines that start with a count.
    count_first: usize,
    /// Lines that could be a stack without a count.
    stacks: usize,
    /// Lines with several stack frames. At least one is required, because a list of single words
    /// could be any kind of file.
    multi_frame: usize,
}

impl LineCounts {
    fn add(&mut self, line: &str) {
        let last = folded::split(line).map_or("", |(_, last)| last);
        let is_number = line.bytes().all(|byte| byte.is_ascii_digit());
        let is_stack = line.contains(';') || !line.contains([' ', '\t']);
        self.lines += 1;
        self.counted += usize::from(folded::looks_like_count(last));
        self.numbered += usize::from(folded::starts_like_number(last));
        self.table_rows += usize::from(folded::ends_in_cell(line));
        self.count_first += usize::from(folded::begins_with_count(line));
        self.stacks += usize::from(is_stack && !is_number);
        self.multi_frame += usize::from(line.contains(';'));
    }
}

/// Classifies a text by its lines. In folded stacks, all but a few stray lines end in a count. If no line does, each line may be one stack.
/// Prose is neither, because its lines have spaces and no `;`.
fn stacks(text: &str) -> Result<ProfileFileFormat, FormatDetectionError> {
    let mut counts = LineCounts::default();
    let lines = lines(text).map(|(_, line)| line.trim_start_matches([' ', '\t']));
    for line in lines.filter(|line| !line.is_empty() && !folded::is_comment(line)).take(INSPECTED_LINES) {
        counts.add(line);
    }
    let LineCounts { lines: all, counted, numbered, table_rows, count_first, stacks, multi_frame } = counts;
    match counted {
        0 if all == 0 => Err(FormatDetectionError::Empty),
        // Treat the text as a table, such as CSV, if all lines but one look like table rows. That one line may be the table's header.
        0 if table_rows > 0 && table_rows + 1 >= all => Err(FormatDetectionError::Foreign {
            what: "a table of stacks and counts",
            advice: "replace the separator before each count with a space",
        }),
        0 if count_first == all => Err(FormatDetectionError::Foreign {
            what: "a list with the counts before the stacks",
            advice: "put each count after its stack",
        }),
        // The lines end in counts with units, such as `5ms`. Let the decoder report the invalid
        // line.
        0 if numbered == all => Ok(ProfileFileFormat::Folded),
        0 if stacks == all && multi_frame > 0 => Ok(ProfileFileFormat::Lines),
        0 => Err(FormatDetectionError::Unknown),
        _ if counted == all || (counted * 2 >= all && stacks > 0) => Ok(ProfileFileFormat::Folded),
        _ if stacks * 2 >= all => Err(FormatDetectionError::Mixed { counted, lines: all }),
        _ => Err(FormatDetectionError::Unknown),
    }
}

#[cfg(test)]
mod tests;
