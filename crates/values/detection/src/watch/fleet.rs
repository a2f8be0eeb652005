//! The processes of one service, each with its total cost over time. These totals are cheap to read. The background checks use them to
//! decide which call stacks are worth reading.

use std::collections::{BTreeMap, BTreeSet};

use flamelake_call_tree::table::FunctionTable;
use flamelake_call_tree::tree::Tree;
use flamelake_comparison::judge::call_paths::join_ranges;
use flamelake_comparison::judge::growth::AverageProcessUsage;
use flamelake_comparison::judge::own_code::ApplicationFunctions;
use flamelake_model::label_meaning::WellKnownLabelKind;
use flamelake_model::selector::Selector;
use flamelake_model::sender::SenderKind;
use flamelake_model::{Labels, MINUTE_MS, TimeRange};
use flamelake_readings::reading::{ProfileAggregator, ProfilingPeriod};

/// The background checks divide time into intervals of this length, called *cells*. A process has at most one [`ProcessCostInInterval`] per
/// cell.
pub const USAGE_HISTORY_STEP_MS: i64 = 10 * MINUTE_MS;
/// The first profiles of a new version are left out of regression checks for this long. During that time, its caches are cold and
/// just-in-time compilers are busy.
pub(crate) const WARM_UP_MS: i64 = 10 * MINUTE_MS;
/// The longest gap in a version's profiles that does not count as a pause. A period without such a pause is called a *run* of the version.
pub(super) const PAUSE_MS: i64 = 15 * MINUTE_MS;

/// A selector and a time span that identify the profiles whose call stacks a background check needs.
#[derive(Clone, Debug, Default)]
pub struct ProfileSelection {
    /// The label selector that the profiles must match.
    pub selector: Selector,
    /// Only profiles that began within this time span are selected.
    pub span: TimeRange,
    /// If true, only the frames of the service's own code are needed, and not those of libraries or the runtime. The stack filter `own` has
    /// the same effect.
    pub is_own_only: bool,
}

impl ProfileSelection {
    /// Selects all frames of the profiles that `selector` matches within `span`.
    pub(crate) fn new(selector: Selector, span: TimeRange) -> Self {
        Self { selector, span, is_own_only: false }
    }

    /// Queries which functions in these profiles are the program's own code, as opposed to libraries and the runtime.
    pub(super) fn read_own_code(&self, stacks: ReadCallTreeFn<'_>) -> ApplicationFunctions {
        let tree = stacks(&Self { is_own_only: true, ..self.clone() });
        ApplicationFunctions::from_names(tree.iter().map(|(_, name, _)| name))
    }
}

/// A callback that returns the merged stacks of the selected profiles.
pub type ReadCallTreeFn<'a> = &'a dyn Fn(&ProfileSelection) -> Tree;
/// A callback that returns the table of all functions in the selected profiles.
pub type ReadTableFn<'a> = &'a dyn Fn(&ProfileSelection) -> FunctionTable;

/// The total cost of one process in one ten-minute interval ([`USAGE_HISTORY_STEP_MS`]).
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct ProcessCostInInterval {
    /// The time that the profiles in this interval represent.
    pub span: TimeRange,
    /// The number of profiles that the process pushed in this interval.
    pub pushes: u64,
    /// For an amount such as CPU time, the rate in the profile type's unit per second. For a snapshot value such as memory in use, the
    /// average over the pushes.
    pub value: f64,
}

impl ProcessCostInInterval {
    /// The number of the ten-minute interval, counted from the Unix epoch.
    pub(super) fn cell(&self) -> i64 {
        self.span.from_ms.div_euclid(USAGE_HISTORY_STEP_MS)
    }
}

/// One process of a service, with its total cost in each ten-minute interval.
#[derive(Clone, Debug)]
pub struct ProcessUsageHistory {
    /// The labels that identify the process, such as `pod`. Labels that differ between the samples of one push are left out.
    pub labels: Labels,
    /// One point for each ten-minute interval in which the process has profiles, oldest first. Never empty.
    pub points: Vec<ProcessCostInInterval>,
}

