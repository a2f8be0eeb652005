//! Estimates the change in traffic from *controls*: call paths that serve the same requests as a function, and are presumed unchanged.
//!
//! The controls are cut into *bundles*, which are groups of call paths with about equal cost. Each bundle has a ratio: its samples in the
//! candidate divided by its samples in the baseline. The code of some bundles may have changed too, so the estimate is a trimmed mean
//! around the median of these ratios.

use std::ops::Range;

use super::call_paths::{CostColumn, complement, intersect, join_ranges};
use super::growth::CostGrowth;
use super::kinds::{CostHistory, WorkKind};
use super::noise::{MEDIAN_SQUARE, ROBUST_COUNT_MIN, TRIM_STANDARD_ERRORS, quantile};

/// To estimate the traffic, call paths are combined into groups (*bundles*) that usually have this many samples. A small profile gets
/// smaller groups. A large profile gets larger ones, so that one kind of request has at most about [`BUNDLES_MAX`] groups.
const BUNDLE_SAMPLES: f64 = 200.0;
const BUNDLES_MAX: f64 = 200.0;
/// Each group of call paths should have at least this many samples in the smaller of the two profiles (baseline and candidate). A smaller
/// group would often have no samples in the candidate by chance, and be dropped. The remaining groups would then overstate the traffic.
const SHORT_SIDE_SAMPLES: f64 = 8.0;
/// Keeps a very small profile from being cut into too few groups of call paths. If groups of [`SHORT_SIDE_SAMPLES`] samples would give
/// fewer groups than this, they are made smaller.
const BUNDLES_MIN: f64 = 64.0;
/// A function is judged against call paths that are presumed unchanged. These must have at least `SAMPLES_MIN` samples, and at least the
/// fraction `PART_MIN` of the function's cost.
const SAMPLES_MIN: f64 = 50.0;
const PART_MIN: f64 = 0.15;
/// Two growth factors count as equal if they differ by at most this fraction. For example, 1.00 and 1.05 are equal, but 1.00 and 1.10 are
/// not.
pub(crate) const RATIO_TOLERANCE: f64 = 0.07;

/// Call paths whose code is presumed unchanged, like the control group of an experiment. The change in their cost shows how the traffic of
/// one kind of request changed.
#[derive(Debug, Default)]
pub(crate) struct Controls {
    /// The call paths, in groups of about equal cost. Each group comes with its number of samples in the baseline.
    bundles: Vec<(Vec<Range<usize>>, f64)>,
}

impl Controls {
    /// Cuts the call paths `paths` into groups of about equal cost. Groups without samples in the candidate are dropped. Their code was
    /// renamed or removed, so they say nothing about the traffic.
    pub(crate) fn from_paths(paths: &[Range<usize>], sides: [&CostColumn; 2]) -> Self {
        let [before, after] = sides;
        let usual_size = BUNDLE_SAMPLES.min(before.total() / BUNDLES_MAX);
        let size_for_few_bundles = before.cost_of_paths(paths) / BUNDLES_MAX;
        let imbalance = (before.total() / after.total().max(1.0)).max(1.0);
        let size_for_short_side = imbalance * SHORT_SIDE_SAMPLES.min(before.total() / BUNDLES_MIN);
        Self::in_bundles(paths, sides, usual_size.max(size_for_few_bundles).max(size_for_short_side))
    }

    /// Like [`Self::from_paths`], but each group of call paths has about `size` samples in the baseline.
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

    /// Returns the total number of samples that these unchanged call paths have in the baseline.
    pub(crate) fn cost(&self) -> f64 {
        self.bundles.iter().map(|(_, cost)| cost).sum()
    }

    /// Whether these call paths have enough samples to serve as the reference for a function with `cost` samples in the baseline.
    pub(crate) fn suffice_for(&self, cost: f64) -> bool {
        self.cost() >= SAMPLES_MIN.max(PART_MIN * cost)
    }

