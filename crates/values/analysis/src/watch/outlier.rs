//! Finds a process that uses clearly more CPU than its peers for an hour, and the function that makes the difference.
//!
//! Peers have the same version and environment. A process that only gets more of the same work has no such function, and is not reported.

use std::collections::BTreeMap;

use flamelake_model::HOUR_MS;
use flamelake_model::selector::{MatchOp, Matcher, Selector};
use flamelake_model::tree::Tree;

use super::fleet::{CELL_MS, Fleet, Part, Process, Span, WARM_UP_MS, join_spans, name_of};
use super::lead::{Suspect, choose_lead};
use super::skeleton::{Function, Skeleton};

const PEERS_MIN: usize = 2;
/// In every cell, an outlier exceeds the median of its peers by the first factor, and three quarters of them by the second.
const OVER_MEDIAN: f64 = 1.5;
const OVER_MOST: f64 = 1.25;
/// It also uses this much more, in nanoseconds per second.
const EXTRA_MIN: f64 = 0.05 * 1e9;
/// The function has this part of the difference, and differs by this factor more than the totals do.
const EXPLAINED: f64 = 0.6;
const STANDS_OUT: f64 = 1.3;
const EPISODES_MAX: usize = 8;

/// A time in which one process used clearly more than its peers.
#[derive(Clone, Debug)]
pub struct Episode {
    /// The name of the process.
    pub process: String,
    /// Its version.
    pub version: String,
    /// The labels that tell the processes apart.
    pub process_labels: Vec<String>,
    /// The whole time.
    pub span: Span,
    /// The process and its peers over that time.
    pub timeline: Part,
    /// The peers and the process in the last hour of that time.
    pub sides: [Part; 2],
    /// What one peer and the process used in that hour, in nanoseconds per second.
    pub rates: [f64; 2],
}

/// Returns the newest episode of each process, the newest first.
pub fn find_episodes(fleet: &Fleet) -> Vec<Episode> {
    let mut names: Vec<&str> = fleet.environment_labels();
    names.extend(Some(&*fleet.version_label).filter(|name| !name.is_empty()));
    let mut groups: BTreeMap<Vec<&str>, Vec<Process>> = BTreeMap::new();
    for process in &fleet.processes {
        groups
            .entry(names.iter().map(|name| process.labels.value_or_empty(name)).collect())
            .or_default()
            .push(process.clone());
    }
    let mut episodes = Vec::new();
    for (values, processes) in groups.into_iter().filter(|(_, processes)| processes.len() > PEERS_MIN) {
        let selector =
            names.iter().zip(values).fold(fleet.selector.clone(), |all, (name, value)| all.with_equal(name, value));
        let group = Fleet { selector, version_label: fleet.version_label.clone(), processes };
        let spans = find_high_spans(&group.processes).into_iter();
        episodes.extend(spans.take(EPISODES_MAX).filter_map(|(at, span)| Episode::new(&group, at, span)));
    }
    episodes.sort_by_key(|episode| std::cmp::Reverse(episode.span.until_ms));
    episodes.truncate(EPISODES_MAX);
    episodes
}

/// Returns the position of each process that was high for an hour, with the newest such time.
fn find_high_spans(processes: &[Process]) -> Vec<(usize, Span)> {
    let mut cells: BTreeMap<i64, Vec<(f64, usize, Span)>> = BTreeMap::new();
    for (at, process) in processes.iter().enumerate() {
        let warm_ms = process.span().from_ms + WARM_UP_MS;
        for point in process.points.iter().filter(|point| point.span.from_ms >= warm_ms) {
            cells.entry(point.cell()).or_default().push((point.value, at, point.span));
        }
    }
    let mut high: BTreeMap<usize, Vec<Span>> = BTreeMap::new();
    for mut cell in cells.into_values().filter(|cell| cell.len() > PEERS_MIN) {
        cell.sort_by(|left, right| left.0.total_cmp(&right.0));
        // A high process is among the last, so the others are its peers.
        let of_peers = |part: f64| cell[((cell.len() - 2) as f64 * part).round() as usize].0;
        let least = (OVER_MEDIAN * of_peers(0.5)).max(OVER_MOST * of_peers(0.75)).max(of_peers(0.5) + EXTRA_MIN);
        cell.iter().filter(|it| it.0 >= least).for_each(|(_, at, span)| high.entry(*at).or_default().push(*span));
    }
    let is_long = |span: &Span| span.length_ms() >= HOUR_MS - CELL_MS / 10;
    let newest = |(at, spans)| Some((at, join_spans(spans, CELL_MS / 2).into_iter().rfind(is_long)?));
    let mut found: Vec<(usize, Span)> = high.into_iter().filter_map(newest).collect();
    found.sort_by_key(|(_, span)| std::cmp::Reverse(span.until_ms));
    found
}

impl Episode {
    fn new(group: &Fleet, at: usize, span: Span) -> Option<Self> {
        let (process, labels, hour) = (&group.processes[at], group.process_labels(), span.last(HOUR_MS));
        // A selector cannot exclude a combination of labels, so the peers differ in the label that leaves most of them.
        let others = |name: &str| -> Vec<&Process> {
            group.processes.iter().filter(|it| it.labels.get(name) != process.labels.get(name)).collect()
        };
        let name = labels.iter().max_by_key(|name| others(name).len())?;
        let matcher = Matcher::new(name, MatchOp::NotEqual, process.labels.value_or_empty(name)).ok()?;
        let selector = group.selector.clone().and(Selector::from_matchers(vec![matcher]));
        let peers = Fleet::new(selector, others(name).into_iter().cloned().collect(), &[]);
        let own = Fleet::new(group.select(process, &labels), vec![process.clone()], &[]);
        Some(Self {
            process: name_of(process, &labels),
            version: group.version_of(process).to_owned(),
            span,
            timeline: group.part(Span::new(span.from_ms - HOUR_MS, span.until_ms)),
            sides: [peers.part(hour), own.part(hour)],
            rates: [&peers, &own].map(|side| side.usage(hour).per_process),
            process_labels: labels,
        })
    }

    /// Returns the function that makes the difference, given the trees of `sides`.
    pub fn explain(&self, trees: [&Tree; 2]) -> Option<String> {
        let (skeleton, [usual, high]) = (Skeleton::new(trees), self.rates);
        let columns = trees.map(|tree| skeleton.lay_over(tree, 1.0));
        if usual <= 0.0 || columns.iter().any(|column| column.total() == 0.0) {
            return None;
        }
        let rate = |function: &Function, side: usize| {
            columns[side].of_all(&function.paths) / columns[side].total() * self.rates[side]
        };
        let suspects = skeleton.functions.iter().map(|function| Suspect {
            name: &function.name,
            depth: function.depth,
            actual: rate(function, 1),
            expected: rate(function, 0),
        });
        let explains = |it: &Suspect<'_>| {
            it.excess() >= EXPLAINED * (high - usual) && it.actual >= it.expected * STANDS_OUT * high / usual
        };
        let suspects: Vec<Suspect<'_>> = suspects.filter(explains).collect();
        choose_lead(&suspects).map(|at| suspects[at].name.to_owned())
    }
}
