//! Finds functions whose memory or goroutines keep growing in most lives of most processes.
//!
//! A few snapshots show which functions are suspect. Only those are then read over the whole day, each on its own, so that a cache
//! beside a leak neither hides it nor is named.

use std::collections::{BTreeMap, HashMap};

use flamelake_model::HOUR_MS;
use flamelake_model::tree::Tree;

use super::fleet::{CELL_MS, Fleet, Part, Point, Process, Span, join_spans, name_of};
use super::life::{LIFE_MIN_MS, Level, Life, cut_lives};
use crate::amount::format_reading;
use crate::finding::Restart;
use crate::judge::noise::quantile;
use crate::judge::subject::Subject;
use flamelake_model::package::is_own_code;

/// A leak is judged by this much time, because memory that follows the load falls again within a day.
pub const LEAK_WINDOW_MS: i64 = 24 * HOUR_MS;
/// A function that gains this many times all else that its process holds needs neither a day nor other processes, but only that long.
const STEEP: f64 = 2.0;
const STEEP_MIN_MS: i64 = 4 * HOUR_MS;
/// Lives in which the floor rises must cover this much of the window, and this part of the time of all lives.
const RISING_MIN_MS: i64 = 14 * HOUR_MS;
const RISING_PART: f64 = 0.55;
/// Within one life, a leak adds at least this part of what the process holds.
const LEVEL_PART: f64 = 0.05;
/// At most this many processes are read over time, this many lives have snapshots, and this many functions are suspect.
const PROCESSES_MAX: usize = 16;
const PROBES_MAX: usize = 2;
const SUSPECTS_MAX: usize = 6;
/// A snapshot is the average of this many cells.
const SNAPSHOT_CELLS: usize = 2;
const RESTARTS_MAX: usize = 64;

/// A function that holds memory or goroutines.
#[derive(Clone, Debug, PartialEq)]
pub struct Site {
    /// The innermost function of the service's own code in its stacks.
    pub function: String,
    /// The value of the stacks that are attributed to it.
    pub own: f64,
    /// The value of all stacks that contain it.
    total: f64,
}

/// Attributes each stack to its innermost function of the service's own code, or else to its innermost one outside the runtime. Returns the
/// largest site first, with values per push.
pub fn find_sites(tree: &Tree, pushes: u64) -> Vec<Site> {
    // For each node: its parent, its name, its site, and how good a name the site has.
    let mut nodes: Vec<(usize, &str, &str, u8)> = vec![(0, "", "", 0)];
    let (mut ranks, mut own) = (HashMap::new(), BTreeMap::<&str, f64>::new());
    for (parent, name, value) in tree.iter() {
        let rank = *ranks
            .entry(name)
            .or_insert_with(|| 2 * u8::from(is_own_code(name)) + u8::from(!name.starts_with("runtime.")));
        let (_, _, outer, outer_rank) = nodes[parent as usize];
        let (site, rank) = if rank >= outer_rank { (name, rank) } else { (outer, outer_rank) };
        nodes.push((parent as usize, name, site, rank));
        if value > 0 {
            *own.entry(site).or_default() += value as f64;
        }
    }
    let mut totals: HashMap<&str, (usize, f64)> = own.keys().map(|site| (*site, (0, 0.0))).collect();
    for (leaf, (_, _, value)) in (1..).zip(tree.iter()).filter(|(_, node)| node.2 > 0) {
        for node in std::iter::successors(Some(leaf), |node| Some(nodes[*node].0).filter(|parent| *parent > 0)) {
            // The number of the last leaf keeps a recursive function from counting twice.
            if let Some(total) = totals.get_mut(nodes[node].1).filter(|total| total.0 != leaf) {
                *total = (leaf, total.1 + value as f64);
            }
        }
    }
    let pushes = pushes.max(1) as f64;
    let site = |(name, own): (&str, f64)| Site {
        function: name.to_owned(),
        own: own / pushes,
        total: totals[name].1 / pushes,
    };
    let mut sites: Vec<Site> = own.into_iter().map(site).collect();
    sites.sort_by(|left, right| right.own.total_cmp(&left.own));
    sites
}

/// A confirmed leak.
#[derive(Clone, Debug)]
pub struct Leak {
    /// How much more one process holds each hour.
    pub per_hour: f64,
    /// How much all running processes have gained, on average over a life.
    pub held: f64,
    /// In how many of the newest processes it was seen, and how many were examined.
    pub processes: [usize; 2],
    /// The start of the first life that shows it.
    pub since_ms: i64,
    /// The version of that life.
    pub version: String,
    /// Whether an earlier version did not show it.
    pub is_new_in_version: bool,
    /// The start and the end of the newest long life that shows it.
    pub ends: [Part; 2],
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
        format!("keeps {amount} each hour in {function}{pods}{since}")
    }
}

