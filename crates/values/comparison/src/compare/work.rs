//! Estimates how the workload (the number of requests or jobs, here called *work*) changed, and divides each function's cost by that
//! change. The estimate comes from *controls*: call paths whose code is presumed unchanged.
//!
//! Every growth in this file is the candidate's number of samples divided by the baseline's. If the candidate covers twice as much time,
//! that ratio is 2 even under a constant load. The ratio for a constant load is called `unchanged`.

use std::ops::Range;

use super::table::{ComparisonRowScope, ComparisonTable, OWN, TOTAL};
use crate::judge::call_paths::{CostColumn, complement, contains, intersect, join_ranges};
use crate::judge::controls::{Controls, RATIO_TOLERANCE};
use crate::judge::growth::CostGrowth;
use crate::judge::kinds::WorkKind;
use crate::judge::noise::{ROBUST_COUNT_MIN, TRIM_STANDARD_ERRORS, Variance, WeightedLevels};

/// The change in traffic is estimated only if the baseline and the candidate have enough code in common. The call paths that occur in both
/// must make up at least this fraction of the baseline's cost.
const COMMON_MIN: f64 = 0.25;
/// The traffic of one kind of request, such as one route, is estimated from groups of its unchanged call paths. At least this many groups
/// are required, so that one changed function is not mistaken for a change in traffic.
///
/// One group is enough if the kind contains the regression, or if the kind was inferred from the shape of the call tree.
const KIND_CONTROLS_MIN: usize = 3;
/// Waiting and memory grow with the number of requests. So more requests explain them unless they grew this many times as much as the CPU
/// time.
pub const BEYOND_TRAFFIC: f64 = 1.3;
/// How much the speed of a shared machine varies over time and between pods, as relative standard deviations. This matters because a slower
/// machine looks like more traffic in profiles.
///
/// Both values are calibrated on recordings under a constant load (`deploy_tests.rs`). In 95 % of those comparisons, the confidence
/// interval correctly includes "no change in traffic".
pub(super) const SPEED_OVER_TIME: f64 = 0.1;
pub(super) const SPEED_BETWEEN_PODS: f64 = 0.07;

/// The cost of a function in the baseline and in the candidate, corrected for the change in traffic.
#[derive(Clone, Copy, Debug)]
pub(super) struct Estimate {
    /// The index of the function in the table.
    pub(super) function: usize,
    /// The function's cost in the baseline, as a fraction of the baseline's total.
    pub(super) before: f64,
    /// What the function would cost in the candidate with the baseline's traffic, as a fraction of the baseline's total.
    pub(super) after: f64,
    /// The factor by which the number of requests that run this function grew, from the baseline to the candidate.
    pub(super) growth: f64,
}

impl Estimate {
    pub(super) fn change(&self) -> f64 {
        self.after - self.before
    }

    pub(super) fn size(&self) -> f64 {
        f64::midpoint(self.before, self.after)
    }
}

/// How the number of requests or jobs of one kind changed from the baseline to the candidate.
pub(super) struct KindGrowth {
    /// The number of requests of this kind in the candidate, divided by their number in the baseline. For example, 1.2 means 20 % more
    /// requests.
    pub(super) growth: f64,
    /// The relative variance of `growth` (its variance divided by its square) that comes from sampling noise.
    pub(super) sampling: f64,
    /// The relative variance of `growth` (its variance divided by its square) that comes from sources other than sampling noise.
    pub(super) variance: f64,
    /// For each row (time slice or process) of the comparison table, the estimated number of requests of this kind, in an arbitrary unit.
    pub(super) rows: Vec<f64>,
    /// `growth` is estimated from groups of call paths that are presumed unchanged. This is the number of those groups.
    pub(super) controls: usize,
}

/// How the overall change in traffic between the baseline and the candidate was determined.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WorkSource {
    /// The change in traffic was estimated from the growth of call paths whose code is presumed unchanged. Those paths act as a control
    /// group. If the user has said that the load was the same, their growth is attributed to a slower or faster machine instead.
    Controls,
    /// The values are waits that grew more than the CPU time, so the change in traffic is taken from the CPU time.
    CpuTime,
    /// The user has said that the load is the same.
    SameLoad,
    /// The values are a state, such as memory in use. A state does not follow the number of requests, so it is compared as it was measured.
    State,
    /// The profiles do not support an estimate, so costs are compared as they were measured.
    Unknown,
}

