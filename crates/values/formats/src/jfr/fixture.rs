//! Test helpers that write small recordings event by event, and summarise the decoded result.

use std::collections::BTreeMap;

use flamelake_pprof::reader::{ProtobufReader, WIRE_TYPE_LENGTH_DELIMITED, WIRE_TYPE_VARINT};
use flamelake_testkit::wire;

use crate::IncomingSeries;

/// An encoded form part `labels`, as the Java SDK sends it. It gives the label `thread=main` to the events with the context id 7.
pub(crate) const LABELS: &[u8] = &[
    0x0a, 10, 8, 7, 0x12, 6, 0x0a, 4, 8, 1, 16, 2, 0x12, 10, 8, 1, 0x12, 6, b't', b'h', b'r', b'e', b'a', b'd', 0x12,
    8, 8, 2, 0x12, 4, b'm', b'a', b'i', b'n',
];

/// Start time of the test recordings, in nanoseconds since the epoch.
pub(crate) const START_NS: i64 = 1_795_000_000_000_000_000;
pub(crate) const DURATION_NS: i64 = 10_000_000_000;

/// Offset of the state byte in the chunk header.
const STATE: usize = 64;

/// The value of a field. The variant determines the field's type.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Value<'a> {
    Long(i64),
    Float(f32),
    Double(f64),
    Text(&'a str),
    /// A duration and its unit, as in the annotation `jdk.jfr.Timespan`.
    Time(i64, &'a str),
    /// Pairs of class and method, leaf first. Empty if the event has no stack.
    Stack(&'a [(&'a str, &'a str)]),
    State(&'a str),
    Thread(&'a str),
    Class(&'a str),
    /// Whether an event was written after a collection, or before it.
    IsAfterCollection(bool),
    /// The address space of a heap with this limit.
    Space(i64),
    /// The id of the event type with this name.
    Type(&'a str),
}

/// A field of a class.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Field {
    name: String,
    class: i64,
    is_pooled: bool,
    is_array: bool,
    unit: Option<String>,
}

const LONG: i64 = 10;
const TEXT: i64 = 11;
const FLOAT: i64 = 12;
const DOUBLE: i64 = 13;
const SYMBOL: i64 = 20;
const CLASS: i64 = 21;
const METHOD: i64 = 22;
const FRAME: i64 = 23;
const TRACE: i64 = 24;
const STATES: i64 = 25;
const TIMESPAN: i64 = 26;
const THREAD: i64 = 27;
const WHEN: i64 = 28;
const SPACE: i64 = 29;
const FIRST_EVENT: i64 = 300;

/// A builder for one chunk of a test recording.
#[derive(Clone, Debug)]
pub(crate) struct Chunk {
    /// The name and fields of each event type.
    types: Vec<(String, Vec<Field>)>,
    events: Vec<u8>,
    /// The constant pool of symbols, such as class and method names. In this pool and in `traces`, `states` and `threads`, an entry's id is
    /// its index plus 1.
    symbols: Vec<String>,
    traces: Vec<Vec<(String, String)>>,
    states: Vec<String>,
    threads: Vec<String>,
    ticks_per_s: i64,
    start_ns: i64,
    /// If true, class names get the prefixes of Oracle's JDK 9.
    is_oracle: bool,
    /// If true, all stack traces are marked as cut off.
    pub(crate) is_truncated: bool,
}

impl Default for Chunk {
    fn default() -> Self {
        Self {
            types: Vec::new(),
            events: Vec::new(),
            symbols: Vec::new(),
            traces: Vec::new(),
            states: Vec::new(),
            threads: Vec::new(),
            ticks_per_s: 1_000_000_000,
            start_ns: START_NS,
            is_oracle: false,
            is_truncated: false,
        }
    }
}

/// Encodes a JFR varint. Unlike a protobuf varint, it has at most nine bytes, because the ninth
/// holds eight bits.
fn varint(number: u64) -> Vec<u8> {
    wire::varint(number).into_iter().take(9).collect()
}

fn text(text: &str) -> Vec<u8> {
    [&[3][..], &varint(text.len() as u64), text.as_bytes()].concat()
}

/// Prefixes an event with its size, as a varint padded to four bytes.
fn sized(event: &[u8]) -> Vec<u8> {
    let size = event.len() + 4;
    let byte = |at: usize| (size >> (7 * at)) as u8 & 0x7f | if at < 3 { 0x80 } else { 0 };
    [&[byte(0), byte(1), byte(2), byte(3)], event].concat()
}

fn number_of<T: PartialEq>(all: &mut Vec<T>, one: T) -> i64 {
    let at = all.iter().position(|other| *other == one).unwrap_or_else(|| {
        all.push(one);
        all.len() - 1
    });
    at as i64 + 1
}

impl Chunk {
    pub(crate) fn ticks_per_s(mut self, ticks: i64) -> Self {
        self.ticks_per_s = ticks;
        self
    }

    pub(crate) fn oracle(mut self) -> Self {
        self.is_oracle = true;
        self
    }

    /// Adds `times` identical events.
    pub(crate) fn event(mut self, name: &str, times: usize, fields: &[(&str, Value<'_>)]) -> Self {
        let mut body = Vec::new();
        let mut types = Vec::new();
        for (field, value) in fields {
            let (class, is_pooled, unit) = self.value(*value, &mut body);
            types.push(Field {
                name: (*field).to_owned(),
                class,
                is_pooled,
                is_array: false,
                unit: unit.map(str::to_owned),
            });
        }
        let id = self.type_of(name);
        self.types[(id - FIRST_EVENT) as usize].1 = types;
        let event = sized(&[varint(id as u64), body].concat());
        self.events.extend(event.repeat(times));
        self
    }

    /// Adds a setting for an event type.
    pub(crate) fn setting(self, class: &str, name: &str, value: &str) -> Self {
        let fields = [("id", Value::Type(class)), ("name", Value::Text(name)), ("value", Value::Text(value))];
        self.event("jdk.ActiveSetting", 1, &fields)
    }

    /// Adds samples of `shop/Main.work`, called by `shop/Main.run`.
    pub(crate) fn samples(self, times: usize, state: &str) -> Self {
        self.event("jdk.ExecutionSample", times, &[("stackTrace", STACK), ("state", Value::State(state))])
    }

    fn type_of(&mut self, name: &str) -> i64 {
        let at = self.types.iter().position(|(other, _)| other == name).unwrap_or_else(|| {
            self.types.push((name.to_owned(), Vec::new()));
            self.types.len() - 1
        });
        FIRST_EVENT + at as i64
    }

    /// Appends the JFR encoding of a field value to `out`. Returns the id of the value's class, whether the value refers to a constant
    /// pool, and its time unit if it has one.
    fn value<'a>(&mut self, value: Value<'a>, out: &mut Vec<u8>) -> (i64, bool, Option<&'a str>) {
        match value {
            Value::Long(number) => {
                out.extend(varint(number as u64));
                (LONG, false, None)
            }
            Value::Time(number, unit) => {
                out.extend(varint(number as u64));
                (LONG, false, Some(unit))
            }
            Value::Float(number) => {
                out.extend(number.to_be_bytes());
                (FLOAT, false, None)
            }
            Value::Double(number) => {
                out.extend(number.to_be_bytes());
                (DOUBLE, false, None)
            }
            Value::Text(own) => {
                out.extend(text(own));
                (TEXT, false, None)
            }
            Value::Type(name) => {
                out.extend(varint(self.type_of(name) as u64));
                (LONG, false, None)
            }
            Value::Stack(stack) => {
                let frames: Vec<_> =
                    stack.iter().map(|(class, name)| ((*class).to_owned(), (*name).to_owned())).collect();
                let number = if frames.is_empty() { 0 } else { number_of(&mut self.traces, frames) };
                out.extend(varint(number as u64));
                (TRACE, true, None)
            }
            Value::Thread(name) => {
                out.extend(varint(number_of(&mut self.threads, name.to_owned()) as u64));
                (THREAD, true, None)
            }
            Value::Class(name) => {
                out.extend(varint(number_of(&mut self.symbols, name.to_owned()) as u64));
                (CLASS, true, None)
            }
            Value::IsAfterCollection(is_after) => {
                out.push(1 + u8::from(is_after));
                (WHEN, true, None)
            }
            Value::Space(limit) => {
                out.extend([varint(1), varint(limit as u64)].concat());
                (SPACE, false, None)
            }
            Value::State(state) => {
                let number = number_of(&mut self.states, state.to_owned());
                out.extend(varint(number as u64));
                (STATES, true, None)
            }
        }
    }

    /// Encodes the constant pools. For simplicity, each Java class uses the symbol id of its name as its class id.
    fn constants(&mut self) -> Vec<u8> {
        let mut methods = Vec::new();
        let mut traces = Vec::new();
        let all = std::mem::take(&mut self.traces);
        for (at, frames) in all.iter().enumerate() {
            traces.extend(
                [varint(at as u64 + 1), vec![u8::from(self.is_truncated)], varint(frames.len() as u64)].concat(),
            );
            for (class, name) in frames {
                let own = (number_of(&mut self.symbols, class.clone()), number_of(&mut self.symbols, name.clone()));
                traces.extend(varint(number_of(&mut methods, own) as u64));
                traces.push(77);
            }
        }
        let pool =
            |class: i64, count: usize, content: Vec<u8>| [varint(class as u64), varint(count as u64), content].concat();
        let texts = |all: &[String]| -> Vec<u8> {
            all.iter().enumerate().flat_map(|(at, one)| [varint(at as u64 + 1), text(one)].concat()).collect()
        };
        let pairs = |all: &[(i64, i64)]| -> Vec<u8> {
            let pair = |(at, (class, name)): (usize, &(i64, i64))| {
                [varint(at as u64 + 1), varint(*class as u64), varint(*name as u64)].concat()
            };
            all.iter().enumerate().flat_map(pair).collect()
        };
        let classes: Vec<u8> =
            (1..=self.symbols.len() as u64).flat_map(|at| [varint(at), varint(at)].concat()).collect();
        let out = [
            vec![1, 0, 0, 0, 1, 7],
            pool(WHEN, 2, texts(&["Before GC", "After GC"].map(str::to_owned))),
            pool(SYMBOL, self.symbols.len(), texts(&self.symbols)),
            pool(CLASS, self.symbols.len(), classes),
            pool(METHOD, methods.len(), pairs(&methods)),
            pool(TRACE, all.len(), traces),
            pool(STATES, self.states.len(), texts(&self.states)),
            pool(THREAD, self.threads.len(), texts(&self.threads)),
        ];
        sized(&out.concat())
    }

    fn metadata(&self) -> Vec<u8> {
        let mut texts = Vec::new();
        let own = |name: &str, class, is_pooled, is_array| Field {
            name: name.to_owned(),
            class,
            is_pooled,
            is_array,
            unit: None,
        };
        let types = if self.is_oracle { "com.oracle.jfr.types." } else { "jdk.types." };
        let types = |name: &str| format!("{types}{name}");
        let mut classes = vec![
            (LONG, "long".to_owned(), Vec::new()),
            (TEXT, "java.lang.String".to_owned(), Vec::new()),
            (FLOAT, "float".to_owned(), Vec::new()),
            (DOUBLE, "double".to_owned(), Vec::new()),
            (SYMBOL, types("Symbol"), vec![own("string", TEXT, false, false)]),
            (CLASS, "java.lang.Class".to_owned(), vec![own("name", SYMBOL, true, false)]),
            (METHOD, types("Method"), vec![own("type", CLASS, true, false), own("name", SYMBOL, true, false)]),
            (
                FRAME,
                types("StackFrame"),
                vec![own("method", METHOD, true, false), own("lineNumber", LONG, false, false)],
            ),
            (TRACE, types("StackTrace"), vec![own("truncated", LONG, false, false), own("frames", FRAME, false, true)]),
            (STATES, types("ThreadState"), vec![own("name", TEXT, false, false)]),
            (THREAD, "java.lang.Thread".to_owned(), vec![own("javaName", TEXT, false, false)]),
            (WHEN, types("GCWhen"), vec![own("when", TEXT, false, false)]),
            (
                SPACE,
                types("VirtualSpace"),
                vec![own("committedSize", LONG, false, false), own("reservedSize", LONG, false, false)],
            ),
            (TIMESPAN, "jdk.jfr.Timespan".to_owned(), vec![own("value", TEXT, false, false)]),
        ];
        for (at, (name, fields)) in self.types.iter().enumerate() {
            let name = if self.is_oracle { name.replacen("jdk.", "com.oracle.jdk.", 1) } else { name.clone() };
            classes.push((FIRST_EVENT + at as i64, name, fields.clone()));
        }
        let classes = classes.iter().map(|(id, name, fields)| {
            let fields = fields.iter().map(|field| {
                let class = field.class.to_string();
                let mut attributes = vec![("name", field.name.as_str()), ("class", class.as_str())];
                attributes.extend(field.is_pooled.then_some(("constantPool", "true")));
                attributes.extend(field.is_array.then_some(("dimension", "1")));
                let timespan = TIMESPAN.to_string();
                let unit = field.unit.iter().map(|unit| {
                    element(&mut texts, "annotation", &[("class", timespan.as_str()), ("value", unit.as_str())], &[])
                });
                let unit: Vec<_> = unit.collect();
                element(&mut texts, "field", &attributes, &unit)
            });
            let fields: Vec<_> = fields.collect();
            element(&mut texts, "class", &[("id", &id.to_string()), ("name", name)], &fields)
        });
        let classes: Vec<_> = classes.collect();
        let inner = element(&mut texts, "metadata", &[], &classes);
        let root = element(&mut texts, "root", &[], &[inner]);
        let texts = [varint(texts.len() as u64), texts.iter().flat_map(|one| text(one)).collect()].concat();
        sized(&[vec![0, 0, 0, 0], texts, root].concat())
    }

    pub(crate) fn bytes(mut self) -> Vec<u8> {
        let constants = self.constants();
        let metadata = self.metadata();
        let pools = 68 + self.events.len();
        let size = pools + constants.len() + metadata.len();
        let mut header = b"FLR\0\0\x02\0\0".to_vec();
        let offsets = [size as i64, pools as i64, (pools + constants.len()) as i64];
        let clock = [self.start_ns, DURATION_NS, 0, self.ticks_per_s];
        for number in offsets.iter().chain(&clock) {
            header.extend(number.to_be_bytes());
        }
        header.extend([0, 0, 0, 1]);
        [header, self.events, constants, metadata].concat()
    }

    /// Encodes the chunk as if it were copied while the JVM is still writing it.
    pub(crate) fn open(self) -> Vec<u8> {
        let mut bytes = self.bytes();
        bytes[STATE] = 3;
        bytes
    }
}

fn element(texts: &mut Vec<String>, name: &str, attributes: &[(&str, &str)], children: &[Vec<u8>]) -> Vec<u8> {
    let mut at = |text: &str| varint(number_of(texts, text.to_owned()) as u64 - 1);
    let mut out = [at(name), varint(attributes.len() as u64)].concat();
    for (key, value) in attributes {
        out.extend([at(key), at(value)].concat());
    }
    out.extend(varint(children.len() as u64));
    for child in children {
        out.extend(child);
    }
    out
}

pub(crate) const STACK: Value<'_> = Value::Stack(&[("shop/Main", "work"), ("shop/Main", "run")]);

/// A recording with one allocation and two `jdk.ExecutionSample` events. The two samples have the context id 7, which refers to a set of
/// labels.
pub(crate) fn recording() -> Vec<u8> {
    let sample = [("stackTrace", STACK), ("state", Value::State("STATE_RUNNABLE")), ("contextId", Value::Long(7))];
    Chunk::default()
        .event("jdk.ActiveSetting", 1, &[("name", Value::Text("event")), ("value", Value::Text("cpu"))])
        .event("jdk.ExecutionSample", 2, &sample)
        .event("jdk.ObjectAllocationInNewTLAB", 1, &[("stackTrace", STACK), ("tlabSize", Value::Long(100))])
        .bytes()
}

/// A summary of a decoded series, for assertions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Summary {
    /// Sum of the values by `name:type:unit`.
    pub(crate) totals: BTreeMap<String, i64>,
    pub(crate) texts: Vec<String>,
    pub(crate) samples: usize,
    pub(crate) stackless: usize,
    pub(crate) time_ns: i64,
    pub(crate) duration_ns: i64,
    pub(crate) period: i64,
}

/// Encodes a series as pprof and summarises that message.
pub(crate) fn summary(series: &IncomingSeries) -> Summary {
    let message = series.profiles[0].content.clone().into_pprof();
    let mut out = Summary::default();
    let mut types = Vec::new();
    let mut sums = Vec::new();
    let mut reader = ProtobufReader::new(&message);
    while !reader.is_empty() {
        match reader.read_tag().unwrap() {
            (1, WIRE_TYPE_LENGTH_DELIMITED) => {
                let kind = numbers(reader.bytes().unwrap(), &[1, 2]);
                types.push((kind[0].first().copied().unwrap_or(0), kind[1].first().copied().unwrap_or(0)));
            }
            (2, WIRE_TYPE_LENGTH_DELIMITED) => {
                let [stack, values] = numbers(reader.bytes().unwrap(), &[1, 2]).try_into().unwrap();
                sums.resize(values.len(), 0);
                for (sum, value) in sums.iter_mut().zip(values) {
                    *sum += value;
                }
                out.samples += 1;
                out.stackless += usize::from(stack.is_empty());
            }
            (6, WIRE_TYPE_LENGTH_DELIMITED) => {
                out.texts.push(String::from_utf8(reader.bytes().unwrap().to_vec()).unwrap())
            }
            (9, WIRE_TYPE_VARINT) => out.time_ns = reader.varint().unwrap() as i64,
            (10, WIRE_TYPE_VARINT) => out.duration_ns = reader.varint().unwrap() as i64,
            (12, WIRE_TYPE_VARINT) => out.period = reader.varint().unwrap() as i64,
            (field, wire) => reader.skip(field, wire).unwrap(),
        }
    }
    let name = series.labels.iter().find(|(name, _)| name == "__name__").map(|(_, name)| name.as_str()).unwrap();
    let text = |at: i64| &out.texts[at as usize];
    out.totals = types
        .iter()
        .zip(sums)
        .map(|((kind, unit), sum)| (format!("{name}:{}:{}", text(*kind), text(*unit)), sum))
        .collect();
    out
}

/// Collects the values of the given varint fields of a message, packed or not.
fn numbers(message: &[u8], fields: &[u32]) -> Vec<Vec<i64>> {
    let mut out = vec![Vec::new(); fields.len()];
    let mut reader = ProtobufReader::new(message);
    while !reader.is_empty() {
        let (field, wire) = reader.read_tag().unwrap();
        let at = fields.iter().position(|own| *own == field);
        match (at, wire) {
            (Some(at), WIRE_TYPE_VARINT) => out[at].push(reader.varint().unwrap() as i64),
            (Some(at), WIRE_TYPE_LENGTH_DELIMITED) => {
                let mut packed = ProtobufReader::new(reader.bytes().unwrap());
                while !packed.is_empty() {
                    out[at].push(packed.varint().unwrap() as i64);
                }
            }
            _ => reader.skip(field, wire).unwrap(),
        }
    }
    out
}
