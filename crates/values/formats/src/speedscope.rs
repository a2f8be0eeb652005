//! Decodes speedscope JSON: evented or sampled profiles over a shared list of frames (docs/compatibility/ingest.md#post-ingest).
//!
//! The file states the unit of its sample weights, so they are used as they are and not scaled by the sample rate. The exception is the
//! unit `none`. Its weights are sample counts, and the sampling period comes from the request.

mod evented;
mod samples;

use std::borrow::Cow;
use std::collections::HashMap;
use std::fmt;

use flamelake_pprof::{DecodeError, ProfileHeader};
use serde::Deserialize;

use self::samples::Samples;
use crate::frame_table::SourcePosition;
use crate::json::{self, Integer, Number, Rounder, Text};
use crate::stacks::{NO_STACK, ROOT, Stacks};
use crate::text_type::SuffixProfileType;
use crate::{DecodeLimits, FormatError, IncomingSeries, IngestQueryParams, join_thread_spans};

const SCHEMA: &str = "https://www.speedscope.app/file-format-schema.json";
/// Maximum size of the JSON body, as a multiple of the size limit of one profile.
const BODY_PER_PROFILE_MAX: usize = 16;
/// Maximum number of profiles that differ in name or type. Each becomes a separate series.
const PROFILES_MAX: usize = 1000;
const ALLOCATIONS: &str = "allocations";
/// The start of `exporter` in the files of memray. They show the memory in use at the peak or, with `--leaks`, at the end.
const MEMRAY: &str = "memray";
/// Pseudo-frames that dotnet-trace and PerfView put at the leaf of every stack. They are omitted, because otherwise no real function would
/// have a self value.
const PSEUDO_FRAMES: [&str; 3] = ["CPU_TIME", "UNMANAGED_CODE_TIME", "BLOCKED_TIME"];

#[derive(Debug, Deserialize)]
struct File<'a> {
    #[serde(rename = "$schema", default)]
    schema: String,
    #[serde(default, borrow)]
    exporter: Text<'a>,
    #[serde(borrow)]
    shared: Option<Shared<'a>>,
    #[serde(default, borrow)]
    profiles: Vec<Profile<'a>>,
}

#[derive(Debug, Default, Deserialize)]
struct Shared<'a> {
    #[serde(default, borrow)]
    frames: Vec<Frame<'a>>,
}

#[derive(Debug, Deserialize)]
struct Frame<'a> {
    #[serde(default, borrow)]
    name: Text<'a>,
    #[serde(default, borrow)]
    file: Text<'a>,
    line: Option<Number>,
}

#[derive(Debug, Deserialize)]
struct Profile<'a> {
    #[serde(default, borrow)]
    name: Text<'a>,
    #[serde(rename = "type", default, borrow)]
    kind: Text<'a>,
    #[serde(default, borrow)]
    unit: Text<'a>,
    #[serde(rename = "startValue")]
    start: Option<Number>,
    #[serde(rename = "endValue")]
    end: Option<Number>,
    #[serde(default)]
    samples: Samples,
    #[serde(default)]
    weights: Vec<Number>,
    #[serde(default, borrow)]
    events: Vec<Event<'a>>,
}

#[derive(Debug, Deserialize)]
struct Event<'a> {
    #[serde(rename = "type", borrow)]
    kind: Cow<'a, str>,
    at: Number,
    frame: Integer<u32>,
}

impl Profile<'_> {
    fn start(&self) -> f64 {
        self.start.unwrap_or_default().0
    }

    /// Returns the unit of the sample weights. Speedscope has no unit for allocation counts, so memory profilers write the unit `none`.
    /// Other profilers use `none` for CPU samples. The profiler's name in `exporter`, or the profile's name, distinguishes the two cases.
    fn unit(&self, exporter: &str) -> &str {
        let unit = self.unit.0.trim();
        let is_count = unit.is_empty() || unit.eq_ignore_ascii_case("none");
        let is_memory = exporter.starts_with(MEMRAY) || self.name.0.trim().eq_ignore_ascii_case(ALLOCATIONS);
        if is_count && is_memory { ALLOCATIONS } else { unit }
    }

    /// Whether `endValue` is only the sum of the samples, as py-spy writes it. Such a value
    /// excludes idle time, so it is not the profile's duration.
    fn omits_idle_time(&self) -> bool {
        self.start() == 0.0
            && self.kind.0.trim().eq_ignore_ascii_case("sampled")
            && self.end.unwrap_or_default().0 <= self.weights.iter().map(|weight| weight.0).sum::<f64>() * 1.000_001
    }
}

/// How the sample weights of a speedscope profile are stored: the profile type, and the factor that converts a weight to that type's unit.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Measure {
    kind: SuffixProfileType,
    factor: f64,
    /// Whether the weights are durations.
    timed: bool,
}

