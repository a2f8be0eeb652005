//! Sorts profiles into a few groups of equal weight.
//!
//! Samples are summed as exact integers, and often ahead of time in rollups, so a profile's weight cannot be applied to each of them.
//! Instead each weight group is summed by itself and then multiplied. Agents that profile all the time differ only at the edges of a range.

use std::collections::BTreeMap;

use flamelake_model::process::{PushRanges, fingerprint};

use super::{ActivePeriod, Measure, Process, Readings};

/// Maximum number of weight groups, because each costs a query. To stay within it, the tolerance for weights in one
/// group is raised.
const WEIGHT_GROUPS_MAX: usize = 8;
/// For rates, the weights within one weight group differ by at most this fraction.
const RATE_TOLERANCE: f64 = 0.02;
/// The tolerance for selections of up to [`FEW_PROCESSES`] processes. It is too small to affect the displayed digits.
/// With more processes, the errors cancel out and a wider tolerance is enough.
const FINE_TOLERANCE: f64 = 0.0005;
const FEW_PROCESSES: usize = 4;
/// A *rhythm* is the pattern in which a process pushes: how often, and how long each profile lasts. Weights or intervals that differ by
/// more than this part belong to different rhythms.
const RHYTHM_TOLERANCE: f64 = 0.25;
/// Snapshots that are closer together than this are assumed to be manual uploads, whose interval is meaningless.
const INTERVAL_MIN_MS: f64 = 1000.0;

/// Profiles of one type whose sums are multiplied by the same factor.
#[derive(Clone, Debug, PartialEq)]
pub struct WeightGroup {
    /// The index of the profile type among those that were read.
    pub part: usize,
    /// The time ranges of the group's pushes, by the fingerprint of their process. `None` means all pushes of the
    /// profile type.
    pub ranges: Option<BTreeMap<u64, PushRanges>>,
    /// Turns a sum of these profiles into their contribution to a reading's value.
    pub factor: f64,
}

/// Consecutive pushes of a process in one rhythm.
#[derive(Clone, Copy)]
struct PushRun {
    first_ms: i64,
    pushes: f64,
    /// The sum of the weights of all pushes.
    weights: f64,
    sum: f64,
    weighted_sum: f64,
}

impl PushRun {
    fn new(period: &ActivePeriod, weight: f64) -> Self {
        let pushes = period.pushes as f64;
        let sum = period.sum as f64;
        Self { first_ms: period.first_ms, pushes, weights: pushes * weight, sum, weighted_sum: sum * weight }
    }

    /// Returns the fraction by which the larger of the two mean weights exceeds the smaller.
    fn distance(&self, other: &Self) -> f64 {
        let ratio = (self.weights / self.pushes) / (other.weights / other.pushes);
        ratio.max(1.0 / ratio) - 1.0
    }

    fn absorb_if(&mut self, next: &Self, belongs: bool) -> bool {
        if belongs {
            self.pushes += next.pushes;
            self.weights += next.weights;
            self.sum += next.sum;
            self.weighted_sum += next.weighted_sum;
        }
        belongs
    }
}

impl Readings {
    /// Returns the weight groups of all profiles that have a value. Their sums times their factors add up to the value of
    /// [`total`](Self::total).
    pub fn weight_groups(&self) -> Vec<WeightGroup> {
        (0..self.parts).flat_map(|part| self.weight_groups_of(part)).collect()
    }

