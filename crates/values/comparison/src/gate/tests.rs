//! Tests the gate on recorded benchmarks of github.com/google/uuid, and on synthetic files with known changes.
#![expect(clippy::print_stdout, reason = "observed rates are worth a line")]

use flamelake_frame_kinds::package::FunctionSymbol;
use flamelake_frame_names::code_origin::CodeOrigin;
use flamelake_query_model::stack_filter::{StackFilter, format_filter_term};
use flamelake_testkit::recorded_runs::{self, read_recording, to_trees};
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use super::*;

const CPU: &str = "process_cpu:cpu:nanoseconds:cpu:nanoseconds";
const SAMPLE: i64 = 10_000_000;
/// The speed of the machine in each run, in percent.
const SPEEDS: [i64; 6] = [100, 102, 99, 101, 98, 100];

fn setup() -> BenchmarkRegressionSettings {
    BenchmarkRegressionSettings {
        unit: "nanoseconds".to_owned(),
        profile_type: CPU.to_owned(),
        bound: 0.05,
        ..BenchmarkRegressionSettings::default()
    }
}

fn to_run(path: &str, stacks: &[(String, i64)]) -> BenchmarkRun {
    let mut whole = Tree::new();
    for (stack, value) in stacks {
        whole.add(stack.split(';'), *value);
    }
    BenchmarkRun { path: path.to_owned(), filtered: whole.clone(), whole }
}

fn number_files(runs: &[recorded_runs::RecordedRun]) -> Vec<BenchmarkRun> {
    number_trees(&to_trees(runs))
}

fn number_trees(runs: &[Tree]) -> Vec<BenchmarkRun> {
    let to_file = |(number, tree): (usize, &Tree)| BenchmarkRun {
        path: format!("{number}.pb.gz"),
        filtered: tree.clone(),
        whole: tree.clone(),
    };
    runs.iter().enumerate().map(to_file).collect()
}

fn read_build(build: &str) -> Vec<BenchmarkRun> {
    number_files(&read_recording(&format!("verdicts/uuid-{build}")))
}

fn judge_recorded(old: &str, new: &str) -> BenchmarkCheckReport {
    compare_benchmark_runs(read_build(old), read_build(new), &setup())
}

/// Builds six runs with the given sample counts. `#` in the path and in the stacks is replaced by the number of the
/// run.
fn write_runs(path: &str, stacks: &[(&str, i64)]) -> Vec<BenchmarkRun> {
    let run = |(number, speed): (usize, i64)| {
        let insert_number = |text: &str| text.replace('#', &number.to_string());
        let scale = |(stack, samples): &(&str, i64)| (insert_number(stack), samples * speed / 100 * SAMPLE);
        to_run(&insert_number(path), &stacks.iter().map(scale).collect::<Vec<_>>())
    };
    SPEEDS.into_iter().enumerate().map(run).collect()
}

fn checkout(path: &str, tax: i64) -> Vec<BenchmarkRun> {
    write_runs(path, &[("main.main;main.price", 200), ("main.main;main.tax", tax)])
}

fn list_slower(report: &BenchmarkCheckReport) -> Vec<(&str, &str)> {
    report.benchmarks.iter().filter(|it| it.outcome == "slower").map(|it| (&*it.name, &*it.function)).collect()
}

#[test]
fn a_new_function_is_named_and_the_library_explains_it() {
    let report = judge_recorded("base", "regexp");
    let text = report.to_markdown();
    assert_eq!(list_slower(&report)[0], ("BenchmarkUUID_UnmarshalJSON", "github.com/google/uuid.looksValid"), "{text}");
    assert!(text.contains("looksValid` is new") && text.contains("`regexp.MustCompile`"), "{text}");
}

#[test]
fn one_small_benchmark_that_is_slower_is_named() {
    let report = judge_recorded("base", "sprintf");
    let text = report.to_markdown();
    assert_eq!(list_slower(&report), [("BenchmarkUUID_URN", "github.com/google/uuid.UUID.URN")], "{text}");
    assert!(
        text.contains("\n| `BenchmarkUUID_URN` | ") && text.contains("\n| `BenchmarkUUID_MarshalJSON` | "),
        "{text}"
    );
}