impl Measure {
    /// Chooses the profile type from the unit in the file. The request can also name a type, as in `shop.cpu`, which is passed in `stated`.
    /// That type is used only if it has the same unit as the file, or if the file's unit is `none`. A type of memory applies to both the
    /// bytes and the objects of a file, because these describe the same allocations.
    fn of(
        profile: &Profile<'_>,
        exporter: &str,
        stated: Option<SuffixProfileType>,
        source: &IngestQueryParams,
    ) -> Result<Self, FormatError> {
        let unit = profile.unit(exporter);
        let is_snapshot = exporter.starts_with(MEMRAY);
        let measured_in = |unit: &str| {
            let mut kinds = stated.into_iter().chain(stated.and_then(SuffixProfileType::in_other_unit));
            kinds.find(|kind| kind.head(source, Some(1)).0.sample_types[0].1 == unit)
        };
        let (unit, default, factor) = match &*unit.trim().to_ascii_lowercase() {
            "nanoseconds" => ("nanoseconds", "wall", 1.0),
            "microseconds" => ("nanoseconds", "wall", 1e3),
            "milliseconds" => ("nanoseconds", "wall", 1e6),
            "seconds" => ("nanoseconds", "wall", 1e9),
            "bytes" if is_snapshot => ("bytes", "inuse_space", 1.0),
            "bytes" => ("bytes", "bytes", 1.0),
            ALLOCATIONS if is_snapshot => ("count", "inuse_objects", 1.0),
            ALLOCATIONS => ("count", "alloc_objects", 1.0),
            "none" | "" => {
                let kind = stated.map_or_else(|| SuffixProfileType::from_suffix("cpu"), Ok)?;
                let factor = kind.head(source, source.period_ns()).1 as f64;
                return Ok(Self { kind, factor, timed: false });
            }
            _ => {
                let units = "none, nanoseconds, microseconds, milliseconds, seconds, bytes";
                return Err(FormatError::malformed(format!(
                    "the speedscope profile has the unsupported unit {:?}: use one of {units}",
                    truncate_for_error(unit)
                )));
            }
        };
        let kind = measured_in(unit).map_or_else(|| SuffixProfileType::from_suffix(default), Ok)?;
        Ok(Self { kind, factor, timed: unit == "nanoseconds" })
    }

    /// The profile's header. Its period is 0 if the weights are durations.
    fn head(&self, source: &IngestQueryParams) -> ProfileHeader {
        if !self.timed {
            return self.kind.head(source, source.period_ns()).0;
        }
        self.kind.exact_head(source)
    }

    /// Adds the samples of a profile to `stacks`. Returns the shortest sample, or 0 if the profile has events instead.
    fn read(&self, profile: &Profile<'_>, frames: &mut Frames<'_>, stacks: &mut Stacks) -> Result<i64, FormatError> {
        match &*profile.kind.0.trim().to_ascii_lowercase() {
            "evented" => evented::read(profile, self.factor, frames, stacks).map(|()| 0),
            "sampled" => sampled(profile, self.factor, frames, stacks),
            _ => Err(FormatError::malformed("a speedscope profile has a type other than `evented` or `sampled`")),
        }
    }
}

