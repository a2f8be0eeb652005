//! Sorts profiles into a few *weight groups*, within which all profiles have about the same weight. A profile's weight is the factor by
//! which its values are multiplied in a rate or an average.
//!
//! A query cannot apply a weight to each profile, because it adds up samples as exact integers and often reads precomputed sums. Instead,
//! it adds up each weight group separately, and multiplies that sum by the group's weight.
//!
//! Few groups are needed in practice. With agents that profile all the time, weights differ only at the start and end of the range.

use std::collections::BTreeMap;

use flamelake_model::process::{PushTimeRangesMs, fingerprint_process};

use super::{AggregationMethod, ProcessPushHistory, ProfileAggregator, ProfilingPeriod};

/// Maximum number of weight groups per profile type, because each needs its own query. If there would be more, the weights within a group
/// may differ by more than usual.
const WEIGHT_GROUPS_MAX: usize = 8;
/// When a rate is computed, profiles are given one common weight if their weights differ by at most this fraction.
const RATE_TOLERANCE: f64 = 0.02;
/// If a query selects at most [`FEW_PROCESSES`] processes, profiles share one weight only if their weights differ by at most this fraction.
/// An error of this size does not affect the displayed digits. With more processes, the errors cancel out, so the wider [`RATE_TOLERANCE`]
/// is enough.
const FINE_TOLERANCE: f64 = 0.0005;
const FEW_PROCESSES: usize = 4;
/// The largest relative difference at which two weights, or two push intervals, still count as the same push rhythm. A process changes its
/// rhythm when it changes how often it pushes or how long its profiles last.
const RHYTHM_TOLERANCE: f64 = 0.25;
/// Snapshots that are closer together than this are assumed to be manual uploads, whose interval is meaningless.
const INTERVAL_MIN_MS: f64 = 1000.0;

/// Profiles of one type that have about the same weight in a rate or an average. A query adds them up, and multiplies the sum by one
/// `factor`.
#[derive(Clone, Debug, PartialEq)]
pub struct ProfileWeightGroup {
    /// The index of the group's profile type in the list of types that the query read.
    pub part: usize,
    /// Which pushes belong to the group. For each process, identified by the hash of its labels, it has the time ranges of those pushes.
    /// `None` means all pushes of the profile type.
    pub ranges: Option<BTreeMap<u64, PushTimeRangesMs>>,
    /// The factor that converts a sum over these profiles into their contribution to the rate or average.
    pub factor: f64,
}

