//! Reads test data: profiles of real programs, which are stored in `testdata`. They were recorded on a busy machine by `record-runs.py` and
//! `record-verdicts.py` in `scripts/generate`.

use std::io::Read as _;

use flamelake_call_tree::tree::Tree;

/// The stacks of one profile, with their stored values.
pub type RecordedRun = Vec<(String, i64)>;

/// Returns one profile for each recorded run of the test program's build named `build`, in the order of recording.
pub fn read_runs(build: &str) -> Vec<RecordedRun> {
    read_recording(&format!("runs/{build}"))
}

/// Builds the call tree of each profile. Tests that combine the same profiles many times merge these trees, which is much cheaper than
/// parsing the stacks again.
pub fn to_trees(runs: &[RecordedRun]) -> Vec<Tree> {
    let to_tree = |run: &RecordedRun| {
        let mut tree = Tree::new();
        for (stack, value) in run {
            tree.add(stack.split(';'), *value);
        }
        tree
    };
    runs.iter().map(to_tree).collect()
}

/// Returns the profiles of a file below `testdata`, in the order in which they were recorded.
pub fn read_recording(name: &str) -> Vec<RecordedRun> {
    // The package is that of the running test, at `crates/<layer>/<name>`.
    let folder = crate::cargo_package_dir().join("../../tools/testkit/testdata");
    let file = std::fs::File::open(folder.join(format!("{name}.gz"))).unwrap();
    let mut text = String::new();
    flate2::read::GzDecoder::new(file).read_to_string(&mut text).unwrap();
    let parse =
        |line: &str| line.rsplit_once(' ').map(|(stack, value)| (stack.to_owned(), value.parse().unwrap())).unwrap();
    text.split("\n\n").map(|run| run.lines().map(parse).collect()).collect()
}
