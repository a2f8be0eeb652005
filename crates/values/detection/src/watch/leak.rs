//! Finds leaks: functions whose memory or goroutines keep growing in most processes, during most of their uptimes (the periods between
//! restarts).
//!
//! The check has two steps. First, a few snapshots show which functions may be leaking. Then the usage of each of those functions is read
//! over the whole day. Because each function is examined separately, a cache in the same process neither hides a leak nor is reported as
//! one.

use std::collections::{BTreeMap, HashMap};

use flamelake_comparison::judge::growth::AverageProcessUsage;
use flamelake_comparison::judge::noise::quantile;
use flamelake_comparison::judge::subject::MeasuredResource;
use flamelake_model::{HOUR_MS, TimeRange};
use flamelake_readings::amount::format_aggregated_value;
use serde::{Deserialize, Serialize};

use super::fleet::{
    ProcessCostInInterval, ProcessUsageHistory, ProfileSelection, ServiceUsageHistory, USAGE_HISTORY_STEP_MS,
    count_covered_ms, name_of,
};
use super::leak_candidates::LeakCandidateSnapshots;
use super::uptime::{UPTIME_MIN_MS, Uptime, cut_uptimes};
use crate::climb::levels_off;
use crate::finding::ProcessRestart;

/// How much recent time a leak check examines. It is a whole day, because memory that merely rises with the traffic falls again within a
/// day, while leaked memory does not.
pub const LEAK_WINDOW_MS: i64 = 24 * HOUR_MS;
/// A leak is *steep* if, between two restarts, the function's memory grows by this multiple of all other memory in its process. For
/// example, that is 200 MiB if the rest of the process uses 100 MiB. A steep leak is reported after [`STEEP_MIN_MS`]. Unlike a slower leak,
/// it does not need 14 hours of profiles, or evidence from other processes.
const STEEP: f64 = 2.0;
const STEEP_MIN_MS: i64 = 4 * HOUR_MS;
/// Two thresholds for reporting a leak that is not steep. The check collects the periods between restarts in which the function's memory
/// keeps rising. Together they must cover at least `RISING_MIN_MS` of the last day, and at least the fraction `RISING_PART` of the
/// processes' running time.
const RISING_MIN_MS: i64 = 14 * HOUR_MS;
const RISING_PART: f64 = 0.55;
/// Between two restarts, a leak must grow by at least this fraction of the process's total memory or goroutines.
const LEVEL_PART: f64 = 0.05;
/// A cache has mostly filled after this time. A day of profiles cannot tell a slower one from a leak.
const FILLING_MS: i64 = 7 * HOUR_MS;
/// Limits on the cost of one leak check:
///
/// - `PROCESSES_MAX` limits the processes that are examined.
/// - `PROBES_MAX` limits the uptimes from which snapshots are read.
/// - `SUSPECTS_MAX` limits the functions that are examined as possible leaks.
const PROCESSES_MAX: usize = 16;
const PROBES_MAX: usize = 2;
const SUSPECTS_MAX: usize = 6;
/// A snapshot of a process's memory is the average of its profiles over this many consecutive intervals of [`USAGE_HISTORY_STEP_MS`]. Snapshots
/// are taken at the start, middle and end of a period between restarts.
const SNAPSHOT_CELLS: usize = 2;
const RESTARTS_MAX: usize = 64;

/// The bytes or goroutines that one function holds in one process, added up over the pushes in each ten-minute interval. The key is
/// the start of the interval in Unix milliseconds, divided by its length.
pub type HeldAmountByInterval = BTreeMap<i64, f64>;

