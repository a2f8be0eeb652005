//! Reads test data: profiles of real programs, which are stored in `testdata`. They were recorded on a busy machine by `record-runs.py` and
//! `record-verdicts.py` in `scripts/generate`.

use std::io::Read as _;

/// The stacks of one profile, with their stored values.
pub(crate) type RecordedRun = Vec<(String, i64)>;

/// Returns one profile for each recorded run of the test program's build named `build`, in the order of recording.
pub(crate) fn read_runs(build: &str) -> Vec<RecordedRun> {
    read_recording(&format!("runs/{build}"))
}

/// Returns the profiles of a file below `testdata`, in the order in which they were recorded.
pub(crate) fn read_recording(name: &str) -> Vec<RecordedRun> {
    let folder = std::env::var("CARGO_MANIFEST_DIR").unwrap();
    let file = std::fs::File::open(format!("{folder}/testdata/{name}.gz")).unwrap();
    let mut text = String::new();
    flate2::read::GzDecoder::new(file).read_to_string(&mut text).unwrap();
    let parse =
        |line: &str| line.rsplit_once(' ').map(|(stack, value)| (stack.to_owned(), value.parse().unwrap())).unwrap();
    text.split("\n\n").map(|run| run.lines().map(parse).collect()).collect()
}
