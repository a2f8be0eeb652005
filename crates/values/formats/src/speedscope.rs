//! speedscope JSON: profiles of stacks over shared frames, evented or sampled (docs/compatibility/ingest.md#post-ingest).
//!
//! The file says its unit, so weights are exact and nothing rescales them. `none` counts samples, whose length the request says.

mod evented;
mod samples;

use std::borrow::Cow;
use std::collections::HashMap;
use std::fmt;

use flamelake_pprof::{DecodeError, ProfileHead};
use serde::Deserialize;

use self::samples::Samples;
use crate::json::{self, Integer, Number, Text, Whole};
use crate::stacks::{NO_STACK, Place, ROOT, Stacks};
use crate::text_type::TextType;
use crate::{DecodeLimits, PushSeries, Refused, Source};

const SCHEMA: &str = "https://www.speedscope.app/file-format-schema.json";
/// JSON may be so much larger than the pprof that is made of it.
const BODY_PER_PROFILE_MAX: usize = 16;
/// Profiles that differ in name or type; each is a series of its own.
const PROFILES_MAX: usize = 1000;

#[derive(Debug, Deserialize)]
struct File<'a> {
    #[serde(rename = "$schema", default)]
    schema: String,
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
}

/// What the values of a profile are: its type, and the number of its units that one weight of 1 is.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Measure {
    kind: TextType,
    factor: f64,
    /// Are weights lengths of time?
    timed: bool,
}

impl Measure {
    /// The unit decides; `said` is what the name of the request says, and counts where it measures in this unit.
    fn of(unit: &str, said: Option<TextType>, source: &Source) -> Result<Self, Refused> {
        let measured_in = |unit: &str| said.filter(|kind| kind.head(source, Some(1)).0.sample_types[0].1 == unit);
        let (unit, default, factor) = match &*unit.trim().to_ascii_lowercase() {
            "nanoseconds" => ("nanoseconds", "wall", 1.0),
            "microseconds" => ("nanoseconds", "wall", 1e3),
            "milliseconds" => ("nanoseconds", "wall", 1e6),
            "seconds" => ("nanoseconds", "wall", 1e9),
            "bytes" => ("bytes", "bytes", 1.0),
            "none" | "" => {
                let kind = said.map_or_else(|| TextType::of_suffix("cpu"), Ok)?;
                let factor = kind.head(source, source.period_ns()).1 as f64;
                return Ok(Self { kind, factor, timed: false });
            }
            _ => {
                let units = "none, nanoseconds, microseconds, milliseconds, seconds, bytes";
                return Err(Refused::malformed(format!("the unit {:?} is not one of {units}", short(unit))));
            }
        };
        let kind = measured_in(unit).map_or_else(|| TextType::of_suffix(default), Ok)?;
        Ok(Self { kind, factor, timed: unit == "nanoseconds" })
    }

    /// Without a period, if weights are lengths of time.
    fn head(&self, source: &Source) -> ProfileHead {
        if !self.timed {
            return self.kind.head(source, source.period_ns()).0;
        }
        ProfileHead { period: 0, ..self.kind.head(source, Some(1)).0 }
    }

    fn read(
        &self,
        profile: &Profile<'_>,
        taken: &mut Taken,
        frames: &mut Frames<'_>,
        stacks: &mut Stacks,
    ) -> Result<(), Refused> {
        let shortest = match &*profile.kind.0.trim().to_ascii_lowercase() {
            "evented" => evented::read(profile, self.factor, frames, stacks).map(|()| 0)?,
            "sampled" => sampled(profile, self.factor, frames, stacks)?,
            _ => return Err(Refused::malformed("a profile's type is neither evented nor sampled")),
        };
        if self.timed {
            let ns = |at: f64| (at * self.factor) as i64;
            taken.add(shortest, ns(profile.start()), ns(profile.end.map_or(profile.start(), |end| end.0)));
        }
        Ok(())
    }
}

/// What profiles of one name say of their time, in nanoseconds.
#[derive(Clone, Copy, Debug, Default)]
struct Taken {
    period: i64,
    start: i64,
    end: i64,
}

impl Taken {
    fn add(&mut self, period: i64, start: i64, end: i64) {
        *self = match self.end {
            0 => Self { period, start, end },
            _ => Self { period: self.period.min(period), start: self.start.min(start), end: self.end.max(end) },
        };
    }

    /// Where the file says how often it sampled, when and for how long, that counts.
    fn tell(self, head: &mut ProfileHead, source: &Source, limits: DecodeLimits) {
        let Self { period, start, end } = self;
        head.period = period.max(head.period);
        head.time_nanos = source.time_of((start, end), limits).0;
        head.duration_nanos = if end > start { end - start } else { head.duration_nanos };
    }
}

