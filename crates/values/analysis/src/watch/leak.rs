//! Finds functions whose memory or goroutines keep growing in most processes, during most of their uptimes (the periods between restarts).
//!
//! A few snapshots show which functions are suspect. Only those are then read over the whole day, each on its own. So a cache in the same
//! process neither hides a leak nor is blamed for it.

use std::collections::{BTreeMap, HashMap};

use flamelake_model::HOUR_MS;
use flamelake_model::function_series::FunctionMatch;
use flamelake_model::package::is_own_code;
use flamelake_model::top_k::SourceTree;
use flamelake_model::tree::Tree;
use serde::{Deserialize, Serialize};

use super::fleet::{CELL_MS, CellPoint, Fleet, FleetProcess, ProfileSelection, TimeSpan, count_covered_ms, name_of};
use super::uptime::{UPTIME_MIN_MS, Uptime, cut_uptimes};
use crate::amount::format_reading;
use crate::finding::Restart;
use crate::judge::growth::FleetUsage;
use crate::judge::noise::quantile;
use crate::judge::subject::Subject;

/// The length of the window in which leaks are searched for. Memory that only follows the load falls again within a
/// day.
pub const LEAK_WINDOW_MS: i64 = 24 * HOUR_MS;
/// A leak is *steep* if the function gains this many times as much as the rest of its process holds. A steep leak is reported after
/// [`STEEP_MIN_MS`], without a whole day of profiles or evidence from other processes.
const STEEP: f64 = 2.0;
const STEEP_MIN_MS: i64 = 4 * HOUR_MS;
/// Uptimes in which the memory floor rises must cover `RISING_MIN_MS` of the window, and the fraction `RISING_PART` of
/// the time of all uptimes.
const RISING_MIN_MS: i64 = 14 * HOUR_MS;
const RISING_PART: f64 = 0.55;
/// Within one uptime, a leak must add at least this fraction of what the process holds.
const LEVEL_PART: f64 = 0.05;
/// Limits on the cost of one check: the processes that are read over time, the uptimes of which snapshots are read, and
/// the suspected functions.
const PROCESSES_MAX: usize = 16;
const PROBES_MAX: usize = 2;
const SUSPECTS_MAX: usize = 6;
/// A snapshot is the average of this many cells, the time steps of length [`CELL_MS`].
const SNAPSHOT_CELLS: usize = 2;
const RESTARTS_MAX: usize = 64;

/// A function that holds memory or goroutines.
#[derive(Clone, Debug, PartialEq)]
pub struct LeakSite {
    /// The innermost function of the service's own code in the stacks that hold the memory.
    pub function: String,
    /// The value of the stacks that are attributed to it.
    pub own: f64,
    /// The value of all stacks that contain it.
    total: f64,
}

/// Attributes each stack to its innermost function of the service's own code, or else to its innermost one outside the runtime. Returns the
/// largest site first, with values per push.
pub fn find_sites(tree: &Tree, pushes: u64) -> Vec<LeakSite> {
    let rank = |name: &str| 2 * u8::from(is_own_code(name)) + u8::from(!name.starts_with("runtime."));
    let ranks = Vec::from_iter(tree.names().map(rank));
    // For each node, `calls` holds its parent and its name, and `best` holds the site to which it is attributed and the
    // rank of that site.
    let mut calls = vec![(0, 0)];
    let mut best = vec![("", 0)];
    let mut own = BTreeMap::<&str, f64>::new();
    let mut values = Vec::new();
    for (node, (parent, name, value)) in (1..).zip(tree.iter_ids()) {
        let site = std::cmp::max_by_key(best[parent as usize], (tree.name(name), ranks[name as usize]), |it| it.1);
        calls.push((parent, name));
        best.push(site);
        if value > 0 {
            *own.entry(site.0).or_default() += value as f64;
            values.push((node, value));
        }
    }
    let stacks = SourceTree::new(values, calls.len(), |node| calls[node as usize], |name| tree.name(name));
    let sums = stacks.function_sums(&FunctionMatch::All);
    let pushes = pushes.max(1) as f64;
    let site = |(name, [_, total]): (&str, [i64; 2])| {
        Some(LeakSite { own: own.get(name)? / pushes, total: total as f64 / pushes, function: name.to_owned() })
    };
    let mut sites: Vec<LeakSite> = sums.iter().filter_map(site).collect();
    sites.sort_by(|left, right| right.own.total_cmp(&left.own));
    sites
}

