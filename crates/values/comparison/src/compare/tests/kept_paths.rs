//! Tests that the call paths which an earlier comparison has left change no result.

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::Value;

use super::OPTIONS;
use super::fleet::{SimulatedFleet, compare_fleets, compare_fleets_with_paths, normal};
use crate::compare::StablePaths;

/// Among them are names with the same stable name, the same name in two files, and a function of the profiler.
const NAMES: [&str; 10] = [
    "main.parse",
    "main.encode",
    "main.log",
    "Cart$$Lambda/0x01.run",
    "Cart$$Lambda/0x02.run",
    "run (a.py:1)",
    "run (a.py:2)",
    "run (b.py:1)",
    "runtime.gcBgMarkWorker",
    "runtime/pprof.profileWriter",
];

/// Two versions of a program with `stack_count` stacks. The first stack has become slower.
fn draw_release(random: &mut StdRng, stack_count: usize) -> [SimulatedFleet; 2] {
    let mut draw_stack = |_| {
        let depth = random.random_range(1..5);
        (0..depth).map(|_| NAMES[random.random_range(0..NAMES.len())].to_owned()).collect::<Vec<_>>()
    };
    let stacks: Vec<_> = (0..stack_count).map(&mut draw_stack).collect();
    [1, 2].map(|version| {
        let cost = |_, _, stack| (if (version, stack) == (2, 0) { 0.9 } else { 0.2 }) * (0.03 * normal(random)).exp();
        let fleet = SimulatedFleet::flat(version, &vec![""; stack_count], [2, 12], cost);
        SimulatedFleet { stacks: stacks.clone(), ..fleet }
    })
}

/// Floating-point sums depend on the order of the paths in their last digits.
fn is_nearly_equal(left: &Value, right: &Value) -> bool {
    match (left, right) {
        (Value::Number(_), Value::Number(_)) => {
            let [left, right] = [left, right].map(|number| number.as_f64().unwrap());
            (left - right).abs() <= 1e-6 * left.abs().max(1e-3)
        }
        (Value::Array(left), Value::Array(right)) => {
            left.len() == right.len() && left.iter().zip(right).all(|(left, right)| is_nearly_equal(left, right))
        }
        (Value::Object(left), Value::Object(right)) => {
            left.keys().eq(right.keys()) && left.iter().all(|(key, value)| is_nearly_equal(value, &right[key]))
        }
        _ => left == right,
    }
}

#[test]
fn the_paths_of_another_program_change_no_result() {
    for seed in 0..20 {
        let mut random = StdRng::seed_from_u64(seed);
        let earlier = draw_release(&mut random, 1 + seed as usize);
        let (_, paths) = compare_fleets_with_paths(StablePaths::default(), earlier.each_ref(), &OPTIONS);
        let release = draw_release(&mut random, 12);
        let (found, _) = compare_fleets_with_paths(paths.unwrap(), release.each_ref(), &OPTIONS);
        let expected = compare_fleets(release.each_ref(), &OPTIONS);
        let [found, expected] = [found, expected].map(|comparison| serde_json::to_value(comparison).unwrap());
        assert!(is_nearly_equal(&found, &expected), "seed {seed}:\n{found}\n{expected}");
    }
}

#[test]
fn paths_are_kept_for_the_same_program_and_dropped_once_they_have_grown_by_half() {
    let mut random = StdRng::seed_from_u64(1);
    let release = draw_release(&mut random, 10);
    let mut paths = StablePaths::default();
    for _ in 0..3 {
        paths = compare_fleets_with_paths(paths, release.each_ref(), &OPTIONS).1.unwrap();
    }
    let other = draw_release(&mut random, 30);
    assert!(compare_fleets_with_paths(paths, other.each_ref(), &OPTIONS).1.is_none());
}
