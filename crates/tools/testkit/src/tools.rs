//! Finds the external programs that some tests need, and reports a [skip](crate::skips) if one is missing.
//!
//! A program that `scripts/lib/install-tools.sh test` has installed takes precedence over one on `PATH`.

use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::skips::{MissingTestPrerequisite, report_skipped_test};

/// The programs that `scripts/lib/install-tools.sh test` installs. Each is paired with the installer that the script needs for it, such as
/// `apt-get` or `go`.
const INSTALLED_PROGRAMS: [(&str, &str); 12] = [
    ("curl", "apt-get"),
    ("dwz", "apt-get"),
    ("etcd", "apt-get"),
    ("etcdctl", "apt-get"),
    ("fish", "apt-get"),
    ("grpcurl", "go"),
    ("nginx", "apt-get"),
    ("prometheus", "apt-get"),
    ("promtool", "apt-get"),
    ("python3", "apt-get"),
    ("versitygw", "go"),
    ("zsh", "apt-get"),
];

/// Finds a Python that can import `module`, or reports a skip. `scripts/lib/install-tools.sh test` must install that module.
///
/// The candidates are `FLAMELAKE_PYTHON`, the Python of the tools' virtual environment (`FLAMELAKE_VENV`), and `python3`.
pub fn find_python_with_module(test_name: &str, module: &str) -> Option<PathBuf> {
    let named = std::env::var_os("FLAMELAKE_PYTHON").map(PathBuf::from);
    let venv = cache("FLAMELAKE_VENV", "venv").map(|venv| venv.join("bin/python"));
    let import = format!("import {module}");
    let found =
        [named, venv, Some("python3".into())].into_iter().flatten().find(|python| succeeds(python, &["-c", &import]));
    if found.is_none() {
        skip_test_for_missing_tool(test_name, "python3", format!("the Python module {module} is not installed"));
    }
    found
}

/// Finds the program `program_name` in the tools' folder (`FLAMELAKE_TOOLS`) or on `PATH`, and checks that it succeeds with the arguments
/// `check_arguments`. If it is not found, reports the test as skipped.
pub fn find_program_or_skip_test(test_name: &str, program_name: &str, check_arguments: &[&str]) -> Option<PathBuf> {
    if ["go", "javac", "prometheus", "rustc", "versitygw"].contains(&program_name)
        && !has_real_clock_or_report_skip(test_name)
    {
        return None;
    }
    let found = find_program(program_name, check_arguments);
    if found.is_none() {
        let reason = format!("{program_name} is not installed");
        match INSTALLED_PROGRAMS.iter().find(|(program, _)| *program == program_name) {
            Some((_, installer)) => skip_test_for_missing_tool(test_name, installer, reason),
            None => report_skipped_test(test_name, MissingTestPrerequisite::Machine, reason),
        }
    }
    found
}

/// Like [`find_program_or_skip_test`], but reports nothing.
pub(crate) fn find_program(program_name: &str, check_arguments: &[&str]) -> Option<PathBuf> {
    let tool = cache("FLAMELAKE_TOOLS", "bin").map(|bin| bin.join(program_name));
    [tool, Some(program_name.into())].into_iter().flatten().find(|program| succeeds(program, check_arguments))
}

/// Finds libfaketime, which shifts the clock of a process that preloads it, or reports a skip.
pub fn find_libfaketime_or_skip_test(test_name: &str) -> Option<String> {
    const NAME: &str = "libfaketimeMT.so.1";
    let tool = cache("FLAMELAKE_TOOLS", "bin").map(|bin| bin.join(NAME));
    let system = PathBuf::from("/usr/lib/x86_64-linux-gnu/faketime").join(NAME);
    let found = [tool, Some(system)].into_iter().flatten().find(|library| library.is_file());
    if found.is_none() {
        skip_test_for_missing_tool(test_name, "apt-get", "libfaketime is not installed");
    }
    found?.to_str().map(str::to_owned)
}

/// Returns the seconds by which `scripts/lib/at-time.sh` has shifted the clock of this test.
pub fn faked_clock_offset_seconds() -> i64 {
    let text = std::env::var_os("FAKETIME_TIMESTAMP_FILE").and_then(|file| std::fs::read_to_string(file).ok());
    text.and_then(|text| text.trim().parse().ok()).unwrap_or(0)
}

/// Returns false and reports a skip if libfaketime has shifted the clock by more than ten minutes.
///
/// Some tests cannot run with a shifted clock. Go programs and file timestamps keep the real time, and Chromium, rustc
/// and Python's `sleep` stall or fail. A few minutes do no harm, but S3 rejects signatures that are 15 minutes off.
pub fn has_real_clock_or_report_skip(test_name: &str) -> bool {
    let is_real = faked_clock_offset_seconds().abs() <= 600;
    if !is_real {
        report_skipped_test(
            test_name,
            MissingTestPrerequisite::Machine,
            "the clock is shifted, and a part of the test cannot follow it",
        );
    }
    is_real
}

/// Reports a test as skipped because it needs a tool that `make test` should have installed or built. `installer` is the program that `make
/// test` uses for that, such as `npm`.
///
/// If the installer is on `PATH`, the installation should have worked, so the skip is reported as [`MissingTestPrerequisite::Tool`].
/// Otherwise it is reported as [`MissingTestPrerequisite::Machine`].
pub fn skip_test_for_missing_tool(test_name: &str, installer: &str, reason: impl Display) {
    if is_on_path(installer) {
        report_skipped_test(test_name, MissingTestPrerequisite::Tool, reason);
    } else {
        report_skipped_test(test_name, MissingTestPrerequisite::Machine, format!("no {installer}, so {reason}"));
    }
}

fn is_on_path(name: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).any(|folder| folder.join(name).is_file())
}

fn succeeds(program: &Path, arguments: &[&str]) -> bool {
    Command::new(program).args(arguments).output().is_ok_and(|output| output.status.success())
}

/// A folder that `scripts/lib/install-tools.sh` installs into: the value of `variable`, or else `folder` in `~/.cache/flamelake`.
fn cache(variable: &str, folder: &str) -> Option<PathBuf> {
    let named = std::env::var_os(variable).map(PathBuf::from);
    named.or_else(|| Some(PathBuf::from(std::env::var_os("HOME")?).join(".cache/flamelake").join(folder)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_install_script_names_every_program_that_counts_as_installed() {
        let script = crate::cargo_package_dir().join("../../../scripts/lib/install-tools.sh");
        let script = std::fs::read_to_string(script).unwrap();
        for (program, installer) in INSTALLED_PROGRAMS {
            assert!(script.contains(program) && script.contains(installer), "{program} by {installer}");
        }
    }

    #[test]
    fn installers_are_looked_up_on_the_path() {
        assert!(is_on_path("sh") && !is_on_path("flamelake-no-such-program"));
    }
}