/// A confirmed leak.
#[derive(Clone, Debug)]
pub struct ResourceLeak {
    /// How many bytes or goroutines one process gains per hour.
    pub per_hour: f64,
    /// The estimated bytes or goroutines that all leaking processes together gain between two restarts.
    pub held: f64,
    /// The number of processes that show the leak, and the number of processes that were examined: `[3, 4]` means 3 out of 4. Both count
    /// only the processes that were running near the end of the leak's latest occurrence.
    pub processes: [usize; 2],
    /// When the leak was first seen, in Unix milliseconds. It is the start of the first period between restarts in which a process shows
    /// the leak.
    pub since_ms: i64,
    /// The version of the service that was running when the leak was first seen.
    pub version: String,
    /// Whether an earlier version ran without the leak.
    pub is_new_in_version: bool,
    /// Two sets of profiles whose difference shows the leak. The first was taken soon after a process started, and the second shortly
    /// before its next restart or the end of its profiles.
    pub ends: [ProfileSelection; 2],
    /// The restarts of the processes that were examined.
    pub restarts: Vec<ProcessRestart>,
}

impl ResourceLeak {
    /// Returns the column of a finding's row, such as `Memory in use +12.0 MiB an hour`.
    pub fn describe_change(&self, resource: MeasuredResource) -> String {
        match resource {
            MeasuredResource::Goroutines => {
                format!("Goroutines +{} an hour", format_aggregated_value(self.per_hour.max(1.0), "count"))
            }
            _ => format!("Memory in use +{} an hour", format_aggregated_value(self.per_hour, "bytes")),
        }
    }

    /// Describes the leak as a phrase that follows the service's name, such as "keeps 12MiB more each hour in cache.add".
    pub fn describe(&self, resource: MeasuredResource, function: &str) -> String {
        let amount = match resource {
            MeasuredResource::Goroutines => {
                format!("{} more goroutines", format_aggregated_value(self.per_hour.max(1.0), "count"))
            }
            MeasuredResource::SampledMemory => {
                format!("at least {} more", format_aggregated_value(self.per_hour, "bytes"))
            }
            _ => format!("{} more", format_aggregated_value(self.per_hour, "bytes")),
        };
        let [leaking, examined] = self.processes;
        let pods = if examined > 1 { format!(", in {leaking} of {examined} pods") } else { String::new() };
        let is_new = self.is_new_in_version && !self.version.is_empty();
        let since = if is_new { format!(", since version {}", self.version) } else { String::new() };
        let per_pod = if examined > 1 { " per pod" } else { "" };
        format!("keeps {amount}{per_pod} each hour in {function}{pods}{since}")
    }
}

/// The result of checking one function for a leak.
#[derive(Clone, Debug)]
pub enum LeakVerdict {
    /// The function leaks.
    Leaks(Box<ResourceLeak>),
    /// The function does not qualify as a leak, but it has not stopped growing either.
    Unclear,
    /// The function's memory or goroutines have not grown recently in the newest processes.
    Steady,
}

/// Which leaks could be detected with the available profiles of a service. The variants are ordered from none to all.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LeakDetectionSensitivity {
    /// No leak can be detected, because no process ran for 90 minutes without a restart.
    ShortLives,
    /// No leak can be detected until the service has four hours of profiles. The value is when that will be, in Unix milliseconds.
    TooEarly(i64),
    /// Only very fast ("steep") leaks can be detected, because the service has less than 14 hours of profiles.
    Steep,
    /// Both slow and fast leaks can be detected, because the service has at least 14 hours of profiles.
    All,
}

/// Why a service's profiles are not sufficient for a leak check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InsufficientHistoryError {
    /// No process ran for 90 minutes without a restart.
    ShortUptimes,
    /// The service has less than four hours of profiles.
    TooEarly {
        /// When the service will have four hours of profiles, in Unix milliseconds.
        ready_at_ms: i64,
    },
}

impl From<InsufficientHistoryError> for LeakDetectionSensitivity {
    fn from(error: InsufficientHistoryError) -> Self {
        match error {
            InsufficientHistoryError::ShortUptimes => Self::ShortLives,
            InsufficientHistoryError::TooEarly { ready_at_ms } => Self::TooEarly(ready_at_ms),
        }
    }
}

