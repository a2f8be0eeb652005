//! Compares synthetic services, to check that real changes are found and that unchanged functions are not reported.
#![expect(clippy::print_stdout, reason = "observed rates are worth a line")]

mod causes;
mod fleet;
mod kept_paths;
mod recorded;
mod releases;
mod passes;
mod verdicts;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use self::fleet::{SimulatedFleet, compare_fleets, normal, poisson};
use super::*;

const FUNCTIONS: usize = 50;
const PROFILES: usize = 200;

/// A synthetic service in which the cost of function `n` is proportional to `1 / (n + 2)`.
#[derive(Clone, Copy, Debug)]
struct SyntheticService {
    profiles: usize,
    /// Relative standard deviation of a function's cost between profiles.
    noise: f64,
    /// Probability that a function occurs in a profile.
    presence: f64,
    /// Multiplies the cost of function 3.
    factor: f64,
    measured: CostSampling,
}

/// How a profile measures the cost of a function.
#[derive(Clone, Copy, Debug)]
enum CostSampling {
    /// The profile records the true cost, multiplied by the service's noise.
    Exactly,
    /// A log-normal cost that is mostly small and sometimes large. Its logarithm has a standard deviation of one.
    Bursting,
    /// The number of samples that hit the function, given this average number of samples per profile.
    Samples(f64),
}

const STEADY: SyntheticService =
    SyntheticService { profiles: PROFILES, noise: 0.03, presence: 1.0, factor: 1.0, measured: CostSampling::Exactly };

impl SyntheticService {
    /// The sum of the costs of all functions.
    const COST: f64 = 3.5188;

    fn value(self, random: &mut StdRng, load: f64, cost: f64) -> i64 {
        match self.measured {
            CostSampling::Exactly => ((load * cost * (1.0 + self.noise * normal(random))) as i64).max(1),
            CostSampling::Bursting => ((load * cost * normal(random).exp()) as i64).max(1),
            CostSampling::Samples(samples) => poisson(random, samples * cost / Self::COST),
        }
    }

    fn run(self, random: &mut StdRng) -> SimulatedFleet {
        let names: Vec<_> = (0..FUNCTIONS).map(|number| format!("f{number:02}")).collect();
        let mut load = 0.0;
        let cost = |_, _, number: usize| {
            if number == 0 {
                // The load varies tenfold, which must not affect the result.
                load = 1e9 * (1.0 + 9.0 * random.random::<f64>());
            }
            let factor = if number == 3 { self.factor } else { 1.0 };
            let is_present = random.random::<f64>() < self.presence;
            if is_present { self.value(random, load, factor / (number as f64 + 2.0)) as f64 } else { 0.0 }
        };
        let fleet =
            SimulatedFleet::flat(1, &names.iter().map(String::as_str).collect::<Vec<_>>(), [1, self.profiles], cost);
        SimulatedFleet { measure: AggregationMethod::Sum, seconds: 1e-9, ..fleet }
    }
}

const OPTIONS: ProfileComparisonOptions = ProfileComparisonOptions {
    by: SelfOrTotal::Own,
    confidence: 0.95,
    change_min: 0.0,
    limit: 1000,
    same_load: false,
    all_functions: false,
};

fn compare(before: &SimulatedFleet, after: &SimulatedFleet, options: &ProfileComparisonOptions) -> Comparison {
    compare_fleets([before, after], options)
}

/// Returns the fraction of `rounds` comparisons for which `is_reported` is true.
fn rate(
    rounds: u64,
    before: SyntheticService,
    after: SyntheticService,
    is_reported: impl Fn(&Comparison) -> bool,
) -> f64 {
    let reported = (0..rounds).filter(|seed| {
        let mut random = StdRng::seed_from_u64(*seed);
        is_reported(&compare(&before.run(&mut random), &after.run(&mut random), &OPTIONS))
    });
    reported.count() as f64 / rounds as f64
}

