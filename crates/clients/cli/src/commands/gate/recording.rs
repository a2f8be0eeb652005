//! Records the runs of both builds with the user's command, and goes on until the gate can decide (docs/gate.md#record-until-it-is-decided).

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use clap::Args;
use flamelake_comparison::gate::{BenchmarkCheckReport, LOOKS_MAX};
use flamelake_readings::amount::format_count_with_noun;
use flamelake_runtime::clock::SystemClock;

use crate::exit::ErrorWithExitCode;
use crate::output::terminal::print_to_stderr;

/// The values of `BUILD` for the user's command.
const BUILDS: [&str; 2] = ["old", "new"];

#[derive(Debug, Args)]
pub(super) struct RecordingArgs {
    /// Record the profiles with this shell command, into OLD and NEW. It runs the build named in $BUILD, old or new, and writes one
    /// profile to the file $PROFILE. Undecided benchmarks get more runs.
    #[arg(long, value_name = "COMMAND")]
    record: Option<String>,
    /// Name of a benchmark, which the command gets in $BENCHMARK. Repeat the flag for each.
    #[arg(long, value_name = "NAME", requires = "record")]
    benchmark: Vec<String>,
    /// Number of runs of each benchmark in each build before the first verdict.
    #[arg(long, default_value_t = 10, requires = "record", value_parser = clap::value_parser!(u32).range(2..=1000))]
    runs: u32,
    /// Time after which no further runs begin. The first runs are always completed.
    #[arg(long, default_value = "30m", value_name = "DURATION", requires = "record", value_parser = crate::time::duration)]
    budget: Duration,
}

impl RecordingArgs {
    pub(super) fn is_requested(&self) -> bool {
        self.record.is_some()
    }

    /// Records runs into the `folders` of the two builds, and returns the last report. `judge` reads all runs so far.
    pub(super) async fn record_until_decided(
        &self,
        folders: [&Path; 2],
        judge: impl AsyncFn() -> anyhow::Result<BenchmarkCheckReport>,
    ) -> anyhow::Result<BenchmarkCheckReport> {
        for folder in folders {
            // Runs of an earlier job met another machine, and may be of other builds.
            let is_empty = std::fs::read_dir(folder).map_or(true, |mut entries| entries.next().is_none());
            ensure!(
                is_empty,
                ErrorWithExitCode::Usage(format!("{} is not empty: --record needs new folders", folder.display()))
            );
        }
        let clock = SystemClock::shared();
        let deadline = clock.monotonic() + self.budget;
        let mut undecided = if self.benchmark.is_empty() { vec![String::new()] } else { self.benchmark.clone() };
        let mut rounds = 0;
        let mut look = 0;
        loop {
            let has_time = |rounds| rounds < self.runs || clock.monotonic() < deadline;
            while rounds < self.runs << look && has_time(rounds) {
                rounds += 1;
                self.record_round(folders, &undecided, rounds).await?;
            }
            let report = judge().await?;
            look += 1;
            undecided.retain(|name| is_undecided(&report, name));
            let is_slower = report.benchmarks.iter().any(|benchmark| benchmark.outcome == "slower");
            if is_slower || undecided.is_empty() || look == LOOKS_MAX || !has_time(rounds) {
                return Ok(report);
            }
            let count = format_count_with_noun(undecided.len(), "benchmark");
            print_to_stderr(&format!("Still undecided after {rounds} runs per build: {count}. Recording more."));
        }
    }

    /// Records one pair of runs of each benchmark.
    async fn record_round(&self, folders: [&Path; 2], benchmarks: &[String], round: u32) -> anyhow::Result<()> {
        // The builds take turns at being first, so that a machine that warms up favours neither.
        let sides = if round % 2 == 1 { [0, 1] } else { [1, 0] };
        for benchmark in benchmarks {
            for side in sides {
                let folder = std::path::absolute(folders[side])?.join(to_folder(benchmark));
                std::fs::create_dir_all(&folder).with_context(|| format!("cannot create {}", folder.display()))?;
                let variables = [("BUILD", BUILDS[side]), ("BENCHMARK", benchmark)];
                let profile = folder.join(format!("{round}.profile"));
                let mut command = tokio::process::Command::new("sh");
                command.arg("-c").args(&self.record).envs(variables).env("PROFILE", &profile);
                // Standard output is kept for the verdict.
                command.stdin(Stdio::null()).stdout(std::io::stderr()).kill_on_drop(true);
                let status = command.status().await.context("cannot start sh for the command of --record")?;
                let run = format!("BUILD={} BENCHMARK={benchmark}", BUILDS[side]);
                ensure!(status.success(), "the command of --record failed with {run}: {status}");
                // A missing file is not an error: it means that this build does not have the benchmark.
                ensure!(
                    !std::fs::metadata(&profile).is_ok_and(|file| file.len() == 0),
                    "the command of --record wrote an empty profile with {run}: the benchmark has failed, or is too short for the profiler"
                );
            }
        }
        Ok(())
    }
}

fn is_undecided(report: &BenchmarkCheckReport, name: &str) -> bool {
    let folder = to_folder(name);
    let mut own = report.benchmarks.iter().filter(|benchmark| Path::new(&benchmark.path).parent() == Some(&folder));
    // More runs do not help a benchmark that does not do its work.
    own.any(|benchmark| benchmark.outcome == "cannot tell" && !benchmark.comparison.lacks_work)
}

/// Returns the folder of a benchmark's runs. A leading dot would hide it, or lead out of the build's folder.
fn to_folder(benchmark: &str) -> PathBuf {
    let parts = benchmark.split('/').filter(|part| !part.is_empty());
    parts.map(|part| if part.starts_with('.') { format!("_{part}") } else { part.to_owned() }).collect()
}
