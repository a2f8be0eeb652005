//! Reproducible randomness. To replay a failing test, set `FLAMELAKE_SEED` to the number that it printed.

use rand::SeedableRng;
use rand::rngs::StdRng;

/// Returns the seed of this run and prints it, prefixed with `test_name`. The seed is `FLAMELAKE_SEED`, or 1 by
/// default, so that normal runs are deterministic.
///
/// # Panics
/// If the variable is not a number.
#[expect(clippy::print_stderr, reason = "a failing test shows its seed by what it printed")]
pub fn seed_for_test(test_name: &str) -> u64 {
    let seed = match std::env::var("FLAMELAKE_SEED") {
        Ok(text) => text.trim().parse().expect("FLAMELAKE_SEED is a number"),
        Err(_) => 1,
    };
    eprintln!("{test_name}: FLAMELAKE_SEED={seed}");
    seed
}

/// Returns a random number generator initialised with [`seed_for_test`].
pub fn seeded_rng(test_name: &str) -> StdRng {
    StdRng::seed_from_u64(seed_for_test(test_name))
}

/// Returns how many iterations a long randomised test runs: `quick_count` in `make test`, and `full_count` in `make test-release`.
pub fn test_iteration_count(quick_count: u64, full_count: u64) -> u64 {
    if std::env::var_os("FLAMELAKE_FULL_TESTS").is_some() { full_count } else { quick_count }
}
