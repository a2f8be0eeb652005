//! Tracks the sampling intervals. A recording states them in events, one per setting of each event type.
//!
//! These events may come after the samples that they apply to, and a chunk may omit settings from earlier chunks. Samples are therefore
//! weighted only when their whole chunk has been read, using the latest settings.

use std::collections::BTreeSet;

use crate::jfr::kind::Kind;

/// The default sampling intervals of async-profiler and its forks, for CPU time and for wall-clock time.
const CPU_INTERVAL_NS: i64 = 10_000_000;
const WALL_INTERVAL_NS: i64 = 50_000_000;

/// The latest value of each setting that affects the weight of samples.
#[derive(Clone, Debug, Default)]
pub(crate) struct Settings {
    /// The event that async-profiler samples, such as `cpu`.
    event: String,
    /// The sampling interval of `event`, or of CPU time if no event is named. It is in nanoseconds for a clock, and a number of events for
    /// a counter. 0 = the profiler's default.
    interval: Option<i64>,
    /// Interval of the wall-clock samples that are taken in addition to `event`, in nanoseconds. 0 = the profiler's default.
    wall: Option<i64>,
    /// The kinds of profile whose events are enabled.
    enabled: BTreeSet<Kind>,
}

impl Settings {
    /// Records that the setting `name` of the JFR event type `class` has this value. `class` is empty if the recording does not say which
    /// event type the setting belongs to.
    pub(crate) fn set(&mut self, class: &str, name: &str, value: &str) {
        match (class, name) {
            ("" | "jdk.ActiveRecording" | "jdk.ExecutionSample", "event") => value.clone_into(&mut self.event),
            ("" | "jdk.ExecutionSample" | "datadog.ExecutionSample", "interval" | "period") => {
                let stated =
                    interval(value).map(|stated| if name == "period" { effective_period(stated) } else { stated });
                self.interval = stated.or(self.interval);
            }
            ("" | "jdk.ExecutionSample" | "profiler.WallClockSample", "wall")
            | ("profiler.WallClockSample" | "datadog.MethodSample", "interval") => {
                self.wall = interval(value).or(self.wall);
            }
            (_, "enabled") => match kind_of(class) {
                Some(kind) if value == "true" => self.enabled.extend([kind]),
                Some(kind) => self.enabled.retain(|other| *other != kind),
                None => {}
            },
            _ => {}
        }
    }

    /// The kinds of profile that are being recorded. An enabled kind without events means that the
    /// program had no such activity.
    pub(crate) fn enabled(&self) -> impl Iterator<Item = Kind> {
        let main = if self.events_per_sample().is_some() { Kind::Counter } else { Kind::Cpu };
        self.enabled.iter().map(move |kind| if *kind == Kind::Cpu { main } else { *kind })
    }

    pub(crate) fn event(&self) -> &str {
        &self.event
    }

    /// Whether async-profiler was started with `event=wall`, so that it samples wall-clock time instead of CPU time.
    pub(crate) fn is_wall(&self) -> bool {
        self.event == "wall"
    }

    /// Whether async-profiler takes wall-clock samples in addition to the samples of its main event, such as CPU time.
    pub(crate) fn has_wall(&self) -> bool {
        self.wall.is_some()
    }

    /// Nanoseconds of CPU time per sample.
    pub(crate) fn cpu_ns(&self) -> Option<i64> {
        let default = if self.is_wall() { WALL_INTERVAL_NS } else { CPU_INTERVAL_NS };
        self.interval.map(|interval| if interval == 0 { default } else { interval })
    }

    /// Nanoseconds of wall-clock time per sample.
    pub(crate) fn wall_ns(&self) -> Option<i64> {
        if self.is_wall() {
            return self.cpu_ns();
        }
        self.wall.map(|interval| if interval == 0 { WALL_INTERVAL_NS } else { interval })
    }

    /// The number of events per sample, if `event` is a counter. `None` if it is a clock.
    pub(crate) fn events_per_sample(&self) -> Option<i64> {
        let default = match self.event.as_str() {
            "" | "cpu" | "itimer" | "ctimer" | "wall" | "noop" | "cpu-clock" | "task-clock" => return None,
            "cycles"
            | "instructions"
            | "cache-references"
            | "branches"
            | "branch-instructions"
            | "bus-cycles"
            | "L1-dcache-load-misses" => 1_000_000,
            "cache-misses" | "branch-misses" | "LLC-load-misses" | "dTLB-load-misses" => 1000,
            // All other counters record every occurrence by default. Examples are page faults, context switches, tracepoints, breakpoints
            // and method calls.
            _ => 1,
        };
        Some(self.interval.filter(|interval| *interval > 0).unwrap_or(default))
    }
}

