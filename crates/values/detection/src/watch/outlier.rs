//! Finds a process that uses clearly more CPU than its peers for an hour, and the function that causes the difference. Peers are the other
//! processes with the same version and environment.
//!
//! If a process only receives more requests, all its functions grow evenly and none stands out. Such a process is not reported.
//!
//! Nearly all processes are like their peers. Tables of functions show that, so call trees are read only for the others.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use flamelake_comparison::judge::anonymous::{AnonymousFunctions, list_anonymous};
use flamelake_comparison::judge::call_paths::{CallPaths, CostColumn};
use flamelake_comparison::judge::contrast::{Contrast, ContrastPurpose, ContrastSide, PERIOD_COUNT};
use flamelake_comparison::judge::growth::CostGrowth;
use flamelake_comparison::judge::kinds::CostHistory;
use flamelake_comparison::judge::shares::FunctionTotals;
use flamelake_comparison::judge::subject::MeasuredResource;
use flamelake_model::selector::{MatchOp, Matcher, Selector};
use flamelake_model::{HOUR_MS, Labels, MINUTE_MS, TimeRange};

use super::fleet::{
    ProcessUsageHistory, ProfileSelection, ReadCallTreeFn, ReadTableFn, ServiceUsageHistory, USAGE_HISTORY_STEP_MS,
    WARM_UP_MS, join_spans, name_of,
};
use crate::finding::list_blamed_path;
use crate::peers::{find_odd_cost, find_usual_cost};

/// An outlier must use at least this much more CPU than expected, in nanoseconds per second. That is 0.05 cores.
const EXTRA_MIN: f64 = 0.05 * 1e9;
/// Maximum number of processes that [`find_cpu_outlier_processes`] tests in each of its two passes. The first pass tests processes with
/// unusually high CPU use, and the second tests any process.
const CONTRASTS_MAX: usize = 8;
/// The last hours of two processes count as the same hour if their ends are at most this far apart. Processes push at different moments.
const HOUR_SHIFT_MAX_MS: i64 = MINUTE_MS;

/// An episode in which one process used clearly more CPU than its peers.
#[derive(Clone, Debug)]
pub struct CpuOutlierProcess {
    /// The name of the process.
    pub process: String,
    /// The labels of the process.
    pub labels: Labels,
    /// The version that the process runs.
    pub version: String,
    /// The names of the labels, such as `pod`, that distinguish this process from its peers.
    pub process_labels: Vec<String>,
    /// The function in which the process spends more CPU time than its peers do.
    pub function: String,
    /// A short call path through `function`. It can be empty.
    pub path: Vec<String>,
    /// A few sentences with the measurements that show the process to be an outlier.
    pub basis: String,
    /// The span of the whole episode.
    pub span: TimeRange,
    /// The profiles for a chart of the outlier. They include the process and its peers, from an hour before `span` to its end.
    pub timeline: ProfileSelection,
    /// The two sets of profiles that were compared: first those of the peers, then those of the process. Both cover the last hour of
    /// `span`.
    pub sides: [ProfileSelection; 2],
    /// The expected CPU use of the process, followed by its actual CPU use. Both are in nanoseconds per second, over the last hour of
    /// `span`. The expected use is what the other processes of the same version would have needed for the same requests.
    pub rates: [f64; 2],
    /// The same for `function` alone.
    pub growth: CostGrowth,
}

