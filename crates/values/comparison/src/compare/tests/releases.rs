//! Simulates releases of a service whose pods differ and whose mix of requests changes all the time.

use flamelake_readings::reading::AggregationMethod;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::OPTIONS;
use super::fleet::{SimulatedFleet, compare_fleets, normal, poisson};
use crate::compare::Comparison;

/// The shares of the kinds of request. Each follows one of the traffic curves.
const KINDS: [f64; 8] = [0.3, 0.25, 0.15, 0.1, 0.08, 0.06, 0.04, 0.02];
const CURVES: usize = 4;
/// Each kind has this many stacks. Every fourth ends in a library function that other kinds call too.
const STACKS: usize = 16;
/// The function whose cost a simulated release can change, and its share of the total.
const PLANTED: &str = "applyDiscounts";
const PLANTED_SHARE: f64 = 0.05;
/// The samples of one profile: half a core at 100 Hz for ten minutes.
const SAMPLES: f64 = 30_000.0;

/// The parameters of a simulated release: how it changes the cost, and how many profiles observe it.
#[derive(Clone, Copy, Debug)]
struct SimulatedRelease {
    /// The numbers of pods before and after.
    pods: [usize; 2],
    /// The number of profiles per pod.
    profiles: usize,
    /// Multiplies the cost of the planted function in the new version. It takes the numbers of a pod and a profile.
    factor: fn(usize, usize) -> f64,
}

const SAME_CODE: SimulatedRelease = SimulatedRelease { pods: [3, 3], profiles: 24, factor: |_, _| 1.0 };

/// A stack with its share of the cost, its traffic curve and the number of its innermost function.
struct Stack {
    names: Vec<String>,
    share: f64,
    curve: usize,
    leaf: usize,
}

fn draw_program(random: &mut StdRng) -> Vec<Stack> {
    let mut stacks = Vec::new();
    for (kind, share) in KINDS.into_iter().enumerate() {
        let curve = random.random_range(0..CURVES);
        let mut add = |name: String, leaf, share| {
            stacks.push(Stack { names: vec!["main".to_owned(), format!("handle{kind}"), name], share, curve, leaf });
        };
        let planted = if kind == 1 { PLANTED_SHARE } else { 0.0 };
        let weights: Vec<f64> = (0..STACKS).map(|_| (1.3 * normal(random)).exp()).collect();
        for (at, weight) in weights.iter().enumerate() {
            let leaf = if at % 4 == 0 { at + 1 } else { 1 + (kind + 1) * STACKS + at };
            add(format!("f{leaf}"), leaf, (share - planted) * weight / weights.iter().sum::<f64>());
        }
        if planted > 0.0 {
            add(PLANTED.to_owned(), 0, planted);
        }
    }
    stacks
}

/// Draws request rates per ten minutes: a daily wave, a random walk that returns to it, and some jitter. From one version to the next, a
/// curve changes by about 30 %.
fn draw_traffic(random: &mut StdRng, length: usize) -> Vec<f64> {
    let height = random.random_range(0.2..0.5);
    let phase = random.random_range(0.0..std::f64::consts::TAU);
    let mut walk = 0.0;
    let rate = |at: usize| {
        walk = 0.95 * walk + 0.04 * normal(random);
        (height * (phase + std::f64::consts::TAU * at as f64 / 144.0).sin() + walk + 0.03 * normal(random)).exp()
    };
    (0..length).map(rate).collect()
}

