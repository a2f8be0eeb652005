//! What can happen in a story.

use std::time::Duration;

use crate::mistake::Mistake;

/// What a process is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Ingester,
    Front,
    Compactor,
}

/// One thing that happens by plan. Processes are named by their member.
#[derive(Clone, Debug)]
pub(crate) enum Step {
    Start(String, Kind),
    /// The numbers of the frames, and their services.
    Push {
        front: String,
        tenant: &'static str,
        frames: Vec<(u32, &'static str)>,
    },
    Query {
        front: String,
        tenant: &'static str,
    },
    /// An operator flushes all.
    Flush {
        front: String,
    },
    Kill {
        name: String,
        back_after: Option<Duration>,
    },
    /// Ends in order.
    Stop {
        name: String,
        leaves: bool,
        back_after: Option<Duration>,
    },
    Freeze {
        name: String,
        time: Duration,
        suspended: bool,
    },
    Thaw(usize, bool, Duration),
    /// It sleeps, and a second process takes its place.
    Double {
        name: String,
        time: Duration,
    },
    Cut {
        a: String,
        b: String,
        time: Duration,
    },
    Mend {
        a: String,
        b: String,
    },
    Weather(Weather, Duration),
    Etcd(EtcdFault, Duration),
    SetClock {
        name: String,
        error_ms: i64,
    },
    Mistake(Mistake),
    RestoreRetention,
    /// All processes are killed, so that days can pass without their timers.
    PowerOff,
    PowerOn,
    /// All that is planned has happened: everything is mended, then looked at.
    Heal,
    /// Is everything there?
    Look(u32),
}

/// How the store behaves, in requests of a thousand.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Weather {
    /// Refused with 503, nothing done.
    pub(crate) refuse: u32,
    /// Done, but the answer is 500.
    pub(crate) lose: u32,
    /// A create that is answered with 409 though nobody won.
    pub(crate) conflict: u32,
    /// Done long after its caller gave up.
    pub(crate) late: u32,
    /// Done, and done once more later: a proxy sent the request twice.
    pub(crate) twice: u32,
}

impl Weather {
    pub(crate) const CALM: Self = Self { refuse: 0, lose: 0, conflict: 0, late: 0, twice: 0 };
    pub(crate) const FAIR: Self = Self { refuse: 5, lose: 5, conflict: 10, late: 4, twice: 2 };
    pub(crate) const STORM: Self = Self { refuse: 150, lose: 150, conflict: 80, late: 60, twice: 20 };
    pub(crate) const OUTAGE: Self = Self { refuse: 1000, ..Self::CALM };
}

/// What can happen to all of etcd.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EtcdFault {
    Down,
    Up,
    Wipe,
    ExpireLeases,
    Compact,
    CutWatches,
}
