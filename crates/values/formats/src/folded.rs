//! Decodes the two text formats of stacks. In `groups` (also called folded or collapsed), a line is `a;b;c 3`. In `lines`, each line is a
//! stack that counts once.

mod profiler;

use std::borrow::Cow;

pub(crate) use self::profiler::apply_profiler_defaults;
use crate::skipped::SkippedParts;
use crate::stacks::{NO_STACK, Stacks};
use crate::text::{lines, truncate_for_error};
use crate::{DecodeLimits, FormatError};

/// Maximum length of a line in the format `lines`.
const LINE_BYTES_MAX: usize = 64 << 10;
/// Scale factor for fractional counts, which are stored as millionths.
const MILLION: i64 = 1_000_000;

/// The result of parsing folded stacks.
#[derive(Debug)]
pub(crate) struct FoldedStacks {
    pub(crate) stacks: Stacks,
    /// The integer that is stored for a count of 1 in the file. It is [`MILLION`] if the file has fractional counts, so that 0.5 is stored
    /// as 500,000. Otherwise it is 1.
    pub(crate) per_count: i64,
    pub(crate) skipped: SkippedParts,
}

/// Parses lines of `<stack> <count>`. The count is the text after the last space or tab.
pub(crate) fn parse_folded(text: &str, limits: DecodeLimits) -> Result<FoldedStacks, FormatError> {
    match read(text, limits, 1)? {
        Some(folded) => Ok(folded),
        // Fractional counts are rare, so only files that have them pay for a second pass.
        None => read(text, limits, MILLION)?.ok_or_else(|| {
            FormatError::malformed(
                "the fractional counts of the folded stacks cannot be read: round them to whole numbers",
            )
        }),
    }
}

/// Parses folded stacks and multiplies each count by `per_count`. Returns `None` if `per_count` is 1 and a count is fractional, such as
/// 0.5. The caller then retries with a larger factor.
fn read(text: &str, limits: DecodeLimits, per_count: i64) -> Result<Option<FoldedStacks>, FormatError> {
    let mut folded =
        FoldedStacks { stacks: Stacks::new(limits, text.len()), per_count, skipped: SkippedParts::default() };
    let mut counted = 0_usize;
    let mut twice = 0_usize;
    let mut negative = 0_usize;
    for (at, line) in lines(text) {
        let line = line.trim_start_matches([' ', '\t']);
        if line.is_empty() || is_comment(line) {
            continue;
        }
        let (stack, count) = match split(line) {
            Some(parts) => parts,
            // The line is only a count. Profilers write such a line for samples that have no stack.
            None if Count::parse(line).is_some() => (NO_STACK, line),
            None => {
                folded.skipped.add_line(at);
                continue;
            }
        };
        let value = match Count::parse(count) {
            Some(Count::Whole(value)) => value.saturating_mul(per_count),
            Some(Count::Decimal(_)) if per_count == 1 => return Ok(None),
            // The cast to `i64` saturates instead of overflowing.
            Some(Count::Decimal(value)) => (value * per_count as f64).round() as i64,
            None if (is_truncated(text, line) && !starts_like_number(count))
                || is_remark(stack, count)
                || (counted == 0 && folded.skipped.lines == 0 && is_heading(stack, count)) =>
            {
                folded.skipped.add_line(at);
                continue;
            }
            None => return Err(FormatError::malformed(format!("line {at}: {}", bad_count_message(count)))),
        };
        counted += 1;
        twice += usize::from(ends_in_count(stack));
        negative += usize::from(value < 0);
        // heaptrack ends each frame with a semicolon, the last one too.
        let stack = stack.strip_suffix(';').filter(|rest| !rest.is_empty()).unwrap_or(stack);
        // Excimer begins some stacks with one.
        let stack = stack.strip_prefix(';').filter(|rest| !rest.is_empty()).unwrap_or(stack);
        folded.stacks.add_folded(unquoted(stack).as_bytes(), value)?;
    }
    if counted > 0 && counted == twice {
        let text = "each line ends in two counts, as difffolded.pl writes them: send each of the two compared profiles separately";
        return Err(FormatError::malformed(text));
    }
    if counted == 0 && folded.skipped.lines > 0 {
        return Err(FormatError::malformed(
            "no line ends in a count; if each line is one stack without a count, use the format `lines`",
        ));
    }
    if negative > 0 {
        folded.skipped.report(format!("{negative} negative counts were left out"));
    }
    Ok(Some(folded))
}

/// Parses one stack per line, skipping blank lines and comments.
pub(crate) fn parse_lines(text: &str, limits: DecodeLimits) -> Result<Stacks, FormatError> {
    let mut stacks = Stacks::new(limits, text.len());
    for (at, line) in lines(text) {
        if line.len() > LINE_BYTES_MAX {
            return Err(FormatError::malformed(format!(
                "line {at} is longer than {LINE_BYTES_MAX} bytes, the limit for one stack in the format `lines`: shorten the stack"
            )));
        }
        if !line.is_empty() && !is_comment(line) {
            stacks.add_folded(line.as_bytes(), 1)?;
        }
    }
    Ok(stacks)
}

