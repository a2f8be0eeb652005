//! Decodes the CPU profiles in a trace of Chrome's Performance panel, in the Trace Event Format.
//!
//! The event `Profile` begins the profile of a page or a worker, and `ProfileChunk` events with the same process and id carry its nodes and
//! samples. Together they form a `.cpuprofile`. All other events are skipped as they are read, so they take no memory.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::fmt;

use flamelake_pprof::DecodeError;
use serde::Deserialize;
use serde::de::{DeserializeSeed, Deserializer, Error as _, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::value::RawValue;

use super::{BODY_PER_PROFILE_MAX, File, Node, SampledNode};
use crate::json::{self, Integer, Number, Text};
use crate::series::SeriesList;
use crate::text_type::SuffixProfileType;
use crate::{DecodeLimits, DecodedRequestBody, FormatError, IngestQueryParams};

/// Maximum number of profiles in a trace. Each becomes a series.
const PROFILES_MAX: usize = 1000;

/// A trace event. Its fields are parsed only for the event types that are needed, because other
/// events use the same keys with other JSON types.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Event<'a> {
    #[serde(borrow)]
    name: Text<'a>,
    #[serde(borrow)]
    pid: Option<&'a RawValue>,
    #[serde(borrow)]
    tid: Option<&'a RawValue>,
    #[serde(borrow)]
    id: Option<&'a RawValue>,
    #[serde(borrow)]
    ts: Option<&'a RawValue>,
    #[serde(borrow)]
    args: Option<&'a RawValue>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Arguments<'a> {
    #[serde(borrow)]
    name: Text<'a>,
    #[serde(borrow)]
    data: Data<'a>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Data<'a> {
    start_time: Option<Number>,
    end_time: Option<Number>,
    #[serde(borrow)]
    cpu_profile: Option<File<'a>>,
    time_deltas: Vec<Number>,
    /// The component that started the profiler, such as `Internal` or `Inspector`.
    #[serde(borrow)]
    source: Text<'a>,
}

/// A process id paired with a thread id or a profile id, both as raw JSON text.
type Key<'a> = (&'a str, &'a str);

#[derive(Debug, Default)]
struct Profile<'a> {
    thread: Key<'a>,
    /// The timestamp and data of each event that belongs to this profile.
    parts: Vec<(f64, Data<'a>)>,
}

#[derive(Debug, Default)]
struct Trace<'a> {
    profiles: BTreeMap<Key<'a>, Profile<'a>>,
    thread_names: HashMap<Key<'a>, Text<'a>>,
}

/// Whether a trace contains CPU samples. Many programs write traces that have only event durations.
pub(crate) fn has_samples(text: &str) -> bool {
    memchr::memmem::find(text.as_bytes(), br#""cpuProfile""#).is_some()
}

/// Decodes a Chrome trace into one series for each CPU profile in it. Each series carries the name of the profiled thread.
pub(crate) fn series(
    body: &[u8],
    source: &IngestQueryParams,
    limits: DecodeLimits,
) -> Result<DecodedRequestBody, FormatError> {
    if body.len() / BODY_PER_PROFILE_MAX > limits.bytes_max {
        return Err(DecodeError::TooLarge { limit: limits.bytes_max }.into());
    }
    let text = json::text(body);
    let mut trace = Trace::default();
    let mut skipped = Vec::new();
    match (&mut trace).deserialize(&mut serde_json::Deserializer::from_str(&text)) {
        Ok(()) => {}
        // The format allows the closing bracket of the event list to be missing, so that a program
        // that crashes leaves a valid trace.
        Err(error) if error.is_eof() && !trace.profiles.is_empty() => {
            if !(text.trim_start().starts_with('[') && text.trim_end().ends_with(['}', ','])) {
                skipped.push("the trace is truncated: its last events are missing".to_owned());
            }
        }
        Err(error) => return Err(not_trace(error)),
    }
    if trace.profiles.is_empty() {
        return Err(not_trace("it has no CPU profile; record with JavaScript samples in the Performance panel"));
    }
    trace.drop_parallel_profiles();
    let (service, _) = SuffixProfileType::split_suffix(&source.app.app);
    let mut series = SeriesList::new(limits);
    let mut names = HashMap::new();
    let files: Vec<_> = trace.profiles.into_values().map(|profile| (profile.thread, profile.into_file())).collect();
    let spans: Vec<_> = files.iter().filter_map(|(_, file)| file.find_span_ns(1.0)).collect();
    let span_ns = (!spans.is_empty()).then(|| crate::join_thread_spans(&spans));
    for (_, (thread, file)) in files.iter().enumerate().filter(|(at, _)| !is_repeated(&files, *at)) {
        let thread = trace.thread_names.get(thread).map_or("thread", |name| &name.0);
        let Some((kind, tables)) = super::tables(file, 1.0, span_ns, 0, source, limits)? else { continue };
        let number: &mut usize = names.entry(thread).or_default();
        *number += 1;
        let name = if *number == 1 { thread.to_owned() } else { format!("{thread} {number}") };
        series.push(source.series_from_tables(service, kind, &[("profile_name", &name)], tables))?;
    }
    Ok(DecodedRequestBody { skipped, ..series.into() })
}

/// Whether most of the profile at index `own` overlaps a longer profile of the same thread. Keeping both would count that time twice.
///
/// This check is needed for older versions of V8. Newer ones record which component started each profiler, and duplicates are then found
/// from that field.
fn is_repeated(files: &[(Key<'_>, File<'_>)], own: usize) -> bool {
    let span = |at: usize| [files[at].1.start_time, files[at].1.end_time].map(|time| time.unwrap_or_default().0);
    (0..files.len()).filter(|other| files[*other].0 == files[own].0).any(|other| {
        let [start, end] = span(own);
        let [from, until] = span(other);
        (until - from, own) > (end - start, other) && end.min(until) - start.max(from) > (end - start) / 2.0
    })
}

fn not_trace(error: impl fmt::Display) -> FormatError {
    FormatError::malformed(format!("not a Chrome DevTools trace: {error}"))
}

impl<'a> Trace<'a> {
    fn add(&mut self, event: &Event<'a>) -> Result<(), String> {
        let name = &*event.name.0;
        if !matches!(name, "thread_name" | "Profile" | "ProfileChunk" | "CpuProfile") {
            return Ok(());
        }
        let raw = |value: Option<&'a RawValue>| value.map_or("", |value| value.get().trim_matches('"'));
        let thread = (raw(event.pid), raw(event.tid));
        let arguments = match serde_json::from_str::<Arguments<'a>>(event.args.map_or("{}", RawValue::get)) {
            Ok(arguments) => arguments,
            Err(error) if name.ends_with("Chunk") || name == "CpuProfile" => return Err(format!("{name}: {error}")),
            // A web page can emit its own events under these names, so ignore events that do not
            // parse.
            Err(_) => return Ok(()),
        };
        if name == "thread_name" {
            self.thread_names.insert(thread, arguments.name);
            return Ok(());
        }
        // Profiles are keyed by process and event id. In old Chrome versions, a `CpuProfile` event holds a whole profile and has no id, so
        // use its timestamp instead.
        let key = (thread.0, raw(if name == "CpuProfile" { event.ts } else { event.id }));
        if self.profiles.len() >= PROFILES_MAX && !self.profiles.contains_key(&key) {
            return Err(format!(
                "the trace contains more than the limit of {PROFILES_MAX} CPU profiles: record a shorter trace"
            ));
        }
        let profile = self.profiles.entry(key).or_insert_with(|| Profile { thread, parts: Vec::new() });
        let time = raw(event.ts).parse().unwrap_or_default();
        let mut data = arguments.data;
        if name == "Profile" {
            // This event identifies the profiled thread. The `ProfileChunk` events do not, because the profiler writes them from its own
            // thread.
            profile.thread = thread;
            data.start_time = data.start_time.or(Some(Number(time)));
        }
        profile.parts.push((time, data));
        Ok(())
    }

    /// If several profilers sampled one thread, keeps only the profiles of one: preferably the profiler that Chrome's tracing started. A
    /// web page can also profile itself while it is traced, which would count the time twice.
    fn drop_parallel_profiles(&mut self) {
        let rank = |profile: &Profile<'_>| {
            let source = profile.parts.iter().map(|(_, data)| &*data.source.0).find(|source| !source.is_empty());
            ["Internal", "Inspector"].iter().position(|own| Some(*own) == source).unwrap_or(2)
        };
        let mut best = HashMap::new();
        for profile in self.profiles.values().filter(|own| own.parts.iter().any(|(_, data)| data.cpu_profile.is_some()))
        {
            let known = best.entry(profile.thread).or_insert(usize::MAX);
            *known = rank(profile).min(*known);
        }
        self.profiles.retain(|_, profile| best.get(&profile.thread) == Some(&rank(profile)));
    }
}

