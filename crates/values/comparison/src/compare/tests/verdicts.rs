//! Tests small comparisons with a known true change against the verdict that a user should get.

use flamelake_readings::reading::AggregationMethod;
use rand::SeedableRng;
use rand::rngs::StdRng;

use super::OPTIONS;
use super::fleet::{SimulatedFleet, compare_fleets, normal};
use crate::compare::*;

const NAMES: [&str; 3] = ["parse", "encode", "log"];
const SAME_LOAD: ProfileComparisonOptions = ProfileComparisonOptions { same_load: true, ..OPTIONS };
const BOUND: f64 = 0.02;

/// Builds one pod with 40 profiles, in which each function has the given `cost` with 3 % of noise.
fn noisy(version: u64, seed: u64, cost: impl Fn(usize, usize) -> f64) -> SimulatedFleet {
    let mut random = StdRng::seed_from_u64(seed * 10 + version);
    SimulatedFleet::flat(version, &NAMES, [1, 40], |_, at, function| {
        cost(at, function) * (0.03 * normal(&mut random)).exp()
    })
}

fn exact(version: u64, size: [usize; 2], costs: [f64; 3]) -> SimulatedFleet {
    SimulatedFleet::flat(version, &NAMES, size, |_, _, function| costs[function])
}

/// Returns what fails the gate: a function, `total`, or nothing.
fn blame(regression: Option<ExcessiveCostGrowth<'_>>) -> &str {
    regression.map_or("", |regression| regression.function.unwrap_or("total"))
}

#[test]
fn the_gate_fails_for_regressions_only() {
    let usual = [0.5, 0.3, 0.2];
    // The costs before and after, and what fails the gate for the same work and for the same load.
    for (before, after, for_work, for_load) in [
        (usual, usual, "", ""),
        (usual, [0.25, 0.3, 0.2], "", ""),
        (usual, [0.25, 0.15, 0.2], "", ""),
        (usual, [0.25, 0.2, 0.2], "", ""),
        (usual, [0.5, 0.3, 0.0], "", ""),
        (usual, [0.5, 0.6, 0.4], "", "encode"),
        (usual, [1.0, 0.6, 0.4], "", "total"),
        (usual, [0.25, 0.15, 0.1], "", ""),
        (usual, [0.5, 0.36, 0.2], "encode", "encode"),
        (usual, [0.25, 0.45, 0.2], "encode", "encode"),
        (usual, [0.25, 0.15, 0.15], "log", ""),
        ([0.98, 0.02, 0.0], [1.96, 0.02, 0.0], "parse", "parse"),
        ([0.98, 0.02, 0.0], [0.49, 0.02, 0.0], "", ""),
        ([0.5, 0.5, 0.0], [0.25, 0.5, 0.0], "", ""),
        ([0.9, 0.05, 0.05], [3.6, 0.1, 0.1], "parse", "parse"),
        ([0.5, 0.5, 0.0], [0.5, 0.5, 0.1], "log", "log"),
        ([1.0, 0.0, 0.0], [2.0, 0.0, 0.0], "", "parse"),
    ] {
        // Two of three functions that double look like more work and an improvement of the third, or like two regressions.
        let is_ambiguous = after == [0.5, 0.6, 0.4];
        for (options, expected) in
            [(OPTIONS, for_work), (SAME_LOAD, for_load)].into_iter().skip(usize::from(is_ambiguous))
        {
            for seed in 0..20 {
                let fleets =
                    [noisy(1, seed, |_, function| before[function]), noisy(2, seed, |_, function| after[function])];
                let found = compare_fleets(fleets.each_ref(), &options);
                assert_eq!(
                    blame(found.find_cost_growth_above(BOUND)),
                    expected,
                    "{before:?} {after:?} {seed}: {}",
                    found.summary
                );
            }
            let options = ProfileComparisonOptions { all_functions: true, ..options };
            let found = compare_fleets([&exact(1, [1, 1], before), &exact(2, [1, 1], after)], &options);
            assert_eq!(blame(found.find_cost_growth_above(BOUND)), expected, "{before:?} {after:?}: {}", found.summary);
        }
    }
}