/// Finds the processes that use clearly more CPU than others with the same version and environment. For each, it returns the most recent
/// period in which that happened.
pub fn find_cpu_outlier_processes(
    processes: &ServiceUsageHistory,
    read_stacks: ReadCallTreeFn<'_>,
    read_table: ReadTableFn<'_>,
) -> Vec<CpuOutlierProcess> {
    let split = |(_, own): (String, ServiceUsageHistory)| {
        own.versions().into_iter().map(move |version| own.filter_by_version(&version.name))
    };
    let groups: Vec<ServiceUsageHistory> = processes.split_by_environment().into_iter().flat_map(split).collect();
    let mut outliers: Vec<CpuOutlierProcess> = Vec::new();
    let mut screen = Screen { read_table, reference: None };
    // The first pass tests the processes that use much more CPU than the median. The second pass has no such threshold, so it also tests
    // processes whose total CPU use looks normal.
    for must_be_odd in [true, false] {
        let mut episodes: Vec<_> = groups.iter().flat_map(|group| find_episodes(group, must_be_odd)).collect();
        episodes.sort_by_key(|(_, process, span)| {
            Reverse((
                span.until_ms / USAGE_HISTORY_STEP_MS,
                process.amount_in(span.truncate_to_last_ms(HOUR_MS)) as i64,
            ))
        });
        for (group, process, span) in episodes.into_iter().take(CONTRASTS_MAX) {
            let name = name_of(process, &group.distinguishing_label_names());
            let known = outliers.iter().position(|known| known.process == name);
            if known.is_some_and(|at| outliers[at].span.until_ms >= span.until_ms) {
                continue;
            }
            let span = if must_be_odd { span } else { span.truncate_to_last_ms(HOUR_MS) };
            match (known, try_process(group, process, span, read_stacks, &mut screen)) {
                (Some(at), Some(newer)) => {
                    outliers[at] = CpuOutlierProcess { span: outliers[at].span.join(newer.span), ..newer }
                }
                (_, found) => outliers.extend(found),
            }
        }
    }
    outliers
}

/// Returns the processes of `group` that were busy for an hour or more, and odd among their peers if `must_be_odd` is set. Each comes with
/// the most recent such period.
fn find_episodes(
    group: &ServiceUsageHistory,
    must_be_odd: bool,
) -> Vec<(&ServiceUsageHistory, &ProcessUsageHistory, TimeRange)> {
    let mut cells: BTreeMap<i64, Vec<(f64, usize, TimeRange)>> = BTreeMap::new();
    for (at, process) in group.processes.iter().enumerate() {
        let warm_ms = process.observed_time_range().from_ms + WARM_UP_MS;
        for point in process.points.iter().filter(|point| point.span.from_ms >= warm_ms) {
            cells.entry(point.cell()).or_default().push((point.value, at, point.span));
        }
    }
    let mut high: BTreeMap<usize, Vec<TimeRange>> = BTreeMap::new();
    for cell in cells.into_values() {
        let Some(usual) = find_usual_cost(cell.iter().map(|(value, ..)| *value)) else { continue };
        let least = if must_be_odd { find_odd_cost(usual, EXTRA_MIN) } else { EXTRA_MIN };
        for (_, at, span) in cell.iter().filter(|usage| usage.0 >= least) {
            high.entry(*at).or_default().push(*span);
        }
    }
    let is_long = |span: &TimeRange| span.length_ms() >= HOUR_MS - USAGE_HISTORY_STEP_MS / 10;
    let newest = |spans| join_spans(spans, USAGE_HISTORY_STEP_MS / 2).into_iter().rfind(is_long);
    high.into_iter().filter_map(|(at, spans)| Some((group, &group.processes[at], newest(spans)?))).collect()
}

/// Rules out the processes whose functions have the same shares as in their peers.
struct Screen<'a> {
    read_table: ReadTableFn<'a>,
    /// The profiles with which the last process was compared, and their costs. The next process of the same group can use them too.
    reference: Option<(ProfileSelection, FunctionTotals)>,
}

impl Screen<'_> {
    /// Whether the profiles `own` of a process need a contrast. `reference` selects its peers, and the process too if `is_included`.
    fn may_be_outlier(&mut self, own: &ProfileSelection, reference: ProfileSelection, is_included: bool) -> bool {
        let read = |part: &ProfileSelection| FunctionTotals::from_table(&(self.read_table)(part));
        self.reference.take_if(|(known, _)| {
            let shift_ms = (known.span.until_ms - reference.span.until_ms).abs();
            known.selector != reference.selector || shift_ms > HOUR_SHIFT_MAX_MS
        });
        let (reference, totals) = self.reference.get_or_insert_with(|| {
            let totals = read(&reference);
            (reference, totals)
        });
        read(&ProfileSelection { span: reference.span, ..own.clone() }).may_be_outlier(totals, is_included)
    }
}

