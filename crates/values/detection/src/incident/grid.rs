//! The costs of one service in one kind of measurement, for each pod, function and minute.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::Range;

use flamelake_model::{MINUTE_MS, TimeRange};
use flamelake_readings::topic::{ProfileCategory, is_lock_wait_measurement};

use super::absence::SuppressionHints;
use super::minutes::{Minutes, list_known, mean, median};
use super::{NOTABLE, RECENT, find_least_change};

/// The names of the labels that tell the pods of a service apart.
#[derive(Clone, Debug, Default)]
pub struct PodLabels {
    /// Names the pod, or else the instance or host.
    pub name: Option<String>,
    /// Names the version.
    pub version: Option<String>,
    /// Name the environment, the container and the like.
    pub location: Vec<String>,
}

/// The values of the [`PodLabels`]. A missing one is empty. A host that gets a new version counts as a new pod.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct PodId {
    /// Only pods in the same location are peers.
    pub location: Vec<String>,
    /// The name of the pod.
    pub name: String,
    /// The version that it runs.
    pub version: String,
}

impl PodLabels {
    /// Lists each name once, as queries must group by them.
    pub fn list_names(&self) -> Vec<String> {
        let mut names: Vec<_> = self.name.iter().chain(&self.version).chain(&self.location).cloned().collect();
        names.sort();
        names.dedup();
        names
    }

    pub(super) fn identify(&self, group: &[Option<String>]) -> PodId {
        let values: BTreeMap<_, _> = self.list_names().into_iter().zip(group).collect();
        let value = |label: &String| values.get(label).and_then(|value| (*value).clone()).unwrap_or_default();
        PodId {
            location: self.location.iter().map(value).collect(),
            name: self.name.as_ref().map(value).unwrap_or_default(),
            version: self.version.as_ref().map(value).unwrap_or_default(),
        }
    }
}

/// The profiles of one pod in some time.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct PodInterval {
    /// Whose profiles they are.
    pub pod: PodId,
    /// When they began.
    pub span: TimeRange,
    /// Their mean cost.
    pub total: f64,
}

/// What a grid measures.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Measure {
    /// The name of the kind of measurement, such as `cpu`.
    pub kind: String,
    /// Its display name.
    pub title: String,
    /// The wall clock of Node.js counts as CPU time.
    pub category: ProfileCategory,
    /// The unit of the costs, such as `cores`. The grid takes it from the profiles.
    pub unit: String,
}

impl Measure {
    /// Whether the costs are numbers of threads or goroutines. Other units of waits count how often threads have waited.
    pub(super) fn counts_threads(&self) -> bool {
        self.category == ProfileCategory::Goroutines
            || self.category == ProfileCategory::Waiting && self.unit == "seconds/s"
    }

    /// Whether the profiles show the code while it runs, as CPU time and a wall clock do.
    pub(super) fn has_running_time(&self) -> bool {
        self.category == ProfileCategory::Cpu || self.kind == "wall"
    }
}

/// How the profiles that began in one minute join those before them.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Gap {
    /// The time before and between them that no profile has.
    pub(super) unprofiled_ms: i64,
    /// Whether the times at which they begin have shifted. Pushes that fail leave these times as they were.
    pub(super) has_shifted: bool,
    /// Whether a process with a new id has taken the place of another.
    pub(super) is_new_process: bool,
    /// Whether a process has reported a full heap for the last time.
    pub(super) is_heap_full: bool,
}

/// The end of a pod's work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Stop {
    /// The minute after the last one with work.
    pub(super) minute: usize,
    /// Whether the pod no longer sends profiles.
    pub(super) is_dead: bool,
}

