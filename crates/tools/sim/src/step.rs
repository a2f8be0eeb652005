//! The steps of a simulation plan, and the faults that they inject.

use std::ops::RangeInclusive;
use std::time::Duration;

use crate::mistake::Mistake;

/// The kind of a simulated process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ProcessKind {
    Ingester,
    FrontEnd,
    Compactor,
}

/// How the link from one member to the object store or to etcd is broken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LinkFault {
    /// Every request is refused.
    Fails,
    /// Every request takes this much longer.
    Slow(Duration),
    /// No request gets a response.
    Hangs,
}

impl LinkFault {
    /// The time that the fault adds to a request.
    pub(crate) fn delay(self) -> Duration {
        match self {
            Self::Slow(delay) => delay,
            Self::Fails | Self::Hangs => Duration::ZERO,
        }
    }
}

/// One scheduled action of a simulation run. Processes are identified by their name in the cluster.
#[derive(Clone, Debug)]
pub(crate) enum Step {
    Start(String, ProcessKind),
    /// Pushes profiles, each given by its number and its service name.
    Push {
        front: String,
        tenant: &'static str,
        frames: Vec<(u32, &'static str)>,
    },
    /// An agent gives up waiting for the response to a push. It sends the push again, unless it has got an acknowledgement.
    TimeOut {
        push: AgentPush,
    },
    Query {
        front: String,
        tenant: &'static str,
    },
    /// An operator flushes all ingesters.
    Flush {
        front: String,
    },
    Delete {
        compactor: String,
        delete: Delete,
    },
    Kill {
        name: String,
        back_after: Option<Duration>,
    },
    /// Shuts a process down cleanly.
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
    /// Freezes an ingester and starts a second process with the same member name.
    StartDuplicate {
        name: String,
        time: Duration,
    },
    Cut {
        a: String,
        b: String,
        time: Duration,
    },
    Reconnect {
        a: String,
        b: String,
    },
    /// Breaks or repairs the link from one member to the object store or to etcd.
    SetLinkFault {
        name: String,
        to: &'static str,
        fault: Option<LinkFault>,
    },
    /// Sets whether the pushes and queries that begin from now on must succeed.
    DemandSuccess(bool),
    SetStoreFaultRates(StoreFaultRates, Duration),
    Etcd(EtcdFault, Duration),
    SetClock {
        name: String,
        error_ms: i64,
    },
    Mistake(Mistake),
    RestoreRetention,
    /// Kills all processes, so that days can pass without running their timers.
    PowerOff,
    PowerOn,
    /// Repairs all faults at the end of the plan, and starts the final check.
    Heal,
    /// Runs one round of the final check.
    FinalCheck(u32),
}

/// One attempt to push some profiles.
#[derive(Clone, Debug)]
pub(crate) struct AgentPush {
    pub(crate) front: String,
    pub(crate) tenant: &'static str,
    /// The number and the service of each profile.
    pub(crate) frames: Vec<(u32, &'static str)>,
    /// The number of earlier attempts.
    pub(crate) retries: u32,
}

/// The fault rates of the object store, per thousand requests.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StoreFaultRates {
    /// Per thousand requests, how many are refused with status 503 and have no effect.
    pub(crate) refuse: u32,
    /// Per thousand writes, how many take effect but are answered with status 500.
    pub(crate) lose: u32,
    /// Per thousand requests to create an object, how many get status 409, although no other writer has created it.
    pub(crate) conflict: u32,
    /// Per thousand requests, how many take effect long after their caller has timed out.
    pub(crate) late: u32,
    /// Per thousand requests to create an object, how many are executed again later, as if a proxy had sent them twice.
    pub(crate) twice: u32,
}

impl StoreFaultRates {
    pub(crate) const NONE: Self = Self { refuse: 0, lose: 0, conflict: 0, late: 0, twice: 0 };
    pub(crate) const LOW: Self = Self { refuse: 5, lose: 5, conflict: 10, late: 4, twice: 2 };
    pub(crate) const HIGH: Self = Self { refuse: 150, lose: 150, conflict: 80, late: 60, twice: 20 };
    pub(crate) const OUTAGE: Self = Self { refuse: 1000, ..Self::NONE };
}

/// A fault that affects the whole etcd cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EtcdFault {
    Down,
    Up,
    Wipe,
    ExpireLeases,
    Compact,
    CutWatches,
}

/// A simulated delete request, which selects pushed profiles by service and time.
#[derive(Clone, Debug)]
pub(crate) struct Delete {
    /// A number that identifies the delete within its run.
    pub(crate) number: u32,
    pub(crate) tenant: &'static str,
    /// The prefix of the service names to delete. An empty prefix selects all services.
    pub(crate) service: &'static str,
    /// The time range to delete, given as the numbers of two pushed profiles. It runs from the timestamp of the first profile to that of
    /// the second.
    pub(crate) frames: RangeInclusive<u32>,
}
