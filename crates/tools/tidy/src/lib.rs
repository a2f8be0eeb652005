//! Helpers for the tests that check the repository itself: dependencies between crates, file headers, names and sizes, and forbidden text.
//!
//! Run them with `cargo test -p flamelake-tidy`. The configuration reference is checked by a test of the binary instead, because only the
//! binary knows all keys.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, ensure};

/// Returns the root of the workspace. It is looked up at run time, because several checkouts can share a build folder.
pub fn workspace_root() -> PathBuf {
    std::env::var_os("CARGO_MANIFEST_DIR").map_or_else(|| ".".into(), PathBuf::from).join("../../..")
}

/// Returns the paths of the tracked files, relative to [`workspace_root`]. Fails if git is not installed or the folder is not a checkout.
pub fn tracked_files() -> anyhow::Result<Vec<PathBuf>> {
    let output = Command::new("git")
        .args(["ls-files", "-z"])
        .current_dir(workspace_root())
        .output()
        .context("cannot run git to list the tracked files: check that it is installed")?;
    ensure!(output.status.success(), "`git ls-files` failed: {}", String::from_utf8_lossy(&output.stderr));
    let text =
        String::from_utf8(output.stdout).context("`git ls-files` listed a file whose name is not valid UTF-8")?;
    // Git still lists a deleted file until the deletion is staged.
    Ok(text
        .split('\0')
        .filter(|path| !path.is_empty())
        .map(PathBuf::from)
        .filter(|path| workspace_root().join(path).is_file())
        .collect())
}

/// Returns the path and the contents of each tracked Rust file.
pub fn rust_files() -> anyhow::Result<Vec<(PathBuf, String)>> {
    let rust = |path: &PathBuf| path.extension().is_some_and(|extension| extension == "rs");
    tracked_files()?
        .into_iter()
        .filter(rust)
        .map(|path| Ok((path.clone(), std::fs::read_to_string(workspace_root().join(&path))?)))
        .collect()
}

/// A crate of the workspace and its dependencies within the workspace. Names omit the prefix `flamelake-`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WorkspaceCrate {
    /// The short name, such as `ingester`.
    pub name: String,
    /// The folder of the crate, relative to [`workspace_root`].
    pub folder: PathBuf,
    /// The sorted names of its dependencies, without dev-dependencies.
    pub dependencies: Vec<String>,
}

/// Lists the crates of the workspace with `cargo metadata`.
pub fn list_workspace_crates() -> anyhow::Result<Vec<WorkspaceCrate>> {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let output = Command::new(cargo)
        .args(["metadata", "--no-deps", "--offline", "--format-version=1"])
        .current_dir(workspace_root())
        .output()
        .context("cannot run `cargo metadata`")?;
    ensure!(output.status.success(), "`cargo metadata` failed: {}", String::from_utf8_lossy(&output.stderr));
    let metadata: Metadata =
        serde_json::from_slice(&output.stdout).context("cannot parse the output of `cargo metadata`")?;
    Ok(metadata.packages.into_iter().map(|package| package.into_crate(&metadata.workspace_root)).collect())
}

#[derive(serde::Deserialize)]
struct Metadata {
    packages: Vec<Package>,
    workspace_root: PathBuf,
}

#[derive(serde::Deserialize)]
struct Package {
    name: String,
    manifest_path: PathBuf,
    dependencies: Vec<Dependency>,
}

#[derive(serde::Deserialize)]
struct Dependency {
    name: String,
    kind: Option<String>,
    path: Option<String>,
}

impl Package {
    fn into_crate(self, root: &Path) -> WorkspaceCrate {
        let folder = self.manifest_path.parent().and_then(|folder| folder.strip_prefix(root).ok()).unwrap_or(root);
        let folder = folder.to_owned();
        let ours = self
            .dependencies
            .into_iter()
            .filter(|dependency| dependency.path.is_some() && dependency.kind.as_deref() != Some("dev"));
        let mut dependencies: Vec<String> = ours.map(|dependency| short(&dependency.name)).collect();
        dependencies.sort();
        dependencies.dedup();
        WorkspaceCrate { name: short(&self.name), folder, dependencies }
    }
}

fn short(name: &str) -> String {
    name.strip_prefix("flamelake-").unwrap_or(name).to_owned()
}
