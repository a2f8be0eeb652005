//! Tests the simulation itself: it must find each planted bug within a few hundred seeds.

use flamelake_sim::{PlantedBug, run_simulation};

/// Maximum number of seeds to try per bug. It is high for `SweepByAge`: the catalog is usually repaired before the planted sweeper runs, so
/// few runs reveal that bug.
const SEEDS: u64 = 1000;

/// Returns true if the failure names the guarantee that this bug violates.
fn shows(plant: PlantedBug, failure: &str) -> bool {
    match plant {
        PlantedBug::AcknowledgeBeforeDurable | PlantedBug::MissingMark => failure.starts_with("P1"),
        PlantedBug::HeadIsNotCompared => failure.starts_with("P2"),
        PlantedBug::SweepByAge | PlantedBug::RetentionWithoutGrace => failure.contains("P9: "),
        // The other bugs duplicate rows, or cause queries that never succeed or that report damaged data.
        _ => true,
    }
}

/// Returns a seed that is known to reveal the bug. If a change of the simulation invalidates the seed, the test searches for another and
/// prints it for this table.
fn known_seed(plant: PlantedBug) -> u64 {
    match plant {
        PlantedBug::OpenLogLags => 284,
        PlantedBug::RetentionWithoutGrace => 294,
        PlantedBug::AcknowledgeBeforeDurable | PlantedBug::SweepByAge => 6,
        PlantedBug::MissingMark => 299,
        _ => 300,
    }
}

#[test]
#[expect(clippy::print_stdout, reason = "the seeds belong in the table above")]
fn planted_bugs_are_found() {
    for plant in PlantedBug::ALL {
        let is_found = |seed: &u64| run_simulation(*seed, plant).failures.iter().any(|failure| shows(plant, failure));
        let seed = std::iter::once(known_seed(plant)).chain(1..=SEEDS).find(is_found);
        println!("{plant:?} => {}", seed.unwrap_or_else(|| panic!("{plant:?} is not found in {SEEDS} seeds")));
    }
}