impl ProcessUsageHistory {
    /// Returns the span from the start of the process's first profile to the end of its last.
    pub fn observed_time_range(&self) -> TimeRange {
        let ends = self.points.first().zip(self.points.last());
        ends.map_or_else(TimeRange::default, |(first, last)| {
            TimeRange::half_open(first.span.from_ms, last.span.until_ms)
        })
    }

    /// Returns how much the process used within `span`, in the unit of the profile type, such as nanoseconds of CPU time.
    pub(super) fn amount_in(&self, span: TimeRange) -> f64 {
        self.points.iter().map(|point| point.span.intersection(span).length_ms() as f64 / 1000.0 * point.value).sum()
    }

    /// Returns the milliseconds within `span` for which the process has profiles.
    pub(super) fn time_in(&self, span: TimeRange) -> i64 {
        self.points.iter().map(|point| point.span.intersection(span).length_ms()).sum()
    }
}

/// A version of a service, identified by a value of its version label.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeployedVersion {
    /// The value of the version label. It is empty for processes without the label.
    pub name: String,
    /// The time spans in which the version ran without a long pause, oldest first. The list is never empty.
    pub runs: Vec<TimeRange>,
}

/// The processes of a service that a selector matches, each with its total cost over time for one profile type.
#[derive(Clone, Debug)]
pub struct ServiceUsageHistory {
    /// Selects exactly these processes.
    pub selector: Selector,
    /// The name of the label that holds each process's version. Empty if no process has such a label.
    pub version_label: String,
    /// The processes that have profiles.
    pub processes: Vec<ProcessUsageHistory>,
}

impl ServiceUsageHistory {
    /// Creates the set of processes, leaving out those without profiles. The first of `version_label_names` that any process has becomes the
    /// label that identifies versions.
    pub fn new(selector: Selector, mut processes: Vec<ProcessUsageHistory>, version_label_names: &[String]) -> Self {
        processes.retain(|process| !process.points.is_empty());
        let is_used = |name: &&String| processes.iter().any(|process| process.labels.get(name).is_some());
        Self {
            selector,
            version_label: version_label_names.iter().find(is_used).cloned().unwrap_or_default(),
            processes,
        }
    }

    /// Like [`new`](Self::new), but takes the processes from `profile_values`, which must summarise pushes in intervals of
    /// [`USAGE_HISTORY_STEP_MS`]. `is_gauge` is true for snapshot values such as memory in use.
    pub fn from_profile_values(
        selector: Selector,
        profile_values: &ProfileAggregator,
        is_gauge: bool,
        version_label_names: &[String],
    ) -> Self {
        let processes = profile_values.profiled_processes().iter().map(|process| ProcessUsageHistory {
            labels: process.labels.clone(),
            points: match process.sender {
                SenderKind::Process => to_points(&process.periods, is_gauge),
                SenderKind::Machine => to_points_with_idle_time(&process.periods),
            },
        });
        Self::new(selector, processes.collect(), version_label_names)
    }

    /// Returns the span from the start of the first profile to the end of the last, or `None` if there are no profiles.
    pub fn span(&self) -> Option<TimeRange> {
        self.processes.iter().map(ProcessUsageHistory::observed_time_range).reduce(TimeRange::join)
    }