#[test]
fn added_and_removed_benchmarks_are_listed_and_not_judged() {
    let added = judge_recorded("base", "added");
    let removed = judge_recorded("added", "base");
    assert!(added.added == ["BenchmarkNewSHA1"] && removed.removed == added.added, "{}", added.to_markdown());
    for report in [added, removed] {
        let text = report.to_markdown();
        assert!(
            list_slower(&report).is_empty() && text.contains("build, and not judged: `BenchmarkNewSHA1`"),
            "{text}"
        );
    }
    let report = compare_benchmark_runs(checkout("a/#.pb", 100), checkout("b/#.pb", 300), &setup());
    assert!(
        report.to_markdown().starts_with("### Flamelake: cannot tell\n\nCannot tell: the builds have no benchmark")
    );
}

#[test]
fn the_chance_of_a_false_alarm_holds_for_all_benchmarks_together() {
    let mut runs = to_trees(&read_recording("verdicts/uuid-base"));
    let rounds = flamelake_testkit::test_iteration_count(60, 400);
    let fails = |seed: &u64| {
        runs.shuffle(&mut StdRng::seed_from_u64(*seed));
        let (old, new) = runs.split_at(runs.len() / 2);
        !list_slower(&compare_benchmark_runs(number_trees(old), number_trees(new), &setup())).is_empty()
    };
    let alarms: Vec<_> = (0..rounds).filter(fails).collect();
    println!("equal builds with many benchmarks: {} of {rounds} fail", alarms.len());
    assert!(alarms.len() as u64 * 20 <= rounds, "false alarms with the seeds {alarms:?}");
}

#[test]
fn a_well_known_library_is_own_code_in_its_own_benchmarks() {
    let as_logrus = |build: &str| {
        let mut runs = read_recording(&format!("verdicts/uuid-{build}"));
        for (stack, _) in runs.iter_mut().flatten() {
            *stack = stack.replace("google/uuid", "sirupsen/logrus");
        }
        number_files(&runs)
    };
    let builds = ["base", "regexp"].map(as_logrus);
    let patterns: Vec<_> = function_regexes_for_benchmarked_modules(&builds[1]).into_iter().collect();
    assert_eq!(patterns, ["^github[.]com/sirupsen/logrus(_test)?[./]"]);
    let filter = StackFilter::parse(&format_filter_term("as_own", &patterns[0])).unwrap();
    let is_own = |name: &&str| {
        let symbol = FunctionSymbol { name, ..FunctionSymbol::default() };
        flamelake_stack_filtering::correct_code_origin(&filter, "", symbol, symbol.origin()).unwrap_or(symbol.origin())
            == CodeOrigin::Own
    };
    let own_code = ApplicationFunctions::from_names(builds[1].iter().flat_map(|run| run.whole.names()).filter(is_own));
    let [old, new] = builds;
    let report = compare_benchmark_runs(old, new, &BenchmarkRegressionSettings { own_code, ..setup() });
    assert_eq!(report.benchmarks[0].function, "github.com/sirupsen/logrus.looksValid");
}

#[test]
fn benchmarks_are_told_apart_by_folders_and_by_the_names_of_files() {
    for (slower, other, name) in [
        ("checkout-#.pb", "render-#.pb", "checkout"),
        ("checkout/#.pb.gz", "render/#.pb.gz", "checkout"),
        ("Sort/n=100/#.pb.lz4", "Sort/n=1000/#.pb.lz4", "Sort/n=100"),
        ("run#/sha256.pb", "run#/md5.pb", "run/sha256"),
        ("#/checkout.pb", "#/render.pb", "checkout"),
        ("checkout.1#.2#.cpuprofile", "render.1#.2#.cpuprofile", "checkout"),
    ] {
        let build = |tax| [checkout(slower, tax), write_runs(other, &[("main.main;main.render", 50)])].concat();
        let report = compare_benchmark_runs(build(100), build(190), &setup());
        assert_eq!((list_slower(&report), report.benchmarks.len()), (vec![(name, "main.tax")], 2), "{slower}");
    }
}

