//! `flamelake gate OLD NEW`: decides from two folders of profiles whether a build is slower. The rules are in `comparison::gate`.

mod recording;
mod stored_runs;

use std::path::PathBuf;

use anyhow::{Context as _, ensure};
use clap::{Args, ValueEnum};
use flamelake_comparison::compare::{Comparison, RegressionCulprit};
use flamelake_comparison::gate::{BenchmarkCheckReport, LOOKS_MAX};
use serde::Serialize;

use self::recording::RecordingArgs;
use self::stored_runs::{Builds, StoredRuns};
use super::ui::{FileServer, ServerCommandBuilder};
use crate::arguments::gate::GateArgs;
use crate::arguments::percent;
use crate::arguments::stacks::StackArgs;
use crate::desktop::wait_for_stop_signal;
use crate::exit::ErrorWithExitCode;
use crate::output::comparison::{draw_gate, show_notes};
use crate::output::html::HtmlPage;
use crate::output::terminal::{Screen, escape_line_breaks, print_drawn, print_to_stderr, print_to_stdout};
use crate::target::Target;

/// Maximum number of functions in a table.
const ROWS: usize = 10;

#[derive(Debug, Args)]
#[command(
    after_help = "Each profile must be one run of the same work. Run both builds in turns, ten times each if you can.
Each benchmark is judged alone. Benchmarks are told apart by subfolders, by the names of files, or by Go's Benchmark functions.
Exit codes: 0 not slower or cannot tell, 4 slower, 3 cannot tell with --fail-undecided.

Examples:
  flamelake gate profiles/main profiles/branch > comment.md
  flamelake gate old new --type alloc --fail-over 2% --output table
  flamelake gate old new --record 'cd \"../$BUILD\" && python bench.py &&
    py-spy record -f raw -o \"$PROFILE\" -- python bench.py'

The command of --record must fail if the benchmark does. py-spy hides that, so the example runs the benchmark without it first."
)]
pub(crate) struct Gate {
    /// Folder with the profiles of the old build, in any format that flamelake push supports, or one such file.
    #[arg(value_name = "OLD")]
    baseline: PathBuf,
    /// Folder or file with the profiles of the new build.
    #[arg(value_name = "NEW")]
    candidate: PathBuf,
    /// End with exit code 4 if the cost of a benchmark, or of one of its functions, grows by more than this share of the benchmark's old
    /// total.
    #[arg(long, default_value = "5%", value_name = "PERCENT", value_parser = percent)]
    fail_over: f64,
    /// End with exit code 3 if the profiles can neither confirm nor rule out growth above --fail-over.
    #[arg(long)]
    fail_undecided: bool,
    /// Profile type: cpu, alloc, wall, or a part of the name that matches only one type. Default: CPU time.
    #[arg(long = "type", short = 't', value_name = "TYPE")]
    profile_type: Option<String>,
    /// What the files measure, such as cpu or wall, if their format does not state it. Same values as --kind of flamelake push.
    #[arg(long)]
    kind: Option<String>,
    /// Output format.
    #[arg(long, value_enum, ignore_case = true, default_value_t, value_name = "FORMAT")]
    output: GateFormat,
    /// Also write one HTML file with the graph and the table of the differences. It opens without a server.
    #[arg(long, value_name = "FILE")]
    html: Option<PathBuf>,
    #[command(flatten)]
    recording: RecordingArgs,
    #[command(flatten)]
    stacks: StackArgs,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
enum GateFormat {
    /// A comment for a pull request.
    #[default]
    Markdown,
    /// Text for the terminal.
    Table,
    /// One object with the results of all benchmarks, and the detailed comparison of the worst benchmark.
    Json,
}

/// The document that `flamelake gate --output json` prints.
#[derive(Serialize)]
struct GateDocument<'a> {
    #[serde(flatten)]
    deciding: &'a Comparison,
    #[serde(flatten)]
    report: &'a BenchmarkCheckReport,
}

