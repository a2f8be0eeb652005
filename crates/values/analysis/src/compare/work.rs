//! Applies the work that the controls of each kind show to every function of a comparison.

use std::ops::Range;

use super::table::{OWN, Row, TOTAL, Table};
use crate::judge::call_paths::{Column, complement, contains, intersect};
use crate::judge::controls::Controls;
use crate::judge::growth::Growth;
use crate::judge::kinds::Kind;
use crate::judge::noise::{ENOUGH, Rows, TRIM};

/// Controls speak for all work only if they have this part of the cost.
const COMMON_MIN: f64 = 0.25;

/// What a function costs for the same work.
#[derive(Clone, Copy, Debug)]
pub(super) struct Estimate {
    /// Its position in the table.
    pub(super) function: usize,
    /// Its cost in the baseline, as a fraction of the baseline's total.
    pub(super) before: f64,
    /// Its cost in the candidate at the baseline's work, in the same unit.
    pub(super) after: f64,
    /// The factor by which its work grew.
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

/// The work of one kind, as a multiple of the baseline's.
pub(super) struct KindOfWork {
    pub(super) growth: f64,
    /// The relative variance of `growth` beyond the noise of sampling.
    pub(super) variance: f64,
    /// In each row of the table.
    pub(super) rows: Vec<f64>,
    /// How many controls show it.
    pub(super) controls: usize,
}

/// The work of both sides.
pub(super) struct Work<'a> {
    pub(super) table: &'a Table,
    /// The first is all work together. It is used for kinds without controls.
    pub(super) kinds: Vec<KindOfWork>,
    /// Whether the first slice of each side is left out of tested functions, because its processes are new.
    pub(super) skips_warm_up: bool,
    /// Whether the load is taken as equal instead of being read from the controls.
    pub(super) is_known: bool,
    kind_of_node: Vec<usize>,
    /// For the own and the total cost of each function: the kinds in which it has samples in the baseline, with their number.
    samples: Vec<[Vec<(usize, f64)>; 2]>,
    /// The functions that have little of their own cost within the regression.
    pub(super) controls: Vec<usize>,
}

impl<'a> Work<'a> {
    /// The paths of a `regression` are not controls; it is `None` if none was searched for. Under the same load, the samples grow by `unchanged`.
    ///
    /// If the load is known to be the same, `machine` is the logarithm of the factor by which the speed of the machine can differ.
    /// Controls that stay within it show that speed.
    pub(super) fn new(
        table: &'a Table,
        kinds: &[Kind],
        regression: Option<&[Range<usize>]>,
        unchanged: f64,
        machine: Option<f64>,
    ) -> Self {
        let (sides, nodes) = ([&table.columns[0], &table.columns[1]], table.call_paths.count_nodes());
        let (was_searched, regression) = (regression.is_some(), regression.unwrap_or_default());
        let others = complement(regression, nodes);
        let measure = |paths: &[Range<usize>], least: usize| {
            let mut controls = Controls::of(&intersect(paths, &others), sides);
            (controls.count() >= least).then(|| {
                let rows = table.rows.iter().map(|row| controls.mean_growth(&row.1)).collect();
                controls.settle(sides[1], unchanged);
                let (growth, variance) = controls.estimate(sides[1]);
                // The rows show the noise of sampling.
                let variance = (variance - (1.0 + 1.0 / growth) / controls.cost()).max(0.0);
                KindOfWork { growth, variance, rows, controls: controls.count() }
            })
        };
        let is_plausible = |all: &KindOfWork| {
            machine.is_none_or(|reach| all.controls >= ENOUGH && (all.growth / unchanged).ln().abs() < reach)
        };
        let is_common = Controls::of(&others, sides).cost() >= COMMON_MIN * sides[0].of_all(&others);
        let measured = measure(&others, 1).filter(|all| is_common && is_plausible(all));
        let is_known = machine.is_some() && measured.is_none();
        // If the sides have little in common, only their shares can be compared.
        let mut all = measured.unwrap_or_else(|| KindOfWork {
            growth: if is_known { unchanged } else { table.totals[1].max(1e-9) / table.totals[0].max(1e-9) },
            variance: 0.0,
            rows: table.rows.iter().map(|row| row.1.total()).collect(),
            controls: 0,
        });
        // Without a search for a regression, a callee that grew in all stacks would pass for work. So functions are the controls.
        if !was_searched && all.controls >= ENOUGH {
            let [before, after] =
                [0, 1].map(|side| Column::of_nodes(table.functions.iter().map(|(_, costs)| costs[OWN].samples[side])));
            let controls = Controls::of(&[0..table.functions.len()], [&before, &after]);
            if controls.count() >= ENOUGH {
                (all.growth, all.variance) = controls.estimate(&after);
            }
        }
        let (mut all, mut kind_of_node) = (vec![all], vec![0; nodes]);
        let mut assign = |paths: &[Range<usize>], kind: KindOfWork| {
            paths.iter().for_each(|path| kind_of_node[path.clone()].fill(all.len()));
            all.push(kind);
        };
        for Kind { paths, is_assumed, .. } in kinds {
            let is_regressed = !intersect(paths, regression).is_empty();
            let Some(whole) = measure(paths, if is_regressed || *is_assumed { 1 } else { 3 }) else { continue };
            let growth = whole.growth;
            assign(paths, whole);
            // Two kinds of request can move together for a while by chance. If they part between the sides, each has its own work.
            for piece in paths.chunks(1).filter(|piece| piece[0].len() >= ENOUGH) {
                let parts = |own: &KindOfWork| {
                    (own.growth / growth).ln().powi(2) > TRIM * TRIM * (own.variance + 2.0 / sides[0].of_all(piece))
                };
                measure(piece, ENOUGH).filter(parts).into_iter().for_each(|own| assign(piece, own));
            }
        }
        let mut samples = vec![[Vec::new(), Vec::new()]; table.functions.len()];
        for kind in 0..all.len() {
            for (lists, counts) in samples.iter_mut().zip(table.count_samples_in(|node| kind_of_node[node] == kind)) {
                [OWN, TOTAL]
                    .into_iter()
                    .filter(|by| counts[*by] > 0.0)
                    .for_each(|by| lists[by].push((kind, counts[by])));
            }
        }
        let regressed = table.count_samples_in(|node| contains(regression, node));
        let is_control = |at: &usize| regressed[*at][OWN] * 10.0 < table.functions[*at].1[OWN].samples[0];
        let controls = (0..regressed.len()).filter(is_control).collect();
        Self { table, kinds: all, skips_warm_up: false, is_known, kind_of_node, samples, controls }
    }