#[test]
fn total_work_and_cost_are_stated_apart() {
    let fleets =
        [exact(41, [3, 40], [0.6, 0.456, 0.144]), exact(42, [3, 40], [0.6 * 0.89, 0.456 * 0.89, 0.144 * 0.89 * 1.3])];
    let found = compare_fleets(fleets.each_ref(), &OPTIONS);
    let expected = "Total −7.8 %. Work −11 % (−29 % to +12 %). For the same work, 1.42.0 costs 3.6 % more: log +30 % (+0.130 cores for all pods).";
    assert_eq!(found.summary, expected);
    let log = &found.changed[0].same_work;
    assert_eq!((log.before.as_str(), log.after.as_str(), found.changed_count), ("0.432 cores", "0.562 cores", 1));
    let by_total = compare_fleets(fleets.each_ref(), &ProfileComparisonOptions { by: SelfOrTotal::Total, ..OPTIONS });
    assert_eq!(by_total.summary, expected.replace("pods).", "pods) and 1 more."), "main grew too, but log explains it");
}

#[test]
fn pods_are_compared_per_pod_and_times_as_a_whole() {
    let peers = exact(1, [4, 40], [0.5, 0.3, 0.2]);
    let found = compare_fleets([&peers, &exact(2, [1, 40], [1.3, 0.3, 0.2])], &OPTIONS);
    let expected = "Total +80 % per pod (1 against 4). Work 0 % (−22 % to +29 %). For the same work, 1.2.0 costs 80 % more: parse +160 % (+0.800 cores per pod).";
    assert_eq!((found.summary.as_str(), found.baseline.text.as_str()), (expected, "1.00 cores"));
    let found = compare_fleets([&peers, &exact(1, [8, 40], [0.5, 0.3, 0.2])], &OPTIONS);
    let expected = "Total +100 % (0 % per pod, 8 against 4). Work +100 % (+64 % to +144 %). For the same work, no function changed beyond the noise.";
    assert_eq!(found.summary, expected);
}

#[test]
fn under_the_same_load_periodic_jobs_and_phases_count() {
    let steady = |_, function: usize| [0.6, 0.4, 0.0][function];
    for period in [2, 4, 10, 40] {
        let job = |at: usize, function: usize| {
            if function == 2 && at % period == 1 { 0.05 * period as f64 } else { steady(at, function) }
        };
        for seed in 0..10 {
            let found = compare_fleets([&noisy(1, seed, steady), &noisy(2, seed, job)], &SAME_LOAD);
            assert_eq!(blame(found.find_cost_growth_above(BOUND)), "log", "{period} {seed}: {}", found.summary);
            let found = compare_fleets([&noisy(1, seed, job), &noisy(2, seed, job)], &SAME_LOAD);
            assert_eq!(blame(found.find_cost_growth_above(BOUND)), "", "{period} {seed}: {}", found.summary);
        }
    }
    let phases = |factor: f64| {
        move |at: usize, function: usize| if at / 14 == function { [1.0, factor, 1.0][function] } else { 0.0 }
    };
    let found = compare_fleets([&noisy(1, 0, phases(1.0)), &noisy(2, 0, phases(1.2))], &SAME_LOAD);
    assert_eq!(blame(found.find_cost_growth_above(BOUND)), "encode", "{}", found.summary);
}

#[test]
fn under_the_same_load_the_total_counts_if_no_function_is_large() {
    let names: Vec<String> = (0..100).map(|number| format!("f{number}")).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    // The load is distributed very unevenly among the pods.
    let fleet = |version: u64| {
        SimulatedFleet::flat(version, &names, [3, 10], |pod, _, _| 0.01 * (version * (1 + 3 * pod as u64)) as f64)
    };
    let found = compare_fleets([&fleet(1), &fleet(2)], &SAME_LOAD);
    assert_eq!(blame(found.find_cost_growth_above(BOUND)), "total", "{}", found.summary);
    assert!(found.summary.starts_with("Total +100 %. For the same load, 1.2.0 costs 100 % more"), "{}", found.summary);
}

