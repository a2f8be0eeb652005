//! What a profile measures, and under which name it is filed: the one that the same measurement has when it comes in another format.

use std::collections::HashSet;

use super::index::at;
use super::wire::{Dictionary, Profile, Sample, ValueType};

const NANOSECONDS: &str = "nanoseconds";

/// What a profile's types make of it.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Kind {
    /// Label `__name__`.
    pub(super) name: String,
    pub(super) sample: (String, String),
    pub(super) period: (String, String, i64),
    /// Values are multiplied by this: events that stand for time each, or a larger unit of time.
    times: i64,
}

/// When the profiles of a scope begin that hold CPU time. A pprof of Go says the same twice, as samples and as the time that they stand for, and
/// collectors make two profiles of it: the samples are not time once more.
pub(super) struct Timed(HashSet<u64>);

impl Timed {
    pub(super) fn of(tables: &Dictionary, profiles: &[Profile]) -> Self {
        let is_time = |profile: &&Profile| {
            let (kind, unit) = profile.sample_type.as_ref().map(|of| texts(tables, of)).unwrap_or_default();
            kind == "cpu" && nanoseconds_of(&unit).is_some()
        };
        Self(profiles.iter().filter(is_time).map(|profile| profile.time_unix_nano).collect())
    }
}

fn texts(tables: &Dictionary, of: &ValueType) -> (String, String) {
    let text = |index| at(&tables.string_table, index).cloned().unwrap_or_default();
    (text(of.type_strindex), text(of.unit_strindex))
}

impl Kind {
    pub(super) fn of(tables: &Dictionary, profile: &Profile, timed: &Timed) -> Result<Self, String> {
        let sample = profile.sample_type.as_ref().map(|of| texts(tables, of)).ok_or("sample type is missing")?;
        let period = profile.period_type.as_ref().map(|of| texts(tables, of)).unwrap_or_default();
        let period = (period.0, period.1, profile.period.max(0));
        if sample.0 == "samples" && sample.1 == "count" && timed.0.contains(&profile.time_unix_nano) {
            return Ok(Self { name: "process_cpu".to_owned(), sample, period, times: 1 });
        }
        Ok(Self::new(sample, period))
    }

    fn new(sample: (String, String), period: (String, String, i64)) -> Self {
        let time = nanoseconds_of(&sample.1);
        let period_time = nanoseconds_of(&period.1).filter(|_| period.0 == "cpu");
        match (sample.0.as_str(), time, period_time) {
            // Events of a sampler, each of which stands for the time between two of them.
            ("samples", None, Some(unit)) if sample.1 == "count" && period.2 > 0 => {
                let nanoseconds = period.2.saturating_mul(unit);
                Self::time("process_cpu", "cpu", nanoseconds, nanoseconds)
            }
            ("samples", None, Some(_)) if sample.1 == "count" => {
                Self { name: "process_cpu".to_owned(), sample, period, times: 1 }
            }
            // The last three are what async-profiler calls the timers of its events.
            ("cpu" | "itimer" | "ctimer" | "perf_events", Some(unit), _) => {
                let between = period_time.map_or(0, |period_unit| period.2.saturating_mul(period_unit));
                Self::time("process_cpu", "cpu", between, unit)
            }
            ("wall", Some(unit), _) => {
                let between = nanoseconds_of(&period.1).map_or(0, |period_unit| period.2.saturating_mul(period_unit));
                Self::time("wall", "wall", between, unit)
            }
            ("off_cpu", Some(unit), _) => {
                Self { period: Default::default(), ..Self::time("off_cpu", "off_cpu", 0, unit) }
            }
            // The type of the period names it, and without one the type of its values: not every event has a period.
            _ => {
                let name = if period.0.is_empty() { &sample.0 } else { &period.0 };
                Self { name: name.clone(), sample, period, times: 1 }
            }
        }
    }

    /// `period`: nanoseconds between two events, 0 = unknown.
    fn time(name: &str, sample: &str, period: i64, times: i64) -> Self {
        Self {
            name: name.to_owned(),
            sample: (sample.to_owned(), NANOSECONDS.to_owned()),
            period: ("cpu".to_owned(), NANOSECONDS.to_owned(), period),
            times,
        }
    }

    /// All values of a sample, each of which is an event's; without any, each moment counts 1.
    pub(super) fn value(&self, sample: &Sample) -> i64 {
        let value = match sample.values.as_slice() {
            [] => i64::try_from(sample.timestamps_unix_nano.len()).unwrap_or(i64::MAX),
            values => values.iter().fold(0, |sum: i64, value| sum.saturating_add(*value)),
        };
        value.saturating_mul(self.times)
    }
}

/// How many nanoseconds a unit of time has; `None`: it is another unit.
fn nanoseconds_of(unit: &str) -> Option<i64> {
    match unit {
        "nanoseconds" | "nanosecond" | "ns" => Some(1),
        "microseconds" | "microsecond" | "us" => Some(1_000),
        "milliseconds" | "millisecond" | "ms" => Some(1_000_000),
        "seconds" | "second" | "s" => Some(1_000_000_000),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `name:type:unit:period type:period unit period times`.
    fn kind(sample: (&str, &str), period: (&str, &str, i64)) -> String {
        let owned = |(kind, unit): (&str, &str)| (kind.to_owned(), unit.to_owned());
        let Kind { name, sample, period, times } =
            Kind::new(owned(sample), (period.0.to_owned(), period.1.to_owned(), period.2));
        format!("{name}:{}:{}:{}:{} {} {times}", sample.0, sample.1, period.0, period.1, period.2)
    }

    #[test]
    fn the_same_measurement_has_one_name() {
        const CPU: &str = "process_cpu:cpu:nanoseconds:cpu:nanoseconds";
        assert_eq!(kind(("samples", "count"), ("cpu", "nanoseconds", 10)), format!("{CPU} 10 10"));
        assert_eq!(kind(("samples", "count"), ("cpu", "ms", 10)), format!("{CPU} 10000000 10000000"));
        // The specification's own example, with and without its period in cycles.
        assert_eq!(kind(("cpu", "nanoseconds"), ("", "", 0)), format!("{CPU} 0 1"));
        assert_eq!(kind(("cpu", "nanoseconds"), ("cpu", "cycles", 100)), format!("{CPU} 0 1"));
        assert_eq!(kind(("cpu", "ns"), ("cpu", "ns", 7)), format!("{CPU} 7 1"));
        assert_eq!(kind(("itimer", "ns"), ("itimer", "ns", 7)), format!("{CPU} 0 1"));
        assert_eq!(kind(("wall", "microseconds"), ("", "", 0)), "wall:wall:nanoseconds:cpu:nanoseconds 0 1000");
        assert_eq!(
            kind(("off_cpu", "nanoseconds"), ("off_cpu", "nanoseconds", 3)),
            "off_cpu:off_cpu:nanoseconds:: 0 1"
        );
    }

    #[test]
    fn others_are_named_by_their_period_or_themselves() {
        assert_eq!(
            kind(("alloc_space", "bytes"), ("space", "bytes", 512)),
            "space:alloc_space:bytes:space:bytes 512 1"
        );
        assert_eq!(kind(("events", "count"), ("", "", 0)), "events:events:count:: 0 1");
        assert_eq!(kind(("cpu", "count"), ("cpu", "nanoseconds", 10)), "cpu:cpu:count:cpu:nanoseconds 10 1");
        assert_eq!(
            kind(("samples", "count"), ("cpu", "nanoseconds", 0)),
            "process_cpu:samples:count:cpu:nanoseconds 0 1"
        );
    }
}
