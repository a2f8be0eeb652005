//! Learns a service's *kinds of work*, such as the requests of one route, from its history.
//!
//! The tree is cut at the outermost call paths below which everything rises and falls together. Paths that rise and fall with each other
//! then form one kind. Slices are compared only within one version, so earlier releases do not look like changes of the mix.

use std::ops::Range;

use super::call_paths::{CallPaths, CostColumn};

/// Two costs move together if their ratio varies by less than this, beyond the noise of sampling.
const TOGETHER: f64 = 0.06;
/// One kind of work can serve as a control for another if the ratio of their costs varies by less than this.
const SIMILAR: f64 = 0.15;
/// A path with less than this fraction of the history's cost neither splits its callers into pieces nor starts a new
/// kind.
const SHARE_MIN: f64 = 0.002;
const KINDS_MAX: usize = 64;
/// A kind with at least this fraction of the cost counts as the majority of the work.
const MOST: f64 = 2.0 / 3.0;

/// Earlier profiles of a service, with one column of sample counts per slice of time.
#[derive(Debug, Default)]
pub(crate) struct CostHistory<'a> {
    pub(crate) columns: Vec<&'a CostColumn>,
    /// The total running time of all processes in each column, in milliseconds.
    times: Vec<f64>,
    /// The ranges of `columns` that have the same code.
    runs: Vec<Range<usize>>,
}

/// How much the ratio of two costs varies over time.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RatioScatter {
    /// Pearson's chi-square statistic. `freedom` is its degrees of freedom, and `leverage` is how much it grows per
    /// unit of variance of the ratio.
    chi_square: f64,
    freedom: f64,
    leverage: f64,
}

impl RatioScatter {
    /// The relative variance beyond the noise of sampling. It can be negative by chance, and is infinite if there is nothing to compare.
    fn variance(self) -> f64 {
        if self.leverage > 0.0 { (self.chi_square - self.freedom) / self.leverage } else { f64::INFINITY }
    }

    /// The variance to assume in a test. It is raised for a short history, which may have been calm by chance.
    pub(crate) fn cautious_variance(self) -> f64 {
        // With few samples, a part of the excess is chance, and the noise of sampling is counted separately.
        let excess = self.chi_square - self.freedom - (2.0 * self.freedom).sqrt();
        if self.freedom > 0.0 && excess > 0.0 { excess / self.leverage * (1.0 + 6.0 / self.freedom) } else { 0.0 }
    }

    /// Whether the ratio varies by more than `bound`, and not by chance.
    fn exceeds(self, bound: f64) -> bool {
        self.freedom > 0.0
            && self.chi_square > self.freedom + 3.0 * (2.0 * self.freedom).sqrt() + bound * bound * self.leverage
    }
}

