//! The file that records the progress of an import, in JSON Lines. The first line identifies the import. Each further line records that the
//! copying of one time step of a series was started or finished.

use std::collections::{HashMap, HashSet};
use std::fs::{File, OpenOptions};
use std::io::{BufRead as _, BufReader, Write as _};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::plan::Unit;

/// One line of the state file. It records that the copying of one time step of one series was started or finished.
#[derive(Debug, Serialize, Deserialize)]
struct Line {
    unit: String,
    /// End of the time step, in Unix milliseconds.
    at: i64,
    done: bool,
}

/// The import progress of one series: the finished time steps, and the step that was started last. Storing only the newest finished step
/// would not be enough, because a later import may use an earlier `--from`.
#[derive(Clone, Debug, Default)]
struct Progress {
    done: HashSet<i64>,
    begun: Option<i64>,
}

impl Progress {
    fn record(&mut self, at: i64, done: bool) {
        if done {
            self.done.insert(at);
        } else {
            self.begun = Some(at);
        }
    }
}

/// The open state file, with the progress that earlier runs recorded in it.
#[derive(Debug)]
pub(super) struct ProgressFile {
    path: PathBuf,
    state: Mutex<(File, HashMap<String, Progress>)>,
}

impl ProgressFile {
    /// Opens or creates the file, and reads the recorded progress. Fails if the file belongs to an import other than `what`.
    pub(super) fn open(path: &Path, what: &Value) -> anyhow::Result<Self> {
        let name = path.display();
        let mut progress: HashMap<String, Progress> = HashMap::new();
        let mut file = OpenOptions::new()
            .read(true)
            .append(true)
            .create(true)
            .open(path)
            .with_context(|| format!("--state {name}"))?;
        let mut lines = BufReader::new(&file).lines();
        match lines.next().transpose()? {
            None => {}
            Some(first) => {
                let known: Value = serde_json::from_str(&first)
                    .with_context(|| format!("{name} is not a progress file of flamelake import: set --state to the file of an earlier import, or to a new path"))?;
                if known != *what {
                    bail!(
                        "the progress file --state {name} belongs to another import ({known}): use the arguments of that import, or start a new import with \
                         another --state file, which may store profiles a second time"
                    );
                }
            }
        }
        for line in lines {
            // Skip a line that was truncated by a crash. The progress that it was meant to record is then ignored.
            let Ok(Line { unit, at, done }) = serde_json::from_str(&line?) else { continue };
            progress.entry(unit).or_default().record(at, done);
        }
        if file.metadata()?.len() == 0 {
            writeln!(file, "{what}")?;
        } else {
            // A crash may have truncated the last line of the file. Write a line break, so that the next record starts on a line of its
            // own.
            writeln!(file)?;
        }
        Ok(Self { path: path.to_owned(), state: Mutex::new((file, progress)) })
    }

    pub(super) fn is_done(&self, unit: &Unit, at: i64) -> bool {
        self.state.lock().1.get(&unit.to_string()).is_some_and(|known| known.done.contains(&at))
    }

    pub(super) fn is_begun(&self, unit: &Unit, at: i64) -> bool {
        self.state.lock().1.get(&unit.to_string()).is_some_and(|known| known.begun == Some(at))
    }

    pub(super) fn begin(&self, unit: &Unit, at: i64) -> anyhow::Result<()> {
        self.record(unit, at, false)
    }

    pub(super) fn finish(&self, unit: &Unit, at: i64) -> anyhow::Result<()> {
        self.record(unit, at, true)
    }

    fn record(&self, unit: &Unit, at: i64, done: bool) -> anyhow::Result<()> {
        let line = serde_json::to_string(&Line { unit: unit.to_string(), at, done })? + "\n";
        let mut state = self.state.lock();
        state.0.write_all(line.as_bytes()).with_context(|| {
            format!("cannot save the progress of the import to the --state file {}", self.path.display())
        })
    }
}

#[cfg(test)]
mod tests {
    use flamelake_api::types::v1::{LabelPair, Labels};
    use serde_json::json;

    use super::super::plan::units;
    use super::*;

    #[test]
    fn a_second_run_knows_what_the_first_did() {
        let label = LabelPair { name: "__profile_type__".to_owned(), value: "a:b:c:d:e".to_owned() };
        let unit = units(vec![Labels { labels: vec![label] }]).unwrap().remove(0);
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("state");
        let first = ProgressFile::open(&path, &json!({"source": "x"})).unwrap();
        assert!(!first.is_done(&unit, 10));
        first.begin(&unit, 10).unwrap();
        first.finish(&unit, 10).unwrap();
        first.begin(&unit, 20).unwrap();
        drop(first);
        OpenOptions::new().append(true).open(&path).unwrap().write_all(b"{\"unit\": \"cut").unwrap();
        for _ in 0..2 {
            let second = ProgressFile::open(&path, &json!({"source": "x"})).unwrap();
            assert!(second.is_done(&unit, 10) && !second.is_done(&unit, 5) && !second.is_done(&unit, 20));
            assert!(second.is_begun(&unit, 20) && !second.is_begun(&unit, 30));
        }
        let error = ProgressFile::open(&path, &json!({"source": "y"})).unwrap_err();
        assert!(error.to_string().contains("another import"), "{error}");
    }
}
