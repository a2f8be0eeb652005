//! The measurements that are watched, and how large a change of each must be to matter.

use flamelake_model::is_state;

use crate::kind::{is_same_kind, usual_type};

const MIB: f64 = 1_048_576.0;

/// What a profile type measures, as far as findings are concerned.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Subject {
    /// CPU time in nanoseconds.
    Cpu,
    /// Elapsed time in nanoseconds. It is judged only in services without CPU time.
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

impl Subject {
    /// The subjects in which a release is judged, in the order of their importance.
    pub const COSTS: [Self; 3] = [Self::Cpu, Self::Wall, Self::Allocations];

    /// Returns `None` for a type that is not watched.
    pub fn of(profile_type: &str) -> Option<Self> {
        let is = |kind: &str| is_same_kind(profile_type, usual_type(kind));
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
            () => (unit == "bytes" && is_state(profile_type)).then_some(Self::SampledMemory),
        }
    }

    /// Turns a stored amount per second into the unit that people read, which is also returned.
    pub fn to_rate(self, per_second: f64) -> (f64, &'static str) {
        match self {
            Self::Cpu => (per_second / 1e9, "cores"),
            Self::Wall => (per_second / 1e9, "seconds/s"),
            _ => (per_second, "bytes/s"),
        }
    }

    /// What one sample usually stands for: 10 ms, or Go's 512 KiB between sampled allocations.
    pub(crate) fn usual_sample(self) -> f64 {
        if matches!(self, Self::Cpu | Self::Wall) { 1e7 } else { MIB / 2.0 }
    }

    /// A regression must add this part of the service's total.
    pub(crate) fn share_min(self) -> f64 {
        if matches!(self, Self::Cpu | Self::Wall) { 0.0075 } else { 0.03 }
    }

    /// A regression must add this stored amount per second, in all processes together.
    pub(crate) fn rate_min(self) -> f64 {
        if matches!(self, Self::Cpu | Self::Wall) { 0.005 * 1e9 } else { MIB / 4.0 }
    }

    /// A leak must add this much between two restarts of a process.
    pub(crate) fn rise_min(self) -> f64 {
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
            ("process_cpu:cpu:nanoseconds:cpu:nanoseconds", Some(Subject::Cpu)),
            ("process_cpu:samples:count:cpu:nanoseconds", None),
            ("wall:wall:nanoseconds:wall:nanoseconds", Some(Subject::Wall)),
            ("memory:alloc_in_new_tlab_bytes:bytes:space:bytes", Some(Subject::Allocations)),
            ("memory:inuse_space:bytes:space:bytes", Some(Subject::Memory)),
            ("memory:live_bytes:bytes:space:bytes", Some(Subject::SampledMemory)),
            ("memory:inuse_objects:count:space:bytes", None),
            ("goroutines:goroutine:count:goroutine:count", Some(Subject::Goroutines)),
            ("goroutine_leak:goroutineleak:count:goroutineleak:count", Some(Subject::LeakedGoroutines)),
        ] {
            assert_eq!(Subject::of(id), expected, "{id}");
        }
    }
}
