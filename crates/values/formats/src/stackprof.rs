//! Decodes the JSON output of Ruby's stackprof. The key `raw` holds complete stacks. By default stackprof omits it, and then only functions
//! and their direct callees are known.
//!
//! For allocations, an interval of n means that every nth allocation is sampled. For time, [`timing`] says what each sample stands for.

mod timing;

use std::collections::{BTreeMap, HashMap};
use std::fmt;

use flamelake_pprof::{DecodeError, ProfileHeader};
use serde::Deserialize;

use self::timing::SampleValues;
use crate::frame_table::SourcePosition;
use crate::json::{self, Integer, Number, Rounder, Text};
use crate::stacks::{ROOT, Stacks};
use crate::text_type::SuffixProfileType;
use crate::{DecodeLimits, DecodedRequestBody, FormatError, IngestQueryParams};

/// Maximum size of the JSON body, as a multiple of the size limit of one profile.
const BODY_PER_PROFILE_MAX: usize = 16;
/// The default sampling interval, in microseconds, of stackprof recordings that measure time.
const INTERVAL_US: f64 = 1000.0;
/// Maximum number of source lines over which the self value of one function is split.
const LINES_MAX: usize = 256;
/// The frame that gets the time of missed samples, if the file does not show where it was spent.
const MISSED: &str = "[missed samples]";

#[derive(Debug, Deserialize)]
struct File<'a> {
    #[serde(default, borrow)]
    mode: Text<'a>,
    interval: Option<Number>,
    #[serde(borrow)]
    frames: BTreeMap<u64, Frame<'a>>,
    /// For each stack: the number of frames, the frame ids from the root, and the sample count.
    #[serde(default)]
    raw: Option<Vec<Integer<u64>>>,
    /// The same layout as `raw`, with line numbers in place of frame ids.
    #[serde(default)]
    raw_lines: Option<Vec<Integer<i64>>>,
    /// For each sample of `raw`, the microseconds since the previous one was recorded.
    #[serde(default)]
    raw_timestamp_deltas: Option<Vec<Number>>,
    /// For each sample of `raw`, the time at which it was taken, in microseconds.
    #[serde(default)]
    raw_sample_timestamps: Option<Vec<Number>>,
    /// How often the timer fired without giving a sample.
    #[serde(default)]
    missed_samples: Option<Number>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Frame<'a> {
    #[serde(borrow)]
    name: Text<'a>,
    #[serde(borrow)]
    file: Text<'a>,
    /// First line of the function.
    line: Option<Integer<i64>>,
    samples: Integer<u64>,
    /// For each source line, the number of samples including callees, and the number of self
    /// samples.
    lines: Option<BTreeMap<i64, LineCounts>>,
    /// For each callee, the number of samples in which this function called it.
    edges: Option<BTreeMap<u64, Integer<u64>>>,
}

/// The sample counts of a source line. Old files have only the count that includes callees, which
/// is ignored.
#[derive(Debug, Deserialize)]
#[serde(untagged)]
enum LineCounts {
    Both([u64; 2]),
    Other(serde::de::IgnoredAny),
}

impl LineCounts {
    fn own(&self) -> Option<f64> {
        if let Self::Both([_, own]) = self { Some(*own as f64) } else { None }
    }
}

impl Frame<'_> {
    fn position(&self, line: Option<i64>) -> SourcePosition<'_> {
        let function = if self.name.0.is_empty() { "(unknown)" } else { &self.name.0 };
        let start_line = self.line.unwrap_or_default().0.max(0);
        let line = line.filter(|line| *line > 0).unwrap_or(start_line);
        SourcePosition { function, file: &self.file.0, start_line, line }
    }

    /// Adds the function as a child of the node `caller`. The function's self value is split over its source lines, in proportion to the
    /// self samples of each line.
    fn add_by_lines(
        &self,
        caller: u32,
        value: f64,
        rounder: &mut Rounder,
        stacks: &mut Stacks,
    ) -> Result<(), FormatError> {
        let counts = self.lines.iter().flatten().filter_map(|(line, counts)| Some((Some(*line), counts.own()?)));
        let mut counts: Vec<_> = counts.filter(|(_, own)| *own > 0.0).take(LINES_MAX).collect();
        counts.extend(counts.is_empty().then_some((None, 1.0)));
        let all: f64 = counts.iter().map(|(_, own)| own).sum();
        for (line, own) in counts {
            let frame = stacks.frame_at(self.position(line))?;
            let node = stacks.child_by_frame_id(caller, frame)?;
            stacks.add(node, rounder.round(value * own / all))?;
        }
        Ok(())
    }
}

/// Decodes a stackprof file into one series. The file's `mode` determines the profile type.
pub(crate) fn series(
    body: &[u8],
    source: &IngestQueryParams,
    limits: DecodeLimits,
) -> Result<DecodedRequestBody, FormatError> {
    if body.len() / BODY_PER_PROFILE_MAX > limits.bytes_max {
        return Err(DecodeError::TooLarge { limit: limits.bytes_max }.into());
    }
    let text = json::text(body);
    let file: File<'_> = serde_json::from_str(&text).map_err(not_stackprof)?;
    let (name, head, factor) = measure(&file, source)?;
    let mut values = match name {
        "wall" => SampleValues::of_wall_clock(&file, factor),
        "process_cpu" => SampleValues::of_cpu_time(&file, factor),
        _ => SampleValues::even(factor),
    };
    let mut stacks = Stacks::new(limits, body.len());
    match file.raw.as_deref().filter(|raw| !raw.is_empty()) {
        Some(raw) => add_raw_stacks(&file, raw, &mut values, &mut stacks)?,
        None => add_estimated_stacks(&file.frames, values.usual, &mut stacks)?,
    }
    if values.unplaced >= 1.0 {
        stacks.add_folded(MISSED.as_bytes(), values.unplaced as i64)?;
    }
    let (service, _) = SuffixProfileType::split_suffix(&source.app.app);
    let tables = stacks.into_tables(&head, 1)?;
    let series = tables.map(|tables| source.series_from_tables(service, name, &[], tables)).into_iter().collect();
    Ok(DecodedRequestBody { series, warnings: values.warning.into_iter().collect(), ..DecodedRequestBody::default() })
}

