//! Derives the profile type of an OTLP profile. A measurement gets the same type as it has in other formats.

use std::collections::HashSet;

use super::dictionary::Dictionary;
use super::profile::{Header, Profile, Sample};
use super::wire::ValueType;
use crate::jfr;

const NANOSECONDS: &str = "nanoseconds";

/// The name, sample type and period under which a profile is stored.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct ProfileKind {
    /// The value of the label `__name__`.
    pub(super) name: String,
    pub(super) sample: (String, String),
    pub(super) period: (String, String, i64),
    /// The factor by which sample values are multiplied to get nanoseconds. For counts of time samples it is the sampling period, and for
    /// milliseconds it is 1,000,000. It is 1 if the values need no conversion.
    factor: i64,
}

/// The start times of the CPU-time profiles in one OTLP scope. They are used to avoid counting the same CPU time twice.
///
/// Collectors split a Go CPU profile into two profiles with the same start time: one with sample counts, and one with CPU time. Sample
/// counts are normally converted to CPU time, but not if their start time is in this set.
pub(super) struct CpuProfileTimes(HashSet<u64>);

impl CpuProfileTimes {
    pub(super) fn from_profiles(tables: &Dictionary<'_>, profiles: &[Profile]) -> Self {
        let is_time = |profile: &&Header| {
            let (kind, unit) = profile.sample_type.as_ref().map(|of| texts(tables, of)).unwrap_or_default();
            kind == "cpu" && nanoseconds_of(&unit).is_some()
        };
        Self(
            profiles
                .iter()
                .map(|profile| &profile.header)
                .filter(is_time)
                .map(|profile| profile.time_unix_nano)
                .collect(),
        )
    }
}

fn texts(tables: &Dictionary<'_>, of: &ValueType) -> (String, String) {
    let text = |index| tables.text(index).to_owned();
    (text(of.type_strindex), text(of.unit_strindex))
}

impl ProfileKind {
    pub(super) fn from_profile(tables: &Dictionary<'_>, profile: &Header, cpu_times: &CpuProfileTimes) -> Self {
        let sample = profile.sample_type.as_ref().map(|of| texts(tables, of)).unwrap_or_default();
        let period = profile.period_type.as_ref().map(|of| texts(tables, of)).unwrap_or_default();
        let period = (period.0, period.1, profile.period.max(0));
        if sample.0 == "samples" && sample.1 == "count" && cpu_times.0.contains(&profile.time_unix_nano) {
            return Self { name: "process_cpu".to_owned(), sample, period, factor: 1 };
        }
        Self::new(sample, period)
    }

    fn new(sample: (String, String), period: (String, String, i64)) -> Self {
        if let Some(kind) = Self::from_async_profiler(&sample) {
            return kind;
        }
        let time = nanoseconds_of(&sample.1);
        let period_time = nanoseconds_of(&period.1).filter(|_| period.0 == "cpu");
        match (sample.0.as_str(), time, period_time) {
            // Each sample represents one period of CPU time.
            ("samples", None, Some(unit)) if sample.1 == "count" && period.2 > 0 => {
                let nanoseconds = period.2.saturating_mul(unit);
                Self::time("process_cpu", "cpu", nanoseconds, nanoseconds)
            }
            ("samples", None, Some(_)) if sample.1 == "count" => {
                Self { name: "process_cpu".to_owned(), sample, period, factor: 1 }
            }
            // `itimer`, `ctimer` and `perf_events` are async-profiler's names for its CPU timers.
            ("cpu" | "itimer" | "ctimer" | "perf_events", Some(unit), _) => {
                let between = period_time.map_or(0, |period_unit| period.2.saturating_mul(period_unit));
                Self::time("process_cpu", "cpu", between, unit)
            }
            ("wall" | "j9_wall", Some(unit), _) => {
                let between = nanoseconds_of(&period.1).map_or(0, |period_unit| period.2.saturating_mul(period_unit));
                Self::time("wall", "wall", between, unit)
            }
            ("off_cpu", Some(unit), _) => {
                // The profiler records one wait per period, with its unscaled duration.
                let waits = if period.0 == "context_switches" { period.2.max(1) } else { 1 };
                Self { period: Default::default(), ..Self::time("off_cpu", "off_cpu", 0, unit.saturating_mul(waits)) }
            }
            // Name the profile after its period type. Some kinds of event have no sampling period, so use the sample type for those.
            _ => {
                let name = if period.0.is_empty() { &sample.0 } else { &period.0 };
                Self { name: name.clone(), sample, period, factor: 1 }
            }
        }
    }

