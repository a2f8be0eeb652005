//! Tests the verdicts on releases. The simulated service has four kinds of request, each with its own traffic, and gets
//! a release after twelve hours.

use super::*;

const RELEASE_CELL: i64 = 12 * CELLS_PER_HOUR;
const CELLS: i64 = RELEASE_CELL + 2 * CELLS_PER_HOUR;
pub(super) const STEPS: [(&str, f64); 6] = [
    ("decode;encoding/json.Unmarshal", 3.0),
    ("decode", 1.0),
    ("price", 2.0),
    ("load;syscall.Read", 4.0),
    ("render", 2.0),
    ("log", 1.0),
];
/// The stack that the tests make slower. It has about 4 % of the cost.
const TARGET: &str = "main.main;shop.handle1;shop.price1";

/// Maps a stack of the old version to the stacks of the new version, each with a cost multiplier. The other arguments
/// are the pod and the number of cells since the release.
type Edit = fn(&str, usize, i64) -> Vec<(String, f64)>;

fn scale(stack: &str, is_hit: bool, factor: f64) -> Vec<(String, f64)> {
    vec![(stack.to_owned(), if is_hit { factor } else { 1.0 })]
}

fn simulate(seed: u64, pods: usize, samples: f64, edit: Edit) -> Storage {
    let mut dice = Dice::new(seed);
    let mut storage = Storage::default();
    let traffic: Vec<Vec<f64>> = (0..4).map(|_| dice.traffic(CELLS)).collect();
    let stack = |kind: usize, step: &str| {
        let (own, library) = step.split_at(step.find(';').unwrap_or(step.len()));
        format!("main.main;shop.handle{kind};shop.{own}{kind}{library}")
    };
    let stacks: Vec<_> =
        (0..4).flat_map(|kind| STEPS.map(|(step, cost)| (kind, stack(kind, step), cost / 52.0))).collect();
    for (version, cells) in [("1", 0..RELEASE_CELL), ("2", RELEASE_CELL..CELLS)] {
        for pod in 0..pods {
            let machine: Vec<f64> = stacks.iter().map(|_| dice.factor(0.05)).collect();
            for cell in cells.clone() {
                let mut counts = Vec::new();
                for ((kind, stack, share), machine) in stacks.iter().zip(&machine) {
                    let noise = if cell == cells.start { dice.between(1.0, 3.0) } else { dice.factor(0.03) };
                    let mean = samples * share * traffic[*kind][cell as usize] * machine * noise;
                    let edited =
                        if version == "1" { scale(stack, false, 1.0) } else { edit(stack, pod, cell - RELEASE_CELL) };
                    counts.extend(
                        edited.into_iter().map(|(stack, factor)| (stack, dice.count(mean * factor) * 10_000_000)),
                    );
                }
                storage.push(&[("version", version), ("pod", &format!("{version}-{pod}"))], cell, counts);
            }
        }
    }
    storage
}

/// Judges all versions, and looks for changes in all profiles.
pub(super) fn search(storage: &Storage, now_cell: i64, regressions: Vec<Regression>) -> RegressionSearch {
    let fleet = storage.fleet(600.0);
    let span = TimeRange::half_open(0, now_cell * USAGE_HISTORY_STEP_MS);
    let due = fleet
        .processes
        .iter()
        .map(|it| (fleet.version_of(it).to_owned(), environment_name_from_labels(&it.labels)))
        .collect();
    let mut search = RegressionSearch {
        subject: MeasuredResource::Cpu,
        span,
        due,
        may_wait: true,
        requests: Vec::new(),
        regressions,
        rollouts: Vec::new(),
    };
    search.scan_service(&fleet, &|part| storage.tree(part));
    search
}

fn rollout(storage: &Storage, now_cell: i64) -> Rollout {
    search(storage, now_cell, Vec::new()).rollouts.into_iter().find(|it| it.version == "2").unwrap()
}

fn lead(seed: u64, pods: usize, samples: f64, edit: Edit) -> Option<Regression> {
    search(&simulate(seed, pods, samples, edit), CELLS, Vec::new()).regressions.pop()
}

