//! What a comparison needs to know about one side: the cost of its functions in all, over time, and in its processes.

use std::collections::{BTreeMap, BTreeSet};

use flamelake_model::TimestampMs;
use flamelake_model::function_series::{FunctionSeries, FunctionValue};

use super::work::ANCHORS_MAX;
use crate::reading::Reading;

/// The spread between processes is taken from at most this many processes of a side.
const PROCESSES_MAX: usize = 64;

/// Everything that is known about one side.
#[derive(Clone, Debug, Default)]
pub struct Observations {
    /// What people call the side, such as its version. It may be empty.
    pub name: String,
    /// The rate or average of the whole side, or `None` if it has no profiles.
    pub reading: Option<Reading>,
    /// The exact cost of every function.
    pub sums: Sums,
    /// The functions to test, with one row per step in time.
    pub steps: Table,
    /// The same functions, with one row for each process of [`Self::sample_processes`].
    pub by_process: Table,
    /// All processes of the side.
    pub processes: Vec<ProcessCost>,
}

/// The cost of one process.
#[derive(Clone, Debug, Default)]
pub struct ProcessCost {
    /// Identifies the process on both sides.
    pub fingerprint: u64,
    /// Its part of the side's cost, in any unit that all processes of the side share.
    pub cost: f64,
    /// Its rate or state at consecutive times.
    pub levels: Vec<f64>,
}

impl Observations {
    /// Returns the processes that the other side does not have. Only these bring noise of their own, because the peculiarities of a
    /// process that is on both sides cancel out.
    pub(super) fn own_processes(&self, other: &Self) -> Vec<&ProcessCost> {
        let shared: BTreeSet<u64> = other.processes.iter().map(|process| process.fingerprint).collect();
        self.processes.iter().filter(|process| process.cost > 0.0 && !shared.contains(&process.fingerprint)).collect()
    }

    /// Returns the fingerprints of the processes that [`Self::by_process`] should hold. They are spread evenly from the cheapest to the
    /// costliest, so that the work of a comparison does not grow with the size of a fleet.
    pub fn sample_processes(&self, other: &Self) -> BTreeSet<u64> {
        let mut own = self.own_processes(other);
        if own.len() < 2 {
            return BTreeSet::new();
        }
        own.sort_by(|left, right| right.cost.total_cmp(&left.cost));
        own.iter().step_by(own.len().div_ceil(PROCESSES_MAX)).map(|process| process.fingerprint).collect()
    }

    /// The fraction of the variance of one process that remains in the side's mean: `1 / n` for `n` equal processes of its own.
    pub(super) fn process_weight(&self, other: &Self) -> f64 {
        let whole: f64 = self.processes.iter().map(|process| process.cost.max(0.0)).sum();
        self.own_processes(other).iter().map(|process| (process.cost / whole).powi(2)).sum()
    }
}

/// The own and the total cost of a function.
#[derive(Clone, Debug, Default)]
struct Costs<T> {
    own: T,
    total: T,
}

impl<T> Costs<T> {
    fn by(&self, by: FunctionValue) -> &T {
        match by {
            FunctionValue::Own => &self.own,
            FunctionValue::Total => &self.total,
        }
    }
}

/// The weighted sums of all functions of a side.
#[derive(Clone, Debug, Default)]
pub struct Sums {
    whole: f64,
    functions: BTreeMap<String, Costs<f64>>,
}

impl Sums {
    /// Adds profiles that weigh alike. `weight` turns their sums into their part of the side's rate or average.
    pub fn add(&mut self, series: &FunctionSeries, weight: f64) {
        let totals = series.totals.iter().flat_map(|totals| &totals.points);
        self.whole += weight * totals.map(|point| point.value.max(0) as f64).sum::<f64>();
        for function in &series.functions {
            let costs = self.functions.entry(function.function.clone()).or_default();
            for point in &function.points {
                costs.own += weight * point.self_value.max(0) as f64;
                costs.total += weight * point.total.max(0) as f64;
            }
        }
    }

