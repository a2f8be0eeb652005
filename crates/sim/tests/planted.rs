//! A test of the test: each bug that is planted is found within the seeds of the ordinary tests.

use flamelake_sim::{Plant, run};

/// As in `seeds.rs`.
const SEEDS: u64 = 200;

/// The first seed that shows it, and what it shows.
fn first_found(plant: Plant) -> Option<(u64, Vec<String>)> {
    (1..=SEEDS).map(|seed| (seed, run(seed, plant).failures)).find(|(_, failures)| !failures.is_empty())
}

#[test]
fn planted_bugs_are_found() {
    for plant in Plant::ALL {
        let (seed, failures) = first_found(plant).unwrap_or_else(|| panic!("{plant:?} is not found in {SEEDS} seeds"));
        // What is acknowledged too early is lost; the others double rows, or lead to answers that never come or say damage.
        let is_loss = failures.iter().any(|failure| failure.starts_with("P1"));
        assert!(is_loss || plant != Plant::AcknowledgeBeforeDurable, "{plant:?}, seed {seed}: {failures:?}");
        let is_destroyed = failures.iter().any(|failure| failure.contains("P9: "));
        let destroys = matches!(plant, Plant::SweepByAge | Plant::RetentionWithoutGrace);
        assert!(is_destroyed || !destroys, "{plant:?}, seed {seed}: {failures:?}");
    }
}