    /// Returns the value of the process's version label, or an empty string if it has no such label.
    pub(crate) fn version_of<'a>(&self, process: &'a ProcessUsageHistory) -> &'a str {
        process.labels.value_or_empty(&self.version_label)
    }

    /// All versions, the oldest first.
    pub fn versions(&self) -> Vec<DeployedVersion> {
        let mut spans: BTreeMap<&str, Vec<TimeRange>> = BTreeMap::new();
        for process in &self.processes {
            spans.entry(self.version_of(process)).or_default().extend(process.points.iter().map(|point| point.span));
        }
        let version =
            |(name, spans): (&str, _)| DeployedVersion { name: name.to_owned(), runs: join_spans(spans, PAUSE_MS) };
        let mut versions: Vec<DeployedVersion> = spans.into_iter().map(version).collect();
        versions.sort_by_key(|version| version.runs.iter().copied().reduce(TimeRange::join));
        versions
    }

    /// Splits the processes by environment, which labels such as the namespace define. Returns the name and the processes of each
    /// environment, the costliest first.
    pub(crate) fn split_by_environment(&self) -> Vec<(String, Self)> {
        let differing = self.differing_labels();
        let mut groups = BTreeMap::<Vec<&str>, Vec<ProcessUsageHistory>>::new();
        let names: Vec<_> = WellKnownLabelKind::list_label_names(&WellKnownLabelKind::DEPLOYMENT_LOCATION_KINDS)
            .filter(|name| differing.contains(name))
            .collect();
        for process in &self.processes {
            let values = names.iter().map(|name| process.labels.value_or_empty(name)).collect();
            groups.entry(values).or_default().push(process.clone());
        }
        let environment = |processes: Vec<ProcessUsageHistory>| {
            let selector = self.narrow(&processes[0], &names);
            let name = environment_name_from_labels(&processes[0].labels);
            (name, Self { selector, version_label: self.version_label.clone(), processes })
        };
        let mut all: Vec<(String, Self)> = groups.into_values().map(environment).collect();
        all.sort_by_cached_key(|(_, fleet)| -fleet.amount_in(fleet.span().unwrap_or_default()) as i64);
        all
    }

    /// The labels that all processes have with the same value.
    pub fn labels_common_to_all_processes(&self) -> Labels {
        self.processes
            .iter()
            .map(|process| process.labels.clone())
            .reduce(|all, own| all.intersection(&own))
            .unwrap_or_default()
    }

    /// The processes of one version.
    pub(super) fn filter_by_version(&self, version: &str) -> Self {
        let processes = self.processes.iter().filter(|process| self.version_of(process) == version).cloned().collect();
        let all = self.selector.clone();
        let version_label = self.version_label.clone();
        let selector = if version_label.is_empty() { all } else { all.with_equal(&version_label, version) };
        Self { selector, version_label, processes }
    }

    fn points(&self) -> impl Iterator<Item = &ProcessCostInInterval> {
        self.processes.iter().flat_map(|process| &process.points)
    }

    /// Selects the profiles of all processes within a span.
    pub fn select_profiles_in(&self, span: TimeRange) -> ProfileSelection {
        ProfileSelection::new(self.selector.clone(), span)
    }

    /// Returns the average resource use per process, such as CPU time per second, and the average number of running processes within
    /// `span`. Time in which no process ran is left out of both averages.
    pub fn average_resource_usage_in(&self, span: TimeRange) -> AverageProcessUsage {
        let process_ms = self.time_in(span) as f64;
        let covered_ms = count_covered_ms(self.points().map(|point| point.span.intersection(span))).max(1) as f64;
        AverageProcessUsage {
            per_process: self.amount_in(span) * 1000.0 / process_ms.max(1.0),
            processes: process_ms / covered_ms,
        }
    }

    /// Returns the number of pushes within a span. Pushes are counted per ten-minute interval, and an interval counts if its first push is
    /// in the span.
    pub fn count_profiles_in(&self, span: TimeRange) -> u64 {
        self.points().filter(|point| span.contains_ms(point.span.from_ms)).map(|point| point.pushes).sum()
    }

    /// Returns how much all processes together used within a span, in the unit of the profile type, such as nanoseconds of CPU time.
    pub(super) fn amount_in(&self, span: TimeRange) -> f64 {
        self.processes.iter().map(|process| process.amount_in(span)).sum()
    }

    /// Returns the mean usage per second of all processes together within a span, in the unit of the profile type. For a periodic job, the
    /// mean includes the usual pauses between its runs.
    pub fn mean_cost_rate_including_pauses(&self, span: TimeRange) -> f64 {
        let runs = join_spans(self.points().map(|point| point.span), PAUSE_MS);
        let running_ms: i64 = runs.iter().skip(1).map(|run| run.length_ms()).sum();
        // `duty` is the fraction of the time in which the service runs. If its profiles have two or more pauses, it is treated as a
        // periodic job, whose pauses lower its mean usage. A single pause is treated as an outage, and is ignored.
        let duty = match runs[..] {
            [first, _, .., last] => running_ms as f64 / (last.until_ms - first.until_ms) as f64,
            _ => 1.0,
        };
        self.average_resource_usage_in(span).total_of_all_processes() * duty
    }

    /// Detects that the processes were replaced during `span`. That is the case if most processes that run at its end started within it.
    /// Returns the earliest of those start times.
    pub(super) fn find_replacement(&self, span: TimeRange) -> Option<i64> {
        let running = || {
            self.processes
                .iter()
                .map(ProcessUsageHistory::observed_time_range)
                .filter(|uptime| uptime.contains_ms(span.until_ms))
        };
        let starts =
            || running().map(|uptime| uptime.from_ms).filter(|at_ms| *at_ms >= span.from_ms - USAGE_HISTORY_STEP_MS);
        starts().min().filter(|_| starts().count() * 2 > running().count())
    }

    /// The time within a span for which processes have profiles, added up over all of them.
    pub(super) fn time_in(&self, span: TimeRange) -> i64 {
        self.processes.iter().map(|process| process.time_in(span)).sum()
    }

    /// The labels in which the processes differ.
    fn differing_labels(&self) -> BTreeSet<&str> {
        let shared = self.labels_common_to_all_processes();
        let all = self.processes.iter().flat_map(|process| process.labels.iter());
        all.map(|label| &*label.name).filter(|name| shared.get(name).is_none()).collect()
    }

    /// Returns the names of the labels that distinguish the processes of one version from each other. If one label such as `pod` is enough,
    /// only that label is returned.
    pub fn distinguishing_label_names(&self) -> Vec<String> {
        let differing = self.differing_labels();
        let is_enough = |name: &&str| {
            let key = |process| (self.version_of(process), process.labels.get(name));
            differing.contains(name)
                && self.processes.iter().map(key).collect::<BTreeSet<_>>().len() == self.processes.len()
        };
        match WellKnownLabelKind::list_label_names(&WellKnownLabelKind::PROCESS_IDENTITY).find(is_enough) {
            Some(name) => vec![name.to_owned()],
            None => differing.into_iter().filter(|name| *name != self.version_label).map(str::to_owned).collect(),
        }
    }

    /// Returns a selector that matches only `process`. `labels` must be the result of
    /// [`distinguishing_label_names`](Self::distinguishing_label_names).
    pub(super) fn select(&self, process: &ProcessUsageHistory, labels: &[String]) -> Selector {
        let is_open = |name: &&String| self.selector.matchers().iter().all(|matcher| matcher.name() != *name);
        let version = Some(&self.version_label).filter(|name| !name.is_empty()).filter(is_open);
        self.narrow(process, &version.into_iter().chain(labels).map(String::as_str).collect::<Vec<_>>())
    }

    /// Returns a selector for the processes that have the same values as `process` for all labels in `names`.
    fn narrow(&self, process: &ProcessUsageHistory, names: &[&str]) -> Selector {
        names.iter().fold(self.selector.clone(), |all, name| all.with_equal(name, process.labels.value_or_empty(name)))
    }
}