/// How much growth of the controls can be more traffic.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum WorkLimit {
    /// Any growth.
    Unlimited,
    /// As much as the CPU time grew, which is by this factor.
    CpuGrowth(f64),
    /// None, because the values are waits, and the CPU time is unknown.
    NoGrowth,
}

/// The inputs for estimating how the traffic changed between the baseline and the candidate.
pub(super) struct WorkEvidence<'a> {
    /// The kinds of request, such as those of one route, whose traffic is estimated separately.
    pub(super) kinds: &'a [WorkKind],
    /// The call paths of the largest regression. Their code has changed, so they must not be used to estimate the traffic. `None` if no
    /// regression was searched for.
    pub(super) regression: Option<&'a [Range<usize>]>,
    /// The ratio of the candidate's samples to the baseline's if neither the load nor the code had changed.
    pub(super) unchanged: f64,
    /// Whether the values are snapshots, such as memory in use.
    pub(super) is_state: bool,
    pub(super) limit: WorkLimit,
    /// The largest change in machine speed that is plausible, as the natural logarithm of a factor. For example, 0.1 allows about 10 %
    /// faster or slower. It is set only if the user has said that the baseline and the candidate had the same load.
    pub(super) machine_reach: Option<f64>,
}

/// The estimated change in traffic from the baseline to the candidate, both overall and for each kind of request.
pub(super) struct Work<'a> {
    pub(super) table: &'a ComparisonTable,
    pub(super) source: WorkSource,
    pub(super) unchanged: f64,
    /// The growth in traffic of each kind of request, such as one route. The first entry is the growth of all traffic together. A kind of
    /// request uses that entry too if it has too little unchanged code for a separate estimate.
    pub(super) kinds: Vec<KindGrowth>,
    /// Whether the costs of tested functions leave out the first time slice of the baseline and of the candidate. The processes are still
    /// warming up in that slice.
    pub(super) skips_warm_up: bool,
    /// For each node of the call tree, the index in `kinds` of the kind of request that it serves.
    kind_of_node: Vec<usize>,
    /// For each function, its samples in the baseline, split by kind of request. Each pair holds an index in `kinds` and a sample count. A
    /// function has two lists of pairs: one for its self cost, and one for its cost including callees.
    samples: Vec<[Vec<(usize, f64)>; 2]>,
    /// The indexes of the functions whose code is presumed unchanged. At most a tenth of such a function's self cost may be in call paths
    /// that a regression can inflate. Those are the paths of the regressed function, and of background tasks such as garbage collection.
    pub(super) controls: Vec<usize>,
}

/// Estimates how the traffic changed from the baseline to the candidate. It leaves out the call paths of the largest regression.
struct ControlReader<'a> {
    table: &'a ComparisonTable,
    evidence: &'a WorkEvidence<'a>,
    outside_regression: Vec<Range<usize>>,
}

