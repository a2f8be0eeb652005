//! A CI check (the *gate*) that decides from the benchmark runs of two builds whether the new build is slower
//! (docs/gate.md).
//!
//! 1. `moved_packages` matches the names of Go packages that have moved. `benchmarks` sorts the runs into benchmarks, by the paths of their files and by Go's `Benchmark…` functions.
//! 2. Each benchmark that both builds have is compared, assuming equal load. The accepted chance of a false alarm is divided among them.
//! 3. The worst outcome of any benchmark is the outcome of the check. `text` formats it.
//!
//! The result depends only on the stacks and paths of the files, so the same files always give the same numbers.

mod benchmarks;
mod go_frames;
mod moved_packages;
mod text;

use std::cmp::Ordering;

use flamelake_call_tree::tree::Tree;
use flamelake_readings::amount::format_aggregated_value;
use flamelake_readings::reading::{AggregatedProfileValue, AggregationMethod};
use serde::Serialize;

use self::benchmarks::{Benchmark, drop_stray_files, sort_into_benchmarks};
pub use self::go_frames::function_regexes_for_benchmarked_modules;
use self::moved_packages::rename_moved_packages;
use crate::compare::{
    ApplicationFunctions, Comparison, ComparisonParameters, ComparisonRowScope, ComparisonSideCosts, ComparisonTable,
    NEW_BUILD, ProcessCost, ProfileComparisonOptions, RegressionCheckOutcome, compare_profile_sets,
};
use crate::judge::subject::MeasuredResource;

/// How often `flamelake gate --record` judges its runs at most. It doubles their number from one look to the next.
pub const LOOKS_MAX: usize = 6;
/// A new build that takes less than this share of the old build's time has probably not done the work.
const WORK_SHARE_MIN: f64 = 0.1;
/// If the old build has fewer samples than this, the new one can fall below that share by chance.
const WORK_SAMPLES_MIN: f64 = 20.0;

/// One run of a benchmark: the profile that was read from one file.
#[derive(Clone, Debug)]
pub struct BenchmarkRun {
    /// The path of the file below the folder of its build, with forward slashes. Empty if the build is a single file.
    pub path: String,
    /// All stacks of the profile.
    pub whole: Tree,
    /// The stacks that pass the user's filter.
    pub filtered: Tree,
}

/// The settings of a CI check of two builds: what the benchmark profiles measure, and how much growth is allowed.
#[derive(Clone, Debug, Default)]
pub struct BenchmarkRegressionSettings {
    /// The unit of the stored values, such as `nanoseconds`.
    pub unit: String,
    /// The ID of the profile type.
    pub profile_type: String,
    /// Whether the values are snapshots, such as memory in use, instead of amounts that add up over time.
    pub is_state: bool,
    /// The check fails if a benchmark's cost grows by more than this fraction of its cost in the old build.
    pub bound: f64,
    /// The functions of the new build that the program's authors wrote, as opposed to libraries and the runtime.
    pub own_code: ApplicationFunctions,
    /// How many more times the growing set of runs may be judged in all. Each look gets a part of the accepted chance of a wrong outcome.
    pub other_looks: usize,
}

/// The result of a CI check that compares the benchmarks of two builds. In JSON, it also has the fields of the first benchmark's
/// comparison.
#[derive(Clone, Debug, Default, Serialize)]
pub struct BenchmarkCheckReport {
    /// The check fails if a benchmark's cost grows by more than this fraction of its cost in the old build.
    pub bound: f64,
    /// The benchmarks that both builds have, worst outcome first. The outcome of the first is that of the whole check.
    pub benchmarks: Vec<BenchmarkReport>,
    /// The benchmarks that only the new build has.
    pub added: Vec<String>,
    /// The benchmarks that only the old build has.
    pub removed: Vec<String>,
    /// The files and benchmarks that were not judged.
    pub skipped: Vec<SkippedBenchmark>,
    /// The number of profile files that were read as benchmark runs, for the old and the new build.
    pub files: [usize; 2],
    /// The number of benchmarks that are listed in `added`, `removed` or `skipped`.
    pub unjudged_benchmarks: usize,
}

/// The result for one benchmark.
#[derive(Clone, Debug, Serialize)]
pub struct BenchmarkReport {
    /// The name of the benchmark. It can be empty if there is only one benchmark.
    pub name: String,
    /// `slower`, `not slower` or `cannot tell`. A faster benchmark is `not slower` too.
    pub outcome: &'static str,
    /// If the benchmark is slower, the function that explains the growth. It can be empty.
    pub function: String,
    /// The comparison of the benchmark's old and new runs.
    pub comparison: Comparison,
    /// The path of one of the benchmark's files, below the folder of its build.
    #[serde(skip)]
    pub path: String,
}

