//! Parses the line that starts an event: `program pid/tid [cpu] time: period event: …`. The user selects the fields with `-F`, so only the
//! event name and its colon are always present.

use super::{Frame, frame};

/// The number of columns to which perf pads an event's period. Process ids are padded to fewer columns, so the padding distinguishes the
/// two.
const PERIOD_COLUMNS: usize = 10;
/// The letters of event modifiers, such as user, kernel, precise and pinned.
const MODIFIERS: &str = "ukhpPHGSDIWeb";

/// The parsed header line of an event.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Event<'a> {
    /// The program name. Empty if the output omits it.
    pub(super) program: &'a str,
    /// The event name without modifiers.
    pub(super) kind: &'a str,
    /// The number of nanoseconds, cycles or other units that the event represents.
    pub(super) period: Option<i64>,
    pub(super) has_time: bool,
    /// The frame on the header line itself. perf prints it there if no stacks were recorded.
    pub(super) frame: Option<Frame<'a>>,
}

impl<'a> Event<'a> {
    pub(super) fn read(line: &'a str) -> Option<Self> {
        let is_indented = line.starts_with([' ', '\t']);
        let line = line.trim();
        let time = words(line).find(|(_, word)| is_time(word));
        let (before, after) = match time {
            Some((at, word)) => (&line[..at], &line[at + word.len()..]),
            None => match words(line).find(|(at, word)| *at > 0 && is_cpu(word)) {
                Some((at, word)) => (&line[..at], &line[at + word.len()..]),
                None => Self::without_time(line)?,
            },
        };
        let (program, has_id) = program(before);
        let after = after.trim_start();
        let (period, after) = match after.split_once(' ') {
            Some((number, rest)) if is_number(number) => (number.parse().ok(), rest.trim_start()),
            _ => (None, after),
        };
        let end = event_end(after).filter(|_| after.starts_with(|c: char| c.is_ascii_alphabetic()))?;
        let event = &after[..end];
        let rest = after[end + 1..].trim();
        // A line such as `word event:` could be ordinary text, if it has no time, process id or period. Accept such a line only if it is
        // not indented and ends after the event name.
        if time.is_none() && !has_id && period.is_none() && (is_indented || !rest.is_empty()) {
            return None;
        }
        let kind = without_modifiers(event);
        // A tracepoint's name is followed by its fields, not by a frame.
        let place = Some(rest).filter(|rest| !rest.is_empty() && !kind.contains(':')).and_then(frame);
        Some(Self { program, kind, period, has_time: time.is_some(), frame: place })
    }

    /// Splits a header line that has no timestamp into two parts. The second part starts at the event's period, or at the event name if the
    /// line has no period.
    fn without_time(line: &str) -> Option<(&str, &str)> {
        let (event, _) = words(line).find(|(at, word)| *at > 0 && word.ends_with(':') && word.len() > 1)?;
        let before = line[..event].trim_end();
        let number = before.rfind([' ', '\t']).map_or(0, |blank| blank + 1);
        if !is_number(&before[number..]) || number == 0 {
            return Some((before, &line[event..]));
        }
        // The number before the event name can be a process id or a period. It is a period if a process id precedes it. It is also a period
        // if it has the wider padding that perf gives to periods.
        let rest = before[..number].trim_end();
        let has_id = rest.rsplit([' ', '\t']).next().is_some_and(is_id) && rest.contains([' ', '\t']);
        let is_period = has_id || before.len() - rest.len() > PERIOD_COLUMNS;
        Some(if is_period { (rest, &line[number..]) } else { (before, &line[event..]) })
    }
}

/// The words of a line with their byte offsets.
fn words(line: &str) -> impl Iterator<Item = (usize, &str)> {
    let words = line.split([' ', '\t']).filter(|word| !word.is_empty());
    words.map(move |word| (word.as_ptr() as usize - line.as_ptr() as usize, word))
}

/// Returns the program name from the start of an event's header line, and whether a process id follows the name. A program name may contain
/// spaces and digits. It is therefore found by stripping the ids, the CPU number and the flags from the end.
fn program(before: &str) -> (&str, bool) {
    let mut rest = before.trim();
    let mut has_id = false;
    while let Some((program, word)) = rest.rsplit_once([' ', '\t']) {
        if !has_id && is_id(word) {
            has_id = true;
        } else if has_id || !(is_cpu(word) || is_flags(word)) {
            break;
        }
        rest = program.trim_end();
    }
    // If the output omits the program name, the remaining text is the process id.
    if !has_id && is_id(rest) { ("", true) } else { (rest, has_id) }
}

fn is_number(word: &str) -> bool {
    !word.is_empty() && word.bytes().all(|byte| byte.is_ascii_digit())
}

/// Whether a word is a process id such as `4711`, or a process and thread id such as `4711/4712`. Kernel threads may have the id -1.
fn is_id(word: &str) -> bool {
    let (pid, tid) = word.split_once('/').unwrap_or((word, "0"));
    [pid, tid].iter().all(|id| is_number(id.strip_prefix('-').unwrap_or(id)))
}

fn is_cpu(word: &str) -> bool {
    word.strip_prefix('[').and_then(|word| word.strip_suffix(']')).is_some_and(is_number)
}

/// Matches the scheduler and interrupt flags, such as `d..2.`.
fn is_flags(word: &str) -> bool {
    (4..=6).contains(&word.len())
        && word.contains('.')
        && word.bytes().all(|byte| b".dnNXBpPhHsz0123456789".contains(&byte))
}

/// Matches a timestamp such as `12345.678901:`.
fn is_time(word: &str) -> bool {
    let parts = word.strip_suffix(':').and_then(|time| time.split_once('.'));
    parts.is_some_and(|(seconds, fraction)| is_number(seconds) && is_number(fraction))
}

/// Offset of the colon that ends the event name, which must be the last character of the first word.
fn event_end(text: &str) -> Option<usize> {
    let end = text.find([' ', '\t']).unwrap_or(text.len());
    let word = text[..end].strip_suffix(':').filter(|word| !word.is_empty())?;
    Some(word.len())
}

/// Strips the modifiers that follow `:` or `/` from an event name. The slash occurs on CPUs with several core types, where perf has one
/// event per type, as in `cpu_core/cycles/P`.
fn without_modifiers(event: &str) -> &str {
    match event.rsplit_once([':', '/']) {
        Some((name, last)) if !name.is_empty() && last.chars().all(|c| MODIFIERS.contains(c)) => name,
        _ => event,
    }
}

/// The sampling period from the header that `perf script --header` prints. `None` if it varies or is not stated.
pub(super) fn sampling_period_ns(text: &str) -> Option<i64> {
    let mut header = text.lines().take_while(|line| line.starts_with('#') || line.trim().is_empty());
    let event = header.find(|line| line.contains("sample_freq"))?;
    let number = |key: &str| {
        let behind = event[event.find(key)? + key.len()..].trim_start_matches([' ', '}', '=']);
        behind[..behind.find(|c: char| !c.is_ascii_digit()).unwrap_or(behind.len())].parse::<i64>().ok()
    };
    let is_frequency = event.contains("freq = 1");
    number("sample_freq").filter(|frequency| is_frequency && *frequency > 0).map(|frequency| 1_000_000_000 / frequency)
}
