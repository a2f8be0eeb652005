//! Reads the events of a chunk and turns them into samples.

use crate::FormatError;
use crate::jfr::chunk::Chunk;
use crate::jfr::jvm::JvmEvent;
use crate::jfr::labels_snapshot::Context;
use crate::jfr::measures::CostReader;
use crate::jfr::metadata::{Class, Map};
use crate::jfr::plan::ReadPlan;
use crate::jfr::pools::ThreadState;
use crate::jfr::profiles::Profiles;
use crate::jfr::reader::{Reader, invalid_recording};
use crate::jfr::tally::EventCategory;

/// The fields to read from a sample event.
const SAMPLE: [&str; 9] =
    ["stackTrace", "contextId", "spanId", "spanName", "state", "samples", "sampledThread", "traceIdHi", "traceIdLo"];

/// How to read the events of one class.
enum Event<'a> {
    /// A `jdk.ActiveSetting` event. The first [`ReadPlan`] reads the setting's name and value. The second reads the id of the event type
    /// that the setting applies to.
    Setting(ReadPlan<'a>, ReadPlan<'a>),
    /// A sample of a thread with its state. One wall-clock event may represent several samples.
    Sample(ReadPlan<'a>, IsWall),
    Measured(CostReader<'a>),
    /// A `datadog.Endpoint` event, which names the endpoint of a request when its first span ends.
    Endpoint(ReadPlan<'a>),
    Jvm(JvmEvent<'a>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum IsWall {
    Yes,
    No,
}

impl<'a> Event<'a> {
    fn of(class: &'a Class, chunk: &'a Chunk<'_>) -> Option<Self> {
        let plan = |wanted: &[&str]| ReadPlan::new(class, &chunk.classes, wanted);
        Some(match class.name.as_str() {
            "jdk.ActiveSetting" => Self::Setting(plan(&["name", "value"]), plan(&["id"])),
            "jdk.ExecutionSample" => Self::Sample(plan(&SAMPLE), IsWall::No),
            "profiler.WallClockSample" => Self::Sample(plan(&SAMPLE), IsWall::Yes),
            "datadog.Endpoint" => Self::Endpoint(plan(&["localRootSpanId", "endpoint"])),
            _ => match JvmEvent::new(class, &chunk.classes) {
                Some(event) => Self::Jvm(event),
                None => Self::Measured(CostReader::new(class, &chunk.classes)?),
            },
        })
    }
}

/// Reads all events of a chunk, and adds their samples and settings to `profiles`.
pub(crate) fn read(chunk: &Chunk<'_>, profiles: &mut Profiles<'_>) -> Result<(), FormatError> {
    let classes = chunk.classes.0.iter();
    let mut known: Map<Event<'_>> =
        classes.filter_map(|(id, class)| Event::of(class, chunk).map(|event| (*id, event))).collect();
    let mut rest = chunk.events;
    while !rest.is_empty() {
        let mut reader = Reader::new(rest);
        let size = reader.varint()?;
        let kind = reader.varint()?;
        let head = rest.len() - reader.left();
        let size = usize::try_from(size).unwrap_or(usize::MAX);
        let Some((event, after)) = rest.split_at_checked(size).filter(|_| size >= head) else {
            return invalid_recording("an event extends beyond the end of its chunk");
        };
        rest = after;
        if let Some(kind) = known.get_mut(&kind) {
            add(chunk, kind, &event[head..], profiles)?;
        }
    }
    Ok(())
}

fn add(chunk: &Chunk<'_>, kind: &mut Event<'_>, event: &[u8], profiles: &mut Profiles<'_>) -> Result<(), FormatError> {
    let mut reader = Reader::new(event);
    match kind {
        Event::Setting(texts, id) => {
            let [name, value] = texts.texts(&mut reader)?;
            let [id] = id.numbers(&mut Reader::new(event))?;
            let class = chunk.classes.0.get(&id).map_or("", |class| &class.name);
            profiles.settings.set(class, chunk.pools.text(&name), chunk.pools.text(&value));
            Ok(())
        }
        Event::Sample(plan, is_wall) => {
            let [trace, id, span, span_name, state, samples, thread, high, low] = plan.numbers(&mut reader)?;
            let trace_id = [high, low];
            let (tally, samples) = match (is_wall, chunk.pools.thread_state(state)) {
                (IsWall::No, ThreadState::Unknown) => (EventCategory::Unknown, 1),
                (IsWall::No, ThreadState::Sleeping) => (EventCategory::Asleep, 1),
                (IsWall::No, _) => (EventCategory::Running, 1),
                (IsWall::Yes, ThreadState::Runnable) => (EventCategory::WallRunning, samples),
                (IsWall::Yes, _) => (EventCategory::WallOther, samples),
            };
            profiles.add(
                tally,
                trace,
                Context { id, span, span_name, trace_id, thread, ..Context::default() },
                [samples, 0],
            )
        }
        Event::Endpoint(plan) => {
            let [root_span, name] = plan.numbers(&mut reader)?;
            profiles.endpoints.insert(root_span, name);
            Ok(())
        }
        Event::Jvm(kind) => profiles.jvm.add(kind, event, &chunk.pools),
        Event::Measured(measure) => {
            let (trace, context, values) = measure.read(&mut reader, chunk.ticks_per_s)?;
            profiles.add(measure.tally, trace, context, values)
        }
    }
}