/// What the levels of one function say.
#[derive(Clone, Debug)]
pub enum LeakVerdict {
    /// It leaks.
    Leaks(Box<Leak>),
    /// It does not qualify as a leak, but it has not stopped growing either.
    Unclear,
    /// It does not grow in the newest lives.
    Steady,
}

/// The profiles that show whether a service leaks.
#[derive(Debug)]
pub struct LeakPlan {
    subject: Subject,
    fleet: Fleet,
    /// The positions of the examined processes in the fleet.
    examined: Vec<usize>,
    /// The last day of the service's profiles.
    pub window: Span,
    /// The labels that tell processes apart.
    pub process_labels: Vec<String>,
    /// For a few long lives: snapshots of their start, middle and end, each with its number of pushes.
    pub probes: Vec<[(Part, u64); 3]>,
    /// The processes in which suspects must be read over time.
    pub processes: Vec<Part>,
}

impl LeakPlan {
    /// Returns `None` if the fleet has less than four hours of profiles, or no process lived for long enough.
    pub fn new(fleet: &Fleet, subject: Subject) -> Option<Self> {
        let window = Some(fleet.span()?.last(LEAK_WINDOW_MS)).filter(|window| window.length_ms() >= STEEP_MIN_MS)?;
        let (mut fleet, process_labels) = (fleet.clone(), fleet.process_labels());
        fleet.processes.iter_mut().for_each(|it| it.points.retain(|point| window.contains(point.span.from_ms)));
        fleet.processes.retain(|process| !process.points.is_empty());
        fleet.processes.sort_by_key(Process::span);
        let long: Vec<usize> =
            (0..fleet.processes.len()).filter(|at| fleet.processes[*at].span().length_ms() >= LIFE_MIN_MS).collect();
        let count = long.len().min(PROCESSES_MAX);
        let examined: Vec<usize> = (1..=count).map(|at| long[at * long.len() / count - 1]).collect();
        let part = |at: &usize| Part { selector: fleet.select(&fleet.processes[*at], &process_labels), span: window };
        let processes = examined.iter().map(part).collect();
        let mut plan = Self { subject, fleet, examined, window, process_labels, probes: Vec::new(), processes };
        let totals = |process: &Process| process.points.iter().map(|point| (point.span, point.value)).collect();
        let mut lives = plan.cut(|_, process| totals(process));
        lives.retain(|(_, life)| life.is_long());
        // A leak that has just been released is only in the newest lives.
        lives.sort_by_key(|(_, life)| (life.span.until_ms + STEEP_MIN_MS < window.until_ms, -life.rise() as i64));
        plan.probes = lives.iter().take(PROBES_MAX).map(|(at, life)| plan.snapshots(*at, life)).collect();
        (!plan.probes.is_empty()).then_some(plan)
    }

    fn process(&self, examined: usize) -> &Process {
        &self.fleet.processes[self.examined[examined]]
    }

    fn cut(&self, levels: impl Fn(usize, &Process) -> Vec<Level>) -> Vec<(usize, Life)> {
        let lives = |at: usize| cut_lives(&levels(at, self.process(at))).into_iter().map(move |life| (at, life));
        (0..self.examined.len()).flat_map(lives).collect()
    }

    fn snapshots(&self, examined: usize, life: &Life) -> [(Part, u64); 3] {
        let points: Vec<_> =
            self.process(examined).points.iter().filter(|it| life.span.contains(it.span.from_ms)).collect();
        // The first and the last cell can be shared with another life.
        [1, points.len() / 2 - 1, points.len() - 1 - SNAPSHOT_CELLS].map(|first| {
            let cells = &points[first..first + SNAPSHOT_CELLS];
            let span = Span::new(cells[0].cell() * CELL_MS, (cells[SNAPSHOT_CELLS - 1].cell() + 1) * CELL_MS);
            (Part { span, ..self.processes[examined].clone() }, cells.iter().map(|point| point.pushes).sum())
        })
    }

