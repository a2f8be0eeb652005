//! Checks that code for the release before is deleted when its time has come (CONTRIBUTING.md#rules).

use flamelake_tidy::{tracked_files, workspace_root};

/// The string is split so that this file does not match itself.
const MARKER: &str = concat!("Remove", " in ");

type Version = [u32; 3];

/// Parses `1.2.3`. A pre-release such as `1.2.3-rc.1` counts as its release.
fn parse_version(text: &str) -> Option<Version> {
    let release = text.split(['-', '+']).next()?;
    let numbers: Vec<u32> = release.split('.').map(|number| number.parse().ok()).collect::<Option<_>>()?;
    numbers.try_into().ok()
}

/// Says what is wrong with the marker in `line`, if it has one.
fn find_problem(line: &str, current: Version) -> Option<&'static str> {
    let (_, rest) = line.split_once(MARKER)?;
    if !rest.starts_with(|first: char| first.is_ascii_digit()) {
        return None;
    }
    match rest.split_once(':').and_then(|(version, _)| parse_version(version)) {
        None => Some("write the whole version and a colon"),
        Some(due) if due <= current => Some("this release has come, so delete the code"),
        Some(_) => None,
    }
}

#[test]
fn code_for_the_release_before_is_deleted_in_time() {
    let current = parse_version(env!("CARGO_PKG_VERSION")).unwrap();
    let mut wrong = Vec::new();
    for path in tracked_files().unwrap() {
        // Skip binary files.
        let Ok(text) = std::fs::read_to_string(workspace_root().join(&path)) else { continue };
        for (number, line) in text.lines().enumerate() {
            if let Some(problem) = find_problem(line, current) {
                wrong.push(format!("{}:{}: {problem}: {}", path.display(), number + 1, line.trim()));
            }
        }
    }
    assert!(wrong.is_empty(), "these markers of removal need attention:\n  {}", wrong.join("\n  "));
}

#[test]
fn a_marker_is_due_from_its_release_on() {
    let is_wrong = |rest: &str, current| find_problem(&format!("// {MARKER}{rest}"), current).is_some();
    assert!(!is_wrong("0.10.0: why", [0, 9, 7]));
    assert!(is_wrong("0.10.0: why", [0, 10, 0]));
    assert!(is_wrong("0.10.0: why", [1, 0, 0]));
    assert!(is_wrong("0.10: why", [0, 9, 0]));
    assert!(is_wrong("0.10.0, because", [0, 9, 0]));
    assert!(!is_wrong("this order", [0, 9, 0]));
}