/// Consecutive pushes of one process that have about the same weight, because the push interval and the profile duration stay the same.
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
    fn new(period: &ProfilingPeriod, weight: f64) -> Self {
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

impl ProfileAggregator {
    /// Sorts the profiles into groups of about equal weight, leaving out those whose sum is 0. Multiplying each group's sum by its
    /// `factor`, and adding the results, gives the value of [`total`](Self::total).
    pub fn group_profiles_by_weight(&self) -> Vec<ProfileWeightGroup> {
        (0..self.parts).flat_map(|part| self.weight_groups_of(part)).collect()
    }

    fn weight_groups_of(&self, part: usize) -> Vec<ProfileWeightGroup> {
        let mut members = Vec::new();
        for process in self.processes.iter().filter(|process| process.part == part) {
            let id = fingerprint_process(&process.labels);
            let runs = self.split_into_runs(process);
            for (at, run) in runs.iter().enumerate().filter(|(_, run)| run.sum != 0.0) {
                // A run is a sequence of pushes with about the same weight. Extend its time range to the start of the next run, so that
                // every push of the process falls into exactly one range.
                let from_ms = if at == 0 { i64::MIN } else { run.first_ms };
                let to_ms = runs.get(at + 1).map_or(i64::MAX, |next| next.first_ms - 1);
                members.push((id, process.list_counted_ranges((from_ms, to_ms)).collect::<Vec<_>>(), *run));
            }
        }
        let weight = |run: &PushRun| run.weighted_sum / run.sum;
        let is_few = self.processes.iter().filter(|process| process.part == part).count() <= FEW_PROCESSES;
        let tolerance =
            if is_few && !self.has_sums_over_multiple_processes() { FINE_TOLERANCE } else { RATE_TOLERANCE };
        // Each distinct weight needs its own query. In a large service, some process has always just started, and its first few pushes have
        // an unusual weight. To save queries, such short runs of pushes join the group of another weight. This is done only if they
        // contribute very little, and the query reads precomputed sums over many processes.
        let all = || members.iter().map(|(_, _, run)| run);
        let is_short = |run: &&PushRun| run.pushes * RATE_TOLERANCE < 1.0;
        let [short, whole] = [true, false]
            .map(|only| all().filter(|run| !only || is_short(run)).map(|run| run.weighted_sum.abs()).sum::<f64>());
        let skips_short = self.has_sums_over_multiple_processes() && short < whole * RATE_TOLERANCE / 4.0;
        let floors = cluster(all().filter(|run| !(skips_short && is_short(run))).map(weight).collect(), tolerance);
        let mut weight_groups = vec![(BTreeMap::<u64, PushTimeRangesMs>::new(), 0.0, 0.0); floors.len()];
        for (id, times, run) in members {
            let (ranges, sum, weighted_sum) = &mut weight_groups[find_cluster(&floors, weight(&run))];
            *sum += run.sum;
            *weighted_sum += run.weighted_sum;
            let ranges = ranges.entry(id).or_default();
            for (from_ms, to_ms) in times {
                match ranges.last_mut() {
                    Some(last) if last.1.checked_add(1) == Some(from_ms) => last.1 = to_ms,
                    _ => ranges.push((from_ms, to_ms)),
                }
            }
        }
        let weight_group = |(ranges, sum, weighted_sum): (_, f64, f64)| ProfileWeightGroup {
            part,
            ranges: (floors.len() > 1 || self.duplicates.parts.contains(&part)).then_some(ranges),
            // Use the mean weight of the group's profiles. Their weights differ slightly, but the mean still gives the group's exact total.
            factor: self.scale() * if sum == 0.0 { 1.0 } else { weighted_sum / sum },
        };
        weight_groups.into_iter().map(weight_group).collect()
    }

    /// Splits the pushes of a process into runs of about equal weight. A new run starts where the push interval or the profile duration
    /// changes. A single late push does not start a run, because a separate query for it is not worth the cost.
    fn split_into_runs(&self, process: &ProcessPushHistory) -> Vec<PushRun> {
        let weight = |period: &ProfilingPeriod| {
            if self.measure == AggregationMethod::Sum { 1.0 } else { process.weigh(period, self.measure) }
        };
        let mut runs: Vec<PushRun> =
            process.periods.iter().map(|period| PushRun::new(period, weight(period))).collect();
        runs.dedup_by(|next, run| run.absorb_if(next, run.distance(next) <= RHYTHM_TOLERANCE));
        // Also join neighbouring runs of pushes whose weights clearly differ, if one of the two has very few pushes. The resulting error in
        // the process's total must stay within `RATE_TOLERANCE`.
        let error_max = runs.iter().map(|run| run.pushes).sum::<f64>() * RATE_TOLERANCE;
        runs.dedup_by(|next, run| run.absorb_if(next, run.distance(next) * run.pushes.min(next.pushes) <= error_max));
        runs
    }
}

/// Sets the weight of each process's snapshots, such as heap profiles, in proportion to its push interval. A process then does not count
/// more in an average because it pushes more often. Processes with about the same interval get exactly the same weight, and the smallest
/// weight is 1.
pub(super) fn weigh_snapshots(processes: &mut [ProcessPushHistory]) {
    let interval = |process: &ProcessPushHistory| {
        let pushes: u64 = process.periods.iter().map(|period| period.pushes).sum();
        let interval_ms = process.periods.iter().map(ProfilingPeriod::process_ms).sum::<f64>() / pushes as f64;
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

/// Sorts the values into clusters of nearly equal values, and returns the smallest value of each cluster, in ascending order. `tolerance`
/// is the relative difference allowed within a cluster. It is raised until there are at most `WEIGHT_GROUPS_MAX` clusters.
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
