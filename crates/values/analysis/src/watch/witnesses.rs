//! Says what a function should cost if its code is unchanged: each of its stacks grows as the other stacks of its kind did.

use std::ops::Range;

use super::growth::Growth;
use super::kinds::{History, Kind};
use super::skeleton::{Column, complement, intersect};

/// Small stacks testify together, in bundles of at least this many samples. A kind has about this many bundles at most.
const BUNDLE_SAMPLES: f64 = 200.0;
const BUNDLES_MAX: f64 = 200.0;
/// Witnesses must have this many samples, and this part of the cost that they speak about.
const SAMPLES_MIN: f64 = 50.0;
const PART_MIN: f64 = 0.15;

/// Stacks that show how much work of one kind was done.
#[derive(Debug, Default)]
pub(super) struct Witnesses {
    /// Their paths, with their cost in the baseline.
    bundles: Vec<(Vec<Range<usize>>, f64)>,
}

impl Witnesses {
    /// Adds some paths. Those that have vanished were renamed or removed, and say nothing about the work.
    pub(super) fn add(&mut self, paths: &[Range<usize>], [before, after]: [&Column; 2]) {
        let size = (before.of_all(paths) / BUNDLES_MAX).max(BUNDLE_SAMPLES);
        let (mut bundle, mut cost): (Vec<Range<usize>>, f64) = (Vec::new(), 0.0);
        let mut nodes = paths.iter().flat_map(Range::clone).peekable();
        while let Some(node) = nodes.next() {
            match bundle.last_mut() {
                Some(last) if last.end == node => last.end += 1,
                _ => bundle.push(node..node + 1),
            }
            cost += before.own(node);
            if cost >= size || nodes.peek().is_none() {
                let full = (std::mem::take(&mut bundle), std::mem::take(&mut cost));
                self.bundles.extend(Some(full).filter(|(paths, cost)| *cost >= 1.0 && after.of_all(paths) >= 0.5));
            }
        }
    }

    /// Their cost in the baseline.
    pub(super) fn cost(&self) -> f64 {
        self.bundles.iter().map(|(_, cost)| cost).sum()
    }

    /// Whether they can speak about this cost in the baseline.
    pub(super) fn suffice_for(&self, cost: f64) -> bool {
        self.cost() >= SAMPLES_MIN.max(PART_MIN * cost)
    }

    /// The factor by which they grew. `part` of them grew by less. Their votes are the roots of their costs, so that neither one hot
    /// stack nor a crowd of small ones decides alone.
    pub(super) fn growth(&self, column: &Column, part: f64) -> f64 {
        let vote = |(paths, cost): &(Vec<_>, f64)| (column.of_all(paths) / cost, cost.sqrt());
        let mut votes: Vec<(f64, f64)> = self.bundles.iter().map(vote).collect();
        votes.sort_by(|left, right| left.0.total_cmp(&right.0));
        let mut left = part * votes.iter().map(|(_, weight)| weight).sum::<f64>();
        let reached = votes.iter().find(|(_, weight)| {
            left -= weight;
            left <= 0.0
        });
        reached.or(votes.last()).map_or(1.0, |(growth, _)| *growth)
    }

    /// Their paths, ascending.
    pub(super) fn paths(&self) -> Vec<Range<usize>> {
        let mut paths: Vec<_> = self.bundles.iter().flat_map(|(paths, _)| paths.iter().cloned()).collect();
        paths.sort_by_key(|path| path.start);
        paths
    }
}

/// The witnesses for each kind of work in which a function occurs.
#[derive(Debug)]
pub(super) struct Expectation {
    /// The function's paths that can be judged. They include those without history, which are expected to cost nothing.
    pub(super) judged: Vec<Range<usize>>,
    /// Its cost in the baseline for each kind, with the witnesses of that kind.
    testimonies: Vec<(f64, Witnesses)>,
}

impl Expectation {
    /// With `may_borrow`, similar kinds testify for a kind that has too few witnesses.
    pub(super) fn new(paths: &[Range<usize>], kinds: &[Kind], sides: [&Column; 2], may_borrow: bool) -> Self {
        let nodes = sides[0].count_nodes();
        let (others, mut testimonies, mut unjudged) = (complement(paths, nodes), Vec::new(), Vec::new());
        for kind in kinds {
            let own = intersect(paths, &kind.paths);
            let cost = sides[0].of_all(&own);
            if cost < 1e-3 {
                continue;
            }
            let mut witnesses = Witnesses::default();
            let mut sources = std::iter::once(kind)
                .chain(kind.similar.iter().filter(|_| may_borrow && !kind.follows_all).map(|at| &kinds[*at]));
            let has_enough = sources.any(|source| {
                witnesses.add(&intersect(&others, &source.paths), sides);
                witnesses.suffice_for(cost)
            });
            if !has_enough && may_borrow && kind.follows_all {
                witnesses.bundles = vec![(others.clone(), sides[0].of_all(&others))];
            }
            if witnesses.suffice_for(cost) {
                testimonies.push((cost, witnesses));
            } else {
                unjudged.extend(own);
            }
        }
        unjudged.sort_by_key(|path| path.start);
        Self { judged: intersect(paths, &complement(&unjudged, nodes)), testimonies }
    }

    /// What the judged paths should cost in a column, if the work grew more than `part` of the witnesses did.
    pub(super) fn cost_in(&self, column: &Column, part: f64) -> f64 {
        self.testimonies.iter().map(|(cost, witnesses)| cost * witnesses.growth(column, part)).sum()
    }

    /// The growth of all `paths` of the function. Those that cannot be judged are taken to cost what they should.
    pub(super) fn growth_in(&self, paths: &[Range<usize>], column: &Column) -> Growth {
        let actual = column.of_all(paths);
        Growth { actual, expected: (actual - column.of_all(&self.judged)).max(0.0) + self.cost_in(column, 0.5) }
    }

    /// The relative variance of the error that this expectation made in the history.
    pub(super) fn variance_in(&self, history: &History<'_>) -> f64 {
        let whole: f64 = self.testimonies.iter().map(|(_, witnesses)| witnesses.cost()).sum();
        let cost: f64 = self.testimonies.iter().map(|(cost, _)| cost).sum();
        let mut reference = vec![0.0; history.columns.len()];
        for (own, witnesses) in &self.testimonies {
            // The sum stays as large as the witnesses are, because its noise is taken from its size.
            let weight = own / cost * whole / witnesses.cost();
            reference.iter_mut().zip(history.series(&witnesses.paths())).for_each(|(sum, one)| *sum += weight * one);
        }
        if self.testimonies.is_empty() {
            // A function that is not in the baseline may be a job that runs now and then.
            reference = history.columns.iter().map(|column| column.total()).collect();
        }
        history.scatter(&history.series(&self.judged), &reference).cautious_variance()
    }

    /// The function's cost in the kind in which it costs most, and the witnesses of that kind.
    pub(super) fn main_testimony(&self) -> Option<&(f64, Witnesses)> {
        self.testimonies.iter().max_by(|left, right| left.0.total_cmp(&right.0))
    }
}