impl SimulatedRelease {
    fn compare(self, seed: u64) -> Comparison {
        let random = &mut StdRng::seed_from_u64(seed);
        let stacks = draw_program(random);
        let traffic: Vec<Vec<f64>> = (0..CURVES).map(|_| draw_traffic(random, 2 * self.profiles)).collect();
        let leaves = 1 + (KINDS.len() + 1) * STACKS;
        // Each function's cost drifts by about 3 %, equally in all pods, with a correlation time of half an hour.
        let mut wander: Vec<f64> = (0..leaves).map(|_| 0.03 * normal(random)).collect();
        let [before, after] = [0, 1].map(|version| {
            // Pods differ by 10 % as a whole, and by 5 % in each function.
            let draw_pod = |_| {
                let size = 0.1 * normal(random);
                (0..leaves).map(|_| (size + 0.05 * normal(random)).exp()).collect()
            };
            let pods: Vec<Vec<f64>> = (0..self.pods[version]).map(draw_pod).collect();
            let mut costs = vec![Vec::new(); pods.len()];
            for at in 0..self.profiles {
                for value in &mut wander {
                    *value = 0.72 * *value + 0.021 * normal(random);
                }
                // In its first profile, a pod is still warming up.
                let now: Vec<f64> = wander
                    .iter()
                    .map(|it| it.exp() * if at == 0 { random.random_range(1.0..3.0) } else { 1.0 })
                    .collect();
                for (pod, own) in pods.iter().enumerate() {
                    let cost = |stack: &Stack| {
                        let factor = if version == 1 && stack.leaf == 0 { (self.factor)(pod, at) } else { 1.0 };
                        let load = traffic[stack.curve][version * self.profiles + at];
                        let mean = SAMPLES * stack.share * load * now[stack.leaf] * own[stack.leaf] * factor;
                        poisson(random, mean) as f64 / SAMPLES / 2.0
                    };
                    costs[pod].push(stacks.iter().map(cost).collect());
                }
            }
            let stacks = stacks.iter().map(|stack| stack.names.clone()).collect();
            SimulatedFleet { version: version as u64, measure: AggregationMethod::Rate, seconds: 600.0, stacks, costs }
        });
        compare_fleets([&before, &after], &OPTIONS)
    }

    /// Returns the percentage of releases for which `is_reported` is true.
    fn percent(self, kind: &str, is_reported: impl Fn(&Comparison) -> bool) -> f64 {
        let releases = flamelake_testkit::test_iteration_count(40, 200);
        let count = (0..releases).filter(|seed| is_reported(&self.compare(*seed))).count();
        println!("{kind}: {count} of {releases}");
        100.0 * count as f64 / releases as f64
    }
}

fn reports_growth(found: &Comparison) -> bool {
    found.find_cost_growth_above(0.0).is_some()
}

fn blames_planted(found: &Comparison) -> bool {
    found.find_cost_growth_above(0.0).is_some_and(|regression| regression.function == Some(PLANTED))
}

#[test]
fn releases_of_the_same_code_report_growth_in_at_most_five_percent() {
    for (kind, release) in [
        ("three pods", SAME_CODE),
        ("one pod", SimulatedRelease { pods: [1, 1], profiles: 40, ..SAME_CODE }),
        ("a canary", SimulatedRelease { pods: [4, 1], ..SAME_CODE }),
        ("one hour", SimulatedRelease { profiles: 6, ..SAME_CODE }),
        ("one odd pod", SimulatedRelease { factor: |pod, _| if pod == 0 { 3.0 } else { 1.0 }, ..SAME_CODE }),
        ("a burst", SimulatedRelease { factor: |_, at| if at / 2 == 2 { 3.0 } else { 1.0 }, ..SAME_CODE }),
    ] {
        let alarms = release.percent(&format!("growth reported, {kind}"), reports_growth);
        assert!(alarms <= 5.0, "{kind}: {alarms}");
    }
}

#[test]
fn thirty_percent_more_in_a_twentieth_of_the_cost_is_found() {
    let slower = SimulatedRelease { factor: |_, _| 1.3, ..SAME_CODE };
    let has_true_size = |found: &Comparison| {
        let planted = found.changed.iter().find(|change| change.function == PLANTED);
        blames_planted(found) && planted.and_then(|it| it.same_work.relative).is_some_and(|it| (0.1..0.5).contains(&it))
    };
    assert!(slower.percent("+30 % found, three pods", has_true_size) >= 85.0);
    assert!(SimulatedRelease { pods: [6, 6], ..slower }.percent("+30 % found, six pods", has_true_size) >= 95.0);
}

#[test]
fn larger_changes_are_found_with_one_pod_or_in_half_of_the_range() {
    let alone = SimulatedRelease { pods: [1, 1], profiles: 40, factor: |_, _| 1.6 };
    assert!(alone.percent("+60 % found, one pod", blames_planted) >= 90.0);
    let late = SimulatedRelease { factor: |_, at| if at < 12 { 1.0 } else { 3.0 }, ..SAME_CODE };
    assert!(late.percent("+200 % in the second half found", blames_planted) >= 85.0);
}