impl ControlReader<'_> {
    /// Estimates the growth in traffic from the call paths `paths`, which are cut into groups of about equal cost. Returns `None` if that
    /// gives fewer than `least` groups.
    fn measure(&self, paths: &[Range<usize>], least: usize) -> Option<KindGrowth> {
        let [before, after] = &self.table.columns;
        let mut controls = Controls::from_paths(&intersect(paths, &self.outside_regression), [before, after]);
        if controls.count() < least {
            return None;
        }
        let rows = self.table.rows.iter().map(|row| controls.mean_growth(&row.column)).collect();
        controls.keep_agreeing(after, self.evidence.unchanged);
        let (growth, variance) = controls.estimate(after);
        let sampling = (1.0 + 1.0 / growth) / controls.cost();
        Some(KindGrowth {
            growth,
            sampling,
            variance: (variance - sampling).max(0.0),
            rows,
            controls: controls.count(),
        })
    }

    /// Estimates the growth of all traffic together. Returns `None` if too few call paths can be presumed unchanged.
    fn measure_all(&self) -> Option<KindGrowth> {
        let [before, after] = &self.table.columns;
        let common_cost = Controls::from_paths(&self.outside_regression, [before, after]).cost();
        if common_cost < COMMON_MIN * before.cost_of_paths(&self.outside_regression) {
            return None;
        }
        let foreground = complement(&self.table.call_paths.list_background(), before.count_nodes());
        let is_mostly_foreground = before.cost_of_paths(&foreground) * 2.0 > before.total();
        let mut all = self.measure(if is_mostly_foreground { &foreground } else { &self.outside_regression }, 1)?;
        let distance_from_unchanged = (all.growth / self.evidence.unchanged).ln().abs();
        let is_supported = match self.evidence.machine_reach {
            Some(reach) => all.controls >= ROBUST_COUNT_MIN && distance_from_unchanged < reach,
            // The estimate normally needs more than one group of call paths, because the growth of a single group could also mean slower
            // code. A single group is enough only if its cost did not change.
            None => all.controls > 1 || distance_from_unchanged < RATIO_TOLERANCE,
        };
        if self.evidence.regression.is_none() && all.controls >= ROBUST_COUNT_MIN {
            self.measure_by_functions(&mut all);
        }
        is_supported.then_some(all)
    }

    /// Re-estimates the growth in traffic from the self costs of functions instead of from call paths, and stores it in `all`.
    ///
    /// This is needed if the call paths may still contain a regression. Suppose that the allocator became slower. Every call path that
    /// allocates then grows, which looks like more traffic. Among self costs, only the allocator grows, so it stands out as an outlier.
    fn measure_by_functions(&self, all: &mut KindGrowth) {
        let functions = &self.table.functions;
        let own_costs = |side: usize| {
            CostColumn::from_node_costs(functions.iter().map(|function| function.costs[OWN].samples[side]))
        };
        let [before, after] = [0, 1].map(own_costs);
        let controls = Controls::from_paths(&[0..functions.len()], [&before, &after]);
        if controls.count() >= ROBUST_COUNT_MIN {
            (all.growth, all.variance) = controls.estimate(&after);
        }
    }

    /// Whether more traffic can explain the growth of some controls.
    fn is_within_limit(&self, measured: &KindGrowth) -> bool {
        let most = match self.evidence.limit {
            WorkLimit::Unlimited => return true,
            WorkLimit::CpuGrowth(factor) => factor.max(1.0),
            WorkLimit::NoGrowth => 1.0,
        };
        measured.growth <= BEYOND_TRAFFIC * most * self.evidence.unchanged
    }

    /// Returns the change in traffic that the waits and the CPU time both show. `cpu_growth` is the growth factor of the CPU time.
    fn follow_cpu_time(&self, cpu_growth: f64) -> KindGrowth {
        let assumed = self.assume_unchanged(WorkSource::CpuTime);
        let wait_growth =
            self.table.totals[1] / (self.table.totals[0] * self.evidence.unchanged).max(f64::MIN_POSITIVE);
        let shared = cpu_growth.max(wait_growth.min(1.0)).min(wait_growth.max(1.0)).max(1e-9);
        KindGrowth { growth: shared * assumed.growth, variance: assumed.variance + SPEED_OVER_TIME.powi(2), ..assumed }
    }

    /// Returns an estimate which says that the traffic did not change. Costs that are corrected with it stay as they were measured.
    fn assume_unchanged(&self, source: WorkSource) -> KindGrowth {
        let table = self.table;
        let rows = table.rows.iter().map(|row| row.column.total()).collect();
        // Decide whether the variance of the total cost must be added to the t-tests. If the traffic is unknown, each time slice's total
        // cost is used instead. The t-tests then see only each function's share of that total, and miss the noise of the total itself. So
        // compute that noise here, from the total of each slice relative to the mean. If the load is known to be the same, the t-tests
        // already include it.
        let relative_totals = |side: usize| {
            let level = |(column, process_ms): (&CostColumn, i64)| column.total() / process_ms.max(1) as f64;
            let levels: Vec<_> = table.columns_of(ComparisonRowScope::Slice(side)).map(level).collect();
            let mean = levels.iter().sum::<f64>() / levels.len() as f64;
            WeightedLevels::from_levels(levels.iter().map(|level| level / mean))
        };
        let variance = match source {
            WorkSource::Unknown | WorkSource::State | WorkSource::CpuTime => {
                Variance::from_slices(&[0, 1].map(relative_totals)).value
            }
            _ => 0.0,
        };
        KindGrowth { growth: self.evidence.unchanged, sampling: 0.0, variance, rows, controls: 0 }
    }

    /// Estimates the growth in traffic for each kind of request, such as one route. Each returned entry holds call paths and their growth.
    /// If a call path is in several entries, the last entry applies to it.
    fn measure_kinds(&self) -> Vec<(&[Range<usize>], KindGrowth)> {
        let mut measured = Vec::new();
        for kind in self.evidence.kinds {
            let has_regression = !intersect(&kind.paths, self.evidence.regression.unwrap_or_default()).is_empty();
            let least = if has_regression || kind.is_assumed { 1 } else { KIND_CONTROLS_MIN };
            let Some(whole) = self.measure(&kind.paths, least) else { continue };
            let growth_of_whole = whole.growth;
            measured.push((&kind.paths[..], whole));
            // Call paths are grouped into one kind of request if their costs rose and fell together in earlier profiles. That can happen to
            // two routes by chance. So if a subtree grew clearly differently from its kind as a whole, estimate its traffic separately.
            for piece in kind.paths.chunks(1).filter(|piece| piece[0].len() >= ROBUST_COUNT_MIN) {
                let Some(own) = self.measure(piece, ROBUST_COUNT_MIN) else { continue };
                let variance = own.variance + 2.0 / self.table.columns[0].cost_of_paths(piece);
                if (own.growth / growth_of_whole).ln().powi(2) > TRIM_STANDARD_ERRORS * TRIM_STANDARD_ERRORS * variance
                {
                    measured.push((piece, own));
                }
            }
        }
        measured.retain(|(_, growth)| self.is_within_limit(growth));
        measured
    }
}