/// A file or a benchmark that was not judged.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct SkippedBenchmark {
    /// The path of the file, or the name of the benchmark.
    pub name: String,
    /// Why the file or benchmark was not judged.
    pub reason: &'static str,
}

/// Judges the runs of the old and of the new build.
pub fn compare_benchmark_runs(
    old_runs: Vec<BenchmarkRun>,
    new_runs: Vec<BenchmarkRun>,
    settings: &BenchmarkRegressionSettings,
) -> BenchmarkCheckReport {
    let mut old_and_new_runs = [old_runs, new_runs];
    let skipped = drop_stray_files(&mut old_and_new_runs);
    rename_moved_packages(&mut old_and_new_runs);
    let files = old_and_new_runs.each_ref().map(Vec::len);
    let mut report = BenchmarkCheckReport { bound: settings.bound, skipped, files, ..BenchmarkCheckReport::default() };
    let subject = MeasuredResource::from_profile_type(&settings.profile_type)
        .filter(|subject| MeasuredResource::CHECKED_FOR_REGRESSIONS.contains(subject));
    let mut comparison_setup = ComparisonParameters {
        unit: settings.unit.clone(),
        has_two_selections: true,
        cost: subject,
        ..Default::default()
    };

    let all = sort_into_benchmarks(old_and_new_runs, comparison_setup.typical_value_per_sample());
    let count = all.len();
    let common = report.keep_comparable(all, &comparison_setup);
    report.unjudged_benchmarks = count - common.len();
    comparison_setup.other_comparisons = common.len().saturating_sub(1);
    for mut benchmark in common {
        comparison_setup.has_paired_runs = benchmark.sort_into_pairs();
        let mut comparison = compare_runs(&benchmark, settings, &comparison_setup);
        if comparison.find_saving(settings.bound).is_some() {
            comparison.improved_function = find_improved_function(&mut benchmark, settings, &comparison_setup);
        }
        let outcome = comparison.check_for_regression(settings.bound);
        let function = match outcome {
            RegressionCheckOutcome::Slower(failure) => {
                failure.function.or(comparison.suspicion.as_ref().map(|it| &*it.function))
            }
            _ => None,
        };
        let function = function.unwrap_or_default().to_owned();
        let outcome = outcome.name();
        let path = benchmark.runs[1][0].path.clone();
        report.benchmarks.push(BenchmarkReport { name: benchmark.name, outcome, function, comparison, path });
    }
    report.benchmarks.sort_by(|left, right| order_worst_first(left, right, settings.bound));
    report
}

impl BenchmarkCheckReport {
    /// Returns the benchmarks that can be compared between the two builds. The others are recorded in this report as added, removed or
    /// skipped.
    fn keep_comparable(&mut self, all: Vec<Benchmark>, setup: &ComparisonParameters) -> Vec<Benchmark> {
        let count_runs = |benchmark: &Benchmark| benchmark.runs[0].len().min(benchmark.runs[1].len());
        let has_repeated_runs = all.iter().any(|benchmark| count_runs(benchmark) > 1);
        let mut comparable = Vec::new();
        for benchmark in all {
            let has_cost = |runs: &Vec<BenchmarkRun>| runs.iter().any(|run| run.filtered.total() > 0);
            let reason = match &benchmark.runs {
                [old, _] if old.is_empty() => {
                    self.added.push(benchmark.name);
                    continue;
                }
                [_, new] if new.is_empty() => {
                    self.removed.push(benchmark.name);
                    continue;
                }
                _ if benchmark.is_mixed => "it includes the cost of added or removed benchmarks",
                // With only one run, the noise of this benchmark cannot be measured, so it could fail the check by chance.
                _ if has_repeated_runs && count_runs(&benchmark) == 1 => "a build has only one run of it",
                [old, new] if !(has_cost(old) && (has_cost(new) || lacks_work(&benchmark, setup))) => {
                    "a build has no samples of it that pass the filter"
                }
                _ => {
                    comparable.push(benchmark);
                    continue;
                }
            };
            self.skipped.push(SkippedBenchmark { name: benchmark.name, reason });
        }
        comparable
    }

    /// Returns the comparison of the benchmark with the worst outcome, which decides the whole check. `None` if the builds have no
    /// benchmark in common.
    pub fn worst_benchmark_comparison(&self) -> Option<&Comparison> {
        self.benchmarks.first().map(|benchmark| &benchmark.comparison)
    }
}

/// Orders benchmarks from the worst outcome to the best. If the outcomes are equal, benchmarks for which a responsible function was found
/// come first. Remaining ties are ordered by growth, the largest first.
fn order_worst_first(left: &BenchmarkReport, right: &BenchmarkReport, bound: f64) -> Ordering {
    let rank = |benchmark: &BenchmarkReport| {
        let outcome = match benchmark.comparison.check_for_regression(bound) {
            RegressionCheckOutcome::Slower(_) => 0,
            RegressionCheckOutcome::NotSlower(_) => 2,
            _ => 1,
        };
        (outcome, benchmark.name.ends_with(go_frames::OUTSIDE), benchmark.function.is_empty())
    };
    let growth = |benchmark: &BenchmarkReport| benchmark.comparison.total_change.unwrap_or_default();
    rank(left).cmp(&rank(right)).then(growth(right).total_cmp(&growth(left)))
}