fn try_process(
    group: &ServiceUsageHistory,
    process: &ProcessUsageHistory,
    span: TimeRange,
    stacks: ReadCallTreeFn<'_>,
    screen: &mut Screen<'_>,
) -> Option<CpuOutlierProcess> {
    let labels = group.distinguishing_label_names();
    let hour = span.truncate_to_last_ms(HOUR_MS);
    // Build a selector for the other processes, with which this one is compared. A selector cannot exclude a combination of labels, so it
    // must use a single `!=` matcher. Choose the label for which that matcher keeps the most other processes.
    let others = |name: &str| -> Vec<&ProcessUsageHistory> {
        group.processes.iter().filter(|other| other.labels.get(name) != process.labels.get(name)).collect()
    };
    let name = labels.iter().max_by_key(|name| others(name).len())?;
    let matcher = Matcher::new(name, MatchOp::NotEqual, process.labels.value_or_empty(name)).ok()?;
    let selector = group.selector.clone().and(Selector::from_matchers(vec![matcher]));
    let peers = ServiceUsageHistory::new(selector, others(name).into_iter().cloned().collect(), &[]);
    let own = ServiceUsageHistory::new(group.select(process, &labels), vec![process.clone()], &[]);
    let sides = [peers.select_profiles_in(hour), own.select_profiles_in(hour)];
    // The peers are usually the rest of the group. Its table is then read once for all its processes.
    let is_rest = peers.processes.len() + 1 == group.processes.len();
    let reference = if is_rest { group.select_profiles_in(hour) } else { sides[0].clone() };
    if !screen.may_be_outlier(&sides[1], reference, is_rest) {
        return None;
    }
    let usage = [peers.average_resource_usage_in(hour), own.average_resource_usage_in(hour)];
    let trees = sides.each_ref().map(stacks);
    let anonymous = AnonymousFunctions::match_builds(&trees.each_ref().map(list_anonymous));
    let call_paths = CallPaths::new(MeasuredResource::Cpu.usual_sample(), trees.each_ref(), anonymous);
    let columns = trees.map(|tree| call_paths.map_tree(&tree));
    let judge = |periods: &[&CostColumn]| {
        // The statistical test needs reference profiles, from which it learns the usual mix of requests. Normally those are earlier
        // profiles. Here the other processes serve as the reference, because they receive the same mix of requests at the same time.
        let history = CostHistory::from_runs([vec![(&columns[0], 0)]]);
        let to_side = |side: usize| {
            let part = &sides[side];
            ContrastSide::new(&columns[side], usage[side], move || part.read_own_code(stacks))
        };
        Contrast::new(
            &call_paths,
            MeasuredResource::Cpu,
            [0, 1].map(to_side),
            periods,
            history,
            ContrastPurpose::Outlier,
        )
        .judge()
        .ok()?
    };
    // First test the hour as a whole, which needs no further query. Only if that shows enough extra CPU use, read the hour in shorter
    // periods for the full test.
    judge(&[]).filter(|judged| judged.growth.actual_minus_expected() >= EXTRA_MIN)?;
    let edge = |at: usize| hour.from_ms + hour.length_ms() * at as i64 / PERIOD_COUNT as i64;
    let read_period =
        |at: usize| call_paths.map_tree(&stacks(&own.select_profiles_in(TimeRange::half_open(edge(at), edge(at + 1)))));
    let judged = judge(&std::array::from_fn::<_, PERIOD_COUNT, _>(read_period).each_ref())?;
    Some(CpuOutlierProcess {
        process: name_of(process, &labels),
        labels: process.labels.clone(),
        version: group.version_of(process).to_owned(),
        process_labels: labels,
        path: list_blamed_path(&judged.function, &judged.explanation),
        function: judged.function,
        basis: judged.basis,
        span,
        timeline: group.select_profiles_in(TimeRange::half_open(span.from_ms - HOUR_MS, span.until_ms)),
        sides,
        rates: [usage[1].per_process - judged.growth.actual_minus_expected(), usage[1].per_process],
        growth: judged.growth,
    })
}
