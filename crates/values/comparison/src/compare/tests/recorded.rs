//! Compares runs of real programs in three languages. Half of them were recorded beside a busy loop.

use flamelake_call_tree::tree::Tree;
use flamelake_readings::reading::{AggregatedProfileValue, AggregationMethod};
use flamelake_testkit::recorded_runs::{RecordedRun, read_runs, to_trees};
use rand::SeedableRng;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;

use super::OPTIONS;
use crate::compare::*;
use crate::judge::subject::MeasuredResource;

const LANGUAGES: [&str; 3] = ["go", "node", "python"];
const BOUND: f64 = 0.02;

fn merge(runs: &[&Tree]) -> Tree {
    let mut tree = Tree::new();
    for run in runs {
        tree.merge(run);
    }
    tree
}

/// Each run is a process that keeps one core busy.
fn observe(side: usize, runs: &[&Tree]) -> ComparisonSideCosts {
    let process = |(at, run): (usize, &&Tree)| {
        let sum = run.total() as f64;
        ProcessCost { fingerprint: (side * 1000 + at) as u64, cost: sum, sum, levels: vec![1.0] }
    };
    let processes: Vec<ProcessCost> = runs.iter().enumerate().map(process).collect();
    let sum: f64 = processes.iter().map(|it| it.sum).sum();
    let reading = AggregatedProfileValue {
        sum: sum as i64,
        profiles: runs.len() as u64,
        seconds: sum / 1e9,
        processes: 1.0,
        measure: AggregationMethod::Rate,
        value_unit: "cores".to_owned(),
        per_process: 1.0,
        together: 1.0,
        ..AggregatedProfileValue::default()
    };
    ComparisonSideCosts { name: String::new(), reading: Some(reading), processes, filtered_out: 0.0 }
}

/// Returns the comparisons for the same work and for the same load.
fn compare_runs(runs: [&[RecordedRun]; 2]) -> [Comparison; 2] {
    let trees = runs.map(to_trees);
    let [old, new] = trees.each_ref().map(|trees| trees.iter().collect::<Vec<_>>());
    compare_trees([&old, &new])
}

fn compare_trees(runs: [&[&Tree]; 2]) -> [Comparison; 2] {
    let cost = Some(MeasuredResource::Cpu);
    let subject = ComparisonParameters {
        unit: "nanoseconds".to_owned(),
        has_two_selections: true,
        cost,
        ..ComparisonParameters::default()
    };
    let trees = runs.map(|runs| vec![(merge(runs).into(), 1.0)]);
    let mut table = ComparisonTable::new(&trees[0], &trees[1], subject.typical_value_per_sample());
    let sides = [0, 1].map(|side| observe(side, runs[side]));
    for (side, runs) in runs.into_iter().enumerate() {
        for run in runs.chunks(1) {
            table.add_row(ComparisonRowScope::Slice(side), &[merge(run).into()], 1000);
        }
    }
    [false, true].map(|same_load| {
        compare_profile_sets(sides.each_ref(), &table, &subject, &ProfileComparisonOptions { same_load, ..OPTIONS })
    })
}

fn compare_builds(old: &str, new: &str) -> [Comparison; 2] {
    compare_runs([&read_runs(old), &read_runs(new)])
}

/// Returns the percentage of random choices of six runs per side for which `is_counted` is true.
fn percent(old: &str, new: &str, is_counted: impl Fn(&[Comparison; 2]) -> bool) -> f64 {
    let rounds = flamelake_testkit::test_iteration_count(60, 400);
    let builds = [old, new].map(|build| to_trees(&read_runs(build)));
    let counted = (0..rounds).filter(|seed| {
        let random = &mut StdRng::seed_from_u64(*seed);
        let [mut before, mut after] = builds.each_ref().map(|trees| trees.iter().collect::<Vec<_>>());
        before.shuffle(random);
        after.shuffle(random);
        is_counted(&compare_trees([&before[..6], if old == new { &before[6..12] } else { &after[..6] }]))
    });
    let percent = 100.0 * counted.count() as f64 / rounds as f64;
    println!("{old} against {new}: {percent:.1} % of {rounds}");
    percent
}

fn fails_any(found: &[Comparison; 2]) -> bool {
    found.iter().any(|it| it.find_cost_growth_above(BOUND).is_some())
}

#[test]
fn equal_builds_fail_a_gate_in_at_most_five_percent() {
    let bases = LANGUAGES.map(|language| format!("{language}-base"));
    for base in &bases {
        let alarms = percent(base, base, fails_any);
        assert!(alarms <= 5.0, "{base}: {alarms}");
    }
}