impl<'a> Work<'a> {
    pub(super) fn new(table: &'a ComparisonTable, evidence: &WorkEvidence<'_>) -> Self {
        let nodes = table.call_paths.count_nodes();
        let regression = evidence.regression.unwrap_or_default();
        let reader = ControlReader { table, evidence, outside_regression: complement(regression, nodes) };

        let measured = reader.measure_all().filter(|_| !evidence.is_state || evidence.machine_reach.is_some());
        let measured = measured.filter(|all| reader.is_within_limit(all));
        let assume = |source: WorkSource| (source, reader.assume_unchanged(source));
        let (source, all) = match (measured, evidence.limit) {
            (Some(all), _) => (WorkSource::Controls, all),
            (None, _) if evidence.machine_reach.is_some() => assume(WorkSource::SameLoad),
            (None, _) if evidence.is_state => assume(WorkSource::State),
            (None, WorkLimit::CpuGrowth(factor)) => (WorkSource::CpuTime, reader.follow_cpu_time(factor)),
            (None, _) => assume(WorkSource::Unknown),
        };
        let mut kinds = vec![all];
        let mut kind_of_node = vec![0; nodes];
        if !matches!(source, WorkSource::Unknown | WorkSource::CpuTime) {
            for (paths, growth) in reader.measure_kinds() {
                for path in paths {
                    kind_of_node[path.clone()].fill(kinds.len());
                }
                kinds.push(growth);
            }
        }

        let mut samples = vec![[Vec::new(), Vec::new()]; table.functions.len()];
        for kind in 0..kinds.len() {
            let counts_by_function = table.count_samples_in(0, |node| kind_of_node[node] == kind);
            for (lists, counts) in samples.iter_mut().zip(counts_by_function) {
                for by in [OWN, TOTAL].into_iter().filter(|by| counts[*by] > 0.0) {
                    lists[by].push((kind, counts[by]));
                }
            }
        }

        // List the call paths that cannot indicate traffic: the regression and the runtime's background tasks. Shared functions that these
        // paths call, such as the allocator, grow with them, and so must not count as unchanged code.
        let disturbed = join_ranges([regression, &table.call_paths.list_background()].concat());
        let in_disturbed = [0, 1].map(|side| table.count_samples_in(side, |node| contains(&disturbed, node)));
        let is_control = |function: &usize| {
            let samples = table.functions[*function].costs[OWN].samples;
            source != WorkSource::CpuTime
                && samples[0] > 0.0
                && (0..2).all(|side| in_disturbed[side][*function][OWN] * 10.0 <= samples[side])
        };
        let controls = (0..table.functions.len()).filter(is_control).collect();
        let unchanged = evidence.unchanged;
        Self { table, source, unchanged, kinds, skips_warm_up: false, kind_of_node, samples, controls }
    }