    /// Number of functions.
    pub fn count_functions(&self) -> usize {
        self.functions.len()
    }

    /// Chooses at most `max` functions to test: those with the largest share on either side. The functions with the most cost of their
    /// own come first in any case, because the work is estimated from them.
    pub fn costliest(sides: [&Self; 2], by: FunctionValue, max: usize) -> BTreeSet<String> {
        let mut chosen = BTreeSet::new();
        let anchors = Self::rank(sides, FunctionValue::Own).into_iter().take(ANCHORS_MAX.min(max / 2));
        for name in anchors.chain(Self::rank(sides, by)) {
            if chosen.len() < max {
                chosen.insert(name.to_owned());
            }
        }
        chosen
    }

    /// Lists the functions that have any cost, by their larger share. Ties are ordered by name.
    pub(super) fn rank(sides: [&Self; 2], by: FunctionValue) -> Vec<&str> {
        let names: BTreeSet<&str> = sides.iter().flat_map(|side| side.functions.keys().map(String::as_str)).collect();
        let with_share = |name| (name, sides[0].share(name, by).max(sides[1].share(name, by)));
        let mut ranked: Vec<(&str, f64)> =
            names.into_iter().map(with_share).filter(|(_, share)| *share > 0.0).collect();
        ranked.sort_by(|(_, left), (_, right)| right.total_cmp(left));
        ranked.into_iter().map(|(name, _)| name).collect()
    }

    /// The cost of a function as a fraction of the side's total.
    pub(super) fn share(&self, name: &str, by: FunctionValue) -> f64 {
        self.functions.get(name).filter(|_| self.whole > 0.0).map_or(0.0, |costs| costs.by(by) / self.whole)
    }
}

/// The weighted costs of functions in rows, which are steps in time or processes. Rows without any cost do not exist.
#[derive(Clone, Debug, Default)]
pub struct Table {
    totals: Vec<f64>,
    functions: BTreeMap<String, Costs<Vec<f64>>>,
}

impl Table {
    /// Makes one row per timestamp. Each part has its weight, as in [`Sums::add`].
    pub fn by_time(parts: &[(FunctionSeries, f64)]) -> Self {
        Self::of(parts, |_, timestamp| timestamp)
    }

    /// Makes one row per group.
    pub fn by_group(parts: &[(FunctionSeries, f64)]) -> Self {
        Self::of(parts, |group, _| group)
    }

    fn of<'a, K: Ord>(
        parts: &'a [(FunctionSeries, f64)],
        key: impl Fn(&'a [Option<String>], TimestampMs) -> K,
    ) -> Self {
        let mut rows: BTreeMap<K, f64> = BTreeMap::new();
        for (series, weight) in parts {
            for totals in &series.totals {
                for point in totals.points.iter().filter(|point| point.value > 0 && *weight > 0.0) {
                    *rows.entry(key(&totals.group, point.timestamp)).or_default() += weight * point.value as f64;
                }
            }
        }
        let (keys, totals): (Vec<K>, Vec<f64>) = rows.into_iter().unzip();
        let mut functions: BTreeMap<String, Costs<Vec<f64>>> = BTreeMap::new();
        for (series, weight) in parts {
            for function in &series.functions {
                let zeros = || Costs { own: vec![0.0; keys.len()], total: vec![0.0; keys.len()] };
                let costs = functions.entry(function.function.clone()).or_insert_with(zeros);
                for point in &function.points {
                    let Ok(row) = keys.binary_search(&key(&function.group, point.timestamp)) else { continue };
                    costs.own[row] += weight * point.self_value.max(0) as f64;
                    costs.total[row] += weight * point.total.max(0) as f64;
                }
            }
        }
        Self { totals, functions }
    }

    /// The cost of all functions in each row.
    pub(super) fn totals(&self) -> &[f64] {
        &self.totals
    }

    /// The cost of a function in each row, or `None` if no row has it.
    pub(super) fn column(&self, name: &str, by: FunctionValue) -> Option<&[f64]> {
        self.functions.get(name).map(|costs| costs.by(by).as_slice())
    }
}