impl Gate {
    pub(crate) async fn run(self, server: ServerCommandBuilder) -> anyhow::Result<()> {
        // If the CI job is interrupted by a signal, stop the temporary server, delete its folder, and fail.
        let report = tokio::select! {
            () = wait_for_stop_signal() => anyhow::bail!("flamelake gate was ended by a signal before the builds were compared"),
            report = Box::pin(self.record_and_judge(server)) => report?,
        };
        self.print(report.clone())?;
        let Some(deciding) = report.worst_benchmark_comparison() else {
            let outcome = report.describe_overall_outcome(str::to_owned);
            ensure!(!self.fail_undecided, ErrorWithExitCode::Empty(outcome));
            print_to_stderr(&outcome);
            return Ok(());
        };
        show_notes(deciding, &Screen::for_stdout());
        let gate = GateArgs { fail_over: Some(self.fail_over), fail_undecided: self.fail_undecided, same_load: true };
        if !report.has_several_benchmarks() {
            return gate.check(deciding);
        }
        // Print the outcome to standard error, so that the CI log names the benchmark even if the output is redirected
        // to a file.
        print_to_stderr(&escape_line_breaks(&report.describe_overall_outcome(str::to_owned)));
        gate.decide(deciding).map(drop)
    }

    fn print(&self, mut report: BenchmarkCheckReport) -> anyhow::Result<()> {
        match self.output {
            GateFormat::Json => {
                for fact in &report.describe_runs_and_uncompared_benchmarks(str::to_owned) {
                    print_to_stderr(&escape_line_breaks(fact));
                }
                let nothing = Comparison::default();
                let document =
                    GateDocument { deciding: report.worst_benchmark_comparison().unwrap_or(&nothing), report: &report };
                print_to_stdout(&(serde_json::to_string_pretty(&document)? + "\n"))
            }
            GateFormat::Table => print_drawn(&draw_gate(&report, ROWS, &Screen::for_stdout())),
            GateFormat::Markdown => {
                for benchmark in &mut report.benchmarks {
                    benchmark.comparison.changed.truncate(ROWS);
                    benchmark.comparison.unjudged.truncate(ROWS);
                }
                print_to_stdout(&report.to_markdown())
            }
        }
    }

    async fn record_and_judge(&self, server: ServerCommandBuilder) -> anyhow::Result<BenchmarkCheckReport> {
        let judge = async || Box::pin(self.judge(server)).await;
        if !self.recording.is_requested() {
            return judge().await;
        }
        self.recording.record_until_decided([&self.baseline, &self.candidate], judge).await
    }

    async fn judge(&self, server: ServerCommandBuilder) -> anyhow::Result<BenchmarkCheckReport> {
        let filter = self.stacks.filter()?;
        let bound = self.fail_over / 100.0;
        let server = FileServer::start(server, 0).await?;
        let target = Target { url: server.url.clone(), ..Target::default() };
        let folders = [self.baseline.as_path(), self.candidate.as_path()];
        let runs = StoredRuns::store(folders, self.kind.as_deref(), self.profile_type.clone(), &target).await?;
        let profile_type = runs.choose_profile_type().await?;
        let mut builds = runs.read(&profile_type, &filter, bound).await?;
        builds.setup.other_looks = if self.recording.is_requested() { LOOKS_MAX - 1 } else { 0 };
        let html = self.html.as_ref().map(|file| (file, HtmlPage::from_builds(&builds.runs, &builds.setup.unit)));
        let mut report = builds.judge();
        if let Some((file, mut page)) = html {
            page.title =
                format!("{profile_type} per run: {} against {}", self.candidate.display(), self.baseline.display());
            page.notes = vec![report.describe_overall_outcome(str::to_owned)];
            std::fs::write(file, page.to_html()?).with_context(|| format!("cannot write {}", file.display()))?;
        }

        let Some(worst) = report.benchmarks.first_mut() else { return Ok(report) };
        if let Some(RegressionCulprit { name: function, explanation }) = worst.comparison.regression_culprit_mut() {
            runs.find_place(&profile_type, function, explanation).await?;
            worst.comparison.summary = worst.comparison.summarise(str::to_owned);
        }
        // If the cost of garbage collection grew, try to explain that with allocation profiles. Errors are ignored, because most files have
        // no allocation data.
        if worst.comparison.is_garbage_collection_regression()
            && let Ok(allocations) = runs.read("alloc", &filter, bound).await.map(Builds::judge)
            && let Some(same) = allocations.benchmarks.iter().find(|benchmark| benchmark.name == worst.name)
        {
            worst.comparison.add_garbage_collection_note(&same.comparison);
        }
        Ok(report)
    }
}