/// The profiles that must be read to check a service for leaks.
#[derive(Debug)]
pub struct LeakDetector {
    subject: MeasuredResource,
    /// The processes that are examined.
    fleet: ServiceUsageHistory,
    /// The average memory or goroutine usage of all processes, including those that are not examined.
    usage: AverageProcessUsage,
    /// The time span that is checked for leaks, which is the last day of the service's profiles.
    pub window: TimeRange,
    /// The names of the labels, such as `pod`, that distinguish the service's processes from each other.
    pub process_labels: Vec<String>,
    /// The profiles to read first, in order to find the functions that may leak. Each entry belongs to one long period in which a process
    /// ran without a restart. It has three selections, for the start, the middle and the end of that period. Each selection comes with its
    /// number of pushes.
    pub probes: Vec<[(ProfileSelection, u64); 3]>,
    /// The profiles of each examined process. For each function that may leak, the caller must read its usage over time from these
    /// profiles.
    pub processes: Vec<ProfileSelection>,
}

impl LeakDetector {
    /// Chooses the profiles that a leak check must read. The error says why no leak can be detected in these processes.
    pub fn new(service: &ServiceUsageHistory, resource: MeasuredResource) -> Result<Self, InsufficientHistoryError> {
        let window = service.span().ok_or(InsufficientHistoryError::ShortUptimes)?.truncate_to_last_ms(LEAK_WINDOW_MS);
        if window.length_ms() < STEEP_MIN_MS {
            return Err(InsufficientHistoryError::TooEarly { ready_at_ms: window.from_ms + STEEP_MIN_MS });
        }
        let process_labels = service.distinguishing_label_names();
        let mut fleet = service.clone();
        for process in &mut fleet.processes {
            process.points.retain(|point| window.contains_ms(point.span.from_ms));
        }
        fleet.processes.retain(|process| !process.points.is_empty());
        fleet.processes.sort_by_key(ProcessUsageHistory::observed_time_range);
        let usage = fleet.average_resource_usage_in(window);
        fleet.processes.retain(|process| process.observed_time_range().length_ms() >= UPTIME_MIN_MS);
        // The examined processes are spread evenly over the day, and include the newest.
        let all = fleet.processes.len();
        let count = fleet.processes.len().min(PROCESSES_MAX);
        fleet.processes = (1..=count).map(|at| fleet.processes[at * all / count - 1].clone()).collect();
        let part = |process| ProfileSelection::new(fleet.select(process, &process_labels), window);
        let processes = fleet.processes.iter().map(part).collect();
        let mut plan = Self { subject: resource, fleet, usage, window, process_labels, probes: Vec::new(), processes };
        let mut uptimes = plan.cut(|_, point| point.value);
        uptimes.retain(Uptime::is_long);
        // Choose the uptimes (periods between restarts) in which to look for leaking functions. Prefer recent ones, because only they can
        // show a leak from a new release. Among those, prefer the largest growth in usage.
        uptimes.sort_by_key(|uptime| (uptime.span.until_ms + STEEP_MIN_MS < window.until_ms, -uptime.rise() as i64));
        plan.probes = uptimes.iter().take(PROBES_MAX).map(|uptime| plan.snapshots(uptime)).collect();
        if plan.probes.is_empty() { Err(InsufficientHistoryError::ShortUptimes) } else { Ok(plan) }
    }

    /// Returns which leaks can be detected with the planned profiles.
    pub fn detectable_leaks(&self) -> LeakDetectionSensitivity {
        let covered_ms = count_covered_ms(self.fleet.processes.iter().map(ProcessUsageHistory::observed_time_range));
        if covered_ms >= RISING_MIN_MS { LeakDetectionSensitivity::All } else { LeakDetectionSensitivity::Steep }
    }

    /// Splits the time of each process into uptimes, the periods between restarts. The callback `level` gets the index of a process and one
    /// of its points, and returns the memory or goroutine usage at that point.
    fn cut(&self, level: impl Fn(usize, &ProcessCostInInterval) -> f64) -> Vec<Uptime> {
        let uptimes = |(at, process): (usize, &ProcessUsageHistory)| {
            cut_uptimes(at, &process.points.iter().map(|point| (point.span, level(at, point))).collect::<Vec<_>>())
        };
        self.fleet.processes.iter().enumerate().flat_map(uptimes).collect()
    }