#[test]
fn a_run_that_takes_longer_costs_more() {
    // Both runs keep one core busy, but the second takes 20 s instead of 10 s.
    let run = |seconds: i64| ComparisonSideCosts {
        reading: Some(flamelake_readings::reading::AggregatedProfileValue {
            sum: seconds * 1_000_000_000,
            profiles: 1,
            seconds: seconds as f64,
            measure: AggregationMethod::Rate,
            together: 1.0,
            ..Default::default()
        }),
        processes: vec![ProcessCost::default()],
        ..ComparisonSideCosts::default()
    };
    let subject = ComparisonParameters {
        unit: "nanoseconds".to_owned(),
        has_two_selections: true,
        ..ComparisonParameters::default()
    };
    let table = ComparisonTable::new(&[], &[], 1.0);
    let found = compare_profile_sets([&run(10), &run(20)], &table, &subject, &SAME_LOAD);
    assert_eq!((found.total_change, found.candidate.text.as_str()), (Some(1.0), "20.0s"));
    assert_eq!((blame(found.find_cost_growth_above(BOUND)), found.notes[0].kind.as_str()), ("total", "lengths_differ"));
    assert_eq!(compare_profile_sets([&run(10), &run(20)], &table, &subject, &OPTIONS).total_change, Some(0.0));
}

#[test]
fn a_leak_is_a_change_of_a_state() {
    const MIB: f64 = 1_048_576.0;
    let heap = |start: usize| {
        let bytes = |_, at: usize, function: usize| [64.0, 32.0, 12.5 + (start + at) as f64][function] * MIB;
        SimulatedFleet { measure: AggregationMethod::Average, ..SimulatedFleet::flat(1, &NAMES, [2, 40], bytes) }
    };
    let found = compare_fleets([&heap(0), &heap(40)], &OPTIONS);
    assert_eq!(
        found.summary,
        "Total +31 % per pod. As measured, 1.1.0 costs 31 % more: log +125 % (+40.0 MiB per pod)."
    );
    assert_eq!(
        Comparison { total_change: Some(4.55), ..found }.summarise(str::to_owned),
        "Total +455 % per pod. As measured, the clear changes add up to +31 %: log +125 % (+40.0 MiB per pod)."
    );
}

#[test]
fn one_odd_pod_is_shown_but_not_blamed() {
    let odd = SimulatedFleet::flat(2, &NAMES, [3, 40], |pod, _, function| {
        [0.5, 0.3, if pod == 0 { 0.8 } else { 0.2 }][function]
    });
    let found = compare_fleets([&exact(1, [3, 40], [0.5, 0.3, 0.2]), &odd], &OPTIONS);
    assert_eq!((found.changed_count, found.uncertain[0].function.as_str()), (0, "log"), "{}", found.summary);
    assert!(
        found.summary.contains("is in log, +0.600 cores for all pods. That may be chance, because it varies"),
        "{}",
        found.summary
    );
}

#[test]
fn a_side_without_cost_gives_finite_numbers() {
    let idle = exact(1, [1, 40], [0.0; 3]);
    let busy = exact(2, [1, 40], [0.5, 0.3, 0.2]);
    for options in [OPTIONS, SAME_LOAD].map(|options| ProfileComparisonOptions { all_functions: true, ..options }) {
        let found = compare_fleets([&idle, &busy], &options);
        assert_eq!(found.summary, "Total 0 cores before, 1.00 cores after.");
        assert_eq!(blame(found.find_cost_growth_above(BOUND)), "parse");
        let found = compare_fleets([&busy, &idle], &options);
        assert!(
            found.summary.starts_with("Total −100 %.") && found.find_cost_growth_above(0.0).is_none(),
            "{}",
            found.summary
        );
        assert!(!format!("{found:?}").contains("NaN"), "{found:?}");
    }
}

#[test]
fn the_functions_of_a_small_kind_speak_for_each_other_but_not_for_themselves() {
    let names: Vec<String> = (0..65).map(|number| format!("f{number:02}")).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    // The first five functions follow one wave, and the first `grown` cost 60 % more.
    let fleet = |version: u64, grown: usize| SimulatedFleet {
        seconds: 600.0,
        ..SimulatedFleet::flat(version, &names, [1, 24], |_, at, function| {
            let wave = if function < 5 { 1.0 + 0.2 * (at as f64).sin() } else { 1.0 };
            0.02 * wave * if function < grown { 1.6 } else { 1.0 }
        })
    };
    for (grown, expected) in [(5, ""), (1, "f00")] {
        let found = compare_fleets([&fleet(1, 0), &fleet(2, grown)], &OPTIONS);
        assert_eq!(blame(found.find_cost_growth_above(0.0)), expected, "{}", found.summary);
    }
}

