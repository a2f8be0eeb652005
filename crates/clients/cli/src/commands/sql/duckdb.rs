//! Finds and runs the installed DuckDB, either its shell or its Python module. Versions that cannot read the encodings of our blocks are
//! rejected.

use std::fs::File;
use std::io::{BufReader, ErrorKind, IsTerminal as _, Write as _};
use std::os::unix::process::ExitStatusExt as _;
use std::path::PathBuf;
use std::process::{Command, ExitStatus, Stdio};

use anyhow::{Context as _, bail, ensure};
use flamelake_runtime::boxed;
use tempfile::NamedTempFile;
use tokio::process::Child;
use tokio::signal::unix::{SignalKind, signal};

use super::cells;
use crate::exit::ErrorWithExitCode;
use crate::output::rows::CliOutputFormat;
use crate::state_folder::user_state_folder;

/// The oldest supported major version of DuckDB. Older ones cannot read integers in the BYTE_STREAM_SPLIT encoding, which Flamelake's
/// Parquet files use.
const MAJOR_VERSION_MIN: u32 = 2;
const SIGPIPE: i32 = 13;
/// The source of a Python program that drives DuckDB. It runs the SQL script that defines the views, and then the user's statement or an
/// interactive prompt.
const PYTHON: &str = include_str!("duckdb.py");

/// An installation of DuckDB.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DuckDbInstallation {
    /// The program `duckdb`.
    Shell(PathBuf),
    /// `python3` with the module `duckdb`.
    Python(PathBuf),
}

impl DuckDbInstallation {
    /// Finds an installation on `PATH` that is new enough, preferring the shell. The error explains how to install one.
    pub fn find_on_path() -> anyhow::Result<Self> {
        let mut old = Vec::new();
        let shell = version(Command::new("duckdb").arg("--version"));
        let python = || version(Command::new("python3").args(["-c", "import duckdb; print(duckdb.__version__)"]));
        for (found, duckdb) in [(shell, Self::Shell("duckdb".into())), (python(), Self::Python("python3".into()))] {
            match found {
                Some(version) if major(&version).is_some_and(|major| major >= MAJOR_VERSION_MIN) => return Ok(duckdb),
                Some(version) => old.push(format!("{} is {version}", duckdb.name())),
                None => {}
            }
        }
        let found = if old.is_empty() { "neither was found".to_owned() } else { old.join(", ") };
        bail!(
            "flamelake sql requires DuckDB {MAJOR_VERSION_MIN}.0 or later, as the duckdb program or the python3 module, but {found}. \
             Run pip install 'duckdb>={MAJOR_VERSION_MIN}', or see https://duckdb.org. For a DuckDB installed elsewhere, flamelake sql --print prints the setup SQL"
        )
    }

    fn name(&self) -> &'static str {
        match self {
            Self::Shell(_) => "duckdb",
            Self::Python(_) => "duckdb of python3",
        }
    }

    /// Runs the setup script and a statement, and prints the result.
    #[boxed]
    pub async fn run_statement(&self, setup_sql: &str, statement: &str, output: CliOutputFormat) -> anyhow::Result<()> {
        let file = write_script(setup_sql)?;
        let mut command = match self {
            Self::Shell(program) => {
                let format = match output {
                    CliOutputFormat::Table => "-box",
                    CliOutputFormat::Json => "-json",
                    CliOutputFormat::Csv => "-csv",
                };
                let mut command = Command::new(program);
                command.arg("-init").arg(file.path()).args([format, "-bail", "-c", statement]);
                command
            }
            Self::Python(program) => {
                let format = match output {
                    CliOutputFormat::Table => "table",
                    CliOutputFormat::Json => "json",
                    CliOutputFormat::Csv => "csv",
                };
                let mut command = Command::new(program);
                command.args(["-c", PYTHON]).arg(file.path()).args([format, statement]);
                command
            }
        };
        command.stdin(Stdio::null());
        let ended = match output {
            CliOutputFormat::Csv => run_with_csv_filter(command).await,
            // Table and JSON output needs no filter, because DuckDB escapes control characters in it.
            CliOutputFormat::Table | CliOutputFormat::Json => run_to_end(command, CtrlC::EndsCommand).await,
        };
        let ended = ended.with_context(|| format!("cannot run {}", self.name()))?;
        // It is not a failure if the reader closes the pipe early, as `| head` does.
        let is_good = ended.success() || ended.signal() == Some(SIGPIPE);
        ensure!(
            is_good,
            "the SQL statement failed: the program that ran it ({}) ended with {ended}. See the output above for any error from DuckDB",
            self.name()
        );
        Ok(())
    }

    /// Runs the setup script and opens an interactive prompt.
    #[boxed]
    pub async fn open_prompt(&self, setup_sql: &str) -> anyhow::Result<()> {
        let file = write_script(setup_sql)?;
        let mut command = match self {
            Self::Shell(program) => {
                let mut command = Command::new(program);
                command.arg("-init").arg(file.path());
                command
            }
            Self::Python(program) => {
                let mut command = Command::new(program);
                command.args(["-c", PYTHON]).arg(file.path());
                command
            }
        };
        command.env("FLAMELAKE_SQL_HISTORY", history().unwrap_or_default());
        // Ignore the exit status of an interactive session.
        run_to_end(command, CtrlC::HandledByDuckDb).await.with_context(|| format!("cannot run {}", self.name()))?;
        Ok(())
    }
}

