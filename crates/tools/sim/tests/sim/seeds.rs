//! Runs some seeds and checks that no acknowledged frame is lost, duplicated or returned to another tenant. `make sim` runs thousands.

use flamelake_sim::{PlantedBug, SimulationReport, run_simulation, run_simulation_with_trace};

fn seeds() -> u64 {
    flamelake_testkit::test_iteration_count(30, 1000)
}

#[test]
fn promises_are_kept() {
    let reports = in_parallel(1..=seeds());
    let failed = reports.iter().filter(|report| !report.failures.is_empty());
    let failures: Vec<String> =
        failed.map(|report| format!("SEED={} make sim: {}", report.seed, report.failures.join("; "))).collect();
    assert!(failures.is_empty(), "{}", failures.join("\n"));

    // The runs must have reached the rare paths, or they would prove little.
    let stand_in_answers: u64 = reports.iter().map(|report| report.stand_in_answers).sum();
    assert!(stand_in_answers > seeds() / 2, "ingesters answered for each other only {stand_in_answers} times");
    let runs_with =
        |count: fn(&SimulationReport) -> u64| reports.iter().filter(|report| count(report) > 0).count() as u64;
    assert!(runs_with(|report| report.answered_blocks) > seeds() / 2, "too few runs answer for blocks from memory");
    assert!(runs_with(|report| report.written.upgrades) > seeds() / 10, "too few runs upgrade catalogs to format 2");
    assert!(
        runs_with(|report| report.written.further_splits) > seeds() / 20,
        "too few runs change the number of shards"
    );
}

#[test]
fn a_seed_always_gives_the_same_trace() {
    for seed in [3, 17, 42, 77] {
        let one = run_simulation_with_trace(seed, PlantedBug::Nothing);
        let other = run_simulation_with_trace(seed, PlantedBug::Nothing);
        let differs = one.trace.iter().zip(&other.trace).find(|(one, other)| one != other);
        assert_eq!(differs, None, "seed {seed}");
        assert_eq!(
            one.hash,
            run_simulation(seed, PlantedBug::Nothing).hash,
            "seed {seed}: tracing must not change the run"
        );
    }
    assert_ne!(run_simulation(3, PlantedBug::Nothing).hash, run_simulation(4, PlantedBug::Nothing).hash);
}

/// Runs the seeds on all cores and returns the reports ordered by seed.
fn in_parallel(seeds: std::ops::RangeInclusive<u64>) -> Vec<SimulationReport> {
    let threads = std::thread::available_parallelism().map_or(1, usize::from) as u64;
    let mut reports: Vec<SimulationReport> = std::thread::scope(|scope| {
        let workers: Vec<_> = (0..threads)
            .map(|at| {
                let seeds = seeds.clone();
                scope.spawn(move || {
                    let mine = seeds.filter(|seed| seed % threads == at);
                    mine.map(|seed| run_simulation(seed, PlantedBug::Nothing)).collect::<Vec<_>>()
                })
            })
            .collect();
        workers.into_iter().flat_map(|worker| worker.join().unwrap()).collect()
    });
    reports.sort_by_key(|report| report.seed);
    reports
}