#[test]
fn the_summary_says_that_busier_processes_may_be_slower_code() {
    let found = compare_fleets([&exact(1, [3, 40], [0.5, 0.3, 0.2]), &exact(2, [3, 40], [0.6, 0.36, 0.24])], &OPTIONS);
    assert!(
        found.summary.ends_with("cannot tell more work from code that became slower as a whole."),
        "{}",
        found.summary
    );
}

#[test]
fn moved_lines_and_the_profiler_do_not_fail_the_gate() {
    let fleet = |version: u64| {
        let names = [&*format!("app.js:parse:{version}0"), "encode", "log", "runtime/pprof.profileWriter"];
        let mut fleet =
            SimulatedFleet::flat(version, &names, [1, 40], |_, _, at| [0.5, 0.3, 0.2, 0.1 * version as f64][at]);
        fleet.stacks[3].push("encode".to_owned());
        fleet
    };
    let found = compare_fleets([&fleet(1), &fleet(2)], &OPTIONS);
    assert_eq!((found.tested, found.changed_count, found.find_cost_growth_above(0.0)), (3, 0, None));
}

#[test]
fn growth_in_many_callees_has_one_function_and_one_amount() {
    let fleet = |version: u64| {
        let cost = |_, _, at: usize| if at < 20 { 0.004 * version as f64 } else { 0.046 };
        let mut fleet = SimulatedFleet::flat(version, &[""; 40], [3, 40], cost);
        for (at, stack) in fleet.stacks.iter_mut().enumerate() {
            let callers = ["main.order;main.check", "main.order;main.check", "main.order", "main.browse"][at / 10];
            *stack = format!("{callers};strings.f{at}").split(';').map(str::to_owned).collect();
        }
        fleet
    };
    let own = compare_fleets([&fleet(1), &fleet(2)], &OPTIONS);
    assert!(
        own.summary.ends_with("main.check costs 100 % more for the same work, +0.240 cores for all pods."),
        "{}",
        own.summary
    );
    assert_eq!(blame(own.find_cost_growth_above(BOUND)), "main.check");
    let total = compare_fleets([&fleet(1), &fleet(2)], &ProfileComparisonOptions { by: SelfOrTotal::Total, ..OPTIONS });
    assert_eq!((&*total.changed[0].function, &*total.changed[0].same_work.text), ("main.check", "+0.240 cores"));
}

#[test]
fn work_that_nothing_supports_is_unknown_and_excuses_nothing() {
    let found = compare_fleets([&exact(1, [3, 40], [0.5, 0.5, 0.0]), &exact(2, [3, 40], [0.7, 1.3, 0.0])], &OPTIONS);
    assert_eq!((found.work, found.work_change, found.same_work_change), (None, None, None), "{}", found.summary);
    let start = "Total +100 %. The change of work is unknown, because too few functions changed alike. The largest growth is in ";
    assert!(found.summary.starts_with(start) && found.summary.contains("as measured"), "{}", found.summary);
    assert_eq!(found.check_for_regression(BOUND).name(), "cannot tell");
}

#[test]
fn a_wide_estimate_of_the_work_is_stated_but_not_used() {
    let found = compare_fleets([&exact(1, [1, 1], [0.05, 0.03, 0.02]), &exact(2, [1, 1], [0.1, 0.06, 0.04])], &OPTIONS);
    assert!(found.work.is_some() && found.work_change.is_none(), "{}", found.summary);
    assert!(found.summary.starts_with("Total +100 %. The change of work is too uncertain"), "{}", found.summary);
}

#[test]
fn growth_with_an_objection_does_not_keep_a_gate_undecided() {
    // Half of one function's cost moves into a new function that another one calls.
    let fleet = |version: u64, costs: [f64; 4]| {
        let mut fleet =
            SimulatedFleet::flat(version, &["parse", "encode", "log", "store"], [3, 40], |_, _, at| costs[at]);
        fleet.stacks[3].insert(1, "log".to_owned());
        fleet
    };
    let found = compare_fleets([&fleet(1, [0.4, 0.3, 0.3, 0.0]), &fleet(2, [0.2, 0.3, 0.3, 0.2])], &OPTIONS);
    assert_eq!(
        found.excused[0],
        DismissedRegression { function: "store".to_owned(), objection: RegressionDismissalReason::Moved }
    );
    assert_eq!(
        found.check_for_regression(BOUND).name(),
        "not slower",
        "{}",
        found.check_and_describe_regression(BOUND, str::to_owned)
    );
}