    fn weight_groups_of(&self, part: usize) -> Vec<WeightGroup> {
        let mut members = Vec::new();
        for process in self.processes.iter().filter(|process| process.part == part) {
            let id = fingerprint(&process.labels);
            let runs = self.split_into_runs(process);
            for (at, run) in runs.iter().enumerate().filter(|(_, run)| run.sum != 0.0) {
                // The ranges of a process leave no gaps between its runs, so each push belongs to exactly one run.
                let from_ms = if at == 0 { i64::MIN } else { run.first_ms };
                let to_ms = runs.get(at + 1).map_or(i64::MAX, |next| next.first_ms - 1);
                members.push((id, (from_ms, to_ms), *run));
            }
        }
        let weight = |run: &PushRun| run.weighted_sum / run.sum;
        let is_few = self.processes.iter().filter(|process| process.part == part).count() <= FEW_PROCESSES;
        let tolerance = if is_few && !self.has_pools() { FINE_TOLERANCE } else { RATE_TOLERANCE };
        // In a large fleet, there is always a process that has just started, and its few pushes have an unusual weight.
        let all = || members.iter().map(|(_, _, run)| run);
        let is_short = |run: &&PushRun| run.pushes * RATE_TOLERANCE < 1.0;
        let [short, whole] = [true, false]
            .map(|only| all().filter(|run| !only || is_short(run)).map(|run| run.weighted_sum.abs()).sum::<f64>());
        let skips_short = self.has_pools() && short < whole * RATE_TOLERANCE / 4.0;
        let floors = cluster(all().filter(|run| !(skips_short && is_short(run))).map(weight).collect(), tolerance);
        let mut weight_groups = vec![(BTreeMap::<u64, PushRanges>::new(), 0.0, 0.0); floors.len()];
        for (id, (from_ms, to_ms), run) in members {
            let (ranges, sum, weighted_sum) = &mut weight_groups[find_cluster(&floors, weight(&run))];
            *sum += run.sum;
            *weighted_sum += run.weighted_sum;
            let ranges = ranges.entry(id).or_default();
            match ranges.last_mut() {
                Some(last) if last.1.checked_add(1) == Some(from_ms) => last.1 = to_ms,
                _ => ranges.push((from_ms, to_ms)),
            }
        }
        let weight_group = |(ranges, sum, weighted_sum): (_, f64, f64)| WeightGroup {
            part,
            ranges: (floors.len() > 1).then_some(ranges),
            // This mean weight keeps the total of the group exact, although the weights within it differ slightly.
            factor: self.scale() * if sum == 0.0 { 1.0 } else { weighted_sum / sum },
        };
        weight_groups.into_iter().map(weight_group).collect()
    }

    /// Splits a process where its rhythm changes. A single late push is not worth a weight group of its own.
    fn split_into_runs(&self, process: &Process) -> Vec<PushRun> {
        let weight =
            |period: &ActivePeriod| if self.measure == Measure::Sum { 1.0 } else { self.weight(process, period) };
        let mut runs: Vec<PushRun> =
            process.periods.iter().map(|period| PushRun::new(period, weight(period))).collect();
        runs.dedup_by(|next, run| run.absorb_if(next, run.distance(next) <= RHYTHM_TOLERANCE));
        // A second pass also joins runs of different rhythms, if one is so short that the error stays within the tolerance.
        let error_max = runs.iter().map(|run| run.pushes).sum::<f64>() * RATE_TOLERANCE;
        runs.dedup_by(|next, run| run.absorb_if(next, run.distance(next) * run.pushes.min(next.pushes) <= error_max));
        runs
    }
}

/// Weighs the snapshots of each process by its interval, so that a process does not count more because it pushes more often. Processes with
/// about the same interval get exactly the same weight, and the smallest weight is 1.
pub(super) fn weigh_snapshots(processes: &mut [Process]) {
    let interval = |process: &Process| {
        let pushes: u64 = process.periods.iter().map(|period| period.pushes).sum();
        let interval_ms = process.periods.iter().map(ActivePeriod::process_ms).sum::<f64>() / pushes as f64;
        (pushes > 1 && interval_ms >= INTERVAL_MIN_MS).then_some(interval_ms)
    };
    let mut known: Vec<f64> = processes.iter().filter_map(interval).collect();
    known.sort_by(f64::total_cmp);
    let Some(&usual) = known.get(known.len() / 2) else { return };
    let floors = cluster(known.clone(), RHYTHM_TOLERANCE);
    let median = |at: usize| {
        let [from, to] =
            [at, at + 1].map(|at| floors.get(at).map_or(known.len(), |floor| known.partition_point(|it| it < floor)));
        known[usize::midpoint(from, to)]
    };
    for process in processes {
        process.snapshot_weight = median(find_cluster(&floors, interval(process).unwrap_or(usual))) / median(0);
    }
}

/// Groups values that differ by little, and returns the smallest of each group, ascending.
fn cluster(mut values: Vec<f64>, mut tolerance: f64) -> Vec<f64> {
    values.sort_by(f64::total_cmp);
    loop {
        let mut floors = values.clone();
        floors.dedup_by(|next, floor| *next - *floor <= floor.abs().max(f64::EPSILON) * tolerance);
        if floors.len() <= WEIGHT_GROUPS_MAX || tolerance.is_infinite() {
            return floors;
        }
        tolerance *= 1.5;
    }
}

fn find_cluster(floors: &[f64], value: f64) -> usize {
    floors.partition_point(|floor| *floor <= value).saturating_sub(1)
}
