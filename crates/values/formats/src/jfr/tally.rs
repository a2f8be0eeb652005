//! What the events of a chunk are counted under while it is read, and what becomes of it when its settings are known.

use crate::jfr::kind::Kind;
use crate::jfr::settings::Settings;

/// See the module.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) enum Tally {
    /// Samples of `jdk.ExecutionSample`, by the state of their thread: unknown, running, asleep.
    Unknown,
    Running,
    Asleep,
    /// Samples of wall-clock time alone.
    WallRunning,
    WallOther,
    /// CPU time that events measure themselves, in nanoseconds.
    CpuTime,
    /// Samples of DataDog's profiler.
    DatadogCpu,
    DatadogWall,
    DatadogAlloc,
    /// Errors, which are exceptions too: a recording with those has them twice.
    Error,
    Plain(Kind),
}

/// Which tallies a chunk has of those that measure the same as others.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Seen {
    cpu_time: bool,
    datadog_cpu: bool,
    datadog_alloc: bool,
    exception: bool,
}

impl Seen {
    pub(crate) fn add(&mut self, tally: Tally) {
        match tally {
            Tally::CpuTime => self.cpu_time = true,
            Tally::DatadogCpu => self.datadog_cpu = true,
            Tally::DatadogAlloc => self.datadog_alloc = true,
            Tally::Plain(Kind::Exception) => self.exception = true,
            _ => {}
        }
    }
}

/// What a tally is worth in a kind of profile: its first value is multiplied.
pub(crate) type Share = (Kind, i64);

/// What one of each tally is worth in a chunk.
#[derive(Clone, Debug)]
pub(crate) struct Rates {
    /// Of a sample of the main event: CPU time, or a counter.
    main: Share,
    cpu_ns: i64,
    wall_ns: i64,
    is_wall: bool,
    /// Are samples of running threads such of the clock on the wall, beside others whose threads nobody looked at?
    runs_on_wall: bool,
    seen: Seen,
}

impl Rates {
    /// `period_ns` is what the sender says of samples whose interval the recording does not tell.
    pub(crate) fn new(settings: &Settings, seen: Seen, has_unknown_state: bool, period_ns: Option<i64>) -> Self {
        let or_said = |own: Option<i64>| own.or(period_ns).unwrap_or(1);
        let (cpu_ns, wall_ns) = (or_said(settings.cpu_ns()), or_said(settings.wall_ns()));
        let main = settings.counted().map_or((Kind::Cpu, cpu_ns), |count| (Kind::Counter, count));
        let runs_on_wall = settings.has_wall() && has_unknown_state;
        Self { main, cpu_ns, wall_ns, is_wall: settings.is_wall(), runs_on_wall, seen }
    }

    /// The kinds of profiles that a tally counts in.
    pub(crate) fn shares(&self, tally: Tally) -> impl Iterator<Item = Share> + use<> {
        let Seen { cpu_time, datadog_cpu, datadog_alloc, exception } = self.seen;
        let (cpu, wall) = ((Kind::Cpu, self.cpu_ns), (Kind::Wall, self.wall_ns));
        // CPU time that is measured twice counts once, by the better measure.
        let main = Some(self.main).filter(|(kind, _)| *kind != Kind::Cpu || !(cpu_time || datadog_cpu));
        let shares = match tally {
            // Threads that run use CPU time too: all that is known of it where only the wall clock was sampled.
            Tally::Unknown | Tally::Running if self.is_wall => [Some(wall), main],
            Tally::WallRunning if self.is_wall => [Some(wall), main],
            Tally::Running if self.runs_on_wall => [Some(wall), None],
            Tally::Unknown | Tally::Running => [main, None],
            Tally::Asleep | Tally::WallRunning | Tally::WallOther | Tally::DatadogWall => [Some(wall), None],
            Tally::CpuTime => [Some((Kind::Cpu, 1)), None],
            Tally::DatadogCpu => [Some(cpu).filter(|_| !cpu_time), None],
            Tally::DatadogAlloc => [Some((Kind::AllocSample, 1)), None],
            Tally::Plain(Kind::AllocSample) if datadog_alloc => [None, None],
            Tally::Error => [Some((Kind::Exception, 1)).filter(|_| !exception), None],
            Tally::Plain(kind) => [Some((kind, 1)), None],
        };
        shares.into_iter().flatten()
    }

    /// What the head of a profile says of the time between two samples; 0 = unknown.
    pub(crate) fn period(&self, kind: Kind) -> i64 {
        let known = |ns: i64| if ns > 1 { ns } else { 0 };
        match kind {
            Kind::Cpu => known(self.cpu_ns),
            Kind::Wall => known(self.wall_ns),
            Kind::Counter => self.main.1,
            _ => 0,
        }
    }
}
