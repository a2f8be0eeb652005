//! The profiles of `net/http/pprof`, with the names under which Grafana Alloy stores them.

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

    /// Whether a request takes as long as its profile.
    pub(super) fn is_timed(self) -> bool {
        matches!(self, Self::Cpu | Self::Fgprof)
    }

    /// Whether most programs lack it.
    pub(super) fn is_rare(self) -> bool {
        matches!(self, Self::Goroutineleak | Self::Fgprof)
    }

    /// The last parts of the paths that serve this profile. Go's `heap` and `allocs` return the same samples. The paths of godeltaprof come
    /// last, because a request to them takes its difference away from other scrapers.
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

    /// `__name__`.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Cpu => "process_cpu",
            Self::Heap => "memory",
            other => other.word(),
        }
    }

    /// The name in messages.
    pub(super) fn word(self) -> &'static str {
        if self == Self::Cpu { "CPU" } else { self.paths()[0] }
    }

    /// The function that a Go program must call before this profile has samples.
    pub(super) fn switch(self) -> Option<&'static str> {
        match self {
            Self::Mutex => Some("runtime.SetMutexProfileFraction"),
            Self::Block => Some("runtime.SetBlockProfileRate"),
            _ => None,
        }
    }
}
