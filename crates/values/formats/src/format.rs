//! The formats by name. How a file shows which it has is in `detect`.

/// Formats of profiles.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Format {
    /// One message, gzip or plain.
    Pprof,
    /// A recording of the Java Flight Recorder.
    Jfr,
    /// Folded stacks: lines `main;work 3`. Austin's header says more.
    Folded,
    /// A stack a line, each counted once.
    Lines,
    /// Nodes are frames.
    Tree,
    /// Nodes are bytes of folded stacks.
    Trie,
    /// Speedscope's JSON.
    Speedscope,
    /// What V8 writes for Chrome, Node and Deno.
    CpuProfile,
    /// JSON of Ruby's stackprof.
    Stackprof,
    /// The text of `perf script`.
    PerfScript,
    /// A flame graph as JSON, as ad hoc profiles are downloaded.
    Flamebearer,
    /// OTLP profiles, protobuf.
    Otlp,
    /// OTLP profiles, JSON.
    OtlpJson,
}

impl Format {
    /// All of them.
    pub const ALL: [Self; 13] = [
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
        Self::Flamebearer,
        Self::Otlp,
        Self::OtlpJson,
    ];

    /// The word for it, as in the parameter `format` and the flag `--format`.
    pub fn word(self) -> &'static str {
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
            Self::Flamebearer => "flamebearer",
            Self::Otlp => "otlp",
            Self::OtlpJson => "otlp-json",
        }
    }

    /// The format of a word; `groups` and `collapsed` are other names of folded stacks.
    pub fn of_word(word: &str) -> Option<Self> {
        match word {
            "groups" | "collapsed" => Some(Self::Folded),
            _ => Self::ALL.into_iter().find(|format| format.word() == word),
        }
    }

    /// Can nothing else look like it? Short bodies of any kind may pass for trees or lines.
    pub(crate) fn is_certain(self) -> bool {
        !matches!(self, Self::Lines | Self::Tree | Self::Trie)
    }
}