    /// async-profiler names a profile after the engine that recorded it. Such a profile gets the type that it has in a JFR recording.
    fn from_async_profiler((engine, unit): &(String, String)) -> Option<Self> {
        let kind = match engine.as_str() {
            "object_sampler" | "j9_object_sampler" | "alloc_tracer" => jfr::Kind::InTlab,
            "lock_tracer" | "native_lock_tracer" => jfr::Kind::Lock,
            "malloc_tracer" => jfr::Kind::Malloc,
            _ => return None,
        };
        let (unit, factor) = nanoseconds_of(unit).map_or((unit.as_str(), 1), |factor| (NANOSECONDS, factor));
        let names = kind.naming("");
        let (sample_type, _) = names.types.into_iter().find(|(_, own_unit)| *own_unit == unit)?;
        let (period_type, period_unit) = names.period;
        Some(Self {
            name: names.name.to_owned(),
            sample: (sample_type.to_owned(), unit.to_owned()),
            period: (period_type.to_owned(), period_unit.to_owned(), 0),
            factor,
        })
    }

    /// Describes a profile that measures time. `period` is the number of nanoseconds between samples, or 0 if that is not known. `factor`
    /// converts a sample value to nanoseconds.
    fn time(name: &str, sample: &str, period: i64, factor: i64) -> Self {
        Self {
            name: name.to_owned(),
            sample: (sample.to_owned(), NANOSECONDS.to_owned()),
            period: ("cpu".to_owned(), NANOSECONDS.to_owned(), period),
            factor,
        }
    }

    /// Returns the value of a sample in the stored unit.
    pub(super) fn value(&self, sample: &Sample) -> i64 {
        sample.events.total().unwrap_or_default().saturating_mul(self.factor)
    }
}

/// The length of a time unit in nanoseconds, or `None` for other units.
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

    /// Formats the result as `name:type:unit:period type:period unit period factor`.
    fn kind(sample: (&str, &str), period: (&str, &str, i64)) -> String {
        let owned = |(kind, unit): (&str, &str)| (kind.to_owned(), unit.to_owned());
        let ProfileKind { name, sample, period, factor } =
            ProfileKind::new(owned(sample), (period.0.to_owned(), period.1.to_owned(), period.2));
        format!("{name}:{}:{}:{}:{} {} {factor}", sample.0, sample.1, period.0, period.1, period.2)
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
        assert_eq!(
            kind(("off_cpu", "nanoseconds"), ("context_switches", "count", 100)),
            "off_cpu:off_cpu:nanoseconds:: 0 100"
        );
    }

    /// The first two are what the Java agent 2.9.2 sends with `PYROSCOPE_FORMAT=otlp`.
    #[test]
    fn the_engines_of_async_profiler_get_the_types_of_jfr() {
        for (engine, unit, expected) in [
            ("object_sampler", "bytes", "memory:alloc_in_new_tlab_bytes:bytes:space:bytes 0 1"),
            ("lock_tracer", "ns", "mutex:delay:nanoseconds:mutex:count 0 1"),
            ("alloc_tracer", "count", "memory:alloc_in_new_tlab_objects:count:space:bytes 0 1"),
            ("native_lock_tracer", "count", "mutex:contentions:count:mutex:count 0 1"),
            ("malloc_tracer", "bytes", "memory:malloc_bytes:bytes:: 0 1"),
            ("j9_wall", "ns", "wall:wall:nanoseconds:cpu:nanoseconds 7 1"),
            ("lock_tracer", "bytes", "lock_tracer:lock_tracer:bytes:lock_tracer:bytes 7 1"),
        ] {
            assert_eq!(kind((engine, unit), (engine, unit, 7)), expected);
        }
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
