//! Estimates the change of work from *controls*: call paths that serve the same requests as a function, and are presumed unchanged.
//!
//! The controls are cut into *bundles* of about equal cost. Each bundle has a ratio, its samples after divided by its samples before.
//! Some bundles may have changed too, so the estimate is a trimmed mean around the median of these ratios.

use std::ops::Range;

use super::call_paths::{CostColumn, complement, intersect, join_ranges};
use super::growth::CostGrowth;
use super::kinds::{CostHistory, WorkKind};
use super::noise::{MEDIAN_SQUARE, ROBUST_COUNT_MIN, TRIM_STANDARD_ERRORS, quantile};

/// Small stacks are grouped into bundles of this many samples. In a large profile the bundles grow, so that a kind of work has at most
/// about [`BUNDLES_MAX`] of them.
const BUNDLE_SAMPLES: f64 = 200.0;
const BUNDLES_MAX: f64 = 200.0;
/// A bundle should have this many samples on the shorter side. Otherwise many bundles are empty by chance, and the rest
/// overstate the work.
const SHORT_SIDE_SAMPLES: f64 = 8.0;
/// In a very small profile, bundles may be smaller than [`SHORT_SIDE_SAMPLES`], so that this many bundles remain.
const BUNDLES_MIN: f64 = 64.0;
/// Controls must have at least `SAMPLES_MIN` samples, and at least the fraction `PART_MIN` of the cost that is judged
/// against them.
const SAMPLES_MIN: f64 = 50.0;
const PART_MIN: f64 = 0.15;
/// The relative difference at which two ratios get an agreement score of one half. The score is 1 for equal ratios, and
/// approaches 0 for very different ones.
pub(crate) const RATIO_TOLERANCE: f64 = 0.07;

/// Call paths that are presumed unchanged, and so show how much work of one kind was done.
#[derive(Debug, Default)]
pub(crate) struct Controls {
    /// The paths of each bundle, with its cost in the baseline.
    bundles: Vec<(Vec<Range<usize>>, f64)>,
}

impl Controls {
    /// Creates controls from `paths`. Bundles without samples in the candidate are dropped: their code was renamed or
    /// removed, so they do not show the work.
    pub(crate) fn from_paths(paths: &[Range<usize>], sides: [&CostColumn; 2]) -> Self {
        let [before, after] = sides;
        let usual_size = BUNDLE_SAMPLES.min(before.total() / BUNDLES_MAX);
        let size_for_few_bundles = before.cost_of_paths(paths) / BUNDLES_MAX;
        let imbalance = (before.total() / after.total().max(1.0)).max(1.0);
        let size_for_short_side = imbalance * SHORT_SIDE_SAMPLES.min(before.total() / BUNDLES_MIN);
        Self::in_bundles(paths, sides, usual_size.max(size_for_few_bundles).max(size_for_short_side))
    }

    /// Like [`Self::from_paths`], but with bundles of `size` samples.
    pub(crate) fn in_bundles(paths: &[Range<usize>], [before, after]: [&CostColumn; 2], size: f64) -> Self {
        let mut bundles = Vec::new();
        let mut bundle = Vec::new();
        let mut cost = 0.0;
        for mut rest in paths.iter().cloned() {
            while !rest.is_empty() {
                let nodes = before.take(&rest, size - cost);
                rest.start = nodes.end;
                cost += before.cost_of(&nodes);
                bundle.push(nodes);
                if cost >= size {
                    bundles.push((std::mem::take(&mut bundle), std::mem::take(&mut cost)));
                }
            }
        }
        bundles.push((bundle, cost));
        bundles.retain(|(paths, cost)| *cost >= 1.0 && after.cost_of_paths(paths) >= 0.5);
        Self { bundles }
    }

    /// The cost of all controls in the baseline, in samples.
    pub(crate) fn cost(&self) -> f64 {
        self.bundles.iter().map(|(_, cost)| cost).sum()
    }

    /// Whether the controls are large enough to judge a function with this cost in the baseline.
    pub(crate) fn suffice_for(&self, cost: f64) -> bool {
        self.cost() >= SAMPLES_MIN.max(PART_MIN * cost)
    }

    /// Returns the weighted quantile `part` of the bundles' growth factors. The weights are the square roots of the
    /// costs, so that neither one hot stack nor many small ones decide alone.
    pub(crate) fn growth(&self, column: &CostColumn, part: f64) -> f64 {
        let vote = |(paths, cost): &(Vec<_>, f64)| (column.cost_of_paths(paths) / cost, cost.sqrt());
        let mut votes: Vec<(f64, f64)> = self.bundles.iter().map(vote).collect();
        votes.sort_by(|left, right| left.0.total_cmp(&right.0));
        let mut left = part * votes.iter().map(|(_, weight)| weight).sum::<f64>();
        let reached = votes.iter().find(|(_, weight)| {
            left -= weight;
            left <= 0.0
        });
        reached.or(votes.last()).map_or(1.0, |(growth, _)| *growth)
    }

