//! Estimates the change of work from unchanged call paths, and divides each function's cost by it.
//!
//! All growths in this file are ratios of sample counts, candidate to baseline. The sides can differ in length, so an unchanged load
//! has a ratio other than 1. That ratio is called `unchanged`.

use std::ops::Range;

use super::table::{OWN, Row, TOTAL, Table};
use crate::judge::call_paths::{CostColumn, complement, contains, intersect, join_ranges};
use crate::judge::controls::{Controls, RATIO_TOLERANCE};
use crate::judge::growth::CostGrowth;
use crate::judge::kinds::WorkKind;
use crate::judge::noise::{ROBUST_COUNT_MIN, TRIM_STANDARD_ERRORS, Variance, WeightedLevels};

/// The work is estimated only if the call paths that both sides have make up this fraction of the baseline's cost.
const COMMON_MIN: f64 = 0.25;
/// Minimum number of controls for a kind of work that was learnt from the history. With fewer, one changed function
/// could be mistaken for a change of the work.
const KIND_CONTROLS_MIN: usize = 3;

/// The cost of a function on both sides, corrected for the change of work.
#[derive(Clone, Copy, Debug)]
pub(super) struct Estimate {
    /// The index of the function in the table.
    pub(super) function: usize,
    /// The function's cost in the baseline, as a fraction of the baseline's total.
    pub(super) before: f64,
    /// The function's cost in the candidate, scaled to the baseline's amount of work, as a fraction of the baseline's
    /// total.
    pub(super) after: f64,
    /// The factor by which the function's work grew.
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

/// How the work of one kind changed.
pub(super) struct KindGrowth {
    /// The work as a multiple of the baseline's.
    pub(super) growth: f64,
    /// The relative variance of `growth` that sampling causes.
    pub(super) sampling: f64,
    /// The relative variance of `growth` from causes other than sampling.
    pub(super) variance: f64,
    /// The work in each row of the table.
    pub(super) rows: Vec<f64>,
    /// The number of bundles of controls from which `growth` was estimated.
    pub(super) controls: usize,
}

/// How the change of the overall work was determined.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WorkSource {
    /// The change is estimated from controls (call paths that are presumed unchanged). Under the same load, they
    /// measure the speed of the machine.
    Controls,
    /// The user has said that the load is the same.
    SameLoad,
    /// The profiles do not support an estimate, so costs are compared as they were measured.
    Unknown,
}

/// The inputs for estimating the change of work.
pub(super) struct WorkEvidence<'a> {
    /// The kinds of work that get a separate estimate.
    pub(super) kinds: &'a [WorkKind],
    /// The paths of the largest regression, which must not serve as controls. `None` if none was searched for.
    pub(super) regression: Option<&'a [Range<usize>]>,
    /// The ratio of the candidate's samples to the baseline's if neither the load nor the code had changed.
    pub(super) unchanged: f64,
    /// Set if the user has said that the load is the same. It is the logarithm of the largest factor by which the speed of the machine can
    /// differ.
    pub(super) machine_reach: Option<f64>,
}

/// The estimated change of work between the two sides, overall and for each kind of work.
pub(super) struct Work<'a> {
    pub(super) table: &'a Table,
    pub(super) source: WorkSource,
    pub(super) unchanged: f64,
    /// The growth of each kind of work. The first entry is for all work together, and also applies to kinds without controls.
    pub(super) kinds: Vec<KindGrowth>,
    /// Whether tested functions ignore the first slice of each side, in which the processes are still warming up.
    pub(super) skips_warm_up: bool,
    /// For each node of the call paths, its position in `kinds`.
    kind_of_node: Vec<usize>,
    /// For the own and the total cost of each function: the kinds in which it has samples in the baseline, with their number.
    samples: Vec<[Vec<(usize, f64)>; 2]>,
    /// The functions that have little of their own cost within the regression or the background work of the runtime.
    pub(super) controls: Vec<usize>,
}

/// Estimates the growth of work from the call paths that are not part of the regression.
struct ControlReader<'a> {
    table: &'a Table,
    evidence: &'a WorkEvidence<'a>,
    outside_regression: Vec<Range<usize>>,
}