    /// Lists the kinds of work that a function does, each with its part of the function's cost in the baseline.
    pub(super) fn split(&self, function: usize, by: usize) -> Vec<(&KindOfWork, f64)> {
        match (&self.samples[function][by], self.table.functions[function].1[by].samples[0]) {
            (_, ..1e-9) => vec![(&self.kinds[0], 1.0)],
            (kinds, sum) => kinds.iter().map(|(kind, count)| (&self.kinds[*kind], count / sum)).collect(),
        }
    }

    pub(super) fn name(&self, estimate: Estimate) -> String {
        self.table.functions[estimate.function].0.clone()
    }

    /// The samples of some paths in the candidate, and those that their work explains.
    pub(super) fn measure(&self, paths: &[Range<usize>]) -> Growth {
        let expect = |node: usize| self.table.columns[0].own(node) * self.kinds[self.kind_of_node[node]].growth;
        Growth {
            actual: self.table.columns[1].of_all(paths),
            expected: paths.iter().flat_map(Range::clone).map(expect).sum(),
        }
    }

    /// The cost per work of a tested function in the slices or processes of each side, without the first `skipped`.
    pub(super) fn rows(&self, function: usize, by: usize, row: fn(usize) -> Row, skipped: usize) -> Option<[Rows; 2]> {
        let (costs, parts) = (self.table.functions[function].1[by].rows.as_ref()?, self.split(function, by));
        let with_work = |at: usize| (costs[at], parts.iter().map(|(kind, part)| part * kind.rows[at]).sum());
        Some([0, 1].map(|side| Rows::new(self.table.positions_of(row(side)).skip(skipped).map(with_work))))
    }

    pub(super) fn estimate(&self, function: usize, by: usize) -> Estimate {
        let growth: f64 = self.split(function, by).iter().map(|(kind, part)| kind.growth * part).sum();
        let mut costs = self.table.functions[function].1[by].samples.map(|it| it / self.table.totals[0].max(1e-9));
        if self.skips_warm_up
            && let [Some(all), Some(warm)] = [0, 1].map(|skipped| self.rows(function, by, Row::Slice, skipped))
        {
            (0..2).for_each(|side| costs[side] *= warm[side].mean() / all[side].mean().max(f64::MIN_POSITIVE));
        }
        Estimate { function, before: costs[0], after: costs[1] / growth, growth }
    }
}