/// Returns the start and the duration that all timed profiles of a file get, in nanoseconds.
fn find_common_time(timed: &[(Measure, &Profile<'_>)], source: &IngestQueryParams) -> (i64, i64) {
    let measured = timed.iter().filter(|(_, profile)| !profile.omits_idle_time());
    let spans: Vec<_> = measured
        .map(|(measure, profile)| {
            let end = profile.end.map_or(profile.start(), |end| end.0);
            ((profile.start() * measure.factor) as i64, (end * measure.factor) as i64)
        })
        .collect();
    let (start_ns, end_ns) = join_thread_spans(&spans);
    let is_complete = spans.len() == timed.len();
    let duration_ns = match end_ns.saturating_sub(start_ns) {
        own_ns if !is_complete => own_ns.max(if source.has_time { source.duration_ns() } else { 0 }),
        0 => source.head().duration_nanos,
        own_ns => own_ns,
    };
    (source.start_and_duration(start_ns, end_ns).0, duration_ns)
}

/// Decodes one series per distinct profile name and type, which usually means one per thread.
pub(crate) fn series(
    body: &[u8],
    source: &IngestQueryParams,
    limits: DecodeLimits,
) -> Result<Vec<IncomingSeries>, FormatError> {
    if body.len() / BODY_PER_PROFILE_MAX > limits.bytes_max {
        return Err(DecodeError::TooLarge { limit: limits.bytes_max }.into());
    }
    let text = json::text(body);
    let file: File<'_> = serde_json::from_str(&text).map_err(not_speedscope)?;
    // Accept a file without `$schema`, because the earliest speedscope files lack that key.
    let Some(shared) = file.shared.filter(|_| file.schema.is_empty() || file.schema.contains("speedscope")) else {
        let problem =
            format!("not a speedscope file: $schema must be {SCHEMA}, and the key `shared` must list the frames");
        return Err(FormatError::malformed(problem));
    };
    let (service, stated) = SuffixProfileType::split_suffix(&source.app.app);
    let mut groups: Vec<Vec<(Measure, &Profile<'_>)>> = Vec::new();
    let mut known = HashMap::new();
    for profile in &file.profiles {
        let measure = Measure::of(profile, &file.exporter.0, stated, source)?;
        let group = *known.entry((&*profile.name.0, measure.kind)).or_insert(groups.len());
        match groups.get_mut(group) {
            Some(group) => group.push((measure, profile)),
            None if group < PROFILES_MAX => groups.push(vec![(measure, profile)]),
            None => {
                return Err(FormatError::malformed(format!(
                    "the speedscope file has more than {PROFILES_MAX} profiles that differ in name or type, which is the limit: split it into several files"
                )));
            }
        }
    }
    let timed: Vec<_> = groups.iter().flatten().copied().filter(|(measure, _)| measure.timed).collect();
    let (start_ns, duration_ns) = find_common_time(&timed, source);
    let mut frames = Frames { frames: &shared.frames, known: Vec::new() };
    let mut series = Vec::with_capacity(groups.len());
    for group in groups {
        let mut stacks = Stacks::new(limits, if series.is_empty() { body.len() } else { 0 });
        frames.reset();
        let (measure, first) = group[0];
        let mut period = i64::MAX;
        for (measure, profile) in group {
            period = period.min(measure.read(profile, &mut frames, &mut stacks)?);
        }
        let mut head = measure.head(source);
        if measure.timed {
            head = ProfileHeader { period, time_nanos: start_ns, duration_nanos: duration_ns, ..head };
        }
        if let Some(tables) = stacks.into_tables(&head, 1)? {
            let labels = [("profile_name", &*first.name.0)];
            series.push(source.series_from_tables(service, measure.kind.name, &labels, tables));
        }
    }
    Ok(series)
}

fn not_speedscope(error: impl fmt::Display) -> FormatError {
    FormatError::malformed(format!("not a speedscope file: {error}"))
}

/// Truncates text, so that hostile input cannot inflate the error response.
fn truncate_for_error(text: &str) -> &str {
    &text[..text.floor_char_boundary(64)]
}

/// Caches the id that each stack frame of the speedscope file has in the series that is being built. Each frame name is then looked up only
/// once.
struct Frames<'a> {
    frames: &'a [Frame<'a>],
    /// For each frame of the file, its id in the stacks that are being built. 0 = not used yet.
    known: Vec<u32>,
}

impl Frames<'_> {
    /// Clears the cached frame ids. Call this before adding frames to another [`Stacks`], because each [`Stacks`] assigns different ids.
    fn reset(&mut self) {
        self.known.clear();
        self.known.resize(self.frames.len(), 0);
    }

    fn child(&mut self, stacks: &mut Stacks, parent: u32, frame: u32) -> Result<u32, FormatError> {
        let Some((found, number)) = self.frames.get(frame as usize).zip(self.known.get_mut(frame as usize)) else {
            let text = format!(
                "the speedscope file refers to frame {frame}, but has only {} shared frames",
                self.frames.len()
            );
            return Err(FormatError::malformed(text));
        };
        if parent != ROOT && PSEUDO_FRAMES.contains(&&*found.name.0) {
            return Ok(parent);
        }
        if *number == 0 {
            let line = (found.line.unwrap_or_default().0 as i64).max(0);
            *number = stacks.frame_at(SourcePosition {
                function: &found.name.0,
                file: &found.file.0,
                line,
                start_line: 0,
            })?;
        }
        Ok(stacks.child_by_frame_id(parent, *number)?)
    }
}

/// Adds the samples of a speedscope profile of the type `sampled` to `stacks`. Returns the smallest sample weight above 0.
fn sampled(
    profile: &Profile<'_>,
    factor: f64,
    frames: &mut Frames<'_>,
    stacks: &mut Stacks,
) -> Result<i64, FormatError> {
    if profile.samples.len() != profile.weights.len() {
        let samples = profile.samples.len();
        let weights = profile.weights.len();
        return Err(FormatError::malformed(format!(
            "a speedscope profile has {samples} samples and {weights} weights, but needs one weight per sample"
        )));
    }
    let mut rounder = Rounder::default();
    let mut smallest = i64::MAX;
    for (sample, Number(weight)) in profile.samples.iter().zip(&profile.weights) {
        if !(*weight >= 0.0 && weight.is_finite()) {
            return Err(FormatError::malformed(format!(
                "a speedscope sample has the weight {weight}, but weights must be finite and not negative"
            )));
        }
        let node = match sample {
            [] => stacks.child(ROOT, NO_STACK.as_bytes())?,
            sample => sample.iter().try_fold(ROOT, |node, frame| frames.child(stacks, node, *frame))?,
        };
        let value = rounder.round(weight * factor);
        if value > 0 {
            smallest = smallest.min(value);
            stacks.add(node, value)?;
        }
    }
    Ok(if smallest == i64::MAX { 0 } else { smallest })
}

#[cfg(test)]
mod tests;
