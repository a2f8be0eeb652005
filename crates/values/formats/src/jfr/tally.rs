//! Buckets events while a chunk is read, and maps the buckets to kinds of profile once the chunk's settings are known.

use crate::jfr::kind::Kind;
use crate::jfr::settings::Settings;

/// The bucket that an event is counted in until the end of its chunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) enum Tally {
    /// This and the next two hold `jdk.ExecutionSample` events, by thread state.
    Unknown,
    Running,
    Asleep,
    /// This and the next hold dedicated wall-clock samples, by thread state.
    WallRunning,
    WallOther,
    /// Events that carry their own CPU time, in nanoseconds.
    CpuTime,
    /// This and the next two hold samples of Datadog's profiler.
    DatadogCpu,
    DatadogWall,
    DatadogAlloc,
    /// Thrown errors. A recording with exception events lists each error there as well.
    Error,
    Plain(Kind),
}

/// Which tallies a chunk contains, among those that duplicate the measurements of others.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct TallyPresence {
    cpu_time: bool,
    datadog_cpu: bool,
    datadog_alloc: bool,
    exception: bool,
}

impl TallyPresence {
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

/// The kind of profile that a tally contributes to, and the factor for its first value.
pub(crate) type Share = (Kind, i64);

/// The weights of the tallies in one chunk.
#[derive(Clone, Debug)]
pub(crate) struct Weights {
    /// Kind and weight of a sample of the main event, which is CPU time or a counter.
    main: Share,
    cpu_ns: i64,
    wall_ns: i64,
    is_wall: bool,
    /// If true, samples of running threads are wall-clock samples, because the CPU samples have an unknown thread state.
    runs_on_wall: bool,
    present: TallyPresence,
}

impl Weights {
    /// `period_ns` comes from the request, and applies where the recording states no interval.
    pub(crate) fn new(
        settings: &Settings,
        present: TallyPresence,
        has_unknown_state: bool,
        period_ns: Option<i64>,
    ) -> Self {
        let or_requested = |own: Option<i64>| own.or(period_ns).unwrap_or(1);
        let cpu_ns = or_requested(settings.cpu_ns());
        let wall_ns = or_requested(settings.wall_ns());
        let main = settings.counted().map_or((Kind::Cpu, cpu_ns), |count| (Kind::Counter, count));
        let runs_on_wall = settings.has_wall() && has_unknown_state;
        Self { main, cpu_ns, wall_ns, is_wall: settings.is_wall(), runs_on_wall, present }
    }

    /// The kinds of profile that a tally contributes to, with their factors.
    pub(crate) fn shares(&self, tally: Tally) -> impl Iterator<Item = Share> + use<> {
        let TallyPresence { cpu_time, datadog_cpu, datadog_alloc, exception } = self.present;
        let cpu = (Kind::Cpu, self.cpu_ns);
        let wall = (Kind::Wall, self.wall_ns);
        // If several sources measure CPU time, count only the best one.
        let main = Some(self.main).filter(|(kind, _)| *kind != Kind::Cpu || !(cpu_time || datadog_cpu));
        let shares = match tally {
            // If only the wall clock was sampled, the samples of running threads are the best available estimate of CPU time.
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

    /// The sampling period to store in a profile of this kind; 0 = unknown.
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
