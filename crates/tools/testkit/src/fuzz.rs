//! Mutation fuzzing on the stable toolchain: valid inputs from a corpus are mutated at random, with a printed seed.
//!
//! A fuzz target is a test whose name starts with `fuzz_`. A normal test run tries the same fixed number of inputs every time. `make fuzz`
//! sets `FLAMELAKE_FUZZ_INPUTS` and a fresh `FLAMELAKE_SEED` to run for longer. A failing input is printed in hex, along with the seed.

use rand::RngExt;
use rand::rngs::StdRng;

use crate::seed::seeded_rng;

/// Number of inputs per target in a normal test run. All targets together take a few seconds.
const INPUTS_DEFAULT: usize = 3_000;
/// Mutated inputs are truncated to this length.
const INPUT_BYTES_MAX: usize = 64 << 10;

/// Calls `target` with each corpus entry and then with mutations of them. The target must not panic, and may add its own assertions about
/// the inputs that it accepts.
///
/// # Panics
/// If the target panics. A mutated input is printed first.
pub fn fuzz_with_mutations(name: &str, corpus: &[Vec<u8>], mut target: impl FnMut(&[u8])) {
    let mut rng = seeded_rng(name);
    let inputs = std::env::var("FLAMELAKE_FUZZ_INPUTS").ok().and_then(|n| n.parse().ok()).unwrap_or(INPUTS_DEFAULT);
    for entry in corpus {
        target(entry);
    }
    for _ in 0..inputs {
        let mut input = corpus.get(rng.random_range(0..corpus.len().max(1))).cloned().unwrap_or_default();
        for _ in 0..rng.random_range(1..6) {
            mutate(&mut rng, &mut input, corpus);
        }
        input.truncate(INPUT_BYTES_MAX);
        let guard = PrintOnPanic { name, input: &input };
        target(&input);
        std::mem::forget(guard);
    }
}

struct PrintOnPanic<'a> {
    name: &'a str,
    input: &'a [u8],
}

impl Drop for PrintOnPanic<'_> {
    #[expect(clippy::print_stderr, reason = "a failing target shows its input by what it printed")]
    fn drop(&mut self) {
        let hex: String = self.input.iter().map(|byte| format!("{byte:02x}")).collect();
        eprintln!("{}: failing input ({} bytes): {hex}", self.name, self.input.len());
    }
}

/// Applies one of the mutations that coverage-guided fuzzers commonly use, chosen at random.
fn mutate(rng: &mut StdRng, input: &mut Vec<u8>, corpus: &[Vec<u8>]) {
    const INTERESTING: [u8; 8] = [0, 1, 0x7f, 0x80, 0xff, 0x1f, 0x8b, 0x22];
    if input.is_empty() {
        input.push(rng.random());
    }
    let at = rng.random_range(0..input.len());
    match rng.random_range(0..8) {
        0 => input[at] ^= 1 << rng.random_range(0..8),
        1 => input[at] = rng.random(),
        2 => input[at] = INTERESTING[rng.random_range(0..INTERESTING.len())],
        3 => input.truncate(at),
        4 => input.insert(at, rng.random()),
        5 => {
            let end = (at + rng.random_range(1..16)).min(input.len());
            input.drain(at..end);
        }
        6 => {
            let end = (at + rng.random_range(1..64)).min(input.len());
            let copy = input[at..end].to_vec();
            input.splice(at..at, copy);
        }
        _ => {
            let Some(other) = corpus.get(rng.random_range(0..corpus.len().max(1))) else { return };
            let from = rng.random_range(0..=other.len());
            input.splice(at.., other[from..].iter().copied());
        }
    }
}
