//! Learns which *kinds of work* a service does, such as the requests of one route, from time slices of its earlier profiles.
//!
//! The call tree is cut into the largest subtrees within which all costs rise and fall together. Subtrees that rise and fall with each
//! other then form one kind. Time slices are compared only within one version, so that earlier releases do not look like changes in the mix
//! of requests.

use std::ops::Range;

use super::call_paths::{CallPaths, CostColumn};

/// Two costs count as rising and falling together if their ratio varies over time by less than this fraction, apart from sampling noise.
const TOGETHER: f64 = 0.06;
/// The traffic of one kind of request can be estimated from another kind if the ratio of their costs varies over time by less than this
/// fraction.
const SIMILAR: f64 = 0.15;
/// A call path with less than this fraction of the total cost is too small to count as a separate kind of request. Its variation is also
/// ignored when deciding whether its caller serves several kinds of request.
const SHARE_MIN: f64 = 0.002;
const KINDS_MAX: usize = 64;
/// A kind of request with at least this fraction of the total cost is treated as the service's main traffic. It is never marked as varying
/// independently of the other requests.
const MOST: f64 = 2.0 / 3.0;

/// The earlier profiles of a service, as sample counts per call path for each time slice.
#[derive(Debug, Default)]
pub struct CostHistory<'a> {
    pub(crate) columns: Vec<&'a CostColumn>,
    /// For each time slice, the total running time of all its processes, in milliseconds.
    times: Vec<f64>,
    /// The ranges of consecutive time slices in `columns` during which the service's code did not change.
    runs: Vec<Range<usize>>,
}

/// How much the ratio of two costs varies over time.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RatioScatter {
    /// Pearson's chi-square statistic, which tests whether the ratio of the two costs is constant over time. Its expected value is about
    /// `freedom + leverage * v`, where `freedom` is the degrees of freedom and `v` is the ratio's relative variance.
    chi_square: f64,
    freedom: f64,
    leverage: f64,
}

impl RatioScatter {
    /// Returns the relative variance of the ratio, without the part that is sampling noise. It can be negative by chance, and is infinite
    /// if there is nothing to compare.
    fn variance(self) -> f64 {
        if self.leverage > 0.0 { (self.chi_square - self.freedom) / self.leverage } else { f64::INFINITY }
    }

    /// Returns a cautious estimate of the relative variance of the ratio, for use in a significance test. The estimate is increased if
    /// there are few time slices, because a few slices can be unusually steady by chance.
    pub(crate) fn cautious_variance(self) -> f64 {
        // Sampling noise alone makes chi-square about equal to its degrees of freedom. The caller accounts for that noise separately, so
        // subtract it here, with a margin of one standard deviation.
        let excess = self.chi_square - self.freedom - (2.0 * self.freedom).sqrt();
        if self.freedom > 0.0 && excess > 0.0 { excess / self.leverage * (1.0 + 6.0 / self.freedom) } else { 0.0 }
    }

    /// Whether the ratio of the two costs varies over time by more than the relative standard deviation `bound`, beyond what sampling noise
    /// can explain.
    fn exceeds(self, bound: f64) -> bool {
        self.freedom > 0.0
            && self.chi_square > self.freedom + 3.0 * (2.0 * self.freedom).sqrt() + bound * bound * self.leverage
    }
}

impl<'a> CostHistory<'a> {
    /// Builds a history from runs of consecutive time slices, one run per version of the code. Each slice comes with the total running
    /// time of its processes, in milliseconds. Kinds of request are found from how costs vary between slices, so this needs several slices.
    pub fn from_runs(runs: impl IntoIterator<Item = Vec<(&'a CostColumn, i64)>>) -> Self {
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

    /// Returns the degrees of freedom: the number of time slices, minus one for each version of the code.
    pub fn count_freedom(&self) -> usize {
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
            // If the ratio is constant, each sample belongs to `one` with the probability `share`, in every time slice. Pearson's
            // chi-square statistic measures how far the slices deviate from that.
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
pub struct WorkKind {
    /// The node ranges of the call paths, ascending and disjoint.
    pub(crate) paths: Vec<Range<usize>>,
    /// The indexes of other kinds of request whose traffic rises and falls much like this one's, the most similar first. They can be used
    /// to estimate the traffic of this kind of request.
    pub(crate) similar: Vec<usize>,
    /// Whether the cost of these call paths rises and falls with the total cost of all other code, as that of a garbage collector does.
    pub(crate) follows_all: bool,
    /// Whether the cost of these call paths clearly rose and fell independently of all other code in earlier profiles.
    pub(crate) has_own_traffic: bool,
    /// Whether this kind of request was inferred from the shape of the call tree, instead of learnt from how costs varied in earlier
    /// profiles.
    pub(crate) is_assumed: bool,
    series: Vec<f64>,
}

impl WorkKind {
    /// Creates a kind of request from given call paths, instead of learning it from earlier profiles. Append it to the list of kinds,
    /// because the last kind that lists a path gets it.
    pub(crate) fn from_paths(paths: Vec<Range<usize>>) -> Self {
        Self { paths, is_assumed: true, ..Self::default() }
    }
}

/// Groups the call paths by the kind of request that they serve: paths whose costs rise and fall together in `history` form one kind. Paths
/// without a cost in `history` belong to no kind.
pub fn learn_kinds(call_paths: &CallPaths, history: &CostHistory<'_>) -> Vec<WorkKind> {
    let nodes = 0..call_paths.count_nodes();
    let all =
        CostColumn::from_node_costs(nodes.map(|node| history.columns.iter().map(|column| column.own(node)).sum()));
    let least = all.total() * SHARE_MIN;
    let mut pieces = cut(call_paths, history, &all, least);
    // Group the subtrees into kinds of request. A subtree joins an existing kind if their costs rise and fall together, and otherwise
    // starts a new kind. Process the costliest first, so that new kinds are started by large subtrees and not by small, noisy ones.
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
                for (sum, count) in kinds[at].series.iter_mut().zip(series) {
                    *sum += count;
                }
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
        // Decide whether the cost of this kind of request varies independently of all other code. A kind with most of the total cost never
        // qualifies. The other code is then only a small remainder, whose noise alone can make the ratio between the two vary.
        kinds[at].has_own_traffic = of_all.exceeds(SIMILAR) && all.cost_of_paths(&kinds[at].paths) < MOST * all.total();
        kinds[at].follows_all =
            of_all.variance() <= similar.first().map_or(f64::INFINITY, |best| best.1).min(TOGETHER * TOGETHER);
        kinds[at].similar = similar.into_iter().map(|(other, _)| other).collect();
        kinds[at].paths.sort_by_key(|path| path.start);
    }
    kinds
}

/// Cuts the call tree into pieces that each serve one kind of request, and returns their node ranges. A subtree stays in one piece if all
/// its costs rise and fall together in `history`. Otherwise its root becomes a piece, and its callees are cut in the same way.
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