    /// Returns the traffic growth of each kind of request, paired with that kind's share of the baseline's cost.
    ///
    /// The first pair is the fallback, with the growth of all traffic together. Its share covers the kinds that have no estimate of their
    /// own, and background tasks such as garbage collection.
    pub(super) fn list_shares(&self) -> Vec<(&KindGrowth, f64)> {
        let before = &self.table.columns[0];
        let background = self.table.call_paths.list_background();
        let mut shares: Vec<_> = self.kinds.iter().map(|kind| (kind, 0.0)).collect();
        for (node, kind) in self.kind_of_node.iter().enumerate() {
            let kind = if contains(&background, node) { 0 } else { *kind };
            shares[kind].1 += before.own(node) / before.total();
        }
        shares
    }

    /// Lists the kinds of request that run a function, each with its share of the function's cost in the baseline.
    pub(super) fn split(&self, function: usize, by: usize) -> Vec<(&KindGrowth, f64)> {
        let sum = self.table.functions[function].costs[by].samples[0];
        if sum < 1e-9 {
            return vec![(&self.kinds[0], 1.0)];
        }
        self.samples[function][by].iter().map(|(kind, count)| (&self.kinds[*kind], count / sum)).collect()
    }

    pub(super) fn name(&self, estimate: Estimate) -> String {
        self.table.functions[estimate.function].name.clone()
    }

    /// Returns the samples of the call paths `paths` in the candidate, and how many samples they would have if only the traffic had
    /// changed.
    pub(super) fn measure(&self, paths: &[Range<usize>]) -> CostGrowth {
        let expect = |node: usize| self.table.columns[0].own(node) * self.kinds[self.kind_of_node[node]].growth;
        CostGrowth {
            actual: self.table.columns[1].cost_of_paths(paths),
            expected: paths.iter().flat_map(Range::clone).map(expect).sum(),
        }
    }

    /// Returns a function's cost per unit of traffic in each time slice or process, separately for the baseline and the candidate. In both,
    /// the first `skipped` slices or processes are left out. Returns `None` if the function is too cheap to get a t-test.
    pub(super) fn rows(
        &self,
        function: usize,
        by: usize,
        row: fn(usize) -> ComparisonRowScope,
        skipped: usize,
    ) -> Option<[WeightedLevels; 2]> {
        let costs = self.table.samples_in_rows(function, by)?;
        let kinds = self.split(function, by);
        let with_work = |at: usize| (costs[at], kinds.iter().map(|(kind, share)| share * kind.rows[at]).sum());
        Some([0, 1].map(|side| WeightedLevels::new(self.table.positions_of(row(side)).skip(skipped).map(with_work))))
    }

    pub(super) fn estimate(&self, function: usize, by: usize) -> Estimate {
        let growth: f64 = self.split(function, by).iter().map(|(kind, share)| kind.growth * share).sum();
        let mut costs =
            self.table.functions[function].costs[by].samples.map(|samples| samples / self.table.totals[0].max(1e-9));
        if self.skips_warm_up
            && let [Some(all), Some(warm)] =
                [0, 1].map(|skipped| self.rows(function, by, ComparisonRowScope::Slice, skipped))
        {
            for side in 0..2 {
                costs[side] *= warm[side].mean() / all[side].mean().max(f64::MIN_POSITIVE);
            }
        }
        Estimate { function, before: costs[0], after: costs[1] / growth, growth }
    }

    /// Returns the measured change of a function's cost, without the correction for traffic, as a fraction of the baseline's total.
    pub(super) fn undo_estimate(&self, estimate: Estimate) -> f64 {
        estimate.after * estimate.growth / self.unchanged - estimate.before
    }
}
