//! The constant pools of a chunk: the strings, classes, methods and stack traces that its events refer to by id.

use std::borrow::Cow;
use std::ops::Range;

use crate::FormatError;
use crate::jfr::metadata::{Class, Classes, Kind, Map};
use crate::jfr::plan::ReadPlan;
use crate::jfr::reader::{Reader, Text, invalid_recording};

/// Maximum number of checkpoint events in a chunk. These events hold the chunk's constant pools.
const CHECKPOINTS_MAX: usize = 100_000;

/// Maximum number of constants for which memory is reserved in advance. The count in the file is not trusted, because it may be larger than
/// the real number.
const RESERVED_MAX: usize = 4096;

/// Maximum length of an allocated class's name. Longer names are omitted, because a small recording
/// can refer to one name many times.
const CLASS_NAME_BYTES_MAX: usize = 512;

/// A frame of a stack trace: method id and line number.
pub(crate) type Frame = (i64, i64);

/// The frame that stands for the callers that the profiler has cut off a deep stack. No real method has this id.
pub(crate) const TRUNCATED: Frame = (i64::MIN, 0);

/// A Java method: the id of its class, and the symbol id of its name.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Method {
    pub(crate) class: i64,
    pub(crate) name: i64,
}

/// The state of a thread when it was sampled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ThreadState {
    /// The state was not recorded, as in the CPU samples of async-profiler 3 and later.
    Unknown,
    Runnable,
    Sleeping,
    Other,
}

impl ThreadState {
    fn of(name: &str) -> Self {
        match name {
            "STATE_DEFAULT" => Self::Unknown,
            "STATE_RUNNABLE" => Self::Runnable,
            "STATE_SLEEPING" => Self::Sleeping,
            _ => Self::Other,
        }
    }
}

/// The constants of a chunk, by id.
#[derive(Debug, Default)]
pub(crate) struct Pools<'a> {
    pub(crate) symbols: Map<Cow<'a, str>>,
    pub(crate) strings: Map<Cow<'a, str>>,
    /// The name of each class, as an id in `symbols`.
    pub(crate) classes: Map<i64>,
    pub(crate) methods: Map<Method>,
    /// The range of each stack trace in `frames`.
    traces: Map<Range<usize>>,
    /// The frames of all stack traces, each leaf first.
    frames: Vec<Frame>,
    thread_states: Map<ThreadState>,
    /// The id of the constant that marks an event as written after a garbage collection.
    after_collection: Option<i64>,
    /// The Java name and the operating system name of each thread.
    threads: Map<[Text<'a>; 2]>,
}

impl<'a> Pools<'a> {
    /// Follows the linked list of checkpoint events from the last, at `offset`, to the first.
    pub(crate) fn read(chunk: &'a [u8], offset: usize, classes: &Classes) -> Result<Self, FormatError> {
        let mut pools = Self::default();
        let mut at = offset;
        let mut end = chunk.len();
        for _ in 0..CHECKPOINTS_MAX {
            let Some(bytes) = chunk.get(at..end) else {
                return invalid_recording("a checkpoint offset points outside its chunk");
            };
            let mut reader = Reader::new(bytes);
            let size = reader.varint()?;
            let kind = reader.varint()?;
            let size = usize::try_from(size).unwrap_or(usize::MAX);
            if kind != 1 || size > bytes.len() {
                return invalid_recording("the constant pool offset does not point to a valid checkpoint event");
            }
            let mut reader = Reader::new(&bytes[..size]);
            for _ in 0..4 {
                // Skip size, type, start and duration.
                reader.varint()?;
            }
            let delta = reader.varint()?;
            reader.byte()?;
            pools.checkpoint(&mut reader, classes)?;
            // Each checkpoint gives the distance to the previous one, and 0 ends the list. Reject links that point forwards, so that the
            // list cannot form a loop.
            match usize::try_from(delta.unsigned_abs()).ok().and_then(|delta| at.checked_sub(delta)) {
                Some(_) if delta == 0 => return Ok(pools),
                // Each checkpoint event holds constant pools, and must end before the next one starts. If checkpoints could overlap, a
                // crafted file could make the parser read the same bytes many times.
                Some(before) if delta < 0 => {
                    end = at;
                    at = before;
                }
                _ => return invalid_recording("a checkpoint does not link to an earlier one"),
            }
        }
        invalid_recording("it has too many checkpoints")
    }

    /// The frames of a stack trace, leaf first.
    pub(crate) fn trace(&self, trace: i64) -> Option<&[Frame]> {
        self.frames.get(self.traces.get(&trace)?.clone())
    }

    pub(crate) fn thread_state(&self, state: i64) -> ThreadState {
        self.thread_states.get(&state).copied().unwrap_or(ThreadState::Other)
    }

    pub(crate) fn is_after_collection(&self, when: i64) -> bool {
        self.after_collection == Some(when)
    }

    pub(crate) fn thread_name(&self, thread: i64) -> Option<&str> {
        self.threads.get(&thread)?.iter().map(|name| self.text(name)).find(|name| !name.is_empty())
    }

    pub(crate) fn class_name(&self, class: i64) -> Option<&str> {
        let name: &str = self.symbols.get(self.classes.get(&class)?)?;
        (1..=CLASS_NAME_BYTES_MAX).contains(&name.len()).then_some(name)
    }

    /// Whether the chunk's thread states include [`ThreadState::Unknown`]. async-profiler 3 and later give that state to CPU samples, which
    /// distinguishes them from wall-clock samples.
    pub(crate) fn has_unknown_state(&self) -> bool {
        self.thread_states.values().any(|state| *state == ThreadState::Unknown)
    }