fn not_stackprof(error: impl fmt::Display) -> FormatError {
    FormatError::malformed(format!("not a stackprof JSON file: {error}"))
}

/// Derives the profile type from the file's `mode`. Returns the value of `__name__`, the profile's header, and the amount that one sample
/// represents, such as the nanoseconds between samples.
fn measure(file: &File<'_>, source: &IngestQueryParams) -> Result<(&'static str, ProfileHeader, f64), FormatError> {
    let interval = file.interval.map(|interval| interval.0).filter(|interval| *interval > 0.0);
    let time = |kind: &str| {
        let kind = SuffixProfileType::from_suffix(kind)?;
        let period = interval.unwrap_or(INTERVAL_US) * 1000.0;
        Ok((kind.name, kind.head(source, Some(period as i64)).0, period))
    };
    match &*file.mode.0.trim().trim_start_matches(':').to_ascii_lowercase() {
        "cpu" => time("cpu"),
        "wall" | "" => time("wall"),
        "object" => {
            let kind = SuffixProfileType::from_suffix("alloc_objects")?;
            Ok((kind.name, kind.head(source, None).0, interval.unwrap_or(1.0)))
        }
        "custom" => {
            let head = SuffixProfileType::from_suffix("exceptions")?.head(source, None).0;
            Ok(("custom", head, 1.0))
        }
        _ => {
            let mode = truncate_for_error(&file.mode.0);
            Err(not_stackprof(format!("unknown mode {mode:?}: it must be cpu, wall, object or custom")))
        }
    }
}

fn add_raw_stacks(
    file: &File<'_>,
    raw: &[Integer<u64>],
    values: &mut SampleValues,
    stacks: &mut Stacks,
) -> Result<(), FormatError> {
    let cut = || not_stackprof("the `raw` array is truncated");
    let lines = file.raw_lines.as_deref().filter(|lines| lines.len() == raw.len());
    let mut rounder = Rounder::default();
    let mut known = HashMap::new();
    let mut at = 0;
    while let Some(Integer(depth)) = raw.get(at) {
        let end = usize::try_from(*depth).ok().and_then(|depth| (at + 1).checked_add(depth)).ok_or_else(cut)?;
        let samples = raw.get(end).ok_or_else(cut)?.0;
        let mut node = ROOT;
        for at in at + 1..end {
            let id = raw[at].0;
            let line = lines.map(|lines| lines[at].0);
            let number = match known.get(&(id, line)) {
                Some(number) => *number,
                None => {
                    let frame = file.frames.get(&id);
                    let frame = frame
                        .ok_or_else(|| not_stackprof(format!("the `raw` array refers to the unknown frame {id}")))?;
                    let number = stacks.frame_at(frame.position(line))?;
                    known.insert((id, line), number);
                    number
                }
            };
            node = stacks.child_by_frame_id(node, number)?;
        }
        stacks.add(node, rounder.round(values.take(samples)))?;
        at = end + 1;
    }
    Ok(())
}

/// Approximates stacks by placing each function under its most frequent caller. Self values and the overall sum are exact, but callers'
/// totals are estimates.
fn add_estimated_stacks(
    frames: &BTreeMap<u64, Frame<'_>>,
    factor: f64,
    stacks: &mut Stacks,
) -> Result<(), FormatError> {
    let mut callers: BTreeMap<u64, (u64, u64)> = BTreeMap::new();
    for (caller, frame) in frames {
        // Ignore direct recursion, so that a function is never its own caller.
        for (callee, Integer(calls)) in frame.edges.iter().flatten().filter(|(callee, _)| *callee != caller) {
            let best = callers.entry(*callee).or_insert((*calls, *caller));
            if *calls > best.0 {
                *best = (*calls, *caller);
            }
        }
    }
    let mut made: BTreeMap<u64, u32> = BTreeMap::new();
    let mut rounder = Rounder::default();
    for (id, frame) in frames.iter().filter(|(_, frame)| frame.samples.0 > 0) {
        let mut path = Vec::new();
        let mut next = Some(*id);
        let mut above = ROOT;
        while let Some(id) = next {
            if let Some(node) = made.get(&id) {
                above = *node;
                break;
            }
            path.push(id);
            // Record the root as this function's node for now. If the chain of callers leads back to this function, the walk then stops,
            // and the cycle is attached to the root.
            made.insert(id, ROOT);
            next = callers.get(&id).map(|(_, caller)| *caller).filter(|caller| frames.contains_key(caller));
        }
        for id in path.into_iter().rev() {
            let number = stacks.frame_at(frames[&id].position(None))?;
            above = stacks.child_by_frame_id(above, number)?;
            made.insert(id, above);
        }
        frame.add_by_lines(stacks.parent(made[id]), frame.samples.0 as f64 * factor, &mut rounder, stacks)?;
    }
    Ok(())
}

/// Truncates text, so that hostile input cannot inflate the error response.
fn truncate_for_error(text: &str) -> &str {
    &text[..text.floor_char_boundary(64)]
}

#[cfg(test)]
mod tests;