impl ControlReader<'_> {
    /// Estimates the growth of the work in `paths`. Returns `None` if they have fewer than `least` bundles of controls.
    fn measure(&self, paths: &[Range<usize>], least: usize) -> Option<KindGrowth> {
        let [before, after] = &self.table.columns;
        let mut controls = Controls::from_paths(&intersect(paths, &self.outside_regression), [before, after]);
        if controls.count() < least {
            return None;
        }
        let rows = self.table.rows.iter().map(|(_, column, _)| controls.mean_growth(column)).collect();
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

    /// Estimates the growth of all work together. Returns `None` if there are too few reliable controls.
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
            // A single control cannot show a change of the work, because its own code may have changed. But it can confirm that the load is
            // unchanged.
            None => all.controls > 1 || distance_from_unchanged < RATIO_TOLERANCE,
        };
        if self.evidence.regression.is_none() && all.controls >= ROBUST_COUNT_MIN {
            self.measure_by_functions(&mut all);
        }
        is_supported.then_some(all)
    }

    /// Re-estimates the growth with the own costs of functions as controls, instead of call paths. This is needed if no
    /// regression was searched for, because a callee that grew in all stacks would be mistaken for more work.
    fn measure_by_functions(&self, all: &mut KindGrowth) {
        let functions = &self.table.functions;
        let own_costs =
            |side: usize| CostColumn::from_node_costs(functions.iter().map(|(_, costs)| costs[OWN].samples[side]));
        let [before, after] = [0, 1].map(own_costs);
        let controls = Controls::from_paths(&[0..functions.len()], [&before, &after]);
        if controls.count() >= ROBUST_COUNT_MIN {
            (all.growth, all.variance) = controls.estimate(&after);
        }
    }

    /// Returns a growth that assumes unchanged work, so that all costs stay as they were measured.
    fn assume_unchanged(&self, source: WorkSource) -> KindGrowth {
        let table = self.table;
        let rows = table.rows.iter().map(|(_, column, _)| column.total()).collect();
        // The tests compare shares within each row, so the noise of the total must be added here. Under the same load,
        // the tests add it themselves.
        let relative_totals = |side: usize| {
            let level = |(column, process_ms): (&CostColumn, i64)| column.total() / process_ms.max(1) as f64;
            let levels = Vec::from_iter(table.columns_of(Row::Slice(side)).map(level));
            let mean = levels.iter().sum::<f64>() / levels.len() as f64;
            WeightedLevels::from_levels(levels.iter().map(|level| level / mean))
        };
        let variance = match source {
            WorkSource::Unknown => Variance::from_slices(&[0, 1].map(relative_totals)).value,
            _ => 0.0,
        };
        KindGrowth { growth: self.evidence.unchanged, sampling: 0.0, variance, rows, controls: 0 }
    }

    /// Lists the paths that have an estimate of their own. If several entries have the same path, the last one applies.
    fn measure_kinds(&self) -> Vec<(&[Range<usize>], KindGrowth)> {
        let mut measured = Vec::new();
        for kind in self.evidence.kinds {
            let has_regression = !intersect(&kind.paths, self.evidence.regression.unwrap_or_default()).is_empty();
            let least = if has_regression || kind.is_assumed { 1 } else { KIND_CONTROLS_MIN };
            let Some(whole) = self.measure(&kind.paths, least) else { continue };
            let growth_of_whole = whole.growth;
            measured.push((&kind.paths[..], whole));
            // Two kinds of request can move together for a while by chance. If they diverge between the sides, each gets its own estimate.
            for piece in kind.paths.chunks(1).filter(|piece| piece[0].len() >= ROBUST_COUNT_MIN) {
                let Some(own) = self.measure(piece, ROBUST_COUNT_MIN) else { continue };
                let variance = own.variance + 2.0 / self.table.columns[0].cost_of_paths(piece);
                if (own.growth / growth_of_whole).ln().powi(2) > TRIM_STANDARD_ERRORS * TRIM_STANDARD_ERRORS * variance
                {
                    measured.push((piece, own));
                }
            }
        }
        measured
    }
}

