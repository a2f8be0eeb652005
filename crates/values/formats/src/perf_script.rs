//! Decodes the output of `perf script`, as described in its manual page. Each event has a header line, its frames leaf first, and an empty
//! line.
//!
//! Each kind of event becomes a separate profile, because cycles and nanoseconds cannot be added.

mod header;

use std::collections::BTreeMap;

use flamelake_pprof::{DecodeError, ProfileHeader};

use crate::perf_script::header::{Event, sampling_period_ns};
use crate::skipped::SkippedParts;
use crate::stacks::{ROOT, Stacks};
use crate::text::lines;
use crate::text_type::SuffixProfileType;
use crate::{DecodeLimits, DecodedRequestBody, FormatError, IngestQueryParams};

/// Maximum number of event kinds in one file.
const KINDS_MAX: usize = 100;
/// Maximum number of warning lines that perf may print before the first event.
const WARNING_LINES_MAX: usize = 50;

/// Whether the text is output of `perf script`, judging by its first event.
pub(crate) fn is_recognised(text: &str) -> bool {
    let mut lines =
        lines(text).map(|(_, line)| line).filter(|line| !line.starts_with('#') && !line.is_empty()).peekable();
    // Warnings come first if stderr and stdout were redirected to the same file.
    if lines.peek().is_some_and(|line| line.starts_with("Warning:")) {
        let is_event = |line: &str| Event::read(line).is_some_and(|event| event.has_time);
        let mut left = WARNING_LINES_MAX;
        while left > 0 && lines.next_if(|line| !is_event(line)).is_some() {
            left -= 1;
        }
    }
    let Some(first) = lines.next() else { return false };
    if is_record(first) {
        return true;
    }
    match Event::read(first) {
        Some(event) if event.frame.is_some() => true,
        // If the first line has no timestamp, it could be any sentence with a colon. Treat it as an event only if a stack frame follows.
        Some(event) => match lines.next().filter(|line| line.starts_with([' ', '\t'])) {
            Some(line) => frame(line).is_some() || (event.has_time && Event::read(line).is_some()),
            None => event.has_time,
        },
        None => false,
    }
}

/// Whether a line comes from an option such as `--show-task-events`. Such lines are not samples.
fn is_record(line: &str) -> bool {
    line.contains(" PERF_RECORD_")
}

/// The summed stacks of one kind of perf event.
struct EventStacks {
    /// Number of events per stack.
    events: Stacks,
    /// For each stack, the sum of its events' periods: the nanoseconds, cycles or other units that the events represent. `None` if the
    /// output does not include periods.
    periods: Option<Stacks>,
}

/// Decodes the output of `perf script` into separate series for each kind of event, such as `cycles` or `cpu-clock`.
pub(crate) fn series(
    text: &str,
    source: &IngestQueryParams,
    limits: DecodeLimits,
) -> Result<DecodedRequestBody, FormatError> {
    let mut kinds: BTreeMap<(&str, bool), EventStacks> = BTreeMap::new();
    let mut skipped = SkippedParts::default();
    let mut odd = 0_usize;
    let mut frames = Vec::new();
    let mut lines = lines(text).filter(|(_, line)| !line.starts_with('#')).peekable();
    while let Some((at, line)) = lines.next() {
        if line.is_empty() || is_record(line) {
            continue;
        }
        let Some(event) = Event::read(line) else {
            // The line does not start an event. It may be a warning from perf, or a stack frame whose event header was cut off.
            odd += 1;
            if odd == 1 {
                skipped.report(format!(
                    "line {at} of the perf script output is neither an event nor a stack frame; such lines were left out"
                ));
            }
            continue;
        };
        frames.clear();
        frames.extend(event.frame);
        while let Some((_, line)) = lines.next_if(|(_, line)| continues_event(line)) {
            // Ignore lines that are not frames: source positions, and empty lines that editors may leave anywhere.
            frames.extend(frame(line));
        }
        let key = (event.kind, event.period.is_some());
        if kinds.len() >= KINDS_MAX && !kinds.contains_key(&key) {
            return Err(FormatError::malformed(format!(
                "the perf script output has more than {KINDS_MAX} kinds of events, which is the limit: record fewer kinds"
            )));
        }
        let kind = kinds.entry(key).or_insert_with(|| {
            let new = || Stacks::new(limits, 0);
            EventStacks { events: new(), periods: event.period.is_some().then(new) }
        });
        add(&mut kind.events, event.program, &frames, 1)?;
        if let Some((periods, period)) = kind.periods.as_mut().zip(event.period) {
            add(periods, event.program, &frames, period)?;
        }
    }
    if kinds.is_empty() {
        return Err(FormatError::malformed(
            "the perf script output has no events: check that `perf record` captured samples",
        ));
    }
    let period_ns = sampling_period_ns(text).or(source.period_ns());
    let (service, _) = SuffixProfileType::split_suffix(&source.app.app);
    let mut series = Vec::new();
    for ((event, _), EventStacks { events, periods }) in kinds {
        for (name, head, stacks, factor) in measures(event, events, periods, period_ns, source)? {
            let tables = stacks.into_tables(&head, factor)?;
            series.extend(tables.map(|tables| source.series_from_tables(service, name, &[], tables)));
        }
    }
    Ok(DecodedRequestBody { series, skipped: skipped.messages(), ..DecodedRequestBody::default() })
}