    pub(crate) fn text<'t>(&'t self, text: &'t Text<'_>) -> &'t str {
        match text {
            Text::Inline(text) => text,
            Text::Pooled(at) => self.strings.get(at).map_or("", |text| text),
        }
    }

    fn owned(&self, text: Text<'a>) -> Cow<'a, str> {
        match text {
            Text::Inline(text) => text,
            Text::Pooled(at) => self.strings.get(&at).cloned().unwrap_or_default(),
        }
    }

    fn checkpoint(&mut self, reader: &mut Reader<'a>, classes: &Classes) -> Result<(), FormatError> {
        for _ in 0..reader.count()? {
            let id = reader.varint()?;
            let Some(class) = classes.0.get(&id) else { return invalid_recording("a constant has an unknown class") };
            let constants = Constants::of(class, classes);
            let count = reader.count()?;
            self.reserve(&constants, count.min(RESERVED_MAX));
            for _ in 0..count {
                let number = reader.varint()?;
                reader.begin();
                self.constant(number, &constants, reader)?;
            }
        }
        Ok(())
    }

    fn reserve(&mut self, constants: &Constants<'_>, count: usize) {
        match constants {
            Constants::Symbols(_) => self.symbols.reserve(count),
            Constants::Methods(_) => self.methods.reserve(count),
            Constants::Traces(..) => self.traces.reserve(count),
            Constants::Strings
            | Constants::ThreadStates(_)
            | Constants::CollectionTimes(_)
            | Constants::Threads(_)
            | Constants::Classes(_)
            | Constants::Others(_) => {}
        }
    }

    fn constant(&mut self, number: i64, constants: &Constants<'_>, reader: &mut Reader<'a>) -> Result<(), FormatError> {
        match constants {
            Constants::Strings => {
                if let Text::Inline(text) = reader.text()? {
                    self.strings.insert(number, text);
                }
            }
            Constants::Symbols(plan) => {
                let [text] = plan.texts(reader)?;
                let text = self.owned(text);
                self.symbols.insert(number, text);
            }
            Constants::ThreadStates(plan) => {
                let [text] = plan.texts(reader)?;
                let state = ThreadState::of(self.text(&text));
                self.thread_states.insert(number, state);
            }
            Constants::CollectionTimes(plan) => {
                let [text] = plan.texts(reader)?;
                if self.text(&text) == "After GC" {
                    self.after_collection = Some(number);
                }
            }
            Constants::Threads(plan) => drop(self.threads.insert(number, plan.texts(reader)?)),
            Constants::Classes(plan) => {
                let [name] = plan.numbers(reader)?;
                self.classes.insert(number, name);
            }
            Constants::Methods(plan) => {
                let [class, name] = plan.numbers(reader)?;
                self.methods.insert(number, Method { class, name });
            }
            Constants::Traces(plan, frame) => {
                let start = self.frames.len();
                let frames = &mut self.frames;
                let mut is_truncated = false;
                plan.each(reader, |slot, field, reader| {
                    if slot == 1 && !field.is_array && matches!(field.kind, Kind::Byte | Kind::Varint) {
                        reader.step()?;
                        is_truncated = reader.byte()? != 0;
                        return Ok(());
                    }
                    let Some(frame) = frame.as_ref().filter(|_| field.is_array) else {
                        return plan.skip(reader, field);
                    };
                    for _ in 0..reader.count()? {
                        reader.step()?;
                        let [method, line] = frame.numbers(reader)?;
                        frames.push((method, line));
                    }
                    Ok(())
                })?;
                self.frames.extend(is_truncated.then_some(TRUNCATED));
                self.traces.insert(number, start..self.frames.len());
            }
            Constants::Others(plan) => {
                let [] = plan.numbers(reader)?;
            }
        }
        Ok(())
    }
}

/// The kind of a constant pool, with the plan for reading its entries.
enum Constants<'a> {
    Strings,
    Symbols(ReadPlan<'a>),
    ThreadStates(ReadPlan<'a>),
    CollectionTimes(ReadPlan<'a>),
    Threads(ReadPlan<'a>),
    Classes(ReadPlan<'a>),
    Methods(ReadPlan<'a>),
    /// Stack traces. The first plan reads a trace, and the second reads one of its frames.
    Traces(ReadPlan<'a>, Option<ReadPlan<'a>>),
    Others(ReadPlan<'a>),
}

impl<'a> Constants<'a> {
    fn of(class: &'a Class, classes: &'a Classes) -> Self {
        let plan = |wanted: &[&str]| ReadPlan::new(class, classes, wanted);
        match class.name.as_str() {
            "java.lang.String" => Self::Strings,
            "jdk.types.Symbol" => Self::Symbols(plan(&["string"])),
            "jdk.types.ThreadState" => Self::ThreadStates(plan(&["name"])),
            "jdk.types.GCWhen" => Self::CollectionTimes(plan(&["when"])),
            "java.lang.Thread" => Self::Threads(plan(&["javaName", "osName"])),
            "java.lang.Class" => Self::Classes(plan(&["name"])),
            "jdk.types.Method" => Self::Methods(plan(&["type", "name"])),
            "jdk.types.StackTrace" => {
                let kind = class.fields.iter().find(|field| field.name == "frames").map(|field| field.kind);
                let frame = match kind {
                    Some(Kind::Inline(id)) => classes.0.get(&id),
                    _ => None,
                };
                let frame = frame.map(|frame| ReadPlan::new(frame, classes, &["method", "lineNumber"]));
                Self::Traces(plan(&["frames", "truncated"]), frame)
            }
            _ => Self::Others(plan(&[])),
        }
    }
}
