//! Chooses the profile type for each event (measured quantity) of a callgrind file. The format has no field for units, so they are inferred
//! from the event names that profilers write, such as `Time_(10ns)`.

use flamelake_pprof::ProfileHeader;

use crate::text_type::SuffixProfileType;
use crate::{FormatError, IngestQueryParams};

/// A quantity that a callgrind file measures, such as instructions or time.
#[derive(Clone, Debug, Default)]
pub(super) struct Event {
    pub(super) name: String,
    /// The long name from an `event:` line. Empty if the file has no such line.
    pub(super) description: String,
}

/// How one callgrind event (a measured quantity) is stored: its profile type, and the factor that converts its costs to the unit of that
/// type.
#[derive(Debug)]
pub(super) struct Measure {
    pub(super) name: &'static str,
    pub(super) head: ProfileHeader,
    pub(super) factor: i64,
}

/// Valgrind's abbreviated event names, each with the sample type that it is stored as.
const COUNTERS: [(&str, &str); 17] = [
    ("Ir", "instructions"),
    ("Dr", "data_reads"),
    ("Dw", "data_writes"),
    ("I1mr", "l1_instruction_misses"),
    ("D1mr", "l1_read_misses"),
    ("D1mw", "l1_write_misses"),
    ("ILmr", "last_level_instruction_misses"),
    ("DLmr", "last_level_read_misses"),
    ("DLmw", "last_level_write_misses"),
    ("Bc", "branches"),
    ("Bcm", "branch_misses"),
    ("Bi", "indirect_branches"),
    ("Bim", "indirect_branch_misses"),
    ("Ge", "bus_events"),
    ("sysCount", "system_calls"),
    ("sysTime", "system_call_time"),
    ("sysCpuTime", "system_call_cpu_time"),
];
/// The events of Valgrind's `--xtree-memory`, each with its sample type and unit.
const HEAP: [(&str, &str, &str); 6] = [
    ("curB", "inuse_space", "bytes"),
    ("curBk", "inuse_objects", "count"),
    ("totB", "alloc_space", "bytes"),
    ("totBk", "alloc_objects", "count"),
    ("totFdB", "freed_space", "bytes"),
    ("totFdBk", "freed_objects", "count"),
];

/// Chooses the profile type and the unit conversion for each callgrind event (a measured quantity, such as time).
pub(super) fn measures(
    events: &[Event],
    creator: &str,
    source: &IngestQueryParams,
) -> Result<Vec<Measure>, FormatError> {
    let mut measures: Vec<Measure> = Vec::new();
    for event in events {
        let (stem, unit) = split_unit(&event.name);
        let stem_lower = stem.to_ascii_lowercase();
        let is_xdebug = creator.contains("xdebug");
        let ns = [unit, stem, split_unit(&event.description).1, &event.description].into_iter().find_map(nanoseconds);
        // Xdebug 2 and the Python profiler yappi measure time in microseconds, but their event names do not state the unit.
        let is_us = (is_xdebug && stem_lower == "time") || (creator.contains("yappi") && stem_lower == "ticks");
        let readable = COUNTERS.iter().find(|(short, _)| *short == stem).map_or(stem, |(_, long)| long);
        let other = |name, kind: &str, unit: &str, factor| {
            let own = (kind.to_owned(), unit.to_owned());
            let period_type = if name == "memory" { ("space".to_owned(), "bytes".to_owned()) } else { own.clone() };
            let head = ProfileHeader { sample_types: vec![own], period_type, ..source.head() };
            Measure { name, head, factor }
        };
        let measure = if let Some(factor) = ns.or(is_us.then_some(1000)) {
            let kind = SuffixProfileType::from_suffix(if stem_lower.contains("cpu") { "cpu" } else { "wall" })?;
            let names_clock = stem_lower.contains("cpu") || stem_lower.contains("wall");
            let kind = SuffixProfileType::split_suffix(&source.app.app)
                .1
                .filter(|stated| stated.scaled.is_some() && !names_clock)
                .unwrap_or(kind);
            // Store this event under a profile type of its own in two cases. If an earlier event of the file already has the type `kind`,
            // the two would be added up. And time in system calls is only a part of the total time, so it must not be stored as that total.
            if stem.starts_with("sys") || measures.iter().any(|earlier| earlier.name == kind.name) {
                other("callgrind", readable, "nanoseconds", factor)
            } else {
                Measure { name: kind.name, head: kind.exact_head(source), factor }
            }
        } else if let Some((_, kind, unit)) = HEAP.iter().find(|(name, ..)| *name == stem) {
            other("memory", kind, unit, 1)
        } else if stem_lower == "memory" && (is_xdebug || bytes(unit) == Some(1)) {
            other("memory", "growth", "bytes", 1)
        } else if let Some(factor) = bytes(unit) {
            other("memory", stem, "bytes", factor)
        } else {
            other("callgrind", readable, "count", 1)
        };
        measures.push(measure);
    }
    Ok(measures)
}

/// Splits `Time_(10ns)` or `sysTime (elapsed ns)` into the name and the last word in the brackets.
fn split_unit(text: &str) -> (&str, &str) {
    match text.strip_suffix(')').and_then(|text| text.rsplit_once('(')) {
        Some((stem, unit)) if !stem.is_empty() => {
            (stem.trim_end_matches(['_', ' ']), unit.rsplit(' ').next().unwrap_or(unit))
        }
        _ => (text, ""),
    }
}

/// Returns the number of nanoseconds in a unit such as `ms` or `10ns`.
fn nanoseconds(unit: &str) -> Option<i64> {
    let word = unit.trim_start_matches(|c: char| c.is_ascii_digit());
    let times: u32 = if word.len() == unit.len() { 1 } else { unit[..unit.len() - word.len()].parse().ok()? };
    let length = match &*word.to_lowercase() {
        "ns" | "nanoseconds" => 1,
        // The micro sign of Latin-1 is read as `%B5`, unless an editor has already replaced it by U+FFFD.
        "us" | "microseconds" | "\u{b5}s" | "\u{3bc}s" | "%b5s" | "\u{fffd}s" => 1_000,
        "ms" | "milliseconds" => 1_000_000,
        "s" | "seconds" => 1_000_000_000,
        _ => return None,
    };
    (times > 0).then(|| i64::from(times) * length)
}

fn bytes(unit: &str) -> Option<i64> {
    match &*unit.to_ascii_lowercase() {
        "b" | "bytes" => Some(1),
        "kb" => Some(1 << 10),
        "mb" => Some(1 << 20),
        _ => None,
    }
}
