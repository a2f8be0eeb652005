//! Tests that a release passes only if a regression is ruled out.

use rand::SeedableRng;
use rand::rngs::StdRng;

use super::OPTIONS;
use super::fleet::{SimulatedFleet, compare_versions, poisson};
use crate::compare::Comparison;
use crate::verdict::ReleaseVerdict::{self, Fail, NotJudged, Pass};

const FUNCTIONS: usize = 50;

fn verdict_of(found: &Comparison) -> (ReleaseVerdict, &str) {
    let release = found.release.as_ref().unwrap();
    (release.verdict, &release.function)
}

/// Simulates a release in which the first function, called `names[0]` before and `names[1]` after, has an eighth of the cost. `factor` takes
/// the number of a new pod. Each version differs for good from the true costs, as much as a profile with `lasting_samples` does.
fn release(seed: u64, names: [&str; 2], profiles: usize, lasting_samples: f64, factor: fn(usize) -> f64) -> Comparison {
    let random = &mut StdRng::seed_from_u64(seed);
    let fleets = [0, 1].map(|version| {
        let others = (1..FUNCTIONS).map(|function| format!("shop.step{function}"));
        let all: Vec<_> = [names[version].to_owned()].into_iter().chain(others).collect();
        let share = |function: usize| 0.125 * 0.875_f64.powi(function as i32);
        let shares: Vec<_> =
            (0..FUNCTIONS).map(|at| poisson(random, share(at) * lasting_samples) as f64 / lasting_samples).collect();
        let cost = |pod: usize, _, function: usize| {
            let factor = if (version, function) == (1, 0) { factor(pod) } else { 1.0 };
            poisson(random, 6000.0 * shares[function] * factor) as f64 / 6000.0
        };
        let all: Vec<_> = all.iter().map(String::as_str).collect();
        SimulatedFleet { seconds: 60.0, ..SimulatedFleet::flat(version as u64, &all, [3, profiles], cost) }
    });
    compare_versions(fleets.each_ref(), &OPTIONS)
}

const PRICE: [&str; 2] = ["shop.price"; 2];

#[test]
fn more_profiles_do_not_hide_a_regression() {
    for profiles in [30, 120] {
        let judge = |seed| verdict_of(&release(seed, PRICE, profiles, 1500.0, |_| 2.3)).0;
        let verdicts: Vec<_> = (0..20).map(judge).collect();
        let failures = verdicts.iter().filter(|verdict| **verdict == Fail).count();
        assert!(failures >= 15 && !verdicts.contains(&Pass), "{profiles} profiles: {verdicts:?}");
    }
}

#[test]
fn the_same_code_passes() {
    for seed in 0..10 {
        let found = release(seed, PRICE, 30, 100_000.0, |_| 1.0);
        assert_eq!(verdict_of(&found), (Pass, ""), "seed {seed}: {}", found.summary);
    }
}

#[test]
fn a_growth_that_may_be_chance_does_not_pass() {
    let found = release(0, PRICE, 30, 100_000.0, |pod| [1.0, 1.0, 5.0][pod]);
    assert_eq!(verdict_of(&found), (NotJudged, "shop.price"), "{}", found.summary);
    assert!(found.summary.contains("because a regression of shop.price is not ruled out."), "{}", found.summary);
}

#[test]
fn a_renamed_function_passes_only_if_its_cost_has_stayed() {
    let names = ["shop.price", "shop.quote"];
    assert_eq!(verdict_of(&release(0, names, 30, 100_000.0, |_| 1.0)).0, Pass);
    assert_ne!(verdict_of(&release(0, names, 30, 100_000.0, |_| 4.0)).0, Pass);
}

#[test]
fn a_renumbered_function_is_followed() {
    let names = ["shop.(*Cart).price.func1", "shop.(*Cart).price.func2"];
    assert_eq!(verdict_of(&release(0, names, 30, 100_000.0, |_| 1.0)), (Pass, ""));
    assert_eq!(verdict_of(&release(0, names, 30, 100_000.0, |_| 4.0)), (Fail, names[1]));
}