#[test]
fn a_renamed_function_is_neither_new_nor_a_saving() {
    let fleet =
        |version, name| SimulatedFleet::flat(version, &["main.parse", "main.log", name], [3, 40], |_, _, _| 0.3);
    let found = compare_fleets([&fleet(1, "main.encode"), &fleet(2, "main.write")], &OPTIONS);
    assert!(found.summary.ends_with("no function changed beyond the noise."), "{}", found.summary);
}

#[test]
fn a_large_caller_leads_if_its_whole_library_call_grew_and_not_if_an_inner_part_did() {
    const SUM: &str = "main.order;crypto/sha1.Sum";
    let build = |version: u64, [block, others]: [f64; 2]| {
        // The library call has three parts of equal cost, and is a tenth of its caller.
        let cost = |_, _, stack: usize| match stack {
            0 => block,
            1 | 2 => others,
            _ => 1.0,
        };
        let mut fleet = SimulatedFleet::flat(version, &[""; 60], [3, 40], cost);
        for (at, stack) in fleet.stacks.iter_mut().enumerate() {
            let path = match at {
                0..3 => format!("{SUM};crypto/sha1.part{at}"),
                3..30 => format!("main.order;strings.f{at}"),
                _ => format!("main.browse;strings.f{at}"),
            };
            *stack = path.split(';').map(str::to_owned).collect();
        }
        fleet
    };
    let compare_with = |costs| compare_fleets([&build(1, [1.0, 1.0]), &build(2, costs)], &SAME_LOAD);

    let whole = compare_with([2.0, 2.0]);
    assert_eq!(blame(whole.find_cost_growth_above(BOUND)), "main.order", "{}", whole.summary);
    assert!(whole.summary.contains("most of that is in crypto/sha1.Sum"), "{}", whole.summary);

    let inner = compare_with([4.0, 1.0]);
    assert_eq!(blame(inner.find_cost_growth_above(BOUND)), "crypto/sha1.part0", "{}", inner.summary);
    assert!(inner.summary.contains("a small part of a library call in main.order"), "{}", inner.summary);
}

#[test]
fn a_library_function_that_grew_for_two_similar_callers_is_named_itself() {
    let build = |version: u64| {
        let cost = |_, _, stack: usize| match stack {
            0 => 2.2 * version as f64,
            1 => 1.8 * version as f64,
            _ => 1.0,
        };
        let mut fleet = SimulatedFleet::flat(version, &[""; 60], [3, 40], cost);
        for (at, stack) in fleet.stacks.iter_mut().enumerate() {
            let caller = ["main.read", "main.write"][at % 2];
            let callee = if at < 2 { "crypto/aes.encrypt".to_owned() } else { format!("strings.f{at}") };
            *stack = vec![caller.to_owned(), callee];
        }
        fleet
    };
    let found = compare_fleets([&build(1), &build(2)], &SAME_LOAD);
    assert_eq!(blame(found.find_cost_growth_above(BOUND)), "crypto/aes.encrypt", "{}", found.summary);
}

#[test]
fn a_function_that_is_far_higher_in_every_slice_has_not_grown_by_chance() {
    // The incident also disturbs the other functions, and hits the pods unevenly.
    let names = ["load", "a", "b", "c", "d", "e", "f"];
    let before = SimulatedFleet::flat(1, &names, [3, 40], |_, _, function| if function == 0 { 0.001 } else { 0.1 });
    let after = SimulatedFleet::flat(2, &names, [3, 40], |pod, _, function| {
        [[0.2, 0.5, 1.3][pod], 0.02, 0.04, 0.08, 0.12, 0.2, 0.3][function]
    });
    let found = compare_fleets([&before, &after], &OPTIONS);
    let load = found.changed.iter().find(|row| row.function == "load");
    assert!(load.is_some_and(|row| row.p_adjusted < 0.001) && !found.summary.contains("chance"), "{}", found.summary);
}