/// Whether a line belongs to the current event, as a frame or source position, rather than starting the next one.
fn continues_event(line: &str) -> bool {
    line.is_empty() || line.starts_with('\t') || (line.starts_with(' ') && Event::read(line).is_none())
}

/// Adds a stack whose root is the program name. `frames` is leaf first.
fn add(stacks: &mut Stacks, program: &str, frames: &[Frame<'_>], value: i64) -> Result<(), DecodeError> {
    let mut node = if program.is_empty() { ROOT } else { stacks.child(ROOT, program.as_bytes())? };
    for frame in frames.iter().rev() {
        node = match frame {
            Frame::Function(name) => stacks.child(node, name.as_bytes())?,
            Frame::Binary(name) => stacks.child(node, format!("[{name}]").as_bytes())?,
        };
    }
    stacks.add(node, value)
}

/// The parts of one profile that is built from perf events. They are its name, its header, its stacks, and a factor by which to multiply
/// the stacks' values.
type Measure = (&'static str, ProfileHeader, Stacks, i64);

fn measures(
    event: &str,
    events: Stacks,
    periods: Option<Stacks>,
    period_ns: Option<i64>,
    source: &IngestQueryParams,
) -> Result<Vec<Measure>, FormatError> {
    let cpu = SuffixProfileType::from_suffix("cpu")?;
    match (event.rsplit('/').next().unwrap_or(event), periods) {
        // The periods of clock events are nanoseconds.
        ("cpu-clock" | "task-clock", Some(periods)) => {
            Ok(vec![(cpu.name, cpu.head(source, Some(period_ns.unwrap_or(1))).0, periods, 1)])
        }
        // The output does not say how much time or how many cycles each event represents (its period). Treat each event as one CPU sample,
        // as in folded stacks.
        ("cpu-clock" | "task-clock" | "cycles" | "cpu-cycles", None) => {
            let (head, factor) = cpu.head(source, period_ns);
            Ok(vec![(cpu.name, head, events, factor)])
        }
        // All other events become a profile that counts them, with the sample type `samples`. For a tracepoint without periods, the sample
        // type is the event's name instead.
        //
        // An event's period is the amount that it represents, such as a number of cycles. If the output has periods, their sums become a
        // second profile.
        (_, periods) => {
            let own = (event.replace(':', "_"), "count".to_owned());
            let samples = ("samples".to_owned(), "count".to_owned());
            let head = |kind: &(String, String)| ProfileHeader {
                sample_types: vec![kind.clone()],
                period_type: own.clone(),
                time_nanos: source.from_ns,
                duration_nanos: source.duration_ns(),
                ..ProfileHeader::default()
            };
            let is_tracepoint = event.contains(':') && periods.is_none();
            let mut out = vec![("perf", head(if is_tracepoint { &own } else { &samples }), events, 1)];
            // `perf record --off-cpu` writes the nanoseconds of a wait as its period.
            let (name, head_of_periods) = if event == "offcpu-time" {
                let off_cpu = SuffixProfileType::from_suffix(event)?;
                (off_cpu.name, off_cpu.exact_head(source))
            } else {
                ("perf", head(&own))
            };
            out.extend(periods.map(|periods| (name, head_of_periods, periods, 1)));
            Ok(out)
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Frame<'a> {
    Function(&'a str),
    /// A frame whose function is unknown. It is named after its binary.
    Binary(&'a str),
}

/// Parses `address symbol+0xoffset (binary)`. Inlined functions have `(inlined)` in place of the binary.
fn frame(line: &str) -> Option<Frame<'_>> {
    let (address, rest) = line.trim_start().split_once([' ', '\t']).unwrap_or((line.trim_start(), ""));
    u64::from_str_radix(address.trim_start_matches("0x"), 16).ok()?;
    let rest = rest.trim();
    let (symbol, binary) = match in_brackets(rest) {
        // The parentheses name the binary only if a space precedes them. Otherwise they are a parameter list, as in `f(int)`.
        Some((symbol, binary)) if symbol.is_empty() || symbol.ends_with(' ') => (symbol.trim_end(), binary),
        _ => (rest, ""),
    };
    let symbol = match symbol.rsplit_once("+0x") {
        Some((symbol, offset)) if offset.bytes().all(|byte| byte.is_ascii_hexdigit()) => symbol,
        _ => symbol,
    };
    if !matches!(symbol, "" | "[unknown]") {
        return Some(Frame::Function(symbol));
    }
    let binary = binary.trim_matches(['[', ']']).rsplit('/').next().filter(|name| !name.is_empty());
    Some(Frame::Binary(binary.unwrap_or("unknown")))
}

/// Splits text into what precedes its last pair of parentheses and what they contain. They may nest, as in `(/usr/lib/libx.so (deleted))`.
fn in_brackets(text: &str) -> Option<(&str, &str)> {
    let inner = text.strip_suffix(')')?;
    let mut depth = 1_usize;
    let open = inner.bytes().rposition(|byte| {
        depth = match byte {
            b')' => depth + 1,
            b'(' => depth - 1,
            _ => depth,
        };
        depth == 0
    })?;
    Some((&inner[..open], &inner[open + 1..]))
}

#[cfg(test)]
mod tests;
