//! The line that starts an event: `program pid/tid [cpu] time: period event: …`. Which of these fields stand there is up to the user
//! (`-F`), so that the event and its colon are the only ones that always do.

use super::{Frame, frame};

/// A period is written into so many columns, an id into fewer.
const PERIOD_COLUMNS: usize = 10;
/// What narrows an event down: user or kernel, precise, pinned and others.
const MODIFIERS: &str = "ukhpPHGSDIWeb";

/// One event.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Event<'a> {
    /// Empty if it is left out.
    pub(super) program: &'a str,
    /// Without modifiers.
    pub(super) kind: &'a str,
    /// How many nanoseconds, cycles or others the event stands for.
    pub(super) period: Option<i64>,
    pub(super) has_time: bool,
    /// Where stacks were not recorded, the place stands in the same line.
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
        let (event, rest) = (&after[..end], after[end + 1..].trim());
        // With a program alone before it, the event ends its line, and the line is no frame.
        if time.is_none() && !has_id && period.is_none() && (is_indented || !rest.is_empty()) {
            return None;
        }
        let kind = without_modifiers(event);
        // Behind a tracepoint stand its fields.
        let place = Some(rest).filter(|rest| !rest.is_empty() && !kind.contains(':')).and_then(frame);
        Some(Self { program, kind, period, has_time: time.is_some(), frame: place })
    }

    /// Parts a line before the period or the event.
    fn without_time(line: &str) -> Option<(&str, &str)> {
        let (event, _) = words(line).find(|(at, word)| *at > 0 && word.ends_with(':') && word.len() > 1)?;
        let before = line[..event].trim_end();
        let number = before.rfind([' ', '\t']).map_or(0, |blank| blank + 1);
        if !is_number(&before[number..]) || number == 0 {
            return Some((before, &line[event..]));
        }
        // The last number is a period if there is an id before it, or if it fills the columns of one.
        let rest = before[..number].trim_end();
        let has_id = rest.rsplit([' ', '\t']).next().is_some_and(is_id) && rest.contains([' ', '\t']);
        let is_period = has_id || before.len() - rest.len() > PERIOD_COLUMNS;
        Some(if is_period { (rest, &line[number..]) } else { (before, &line[event..]) })
    }
}

/// Words with their places.
fn words(line: &str) -> impl Iterator<Item = (usize, &str)> {
    let words = line.split([' ', '\t']).filter(|word| !word.is_empty());
    words.map(move |word| (word.as_ptr() as usize - line.as_ptr() as usize, word))
}

/// Names of programs may hold spaces and numbers: ids, CPU and flags are taken from the end. Is there an id?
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
    // Without a program, the id stands alone.
    if !has_id && is_id(rest) { ("", true) } else { (rest, has_id) }
}

fn is_number(word: &str) -> bool {
    !word.is_empty() && word.bytes().all(|byte| byte.is_ascii_digit())
}

/// `4711` or `4711/4712`; the kernel's own threads may have -1.
fn is_id(word: &str) -> bool {
    let (pid, tid) = word.split_once('/').unwrap_or((word, "0"));
    [pid, tid].iter().all(|id| is_number(id.strip_prefix('-').unwrap_or(id)))
}

fn is_cpu(word: &str) -> bool {
    word.strip_prefix('[').and_then(|word| word.strip_suffix(']')).is_some_and(is_number)
}

/// Of the scheduler and interrupts, `d..2.` and the like.
fn is_flags(word: &str) -> bool {
    (4..=6).contains(&word.len())
        && word.contains('.')
        && word.bytes().all(|byte| b".dnNXBpPhHsz0123456789".contains(&byte))
}

/// `12345.678901:`.
fn is_time(word: &str) -> bool {
    let parts = word.strip_suffix(':').and_then(|time| time.split_once('.'));
    parts.is_some_and(|(seconds, fraction)| is_number(seconds) && is_number(fraction))
}

/// Where the colon behind an event's name stands: the last of its word.
fn event_end(text: &str) -> Option<usize> {
    let end = text.find([' ', '\t']).unwrap_or(text.len());
    let word = text[..end].strip_suffix(':').filter(|word| !word.is_empty())?;
    Some(word.len())
}

/// Processors with two kinds of cores have two of each event, `cpu_core/cycles/P`.
fn without_modifiers(event: &str) -> &str {
    match event.rsplit_once([':', '/']) {
        Some((name, last)) if !name.is_empty() && last.chars().all(|c| MODIFIERS.contains(c)) => name,
        _ => event,
    }
}

/// Time between two samples, from what `perf script --header` writes above the events; `None` where it varies or is not said.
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