    /// Estimates the factor by which the traffic grew from the baseline to `column`. Each group of call paths gives one growth factor. The
    /// result is the weighted quantile `part` of these factors, where 0.5 is the median. A group's weight is the square root of its cost,
    /// so that neither one hot stack nor many small ones decide alone.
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

    /// Drops the groups of call paths whose code has probably changed, because they would distort the estimate of the traffic. With many
    /// groups this does nothing, because their median already ignores outliers. The groups that are kept grew by about the same factor,
    /// preferably one near `unchanged`. That is the factor by which unchanged code would grow under a constant load.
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
        // Each group of call paths votes for growth factors near its own. The factor that a constant load would give, `unchanged`, gets
        // `vote_of_load` extra votes. That bonus is larger if most groups became cheaper, because the likely explanation is that their code
        // was optimised. The alternative is unlikely: that the load fell, and the remaining groups became slower by just enough to hide it.
        let vote_of_load = if best(&support) < (1.0 - RATIO_TOLERANCE) * unchanged { 1.5 } else { 0.5 };
        let chosen = best(&|own| support(own) + vote_of_load * agree(own, unchanged));
        self.bundles.retain(|bundle| agree(chosen, growth(bundle)) >= 0.5);
    }

    /// Returns the weighted mean of the growth factors of the groups of call paths, from the baseline to `column`. Use it if `column` has
    /// too few samples for a median.
    pub(crate) fn mean_growth(&self, column: &CostColumn) -> f64 {
        let votes: f64 = self.bundles.iter().map(|(_, cost)| cost.sqrt()).sum();
        self.bundles.iter().map(|(paths, cost)| column.cost_of_paths(paths) / cost.sqrt()).sum::<f64>() / votes
    }

    /// Estimates the factor by which the traffic grew from the baseline to `after`. Also returns the square of the estimate's relative
    /// standard error.
    pub(crate) fn estimate(&self, after: &CostColumn) -> (f64, f64) {
        let median = self.growth(after, 0.5);
        if median <= 0.0 || self.bundles.is_empty() {
            // Most groups of call paths have no samples in `after`, so the median is zero and cannot identify outliers. Use the untrimmed
            // mean.
            return (if self.bundles.is_empty() { 1.0 } else { self.mean_growth(after) }, 1.0);
        }
        let ratios: Vec<_> = self.bundles.iter().map(|(paths, cost)| after.cost_of_paths(paths) / cost).collect();
        let squares: Vec<_> = ratios.iter().map(|ratio| (ratio / median).max(1e-9).ln().powi(2)).collect();
        // Estimate the variance from the median absolute deviation, so that groups whose code has changed do not inflate it.
        let variance = quantile(squares.iter().copied(), 0.5) / MEDIAN_SQUARE;
        // Average the growth factors that are near the median, which is more precise than the median itself. Do not average their
        // logarithms, because that result would be too low.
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

    /// Returns the call paths of all groups as ascending ranges of node numbers.
    pub(crate) fn paths(&self) -> Vec<Range<usize>> {
        join_ranges(self.bundles.iter().flat_map(|(paths, _)| paths.iter().cloned()))
    }
}

/// Predicts what a function would cost if its code were unchanged. For each kind of request that runs the function, its old cost is scaled
/// by the growth of the other code of those requests.
#[derive(Debug)]
pub struct ExpectedCost {
    /// The function's call paths for which a cost can be predicted. They include new paths, which have no earlier samples and are expected
    /// to cost nothing.
    pub judged: Vec<Range<usize>>,
    parts: Vec<KindPart>,
}

/// The part of a function's cost that belongs to one kind of request, such as one route. It comes with the unchanged code that it is
/// compared with.
#[derive(Debug)]
pub(crate) struct KindPart {
    paths: Vec<Range<usize>>,
    /// The number of samples that the function has in this kind of request in the baseline.
    pub(crate) cost: f64,
    /// The other call paths of the same kind of request. They are presumed unchanged, so their growth shows the change in traffic.
    pub(crate) controls: Controls,
}

