//! Tests the rules against simulated services with known faults. The simulation returns the stacks of each [`ProfileSelection`] as
//! a querier would.

mod releases;
mod deployments;
mod leaks;
mod outliers;
mod recorded;
mod machines;

use std::collections::BTreeMap;

use flamelake_call_tree::tree::Tree;
use flamelake_model::selector::Selector;
use flamelake_model::{HOUR_MS, Labels, TimeRange};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::*;

const CELLS_PER_HOUR: i64 = HOUR_MS / USAGE_HISTORY_STEP_MS;

/// A profile that stands for one cell of one process.
struct Profile {
    labels: Labels,
    cell: i64,
    stacks: Vec<(String, i64)>,
}

#[derive(Default)]
struct Storage {
    profiles: Vec<Profile>,
}

impl Storage {
    fn push(&mut self, labels: &[(&str, &str)], cell: i64, stacks: Vec<(String, i64)>) {
        self.profiles.push(Profile { labels: Labels::from_pairs(labels.iter().copied()), cell, stacks });
    }

    fn select<'a>(&'a self, part: &'a ProfileSelection) -> impl Iterator<Item = &'a Profile> {
        self.profiles
            .iter()
            .filter(|it| part.span.contains_ms(it.cell * USAGE_HISTORY_STEP_MS) && part.selector.matches(&it.labels))
    }

    fn tree(&self, part: &ProfileSelection) -> Tree {
        // Return no own code, so that the rules guess it from function names.
        if part.is_own_only {
            return Tree::new();
        }
        let mut sums: Vec<(&str, i64)> = Vec::new();
        let mut slots: BTreeMap<&str, usize> = BTreeMap::new();
        for (position, (stack, value)) in self.select(part).flat_map(|it| it.stacks.iter().enumerate()) {
            let stack = stack.as_str();
            // Most profiles list the same stacks in the same order, which saves the lookup.
            let slot = if sums.get(position).is_some_and(|known| known.0 == stack) {
                position
            } else {
                *slots.entry(stack).or_insert(sums.len())
            };
            if slot == sums.len() {
                sums.push((stack, 0));
            }
            sums[slot].1 += value;
        }
        sums.sort_unstable();
        let mut tree = Tree::new();
        for (stack, sum) in sums.into_iter().filter(|(_, sum)| *sum > 0) {
            tree.add(stack.split(';'), sum);
        }
        tree
    }

    /// Builds the fleet of all stored profiles. `seconds` is the duration of a profile, or 1 for snapshots.
    fn fleet(&self, seconds: f64) -> ServiceUsageHistory {
        let mut processes: BTreeMap<&Labels, Vec<ProcessCostInInterval>> = BTreeMap::new();
        for Profile { labels, cell, stacks } in &self.profiles {
            let value = stacks.iter().map(|(_, value)| *value as f64).sum::<f64>() / seconds;
            let span = TimeRange::half_open(cell * USAGE_HISTORY_STEP_MS, (cell + 1) * USAGE_HISTORY_STEP_MS);
            processes.entry(labels).or_default().push(ProcessCostInInterval { span, pushes: 1, value });
        }
        let processes =
            processes.into_iter().map(|(labels, points)| ProcessUsageHistory { labels: labels.clone(), points });
        ServiceUsageHistory::new(Selector::all(), processes.collect(), &["version".to_owned()])
    }
}

struct Dice(StdRng);

impl Dice {
    fn new(seed: u64) -> Self {
        Self(StdRng::seed_from_u64(seed))
    }

    fn between(&mut self, low: f64, high: f64) -> f64 {
        self.0.random_range(low..high)
    }

    fn normal(&mut self) -> f64 {
        (-2.0 * self.between(1e-12, 1.0).ln()).sqrt() * self.between(0.0, std::f64::consts::TAU).cos()
    }

    /// Draws a log-normal factor around 1.
    fn factor(&mut self, spread: f64) -> f64 {
        (spread * self.normal()).exp()
    }

    /// Draws a count that approximately follows a Poisson distribution.
    fn count(&mut self, mean: f64) -> i64 {
        (mean + mean.sqrt() * self.normal()).round().max(0.0) as i64
    }

    /// Draws a traffic curve: a daily wave with a random phase, plus a shorter wave and some noise.
    fn traffic(&mut self, cells: i64) -> Vec<f64> {
        let [day, hours] = [(); 2].map(|()| self.between(0.0, std::f64::consts::TAU));
        let period = self.between(3.0, 7.0);
        let wave = |cell: i64, hours: f64, phase: f64| {
            (cell as f64 / CELLS_PER_HOUR as f64 / hours * std::f64::consts::TAU + phase).sin()
        };
        (0..cells)
            .map(|cell| (0.45 * wave(cell, 24.0, day) + 0.2 * wave(cell, period, hours)).exp() * self.factor(0.03))
            .collect()
    }
}

/// Returns the seeds for which `holds` is true.
fn seeds_where(count: u64, holds: impl Fn(u64) -> bool) -> Vec<u64> {
    (0..count).filter(|seed| holds(*seed)).collect()
}