    /// Returns the functions that grew in both halves of a probe, the most first. `probes` holds the sites of each snapshot.
    pub fn choose_suspects(&self, probes: &[[Vec<Site>; 3]]) -> Vec<String> {
        let mut growths: BTreeMap<&str, f64> = BTreeMap::new();
        for [early, middle, late] in probes {
            let least = self.rise_min(late.iter().map(|site| site.own).sum()) / 2.0;
            let [early, middle] = [early, middle]
                .map(|sites| sites.iter().map(|it| (&*it.function, [it.own, it.total])).collect::<HashMap<_, _>>());
            for site in late {
                let [first, second] = [&early, &middle].map(|it| it.get(&*site.function).copied().unwrap_or_default());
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
        let level = |at: usize, point: &Point| {
            sums.get(at).and_then(|sums| sums.get(&point.cell())).map_or(0.0, |sum| sum / point.pushes.max(1) as f64)
        };
        let mut lives =
            self.cut(|at, process| process.points.iter().map(|point| (point.span, level(at, point))).collect());
        let restart = |(at, life): &(usize, Life)| Restart {
            process: name_of(self.process(*at), &self.process_labels),
            at_ms: life.span.from_ms,
        };
        let restarts = lives.iter().filter(|(_, life)| life.restarts[0]).map(restart).take(RESTARTS_MAX).collect();
        // A short life between two restarts speaks against a leak. One whose start or end is unknown says nothing.
        lives.retain(|(_, life)| life.is_long() || life.restarts == [true, true]);
        lives.sort_by_key(|(_, life)| life.span);
        let usage = self.fleet.usage(self.window);
        let least = self.rise_min(usage.per_process);
        let is_steep = |(at, life): &(usize, Life)| {
            let points = self.process(*at).points.iter().filter(|point| life.span.contains(point.span.from_ms));
            // A buffer that is emptied looks like short lives, so these must be steeper.
            let steep = STEEP + f64::from(life.span.length_ms() < STEEP_MIN_MS);
            life.rise() >= steep * quantile(points.map(|point| point.value - level(*at, point)), 0.5)
        };
        // Under the same labels, a short life may as well be a buffer that is emptied.
        let is_buffer =
            |it: &(usize, Life)| it.1.restarts.contains(&true) && it.1.span.length_ms() < STEEP_MIN_MS && !is_steep(it);
        let rising: Vec<&(usize, Life)> =
            lives.iter().filter(|it| it.1.keeps_rising(least) && !is_buffer(it)).collect();
        let newest_ms = lives.iter().map(|(_, life)| life.span.until_ms).max().unwrap_or_default();
        let newest = || lives.iter().filter(|(_, life)| life.span.until_ms + HOUR_MS >= newest_ms);
        if !newest().any(|(_, life)| life.has_risen_lately(least)) {
            return LeakVerdict::Steady;
        }
        let sum = |of: &dyn Fn(&Life) -> f64| rising.iter().map(|(_, life)| of(life)).sum::<f64>();
        let rising_ms = sum(&|life| life.span.length_ms() as f64);
        let covered_ms = |counts: &dyn Fn(&(usize, Life)) -> bool| -> i64 {
            let spans = rising.iter().filter(|it| counts(it)).map(|(_, life)| life.span).collect();
            join_spans(spans, 0).iter().map(|span| span.length_ms()).sum()
        };
        let is_common =
            rising_ms >= RISING_PART * lives.iter().map(|(_, life)| life.span.length_ms() as f64).sum::<f64>();
        let is_leak = (is_common && covered_ms(&|_| true) >= RISING_MIN_MS || covered_ms(&is_steep) >= STEEP_MIN_MS)
            && sum(&|life| life.late_rises()[0]) >= sum(&|life| life.late_rises()[1]);
        let last = rising.iter().max_by_key(|(_, life)| (life.span.until_ms / STEEP_MIN_MS, life.span.length_ms()));
        let (Some((first_at, first)), Some((last_at, last))) = (rising.first().filter(|_| is_leak), last) else {
            return LeakVerdict::Unclear;
        };
        let peers =
            (0..self.examined.len()).filter(|at| self.process(*at).span().contains(last.span.until_ms - HOUR_MS));
        let leaking: Vec<bool> = peers.map(|at| rising.iter().any(|(own, _)| *own == at)).collect();
        let processes = [leaking.iter().filter(|leaks| **leaks).count(), leaking.len()];
        let version = self.fleet.version_of(self.process(*first_at));
        let is_older = |(at, life): &(usize, Life)| {
            life.span.from_ms + HOUR_MS < first.span.from_ms && self.fleet.version_of(self.process(*at)) != version
        };
        let ([early, _, late], part) =
            (self.snapshots(*last_at, last), processes[0] as f64 / processes[1].max(1) as f64);
        LeakVerdict::Leaks(Box::new(Leak {
            per_hour: sum(&Life::rise) / rising_ms * HOUR_MS as f64,
            held: sum(&Life::rise) / rising.len() as f64 * usage.processes * part,
            processes,
            since_ms: first.span.from_ms,
            version: version.to_owned(),
            is_new_in_version: lives.iter().any(is_older),
            ends: [early.0, late.0],
            restarts,
        }))
    }
}