/// Whether a line is a comment. Two kinds of line start with `#` and are still stacks: Ruby frames
/// that start with `#<`, and lines with several frames.
pub(crate) fn is_comment(line: &str) -> bool {
    let Some(rest) = line.strip_prefix('#') else { return false };
    match rest.as_bytes().first() {
        None | Some(b' ' | b'\t' | b'#' | b'!' | b'=') => true,
        Some(b'<') => false,
        Some(_) => !rest.contains(';'),
    }
}

/// Splits a line at the last whitespace into stack and count.
pub(crate) fn split(line: &str) -> Option<(&str, &str)> {
    let start = memchr::memrchr2(b' ', b'\t', line.as_bytes()).map_or(0, |blank| blank + 1);
    let (mut stack, mut count) = line.split_at(start);
    if !count.is_ascii() {
        // Text that was copied from a web page or word processor may contain Unicode spaces.
        count = count.trim_end();
        let frame = count.trim_end_matches(|c: char| is_number_char(c) || c.is_whitespace());
        if count[frame.len()..].starts_with(char::is_whitespace) {
            stack = &line[..start + frame.len()];
            count = count[frame.len()..].trim_start();
        }
    }
    let stack = stack.trim_end_matches([' ', '\t']);
    (!stack.is_empty()).then_some((stack, count))
}

fn is_number_char(c: char) -> bool {
    c.is_ascii_digit() || matches!(c, ',' | '.' | '\'' | '\u{2019}' | '_')
}

/// A parsed count, which may be fractional.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Count {
    Whole(i64),
    Decimal(f64),
}

impl Count {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        if let Ok(whole) = text.parse() {
            return Some(Self::Whole(whole));
        }
        // Accept exponents, because awk writes large sums as `1e+09`. Reject `inf` and `nan`: they parse as floats, but in a stack they are
        // function names.
        let is_number = text.bytes().all(|byte| byte.is_ascii_digit() || b".eE+-".contains(&byte));
        let value = text.parse::<f64>().ok().filter(|value| is_number && value.is_finite())?;
        let is_whole = value.fract() == 0.0 && value.abs() < i64::MAX as f64;
        Some(if is_whole { Self::Whole(value as i64) } else { Self::Decimal(value) })
    }
}

/// Whether a word looks intended as a count. `1,300` does, although the decoder rejects it.
pub(crate) fn looks_like_count(word: &str) -> bool {
    starts_like_number(word) && word.chars().all(|c| is_number_char(c) || c.is_whitespace() || "eE+-".contains(c))
}

/// Whether a word starts like a number, as `5ms`, `12%` and `.5` do.
pub(crate) fn starts_like_number(word: &str) -> bool {
    let word = word.strip_prefix(['+', '-']).unwrap_or(word);
    word.strip_prefix('.').unwrap_or(word).starts_with(|c: char| c.is_ascii_digit())
}

/// Whether a line ends in a cell separator followed by a number, as in CSV.
pub(crate) fn ends_in_cell(line: &str) -> bool {
    let line = line.strip_suffix('"').unwrap_or(line);
    let cells = line.trim_end_matches(|c: char| c.is_ascii_digit());
    cells.len() < line.len() && cells.strip_suffix('"').unwrap_or(cells).ends_with([',', ';', '|'])
}

/// Removes the quotes that spreadsheets and data frames put around a cell with spaces or commas.
fn unquoted(stack: &str) -> Cow<'_, str> {
    let inner = stack.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
    match inner.filter(|inner| !inner.replace("\"\"", "").contains('"')) {
        Some(inner) => Cow::Owned(inner.replace("\"\"", "\"")),
        None => Cow::Borrowed(stack),
    }
}

/// Whether `stack`, a line whose count has been removed, still ends in a count. This is true for a line with two counts, such as `main;work
/// 3 5`.
fn ends_in_count(stack: &str) -> bool {
    stack.ends_with(|c: char| c.is_ascii_digit()) && split(stack).is_some_and(|(_, word)| Count::parse(word).is_some())
}

/// Whether this line looks like the cut-off end of a truncated file: it is the last line, has
/// several frames, and has no line ending.
fn is_truncated(text: &str, line: &str) -> bool {
    text.ends_with(line) && line.contains(';')
}

/// Whether a line is a stray warning or heading: several words, of which the last is not a number.
fn is_remark(stack: &str, last: &str) -> bool {
    !stack.contains(';') && stack.contains([' ', '\t']) && !starts_like_number(last)
}

/// Whether a line could be the header of a copied table, such as `stack count`.
fn is_heading(stack: &str, last: &str) -> bool {
    !stack.contains(';') && !last.contains(';') && !stack.ends_with(',') && !starts_like_number(last)
}

