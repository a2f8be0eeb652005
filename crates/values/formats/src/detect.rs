//! What a file is, by its structure: the one place that decides it, for every way in. Sees unpacked bytes, never a name.

mod foreign;
mod json;
mod protobuf;

use crate::text::{is_text, lines, text};
use crate::unpack::first_bytes;
use crate::{Format, austin, folded, perf_script, tree};

/// Why a file has no format that is read here.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unrecognised {
    /// Nothing is in it.
    #[error("the file is empty")]
    Empty,
    /// It is known, and no profile that is read here.
    #[error("this is {what}; {advice}")]
    Foreign {
        /// With its article.
        what: &'static str,
        /// What to do instead.
        advice: &'static str,
    },
    /// Some lines end in a count.
    #[error(
        "{counted} of {lines} lines end in a count: these are neither folded stacks nor stacks that count one each"
    )]
    Mixed {
        /// Lines with a count.
        counted: usize,
        /// Of so many that were looked at.
        lines: usize,
    },
    /// Nobody knows.
    #[error("unrecognised profile format")]
    Unknown,
}

/// How a recording of the Java Flight Recorder begins.
const RECORDING: &[u8] = b"FLR\0";
/// Text is told by its first lines.
const LINES_LOOKED_AT: usize = 1000;

impl Format {
    /// Recognises a body that is unpacked, or a recording packed with Zstandard or LZ4.
    ///
    /// # Errors
    /// What it is instead, as far as that is known.
    pub fn of(body: &[u8]) -> Result<Self, Unrecognised> {
        if body.is_empty() {
            return Err(Unrecognised::Empty);
        }
        // Pipelines pack recordings as they write them.
        if body.starts_with(RECORDING) || first_bytes::<{ RECORDING.len() }>(body) == RECORDING {
            return Ok(Self::Jfr);
        }
        if let Some(foreign) = foreign::binary(body) {
            return Err(foreign);
        }
        if is_text(body) {
            return of_text(&text(body));
        }
        protobuf::format(body).or_else(|| tree::format(body)).ok_or(Unrecognised::Unknown)
    }
}

fn of_text(text: &str) -> Result<Format, Unrecognised> {
    if text.trim().is_empty() {
        return Err(Unrecognised::Empty);
    }
    structured(text).unwrap_or_else(|| stacks(text).map_err(|error| foreign::report(text).unwrap_or(error)))
}

/// What the first words of a text tell; `None`: it may be stacks.
pub(crate) fn structured(text: &str) -> Option<Result<Format, Unrecognised>> {
    let found = json::format(text).or_else(|| foreign::text(text).map(Err));
    let is_found = |is_it: fn(&str) -> bool, format| is_it(text).then_some(Ok(format));
    found
        .or_else(|| is_found(perf_script::is_it, Format::PerfScript))
        .or_else(|| is_found(austin::is_it, Format::Folded))
}

/// What the lines of a text are like.
#[derive(Clone, Copy, Debug, Default)]
struct Seen {
    lines: usize,
    /// With a count at the end, or what wants to be one.
    counted: usize,
    /// With a word at the end that begins as a number.
    numbered: usize,
    /// With a number in the last cell of a table.
    tabled: usize,
    /// With a count before the stack.
    led: usize,
    /// That may be a stack without a count.
    stacks: usize,
    /// With several frames: a list of single words can be anything.
    parted: usize,
}

impl Seen {
    fn add(&mut self, line: &str) {
        let last = folded::split(line).map_or("", |(_, last)| last);
        let is_number = line.bytes().all(|byte| byte.is_ascii_digit());
        let is_stack = line.contains(';') || !line.contains([' ', '\t']);
        self.lines += 1;
        self.counted += usize::from(folded::looks_like_count(last));
        self.numbered += usize::from(folded::is_number_led(last));
        self.tabled += usize::from(folded::ends_in_cell(line));
        self.led += usize::from(folded::begins_with_count(line));
        self.stacks += usize::from(is_stack && !is_number);
        self.parted += usize::from(line.contains(';'));
    }
}

/// Folded stacks end in a count, all but a few odd lines; where none does, each line is a stack. Prose is neither: its lines have spaces and
/// no `;`.
fn stacks(text: &str) -> Result<Format, Unrecognised> {
    let mut seen = Seen::default();
    let lines = lines(text).map(|(_, line)| line.trim_start_matches([' ', '\t']));
    lines
        .filter(|line| !line.is_empty() && !folded::is_comment(line))
        .take(LINES_LOOKED_AT)
        .for_each(|line| seen.add(line));
    let Seen { lines: all, counted, numbered, tabled, led, stacks, parted } = seen;
    match counted {
        0 if all == 0 => Err(Unrecognised::Empty),
        // One may be the heading.
        0 if tabled > 0 && tabled + 1 >= all => Err(Unrecognised::Foreign {
            what: "a table of stacks and counts",
            advice: "put a space in place of the separator before each count",
        }),
        0 if led == all => Err(Unrecognised::Foreign {
            what: "a list with the counts before the stacks",
            advice: "put each count behind its stack",
        }),
        // Counts with units, such as `5ms`: the decoder says which line is wrong.
        0 if numbered == all => Ok(Format::Folded),
        0 if stacks == all && parted > 0 => Ok(Format::Lines),
        0 => Err(Unrecognised::Unknown),
        _ if counted == all || (counted * 2 >= all && stacks > 0) => Ok(Format::Folded),
        _ if stacks * 2 >= all => Err(Unrecognised::Mixed { counted, lines: all }),
        _ => Err(Unrecognised::Unknown),
    }
}

#[cfg(test)]
mod tests;