/// What Ctrl-C does while DuckDB runs. The terminal sends the signal to both processes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum CtrlC {
    EndsCommand,
    /// Ctrl-C is ignored here and handled by DuckDB, which discards the current line or cancels the statement.
    HandledByDuckDb,
}

/// Runs a program until it exits. If a signal ends this command first, the program is killed.
async fn run_to_end(command: Command, ctrl_c: CtrlC) -> anyhow::Result<ExitStatus> {
    let mut running = tokio::process::Command::from(command).kill_on_drop(true).spawn()?;
    wait(&mut running, ctrl_c).await
}

async fn wait(running: &mut Child, ctrl_c: CtrlC) -> anyhow::Result<ExitStatus> {
    let [mut interrupt, mut terminate, mut hangup] =
        [signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?, signal(SignalKind::hangup())?];
    let number = loop {
        tokio::select! {
            ended = running.wait() => return Ok(ended?),
            _ = interrupt.recv() => if ctrl_c == CtrlC::EndsCommand { break SignalKind::interrupt() },
            _ = terminate.recv() => break SignalKind::terminate(),
            _ = hangup.recv() => break SignalKind::hangup(),
        }
    };
    running.kill().await?;
    bail!(ErrorWithExitCode::Signal(number.as_raw_value().try_into().unwrap_or_default()))
}

/// Runs a program, and filters its CSV output with [`cells::copy`].
async fn run_with_csv_filter(mut command: Command) -> anyhow::Result<ExitStatus> {
    command.stdout(Stdio::piped());
    let mut running = tokio::process::Command::from(command).kill_on_drop(true).spawn()?;
    let csv = File::from(
        running.stdout.take().context("internal error: cannot capture DuckDB's standard output")?.into_owned_fd()?,
    );
    let copying = flamelake_runtime::spawn_blocking(move || {
        let out = std::io::stdout();
        let is_terminal = out.is_terminal();
        cells::copy(BufReader::new(csv), out.lock(), is_terminal)
    });
    let ended = wait(&mut running, CtrlC::EndsCommand).await?;
    match copying.await? {
        // The reader closed the pipe early, as `| head` does. DuckDB notices that itself on its next write.
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(ExitStatus::default()),
        copied => Ok(copied.map(|()| ended)?),
    }
}

/// The history file of the Python prompt. DuckDB's own shell keeps its history elsewhere.
fn history() -> Option<PathBuf> {
    let folder = user_state_folder()?;
    std::fs::create_dir_all(&folder).ok()?;
    Some(folder.join("sql_history"))
}

/// Writes the script to a temporary file, which is deleted when the result is dropped. Only this user can read it, because it may contain
/// credentials.
fn write_script(script: &str) -> anyhow::Result<NamedTempFile> {
    let mut file = tempfile::Builder::new()
        .prefix("flamelake-")
        .suffix(".sql")
        .tempfile()
        .context("cannot create a temporary file for the SQL views")?;
    file.write_all(script.as_bytes()).context("cannot write the SQL views to a temporary file")?;
    Ok(file)
}

/// Returns the first word that the command prints, or `None` if it fails.
fn version(command: &mut Command) -> Option<String> {
    let output = command.stdin(Stdio::null()).stderr(Stdio::null()).output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    output.status.success().then(|| text.split_whitespace().next().unwrap_or_default().to_owned())
}

/// Extracts the major version: `2` from `v2.0.1`.
fn major(version: &str) -> Option<u32> {
    version.trim_start_matches('v').split('.').next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_are_compared_by_their_first_number() {
        assert_eq!((major("v2.0.1"), major("1.5.6"), major("10.0"), major("dev")), (Some(2), Some(1), Some(10), None));
    }

    #[test]
    fn what_cannot_be_run_has_no_version() {
        assert_eq!(version(&mut Command::new("flamelake-no-such-program")), None);
        assert_eq!(version(Command::new("sh").args(["-c", "exit 1"])), None);
        assert_eq!(version(Command::new("sh").args(["-c", "echo v2.0.1 abc"])).as_deref(), Some("v2.0.1"));
    }
}
