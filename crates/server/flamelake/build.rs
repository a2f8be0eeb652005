//! Embeds the git revision and the kind of build in the binary. `FLAMELAKE_REVISION` takes precedence. Without that variable and without
//! git, the revision is empty.
//!
//! This is done in the one crate on which nothing depends, so that a commit recompiles only the binary and not the whole workspace.

use std::path::{Path, PathBuf};
use std::process::Command;

fn main() {
    println!("cargo::rerun-if-env-changed=FLAMELAKE_REVISION");
    println!("cargo::rerun-if-env-changed=FLAMELAKE_BRANCH");
    println!("cargo::rerun-if-changed=build.rs");
    for path in files_following_head() {
        println!("cargo::rerun-if-changed={}", path.display());
    }
    let revision = env_value("FLAMELAKE_REVISION").or_else(|| git(&["rev-parse", "--short=12", "HEAD"]));
    let branch = env_value("FLAMELAKE_BRANCH").or_else(|| git(&["rev-parse", "--abbrev-ref", "HEAD"]));
    println!("cargo::rustc-env=FLAMELAKE_BUILD_REVISION={}", revision.unwrap_or_default());
    println!("cargo::rustc-env=FLAMELAKE_BUILD_BRANCH={}", branch.unwrap_or_default());
    println!("cargo::rustc-env=FLAMELAKE_BUILD_KIND={}", build_kind());
}

/// Names the cargo profile in words for users. Cargo tells a build script only which built-in profile it derives from, so the others are
/// told apart by their settings.
fn build_kind() -> &'static str {
    if env_value("PROFILE").as_deref() == Some("release") {
        "optimised"
    } else if std::env::var_os("CARGO_CFG_DEBUG_ASSERTIONS").is_some() {
        "unoptimised"
    } else {
        "local"
    }
}

/// Returns the files in `.git` that change when HEAD moves to another commit: HEAD, its reflog, the current branch and the packed refs.
/// Cargo reruns this script when one of them changes.
///
/// The paths are relative to the package where possible, so several clones can share a target folder. Missing paths are left out, because
/// they would cause a rebuild every time. If the branch exists only in the packed refs, its folder is returned instead of its file.
fn files_following_head() -> Vec<PathBuf> {
    let branch = git(&["symbolic-ref", "--quiet", "HEAD"]);
    let names = ["HEAD", "logs/HEAD", "packed-refs"].map(str::to_owned).into_iter().chain(branch);
    names
        .filter_map(|name| git(&["rev-parse", "--git-path", &name]))
        .filter_map(|path| existing_path(Path::new(&path)))
        .collect()
}

/// Returns the path if it exists. For a missing branch file, returns its nearest existing folder. Other missing files, such as a disabled
/// reflog, give `None`.
fn existing_path(path: &Path) -> Option<PathBuf> {
    let is_branch = path.components().any(|part| part.as_os_str() == "heads");
    let found = path.ancestors().find(|path| path.exists()).filter(|found| *found == path || is_branch)?;
    Some(found.to_owned())
}

fn env_value(variable: &str) -> Option<String> {
    std::env::var(variable).ok().filter(|value| !value.is_empty())
}

fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).output().ok().filter(|output| output.status.success())?;
    String::from_utf8(output.stdout).ok().map(|text| text.trim().to_owned())
}
