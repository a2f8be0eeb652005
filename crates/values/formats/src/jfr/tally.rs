//! Sorts events into categories while a chunk is read, and maps the categories to kinds of profile
//! once the chunk's settings are known.

use crate::jfr::kind::Kind;
use crate::jfr::settings::Settings;

/// The category in which an event is counted until the settings of its chunk are known.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) enum EventCategory {
    /// A `jdk.ExecutionSample` event without a recorded thread state. `Running` and `Asleep` are the same event for a running and a
    /// sleeping thread.
    Unknown,
    Running,
    Asleep,
    /// A sample of a running thread, from an event type that only the wall-clock profiler writes. `WallOther` is the same for threads in
    /// other states.
    WallRunning,
    WallOther,
    /// Events that carry their own CPU time, in nanoseconds.
    CpuTime,
    /// `DatadogCpu`, `DatadogWall` and `DatadogAlloc` count the samples of Datadog's profiler.
    DatadogCpu,
    DatadogWall,
    DatadogAlloc,
    /// `jdk.JavaErrorThrow` events. They are ignored if their chunk has exception events, which include the errors.
    Error,
    Plain(Kind),
}

/// Records which categories of event occur in a chunk. Some categories measure the same thing, such as CPU time, and only one of those may
/// be counted.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct PresentCategories {
    cpu_time: bool,
    datadog_cpu: bool,
    datadog_alloc: bool,
    exception: bool,
}

impl PresentCategories {
    pub(crate) fn add(&mut self, tally: EventCategory) {
        match tally {
            EventCategory::CpuTime => self.cpu_time = true,
            EventCategory::DatadogCpu => self.datadog_cpu = true,
            EventCategory::DatadogAlloc => self.datadog_alloc = true,
            EventCategory::Plain(Kind::Exception) => self.exception = true,
            _ => {}
        }
    }
}

/// A kind of profile to which a category of event contributes, and the factor by which the event's first value is multiplied. For a CPU
/// sample, the factor is the sampling interval in nanoseconds.
pub(crate) type KindWeight = (Kind, i64);

/// The factors that convert the event counts of one chunk to profile values, such as nanoseconds per sample. They are derived from the
/// chunk's sampling settings.
#[derive(Clone, Debug)]
pub(crate) struct Weights {
    /// The kind of profile for the samples of the profiler's main event, and the amount that one sample represents. The main event is CPU
    /// time, or a counter such as cache misses.
    main: KindWeight,
    cpu_ns: i64,
    wall_ns: i64,
    is_wall: bool,
    /// If true, samples with the thread state "running" count as wall-clock time instead of CPU time. This is set if wall-clock sampling is
    /// on and the profiler is async-profiler 3 or later. Those versions give their CPU samples the thread state "unknown".
    runs_on_wall: bool,
    present: PresentCategories,
}

impl Weights {
    /// Derives the weights from a chunk's settings. `period_ns` comes from the request, and applies
    /// where the recording has no interval.
    pub(crate) fn new(
        settings: &Settings,
        present: PresentCategories,
        has_unknown_state: bool,
        period_ns: Option<i64>,
    ) -> Self {
        let or_requested = |own: Option<i64>| own.or(period_ns).unwrap_or(1);
        let cpu_ns = or_requested(settings.cpu_ns());
        let wall_ns = or_requested(settings.wall_ns());
        let main = settings.events_per_sample().map_or((Kind::Cpu, cpu_ns), |count| (Kind::Counter, count));
        let runs_on_wall = settings.has_wall() && has_unknown_state;
        Self { main, cpu_ns, wall_ns, is_wall: settings.is_wall(), runs_on_wall, present }
    }

    /// Returns the kinds of profile that an event category contributes to, with their factors.
    pub(crate) fn shares(&self, tally: EventCategory) -> impl Iterator<Item = KindWeight> + use<> {
        let PresentCategories { cpu_time, datadog_cpu, datadog_alloc, exception } = self.present;
        let cpu = (Kind::Cpu, self.cpu_ns);
        let wall = (Kind::Wall, self.wall_ns);
        // If several event types measure CPU time, count only one of them. Events with their own CPU time are preferred, then Datadog's CPU
        // samples, and then ordinary execution samples.
        let main = Some(self.main).filter(|(kind, _)| *kind != Kind::Cpu || !(cpu_time || datadog_cpu));
        let shares = match tally {
            // If only the wall clock was sampled, the samples of running threads are the best available estimate of CPU time.
            EventCategory::Unknown | EventCategory::Running if self.is_wall => [Some(wall), main],
            EventCategory::WallRunning if self.is_wall => [Some(wall), main],
            EventCategory::Running if self.runs_on_wall => [Some(wall), None],
            EventCategory::Unknown | EventCategory::Running => [main, None],
            EventCategory::Asleep
            | EventCategory::WallRunning
            | EventCategory::WallOther
            | EventCategory::DatadogWall => [Some(wall), None],
            EventCategory::CpuTime => [Some((Kind::Cpu, 1)), None],
            EventCategory::DatadogCpu => [(!cpu_time).then_some(cpu), None],
            EventCategory::DatadogAlloc => [Some((Kind::AllocSample, 1)), None],
            EventCategory::Plain(Kind::AllocSample) if datadog_alloc => [None, None],
            EventCategory::Error => [(!exception).then_some((Kind::Exception, 1)), None],
            EventCategory::Plain(kind) => [Some((kind, 1)), None],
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