/// Whether a line starts with a count, as in the output of `uniq -c`.
pub(crate) fn begins_with_count(line: &str) -> bool {
    let stack = line.trim_start_matches(|c: char| c.is_ascii_digit());
    stack.len() < line.len() && stack.starts_with([' ', '\t']) && !stack.trim().is_empty()
}

fn bad_count_message(text: &str) -> String {
    let is_grouped =
        text.starts_with(|c: char| c.is_ascii_digit()) && text.chars().all(|c| is_number_char(c) || c.is_whitespace());
    let advice = if is_grouped {
        "write it without thousands separators, and use a point for decimals"
    } else {
        "write a whole number after the last space"
    };
    format!("{:?} is not a count; {advice}", truncate_for_error(text))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::limits;

    /// The sum of the counts, and the messages about skipped lines.
    fn sum(text: &str) -> Result<(f64, Vec<String>), String> {
        let folded = parse_folded(text, limits()).map_err(|refused| refused.to_string())?;
        Ok((folded.stacks.sum() as f64 / folded.per_count as f64, folded.skipped.messages()))
    }

    #[test]
    fn counts_are_read_as_tools_and_people_write_them() {
        for (text, right) in [
            ("main;work 300\nmain;idle 200\n", 500.0),
            ("main;work\t300\nmain;idle   200  \n", 500.0),
            ("\r\nmain;work 300\r\n\r\n  main;idle 200", 500.0),
            ("# made by 5\n#made by 6\n#\nmain;work 3\n#<Class:A>#b;c 2\n", 5.0),
            ("main;work 3\nmain;idle 2.5\n", 5.5),
            ("main;work 1e+06\nmain;idle 2.0\n", 1_000_002.0),
            ("{main};a b(int, char) 3\n<module> (a.py:1) 2", 5.0),
            ("main;work .5\nmain;idle 2.5\n", 3.0),
            ("main;work 3\n 7\n", 10.0),
            ("main;work\u{a0}3\nmain;caf\u{e9}\u{2003}2\u{a0}\n", 5.0),
        ] {
            assert_eq!(sum(text), Ok((right, Vec::new())), "{text}");
        }
    }

    #[test]
    fn semicolons_at_the_ends_and_spaces_after_them_are_not_part_of_a_stack() {
        for text in ["main;load; 4\n", ";main;load 4\n", "main; load 4\n"] {
            assert_eq!(crate::shown::render_file(text), crate::shown::render_file("main;load 4\n"), "{text}");
        }
    }

    #[test]
    fn what_is_left_out_is_told() {
        let one = |line| vec![format!("line {line} has no count and was left out")];
        assert_eq!(sum("main;work 3\nmain;wo"), Ok((3.0, one(2))));
        assert_eq!(sum("main;work 3\nmain;wo(int, un"), Ok((3.0, one(2))));
        let many = vec!["2 lines have no count and were left out; the first is line 1".to_owned()];
        assert_eq!(sum("warning\nmain;work 3\nwarning\n"), Ok((3.0, many)));
        assert_eq!(sum("Sampling at 49 Hertz, press Ctrl-C to end.\nmain;work 3\n"), Ok((3.0, one(1))));
        assert_eq!(sum("\nstack\tcount\nmain;work\t3\n"), Ok((3.0, one(2))));
        assert_eq!(sum("a 3\nb -1\n"), Ok((3.0, vec!["1 negative counts were left out".to_owned()])));
    }

    #[test]
    fn what_has_another_meaning_is_refused() {
        for (text, says) in [
            (
                "main;work 1,300\nmain;idle 200",
                "line 1: \"1,300\" is not a count; write it without thousands separators",
            ),
            (
                "main;work 1\u{202f}300\nmain;idle 200",
                "line 1: \"1\\u{202f}300\" is not a count; write it without thousands separators",
            ),
            ("main;work 3\nmain;idle 1,300", "line 2: \"1,300\" is not a count; write it without thousands separators"),
            ("main;work 3ms\nmain;idle 2ms", "line 1: \"3ms\" is not a count; write a whole number"),
            ("main;work 3 5\nmain;idle 2 0\n", "each line ends in two counts"),
            ("main;work\nmain;idle\n", "no line ends in a count"),
            ("3 main;work\n2 main;idle\n", "line 1: \"main;work\" is not a count"),
            ("stack, count\nmain;work, 3\n", "line 1: \"count\" is not a count"),
            ("main;a 1\nmain;b nan\nmain;c 2", "line 2: \"nan\" is not a count"),
        ] {
            assert!(sum(text).unwrap_err().starts_with(says), "{text}");
        }
        assert_eq!(unquoted("\"main;f(int, \"\"x\"\")\""), "main;f(int, \"x\")");
        assert_eq!(unquoted("\"main\";\"f\""), "\"main\";\"f\"");
        assert_eq!(sum("main;thread 1 5\nmain 2\n"), Ok((7.0, Vec::new())), "a frame may end in a number");
    }
}
