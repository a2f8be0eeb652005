//! The resources, such as CPU time, that are checked for regressions or leaks, and the smallest change of each that is reported.

use flamelake_model::is_gauge_profile_type;
use flamelake_readings::amount::format_change;
use flamelake_readings::kind::{are_equivalent_profile_types, conventional_profile_type_id};

const MIB: f64 = 1_048_576.0;

/// A resource, such as CPU time or memory in use, that is checked for regressions or leaks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum MeasuredResource {
    /// CPU time in nanoseconds.
    Cpu,
    /// Elapsed time in nanoseconds. It is checked for regressions only in services that have no CPU profiles.
    Wall,
    /// Allocated bytes.
    Allocations,
    /// Bytes in use.
    Memory,
    /// Bytes in use, of which the profiler reports only a small sample, as for the JVM's live objects.
    SampledMemory,
    /// The number of goroutines.
    Goroutines,
    /// The number of goroutines that can never run again.
    LeakedGoroutines,
}

/// A cost per second in the unit that users see.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct RateWithUnit {
    /// The rate, in `unit`.
    pub value: f64,
    /// `cores`, `seconds/s` or `bytes/s`.
    pub unit: &'static str,
}

impl MeasuredResource {
    /// The measurements in which a release is checked for regressions, the most important first.
    pub const CHECKED_FOR_REGRESSIONS: [Self; 3] = [Self::Cpu, Self::Wall, Self::Allocations];

    /// Returns the resource that the profile type with this ID measures. Returns `None` for a type that is not checked for regressions or
    /// leaks.
    pub fn from_profile_type(profile_type: &str) -> Option<Self> {
        let is = |kind: &str| are_equivalent_profile_types(profile_type, conventional_profile_type_id(kind));
        let mut parts = profile_type.split(':');
        let [name, sample_type, unit] = [(); 3].map(|()| parts.next().unwrap_or_default().replace(['_', '-'], ""));
        match () {
            () if unit == "count" && [name, sample_type].iter().any(|it| it.starts_with("goroutineleak")) => {
                Some(Self::LeakedGoroutines)
            }
            () if is("cpu") => Some(Self::Cpu),
            () if is("wall") || profile_type.starts_with("wall:wall:microseconds:") => Some(Self::Wall),
            () if is("alloc") => Some(Self::Allocations),
            () if is("memory") => Some(Self::Memory),
            () if is("goroutines") => Some(Self::Goroutines),
            () => (unit == "bytes" && is_gauge_profile_type(profile_type)).then_some(Self::SampledMemory),
        }
    }

    /// Converts a cost in the profile's unit per second to its display unit, for example CPU nanoseconds per second to cores.
    pub fn to_display_rate(self, nanoseconds_or_bytes_per_second: f64) -> RateWithUnit {
        match self {
            Self::Cpu => RateWithUnit { value: nanoseconds_or_bytes_per_second / 1e9, unit: "cores" },
            Self::Wall => RateWithUnit { value: nanoseconds_or_bytes_per_second / 1e9, unit: "seconds/s" },
            _ => RateWithUnit { value: nanoseconds_or_bytes_per_second, unit: "bytes/s" },
        }
    }

    /// Formats two costs per second as the column of a finding's row, such as `CPU 0.580 → 1.60 cores`.
    pub fn describe_change(self, before: f64, now: f64) -> String {
        let [before, now] = [before, now].map(|cost| self.to_display_rate(cost));
        let title = match self {
            Self::Cpu => "CPU",
            Self::Wall => "Wall clock",
            _ => "Memory allocated",
        };
        format!("{title} {}", format_change(before.value, now.value, now.unit))
    }

    /// Returns the value that most profilers record for one sample: 10 ms for time, or 512 KiB for allocations (Go's sampling interval).
    pub fn usual_sample(self) -> f64 {
        if matches!(self, Self::Cpu | Self::Wall) { 1e7 } else { MIB / 2.0 }
    }

    /// The smallest fraction of the service's total that a regression must add.
    pub fn share_min(self) -> f64 {
        if matches!(self, Self::Cpu | Self::Wall) { 0.0075 } else { 0.03 }
    }

    /// Returns the smallest additional cost that is reported as a regression, for all processes together. It is in nanoseconds or bytes per
    /// second.
    pub(crate) fn rate_min(self) -> f64 {
        if matches!(self, Self::Cpu | Self::Wall) { 0.005 * 1e9 } else { MIB / 4.0 }
    }

    /// Returns the smallest growth of a process's memory (in bytes) or goroutine count that is reported as a leak. The growth is measured
    /// between two restarts.
    pub fn rise_min(self) -> f64 {
        match self {
            Self::Goroutines => 30.0,
            Self::LeakedGoroutines => 0.5,
            Self::SampledMemory => MIB / 4.0,
            Self::Cpu | Self::Wall | Self::Allocations | Self::Memory => 8.0 * MIB,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn types_of_all_agents_have_their_subject() {
        for (id, expected) in [
            ("process_cpu:cpu:nanoseconds:cpu:nanoseconds", Some(MeasuredResource::Cpu)),
            ("process_cpu:samples:count:cpu:nanoseconds", None),
            ("wall:wall:nanoseconds:wall:nanoseconds", Some(MeasuredResource::Wall)),
            ("memory:alloc_in_new_tlab_bytes:bytes:space:bytes", Some(MeasuredResource::Allocations)),
            ("memory:inuse_space:bytes:space:bytes", Some(MeasuredResource::Memory)),
            ("memory:live_bytes:bytes:space:bytes", Some(MeasuredResource::SampledMemory)),
            ("memory:inuse_objects:count:space:bytes", None),
            ("goroutines:goroutine:count:goroutine:count", Some(MeasuredResource::Goroutines)),
            ("goroutine_leak:goroutineleak:count:goroutineleak:count", Some(MeasuredResource::LeakedGoroutines)),
        ] {
            assert_eq!(MeasuredResource::from_profile_type(id), expected, "{id}");
        }
    }
}
