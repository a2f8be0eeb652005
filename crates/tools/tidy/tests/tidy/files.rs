//! Checks the conventions for files: headers, names, lengths and forbidden content.

use flamelake_tidy::{rust_files, tracked_files, workspace_root};

/// Maximum number of lines in a Rust file. A longer file usually does two jobs and should be split.
const LINES_MAX: usize = 700;

fn report(title: &str, wrong: &[String]) {
    assert!(wrong.is_empty(), "{title}:\n  {}", wrong.join("\n  "));
}

#[test]
fn every_file_says_why_it_exists() {
    let headless = rust_files().unwrap().into_iter().filter(|(_, text)| !text.starts_with("//!"));
    report(
        "these files do not start with //!",
        &headless.map(|(path, _)| path.display().to_string()).collect::<Vec<_>>(),
    );
}

#[test]
fn modules_are_files_of_their_name() {
    let found = rust_files().unwrap().into_iter().filter(|(path, _)| path.ends_with("mod.rs"));
    report(
        "these modules use mod.rs: use name.rs beside the folder name/ instead",
        &found.map(|(path, _)| path.display().to_string()).collect::<Vec<_>>(),
    );
}

#[test]
fn files_stay_readable() {
    let long = rust_files().unwrap().into_iter().map(|(path, text)| (path, text.lines().count()));
    let long =
        long.filter(|(_, lines)| *lines > LINES_MAX).map(|(path, lines)| format!("{} has {lines}", path.display()));
    report(&format!("these files are longer than {LINES_MAX} lines: split them by topic"), &long.collect::<Vec<_>>());
}

/// Absolute paths of a developer's machine are private, and they are wrong on every other machine.
#[test]
fn no_file_names_a_machine() {
    // The strings are split so that this file does not match itself.
    let paths = [concat!("/wo", "rk/"), concat!("/ro", "ot/"), concat!("/ho", "me/"), concat!("/Us", "ers/")];
    let mut wrong = Vec::new();
    for path in tracked_files().unwrap() {
        // Skip binary files.
        let Ok(text) = std::fs::read_to_string(workspace_root().join(&path)) else { continue };
        for (number, line) in text.lines().enumerate() {
            if paths.iter().any(|machine| starts_word(line, machine)) {
                wrong.push(format!("{}:{}: {}", path.display(), number + 1, line.trim()));
            }
        }
    }
    report("these lines contain an absolute path of a developer's machine", &wrong);
}

/// Returns true if `path` occurs at the start of a word. A match within a URL, as in `https://host/home/page`, does not count.
fn starts_word(line: &str, path: &str) -> bool {
    line.match_indices(path).any(|(at, _)| !line[..at].ends_with(|c: char| c.is_alphanumeric() || "}-_./)".contains(c)))
}

/// Only `runtime::clock` may read the system clock. Tests, benchmarks and tools are exempt.
#[test]
fn time_comes_through_the_clock() {
    let banned = [concat!("System", "Time::now"), concat!("Inst", "ant::now")];
    let mut wrong = Vec::new();
    for (path, text) in rust_files().unwrap() {
        let name = path.display().to_string();
        let exempt = [
            "/tests",
            "/benches/",
            "/examples/",
            "crates/tools/loadgen/",
            "crates/tools/testkit/",
            "integration-tests/",
            "runtime/src/clock.rs",
        ];
        if exempt.iter().any(|part| name.contains(part)) || name.starts_with("integration-tests") {
            continue;
        }
        // Unit tests are at the end of a file, and are exempt too.
        let code = text.split("#[cfg(test)]").next().unwrap_or_default();
        let lines = code.lines().enumerate().filter(|(_, line)| !line.trim_start().starts_with("//"));
        let found = lines.filter(|(_, line)| banned.iter().any(|call| starts_word(line, call)));
        wrong.extend(found.map(|(number, line)| format!("{name}:{}: {}", number + 1, line.trim())));
    }
    report("these lines read the system clock: use a runtime::clock::Clock instead", &wrong);
}
