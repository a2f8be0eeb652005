//! `flamelake-sim` runs many seeds on all cores and prints the failures, or runs one seed and prints its trace.
//!
//! | Variable | Meaning |
//! |---|---|
//! | `SEED` | run only this seed and print its trace |
//! | `SEEDS` | the number of seeds to run otherwise (default 10000) |
//! | `FIRST` | the first seed to run (default 1) |
//! | `PLANT` | a bug to plant: a variant of `PlantedBug`, such as `IgnoreWatermarks` or `SweepByAge` |

use std::io::Write;
use std::process::ExitCode;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use flamelake_runtime::clock::SystemClock;
use flamelake_sim::{PlantedBug, SimulationReport, run_simulation, run_simulation_with_trace};

/// The number of failing seeds that are reported in full. Further seeds get one line each.
const SHOWN_MAX: usize = 10;

fn env_number(name: &str, default: u64) -> Result<u64, String> {
    match std::env::var(name) {
        Ok(text) => text.trim().parse().map_err(|_| format!("{name}={text} is not a number")),
        Err(_) => Ok(default),
    }
}

fn plant() -> Result<PlantedBug, String> {
    let Ok(name) = std::env::var("PLANT") else { return Ok(PlantedBug::Nothing) };
    let found = PlantedBug::ALL.into_iter().find(|plant| format!("{plant:?}") == name);
    found.ok_or_else(|| format!("PLANT={name} is not a known bug: use one of {:?}", PlantedBug::ALL))
}

fn start() -> Result<bool, String> {
    if let Some(argument) = std::env::args().nth(1) {
        return Err(format!(
            "unexpected argument {argument}: set the environment variables SEED, SEEDS, FIRST and PLANT instead"
        ));
    }
    let plant = plant()?;
    match std::env::var_os("SEED") {
        Some(_) => Ok(replay(env_number("SEED", 0)?, plant)),
        None => Ok(run_seeds(env_number("FIRST", 1)?, env_number("SEEDS", 10_000)?, plant)),
    }
}

fn main() -> ExitCode {
    let outcome = start();
    let mut err = std::io::stderr().lock();
    match outcome {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            let _ = writeln!(err, "{error}");
            ExitCode::FAILURE
        }
    }
}

/// Runs one seed and prints its trace. Returns true if the run passed.
fn replay(seed: u64, plant: PlantedBug) -> bool {
    let report = run_simulation_with_trace(seed, plant);
    let mut out = std::io::stdout().lock();
    for line in &report.trace {
        // Stop at a write error, because the reader may have closed the pipe, as `head` does.
        if writeln!(out, "{line}").is_err() {
            break;
        }
    }
    let _ = writeln!(out, "{}", summary(&report));
    for failure in &report.failures {
        let _ = writeln!(out, "  {failure}");
    }
    report.failures.is_empty()
}

fn summary(report: &SimulationReport) -> String {
    format!(
        "seed {}: {} events in {:.1} s of simulated time, {} frames acknowledged, {} not, {} queries answered, {} not, trace {:016x}: {}",
        report.seed,
        report.events,
        report.took.as_secs_f64(),
        report.acknowledged,
        report.refused,
        report.answered,
        report.unanswered,
        report.hash,
        if report.failures.is_empty() { "all promises kept" } else { "FAILED" }
    )
}

#[derive(Default)]
struct Totals {
    acknowledged: AtomicU64,
    answered: AtomicU64,
    unanswered: AtomicU64,
    upgrades: AtomicU64,
    splits: AtomicU64,
    further_splits: AtomicU64,
    done: AtomicU64,
}

/// Runs `count` seeds on all cores. Returns true if all runs passed.
fn run_seeds(first: u64, count: u64, plant: PlantedBug) -> bool {
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let next = AtomicU64::new(first);
    let totals = Totals::default();
    let failed = Mutex::new(Vec::<SimulationReport>::new());
    let finished = AtomicBool::new(false);
    let clock = SystemClock::shared();
    std::thread::scope(|scope| {
        let workers: Vec<_> =
            (0..threads).map(|_| scope.spawn(|| work(&next, first + count, plant, &totals, &failed))).collect();
        scope.spawn(|| {
            while !finished.load(Ordering::Relaxed) {
                std::thread::park_timeout(Duration::from_secs(2));
                print_progress(&totals, count, failed.lock().map_or(0, |failed| failed.len()), clock.monotonic());
            }
        });
        for worker in workers {
            let _ = worker.join();
        }
        finished.store(true, Ordering::Relaxed);
    });
    let failed = failed.into_inner().unwrap_or_default();
    let mut out = std::io::stdout().lock();
    for report in failed.iter().take(SHOWN_MAX) {
        let _ = writeln!(out, "{}", summary(report));
        for failure in &report.failures {
            drop(writeln!(out, "  {failure}"));
        }
        let _ = writeln!(out, "  replay: SEED={} make sim", report.seed);
    }
    for report in failed.iter().skip(SHOWN_MAX) {
        let _ = writeln!(out, "seed {} FAILED: {}", report.seed, report.failures.first().map_or("", String::as_str));
    }
    let seconds = clock.monotonic().as_secs_f64();
    let played = totals.done.load(Ordering::Relaxed);
    let _ = writeln!(
        out,
        "seeds {first} to {}: {} of {played} failed; {} frames acknowledged, {} queries answered, {} not; {seconds:.0} s, {:.0} seeds a minute",
        first + count - 1,
        failed.len(),
        totals.acknowledged.load(Ordering::Relaxed),
        totals.answered.load(Ordering::Relaxed),
        totals.unanswered.load(Ordering::Relaxed),
        played as f64 / seconds * 60.0
    );
    let [upgrades, splits, further] =
        [&totals.upgrades, &totals.splits, &totals.further_splits].map(|count| count.load(Ordering::Relaxed));
    let _ = writeln!(
        out,
        "{upgrades} upgrades of catalogs, {splits} splits into shards, {further} of which split existing shards"
    );
    failed.is_empty() && played == count
}

fn work(next: &AtomicU64, end: u64, plant: PlantedBug, totals: &Totals, failed: &Mutex<Vec<SimulationReport>>) {
    loop {
        let seed = next.fetch_add(1, Ordering::Relaxed);
        if seed >= end {
            return;
        }
        let report = run_simulation(seed, plant);
        totals.acknowledged.fetch_add(report.acknowledged, Ordering::Relaxed);
        totals.answered.fetch_add(report.answered, Ordering::Relaxed);
        totals.unanswered.fetch_add(report.unanswered, Ordering::Relaxed);
        totals.upgrades.fetch_add(report.written.upgrades, Ordering::Relaxed);
        totals.splits.fetch_add(report.written.splits, Ordering::Relaxed);
        totals.further_splits.fetch_add(report.written.further_splits, Ordering::Relaxed);
        totals.done.fetch_add(1, Ordering::Relaxed);
        if let Some(first) = report.failures.first() {
            // Report the failure now, so that the user need not wait for the remaining seeds.
            let _ = writeln!(std::io::stderr().lock(), "seed {seed} FAILED: {first}");
        }
        if !report.failures.is_empty()
            && let Ok(mut failed) = failed.lock()
        {
            failed.push(report);
        }
    }
}

fn print_progress(totals: &Totals, count: u64, failed: usize, elapsed: Duration) {
    let done = totals.done.load(Ordering::Relaxed);
    let rate = done as f64 / elapsed.as_secs_f64().max(0.001) * 60.0;
    let mut err = std::io::stderr().lock();
    let _ = writeln!(err, "{done} of {count} seeds, {failed} failed, {rate:.0} a minute");
}