fn compare_runs(
    benchmark: &Benchmark,
    settings: &BenchmarkRegressionSettings,
    comparison_setup: &ComparisonParameters,
) -> Comparison {
    let merge = |runs: &Vec<BenchmarkRun>| {
        let mut all = Tree::new();
        for run in runs {
            all.merge(&run.filtered);
        }
        vec![(all.into(), 1.0)]
    };
    let [baseline, candidate] = benchmark.runs.each_ref().map(merge);
    let mut table = ComparisonTable::new(&baseline, &candidate, comparison_setup.typical_value_per_sample());
    table.set_application_functions(settings.own_code.clone());
    for (side, runs) in benchmark.runs.iter().enumerate() {
        for run in runs {
            table.add_row(ComparisonRowScope::Slice(side), &[run.filtered.clone().into()], 1);
        }
    }
    let sides = [0, 1].map(|side| observe_runs(side, &benchmark.runs[side], settings));
    let usual = ProfileComparisonOptions::default();
    let confidence = 1.0 - (1.0 - usual.confidence) / (1 + settings.other_looks) as f64;
    let options = ProfileComparisonOptions { same_load: true, confidence, ..usual };
    // The result states the confidence of the whole procedure, not that of one look.
    Comparison {
        confidence: usual.confidence,
        lacks_work: lacks_work(benchmark, comparison_setup),
        ..compare_profile_sets(sides.each_ref(), &table, comparison_setup, &options)
    }
}

/// Returns the function that would be blamed if the change were undone. So savings and regressions are named by the same rule.
fn find_improved_function(
    benchmark: &mut Benchmark,
    settings: &BenchmarkRegressionSettings,
    comparison_setup: &ComparisonParameters,
) -> Option<String> {
    benchmark.runs.reverse();
    let undone = compare_runs(benchmark, settings, comparison_setup);
    benchmark.runs.reverse();
    let proven = undone.regressions.into_iter().next().map(|regression| regression.function);
    proven.or(undone.suspicion.map(|suspicion| suspicion.function))
}

/// Whether the new build took so little time that its benchmark has probably failed or skipped its work. Allocations, waits and garbage
/// collection are not judged in this way, because an ordinary change can remove them all.
fn lacks_work(benchmark: &Benchmark, setup: &ComparisonParameters) -> bool {
    let is_time = matches!(setup.cost, Some(MeasuredResource::Cpu | MeasuredResource::Wall));
    let sum = |runs: &[BenchmarkRun]| runs.iter().map(|run| run.whole.total() as f64).sum::<f64>();
    let mean = |runs: &[BenchmarkRun]| sum(runs) / runs.len() as f64;
    let [old, new] = &benchmark.runs;
    is_time
        && !benchmark.name.ends_with(go_frames::OUTSIDE)
        && sum(old) >= WORK_SAMPLES_MIN * setup.typical_value_per_sample()
        && mean(new) < WORK_SHARE_MIN * mean(old)
}

/// Converts the benchmark runs of one build into the input of a comparison. Each run counts as a separate process with one profile.
fn observe_runs(side: usize, runs: &[BenchmarkRun], settings: &BenchmarkRegressionSettings) -> ComparisonSideCosts {
    let to_process = |(number, run): (usize, &BenchmarkRun)| {
        let sum = run.filtered.total() as f64;
        ProcessCost { fingerprint: (2 * number + side) as u64, cost: sum, sum, levels: vec![sum] }
    };
    let processes: Vec<_> = runs.iter().enumerate().map(to_process).collect();
    let sum: f64 = processes.iter().map(|process| process.sum).sum();
    let unfiltered_sum: f64 = runs.iter().map(|run| run.whole.total() as f64).sum();
    let mean = sum / runs.len() as f64;
    let value = if settings.is_state { mean } else { sum };
    let reading = AggregatedProfileValue {
        sum: sum as i64,
        profiles: runs.len() as u64,
        processes: 1.0,
        measure: if settings.is_state { AggregationMethod::Average } else { AggregationMethod::Sum },
        value,
        value_unit: settings.unit.clone(),
        text: format_aggregated_value(value, &settings.unit),
        per_process: mean,
        together: value,
        ..AggregatedProfileValue::default()
    };
    let name = ["baseline", NEW_BUILD][side].to_owned();
    ComparisonSideCosts { name, reading: Some(reading), processes, filtered_out: (1.0 - sum / unfiltered_sum).max(0.0) }
}

#[cfg(test)]
mod tests;
