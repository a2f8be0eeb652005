//! The text of `perf script` (its manual page): a line for each event, below it its frames from the leaf on, then an empty line. Each kind
//! of event becomes a profile of its own: cycles and nanoseconds cannot be added.

mod header;

use std::collections::BTreeMap;

use flamelake_pprof::{DecodeError, ProfileHead};

use crate::perf_script::header::{Event, sampling_period_ns};
use crate::skipped::Skipped;
use crate::stacks::{ROOT, Stacks};
use crate::text::lines;
use crate::text_type::TextType;
use crate::{DecodeLimits, Decoded, Refused, Source};

/// Kinds of events that one recording may have.
const KINDS_MAX: usize = 100;
/// Of perf itself, before the first event.
const WARNING_LINES_MAX: usize = 50;

/// Is the text one of `perf script`? Its first event tells.
pub(crate) fn is_it(text: &str) -> bool {
    let mut lines =
        lines(text).map(|(_, line)| line).filter(|line| !line.starts_with('#') && !line.is_empty()).peekable();
    // Warnings come first where both outputs were written to one file.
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
        // Without a time, only the frames tell it from a sentence with a colon.
        Some(event) => match lines.next().filter(|line| line.starts_with([' ', '\t'])) {
            Some(line) => frame(line).is_some() || (event.has_time && Event::read(line).is_some()),
            None => event.has_time,
        },
        None => false,
    }
}

/// Of `--show-task-events` and the like: no samples.
fn is_record(line: &str) -> bool {
    line.contains(" PERF_RECORD_")
}

/// The events of one kind.
struct Kind {
    /// How many there are.
    events: Stacks,
    /// How much they stand for, if each says so.
    periods: Option<Stacks>,
}

/// A series for each kind of event.
pub(crate) fn series(text: &str, source: &Source, limits: DecodeLimits) -> Result<Decoded, Refused> {
    let mut kinds: BTreeMap<(&str, bool), Kind> = BTreeMap::new();
    let (mut skipped, mut odd, mut frames) = (Skipped::default(), 0_usize, Vec::new());
    let mut lines = lines(text).filter(|(_, line)| !line.starts_with('#')).peekable();
    while let Some((at, line)) = lines.next() {
        if line.is_empty() || is_record(line) {
            continue;
        }
        let Some(event) = Event::read(line) else {
            // Frames without an event: what stood above them was cut off, or is a warning.
            odd += 1;
            if odd == 1 {
                skipped.tell(format!(
                    "line {at} is neither an event nor a frame of perf script; lines like it were left out"
                ));
            }
            continue;
        };
        frames.clear();
        frames.extend(event.frame);
        while let Some((_, line)) = lines.next_if(|(_, line)| is_below(line)) {
            // Lines of source code stand below their frames; editors leave empty ones anywhere.
            frames.extend(frame(line));
        }
        let key = (event.kind, event.period.is_some());
        if kinds.len() >= KINDS_MAX && !kinds.contains_key(&key) {
            return Err(Refused::malformed(format!("the text has more than {KINDS_MAX} kinds of events")));
        }
        let kind = kinds.entry(key).or_insert_with(|| {
            let new = || Stacks::new(limits, 0);
            Kind { events: new(), periods: event.period.is_some().then(new) }
        });
        add(&mut kind.events, event.program, &frames, 1)?;
        if let Some((periods, period)) = kind.periods.as_mut().zip(event.period) {
            add(periods, event.program, &frames, period)?;
        }
    }
    if kinds.is_empty() {
        return Err(Refused::malformed("the text of perf script has no events"));
    }
    let period_ns = sampling_period_ns(text).or(source.period_ns());
    let (service, _) = TextType::said(&source.app.app);
    let mut series = Vec::new();
    for ((event, _), Kind { events, periods }) in kinds {
        for (name, head, stacks, factor) in measures(event, events, periods, period_ns, source)? {
            let tables = stacks.into_tables(&head, factor)?;
            series.extend(tables.map(|tables| source.series_of_app(service, name, &[], tables)));
        }
    }
    Ok(Decoded { series, skipped: skipped.messages() })
}

/// Of an event: its frames, and where they are in the source code. What starts an event is none of them.
fn is_below(line: &str) -> bool {
    line.is_empty() || line.starts_with('\t') || (line.starts_with(' ') && Event::read(line).is_none())
}

/// `frames` from the leaf on.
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

/// A profile's name and head, its values and by what they are multiplied.
type Measure = (&'static str, ProfileHead, Stacks, i64);

fn measures(
    event: &str,
    events: Stacks,
    periods: Option<Stacks>,
    period_ns: Option<i64>,
    source: &Source,
) -> Result<Vec<Measure>, Refused> {
    let cpu = TextType::of_suffix("cpu")?;
    match (event.rsplit('/').next().unwrap_or(event), periods) {
        // Clocks count nanoseconds.
        ("cpu-clock" | "task-clock", Some(periods)) => {
            Ok(vec![(cpu.name, cpu.head(source, Some(period_ns.unwrap_or(1))).0, periods, 1)])
        }
        // Samples of CPU time, as in folded stacks.
        ("cpu-clock" | "task-clock" | "cycles" | "cpu-cycles", None) => {
            let (head, factor) = cpu.head(source, period_ns);
            Ok(vec![(cpu.name, head, events, factor)])
        }
        // A tracepoint is counted; of others, the number of samples says how sure the sums are.
        (_, periods) => {
            let own = (event.replace(':', "_"), "count".to_owned());
            let samples = ("samples".to_owned(), "count".to_owned());
            let head = |kind: &(String, String)| ProfileHead {
                sample_types: vec![kind.clone()],
                period_type: own.clone(),
                time_nanos: source.from_ns,
                duration_nanos: source.duration_ns(),
                ..ProfileHead::default()
            };
            let is_tracepoint = event.contains(':') && periods.is_none();
            let mut out = vec![("perf", head(if is_tracepoint { &own } else { &samples }), events, 1)];
            out.extend(periods.map(|periods| ("perf", head(&own), periods, 1)));
            Ok(out)
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Frame<'a> {
    Function(&'a str),
    /// Where the function is not known.
    Binary(&'a str),
}

/// `address symbol+0xoffset (binary)`; of functions that were inlined, `(inlined)` stands in place of the binary.
fn frame(line: &str) -> Option<Frame<'_>> {
    let (address, rest) = line.trim_start().split_once([' ', '\t']).unwrap_or((line.trim_start(), ""));
    u64::from_str_radix(address.trim_start_matches("0x"), 16).ok()?;
    let rest = rest.trim();
    let (symbol, binary) = match in_brackets(rest) {
        // `f(int)` alone is a function with its parameters.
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

/// What stands before the last pair of brackets, and in it: a path can have brackets too, as in `(/usr/lib/libx.so (deleted))`.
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