/// The costs of one pod.
#[derive(Clone, Debug)]
pub(super) struct Pod {
    /// The cost of all functions, in the minutes in which a profile began.
    pub(super) totals: Minutes,
    /// Whether the pod was profiled in each minute. If it sends seldom, that includes the minutes between two profiles.
    pub(super) is_profiled: Vec<bool>,
    pub(super) gaps: Vec<Gap>,
    /// The cost of each watched function that the pod has run, with its callees.
    pub(super) functions: BTreeMap<String, Minutes>,
    /// Set if the pod has stopped working while its peers go on.
    pub(super) stop: Option<Stop>,
}

impl Pod {
    /// Creates a pod that has no profile in any of the `minutes`.
    pub(super) fn without_profiles(minutes: usize) -> Self {
        Self {
            totals: vec![None; minutes],
            is_profiled: vec![false; minutes],
            gaps: vec![Gap::default(); minutes],
            functions: BTreeMap::new(),
            stop: None,
        }
    }

    /// Returns the minutes from the first profile to the last.
    pub(super) fn life(&self) -> Range<usize> {
        let first = self.totals.iter().position(Option::is_some).unwrap_or_default();
        first..self.totals.iter().rposition(Option::is_some).map_or(first, |last| last + 1)
    }

    /// Like [`Self::life`], up to the pod's stop.
    pub(super) fn working_life(&self) -> Range<usize> {
        let life = self.life();
        life.start..self.stop.map_or(life.end, |stop| stop.minute.clamp(life.start, life.end))
    }

    /// A pod that has stopped is judged by what it did last, because that may be why it stopped.
    pub(super) fn is_judged(&self) -> bool {
        self.is_running() || self.stop.is_some()
    }

    pub(super) fn is_running(&self) -> bool {
        self.is_profiled.iter().rev().take(RECENT).any(|is_profiled| *is_profiled)
    }

    /// Whether a process has reported a full heap in some of the `minutes`, and never again.
    pub(super) fn has_full_heap(&self, minutes: Range<usize>) -> bool {
        self.gaps.iter().take(minutes.end).skip(minutes.start).any(|gap| gap.is_heap_full)
    }

    pub(super) fn list_costs(&self, function: &str) -> Cow<'_, [Option<f64>]> {
        let zeros = || self.totals.iter().map(|total| total.and(Some(0.0))).collect();
        let mut costs = self.functions.get(function).map_or_else(zeros, Cow::from);
        if let Some(stop) = self.stop {
            costs.to_mut()[stop.minute..].fill(None);
        }
        costs
    }
}

/// The costs of a service in whole minutes.
#[derive(Clone, Debug)]
pub struct Grid {
    /// The time that the minutes cover.
    pub span: TimeRange,
    /// What the costs are.
    pub measure: Measure,
    /// Whether the costs are snapshots, such as memory in use.
    pub is_state: bool,
    /// Whether profilers of machines have sent the profiles. They send nothing for an idle process.
    pub(super) is_from_machines: bool,
    pub(super) suppression_hints: SuppressionHints,
    pub(super) pods: BTreeMap<PodId, Pod>,
}

impl Grid {
    /// Counts a minute in which a pod sent only its `main` kind as one without waits, because many agents leave out an empty profile. The
    /// time before the service's first wait counts only for locks. Another kind has more likely been switched on.
    pub fn add_minutes_without_waits(&mut self, main: &Self) {
        if self.measure.category != ProfileCategory::Waiting || self.span != main.span {
            return;
        }
        let first = if is_lock_wait_measurement(&self.measure.kind) { 0 } else { self.find_first_minute() };
        for (id, running) in &main.pods {
            let minutes = running.totals.len();
            let pod = self.pods.entry(id.clone()).or_insert_with(|| Pod::without_profiles(minutes));
            // The newest profiles may still be on their way.
            let end = if pod.is_running() { pod.life().end } else { minutes };
            for minute in (first..end).filter(|minute| running.totals[*minute].is_some() && !pod.is_profiled[*minute]) {
                pod.totals[minute] = Some(0.0);
            }
        }
    }

