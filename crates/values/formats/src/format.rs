//! The supported formats and their names. `detect` recognises them from a file's content.

/// A supported profile format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ProfileFileFormat {
    /// A pprof message, gzip or plain.
    Pprof,
    /// A recording of the Java Flight Recorder.
    Jfr,
    /// Folded stacks, with lines such as `main;work 3`. This includes Austin's variant with a header.
    Folded,
    /// One stack per line, each counted once.
    Lines,
    /// A prefix tree with one node per stack frame, in a binary encoding.
    Tree,
    /// A prefix tree over the text of folded stacks, in a binary encoding. Unlike in `Tree`, a node can hold any part of that text.
    Trie,
    /// Speedscope's JSON.
    Speedscope,
    /// The `.cpuprofile` files that V8 writes for Chrome, Node and Deno.
    CpuProfile,
    /// The JSON output of Ruby's stackprof.
    Stackprof,
    /// The text output of `perf script`.
    PerfScript,
    /// A trace of Chrome's Performance panel.
    ChromeTrace,
    /// The processed format of the Firefox Profiler, which samply also writes.
    Firefox,
    /// The format of Valgrind's callgrind, which Xdebug writes too.
    Callgrind,
    /// The files of Python's cProfile.
    Pstats,
    /// Go's text profiles (`?debug=1`) and goroutine dumps.
    GoText,
    /// The heap files of jemalloc.
    Jemalloc,
    /// A flame graph as JSON, as in the downloads of ad hoc profiles. An ad hoc profile is a file that a user uploaded only to view it.
    Flamebearer,
    /// OTLP profiles, protobuf.
    Otlp,
    /// OTLP profiles, JSON.
    OtlpJson,
}

impl ProfileFileFormat {
    /// All supported formats.
    pub const ALL: [Self; 19] = [
        Self::Pprof,
        Self::Jfr,
        Self::Folded,
        Self::Lines,
        Self::Tree,
        Self::Trie,
        Self::Speedscope,
        Self::CpuProfile,
        Self::Stackprof,
        Self::PerfScript,
        Self::ChromeTrace,
        Self::Firefox,
        Self::Callgrind,
        Self::Pstats,
        Self::GoText,
        Self::Jemalloc,
        Self::Flamebearer,
        Self::Otlp,
        Self::OtlpJson,
    ];

    /// The format's name in the parameter `format` and the flag `--format`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Pprof => "pprof",
            Self::Jfr => "jfr",
            Self::Folded => "folded",
            Self::Lines => "lines",
            Self::Tree => "tree",
            Self::Trie => "trie",
            Self::Speedscope => "speedscope",
            Self::CpuProfile => "cpuprofile",
            Self::Stackprof => "stackprof",
            Self::PerfScript => "perf-script",
            Self::ChromeTrace => "chrome-trace",
            Self::Firefox => "firefox",
            Self::Callgrind => "callgrind",
            Self::Pstats => "pstats",
            Self::GoText => "go-text",
            Self::Jemalloc => "jemalloc",
            Self::Flamebearer => "flamebearer",
            Self::Otlp => "otlp",
            Self::OtlpJson => "otlp-json",
        }
    }

    /// Looks up a format by name. `groups` and `collapsed` are aliases of `folded`.
    pub fn from_name(name: &str) -> Option<Self> {
        match name {
            "groups" | "collapsed" => Some(Self::Folded),
            _ => Self::ALL.into_iter().find(|format| format.name() == name),
        }
    }

    /// Whether detection of this format is reliable. Almost any short body can be mistaken for the
    /// formats `tree`, `trie` and `lines`.
    pub(crate) fn is_certain(self) -> bool {
        !matches!(self, Self::Lines | Self::Tree | Self::Trie)
    }
}