#[test]
fn names_that_say_nothing_are_runs_of_one_benchmark() {
    let lettered = |tax| {
        let rename = |(run, letter): (BenchmarkRun, char)| BenchmarkRun { path: format!("{letter}.pb"), ..run };
        checkout("", tax).into_iter().zip('a'..='z').map(rename).collect::<Vec<_>>()
    };
    for builds in [[checkout("main-#.pb", 100), checkout("branch-#.pb", 190)], [lettered(100), lettered(190)]] {
        let [old, new] = builds;
        let report = compare_benchmark_runs(old, new, &setup());
        assert_eq!((list_slower(&report), report.benchmarks.len()), (vec![("", "main.tax")], 1));
    }
}

#[test]
fn the_output_of_time_is_not_a_run() {
    let stray = to_run("time.txt", &["real", "user", "sys"].map(|word| (word.to_owned(), 19 * SAMPLE)));
    let build = |tax| [checkout("#.pb", tax), vec![stray.clone()]].concat();
    let report = compare_benchmark_runs(build(100), build(190), &setup());
    assert_eq!((list_slower(&report), report.files), (vec![("", "main.tax")], [6, 6]));
    assert!(report.to_markdown().contains("Skipped: `time.txt` (it has no stacks"), "{}", report.to_markdown());
}

#[test]
fn another_process_is_not_new_code() {
    let build = |process: &str, tax| {
        let [price_stack, tax_stack] =
            ["price", "tax"].map(|leaf| format!("{process}:\"python3 pool.py\";main;{leaf}"));
        write_runs("#.txt", &[(&price_stack, 200), (&tax_stack, tax)])
    };
    let report = compare_benchmark_runs(build("process 410#", 100), build("process 420#", 160), &setup());
    assert_eq!(list_slower(&report), [("", "tax")]);
}

#[test]
fn a_filter_that_drops_most_of_the_cost_is_in_the_headline() {
    let build = |tax| {
        let kept = write_runs("", &[("main.main;main.log", 17), ("main.main", 13)]);
        let filter = |(run, kept): (BenchmarkRun, BenchmarkRun)| BenchmarkRun { filtered: kept.whole, ..run };
        checkout("#.pb", tax).into_iter().zip(kept).map(filter).collect::<Vec<_>>()
    };
    let text = compare_benchmark_runs(build(100), build(175), &BenchmarkRegressionSettings { bound: 0.1, ..setup() })
        .to_markdown();
    assert!(text.starts_with("### Flamelake: not slower (the filter left out 92 % of the cost)\n"), "{text}");
}

#[test]
fn a_benchmark_that_moved_to_another_package_is_the_same() {
    let build = |module: &str, package: &str, parse| {
        let [parsing, checking] = ["parse", "check"]
            .map(|leaf| format!("testing.(*B).runN;example.com/{package}.BenchmarkParse;example.com/{module}.{leaf}"));
        write_runs("#.pb", &[(&parsing, parse), (&checking, 100)])
    };
    for (module, package) in [("shop", "shop_test"), ("shop/v2", "shop/v2"), ("shop/v2", "shop/v2_test")] {
        let report = compare_benchmark_runs(build("shop", "shop", 100), build(module, package, 300), &setup());
        assert_eq!(list_slower(&report), [("", &*format!("example.com/{module}.parse"))], "{}", report.to_markdown());
    }
}

