//! Builds the observations of a side from known costs, and draws the random numbers of the simulations.

use std::collections::BTreeMap;

use flamelake_model::TimestampMs;
use flamelake_model::function_series::{
    FunctionPoint, FunctionSeries, FunctionTotals, PartialFunctionSeries, TotalPoint,
};
use rand::Rng;
use rand::rngs::StdRng;

use crate::compare::{CompareOptions, Comparison, Observations, ProcessCost, Subject, Table, compare};
use crate::reading::{Measure, Reading};

/// Each profile covers this time.
const SECONDS: f64 = 10.0;

pub(super) fn normal(random: &mut StdRng) -> f64 {
    let (radius, angle): (f64, f64) = (random.random(), random.random());
    (-2.0 * (1.0 - radius).ln()).sqrt() * (std::f64::consts::TAU * angle).cos()
}

pub(super) fn poisson(random: &mut StdRng, mean: f64) -> i64 {
    if mean > 100.0 {
        return (mean + mean.sqrt() * normal(random)).round() as i64;
    }
    let (end, mut product, mut count) = ((-mean).exp(), random.random::<f64>(), 0);
    while product > end {
        product *= random.random::<f64>();
        count += 1;
    }
    count
}

/// The profiles of some pods that run at the same time.
#[derive(Clone, Debug)]
pub(super) struct Fleet {
    /// Pods of different versions are different processes.
    pub(super) version: u64,
    pub(super) measure: Measure,
    /// Stacks of names, root first.
    pub(super) stacks: Vec<Vec<String>>,
    /// The cores, or the state, by pod, profile and stack.
    pub(super) costs: Vec<Vec<Vec<f64>>>,
}

impl Fleet {
    /// A service whose functions are all called by `main`. `cost` takes the numbers of a pod, a profile and a function.
    pub(super) fn flat(
        version: u64,
        names: &[&str],
        [pods, profiles]: [usize; 2],
        mut cost: impl FnMut(usize, usize, usize) -> f64,
    ) -> Self {
        let mut profile = |pod, at| (0..names.len()).map(|function| cost(pod, at, function)).collect();
        let costs = (0..pods).map(|pod| (0..profiles).map(|at| profile(pod, at)).collect()).collect();
        let stacks = names.iter().map(|name| vec!["main".to_owned(), (*name).to_owned()]).collect();
        Self { version, measure: Measure::Rate, stacks, costs }
    }

    fn observe(&self) -> Observations {
        let (pods, profiles) = (self.costs.len(), self.costs[0].len());
        let process = |(pod, profiles): (usize, &Vec<Vec<f64>>)| {
            let levels: Vec<f64> = profiles.iter().map(|costs| costs.iter().sum()).collect();
            ProcessCost { fingerprint: self.version * 1000 + pod as u64, cost: levels.iter().sum(), levels }
        };
        let processes: Vec<ProcessCost> = self.costs.iter().enumerate().map(process).collect();
        let cost: f64 = processes.iter().map(|process| process.cost).sum();
        let (together, is_rate) = (cost / profiles as f64, self.measure == Measure::Rate);
        let reading = Reading {
            sum: (cost * SECONDS * 1e9) as i64,
            profiles: (pods * profiles) as u64,
            seconds: profiles as f64 * SECONDS,
            processes: pods as f64,
            measure: self.measure,
            value_unit: if is_rate { "cores" } else { "bytes" }.to_owned(),
            per_process: together / pods as f64,
            together,
            ..Reading::default()
        };
        let by_time = self.add_up(profiles, |_, at| at);
        let mut side = Observations {
            name: format!("1.{}.0", self.version),
            reading: Some(reading),
            processes,
            ..Observations::default()
        };
        side.sums.add(&by_time, 1.0);
        side.steps = Table::by_time(&[(by_time, 1.0)]);
        side
    }

    /// Adds up the profiles in rows. `row` takes the numbers of a pod and a profile.
    fn add_up(&self, rows: usize, row: impl Fn(usize, usize) -> usize) -> FunctionSeries {
        let mut sums = vec![vec![0; rows]; self.stacks.len()];
        for (pod, profiles) in self.costs.iter().enumerate() {
            for (at, costs) in profiles.iter().enumerate() {
                sums.iter_mut().zip(costs).for_each(|(sums, cost)| sums[row(pod, at)] += (cost * 1e6).round() as i64);
            }
        }
        let times = || (0..rows as i64).map(TimestampMs);
        let mut totals: Vec<TotalPoint> = times().map(|timestamp| TotalPoint { timestamp, value: 0 }).collect();
        let mut functions: BTreeMap<&String, Vec<FunctionPoint>> = BTreeMap::new();
        for (stack, sums) in self.stacks.iter().zip(&sums) {
            totals.iter_mut().zip(sums).for_each(|(point, sum)| point.value += sum);
            for (depth, name) in stack.iter().enumerate().filter(|(depth, name)| !stack[depth + 1..].contains(name)) {
                let zeros = || times().map(|timestamp| FunctionPoint { timestamp, self_value: 0, total: 0 }).collect();
                for (point, sum) in functions.entry(name).or_insert_with(zeros).iter_mut().zip(sums) {
                    point.total += sum;
                    point.self_value += if depth + 1 == stack.len() { *sum } else { 0 };
                }
            }
        }
        let series =
            |(name, points): (&String, _)| PartialFunctionSeries { group: Vec::new(), function: name.clone(), points };
        FunctionSeries {
            functions: functions.into_iter().map(series).collect(),
            totals: vec![FunctionTotals { group: Vec::new(), points: totals }],
        }
    }
}

/// Compares two fleets as the querier would.
pub(super) fn compare_fleets(fleets: [&Fleet; 2], options: &CompareOptions) -> Comparison {
    let mut sides = fleets.map(Fleet::observe);
    for side in [0, 1] {
        if !sides[side].sample_processes(&sides[1 - side]).is_empty() {
            sides[side].by_process =
                Table::by_time(&[(fleets[side].add_up(fleets[side].costs.len(), |pod, _| pod), 1.0)]);
        }
    }
    let subject =
        Subject { unit: "nanoseconds".to_owned(), has_two_selections: fleets[0].version != fleets[1].version };
    compare(sides.each_ref(), &subject, options)
}