/// Returns the name of a process's environment, such as `prod/eu`. It joins the values of the labels that say where the process is
/// deployed, and is empty without such labels.
pub fn environment_name_from_labels(labels: &Labels) -> String {
    WellKnownLabelKind::list_label_names(&WellKnownLabelKind::DEPLOYMENT_LOCATION_KINDS)
        .filter_map(|name| labels.get(name))
        .collect::<Vec<_>>()
        .join("/")
}

/// Builds a display name for a process by joining its values for `labels` with `/`.
pub(super) fn name_of(process: &ProcessUsageHistory, labels: &[String]) -> String {
    labels.iter().map(|name| process.labels.value_or_empty(name)).collect::<Vec<_>>().join("/")
}

/// Sorts spans, and joins those with at most `pause_ms` between them.
pub(super) fn join_spans(spans: impl IntoIterator<Item = TimeRange>, pause_ms: i64) -> Vec<TimeRange> {
    let joined = join_ranges(spans.into_iter().map(|span| span.from_ms..span.until_ms + pause_ms));
    joined.into_iter().map(|range| TimeRange::half_open(range.start, range.end - pause_ms)).collect()
}

/// Returns how many milliseconds the spans cover. Time in which spans overlap counts once.
pub(super) fn count_covered_ms(spans: impl Iterator<Item = TimeRange>) -> i64 {
    join_spans(spans.filter(|span| span.length_ms() > 0), 0).into_iter().map(TimeRange::length_ms).sum()
}