    pub(crate) fn count(&self) -> usize {
        self.bundles.len()
    }

    /// If there are too few bundles for a reliable median, keeps only those that agree best with each other and with `unchanged`. That is
    /// the growth that unchanged code would show if the load had stayed the same.
    pub(crate) fn keep_agreeing(&mut self, after: &CostColumn, unchanged: f64) {
        if self.count() >= ROBUST_COUNT_MIN {
            return;
        }
        let growth = |(paths, cost): &(Vec<_>, f64)| after.cost_of_paths(paths) / cost;
        let agree = |one: f64, other: f64| 1.0 / (1.0 + ((one / other).ln() / RATIO_TOLERANCE).powi(2));
        let support = |own: f64| self.bundles.iter().map(|other| agree(own, growth(other))).sum::<f64>();
        let best = |score: &dyn Fn(f64) -> f64| {
            self.bundles.iter().map(growth).max_by(|left, right| score(*left).total_cmp(&score(*right))).unwrap_or(1.0)
        };
        // If most bundles became cheaper and the rest cost the same as before, assume that code became faster. The
        // alternative is that the load fell by exactly as much as the rest became slower, which is unlikely.
        let vote_of_load = if best(&support) < (1.0 - RATIO_TOLERANCE) * unchanged { 1.5 } else { 0.5 };
        let chosen = best(&|own| support(own) + vote_of_load * agree(own, unchanged));
        self.bundles.retain(|bundle| agree(chosen, growth(bundle)) >= 0.5);
    }

    /// Returns the weighted mean of the bundles' growth factors. Use it for a column that has too few samples for a
    /// median.
    pub(crate) fn mean_growth(&self, column: &CostColumn) -> f64 {
        let votes: f64 = self.bundles.iter().map(|(_, cost)| cost.sqrt()).sum();
        self.bundles.iter().map(|(paths, cost)| column.cost_of_paths(paths) / cost.sqrt()).sum::<f64>() / votes
    }

    /// Estimates the factor by which the work grew. Also returns the square of its relative standard error.
    pub(crate) fn estimate(&self, after: &CostColumn) -> (f64, f64) {
        let median = self.growth(after, 0.5);
        if median <= 0.0 || self.bundles.is_empty() {
            // Most bundles have no samples in this column, so nothing can be trimmed.
            return (if self.bundles.is_empty() { 1.0 } else { self.mean_growth(after) }, 1.0);
        }
        let ratios = Vec::from_iter(self.bundles.iter().map(|(paths, cost)| after.cost_of_paths(paths) / cost));
        let squares = Vec::from_iter(ratios.iter().map(|ratio| (ratio / median).max(1e-9).ln().powi(2)));
        // The median absolute deviation gives a variance that the changed bundles do not inflate.
        let variance = quantile(squares.iter().copied(), 0.5) / MEDIAN_SQUARE;
        // The mean of the bundles near the median is more precise than the median. A mean of logarithms would be too low.
        let mut sum = 0.0;
        let mut weights = 0.0;
        for ((ratio, square), (_, cost)) in ratios.iter().zip(&squares).zip(&self.bundles) {
            if *square <= TRIM_STANDARD_ERRORS * TRIM_STANDARD_ERRORS * variance {
                sum += ratio * cost.sqrt();
                weights += cost.sqrt();
            }
        }
        (sum / weights, variance / self.count() as f64)
    }

    /// Returns the node ranges of all controls, in ascending order.
    pub(crate) fn paths(&self) -> Vec<Range<usize>> {
        join_ranges(self.bundles.iter().flat_map(|(paths, _)| paths.iter().cloned()))
    }
}

/// Predicts what a function would cost if its code were unchanged, from the controls of each kind of work in which it
/// occurs.
#[derive(Debug)]
pub(crate) struct ExpectedCost {
    /// The function's paths that can be judged. They include those without history, which are expected to cost nothing.
    pub(crate) judged: Vec<Range<usize>>,
    parts: Vec<KindPart>,
}

/// The part of a function that does one kind of work.
#[derive(Debug)]
pub(crate) struct KindPart {
    paths: Vec<Range<usize>>,
    /// The samples of `paths` in the baseline.
    pub(crate) cost: f64,
    /// The other call paths of the same kind of work.
    pub(crate) controls: Controls,
}

