//! Checks that the tests can use what the build of the server has compiled.

use std::collections::BTreeSet;
use std::process::Command;

/// Lists the crates that `selection` makes cargo build for the target, each with its features.
fn list_crates_with_features(selection: &[&str]) -> BTreeSet<String> {
    let output = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()))
        .args(["tree", "--frozen", "--prefix", "none", "--format", "{p} {f}"])
        .args(selection)
        .current_dir(flamelake_tidy::workspace_root())
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let text = String::from_utf8(output.stdout).unwrap();
    text.lines().map(|line| line.trim_end_matches("(*)").trim().to_owned()).collect()
}

/// A feature that only tests turn on makes cargo compile its crate a second time, and every crate that depends on it.
#[test]
fn tests_turn_on_no_feature_that_the_server_lacks() {
    let server = list_crates_with_features(&["--package", "flamelake", "--edges", "normal,no-proc-macro"]);
    let tests = list_crates_with_features(&["--workspace", "--edges", "normal,dev,no-proc-macro"]);
    assert!(server.len() > 100, "{server:#?}");
    let compiled_twice: Vec<_> = server.difference(&tests).collect();
    assert!(
        compiled_twice.is_empty(),
        "give the server the features that tests use in these crates: {compiled_twice:#?}"
    );
}