/// Returns the points of a process that a profiler of a machine has sampled. The process was idle between its profiles, so each interval
/// counts in full, except before the first profile and after the last.
fn to_points_with_idle_time(periods: &[ProfilingPeriod]) -> Vec<ProcessCostInInterval> {
    let Some((first, last)) = periods.first().zip(periods.last()) else { return Vec::new() };
    let cell_of = |period: &ProfilingPeriod| period.first_ms.div_euclid(USAGE_HISTORY_STEP_MS);
    let mut rest = periods;
    let point = |cell: i64| {
        let own;
        (own, rest) = rest.split_at(rest.partition_point(|period| cell_of(period) <= cell));
        let until_ms = if rest.is_empty() { last.until_ms } else { (cell + 1) * USAGE_HISTORY_STEP_MS };
        let span = TimeRange::half_open((cell * USAGE_HISTORY_STEP_MS).max(first.first_ms), until_ms);
        let amount: f64 = own.iter().map(ProfilingPeriod::sum_extrapolated_over_gaps).sum();
        let pushes = own.iter().map(|period| period.pushes).sum();
        ProcessCostInInterval { span, pushes, value: amount * 1000.0 / span.length_ms().max(1) as f64 }
    };
    (cell_of(first)..=cell_of(last)).map(point).collect()
}

fn to_points(periods: &[ProfilingPeriod], are_states: bool) -> Vec<ProcessCostInInterval> {
    let point = |periods: &[ProfilingPeriod]| {
        let from_ms = periods[0].first_ms;
        let pushes = periods.iter().map(|period| period.pushes).sum::<u64>();
        let held_ms: i64 = periods.iter().map(ProfilingPeriod::represented_duration_ms).sum();
        let until_ms = periods.iter().map(|period| period.until_ms).max().unwrap_or(from_ms);
        // If the profiles have no duration, treat them as covering one whole interval of `USAGE_HISTORY_STEP_MS`, so that they still have a
        // rate.
        let (held_ms, until_ms) =
            if held_ms > 0 { (held_ms, until_ms) } else { (USAGE_HISTORY_STEP_MS, from_ms + USAGE_HISTORY_STEP_MS) };
        let sum: f64 = periods.iter().map(|period| period.sum as f64).sum();
        let weighted: f64 = periods.iter().map(|period| period.sum_extrapolated_over_gaps()).sum();
        let value = if are_states { sum / pushes.max(1) as f64 } else { weighted * 1000.0 / held_ms as f64 };
        ProcessCostInInterval { span: TimeRange::half_open(from_ms, until_ms), pushes, value }
    };
    let cell = |period: &ProfilingPeriod| period.first_ms.div_euclid(USAGE_HISTORY_STEP_MS);
    periods.chunk_by(|left, right| cell(left) == cell(right)).map(point).collect()
}