#[test]
fn each_sentence_is_true_by_itself() {
    let report = compare_benchmark_runs(checkout("#.pb", 100), checkout("#.pb", 190), &setup());
    let text = report.to_markdown();
    let (first_screen, details) = text.split_once("<details>").unwrap();
    assert!(!text.contains("one process") && !text.contains("`candidate`"), "{text}");
    assert!(!first_screen.contains("| p |") && details.contains("| p |"), "{text}");

    let added = [checkout("a/#.pb", 100), checkout("b/#.pb", 100)].concat();
    let text = compare_benchmark_runs(checkout("a/#.pb", 100), added, &setup()).to_markdown();
    assert!(text.starts_with("### Flamelake: not slower, but 1 benchmark was not judged\n"), "{text}");

    // All old functions became a fifth cheaper. The small new function does not explain that.
    let steps: Vec<_> = (0..10).map(|step| format!("main.main;main.step{step}")).collect();
    let build = |samples, added| {
        let stacks = steps.iter().map(|stack| (stack.as_str(), samples)).chain([("main.main;main.added", added)]);
        write_runs("#.pb", &stacks.filter(|(_, samples)| *samples > 0).collect::<Vec<_>>())
    };
    let text = compare_benchmark_runs(build(500, 0), build(400, 100), &setup()).to_markdown();
    assert!(text.contains("Total −18 %") && !text.contains("less: `main.added`"), "{text}");
}

#[test]
fn a_few_samples_name_no_culprit() {
    let build = |grown: i64| {
        let run = |number: i64| {
            let stacks = [
                ("main.main;main.pad", 2 + number / 7),
                ("main.main;main.trim", 1),
                ("main.main;runtime.growslice", grown),
            ];
            to_run(&format!("{number}.pb"), &stacks.map(|(stack, samples)| (stack.to_owned(), samples * SAMPLE)))
        };
        (0..8).map(run).collect::<Vec<_>>()
    };
    let report = compare_benchmark_runs(build(0), build(1), &setup());
    let text = report.to_markdown();
    assert_ne!(report.benchmarks[0].function, "runtime.growslice", "{text}");
    assert!(report.benchmarks[0].comparison.changed.is_empty(), "{text}");
    assert!(text.contains("A run has only about 4 samples"), "{text}");
}

#[test]
fn the_functions_of_nodes_loader_are_not_blamed() {
    let build = |library: &str, samples| {
        let matching = format!("(anonymous);Module._load;(anonymous);isIgnored;(anonymous);{library}");
        write_runs("#.pb", &[(&matching, samples), ("(anonymous);Module._load;(anonymous);listFiles", 200)])
    };
    let own_code = ApplicationFunctions::from_names(["(anonymous)", "isIgnored", "listFiles"]);
    let settings = BenchmarkRegressionSettings { own_code, ..setup() };
    let report = compare_benchmark_runs(build("parse", 100), build("toRegExp", 300), &settings);
    assert_eq!(list_slower(&report), [("", "isIgnored")]);
}

/// Builds a run of ten equal functions for each entry of `speeds`.
fn write_runs_at(speeds: &[f64]) -> Vec<BenchmarkRun> {
    let run = |(number, speed): (usize, &f64)| {
        let stacks =
            (0..10).map(|step| (format!("main.main;main.step{step}"), (100.0 * speed).round() as i64 * SAMPLE));
        to_run(&format!("{number}.pb"), &stacks.into_iter().collect::<Vec<_>>())
    };
    speeds.iter().enumerate().map(run).collect()
}

#[test]
fn pairs_cancel_the_machine_and_the_number_of_runs_allows_for_a_saving() {
    let old = [0.4, 0.55, 0.6, 0.7, 0.9, 1.0, 1.1, 1.3, 1.6, 1.85];
    let judge = |new: [f64; 10]| compare_benchmark_runs(write_runs_at(&old), write_runs_at(&new), &setup());
    assert_eq!(judge(old.map(|speed| speed * 1.01)).benchmarks[0].outcome, "not slower");
    assert_eq!(judge(old.map(|speed| speed * 1.2)).benchmarks[0].outcome, "slower");

    let mut unrelated = old.map(|speed| speed * 0.75);
    unrelated.rotate_left(5);
    let text = judge(unrelated).describe_overall_outcome(str::to_owned);
    let runs: usize = text.split("About ").nth(1).unwrap().split(' ').next().unwrap().parse().unwrap();
    assert!(runs <= 60, "{text}");
}