impl ExpectedCost {
    /// Prepares the prediction for the function with the call paths `paths`, by finding the other code that serves the same requests. If
    /// there is too little of it and `may_borrow` is true, the code of similar kinds of request is used as well.
    pub fn new(paths: &[Range<usize>], kinds: &[WorkKind], sides: [&CostColumn; 2], may_borrow: bool) -> Self {
        let nodes = sides[0].count_nodes();
        let others = complement(paths, nodes);
        let mut parts = Vec::new();
        let mut unjudged = Vec::new();
        let mut left = paths.to_vec();
        // The kinds of request can overlap. A call path belongs to the last kind that lists it.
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
            // Some code, such as the garbage collector, rises and falls with the total cost. Use all other code as its reference.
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

    /// Returns how many samples the function would have in `column` if its code were unchanged. Only the call paths that have a prediction
    /// (`judged`) are counted.
    fn cost_in(&self, column: &CostColumn) -> f64 {
        self.parts.iter().map(|part| part.cost * part.controls.estimate(column).0).sum()
    }

    /// Like [`Self::cost_in`], but takes the growth in traffic from the given `quantile` of the unchanged call paths. A higher quantile
    /// gives a higher expected cost.
    pub(crate) fn cost_at_quantile(&self, column: &CostColumn, quantile: f64) -> f64 {
        self.parts.iter().map(|part| part.cost * part.controls.growth(column, quantile)).sum()
    }

    /// Returns what each node of the call tree would cost in `after` if its code were unchanged. A node without a separate estimate of its
    /// traffic is assumed to grow like the total cost.
    pub(crate) fn expect_nodes(&self, before: &CostColumn, after: &CostColumn) -> CostColumn {
        let mut growths = vec![after.total() / before.total().max(1e-9); before.count_nodes()];
        for part in &self.parts {
            let (growth, _) = part.controls.estimate(after);
            for path in &part.paths {
                growths[path.clone()].fill(growth);
            }
        }
        CostColumn::from_node_costs(growths.iter().enumerate().map(|(node, growth)| before.own(node) * growth))
    }

    /// Returns the actual and the expected cost of the function's call paths `paths` in `column`. Paths for which no cost can be predicted
    /// are assumed not to have grown.
    pub fn growth_in(&self, paths: &[Range<usize>], column: &CostColumn) -> CostGrowth {
        let actual = column.cost_of_paths(paths);
        CostGrowth { actual, expected: (actual - column.cost_of_paths(&self.judged)).max(0.0) + self.cost_in(column) }
    }

    /// Measures how reliable this prediction is, by applying it to earlier time slices. Returns the relative variance of its errors there.
    pub(crate) fn variance_in(&self, history: &CostHistory<'_>) -> f64 {
        let whole: f64 = self.parts.iter().map(|part| part.controls.cost()).sum();
        let cost: f64 = self.parts.iter().map(|part| part.cost).sum();
        let mut reference = vec![0.0; history.columns.len()];
        for KindPart { cost: own, controls, .. } in &self.parts {
            // Build `reference`: for each earlier time slice, the samples of the unchanged code that the function is compared with. If 80 %
            // of the function's cost is in one kind of request, that kind's code makes up 80 % of the reference. `whole` scales the result
            // to the real number of samples, because the sampling noise is later computed from it.
            let weight = own / cost * whole / controls.cost();
            for (sum, one) in reference.iter_mut().zip(history.series(&controls.paths())) {
                *sum += weight * one;
            }
        }
        if self.parts.is_empty() {
            // A function that is missing from the baseline may be an occasional job. Use the total cost as its reference, to measure how
            // much its share varied in earlier profiles.
            reference = history.columns.iter().map(|column| column.total()).collect();
        }
        history.scatter(&history.series(&self.judged), &reference).cautious_variance()
    }

    /// Returns the part of the function's cost that belongs to its main kind of request, such as one route. The main kind is the one in
    /// which the function cost the most in the baseline.
    pub(crate) fn main_part(&self) -> Option<&KindPart> {
        self.parts.iter().max_by(|left, right| left.cost.total_cmp(&right.cost))
    }
}
