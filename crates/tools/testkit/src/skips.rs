//! The one place where a test reports that it skips all or part of its work.
//!
//! The test runner counts a test that returns early as passed, and hides its output. So each skip is also appended to the file that
//! `FLAMELAKE_SKIPS` names, and `make test` ends with a summary of that file. `scripts/lib/skips.py` prints the summary and reports the
//! skips of scripts. Each line has three columns, separated by tabs: kind, test and reason.

use std::fmt::Display;
use std::fs::File;
use std::io::Write as _;
use std::path::PathBuf;

/// What a skipped test is missing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MissingTestPrerequisite {
    /// A tool that `make test` should have installed on this machine. With `CI=true`, the test fails instead.
    Tool,
    /// The data in `../shared`, which is not part of the repository.
    SharedData,
    /// Something that only the machine can provide, such as the right to mount, IPv6, or a program that `make test` does not install.
    Machine,
}

impl MissingTestPrerequisite {
    /// Returns the name of this prerequisite in the file of skipped tests. `scripts/lib/skips.py` reads it from the first column.
    fn name(self) -> &'static str {
        match self {
            Self::Tool => "tool",
            Self::SharedData => "shared",
            Self::Machine => "machine",
        }
    }
}

/// Reports that the test `test_name` skips all or part of its work. The caller then returns or continues with the next part.
///
/// The summary groups tests by the first line of `reason`, so put details such as compiler output on further lines.
///
/// # Panics
/// If `kind` is [`MissingTestPrerequisite::Tool`] and `CI=true`, or if the file of skips cannot be written.
pub fn report_skipped_test(test_name: &str, kind: MissingTestPrerequisite, reason: impl Display) {
    let variable = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
    // Prefer the test name that nextest provides. A helper that several tests share passes the same `test_name` for all of them, so the
    // summary of skipped tests would count them as one.
    let test = match (variable("NEXTEST_BINARY_ID"), variable("NEXTEST_TEST_NAME")) {
        (Some(binary), Some(test)) => format!("{binary} {test}"),
        _ => test_name.to_owned(),
    };
    let is_ci = variable("CI").is_some_and(|value| value == "true");
    Reporter { file: variable("FLAMELAKE_SKIPS").map(PathBuf::from), is_ci }.report(&test, kind, &reason.to_string());
}

/// The settings that [`report_skipped_test`] reads from the environment.
struct Reporter {
    file: Option<PathBuf>,
    is_ci: bool,
}

impl Reporter {
    #[expect(clippy::print_stderr, reason = "a skipped test must say so")]
    fn report(&self, test: &str, kind: MissingTestPrerequisite, reason: &str) {
        eprintln!("SKIPPED {test}: {reason}");
        if let Some(path) = &self.file {
            let column = |text: &str| text.lines().next().unwrap_or_default().replace('\t', " ");
            let line = format!("{}\t{}\t{}\n", kind.name(), column(test), column(reason));
            // A single write in append mode keeps the lines of concurrent test processes from mixing.
            let file = File::options().create(true).append(true).open(path);
            file.and_then(|mut file| file.write_all(line.as_bytes())).expect("append to the file FLAMELAKE_SKIPS");
        }
        assert!(
            !(self.is_ci && kind == MissingTestPrerequisite::Tool),
            "with CI=true, a test may not skip because of a tool that `make test` installs: {reason}"
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_skip_is_one_line_of_three_columns() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("skips");
        let reporter = Reporter { file: Some(file.clone()), is_ci: false };
        reporter.report("first", MissingTestPrerequisite::Tool, "it does\tnot build\nerror: details");
        reporter.report("second", MissingTestPrerequisite::SharedData, "no data");
        reporter.report("third", MissingTestPrerequisite::Machine, "no root");
        let expected = "tool\tfirst\tit does not build\nshared\tsecond\tno data\nmachine\tthird\tno root\n";
        assert_eq!(std::fs::read_to_string(file).unwrap(), expected);
    }

    #[test]
    #[should_panic(expected = "with CI=true")]
    fn a_missing_tool_fails_in_ci() {
        Reporter { file: None, is_ci: true }.report("test", MissingTestPrerequisite::Tool, "no etcd");
    }

    #[test]
    fn other_skips_do_not_fail_in_ci() {
        for kind in [MissingTestPrerequisite::SharedData, MissingTestPrerequisite::Machine] {
            Reporter { file: None, is_ci: true }.report("test", kind, "missing");
        }
    }
}