/// A series for each name and type of the file's profiles, most often one for each thread.
pub(crate) fn series(body: &[u8], source: &Source, limits: DecodeLimits) -> Result<Vec<PushSeries>, Refused> {
    if body.len() / BODY_PER_PROFILE_MAX > limits.bytes_max {
        return Err(DecodeError::TooLarge { limit: limits.bytes_max }.into());
    }
    let text = json::text(body);
    let file: File<'_> = serde_json::from_str(&text).map_err(not_speedscope)?;
    // The first files had no schema.
    let Some(shared) = file.shared.filter(|_| file.schema.is_empty() || file.schema.contains("speedscope")) else {
        return Err(Refused::malformed(format!("not a speedscope file: $schema must be {SCHEMA}")));
    };
    let (service, said) = TextType::said(&source.app.app);
    let mut groups: Vec<Vec<(Measure, &Profile<'_>)>> = Vec::new();
    let mut known = HashMap::new();
    for profile in &file.profiles {
        let measure = Measure::of(&profile.unit.0, said, source)?;
        let group = *known.entry((&*profile.name.0, measure.kind)).or_insert(groups.len());
        match groups.get_mut(group) {
            Some(group) => group.push((measure, profile)),
            None if group < PROFILES_MAX => groups.push(vec![(measure, profile)]),
            None => {
                return Err(Refused::malformed(format!("the file holds more than {PROFILES_MAX} different profiles")));
            }
        }
    }
    let mut frames = Frames { frames: &shared.frames, known: Vec::new() };
    let mut series = Vec::with_capacity(groups.len());
    for group in groups {
        let mut stacks = Stacks::new(limits, if series.is_empty() { body.len() } else { 0 });
        frames.forget();
        let (measure, first) = group[0];
        let mut taken = Taken::default();
        for (measure, profile) in group {
            measure.read(profile, &mut taken, &mut frames, &mut stacks)?;
        }
        let mut head = measure.head(source);
        taken.tell(&mut head, source, limits);
        if let Some(tables) = stacks.into_tables(&head, 1)? {
            let labels = [("profile_name", &*first.name.0)];
            series.push(source.series_of_app(service, measure.kind.name, &labels, tables));
        }
    }
    Ok(series)
}

fn not_speedscope(error: impl fmt::Display) -> Refused {
    Refused::malformed(format!("not a speedscope file: {error}"))
}

/// A hostile text must not make the answer huge.
fn short(text: &str) -> &str {
    &text[..text.floor_char_boundary(64)]
}

/// Frames of the file as numbers of a group's stacks: a long name is looked up once.
struct Frames<'a> {
    frames: &'a [Frame<'a>],
    /// 0 = not used yet.
    known: Vec<u32>,
}

impl Frames<'_> {
    /// Before other stacks.
    fn forget(&mut self) {
        self.known.clear();
        self.known.resize(self.frames.len(), 0);
    }

    fn child(&mut self, stacks: &mut Stacks, parent: u32, frame: u32) -> Result<u32, Refused> {
        let Some((found, number)) = self.frames.get(frame as usize).zip(self.known.get_mut(frame as usize)) else {
            let text = format!("frame {frame} is not among the {} shared frames", self.frames.len());
            return Err(Refused::malformed(text));
        };
        if *number == 0 {
            let line = (found.line.unwrap_or_default().0 as i64).max(0);
            *number = stacks.frame_at(Place { function: &found.name.0, file: &found.file.0, line, start_line: 0 })?;
        }
        Ok(stacks.child_of(parent, *number)?)
    }
}

/// Adds the samples of a profile; the smallest weight that is not 0.
fn sampled(profile: &Profile<'_>, factor: f64, frames: &mut Frames<'_>, stacks: &mut Stacks) -> Result<i64, Refused> {
    if profile.samples.len() != profile.weights.len() {
        let (samples, weights) = (profile.samples.len(), profile.weights.len());
        return Err(Refused::malformed(format!("a profile has {samples} samples and {weights} weights")));
    }
    let (mut whole, mut smallest) = (Whole::default(), i64::MAX);
    for (sample, Number(weight)) in profile.samples.iter().zip(&profile.weights) {
        if !(*weight >= 0.0 && weight.is_finite()) {
            return Err(Refused::malformed(format!("a weight is {weight}, and cannot be negative")));
        }
        let node = match sample {
            [] => stacks.child(ROOT, NO_STACK.as_bytes())?,
            sample => sample.iter().try_fold(ROOT, |node, frame| frames.child(stacks, node, *frame))?,
        };
        let value = whole.of(weight * factor);
        if value > 0 {
            smallest = smallest.min(value);
            stacks.add(node, value)?;
        }
    }
    Ok(if smallest == i64::MAX { 0 } else { smallest })
}

#[cfg(test)]
mod tests;
