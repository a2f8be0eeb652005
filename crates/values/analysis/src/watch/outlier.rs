//! Finds a process that uses clearly more CPU than its peers for an hour, and the function that makes the difference.
//!
//! Peers have the same version and environment. A process that only gets more of the same work has no such function, and is not reported.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use flamelake_model::selector::{MatchOp, Matcher, Selector};
use flamelake_model::{HOUR_MS, Labels};

use super::fleet::{
    CELL_MS, Fleet, FleetProcess, ProfileSelection, StackReader, TimeSpan, WARM_UP_MS, join_spans, name_of,
};
use crate::judge::call_paths::{CallPaths, CostColumn};
use crate::judge::contrast::{Contrast, ContrastPurpose, ContrastSide, PERIOD_COUNT};
use crate::judge::kinds::CostHistory;
use crate::judge::subject::Subject;

const PEERS_MIN: usize = 2;
/// A process is tested for the time in which it exceeds the median of its peers by this factor. Other processes are tested for their last
/// hour.
const OVER_MEDIAN: f64 = 1.5;
/// The minimum additional CPU use of an outlier, in nanoseconds per second.
const EXTRA_MIN: f64 = 0.05 * 1e9;
/// Maximum number of processes that are tested in each of the two passes of [`find_outliers`].
const CONTRASTS_MAX: usize = 8;

/// An episode in which one process used clearly more CPU than its peers.
#[derive(Clone, Debug)]
pub struct Outlier {
    /// The name of the process.
    pub process: String,
    /// The labels of the process.
    pub labels: Labels,
    /// The version that the process runs.
    pub version: String,
    /// The labels that distinguish the processes.
    pub process_labels: Vec<String>,
    /// The function that makes the difference.
    pub function: String,
    /// The measurements on which the verdict is based, in a few sentences.
    pub basis: String,
    /// The span of the whole episode.
    pub span: TimeSpan,
    /// The profiles of the process and its peers, from an hour before the episode to its end.
    pub timeline: ProfileSelection,
    /// The profiles of the peers and of the process in the last hour of the episode.
    pub sides: [ProfileSelection; 2],
    /// The CPU time that a peer would have used for the same work, and the CPU time that the process used, in
    /// nanoseconds per second. Both are for the last hour of the episode.
    pub rates: [f64; 2],
}

/// Finds the processes that use clearly more CPU than their peers, and returns the newest episode of each.
pub fn find_outliers(fleet: &Fleet, stacks: StackReader<'_>) -> Vec<Outlier> {
    let split =
        |(_, own): (String, Fleet)| own.versions().into_iter().map(move |version| own.filter_by_version(&version.name));
    let groups: Vec<Fleet> = fleet.environments().into_iter().flat_map(split).collect();
    let mut outliers: Vec<Outlier> = Vec::new();
    // The second pass, with the factor 0, also tests the processes whose total does not stand out.
    for factor in [OVER_MEDIAN, 0.0] {
        let mut episodes = Vec::from_iter(groups.iter().flat_map(|group| find_episodes(group, factor)));
        episodes.sort_by_key(|(_, process, span)| {
            Reverse((span.until_ms / CELL_MS, process.amount_in(span.last(HOUR_MS)) as i64))
        });
        for (group, process, span) in episodes.into_iter().take(CONTRASTS_MAX) {
            let name = name_of(process, &group.process_labels());
            let known = outliers.iter().position(|known| known.process == name);
            if known.is_some_and(|at| outliers[at].span.until_ms >= span.until_ms) {
                continue;
            }
            match (known, try_process(group, process, if factor > 0.0 { span } else { span.last(HOUR_MS) }, stacks)) {
                (Some(at), Some(newer)) => outliers[at] = Outlier { span: outliers[at].span.join(newer.span), ..newer },
                (_, found) => outliers.extend(found),
            }
        }
    }
    outliers
}

