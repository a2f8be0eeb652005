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
}

impl Kind {
    pub(super) const ALL: [Self; 5] = [Self::Cpu, Self::Heap, Self::Goroutine, Self::Mutex, Self::Block];

    /// The last parts of the paths that serve this profile. Go's `heap` and `allocs` return the same samples.
    pub(super) fn paths(self) -> &'static [&'static str] {
        match self {
            Self::Cpu => &["profile"],
            Self::Heap => &["heap", "allocs"],
            Self::Goroutine => &["goroutine"],
            Self::Mutex => &["mutex"],
            Self::Block => &["block"],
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
            Self::Cpu | Self::Heap | Self::Goroutine => None,
        }
    }
}