#[test]
fn a_change_of_two_percent_is_found_in_two_hundred_profiles() {
    for (noise, power_min) in [(0.02, 1.0), (0.03, 0.98), (0.05, 0.65)] {
        let before = SyntheticService { noise, ..STEADY };
        let power = rate(200, before, SyntheticService { factor: 1.02, ..before }, |comparison| {
            comparison.changed.iter().any(|change| change.function == "f03" && change.change > 0.0)
        });
        println!("power to find 2 % more at {:.0} % noise: {:.1} %", noise * 100.0, power * 100.0);
        assert!(power >= power_min, "{power} at {noise}");
    }
}

/// Checks that at most 5 % of the comparisons of an unchanged service report any function.
fn false_alarms(kind: &str, before: SyntheticService, after: SyntheticService) {
    let alarms = rate(flamelake_testkit::test_iteration_count(200, 1_000), before, after, |comparison| {
        !comparison.changed.is_empty()
    });
    println!("false alarms, {kind}: {:.1} %", alarms * 100.0);
    assert!(alarms <= 0.05, "{kind}: {alarms}");
}

#[test]
fn many_comparisons_of_the_same_raise_five_percent_of_false_alarms() {
    let twelve = SyntheticService { profiles: 12, ..STEADY };
    for (kind, service) in [
        ("steady", STEADY),
        ("noisy", SyntheticService { noise: 0.3, ..STEADY }),
        ("few profiles", twelve),
        ("five profiles", SyntheticService { profiles: PROFILES_MIN, ..STEADY }),
        ("functions in every third profile", SyntheticService { presence: 0.33, ..STEADY }),
        ("functions in one of fifty profiles", SyntheticService { presence: 0.02, ..STEADY }),
        ("bursts", SyntheticService { measured: CostSampling::Bursting, ..STEADY }),
        ("a hundred samples a profile", SyntheticService { measured: CostSampling::Samples(100.0), ..STEADY }),
        (
            "few profiles of three hundred samples",
            SyntheticService { measured: CostSampling::Samples(300.0), ..twelve },
        ),
    ] {
        false_alarms(kind, service, service);
    }
}

/// In these cases, an uncorrected Welch's test would raise a false alarm in up to 100 % of the comparisons.
#[test]
fn sides_of_different_length_and_noise_are_compared_fairly() {
    let of = |profiles, service: SyntheticService| SyntheticService { profiles, ..service };
    let noisy = SyntheticService { noise: 0.2, ..STEADY };
    false_alarms("20 noisy against 400 steady profiles", of(20, noisy), of(400, STEADY));
    false_alarms("20 steady against 400 noisy profiles", of(20, STEADY), of(400, noisy));
    let third = SyntheticService { presence: 0.33, ..STEADY };
    let rare = SyntheticService { presence: 0.05, ..STEADY };
    let bursts = SyntheticService { measured: CostSampling::Bursting, ..STEADY };
    let samples = SyntheticService { measured: CostSampling::Samples(30.0), ..STEADY };
    for (kind, service, few, many) in [
        ("profiles", STEADY, 5, 400),
        ("profiles with a third of the functions", third, 20, 400),
        ("profiles with a twentieth of the functions", rare, 20, 400),
        ("profiles with a twentieth of the functions", rare, 60, 600),
        ("profiles with bursts", bursts, 20, 400),
        ("profiles of thirty samples", samples, 400, 20),
    ] {
        false_alarms(&format!("{few} against {many} {kind}"), of(few, service), of(many, service));
    }
}

/// The correction for sides with few profiles must not hide real changes.
#[test]
fn changes_are_found_where_welch_is_in_doubt() {
    let samples = SyntheticService { measured: CostSampling::Samples(30.0), ..STEADY };
    let before = SyntheticService { profiles: 400, ..samples };
    let after = SyntheticService { profiles: 20, factor: 5.0, ..samples };
    let found = |comparison: &Comparison| comparison.changed.iter().any(|change| change.function == "f03");
    let power = rate(100, before, after, found);
    println!("power to find five times as much in 20 of 420 profiles of thirty samples: {:.0} %", power * 100.0);
    assert!(power >= 0.9, "{power}");
    let new = rate(100, SyntheticService { factor: 0.0, ..before }, SyntheticService { factor: 1.0, ..after }, found);
    println!("power to find what is new in 20 of 420 profiles of thirty samples: {:.0} %", new * 100.0);
    assert!(new >= 0.9, "{new}");
}

