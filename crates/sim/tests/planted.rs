//! A test of the test: each bug that is planted is found within the seeds of the ordinary tests.

use flamelake_sim::{Plant, run};

/// As in `seeds.rs`.
const SEEDS: u64 = 200;

/// Does the failure name the promise that this bug breaks?
fn shows(plant: Plant, failure: &str) -> bool {
    match plant {
        Plant::AcknowledgeBeforeDurable => failure.starts_with("P1"),
        Plant::SweepByAge | Plant::RetentionWithoutGrace => failure.contains("P9: "),
        // The others double rows, or lead to answers that never come or say damage.
        _ => true,
    }
}

#[test]
fn planted_bugs_are_found() {
    for plant in Plant::ALL {
        let is_found = |seed| run(seed, plant).failures.iter().any(|failure| shows(plant, failure));
        assert!((1..=SEEDS).any(is_found), "{plant:?} is not found in {SEEDS} seeds");
    }
}
