//! Finds a process that uses clearly more CPU than its peers for an hour, and the function that makes the difference.
//!
//! Peers have the same version and environment. A process that only gets more of the same work has no such function, and is not reported.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use flamelake_model::selector::{MatchOp, Matcher, Selector};
use flamelake_model::{HOUR_MS, Labels};

use super::fleet::{CELL_MS, Fleet, Part, Process, Span, Stacks, WARM_UP_MS, join_spans, name_of};
use crate::judge::call_paths::{CallPaths, Column};
use crate::judge::contrast::{Contrast, ContrastSide, Occasion, PERIODS};
use crate::judge::kinds::History;
use crate::judge::subject::Subject;

const PEERS_MIN: usize = 2;
/// A process is tested for the time in which it exceeds the median of its peers by this factor. Other processes are tested for their last
/// hour.
const OVER_MEDIAN: f64 = 1.5;
/// An outlier uses this much more, in nanoseconds per second.
const EXTRA_MIN: f64 = 0.05 * 1e9;
/// At most this many processes are tested in each of those two ways.
const CONTRASTS_MAX: usize = 8;

/// A time in which one process used clearly more than its peers.
#[derive(Clone, Debug)]
pub struct Outlier {
    /// The name of the process.
    pub process: String,
    /// Its labels.
    pub labels: Labels,
    /// Its version.
    pub version: String,
    /// The labels that tell the processes apart.
    pub process_labels: Vec<String>,
    /// The function that makes the difference.
    pub function: String,
    /// The numbers that made the verdict, in a few sentences.
    pub basis: String,
    /// The whole time.
    pub span: Span,
    /// The process and its peers over that time.
    pub timeline: Part,
    /// The peers and the process in the last hour of that time.
    pub sides: [Part; 2],
    /// What a peer would have used for the same work, and what the process used in that hour, in nanoseconds per second.
    pub rates: [f64; 2],
}

/// Returns the newest episode of each process.
pub fn find_outliers(fleet: &Fleet, stacks: Stacks<'_>) -> Vec<Outlier> {
    let split =
        |(_, own): (String, Fleet)| own.versions().into_iter().map(move |version| own.of_version(&version.name));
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

/// Returns each process of a group that was high for an hour, with the newest such time.
fn find_episodes(group: &Fleet, factor: f64) -> Vec<(&Fleet, &Process, Span)> {
    let mut cells: BTreeMap<i64, Vec<(f64, usize, Span)>> = BTreeMap::new();
    for (at, process) in group.processes.iter().enumerate() {
        let warm_ms = process.span().from_ms + WARM_UP_MS;
        for point in process.points.iter().filter(|point| point.span.from_ms >= warm_ms) {
            cells.entry(point.cell()).or_default().push((point.value, at, point.span));
        }
    }
    let mut high: BTreeMap<usize, Vec<Span>> = BTreeMap::new();
    for mut cell in cells.into_values().filter(|cell| cell.len() > PEERS_MIN) {
        cell.sort_by(|left, right| left.0.total_cmp(&right.0));
        // A high process is among the last, so the others are its peers.
        let median = cell[(cell.len() - 1) / 2].0;
        let least = (factor * median).max(EXTRA_MIN);
        cell.iter().filter(|usage| usage.0 >= least).for_each(|(_, at, span)| high.entry(*at).or_default().push(*span));
    }
    let is_long = |span: &Span| span.length_ms() >= HOUR_MS - CELL_MS / 10;
    let newest = |spans| join_spans(spans, CELL_MS / 2).into_iter().rfind(is_long);
    high.into_iter().filter_map(|(at, spans)| Some((group, &group.processes[at], newest(spans)?))).collect()
}

fn try_process(group: &Fleet, process: &Process, span: Span, stacks: Stacks<'_>) -> Option<Outlier> {
    let labels = group.process_labels();
    let hour = span.last(HOUR_MS);
    // A selector cannot exclude a combination of labels, so the peers differ in the label that leaves most of them.
    let others = |name: &str| -> Vec<&Process> {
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
    let columns = trees.map(|tree| call_paths.lay_over(&tree));
    let judge = |periods: &[&Column]| {
        // Peers get the same mix at the same time, so all work is of one kind.
        let history = History::of([vec![(&columns[0], 0)]]);
        let to_side = |side: usize| {
            let part = &sides[side];
            ContrastSide::new(&columns[side], usage[side], move || part.read_own_code(stacks))
        };
        Contrast::new(&call_paths, Subject::Cpu, [0, 1].map(to_side), periods, history, Occasion::Outlier)
            .judge()
            .ok()?
    };
    // The periods are read only if the whole hour shows enough.
    judge(&[]).filter(|judged| judged.growth.excess() >= EXTRA_MIN)?;
    let edge = |at: usize| hour.from_ms + hour.length_ms() * at as i64 / PERIODS as i64;
    let read_period = |at: usize| call_paths.lay_over(&stacks(&own.part(Span::new(edge(at), edge(at + 1)))));
    let judged = judge(&std::array::from_fn::<_, PERIODS, _>(read_period).each_ref())?;
    Some(Outlier {
        process: name_of(process, &labels),
        labels: process.labels.clone(),
        version: group.version_of(process).to_owned(),
        process_labels: labels,
        function: judged.function,
        basis: judged.basis,
        span,
        timeline: group.part(Span::new(span.from_ms - HOUR_MS, span.until_ms)),
        sides,
        rates: [usage[1].per_process - judged.growth.excess(), usage[1].per_process],
    })
}