    fn points_of(&self, uptime: &Uptime) -> impl Iterator<Item = &ProcessCostInInterval> {
        self.fleet.processes[uptime.process].points.iter().filter(|point| uptime.span.contains_ms(point.span.from_ms))
    }

    fn snapshots(&self, uptime: &Uptime) -> [(ProfileSelection, u64); 3] {
        let points: Vec<_> = self.points_of(uptime).collect();
        // Skip the first and the last ten-minute interval, because they can include profiles from before or after a restart.
        [1, points.len() / 2 - 1, points.len() - 1 - SNAPSHOT_CELLS].map(|first| {
            let cells = &points[first..first + SNAPSHOT_CELLS];
            let span = TimeRange::half_open(
                cells[0].cell() * USAGE_HISTORY_STEP_MS,
                (cells[SNAPSHOT_CELLS - 1].cell() + 1) * USAGE_HISTORY_STEP_MS,
            );
            (
                ProfileSelection { span, ..self.processes[uptime.process].clone() },
                cells.iter().map(|point| point.pushes).sum(),
            )
        })
    }

    /// Returns the functions that may leak, the largest growth first. A function qualifies if its usage grew in both halves of an uptime.
    /// `snapshots_between_restarts` has one entry for each entry of the plan's `probes`.
    pub fn functions_that_may_leak(&self, snapshots_between_restarts: &[LeakCandidateSnapshots]) -> Vec<String> {
        let mut growths: BTreeMap<&str, f64> = BTreeMap::new();
        for LeakCandidateSnapshots { start: early, middle, end: late } in snapshots_between_restarts {
            let least = self.rise_min(late.iter().map(|site| site.own).sum()) / 2.0;
            let [early, middle] = [early, middle].map(|sites| {
                sites.iter().map(|site| (&*site.function, [site.own, site.total])).collect::<HashMap<_, _>>()
            });
            for site in late {
                let [first, second] =
                    [&early, &middle].map(|sites| sites.get(&*site.function).copied().unwrap_or_default());
                let growth = site.own - first[0];
                // Require that at least half of the growth is in the function itself, and not in its callees. The later leak test measures
                // the function including its callees, so it could otherwise blame the function for a callee's leak.
                let is_own = growth * 2.0 >= site.total - first[1];
                if growth >= least && is_own && (second[0] - first[0]).min(site.own - second[0]) >= growth / 20.0 {
                    *growths.entry(&site.function).or_default() += growth;
                }
            }
        }
        let mut suspects: Vec<(&str, f64)> = growths.into_iter().collect();
        suspects.sort_by(|left, right| right.1.total_cmp(&left.1));
        suspects.into_iter().take(SUSPECTS_MAX).map(|(function, _)| function.to_owned()).collect()
    }

    fn rise_min(&self, level: f64) -> f64 {
        self.subject.rise_min().max(LEVEL_PART * level)
    }

