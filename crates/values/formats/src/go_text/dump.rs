//! Parses a goroutine dump, as `?debug=2`, a panic and SIGQUIT print it. Each goroutine counts as
//! 1.
//!
//! Dumps are often copied out of logs, so other text may surround them, and each line may have a
//! prefix such as a timestamp.

use std::collections::HashSet;

use super::labels;
use crate::FormatError;
use crate::frame_table::SourcePosition;
use crate::rows::{Label, Rows};
use crate::skipped::SkippedParts;
use crate::text::lines;

/// The first goroutine must begin within this many bytes for the text to be recognised.
const INSPECTED_BYTES: usize = 1 << 20;
/// The name of the label that holds a goroutine's state, such as `running` or `chan receive`.
const STATE_LABEL: &str = "goroutine_state";

/// The placeholder that Go prints in the name of a generic function. It is removed, because stored
/// names have no type arguments.
pub(super) const TYPE_ARGUMENTS: &str = "[...]";

/// The first line of a goroutine, such as `goroutine 7 [chan receive, 3 minutes]:`.
struct Header<'a> {
    id: u64,
    state: &'a str,
    labels: &'a str,
}

impl<'a> Header<'a> {
    fn read(line: &'a str) -> Option<Self> {
        let (_, rest) = line.trim_end().strip_suffix(':')?.split_once("goroutine ")?;
        let (id, rest) = rest.split_once(' ')?;
        let (_, inner) = rest.split_once('[')?;
        let (inner, labels) = inner.split_at(inner.find('{').unwrap_or(inner.len()));
        let state = inner.split([',', ']']).next()?.trim_end_matches("labels:").trim_end();
        Some(Self { id: id.parse().ok()?, state, labels })
    }
}

/// Returns how many words of log prefix, such as a timestamp, come before the function name in a line with a stack frame. The goroutine's
/// header line is not used for this, because its prefix differs if the whole dump was logged as one message.
fn measure_prefix(line: &str) -> usize {
    function(line.trim_end()).map_or(0, |start| start.split_whitespace().count().saturating_sub(1))
}

/// Removes the log prefix from a line. The prefix is measured in words, because timestamps vary in
/// length.
fn without_prefix(line: &str, words: usize) -> &str {
    let rest = (0..words.min(line.len()))
        .fold(line, |rest, _| rest.trim_start().trim_start_matches(|c: char| !c.is_whitespace()));
    rest.trim()
}

/// Reads `file:line`, which may be followed by an offset and by registers.
fn position(line: &str) -> Option<(&str, i64)> {
    let end = [" +0x", " fp=0x", " pc=0x"].iter().filter_map(|mark| line.find(mark)).min().unwrap_or(line.len());
    let (file, number) = line[..end].rsplit_once(':')?;
    Some((file, number.trim_end().parse().ok()?))
}

/// Extracts the function name from a line such as `main.(*Cart).add(0x1, {0x2, 0x3})`. Arguments
/// never contain parentheses.
fn function(line: &str) -> Option<&str> {
    let (name, _) = line.strip_suffix(')')?.rsplit_once('(')?;
    // Dumps print `runtime.gopanic` as `panic`. Use the name that profiles have.
    Some(if name == "panic" { "runtime.gopanic" } else { name })
}

/// Whether the text contains a goroutine header that is followed by a stack frame.
pub(super) fn is_recognised(text: &str) -> bool {
    let start = &text[..text.floor_char_boundary(INSPECTED_BYTES)];
    // This check runs for every pushed text, and most texts are not goroutine dumps. Rule them out with a substring search, which is faster
    // than splitting the text into lines.
    if memchr::memmem::find(start.as_bytes(), b"goroutine ").is_none() {
        return false;
    }
    let mut lines = lines(start).map(|(_, line)| line).filter(|line| !line.trim().is_empty()).peekable();
    while let Some(line) = lines.next() {
        if Header::read(line).and(lines.peek()).is_some_and(|next| function(next.trim_end()).is_some()) {
            return true;
        }
    }
    false
}

/// Adds one sample per goroutine to `rows`. A goroutine that appears more than once is counted
/// once.
pub(super) fn read(text: &str, rows: &mut Rows, skipped: &mut SkippedParts) -> Result<(), FormatError> {
    let mut lines = lines(text).map(|(_, line)| line).filter(|line| !line.trim().is_empty()).peekable();
    let mut ids = HashSet::new();
    let mut repeated = 0_usize;
    while let Some(first) = lines.next() {
        let Some(header) = Header::read(first) else { continue };
        let mut stack = Vec::new();
        let mut name = None::<&str>;
        let mut prefix = 0;
        while let Some(line) = lines.next_if(|line| Header::read(line).is_none()) {
            if stack.is_empty() && line.trim_end().ends_with(')') {
                prefix = measure_prefix(line);
            }
            let line = without_prefix(line, prefix);
            if line.starts_with("created by ") || line.starts_with("[originating from") || line == "runtime stack:" {
                break;
            }
            if let Some((function, (file, line))) = name.zip(position(line)) {
                // Skip `runtime.goexit`, the root of every goroutine, because Go's profiles omit it
                // too.
                if function != "runtime.goexit" {
                    let function = &function.replace(TYPE_ARGUMENTS, "");
                    stack.push(rows.frames.intern_position(SourcePosition { function, file, start_line: 0, line })?);
                }
            } else if line.starts_with("...") && line.ends_with("elided...") {
                stack.push(rows.frames.intern_name(b"[truncated]")?);
            }
            name = if line.is_empty() { name } else { function(line) };
        }
        // Goroutine 0 is not a real goroutine, but a thread's scheduler stack.
        if header.id == 0 {
            continue;
        }
        if !ids.insert(header.id) {
            repeated += 1;
            continue;
        }
        let mut own: Vec<Label> = labels::read(header.labels, rows)?;
        own.push(rows.label(STATE_LABEL, header.state)?);
        rows.add(stack, own, &[1])?;
    }
    if ids.is_empty() {
        return Err(FormatError::malformed(
            "not a Go text profile: it has neither a profile header nor a goroutine stack trace",
        ));
    }
    if repeated > 0 {
        skipped.report(format!(
            "{repeated} goroutines appear more than once and were counted once: send each dump separately"
        ));
    }
    Ok(())
}