#[test]
fn a_change_is_told_with_its_size() {
    let mut random = StdRng::seed_from_u64(7);
    let before = STEADY.run(&mut random);
    let after = SyntheticService { factor: 1.5, ..STEADY }.run(&mut random);
    let found = compare(&before, &after, &OPTIONS);
    let first = &found.changed[0];
    assert_eq!((first.function.as_str(), found.tested, found.unjudged_count), ("f03", FUNCTIONS, 0));
    assert_eq!((found.baseline.profiles, found.candidate.profiles), (PROFILES, PROFILES));
    // Function 3 costs 0.2 out of a total of 3.52. With 50 % more, it costs 0.3 out of 3.62.
    let share = 0.2 / 3.5188;
    let more = 0.3 / 3.6188;
    assert!((first.baseline - share).abs() < 0.001 && (first.candidate - more).abs() < 0.001, "{first:?}");
    assert!((first.relative.unwrap() - (more / share - 1.0)).abs() < 0.02);
    assert!(first.change_low < first.change && first.change < first.change_high && first.p_adjusted < 1e-6);
    assert!(first.change_low > 0.9 * (more - share) && first.change_high < 1.1 * (more - share));
    let same_work = &first.same_work;
    assert!(
        (same_work.relative.unwrap() - 0.5).abs() < 0.01 && (same_work.change - share / 2.0).abs() < 0.001,
        "{first:?}"
    );
    assert!(same_work.low < share / 2.0 && share / 2.0 < same_work.high, "{first:?}");
    let certain = compare(&before, &after, &ProfileComparisonOptions { confidence: 0.999, ..OPTIONS });
    assert_eq!(certain.changed_count, 1, "the others did not change");
    let few = compare(&before, &after, &ProfileComparisonOptions { change_min: 0.02, limit: 1, ..OPTIONS });
    assert_eq!((few.changed.len(), few.changed_count), (1, 1));
    assert_eq!(compare(&before, &after, &ProfileComparisonOptions { change_min: 0.03, ..OPTIONS }).changed_count, 0);
    let by_total = compare(&before, &after, &ProfileComparisonOptions { by: SelfOrTotal::Total, ..OPTIONS });
    let caller = by_total.changed.iter().find(|change| change.function == "main").unwrap();
    assert!(caller.baseline == 1.0 && (caller.same_work.change - share / 2.0).abs() < 0.002, "{caller:?}");
}

#[test]
fn what_has_too_few_profiles_is_not_judged() {
    let mut random = StdRng::seed_from_u64(7);
    let few = SyntheticService { profiles: 4, ..STEADY }.run(&mut random);
    let found = compare(&few, &STEADY.run(&mut random), &OPTIONS);
    assert_eq!((found.tested, found.changed_count, found.unjudged_count), (0, 0, FUNCTIONS));
    assert_eq!(found.unjudged[0].reason, "the baseline has 4 profiles, and a test needs 5");
    let mut rare = STEADY.run(&mut random);
    for profile in &mut rare.costs[0][4..] {
        profile[3] = 0.0;
    }
    let rare_alone = compare(&rare, &rare, &OPTIONS);
    let reason = "it has cost at 1 of 29 and 1 of 29 times only, and a test needs 5";
    assert_eq!(rare_alone.unjudged.iter().map(|one| one.reason.as_str()).collect::<Vec<_>>(), [reason]);
    let against_many = compare(&rare, &STEADY.run(&mut random), &OPTIONS);
    assert_eq!(against_many.changed[0].function, "f03", "what is everywhere now and was nowhere has changed");
    let table = ComparisonTable::new(&[], &[], 1.0);
    let nothing = super::compare_profile_sets(
        [&ComparisonSideCosts::default(); 2],
        &table,
        &ComparisonParameters::default(),
        &OPTIONS,
    );
    let summary = "Neither side has profiles.".to_owned();
    let side = ComparisonSideSummary { text: "0".to_owned(), ..ComparisonSideSummary::default() };
    let baseline = side.clone();
    let candidate = side;
    assert_eq!(
        nothing,
        Comparison {
            headline: summary.clone(),
            summary,
            baseline,
            candidate,
            confidence: 0.95,
            regressions: Vec::new(),
            ..Comparison::default()
        }
    );
}