#[test]
fn harmless_releases_raise_no_alarm() {
    let edits: [(&str, Edit); 9] = [
        ("same code", |stack, _, _| scale(stack, false, 1.0)),
        ("one odd pod", |stack, pod, _| scale(stack, stack == TARGET && pod == 0, 4.0)),
        ("a burst", |stack, _, cell| scale(stack, stack == TARGET && (2..4).contains(&cell), 4.0)),
        ("a long warm-up", |stack, _, cell| scale(stack, stack == TARGET && cell < 4, 2.5)),
        ("renamed", |stack, _, _| vec![(stack.replace("price1", "quote"), 1.0)]),
        ("a renamed kind", |stack, _, _| vec![(stack.replace("handle1", "serve"), 1.0)]),
        ("inlined", |stack, _, _| vec![(stack.replace(";shop.decode1", ""), 1.0)]),
        ("extracted", |stack, _, _| match stack {
            TARGET => vec![(stack.to_owned(), 0.5), (format!("{stack};shop.round"), 0.5)],
            _ => scale(stack, false, 1.0),
        }),
        ("faster siblings", |stack, _, _| scale(stack, stack.contains("load1") || stack.contains("decode1"), 0.5)),
    ];
    for (name, edit) in edits {
        let seeds = seeds_where(20, |seed| lead(seed, 3, 30_000.0, edit).is_some());
        assert!(seeds.is_empty(), "{name}: false alarms with the seeds {seeds:?}");
    }
    for (pods, samples) in [(1, 30_000.0), (2, 600.0)] {
        let seeds = seeds_where(40, |seed| lead(seed, pods, samples, edits[0].1).is_some());
        assert!(seeds.is_empty(), "{pods} pods, {samples} samples: false alarms with the seeds {seeds:?}");
    }
}

#[test]
fn regressions_are_led_by_their_function() {
    let cases: [(&str, usize, u64, Edit); 4] = [
        ("shop.price1", 3, 16, |stack, _, _| scale(stack, stack == TARGET, 1.5)),
        ("shop.price1", 1, 19, |stack, _, _| scale(stack, stack == TARGET, 2.0)),
        // The caller in the service's own code is named, not the library.
        ("shop.price1", 3, 19, |stack, _, _| {
            let new = (stack == TARGET).then(|| (format!("{stack};regexp.MustCompile"), 1.0));
            scale(stack, false, 1.0).into_iter().chain(new).collect()
        }),
        ("encoding/json.Unmarshal", 3, 19, |stack, _, _| scale(stack, stack.ends_with("Unmarshal"), 1.5)),
    ];
    for (function, pods, least, edit) in cases {
        let seeds =
            seeds_where(20, |seed| lead(seed, pods, 30_000.0, edit).is_some_and(|lead| lead.function == function));
        assert!(seeds.len() as u64 >= least, "{function}, {pods} pods: found only with the seeds {seeds:?}");
    }
}

#[test]
fn the_size_is_measured_and_goes_away_with_the_cost() {
    let lasting = lead(1, 6, 30_000.0, |stack, _, _| scale(stack, stack == TARGET, 2.0)).unwrap();
    let growth = lasting.estimate_impact(MeasuredResource::Cpu, 1.0).growth;
    assert!(lasting.is_still_present() && (growth.actual / growth.expected - 2.0).abs() < 0.15, "{lasting:?}");
    let gone = lead(1, 6, 30_000.0, |stack, _, cell| scale(stack, stack == TARGET && cell < 8, 2.0)).unwrap();
    assert!(!gone.is_still_present(), "{gone:?}");
    let growth = CostGrowth { actual: 1.3, expected: 1.0 };
    assert_eq!(
        growth.describe(MeasuredResource::Cpu, "0.130 cores"),
        "costs 30 % more for the same work, +0.130 cores"
    );
}

