//! Tests leak detection with three pods that run for 30 hours. Besides the function under test, each pod has a cache
//! whose size levels off.

use super::*;

const CELLS: i64 = 30 * CELLS_PER_HOUR;
const SAMPLE: i64 = 1 << 19;
const SITE: &str = "shop.(*Sessions).remember";

/// The state of a simulated pod in one cell.
struct Age {
    pod: i64,
    cell: i64,
    /// The number of cells since the pod's last restart. `served` is the traffic in those cells.
    cells: f64,
    served: f64,
    load: f64,
}

/// Returns the number of memory samples that the function under test holds.
type Habit = fn(&Age) -> f64;

fn find_leaks(seed: u64, uptime_hours: i64, habit: Habit) -> Vec<(String, ResourceLeak)> {
    let mut dice = Dice::new(seed);
    let mut storage = Storage::default();
    let traffic = dice.traffic(CELLS);
    let filled = dice.between(6.0, 20.0);
    for pod in 0..3 {
        let mut cells = 0.0;
        let mut served = 0.0;
        let born = dice.between(0.0, 48.0) as i64;
        for (cell, load) in (0..CELLS).zip(traffic.iter().copied()) {
            if (cell + born) % (uptime_hours * CELLS_PER_HOUR) == 0 {
                cells = 0.0;
                served = 0.0;
            } else {
                cells += 1.0;
                served += load;
            }
            let held = habit(&Age { pod, cell, cells, served, load });
            let stacks = [
                ("main.main;shop.load".to_owned(), 300 + dice.count(60.0 * load)),
                ("main.main;shop.(*Cache).put".to_owned(), (400.0 * (1.0 - (-cells / filled).exp())) as i64),
                (format!("main.main;{SITE};strings.Clone"), held as i64 + dice.count(4.0)),
            ];
            storage.push(
                &[("pod", &format!("p{pod}"))],
                cell,
                stacks.map(|(stack, count)| (stack, count * SAMPLE)).into(),
            );
        }
    }
    judge_leaks(&storage)
}

pub(super) fn judge_leaks(storage: &Storage) -> Vec<(String, ResourceLeak)> {
    let Ok(plan) = LeakDetector::new(&storage.fleet(1.0), MeasuredResource::Memory) else { return Vec::new() };
    let sites = |(part, pushes): &(ProfileSelection, u64)| list_leak_candidates(&storage.tree(part), *pushes);
    let read = |selections: &[(ProfileSelection, u64); 3]| {
        let [start, middle, end] = selections.each_ref().map(sites);
        LeakCandidateSnapshots { start, middle, end }
    };
    let probes: Vec<_> = plan.probes.iter().map(read).collect();
    let judge = |function: String| {
        let sum =
            |it: &Profile| it.stacks.iter().filter(|(stack, _)| stack.contains(&function)).map(|it| it.1 as f64).sum();
        let sums: Vec<_> =
            plan.processes.iter().map(|part| storage.select(part).map(|it| (it.cell, sum(it))).collect()).collect();
        let LeakVerdict::Leaks(leak) = plan.check_function_for_leak(&sums) else { return None };
        Some((function, *leak))
    };
    plan.functions_that_may_leak(&probes).into_iter().filter_map(judge).collect()
}

#[test]
fn leaks_are_found_and_the_cache_beside_them_is_not_named() {
    let cases: [(&str, i64, Habit); 5] = [
        ("killed every two hours", 2, |age| 200.0 * age.cells),
        ("steep in one pod", 1000, |age| if age.pod == 0 { 15.0 * age.served } else { 0.0 }),
        ("steady", 1000, |age| 3.0 * age.served),
        ("killed", 8, |age| 12.0 * age.served),
        ("two of three pods", 1000, |age| if age.pod > 0 { 3.0 * age.served } else { 0.0 }),
    ];
    for (name, uptime_hours, habit) in cases {
        let seeds = seeds_where(20, |seed| find_leaks(seed, uptime_hours, habit).iter().map(|it| &*it.0).eq([SITE]));
        assert!(seeds.len() >= 18, "{name}: found only with the seeds {seeds:?}");
    }
}

#[test]
fn memory_that_only_looks_like_a_leak_raises_no_alarm() {
    let cases: [(&str, i64, Habit); 8] = [
        ("steady", 1000, |_| 50.0),
        ("follows the load", 1000, |age| 400.0 * age.load),
        ("one step", 1000, |age| if age.cell > 120 { 400.0 } else { 0.0 }),
        ("a buffer that is emptied", 1000, |age| 50.0 * (age.cell % 12) as f64),
        ("a cache that is full at last", 1000, |age| 4.0 * age.cells.min(110.0)),
        ("a cache that fills after each restart", 8, |age| 600.0 * (1.0 - (-age.cells / 18.0).exp())),
        ("one pod", 1000, |age| if age.pod == 0 { 3.0 * age.served } else { 0.0 }),
        ("too slow to matter", 1000, |age| 0.1 * age.served),
    ];
    for (name, uptime_hours, habit) in cases {
        let seeds = seeds_where(20, |seed| !find_leaks(seed, uptime_hours, habit).is_empty());
        assert!(seeds.is_empty(), "{name}: false alarms with the seeds {seeds:?}");
    }
}

#[test]
fn a_leak_has_its_rate_and_its_restarts() {
    let (function, leak) = find_leaks(1, 8, |age| 10.0 * age.cells).remove(0);
    let per_hour = (10 * CELLS_PER_HOUR * SAMPLE) as f64;
    assert!((leak.per_hour / per_hour - 1.0).abs() < 0.06, "{leak:?}");
    assert!((8..=9).contains(&leak.restarts.len()), "{leak:?}");
    assert!(
        leak.describe(MeasuredResource::Memory, &function)
            .ends_with(&format!("more per pod each hour in {SITE}, in 3 of 3 pods"))
    );
}