/// Imitates `flamelake gate --record`, with 8 % of noise that the two runs of a pair do not share. Returns the outcome.
fn judge_in_rounds(seed: u64, factor: f64) -> &'static str {
    let mut random = StdRng::seed_from_u64(seed);
    // The sum of three even draws from -1 to 1 has a standard deviation of 1.
    let mut draw = || 1.0 + 0.08 * (0..3).map(|_| random.random_range(-1.0..1.0)).sum::<f64>();
    let speeds = [1.0, factor].map(|factor| (0..10 << (LOOKS_MAX - 1)).map(|_| factor * draw()).collect::<Vec<_>>());
    let settings = BenchmarkRegressionSettings { other_looks: LOOKS_MAX - 1, ..setup() };
    let judge = |look: usize| {
        let [old, new] = speeds.each_ref().map(|speeds| write_runs_at(&speeds[..10 << look]));
        compare_benchmark_runs(old, new, &settings).benchmarks[0].outcome
    };
    (0..LOOKS_MAX).map(judge).find(|outcome| *outcome != "cannot tell").unwrap_or("cannot tell")
}

#[test]
fn more_rounds_decide_and_keep_the_chance_of_a_false_alarm() {
    let builds = flamelake_testkit::test_iteration_count(60, 600);
    let count = |factor, outcome| (0..builds).filter(|seed| judge_in_rounds(*seed, factor) == outcome).count() as u64;
    let [passed, alarms, found] = [count(1.0, "not slower"), count(1.0, "slower"), count(1.1, "slower")];
    println!("of {builds} equal builds, {passed} pass and {alarms} fail; of {builds} slower ones, {found} fail");
    assert!(passed * 10 >= builds * 9 && alarms * 20 <= builds && found * 10 >= builds * 9);
}

#[test]
fn a_build_that_does_next_to_nothing_is_not_passed() {
    let judge = |stacks: &[(&str, i64)], setup: &BenchmarkRegressionSettings| {
        let old = [checkout("cart/#.pb", 100), checkout("pay/#.pb", 100)].concat();
        let new = [checkout("cart/#.pb", 100), write_runs("pay/#.pb", stacks)].concat();
        compare_benchmark_runs(old, new, setup)
    };
    for stacks in [&[][..], &[("runtime.main;runtime.init", 2)], &[("main.main;main.price", 20)]] {
        let text = judge(stacks, &setup()).to_markdown();
        assert!(text.starts_with("### Flamelake: cannot tell") && !text.contains("NaN"), "{text}");
        assert!(text.contains("`pay`: Cannot tell: the new build took less than a tenth of the time."), "{text}");
    }
    assert_eq!(judge(&[("main.main;main.price", 60)], &setup()).benchmarks[0].outcome, "not slower");
    let profile_type = "memory:alloc_space:bytes:space:bytes".to_owned();
    let allocations = BenchmarkRegressionSettings { unit: "bytes".to_owned(), profile_type, ..setup() };
    assert_eq!(judge(&[("main.main;main.price", 20)], &allocations).benchmarks[0].outcome, "not slower");
}

#[test]
fn a_saving_is_called_faster_and_names_the_function() {
    let build = |path: &str, parsing: i64| {
        let stacks = [
            ("main.main;main.price", 200),
            ("main.main;main.tax", 100),
            ("main.main;main.load;regexp.Compile", parsing),
        ];
        write_runs(path, &stacks)
    };
    let alone = compare_benchmark_runs(build("#.pb", 200), build("#.pb", 50), &setup());
    let text = alone.to_markdown();
    assert!(
        text.starts_with("### Flamelake: faster\n\nFaster: the cost fell by 30 %, above all in `main.load`.\n"),
        "{text}"
    );
    assert_eq!(alone.benchmarks[0].outcome, "not slower");

    let both = |parsing: i64| [build("cart/#.pb", parsing), build("pay/#.pb", 200)].concat();
    let text = compare_benchmark_runs(both(200), both(50), &setup()).to_markdown();
    assert!(text.contains("in any of 2 benchmarks. 1 got faster. `cart`: Faster: the cost fell by 30 %"), "{text}");
    assert!(text.contains("| faster | `main.load` |") && text.contains("| not slower |  |"), "{text}");
}
