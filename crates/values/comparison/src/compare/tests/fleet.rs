//! Builds the observations of a side from known costs, and draws the random numbers of the simulations.

use flamelake_call_tree::tree::Tree;
use flamelake_readings::reading::{AggregatedProfileValue, AggregationMethod};
use rand::RngExt;
use rand::rngs::StdRng;

use crate::compare::{
    Comparison, ComparisonParameters, ComparisonRowScope, ComparisonSideCosts, ComparisonTable, ProcessCost,
    ProfileComparisonOptions, StablePaths, TIME_SLICES_MAX, compare_profile_sets,
};
use crate::judge::subject::MeasuredResource;

pub(super) fn normal(random: &mut StdRng) -> f64 {
    let radius: f64 = random.random();
    let angle: f64 = random.random();
    (-2.0 * (1.0 - radius).ln()).sqrt() * (std::f64::consts::TAU * angle).cos()
}

pub(super) fn poisson(random: &mut StdRng, mean: f64) -> i64 {
    if mean > 100.0 {
        return (mean + mean.sqrt() * normal(random)).round() as i64;
    }
    let end = (-mean).exp();
    let mut product = random.random::<f64>();
    let mut count = 0;
    while product > end {
        product *= random.random::<f64>();
        count += 1;
    }
    count
}

/// The profiles of some pods that run at the same time.
#[derive(Clone, Debug)]
pub(super) struct SimulatedFleet {
    /// Pods of different versions are different processes.
    pub(super) version: u64,
    pub(super) measure: AggregationMethod,
    /// The time that each profile covers.
    pub(super) seconds: f64,
    /// Stacks of names, root first.
    pub(super) stacks: Vec<Vec<String>>,
    /// The cores, or the state, by pod, profile and stack.
    pub(super) costs: Vec<Vec<Vec<f64>>>,
}

impl SimulatedFleet {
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
        Self { version, measure: AggregationMethod::Rate, seconds: 10.0, stacks, costs }
    }

    fn observe(&self) -> ComparisonSideCosts {
        let pods = self.costs.len();
        let profiles = self.costs[0].len();
        let process = |(pod, profiles): (usize, &Vec<Vec<f64>>)| {
            let levels: Vec<f64> = profiles.iter().map(|costs| costs.iter().sum()).collect();
            let cost = levels.iter().sum();
            ProcessCost { fingerprint: self.version * 1000 + pod as u64, cost, sum: cost, levels }
        };
        let processes: Vec<ProcessCost> = self.costs.iter().enumerate().map(process).collect();
        let cost: f64 = processes.iter().map(|process| process.cost).sum();
        let together = cost / profiles as f64;
        let is_rate = self.measure == AggregationMethod::Rate;
        let reading = AggregatedProfileValue {
            sum: (cost * self.seconds * 1e9) as i64,
            profiles: (pods * profiles) as u64,
            seconds: profiles as f64 * self.seconds,
            processes: pods as f64,
            measure: self.measure,
            value_unit: if is_rate { "cores" } else { "bytes" }.to_owned(),
            per_process: together / pods as f64,
            together,
            ..AggregatedProfileValue::default()
        };
        ComparisonSideCosts {
            name: format!("1.{}.0", self.version),
            reading: Some(reading),
            processes,
            filtered_out: 0.0,
        }
    }

    /// Merges the profiles for whose pod and number `is_wanted` is true.
    fn merge(&self, is_wanted: impl Fn(usize, usize) -> bool) -> Tree {
        let mut sums = vec![0.0; self.stacks.len()];
        let mut tree = Tree::new();
        for (pod, profiles) in self.costs.iter().enumerate() {
            for (_, costs) in profiles.iter().enumerate().filter(|(at, _)| is_wanted(pod, *at)) {
                for (sum, cost) in sums.iter_mut().zip(costs) {
                    *sum += cost;
                }
            }
        }
        let unit = if self.measure == AggregationMethod::Rate { self.seconds * 1e9 } else { 1.0 };
        for (stack, sum) in self.stacks.iter().zip(sums).filter(|(_, sum)| *sum > 0.0) {
            tree.add(stack.iter().map(String::as_str), (sum * unit).round() as i64);
        }
        tree
    }
}

/// Compares two fleets as the querier would.
pub(super) fn compare_fleets(fleets: [&SimulatedFleet; 2], options: &ProfileComparisonOptions) -> Comparison {
    compare_fleets_with_paths(StablePaths::default(), fleets, options).0
}

/// Like [`compare_fleets`], after an earlier comparison that has left `paths`.
pub(super) fn compare_fleets_with_paths(
    paths: StablePaths,
    fleets: [&SimulatedFleet; 2],
    options: &ProfileComparisonOptions,
) -> (Comparison, Option<StablePaths>) {
    let subject = ComparisonParameters {
        unit: "nanoseconds".to_owned(),
        has_two_selections: fleets[0].version != fleets[1].version,
        cost: (fleets[0].measure == AggregationMethod::Rate).then_some(MeasuredResource::Cpu),
        ..ComparisonParameters::default()
    };
    compare_fleets_as(paths, fleets, &subject, options)
}

/// Compares two versions of a service that has enough history for a verdict on the release.
pub(super) fn compare_versions(fleets: [&SimulatedFleet; 2], options: &ProfileComparisonOptions) -> Comparison {
    let subject = ComparisonParameters {
        unit: "nanoseconds".to_owned(),
        has_two_selections: true,
        cost: Some(MeasuredResource::Cpu),
        history_seconds: Some(3600.0),
        ..ComparisonParameters::default()
    };
    compare_fleets_as(StablePaths::default(), fleets, &subject, options).0
}

/// Compares two fleets whose costs are waits. `cpu_growth` is the factor by which their CPU time grew, if they send it.
pub(super) fn compare_waits(fleets: [&SimulatedFleet; 2], cpu_growth: Option<f64>) -> Comparison {
    let cores = |together: f64| AggregatedProfileValue { together, ..AggregatedProfileValue::default() };
    let subject = ComparisonParameters {
        unit: "nanoseconds".to_owned(),
        is_waiting: true,
        cpu_time: cpu_growth.map(|growth| [1.0, growth].map(cores)),
        ..ComparisonParameters::default()
    };
    compare_fleets_as(StablePaths::default(), fleets, &subject, &ProfileComparisonOptions::default()).0
}

fn compare_fleets_as(
    paths: StablePaths,
    fleets: [&SimulatedFleet; 2],
    subject: &ComparisonParameters,
    options: &ProfileComparisonOptions,
) -> (Comparison, Option<StablePaths>) {
    let sides = fleets.map(SimulatedFleet::observe);
    let trees = fleets.map(|fleet| vec![(fleet.merge(|_, _| true).into(), 1.0)]);
    let mut table = ComparisonTable::with_paths(paths, [&trees[0], &trees[1]], subject);
    for (side, fleet) in fleets.into_iter().enumerate() {
        let step = fleet.costs[0].len().div_ceil(TIME_SLICES_MAX);
        for slice in 0..TIME_SLICES_MAX {
            table.add_row(
                ComparisonRowScope::Slice(side),
                &[fleet.merge(|_, at| at / step == slice).into()],
                1_000_000,
            );
        }
        for fingerprint in sides[side].choose_representative_processes(&sides[1 - side]) {
            table.add_row(
                ComparisonRowScope::Process(side),
                &[fleet.merge(|pod, _| pod as u64 == fingerprint % 1000).into()],
                0,
            );
        }
    }
    (compare_profile_sets(sides.each_ref(), &table, subject, options), table.into_paths())
}