impl<'a> Profile<'a> {
    fn into_file(mut self) -> File<'a> {
        // The events of a trace are not necessarily in time order.
        self.parts.sort_by(|a, b| a.0.total_cmp(&b.0));
        let mut file = File::default();
        let mut samples = Vec::<SampledNode>::new();
        let mut deltas = Vec::new();
        for (_, data) in self.parts {
            let part = data.cpu_profile.unwrap_or_default();
            file.start_time = file.start_time.or(data.start_time).or(part.start_time);
            file.end_time = data.end_time.or(part.end_time).or(file.end_time);
            file.nodes.extend(part.nodes);
            samples.extend(part.samples.unwrap_or_default());
            deltas.extend(part.time_deltas.unwrap_or(data.time_deltas));
        }
        let length: f64 = deltas.iter().map(|delta| delta.0).sum();
        file.start_time = file.start_time.or(Some(Number(0.0)));
        file.end_time = file.end_time.or(file.start_time.map(|start| Number(start.0 + length)));
        // When Chrome's trace buffer is full, it drops the oldest events, including the call tree nodes that they define. Later samples may
        // still refer to those nodes, so add an `(unknown)` node for each missing one.
        let mut known: HashSet<i64> = file.nodes.iter().map(|node| node.id.0).collect();
        let links = file.nodes.iter().flat_map(|node| node.parent.iter().chain(node.children.iter().flatten()));
        let used = links.map(|id| id.0).chain(samples.iter().map(|sample| sample.0));
        let lost: Vec<i64> = used.filter(|id| known.insert(*id)).collect();
        let unknown = |id| Node { id: Integer(id), function_name: Text("(unknown)".into()), ..Node::default() };
        file.nodes.extend(lost.into_iter().map(unknown));
        File { samples: Some(samples), time_deltas: Some(deltas), ..file }
    }
}

impl<'de> DeserializeSeed<'de> for &mut Trace<'de> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for &mut Trace<'de> {
    type Value = ();

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a list of events, or an object with traceEvents")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut events: A) -> Result<(), A::Error> {
        while let Some(event) = events.next_element()? {
            self.add(&event).map_err(A::Error::custom)?;
        }
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        while let Some(key) = map.next_key::<Text<'de>>()? {
            if key.0 == "traceEvents" {
                map.next_value_seed(&mut *self)?;
            } else {
                map.next_value::<IgnoredAny>()?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