/// Returns each process of a group that used at least `factor` times the median for an hour, with the newest such span.
fn find_episodes(group: &Fleet, factor: f64) -> Vec<(&Fleet, &FleetProcess, TimeSpan)> {
    let mut cells: BTreeMap<i64, Vec<(f64, usize, TimeSpan)>> = BTreeMap::new();
    for (at, process) in group.processes.iter().enumerate() {
        let warm_ms = process.span().from_ms + WARM_UP_MS;
        for point in process.points.iter().filter(|point| point.span.from_ms >= warm_ms) {
            cells.entry(point.cell()).or_default().push((point.value, at, point.span));
        }
    }
    let mut high: BTreeMap<usize, Vec<TimeSpan>> = BTreeMap::new();
    for mut cell in cells.into_values().filter(|cell| cell.len() > PEERS_MIN) {
        cell.sort_by(|left, right| left.0.total_cmp(&right.0));
        // Take the lower median, so that an outlier at the end of the sorted list does not raise it.
        let median = cell[(cell.len() - 1) / 2].0;
        let least = (factor * median).max(EXTRA_MIN);
        cell.iter().filter(|usage| usage.0 >= least).for_each(|(_, at, span)| high.entry(*at).or_default().push(*span));
    }
    let is_long = |span: &TimeSpan| span.length_ms() >= HOUR_MS - CELL_MS / 10;
    let newest = |spans| join_spans(spans, CELL_MS / 2).into_iter().rfind(is_long);
    high.into_iter().filter_map(|(at, spans)| Some((group, &group.processes[at], newest(spans)?))).collect()
}

fn try_process(group: &Fleet, process: &FleetProcess, span: TimeSpan, stacks: StackReader<'_>) -> Option<Outlier> {
    let labels = group.process_labels();
    let hour = span.last(HOUR_MS);
    // A selector cannot exclude a combination of labels, so the peers differ in the label that leaves most of them.
    let others = |name: &str| -> Vec<&FleetProcess> {
        group.processes.iter().filter(|other| other.labels.get(name) != process.labels.get(name)).collect()
    };
    let name = labels.iter().max_by_key(|name| others(name).len())?;
    let matcher = Matcher::new(name, MatchOp::NotEqual, process.labels.value_or_empty(name)).ok()?;
    let selector = group.selector.clone().and(Selector::from_matchers(vec![matcher]));
    let peers = Fleet::new(selector, others(name).into_iter().cloned().collect(), &[]);
    let own = Fleet::new(group.select(process, &labels), vec![process.clone()], &[]);
    let sides = [peers.part(hour), own.part(hour)];
    let usage = [peers.usage(hour), own.usage(hour)];
    let trees = sides.each_ref().map(stacks);
    let call_paths = CallPaths::new(Subject::Cpu.usual_sample(), trees.each_ref());
    let columns = trees.map(|tree| call_paths.map_tree(&tree));
    let judge = |periods: &[&CostColumn]| {
        // Peers receive the same mix of requests at the same time, so all work is treated as one kind.
        let history = CostHistory::from_runs([vec![(&columns[0], 0)]]);
        let to_side = |side: usize| {
            let part = &sides[side];
            ContrastSide::new(&columns[side], usage[side], move || part.read_own_code(stacks))
        };
        Contrast::new(&call_paths, Subject::Cpu, [0, 1].map(to_side), periods, history, ContrastPurpose::Outlier)
            .judge()
            .ok()?
    };
    // Test the whole hour first, and read its individual periods only if that shows enough growth.
    judge(&[]).filter(|judged| judged.growth.excess() >= EXTRA_MIN)?;
    let edge = |at: usize| hour.from_ms + hour.length_ms() * at as i64 / PERIOD_COUNT as i64;
    let read_period = |at: usize| call_paths.map_tree(&stacks(&own.part(TimeSpan::new(edge(at), edge(at + 1)))));
    let judged = judge(&std::array::from_fn::<_, PERIOD_COUNT, _>(read_period).each_ref())?;
    Some(Outlier {
        process: name_of(process, &labels),
        labels: process.labels.clone(),
        version: group.version_of(process).to_owned(),
        process_labels: labels,
        function: judged.function,
        basis: judged.basis,
        span,
        timeline: group.part(TimeSpan::new(span.from_ms - HOUR_MS, span.until_ms)),
        sides,
        rates: [usage[1].per_process - judged.growth.excess(), usage[1].per_process],
    })
}