#[test]
fn a_release_without_evidence_says_why() {
    let same: Edit = |stack, _, _| scale(stack, false, 1.0);
    let explain = |storage: &Storage, now_cell| match rollout(storage, now_cell).outcome {
        RolloutOutcome::Open(obstacle) => Some(obstacle),
        _ => None,
    };
    let obstacle = |keep: &dyn Fn(i64) -> bool, now_cell: i64| {
        let mut storage = simulate(1, 2, 30_000.0, same);
        storage.profiles.retain(|profile| keep(profile.cell));
        explain(&storage, now_cell)
    };
    assert_eq!(obstacle(&|cell| cell < RELEASE_CELL + 6, RELEASE_CELL + 6), Some(NoVerdictReason::TooYoung));
    assert_eq!(obstacle(&|cell| cell < RELEASE_CELL + 7, RELEASE_CELL + 7), None);
    assert_eq!(obstacle(&|cell| cell < RELEASE_CELL + 3, CELLS), Some(NoVerdictReason::TooShort));
    assert_eq!(obstacle(&|cell| cell >= RELEASE_CELL, CELLS), Some(NoVerdictReason::NoPredecessor));
    assert_eq!(obstacle(&|cell| cell >= RELEASE_CELL - 5, CELLS), Some(NoVerdictReason::TooLittleHistory));
    assert_eq!(explain(&simulate(1, 1, 20.0, same), CELLS), Some(NoVerdictReason::TooFewSamples));
    let stripped = simulate(1, 2, 30_000.0, |stack, _, _| vec![(stack.replace("shop.", "0x"), 1.0)]);
    assert_eq!(explain(&stripped, CELLS), Some(NoVerdictReason::OtherNames));
}