/// A confirmed leak.
#[derive(Clone, Debug)]
pub struct Leak {
    /// How much more one process holds each hour.
    pub per_hour: f64,
    /// How much all running processes have gained, on average over an uptime.
    pub held: f64,
    /// The number of the newest processes that show the leak, and the number that were examined.
    pub processes: [usize; 2],
    /// The start of the first uptime that shows the leak.
    pub since_ms: i64,
    /// The version that ran during the first uptime that shows the leak.
    pub version: String,
    /// Whether an earlier version ran without the leak.
    pub is_new_in_version: bool,
    /// The profiles at the start and at the end of the newest long uptime that shows the leak.
    pub ends: [ProfileSelection; 2],
    /// The restarts of the processes that were examined.
    pub restarts: Vec<Restart>,
}

impl Leak {
    /// States the leak as the rest of a sentence that begins with the service.
    pub fn describe(&self, subject: Subject, function: &str) -> String {
        let amount = match subject {
            Subject::Goroutines => format!("{} more goroutines", format_reading(self.per_hour.max(1.0), "count")),
            Subject::SampledMemory => format!("at least {} more", format_reading(self.per_hour, "bytes")),
            _ => format!("{} more", format_reading(self.per_hour, "bytes")),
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
    Leaks(Box<Leak>),
    /// The function does not qualify as a leak, but it has not stopped growing either.
    Unclear,
    /// The function does not grow in the newest uptimes.
    Steady,
}

/// Which leaks could be detected with the available profiles of a service. Later variants cover more.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LeakCoverage {
    /// No leaks, because no process ran for 90 minutes.
    ShortLives,
    /// No leaks so far. The value is the time, in Unix milliseconds, at which the service will have four hours of
    /// profiles.
    TooEarly(i64),
    /// Only steep leaks, because the service has less than 14 hours of profiles.
    Steep,
    /// All leaks that the rule can detect.
    All,
}

/// The profiles that must be read to check a service for leaks.
#[derive(Debug)]
pub struct LeakPlan {
    subject: Subject,
    /// The processes that are examined.
    fleet: Fleet,
    /// The average memory or goroutine usage of all processes, including those that are not examined.
    usage: FleetUsage,
    /// The last day of the service's profiles.
    pub window: TimeSpan,
    /// The labels that distinguish the processes.
    pub process_labels: Vec<String>,
    /// For a few long uptimes: snapshots of their start, middle and end, each with its number of pushes.
    pub probes: Vec<[(ProfileSelection, u64); 3]>,
    /// The profiles of each examined process, in which the suspected functions must be read over time.
    pub processes: Vec<ProfileSelection>,
}

impl LeakPlan {
    /// Chooses the profiles to read. The error says why the fleet cannot show any leak.
    pub fn new(fleet: &Fleet, subject: Subject) -> Result<Self, LeakCoverage> {
        let window = fleet.span().ok_or(LeakCoverage::ShortLives)?.last(LEAK_WINDOW_MS);
        if window.length_ms() < STEEP_MIN_MS {
            return Err(LeakCoverage::TooEarly(window.from_ms + STEEP_MIN_MS));
        }
        let process_labels = fleet.process_labels();
        let mut fleet = fleet.clone();
        fleet
            .processes
            .iter_mut()
            .for_each(|process| process.points.retain(|point| window.contains(point.span.from_ms)));
        fleet.processes.retain(|process| !process.points.is_empty());
        fleet.processes.sort_by_key(FleetProcess::span);
        let usage = fleet.usage(window);
        fleet.processes.retain(|process| process.span().length_ms() >= UPTIME_MIN_MS);
        // The examined processes are spread evenly over the day, and include the newest.
        let all = fleet.processes.len();
        let count = fleet.processes.len().min(PROCESSES_MAX);
        fleet.processes = (1..=count).map(|at| fleet.processes[at * all / count - 1].clone()).collect();
        let part = |process| ProfileSelection::new(fleet.select(process, &process_labels), window);
        let processes = fleet.processes.iter().map(part).collect();
        let mut plan = Self { subject, fleet, usage, window, process_labels, probes: Vec::new(), processes };
        let mut uptimes = plan.cut(|_, point| point.value);
        uptimes.retain(Uptime::is_long);
        // A leak that has just been released is only in the newest uptimes.
        uptimes.sort_by_key(|uptime| (uptime.span.until_ms + STEEP_MIN_MS < window.until_ms, -uptime.rise() as i64));
        plan.probes = uptimes.iter().take(PROBES_MAX).map(|uptime| plan.snapshots(uptime)).collect();
        if plan.probes.is_empty() { Err(LeakCoverage::ShortLives) } else { Ok(plan) }
    }

