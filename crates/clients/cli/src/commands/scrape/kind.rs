//! The kinds of profile that Go's `net/http/pprof` serves, such as CPU and heap. They are stored under the same names as Grafana Alloy
//! uses.

use clap::ValueEnum;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Kind {
    Cpu,
    #[value(alias = "memory", alias = "allocs")]
    Heap,
    #[value(alias = "goroutines")]
    Goroutine,
    Mutex,
    Block,
    Goroutineleak,
    #[value(alias = "wall")]
    Fgprof,
}

impl Kind {
    pub(super) const ALL: [Self; 7] =
        [Self::Cpu, Self::Heap, Self::Goroutine, Self::Mutex, Self::Block, Self::Goroutineleak, Self::Fgprof];

    /// Whether the program records this kind of profile while the HTTP request is open, as for CPU profiles. The request then takes as long
    /// as the profile's duration.
    pub(super) fn is_timed(self) -> bool {
        matches!(self, Self::Cpu | Self::Fgprof)
    }

    /// Whether few programs serve this kind of profile. If so, its absence is not reported to the user.
    pub(super) fn is_rare(self) -> bool {
        matches!(self, Self::Goroutineleak | Self::Fgprof)
    }

    /// The paths at which a program may serve this profile, relative to its pprof base path, in the order to try. Go's `heap` and `allocs`
    /// return the same samples. The `delta_…` paths of the library godeltaprof come last, because each request resets their counters, which
    /// would disturb other scrapers.
    pub(super) fn paths(self) -> &'static [&'static str] {
        match self {
            Self::Cpu => &["profile"],
            Self::Heap => &["heap", "allocs", "delta_heap"],
            Self::Goroutine => &["goroutine"],
            Self::Mutex => &["mutex", "delta_mutex"],
            Self::Block => &["block", "delta_block"],
            Self::Goroutineleak => &["goroutineleak"],
            Self::Fgprof => &["fgprof", "../fgprof"],
        }
    }

    /// The value of the `__name__` label under which this profile is stored.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Cpu => "process_cpu",
            Self::Heap => "memory",
            other => other.display_name(),
        }
    }

    /// The name of this profile kind in messages.
    pub(super) fn display_name(self) -> &'static str {
        if self == Self::Cpu { "CPU" } else { self.paths()[0] }
    }

    /// The function that a Go program must call before this profile has samples.
    pub(super) fn enabling_function(self) -> Option<&'static str> {
        match self {
            Self::Mutex => Some("runtime.SetMutexProfileFraction"),
            Self::Block => Some("runtime.SetBlockProfileRate"),
            _ => None,
        }
    }
}