impl<'a> Work<'a> {
    pub(super) fn new(table: &'a Table, evidence: &WorkEvidence<'_>) -> Self {
        let nodes = table.call_paths.count_nodes();
        let regression = evidence.regression.unwrap_or_default();
        let reader = ControlReader { table, evidence, outside_regression: complement(regression, nodes) };

        let measured = reader.measure_all();
        let source = match (&measured, evidence.machine_reach) {
            (Some(_), _) => WorkSource::Controls,
            (None, Some(_)) => WorkSource::SameLoad,
            (None, None) => WorkSource::Unknown,
        };
        let mut kinds = vec![measured.unwrap_or_else(|| reader.assume_unchanged(source))];
        let mut kind_of_node = vec![0; nodes];
        if source != WorkSource::Unknown {
            for (paths, growth) in reader.measure_kinds() {
                paths.iter().for_each(|path| kind_of_node[path.clone()].fill(kinds.len()));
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

        // A regression often calls shared functions, such as the allocator. Those grow too, so they cannot be controls.
        let disturbed = join_ranges([regression, &table.call_paths.list_background()].concat());
        let in_disturbed = [0, 1].map(|side| table.count_samples_in(side, |node| contains(&disturbed, node)));
        let is_control = |function: &usize| {
            let samples = table.functions[*function].1[OWN].samples;
            samples[0] > 0.0 && (0..2).all(|side| in_disturbed[side][*function][OWN] * 10.0 <= samples[side])
        };
        let controls = (0..table.functions.len()).filter(is_control).collect();
        let unchanged = evidence.unchanged;
        Self { table, source, unchanged, kinds, skips_warm_up: false, kind_of_node, samples, controls }
    }

    /// Lists each kind with its share of the baseline's cost. The background work of the runtime counts as a part of all work.
    pub(super) fn list_shares(&self) -> Vec<(&KindGrowth, f64)> {
        let before = &self.table.columns[0];
        let background = self.table.call_paths.list_background();
        let mut shares = Vec::from_iter(self.kinds.iter().map(|kind| (kind, 0.0)));
        for (node, kind) in self.kind_of_node.iter().enumerate() {
            let kind = if contains(&background, node) { 0 } else { *kind };
            shares[kind].1 += before.own(node) / before.total();
        }
        shares
    }

    /// Lists the kinds of work that a function does, each with its share of the function's cost in the baseline.
    pub(super) fn split(&self, function: usize, by: usize) -> Vec<(&KindGrowth, f64)> {
        let sum = self.table.functions[function].1[by].samples[0];
        if sum < 1e-9 {
            return vec![(&self.kinds[0], 1.0)];
        }
        self.samples[function][by].iter().map(|(kind, count)| (&self.kinds[*kind], count / sum)).collect()
    }

    pub(super) fn name(&self, estimate: Estimate) -> String {
        self.table.functions[estimate.function].0.clone()
    }

    /// Returns the samples of `paths` in the candidate, and the number of samples that the change of work alone would
    /// explain.
    pub(super) fn measure(&self, paths: &[Range<usize>]) -> CostGrowth {
        let expect = |node: usize| self.table.columns[0].own(node) * self.kinds[self.kind_of_node[node]].growth;
        CostGrowth {
            actual: self.table.columns[1].cost_of_paths(paths),
            expected: paths.iter().flat_map(Range::clone).map(expect).sum(),
        }
    }

    /// Returns the cost per unit of work of a tested function in each slice or process of both sides, leaving out the
    /// first `skipped` rows.
    pub(super) fn rows(
        &self,
        function: usize,
        by: usize,
        row: fn(usize) -> Row,
        skipped: usize,
    ) -> Option<[WeightedLevels; 2]> {
        let costs = self.table.functions[function].1[by].rows.as_ref()?;
        let kinds = self.split(function, by);
        let with_work = |at: usize| (costs[at], kinds.iter().map(|(kind, share)| share * kind.rows[at]).sum());
        Some([0, 1].map(|side| WeightedLevels::new(self.table.positions_of(row(side)).skip(skipped).map(with_work))))
    }

    pub(super) fn estimate(&self, function: usize, by: usize) -> Estimate {
        let growth: f64 = self.split(function, by).iter().map(|(kind, share)| kind.growth * share).sum();
        let mut costs =
            self.table.functions[function].1[by].samples.map(|samples| samples / self.table.totals[0].max(1e-9));
        if self.skips_warm_up
            && let [Some(all), Some(warm)] = [0, 1].map(|skipped| self.rows(function, by, Row::Slice, skipped))
        {
            (0..2).for_each(|side| costs[side] *= warm[side].mean() / all[side].mean().max(f64::MIN_POSITIVE));
        }
        Estimate { function, before: costs[0], after: costs[1] / growth, growth }
    }

    /// Returns the change of a function without the correction for work, as a fraction of the baseline's total.
    pub(super) fn undo_estimate(&self, estimate: Estimate) -> f64 {
        estimate.after * estimate.growth / self.unchanged - estimate.before
    }
}
