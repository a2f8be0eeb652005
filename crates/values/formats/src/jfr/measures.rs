//! Derives sample values from events: which fields to read, and in which units.

use crate::FormatError;
use crate::jfr::kind::Kind;
use crate::jfr::labels_snapshot::Context;
use crate::jfr::metadata::{self, Class, Classes, TimeUnit};
use crate::jfr::plan::ReadPlan;
use crate::jfr::reader::Reader;
use crate::jfr::tally::EventCategory;

/// Whether the JFR events of one class say which request the application was serving. They do so with two ids: a context id, which refers
/// to a set of labels, and the id of a tracing span.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum HasContext {
    Yes,
    /// The event carries the span ids of Datadog's tracer.
    Datadog,
    No,
}

/// Says how a sample value is computed from the fields of an event. A sample has up to two values, such as a count and a size.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Column {
    Nothing,
    /// Each event counts as 1.
    One,
    /// The number of occurrences that the event represents; 1 if the field is missing.
    Weight(&'static str),
    /// The field's value, unchanged.
    Plain(&'static str),
    /// The named field holds the amount for one occurrence, such as the size of one object. A sampled event can represent many occurrences,
    /// so the amount is multiplied by their number.
    Each(&'static str),
    /// A duration.
    Time(&'static str),
}

impl Column {
    fn field(self) -> &'static str {
        match self {
            Self::Nothing | Self::One => "",
            Self::Weight(field) | Self::Plain(field) | Self::Each(field) | Self::Time(field) => field,
        }
    }
}

/// Maps each event class that carries a cost to the fields to read. Covers OpenJDK 8u262 to 25,
/// async-profiler 2 to 4, and Datadog's profiler.
fn columns(class: &str) -> Option<(EventCategory, [Column; 2], HasContext)> {
    use Column::{Each, Nothing, One, Plain, Time, Weight};
    use HasContext::{Datadog, No, Yes};
    let time = Time("duration");
    let (tally, columns, has_context) = match class {
        "jdk.CPUTimeSample" => (EventCategory::CpuTime, [Time("samplingPeriod"), Nothing], No),
        "datadog.ExecutionSample" => (EventCategory::DatadogCpu, [Weight("weight"), Nothing], Datadog),
        "datadog.MethodSample" => (EventCategory::DatadogWall, [Weight("weight"), Nothing], Datadog),
        "datadog.ObjectSample" => (EventCategory::DatadogAlloc, [Weight("weight"), Each("size")], Datadog),
        "datadog.HeapLiveObject" => (EventCategory::Plain(Kind::Live), [Weight("weight"), Each("size")], Datadog),
        "profiler.LiveObject" => (EventCategory::Plain(Kind::Live), [One, Plain("allocationSize")], No),
        "jdk.OldObjectSample" => (EventCategory::Plain(Kind::Live), [One, Plain("objectSize")], No),
        "profiler.Malloc" => (EventCategory::Plain(Kind::Malloc), [Weight("weight"), Each("size")], No),
        "jdk.ObjectAllocationInNewTLAB" => (EventCategory::Plain(Kind::InTlab), [One, Plain("tlabSize")], Yes),
        "jdk.ObjectAllocationOutsideTLAB" => {
            (EventCategory::Plain(Kind::OutsideTlab), [One, Plain("allocationSize")], Yes)
        }
        "jdk.ObjectAllocationSample" => (EventCategory::Plain(Kind::AllocSample), [One, Plain("weight")], No),
        "jdk.JavaMonitorEnter" => (EventCategory::Plain(Kind::Lock), [One, time], Yes),
        "profiler.NativeLock" => (EventCategory::Plain(Kind::Lock), [One, time], No),
        "jdk.ThreadPark" => (EventCategory::Plain(Kind::Park), [One, time], No),
        "jdk.JavaMonitorWait" => (EventCategory::Plain(Kind::Wait), [One, time], No),
        "jdk.ThreadSleep" => (EventCategory::Plain(Kind::Sleep), [One, time], No),
        "jdk.VirtualThreadPinned" => (EventCategory::Plain(Kind::Pinned), [One, time], No),
        "jdk.FileRead" => (EventCategory::Plain(Kind::FileRead), [time, Plain("bytesRead")], No),
        "jdk.FileWrite" => (EventCategory::Plain(Kind::FileWrite), [time, Plain("bytesWritten")], No),
        "jdk.FileForce" => (EventCategory::Plain(Kind::FileForce), [time, One], No),
        "jdk.SocketRead" => (EventCategory::Plain(Kind::SocketRead), [time, Plain("bytesRead")], No),
        "jdk.SocketWrite" => (EventCategory::Plain(Kind::SocketWrite), [time, Plain("bytesWritten")], No),
        "jdk.MethodTrace" => (EventCategory::Plain(Kind::Method), [One, time], No),
        "datadog.ExceptionSample" => (EventCategory::Plain(Kind::Exception), [One, Nothing], Datadog),
        "jdk.JavaExceptionThrow" => (EventCategory::Plain(Kind::Exception), [One, Nothing], No),
        "jdk.JavaErrorThrow" => (EventCategory::Error, [One, Nothing], No),
        _ => return None,
    };
    Some((tally, columns, has_context))
}

/// How to turn the raw 64 bits of a JFR event's field into a number. `Fixed` ignores the bits and gives a constant, for example if the
/// event lacks the field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Number {
    Fixed(i64),
    Integer,
    Time(TimeUnit),
    /// The raw number holds the bits of a floating-point value.
    Float,
    Double,
}

impl Number {
    fn of(column: Column, field: Option<&metadata::Field>) -> Self {
        match (column, field.map(|field| (field.kind, field.unit))) {
            (Column::Nothing, _) => Self::Fixed(0),
            (Column::One, _) | (Column::Weight(_), None) => Self::Fixed(1),
            (_, None) => Self::Fixed(0),
            (_, Some((metadata::Kind::Float, _))) => Self::Float,
            (_, Some((metadata::Kind::Double, _))) => Self::Double,
            (Column::Time(_), Some((_, unit))) => Self::Time(unit.unwrap_or(TimeUnit::Ticks)),
            _ => Self::Integer,
        }
    }

    fn to_integer(self, number: i64, ticks_per_s: i64) -> i64 {
        match self {
            Self::Fixed(fixed) => fixed,
            Self::Integer => number,
            Self::Time(TimeUnit::Nanoseconds(unit)) => number.saturating_mul(unit),
            Self::Time(TimeUnit::Ticks) => ticks_ns(number, ticks_per_s),
            Self::Float | Self::Double => self.to_float(number).round() as i64,
        }
    }

    fn to_float(self, number: i64) -> f64 {
        match self {
            Self::Float => f64::from(f32::from_bits(number as u32)),
            Self::Double => f64::from_bits(number as u64),
            _ => number as f64,
        }
    }
}

/// Converts ticks of a chunk's clock to nanoseconds.
pub(crate) fn ticks_ns(ticks: i64, ticks_per_s: i64) -> i64 {
    const S: i64 = 1_000_000_000;
    if ticks_per_s == S {
        return ticks;
    }
    let ns = (i128::from(ticks) * i128::from(S) + i128::from(ticks_per_s / 2)) / i128::from(ticks_per_s.max(1));
    i64::try_from(ns).unwrap_or(i64::MAX)
}

/// Reads sample values, such as allocated bytes or waiting time, from the JFR events of one class within one chunk of a recording.
#[derive(Debug)]
pub(crate) struct CostReader<'a> {
    pub(crate) tally: EventCategory,
    has_context: HasContext,
    has_class: bool,
    plan: ReadPlan<'a>,
    numbers: [Number; 2],
    is_each: bool,
    /// The rounding error that is carried over to the next event. An event can represent a fractional number of occurrences, and carrying
    /// the error keeps the rounded total accurate.
    rest: f64,
}