impl<'a> CostHistory<'a> {
    /// Builds a history from runs of slices that have the same code. Each slice comes with the total running time of its processes, in
    /// milliseconds. With a single slice, all work is of one kind.
    pub(crate) fn from_runs(runs: impl IntoIterator<Item = Vec<(&'a CostColumn, i64)>>) -> Self {
        let mut history = Self::default();
        for run in runs {
            history.runs.push(history.columns.len()..history.columns.len() + run.len());
            history.columns.extend(run.iter().map(|(column, _)| column));
            history.times.extend(run.iter().map(|(_, process_ms)| *process_ms as f64));
        }
        history
    }

    pub(crate) fn series(&self, paths: &[Range<usize>]) -> Vec<f64> {
        self.columns.iter().map(|column| column.cost_of_paths(paths)).collect()
    }

    /// Whether `paths` cost about the same per process and second at all times, whatever the load.
    pub(crate) fn is_constant(&self, paths: &[Range<usize>]) -> bool {
        !self.scatter(&self.series(paths), &self.times).exceeds(TOGETHER)
    }

    /// The degrees of freedom: the number of slices, less one for each run.
    pub(crate) fn count_freedom(&self) -> usize {
        self.runs.iter().map(|run| run.len().saturating_sub(1)).sum()
    }

    /// Measures how much the ratio of two series of sample counts varies over time.
    pub(crate) fn scatter(&self, one: &[f64], other: &[f64]) -> RatioScatter {
        let mut scatter = RatioScatter::default();
        for run in &self.runs {
            let one = &one[run.clone()];
            let other = &other[run.clone()];
            let own = one.iter().sum::<f64>();
            let rest = other.iter().sum::<f64>();
            if own < 1.0 || rest < 1.0 {
                continue;
            }
            // If the ratio is constant, each slice's count is binomial with this share. Pearson's statistic measures the deviation from
            // that.
            let share = own / (own + rest);
            for (count, all) in
                one.iter().zip(other).map(|(one, other)| (one, one + other)).filter(|counts| counts.1 > 0.0)
            {
                let variance = all * share * (1.0 - share);
                scatter.chi_square += (count - all * share).powi(2) / variance;
                scatter.leverage += variance * (1.0 - all / (own + rest));
                scatter.freedom += 1.0;
            }
            scatter.freedom -= 1.0;
        }
        scatter
    }
}

/// A kind of work, such as the requests of one route: call paths whose costs rise and fall together.
#[derive(Debug, Default)]
pub(crate) struct WorkKind {
    /// The node ranges of the call paths, ascending and disjoint.
    pub(crate) paths: Vec<Range<usize>>,
    /// The indexes of the kinds that can serve as controls for this one, the most similar first.
    pub(crate) similar: Vec<usize>,
    /// Whether the cost of this kind follows the sum of all other work, as that of a garbage collector does.
    pub(crate) follows_all: bool,
    /// Whether the cost of this kind clearly rose and fell independently of all other work.
    pub(crate) has_own_traffic: bool,
    /// Whether the kind was inferred from the shape of the call tree, instead of learnt from the history.
    pub(crate) is_assumed: bool,
    series: Vec<f64>,
}

impl WorkKind {
    /// Creates a kind that was not learnt from the history. If earlier kinds in the list have the same paths, this one takes precedence.
    pub(crate) fn from_paths(paths: Vec<Range<usize>>) -> Self {
        Self { paths, is_assumed: true, ..Self::default() }
    }
}

/// Groups the call paths into kinds of work. Paths that have no cost in the history belong to no kind.
pub(crate) fn learn_kinds(call_paths: &CallPaths, history: &CostHistory<'_>) -> Vec<WorkKind> {
    let nodes = 0..call_paths.count_nodes();
    let all =
        CostColumn::from_node_costs(nodes.map(|node| history.columns.iter().map(|column| column.own(node)).sum()));
    let least = all.total() * SHARE_MIN;
    let mut pieces = cut(call_paths, history, &all, least);
    // The costliest pieces come first, so that they start the kinds, and the small, noisy ones join them.
    pieces.sort_by(|left, right| all.cost_of(right).total_cmp(&all.cost_of(left)));
    let mut kinds: Vec<WorkKind> = Vec::new();
    for piece in pieces.into_iter().filter(|piece| all.cost_of(piece) > 1e-3) {
        let series = history.series(std::slice::from_ref(&piece));
        let scatters = kinds.iter().map(|kind| history.scatter(&series, &kind.series)).enumerate();
        let nearest = scatters.min_by(|left, right| left.1.variance().total_cmp(&right.1.variance()));
        let may_start_kind = all.cost_of(&piece) >= least && kinds.len() < KINDS_MAX;
        match nearest.filter(|(_, scatter)| !may_start_kind || scatter.freedom > 0.0 && !scatter.exceeds(TOGETHER)) {
            Some((at, _)) => {
                kinds[at].paths.push(piece);
                kinds[at].series.iter_mut().zip(series).for_each(|(sum, count)| *sum += count);
            }
            None => kinds.push(WorkKind { paths: vec![piece], series, ..WorkKind::default() }),
        }
    }
    for at in 0..kinds.len() {
        let variance = |other: usize| (other, history.scatter(&kinds[at].series, &kinds[other].series).variance());
        let mut similar: Vec<_> = (0..kinds.len()).filter(|other| *other != at).map(variance).collect();
        similar.retain(|(_, variance)| *variance <= SIMILAR * SIMILAR);
        similar.sort_by(|left, right| left.1.total_cmp(&right.1));
        let rest: Vec<f64> =
            history.columns.iter().zip(&kinds[at].series).map(|(all, own)| all.total() - own).collect();
        let of_all = history.scatter(&kinds[at].series, &rest);
        // Exclude a kind that has most of the work: it would seem independent even if only the small remainder were
        // unsteady.
        kinds[at].has_own_traffic = of_all.exceeds(SIMILAR) && all.cost_of_paths(&kinds[at].paths) < MOST * all.total();
        kinds[at].follows_all =
            of_all.variance() <= similar.first().map_or(f64::INFINITY, |best| best.1).min(TOGETHER * TOGETHER);
        kinds[at].similar = similar.into_iter().map(|(other, _)| other).collect();
        kinds[at].paths.sort_by_key(|path| path.start);
    }
    kinds
}

/// Cuts the tree into pieces. A piece is an outermost subtree whose parts all rise and fall together, or a single node above such subtrees.
fn cut(call_paths: &CallPaths, history: &CostHistory<'_>, all: &CostColumn, least: f64) -> Vec<Range<usize>> {
    let moves_together = |path: &Range<usize>| {
        let whole = history.series(std::slice::from_ref(path));
        let cost = all.cost_of(path);
        let differs = |inner: &Range<usize>| {
            let own = history.series(std::slice::from_ref(inner));
            let rest: Vec<f64> = whole.iter().zip(&own).map(|(whole, own)| (whole - own).max(0.0)).collect();
            history.scatter(&own, &rest).exceeds(TOGETHER)
        };
        let inner = (path.start + 1..path.end).map(|node| call_paths.subtree(node));
        !inner
            .filter(|inner| all.cost_of(inner) >= least && cost - all.cost_of(inner) >= least)
            .any(|inner| differs(&inner))
    };
    let mut pieces = Vec::new();
    let mut node = 0;
    while node < call_paths.count_nodes() {
        let path = call_paths.subtree(node);
        let piece = if moves_together(&path) { path } else { node..node + 1 };
        node = piece.end;
        pieces.push(piece);
    }
    pieces
}
