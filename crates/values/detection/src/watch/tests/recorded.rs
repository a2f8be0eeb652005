//! Tests the background check on recordings of real programs. Each recorded run represents ten minutes of one pod.

use flamelake_testkit::recorded_runs::{RecordedRun, read_runs};

use super::leaks::judge_leaks;
use super::releases::search;
use super::*;

/// Scales the values of a two-second run up, so that they pass the reporting thresholds. The number of samples stays
/// the same.
const SCALE: i64 = 25;

/// Returns the release's rollout, and the texts of all regressions.
fn release(old: &str, new: &str) -> (Rollout, Vec<String>) {
    let mut storage = Storage::default();
    let mut cell = 0;
    let [mut before, mut after] = [old, new].map(read_runs);
    if old == new {
        after = before.split_off(before.len() - 8);
    }
    for (version, runs) in [("1", before), ("2", after)] {
        for run in runs {
            let stacks: RecordedRun = run.into_iter().map(|(stack, value)| (stack, value * SCALE)).collect();
            storage.push(&[("version", version)], cell, stacks);
            cell += 1;
        }
    }
    let RegressionSearch { mut rollouts, regressions, .. } = search(&storage, cell, Vec::new());
    (
        rollouts.pop().unwrap(),
        regressions.iter().map(|it| it.estimate_impact(MeasuredResource::Cpu, 1.0).summary).collect(),
    )
}

#[test]
fn the_same_code_is_not_a_regression_under_any_name() {
    let same = ["go-base", "node-base", "python-base"].map(|build| (build, build));
    for (old, new) in same.into_iter().chain([("go-base", "go-moved"), ("node-minified", "node-minified-again")]) {
        let (rollout, found) = release(old, new);
        assert!(found.is_empty() && !matches!(rollout.outcome, RolloutOutcome::Fail(_)), "{new}: {found:?}");
    }
}

#[test]
fn a_regression_has_its_caller_and_its_cause() {
    for (new, start, end) in [
        ("go-replaced", "main.readRules costs", "in place of github.com/pelletier/go-toml/v2.Unmarshal"),
        ("go-collector", "runtime.gc", "; the cause is garbage collection"),
        ("go-slower", "main.checkAmount costs", "cores for all pods"),
        ("python-slower", "check_amount costs", "cores for all pods"),
    ] {
        let (_, found) = release(&format!("{}-base", new.split('-').next().unwrap()), new);
        assert!(found.len() == 1 && found[0].starts_with(start) && found[0].ends_with(end), "{new}: {found:?}");
    }
}

#[test]
fn more_requests_of_one_kind_are_a_doubt() {
    for (language, handler) in [("go", "main.bindForms"), ("node", "readStatement"), ("python", "read_dates")] {
        let (rollout, found) = release(&format!("{language}-base"), &format!("{language}-mix"));
        let is_passed = matches!(rollout.outcome, RolloutOutcome::Pass(_)) && rollout.doubt.starts_with(handler);
        assert!(found.is_empty() && is_passed, "{language}: {found:?} {rollout:?}");
    }
}

#[test]
fn a_leak_is_found_beside_a_cache_that_levels_off() {
    let mut storage = Storage::default();
    for (cell, stacks) in (0..).zip(read_runs("go-heap")) {
        storage.push(&[("pod", "a")], cell, stacks);
    }
    let [(function, leak)] = &judge_leaks(&storage)[..] else { panic!("there is one leak") };
    // The program keeps 400 entries of 4 KiB between two profiles.
    let per_hour = (400 * 4096 * CELLS_PER_HOUR) as f64;
    assert!(function == "main.keepAudit" && (leak.per_hour / per_hour - 1.0).abs() < 0.2, "{function}: {leak:?}");
}
