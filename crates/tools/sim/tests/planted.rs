//! A test of the test: each bug that is planted is found within a few hundred seeds.

use flamelake_sim::{Plant, run};

/// A repair usually comes before the planted sweeper, so only about one story in two hundred shows that bug.
const SEEDS: u64 = 1000;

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
        // Downwards from 300, then upwards: stories of days are slow, and this order reaches a finding soon.
        let mut seeds = (1..=300).rev().chain(301..=SEEDS);
        assert!(seeds.any(is_found), "{plant:?} is not found in {SEEDS} seeds");
    }
}