/// A decoded event: its stack trace id, its context, and its two values.
pub(crate) type DecodedEvent = (i64, Context, [i64; 2]);

impl<'a> CostReader<'a> {
    /// Returns `None` if events of this class carry no known cost.
    pub(crate) fn new(class: &'a Class, classes: &'a Classes) -> Option<Self> {
        let (tally, columns, has_context) = columns(&class.name)?;
        let [first, second] = columns.map(Column::field);
        let fields = [
            "stackTrace",
            first,
            second,
            "contextId",
            "spanId",
            "spanName",
            "localRootSpanId",
            "eventThread",
            "traceIdHi",
            "traceIdLo",
            "objectClass",
        ];
        let plan = ReadPlan::new(class, classes, &fields);
        let numbers = [Number::of(columns[0], plan.field(1)), Number::of(columns[1], plan.field(2))];
        let has_class = plan.field(fields.len() - 1).is_some();
        Some(Self {
            tally,
            has_context,
            has_class,
            plan,
            numbers,
            is_each: matches!(columns[1], Column::Each(_)),
            rest: 0.0,
        })
    }

    /// Reads one event, and converts its values to the units of its profile.
    pub(crate) fn read(&mut self, reader: &mut Reader<'_>, ticks_per_s: i64) -> Result<DecodedEvent, FormatError> {
        let [trace, first, second, id, span, span_name, root, thread, high, low, class] = self.plan.numbers(reader)?;
        let context = match self.has_context {
            HasContext::Yes => Context { id, span, span_name, trace_id: [high, low], thread, ..Context::default() },
            HasContext::Datadog => Context { datadog_spans: [span, root], thread, ..Context::default() },
            HasContext::No => Context { thread, ..Context::default() },
        };
        let context = Context { class: self.has_class.then_some(class), ..context };
        let [count, amount] = self.numbers;
        let amount = amount.to_integer(second, ticks_per_s);
        if !self.is_each {
            return Ok((trace, context, [count.to_integer(first, ticks_per_s), amount]));
        }
        if !matches!(count, Number::Float | Number::Double) {
            let weight = count.to_integer(first, ticks_per_s);
            return Ok((trace, context, [weight, amount.saturating_mul(weight.max(0))]));
        }
        // The weight is the number of occurrences that the event represents. Use 1 if it is invalid: Datadog writes infinity for objects
        // that are tiny compared with the sampling interval.
        let weight = Some(count.to_float(first)).filter(|weight| weight.is_finite() && *weight >= 0.0).unwrap_or(1.0);
        let exact = weight + self.rest;
        let whole = exact.round();
        self.rest = exact - whole;
        Ok((trace, context, [whole as i64, (amount as f64 * weight).round() as i64]))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ticks_become_nanoseconds() {
        for (ticks, per_s, ns) in [
            (7, 1_000_000_000, 7),
            (25, 2_500_000_000, 10),
            (1, 3_000_000_000, 0),
            (2, 3_000_000_000, 1),
            (5, 1000, 5_000_000),
            (i64::MAX, 1, i64::MAX),
            (5, 0, 5_000_000_000),
        ] {
            assert_eq!(ticks_ns(ticks, per_s), ns, "{ticks} at {per_s}");
        }
    }
}