    /// Returns which leaks can be detected with the planned profiles.
    pub fn coverage(&self) -> LeakCoverage {
        let covered_ms = count_covered_ms(self.fleet.processes.iter().map(FleetProcess::span));
        if covered_ms >= RISING_MIN_MS { LeakCoverage::All } else { LeakCoverage::Steep }
    }

    /// Splits all processes into uptimes. `level` returns the usage for the index of a process and one of its points.
    fn cut(&self, level: impl Fn(usize, &CellPoint) -> f64) -> Vec<Uptime> {
        let uptimes = |(at, process): (usize, &FleetProcess)| {
            cut_uptimes(at, &Vec::from_iter(process.points.iter().map(|point| (point.span, level(at, point)))))
        };
        self.fleet.processes.iter().enumerate().flat_map(uptimes).collect()
    }

    fn points_of(&self, uptime: &Uptime) -> impl Iterator<Item = &CellPoint> {
        self.fleet.processes[uptime.process].points.iter().filter(|point| uptime.span.contains(point.span.from_ms))
    }

    fn snapshots(&self, uptime: &Uptime) -> [(ProfileSelection, u64); 3] {
        let points = Vec::from_iter(self.points_of(uptime));
        // The first and the last cell can be shared with another uptime.
        [1, points.len() / 2 - 1, points.len() - 1 - SNAPSHOT_CELLS].map(|first| {
            let cells = &points[first..first + SNAPSHOT_CELLS];
            let span = TimeSpan::new(cells[0].cell() * CELL_MS, (cells[SNAPSHOT_CELLS - 1].cell() + 1) * CELL_MS);
            (
                ProfileSelection { span, ..self.processes[uptime.process].clone() },
                cells.iter().map(|point| point.pushes).sum(),
            )
        })
    }