impl ExpectedCost {
    /// Finds the controls for a function with these `paths`. If `may_borrow` is true, a kind of work with too few controls also uses those
    /// of similar kinds.
    pub(crate) fn new(paths: &[Range<usize>], kinds: &[WorkKind], sides: [&CostColumn; 2], may_borrow: bool) -> Self {
        let nodes = sides[0].count_nodes();
        let others = complement(paths, nodes);
        let mut parts = Vec::new();
        let mut unjudged = Vec::new();
        let mut left = paths.to_vec();
        // Kinds can overlap. A path belongs to the last kind that lists it.
        for kind in kinds.iter().rev() {
            let own = intersect(&left, &kind.paths);
            left = intersect(&left, &complement(&own, nodes));
            let cost = sides[0].cost_of_paths(&own);
            if cost < 1e-3 {
                continue;
            }
            let mut controls = Controls::default();
            let mut sources = std::iter::once(kind)
                .chain(kind.similar.iter().filter(|_| may_borrow && !kind.follows_all).map(|at| &kinds[*at]));
            let has_enough = sources.any(|source| {
                controls.bundles.extend(Controls::from_paths(&intersect(&others, &source.paths), sides).bundles);
                controls.suffice_for(cost)
            });
            // Work such as garbage collection follows the total, so everything else is its control.
            if !has_enough && may_borrow && kind.follows_all {
                controls.bundles = vec![(others.clone(), sides[0].cost_of_paths(&others))];
            }
            if controls.suffice_for(cost) {
                parts.push(KindPart { paths: own, cost, controls });
            } else {
                unjudged.extend(own);
            }
        }
        Self { judged: intersect(paths, &complement(&join_ranges(unjudged), nodes)), parts }
    }

    /// What the judged paths would cost in a column if their code were unchanged.
    fn cost_in(&self, column: &CostColumn) -> f64 {
        self.parts.iter().map(|part| part.cost * part.controls.estimate(column).0).sum()
    }

    /// Like [`Self::cost_in`], but estimates the growth of the work from the given `quantile` of the controls.
    pub(crate) fn cost_at_quantile(&self, column: &CostColumn, quantile: f64) -> f64 {
        self.parts.iter().map(|part| part.cost * part.controls.growth(column, quantile)).sum()
    }

    /// What each node would cost after the change if its code were unchanged. Nodes without controls grow as the total did.
    pub(crate) fn expect_nodes(&self, before: &CostColumn, after: &CostColumn) -> CostColumn {
        let mut growths = vec![after.total() / before.total().max(1e-9); before.count_nodes()];
        for part in &self.parts {
            let (growth, _) = part.controls.estimate(after);
            part.paths.iter().for_each(|path| growths[path.clone()].fill(growth));
        }
        CostColumn::from_node_costs(growths.iter().enumerate().map(|(node, growth)| before.own(node) * growth))
    }

    /// The growth of all `paths` of the function. Paths without controls are assumed to cost exactly what is expected.
    pub(crate) fn growth_in(&self, paths: &[Range<usize>], column: &CostColumn) -> CostGrowth {
        let actual = column.cost_of_paths(paths);
        CostGrowth { actual, expected: (actual - column.cost_of_paths(&self.judged)).max(0.0) + self.cost_in(column) }
    }

    /// Returns the relative variance of the errors that this prediction makes when it is applied to the history.
    pub(crate) fn variance_in(&self, history: &CostHistory<'_>) -> f64 {
        let whole: f64 = self.parts.iter().map(|part| part.controls.cost()).sum();
        let cost: f64 = self.parts.iter().map(|part| part.cost).sum();
        let mut reference = vec![0.0; history.columns.len()];
        for KindPart { cost: own, controls, .. } in &self.parts {
            // Scale the weights so that the sum keeps the controls' number of samples, because its sampling noise is
            // derived from that number.
            let weight = own / cost * whole / controls.cost();
            reference.iter_mut().zip(history.series(&controls.paths())).for_each(|(sum, one)| *sum += weight * one);
        }
        if self.parts.is_empty() {
            // A function that is not in the baseline may be a job that runs now and then.
            reference = history.columns.iter().map(|column| column.total()).collect();
        }
        history.scatter(&history.series(&self.judged), &reference).cautious_variance()
    }

    /// The part of the function that cost most in the baseline.
    pub(crate) fn main_part(&self) -> Option<&KindPart> {
        self.parts.iter().max_by(|left, right| left.cost.total_cmp(&right.cost))
    }
}
