//! The kinds of profile in a recording, and the names of their sample types.

/// A kind of profile. Each becomes a separate series.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) enum Kind {
    Cpu,
    Wall,
    /// Events of a CPU or kernel counter, such as cycles, page faults, or function calls.
    Counter,
    InTlab,
    OutsideTlab,
    AllocSample,
    Live,
    Malloc,
    Lock,
    Park,
    /// Time spent in `Object.wait`.
    Wait,
    Sleep,
    /// Time that a virtual thread was pinned to its carrier thread.
    Pinned,
    FileRead,
    FileWrite,
    FileForce,
    SocketRead,
    SocketWrite,
    Method,
    Exception,
}

type Pair<'a> = (&'a str, &'static str);

/// The profile name, sample types and period type of one kind of profile.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ProfileNames<'a> {
    /// The value of the label `__name__`.
    pub(crate) name: &'static str,
    /// Type and unit of each value.
    pub(crate) types: [Pair<'a>; 2],
    /// The type and unit of the profile's sampling period.
    pub(crate) period: Pair<'a>,
}

impl Kind {
    pub(crate) const COUNT: usize = Self::Exception as usize + 1;

    /// Number of values per sample.
    pub(crate) fn columns(self) -> usize {
        match self {
            Self::Cpu | Self::Wall | Self::Counter | Self::Exception => 1,
            _ => 2,
        }
    }

    /// Returns the profile name and types for this kind. `event` names the counted event, and is
    /// used only for [`Self::Counter`].
    pub(crate) fn naming(self, event: &str) -> ProfileNames<'_> {
        const NONE: Pair<'_> = ("", "");
        const SPACE: Pair<'_> = ("space", "bytes");
        let two = |name, count, amount, period| ProfileNames { name, types: [count, amount], period };
        let one = |name, value, period| ProfileNames { name, types: [value, NONE], period };
        let memory = |objects, bytes, period| two("memory", (objects, "count"), (bytes, "bytes"), period);
        let waits = |name| two(name, ("contentions", "count"), ("delay", "nanoseconds"), (name, "count"));
        let io = |time, bytes| two("io", (time, "nanoseconds"), (bytes, "bytes"), NONE);
        match self {
            Self::Cpu => one("process_cpu", ("cpu", "nanoseconds"), ("cpu", "nanoseconds")),
            Self::Wall => one("wall", ("wall", "nanoseconds"), ("wall", "nanoseconds")),
            Self::Counter => one("perf", (event, "count"), (event, "count")),
            Self::InTlab => memory("alloc_in_new_tlab_objects", "alloc_in_new_tlab_bytes", SPACE),
            Self::OutsideTlab => memory("alloc_outside_tlab_objects", "alloc_outside_tlab_bytes", SPACE),
            Self::AllocSample => memory("alloc_sample_objects", "alloc_sample_bytes", SPACE),
            Self::Live => memory("live", "live_bytes", ("objects", "count")),
            Self::Malloc => memory("malloc_objects", "malloc_bytes", NONE),
            Self::Lock => waits("mutex"),
            Self::Park => waits("block"),
            Self::Wait => waits("wait"),
            Self::Sleep => waits("sleep"),
            Self::Pinned => waits("pinned"),
            Self::FileRead => io("file_read", "file_read_bytes"),
            Self::FileWrite => io("file_write", "file_write_bytes"),
            Self::FileForce => two("io", ("file_force", "nanoseconds"), ("file_force_calls", "count"), NONE),
            Self::SocketRead => io("socket_read", "socket_read_bytes"),
            Self::SocketWrite => io("socket_write", "socket_write_bytes"),
            Self::Method => two("method", ("calls", "count"), ("duration", "nanoseconds"), NONE),
            Self::Exception => one("exceptions", ("exceptions", "count"), NONE),
        }
    }
}