/// Returns the kind of profile that a JFR event type produces, if the profiler records such events continuously. Returns `None` for live
/// objects, which are reported only occasionally, so that their absence does not mean zero.
fn kind_of(class: &str) -> Option<Kind> {
    Some(match class {
        "jdk.ExecutionSample" => Kind::Cpu,
        "jdk.ObjectAllocationInNewTLAB" => Kind::InTlab,
        "jdk.ObjectAllocationOutsideTLAB" => Kind::OutsideTlab,
        "jdk.ObjectAllocationSample" => Kind::AllocSample,
        "profiler.Malloc" => Kind::Malloc,
        "jdk.JavaMonitorEnter" => Kind::Lock,
        "jdk.ThreadPark" => Kind::Park,
        "jdk.JavaMonitorWait" => Kind::Wait,
        "jdk.ThreadSleep" => Kind::Sleep,
        "jdk.VirtualThreadPinned" => Kind::Pinned,
        "jdk.FileRead" => Kind::FileRead,
        "jdk.FileWrite" => Kind::FileWrite,
        "jdk.FileForce" => Kind::FileForce,
        "jdk.SocketRead" => Kind::SocketRead,
        "jdk.SocketWrite" => Kind::SocketWrite,
        "jdk.JavaExceptionThrow" => Kind::Exception,
        _ => return None,
    })
}

/// Returns the JDK's real sampling period. Datadog's agent requests 9 ms, but the sampler runs at
/// most once every 10 ms.
fn effective_period(period_ns: i64) -> i64 {
    if (9_000_000..10_000_000).contains(&period_ns) { 10_000_000 } else { period_ns }
}

/// Parses plain nanoseconds, or a duration in the JDK's format such as `20 ms`. `None` for other values of the setting, such as
/// `everyChunk`.
fn interval(text: &str) -> Option<i64> {
    let text = text.trim();
    let digits = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
    let unit_ns = match text[digits..].trim_start() {
        "" | "ns" => 1,
        "us" => 1000,
        "ms" => 1_000_000,
        "s" => 1_000_000_000,
        "m" => 60_000_000_000,
        "h" => 3_600_000_000_000,
        "d" => 86_400_000_000_000,
        _ => return None,
    };
    text[..digits].parse::<i64>().ok()?.checked_mul(unit_ns)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_latest_switch_of_an_event_decides_whether_its_kind_is_recorded() {
        let mut settings = Settings::default();
        for class in ["jdk.ExecutionSample", "jdk.JavaMonitorEnter", "jdk.ThreadPark", "jdk.OldObjectSample"] {
            settings.set(class, "enabled", "true");
        }
        settings.set("jdk.ThreadPark", "enabled", "false");
        assert_eq!(settings.enabled().collect::<Vec<_>>(), [Kind::Cpu, Kind::Lock]);
        settings.set("", "event", "cycles");
        assert_eq!(settings.enabled().next(), Some(Kind::Counter));
    }

    #[test]
    fn intervals_as_profilers_write_them() {
        for (text, ns) in [
            ("10000000", Some(10_000_000)),
            ("0", Some(0)),
            ("20 ms", Some(20_000_000)),
            ("1 s", Some(1_000_000_000)),
            ("500us", Some(500_000)),
            ("2 h", Some(7_200_000_000_000)),
            ("everyChunk", None),
            ("150/s", None),
            ("-1", None),
            ("", None),
            ("99999999999 d", None),
        ] {
            assert_eq!(interval(text), ns, "{text}");
        }
    }

    /// Each case has settings (class, name, value) and the expected weight of a CPU, wall-clock and counter sample.
    #[test]
    fn what_a_sample_stands_for() {
        const MS: i64 = 1_000_000;
        const EXECUTION: &str = "jdk.ExecutionSample";
        type Case<'a> = (&'a [(&'a str, &'a str, &'a str)], Option<i64>, Option<i64>, Option<i64>);
        let cases: &[Case<'_>] = &[
            (&[], None, None, None),
            (&[(EXECUTION, "period", "20 ms"), ("jdk.CPULoad", "period", "1 s")], Some(20 * MS), None, None),
            (&[("", "event", "cpu"), (EXECUTION, "interval", "0")], Some(10 * MS), None, None),
            (&[("", "event", "wall"), (EXECUTION, "interval", "0")], Some(50 * MS), Some(50 * MS), None),
            (&[(EXECUTION, "interval", "5000000"), (EXECUTION, "wall", "0")], Some(5 * MS), Some(50 * MS), None),
            (
                &[("datadog.MethodSample", "interval", "7000000"), ("datadog.ExecutionSample", "interval", "9000000")],
                Some(9 * MS),
                Some(7 * MS),
                None,
            ),
            (&[("", "event", "cycles"), (EXECUTION, "interval", "0")], Some(10 * MS), None, Some(MS)),
            (&[("", "event", "page-faults")], None, None, Some(1)),
            (&[("", "event", "cache-misses"), (EXECUTION, "interval", "50")], Some(50), None, Some(50)),
            (&[(EXECUTION, "period", "20 ms"), (EXECUTION, "period", "beginChunk")], Some(20 * MS), None, None),
        ];
        for (told, cpu, wall, counted) in cases {
            let mut settings = Settings::default();
            for (class, name, value) in *told {
                settings.set(class, name, value);
            }
            assert_eq!(
                (settings.cpu_ns(), settings.wall_ns(), settings.events_per_sample()),
                (*cpu, *wall, *counted),
                "{told:?}"
            );
        }
    }
}
