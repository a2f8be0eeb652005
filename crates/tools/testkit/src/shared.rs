//! Locates the optional test data outside the repository: recorded queries and real profiles. Tests read it in place and never copy it.

use std::path::PathBuf;

use crate::skips::{MissingTestPrerequisite, report_skipped_test};

/// Returns the folder `../shared` next to the workspace, or the one that `FLAMELAKE_SHARED` names. If it is absent,
/// reports the test `test_name` as skipped.
pub fn shared_test_data_dir_or_skip(test_name: &str) -> Option<PathBuf> {
    let dir = std::env::var_os("FLAMELAKE_SHARED").map_or_else(default_shared_dir, PathBuf::from);
    if dir.is_dir() {
        return Some(dir);
    }
    report_skipped_test(
        test_name,
        MissingTestPrerequisite::SharedData,
        "there is no folder ../shared (FLAMELAKE_SHARED names another one)",
    );
    None
}

/// Returns the path of a file or folder in the shared folder, such as `field/files`. If it is absent, reports the test
/// `test_name` as skipped.
pub fn shared_test_data_path_or_skip(test_name: &str, path: &str) -> Option<PathBuf> {
    let found = shared_test_data_dir_or_skip(test_name)?.join(path);
    if found.exists() {
        return Some(found);
    }
    report_skipped_test(test_name, MissingTestPrerequisite::SharedData, format!("the shared folder has no {path}"));
    None
}

/// Reads a file in the shared folder, such as `corpus/pprof/go-cpu-small.pb.gz`. If it cannot be read, reports the test
/// `test_name` as skipped.
pub fn read_shared_test_data_or_skip(test_name: &str, path: &str) -> Option<Vec<u8>> {
    let bytes = std::fs::read(shared_test_data_path_or_skip(test_name, path)?);
    bytes
        .inspect_err(|error| {
            report_skipped_test(test_name, MissingTestPrerequisite::SharedData, format!("cannot read {path}: {error}"))
        })
        .ok()
}

fn default_shared_dir() -> PathBuf {
    // Crates are nested at different depths in the repository. So search upwards from this crate's folder for the workspace root, which
    // contains `Cargo.lock`.
    let package = cargo_package_dir();
    let root = package.ancestors().find(|dir| dir.join("Cargo.lock").is_file()).unwrap_or(&package);
    root.join("../shared")
}

/// The folder of the package under test. It is looked up at run time, not at compile time, because several checkouts may share one
/// build folder.
pub fn cargo_package_dir() -> PathBuf {
    let here = || std::env::current_dir().unwrap_or_else(|_| ".".into());
    std::env::var_os("CARGO_MANIFEST_DIR").map_or_else(here, PathBuf::from)
}