    /// Returns the functions that grew in both halves of a probed uptime, the largest growth first. `probes` holds the
    /// sites of each snapshot.
    pub fn choose_suspects(&self, probes: &[[Vec<LeakSite>; 3]]) -> Vec<String> {
        let mut growths: BTreeMap<&str, f64> = BTreeMap::new();
        for [early, middle, late] in probes {
            let least = self.rise_min(late.iter().map(|site| site.own).sum()) / 2.0;
            let [early, middle] = [early, middle].map(|sites| {
                sites.iter().map(|site| (&*site.function, [site.own, site.total])).collect::<HashMap<_, _>>()
            });
            for site in late {
                let [first, second] =
                    [&early, &middle].map(|sites| sites.get(&*site.function).copied().unwrap_or_default());
                let growth = site.own - first[0];
                // A function is read with all that it calls, so the growth of a callee must not be taken for its own.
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

    /// Judges one function. `sums` has an entry for each of `processes`: the function's sum in each cell, by the number of the cell.
    pub fn judge(&self, sums: &[BTreeMap<i64, f64>]) -> LeakVerdict {
        let level = |at: usize, point: &CellPoint| {
            sums.get(at).and_then(|sums| sums.get(&point.cell())).map_or(0.0, |sum| sum / point.pushes.max(1) as f64)
        };
        let mut uptimes = self.cut(level);
        let processes = &self.fleet.processes;
        let name = |uptime: &Uptime| name_of(&processes[uptime.process], &self.process_labels);
        let restarts = uptimes.iter().filter(|uptime| uptime.restarts[0]).take(RESTARTS_MAX);
        let restarts = restarts.map(|uptime| Restart { process: name(uptime), at_ms: uptime.span.from_ms }).collect();
        // A short uptime between two restarts is evidence against a leak. A short uptime with an unknown start or end
        // is not evidence, so drop it.
        uptimes.retain(|uptime| uptime.is_long() || uptime.restarts == [true, true]);
        uptimes.sort_by_key(|uptime| uptime.span);
        let least = self.rise_min(self.usage.per_process);
        let newest_ms = uptimes.iter().map(|uptime| uptime.span.until_ms).max().unwrap_or_default();
        if !uptimes.iter().any(|uptime| uptime.span.until_ms + HOUR_MS >= newest_ms && uptime.has_risen_lately(least)) {
            return LeakVerdict::Steady;
        }

        let is_short = |uptime: &Uptime| uptime.span.length_ms() < STEEP_MIN_MS;
        let is_steep = |uptime: &Uptime| {
            let rest = quantile(self.points_of(uptime).map(|point| point.value - level(uptime.process, point)), 0.5);
            // A buffer that is emptied now and then looks like a series of short uptimes, so a short uptime must rise more steeply.
            uptime.rise() >= (STEEP + f64::from(is_short(uptime))) * rest
        };
        // A restart under the same labels is only inferred from a drop. After a short uptime, the drop may just be a buffer being emptied.
        let is_buffer = |uptime: &Uptime| uptime.restarts.contains(&true) && is_short(uptime) && !is_steep(uptime);
        let rising = Vec::from_iter(uptimes.iter().filter(|uptime| uptime.keeps_rising(least) && !is_buffer(uptime)));
        let sum = |of: fn(&Uptime) -> f64| rising.iter().copied().map(of).sum::<f64>();
        let rising_ms = sum(|uptime| uptime.span.length_ms() as f64);
        let is_common = rising_ms
            >= RISING_PART * uptimes.iter().map(|uptime| uptime.span.length_ms() as f64).sum::<f64>()
            && count_covered_ms(rising.iter().map(|uptime| uptime.span)) >= RISING_MIN_MS;
        let steep_ms = count_covered_ms(rising.iter().filter(|uptime| is_steep(uptime)).map(|uptime| uptime.span));
        // A cache that is filling also grows, but more and more slowly.
        let levels_off = sum(|uptime| uptime.late_rises()[0]) < sum(|uptime| uptime.late_rises()[1]);
        let last = rising.iter().max_by_key(|uptime| (uptime.span.until_ms / STEEP_MIN_MS, uptime.span.length_ms()));
        let Some(last) = last.filter(|_| (is_common || steep_ms >= STEEP_MIN_MS) && !levels_off) else {
            return LeakVerdict::Unclear;
        };

        let peers = || (0..processes.len()).filter(|at| processes[*at].span().contains(last.span.until_ms - HOUR_MS));
        let leaking = peers().filter(|at| rising.iter().any(|uptime| uptime.process == *at)).count();
        let version = |uptime: &Uptime| self.fleet.version_of(&processes[uptime.process]);
        let first = rising[0];
        let [early, _, late] = self.snapshots(last);
        let is_older =
            |uptime: &Uptime| uptime.span.from_ms + HOUR_MS < first.span.from_ms && version(uptime) != version(first);
        let part = leaking as f64 / peers().count().max(1) as f64;
        LeakVerdict::Leaks(Box::new(Leak {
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