    /// Decides whether one function leaks. `function_usage_per_process` has one map for each examined process, in the order of the field
    /// `processes`.
    pub fn check_function_for_leak(&self, function_usage_per_process: &[HeldAmountByInterval]) -> LeakVerdict {
        let level = |at: usize, point: &ProcessCostInInterval| {
            function_usage_per_process
                .get(at)
                .and_then(|sums| sums.get(&point.cell()))
                .map_or(0.0, |sum| sum / point.pushes.max(1) as f64)
        };
        let mut uptimes = self.cut(level);
        let processes = &self.fleet.processes;
        let name = |uptime: &Uptime| name_of(&processes[uptime.process], &self.process_labels);
        let restarts = uptimes.iter().filter(|uptime| uptime.restarts[0]).take(RESTARTS_MAX);
        let restarts =
            restarts.map(|uptime| ProcessRestart { process: name(uptime), at_ms: uptime.span.from_ms }).collect();
        // Discard the uptimes (periods between restarts) that are too short to examine. Keep a short one if it both begins and ends with a
        // drop in usage, which looks like a restart. Usage that drops twice within a short time is evidence against a leak.
        uptimes.retain(|uptime| uptime.is_long() || uptime.restarts == [true, true]);
        uptimes.sort_by_key(|uptime| uptime.span);
        let least = self.rise_min(self.usage.per_process);
        let newest_ms = uptimes.iter().map(|uptime| uptime.span.until_ms).max().unwrap_or_default();
        if !uptimes
            .iter()
            .any(|uptime| uptime.span.until_ms + HOUR_MS >= newest_ms && uptime.climb.has_risen_lately(least))
        {
            return LeakVerdict::Steady;
        }

        let is_short = |uptime: &Uptime| uptime.span.length_ms() < STEEP_MIN_MS;
        let is_steep = |uptime: &Uptime| {
            let rest = quantile(self.points_of(uptime).map(|point| point.value - level(uptime.process, point)), 0.5);
            // A buffer that fills and is emptied regularly looks like a leak with frequent restarts. So if the time between restarts is
            // short, require a steeper rise.
            uptime.rise() >= (STEEP + f64::from(is_short(uptime))) * rest
        };
        // A process can keep its labels across a restart, so restarts are inferred from drops in usage. A buffer that is emptied causes
        // such drops too. Assume a buffer if the time between drops is short and the usage does not rise steeply.
        let is_buffer = |uptime: &Uptime| uptime.restarts.contains(&true) && is_short(uptime) && !is_steep(uptime);
        let rising: Vec<_> =
            uptimes.iter().filter(|uptime| uptime.climb.keeps_rising(least) && !is_buffer(uptime)).collect();
        let sum = |of: fn(&Uptime) -> f64| rising.iter().copied().map(of).sum::<f64>();
        let rising_ms = sum(|uptime| uptime.span.length_ms() as f64);
        let is_common = rising_ms
            >= RISING_PART * uptimes.iter().map(|uptime| uptime.span.length_ms() as f64).sum::<f64>()
            && count_covered_ms(rising.iter().map(|uptime| uptime.span)) >= RISING_MIN_MS;
        let steep_ms = count_covered_ms(rising.iter().filter(|uptime| is_steep(uptime)).map(|uptime| uptime.span));
        // A cache that is filling also grows, but more and more slowly.
        let is_cache = levels_off(rising.iter().map(|uptime| (&uptime.climb, uptime.span.length_ms())), FILLING_MS);
        let last = rising.iter().max_by_key(|uptime| (uptime.span.until_ms / STEEP_MIN_MS, uptime.span.length_ms()));
        let Some(last) = last.filter(|_| (is_common || steep_ms >= STEEP_MIN_MS) && !is_cache) else {
            return LeakVerdict::Unclear;
        };

        let peers = || {
            (0..processes.len())
                .filter(|at| processes[*at].observed_time_range().contains_ms(last.span.until_ms - HOUR_MS))
        };
        let leaking = peers().filter(|at| rising.iter().any(|uptime| uptime.process == *at)).count();
        let version = |uptime: &Uptime| self.fleet.version_of(&processes[uptime.process]);
        let first = rising[0];
        let [early, _, late] = self.snapshots(last);
        let is_older =
            |uptime: &Uptime| uptime.span.from_ms + HOUR_MS < first.span.from_ms && version(uptime) != version(first);
        let part = leaking as f64 / peers().count().max(1) as f64;
        LeakVerdict::Leaks(Box::new(ResourceLeak {
            per_hour: sum(Uptime::rise) / rising_ms * HOUR_MS as f64,
            held: sum(Uptime::rise) / rising.len() as f64 * self.usage.processes * part,
            processes: [leaking, peers().count()],
            since_ms: first.span.from_ms,
            version: version(first).to_owned(),
            is_new_in_version: uptimes.iter().any(is_older),
            ends: [early.0, late.0],
            restarts,
        }))
    }
}