#[test]
fn a_fifth_more_is_found_in_nine_of_ten_and_its_function_is_named() {
    for language in LANGUAGES {
        let names_it = |found: &Comparison| {
            let function = found.find_cost_growth_above(BOUND).and_then(|it| it.function).unwrap_or_default();
            function.replace('_', "").to_lowercase().contains("checkamount")
        };
        let found =
            percent(&format!("{language}-base"), &format!("{language}-slower"), |found| found.iter().all(names_it));
        assert!(found >= 90.0, "{language}: {found}");
    }
}

#[test]
fn other_names_for_the_same_code_pass() {
    for (old, new) in [("go-base", "go-moved"), ("node-minified", "node-minified-again")] {
        for found in compare_builds(old, new) {
            assert!(
                found.find_cost_growth_above(BOUND).is_none() && !found.summary.contains(" new"),
                "{}",
                found.summary
            );
        }
    }
}

#[test]
fn a_slower_library_is_judged_at_its_caller() {
    let builds = ["go-base", "go-replaced"].map(read_runs);
    let share = |runs: &[RecordedRun]| {
        let (inside, rest): (Vec<_>, Vec<_>) = runs.iter().flatten().partition(|it| it.0.contains("main.readRules"));
        let handlers = rest.iter().filter(|it| it.0.contains("main.main")).map(|it| it.1 as f64);
        inside.iter().map(|it| it.1 as f64).sum::<f64>() / handlers.sum::<f64>()
    };
    let expected = (share(&builds[1]) / share(&builds[0]) - 1.0) * share(&builds[0]) / (1.0 + share(&builds[0]));
    for found in compare_runs([&builds[0], &builds[1]]) {
        let RegressionVerdict { function, growth, explanation, .. } = found.release.unwrap();
        assert!(function == "main.readRules" && (growth / expected - 1.0).abs() < 0.2, "{expected}: {}", found.summary);
        assert!(
            explanation.calls.contains("go-toml.") && explanation.in_place_of.contains("go-toml/v2."),
            "{explanation:?}"
        );
    }
}

#[test]
fn the_garbage_collector_has_its_plain_name() {
    for found in compare_builds("go-base", "go-collector") {
        assert!(
            found.is_garbage_collection_regression()
                && found.summary.contains("regression: (garbage collector) costs")
                && found.summary.contains("; its largest part is runtime.gc"),
            "{}",
            found.summary
        );
    }
}

#[test]
fn more_requests_of_one_kind_are_a_doubt_unless_the_load_is_the_same() {
    for (language, handler) in LANGUAGES.into_iter().zip(["main.bindForms", "readStatement", "read_dates"]) {
        let [work, load] = compare_builds(&format!("{language}-base"), &format!("{language}-mix"));
        let is_doubt = matches!(work.check_for_regression(BOUND), RegressionCheckOutcome::InDoubt(doubt) if doubt.function.starts_with(handler));
        assert!(is_doubt && work.summary.contains("more requests of this kind, or slower code"), "{}", work.summary);
        assert!(matches!(load.check_for_regression(BOUND), RegressionCheckOutcome::Slower(_)), "{}", load.summary);
    }
}

#[test]
fn a_gate_says_what_the_noise_allows_and_how_many_runs_would_decide() {
    let runs = read_runs("go-base");
    let [_, found] = compare_runs([&runs[..6], &runs[6..12]]);
    let CostGrowthUpperBound { change, high, .. } = found.ceiling.unwrap();
    assert_eq!(found.check_for_regression(high + 0.01), RegressionCheckOutcome::NotSlower(high.max(0.0)));
    let bound = ((high - change) / 3.0).max(change);
    let runs_needed = (6.0 * ((high - change) / bound).powi(2).max(2.0)).ceil();
    let text = found.check_and_describe_regression(bound, str::to_owned);
    assert!(text.starts_with("Cannot tell") && text.contains(&format!("About {runs_needed} runs per side")), "{text}");
    let [_, once] = compare_runs([&runs[..1], &read_runs("go-replaced")[..1]]);
    for bound in [BOUND, 10.0] {
        assert!(
            once.check_and_describe_regression(bound, str::to_owned).contains("chance was not ruled out"),
            "{}",
            once.summary
        );
    }
}

#[test]
fn a_slower_machine_is_not_blamed_on_a_function() {
    let runs = read_runs("go-base");
    let slow = |factor: i64| -> Vec<RecordedRun> {
        runs.iter().map(|run| run.iter().map(|(stack, value)| (stack.clone(), value * factor)).collect()).collect()
    };
    let [work, load] = compare_runs([&runs, &slow(2)]);
    assert_eq!(
        (work.find_cost_growth_above(BOUND), load.find_cost_growth_above(BOUND).map(|it| it.function)),
        (None, Some(None))
    );
    assert!(load.summary.contains("alike in all functions"), "{}", load.summary);
}