#[test]
fn a_canary_is_compared_with_its_own_environment_at_the_same_time() {
    let mut storage = Storage::default();
    for (env, version, cells) in [("prod", "1", 0..CELLS), ("test", "0", 0..CELLS), ("test", "2", RELEASE_CELL..CELLS)]
    {
        let stacks = || STEPS.map(|(step, cost)| (step.to_owned(), (cost * 3e10) as i64)).into();
        for cell in cells {
            storage.push(&[("env", env), ("version", version)], cell, stacks());
        }
    }
    let (_, sides) = rollout(&storage, CELLS).compared.unwrap();
    assert_eq!(sides[0].selector.to_string(), r#"{env="test",version="0"}"#);
    assert!(sides[0].span.intersection(sides[1].span).length_ms() * 2 > HOUR_MS, "{sides:?}");
}

#[test]
fn a_young_release_fails_only_for_a_large_cost_that_is_not_its_warm_up() {
    let cases: [(bool, Edit); 4] = [
        (true, |stack, _, _| scale(stack, stack == TARGET, 8.0)),
        (false, |stack, _, _| scale(stack, stack == TARGET, 1.5)),
        (false, |stack, _, cell| scale(stack, stack == TARGET, 1.0 + 24.0 / (1 + cell * cell) as f64)),
        (false, |stack, _, _| vec![(stack.to_owned(), 1.0), ("libjvm.so.C2Compiler::compile_method".to_owned(), 0.3)]),
    ];
    for (at, (fails, edit)) in cases.into_iter().enumerate() {
        let mut storage = simulate(1, 3, 30_000.0, edit);
        storage.profiles.retain(|profile| profile.cell < RELEASE_CELL + 4);
        let expected = if fails { RolloutOutcome::Fail(0) } else { RolloutOutcome::Open(NoVerdictReason::TooYoung) };
        assert_eq!(rollout(&storage, RELEASE_CELL + 4).outcome, expected, "case {at}");
    }
}

/// Simulates a release of a service on Express, whose handlers and their own steps are anonymous. The release moves them by `shift` lines.
fn simulate_express(seed: u64, shift: usize, edit: Edit) -> Storage {
    let mut storage = simulate(seed, 3, 30_000.0, edit);
    for Profile { cell, stacks, .. } in &mut storage.profiles {
        let shift = if *cell >= RELEASE_CELL { shift } else { 0 };
        for (stack, _) in stacks {
            for kind in 0..4 {
                let name = |line: usize, column: usize| format!("./app.js:(anonymous:L#{line}:C#{column}):{line}");
                *stack = stack.replace(&format!("shop.handle{kind}"), &name(30 + 10 * kind + shift, 20));
                *stack = stack.replace(&format!("shop.price{kind}"), &name(34 + 10 * kind + shift, 8));
            }
        }
    }
    storage
}

const SLOWER_HANDLER: Edit = |stack, _, _| scale(stack, stack == TARGET, 2.5);

#[test]
fn an_anonymous_function_is_named_alone_also_if_its_line_has_moved() {
    for (shift, expected) in [(0, "./app.js:(anonymous:L#44:C#8):44"), (3, "./app.js:(anonymous:L#47:C#8):47")] {
        let found = search(&simulate_express(1, shift, SLOWER_HANDLER), CELLS, Vec::new()).regressions;
        assert_eq!(found.iter().map(|it| it.function.as_str()).collect::<Vec<_>>(), [expected]);
        assert!(found[0].is_still_present(), "{found:?}");
    }
}

/// Simulates a release that renames the first step of a request. The step has no callers but those of the runtime, as in a thread pool.
fn judge_renamed(names: [&str; 2], factor: f64) -> RegressionSearch {
    let mut storage = Storage::default();
    let mut dice = Dice::new(1);
    for (cell, pod) in (0..CELLS).flat_map(|cell| (0..3).map(move |pod| (cell, pod))) {
        let version = usize::from(cell >= RELEASE_CELL);
        let steps = [(names[version], [1.0, factor][version]), ("Shop!Cart.Load", 1.0), ("Shop!Cart.Save", 1.0)];
        let counts = steps.map(|(step, factor)| {
            (format!("System.Threading!ThreadPool.Dispatch;{step}"), dice.count(10_000.0 * factor) * 10_000_000)
        });
        let labels = [("version", ["1", "2"][version]), ("pod", &format!("{version}-{pod}"))];
        storage.push(&labels, cell, counts.into());
    }
    search(&storage, CELLS, Vec::new())
}

#[test]
fn a_function_with_a_new_number_or_name_does_not_hide_its_growth() {
    let renumbered = ["Shop!Cart.<PriceAsync>d__4.MoveNext", "Shop!Cart.<PriceAsync>d__5.MoveNext"];
    let renamed = ["Shop!Cart.Price", "Shop!Cart.Quote"];
    let has_passed =
        |found: &RegressionSearch| found.rollouts.iter().any(|it| matches!(it.outcome, RolloutOutcome::Pass(_)));
    assert!(has_passed(&judge_renamed(renumbered, 1.0)));
    assert!(has_passed(&judge_renamed(renamed, 1.0)));
    assert!(!has_passed(&judge_renamed(renamed, 4.0)));
    let found = judge_renamed(renumbered, 4.0).regressions;
    assert_eq!(found.iter().map(|it| it.function.as_str()).collect::<Vec<_>>(), [renumbered[1]]);
}

#[test]
fn anonymous_functions_that_only_moved_raise_no_alarm() {
    // With ten lines, each function takes the place of the next one.
    for shift in [3, 10] {
        let alarms = |seed| {
            let storage = simulate_express(seed, shift, |stack, _, _| scale(stack, false, 1.0));
            !search(&storage, CELLS, Vec::new()).regressions.is_empty()
        };
        assert_eq!(seeds_where(5, alarms), Vec::<u64>::new(), "moved by {shift} lines");
    }
}

#[test]
fn an_anonymous_function_is_followed_after_the_old_version_has_left_the_history() {
    let slower = simulate_express(1, 3, SLOWER_HANDLER);
    let mut known = search(&slower, CELLS, Vec::new());
    let mut fleet = slower.fleet(600.0);
    fleet.processes.retain(|process| process.labels.get("version") == Some("2"));
    known.due.clear();
    known.regressions[0].courses.clear();
    known.scan_service(&fleet, &|part| slower.tree(part));
    let growth = known.regressions[0].estimate_impact(MeasuredResource::Cpu, 1.0).growth;
    assert!((2.0..3.0).contains(&(growth.actual / growth.expected)), "{:?}", known.regressions);
}