    /// Frees the costs of the functions, and keeps the totals.
    pub fn forget_functions(&mut self) {
        for pod in self.pods.values_mut() {
            pod.functions.clear();
        }
    }

    /// Counts the pods, including those that have ended.
    pub fn count_pods(&self) -> usize {
        self.pods.len()
    }

    /// Returns the time since the first profile.
    pub fn find_profiled_time(&self) -> TimeRange {
        self.to_span(self.find_first_minute()..self.count_minutes())
    }

    /// Whether nothing is sent for an idle process.
    pub(super) fn skips_idle_time(&self) -> bool {
        self.is_from_machines || self.suppression_hints.skips_idle_time
    }

    /// Whether the profiles of all pods would pause only if their processes died.
    pub fn shows_all_gaps(&self) -> bool {
        self.pods.values().all(|pod| self.shows_gaps(pod))
    }

    /// Whether a gap in the profiles of a `pod` is a sign that it was away.
    pub(super) fn shows_gaps(&self, pod: &Pod) -> bool {
        let is_busy = || median(list_known(&pod.totals)).is_some_and(|usual| usual >= self.find_least_change());
        !self.is_from_machines
            && !self.suppression_hints.is_sampled()
            && (!self.suppression_hints.skips_idle_time || is_busy())
    }

    pub(super) fn is_profiled(&self, minute: usize) -> bool {
        self.pods.values().any(|pod| pod.is_profiled[minute])
    }

    pub(super) fn to_interval(&self, pod: &PodId, minutes: Range<usize>) -> Option<PodInterval> {
        let total = mean(self.pods.get(pod)?.totals.get(minutes.clone())?)?;
        Some(PodInterval { pod: pod.clone(), span: self.to_span(minutes), total })
    }

    pub(super) fn find_first_minute(&self) -> usize {
        let lives = self.pods.values().map(Pod::life).filter(|life| !life.is_empty());
        lives.map(|life| life.start).min().unwrap_or(self.count_minutes())
    }

    pub(super) fn count_minutes(&self) -> usize {
        (self.span.length_ms() / MINUTE_MS) as usize
    }

    pub(super) fn to_span(&self, minutes: Range<usize>) -> TimeRange {
        TimeRange::half_open(minutes.start as i64 * MINUTE_MS, minutes.end as i64 * MINUTE_MS)
            .shifted(self.span.from_ms)
    }

    pub(super) fn find_least_change(&self) -> f64 {
        find_least_change(if self.measure.has_running_time() { "cores" } else { &self.measure.unit })
    }

    /// Returns the smallest excess that is a fault in a pod with this usual `total`, whose work has grown by the factor `work`. Waits
    /// include idle threads, so they are measured against one thread.
    pub(super) fn find_least_excess(&self, total: f64, work: f64) -> f64 {
        let total = if self.measure.category == ProfileCategory::Waiting { total.min(1.0) } else { total };
        self.find_least_change().max(NOTABLE * work * total)
    }

    /// Returns the cost of all pods in each minute.
    pub(super) fn add_up_pods(&self) -> Minutes {
        let add_up =
            |minute: usize| self.pods.values().filter_map(|pod| pod.totals[minute]).reduce(|sum, one| sum + one);
        (0..self.count_minutes()).map(add_up).collect()
    }

    /// Returns a pod's mean cost of `function` in `span`, or its median total if no function is given.
    pub(super) fn measure_cost(&self, pod: &PodId, span: TimeRange, function: Option<&str>) -> Option<f64> {
        let pod = self.pods.get(pod).filter(|_| span.intersects(self.span))?;
        let span = span.intersection(self.span).shifted(-self.span.from_ms);
        let minutes = (span.from_ms / MINUTE_MS) as usize..(span.until_ms / MINUTE_MS) as usize;
        match function {
            Some(function) => mean(&pod.functions.get(function)?[minutes]),
            None => median(list_known(&pod.totals[minutes])),
        }
    }
}
