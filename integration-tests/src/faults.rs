//! Helpers for injecting faults: random delays, and finding, copying and damaging a server's files.

use std::fs::{self, OpenOptions};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context as _;
use rand::Rng;
use rand::rngs::StdRng;

/// A random duration between 0.3 and 1.7 times `mean`.
pub fn around(rng: &mut StdRng, mean: Duration) -> Duration {
    mean.mul_f64(rng.random_range(0.3..1.7))
}

/// Lists all files under a folder recursively, sorted by path.
pub fn files(folder: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    let mut folders = vec![folder.to_owned()];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(&folder).with_context(|| format!("list {}", folder.display()))? {
            let path = entry?.path();
            if path.is_dir() { folders.push(path) } else { found.push(path) }
        }
    }
    found.sort();
    Ok(found)
}

/// Copies all files under a folder recursively.
pub fn copy_folder(from: &Path, to: &Path) -> anyhow::Result<()> {
    for file in files(from)? {
        let copy = to.join(file.strip_prefix(from)?);
        fs::create_dir_all(copy.parent().context("a file lies in a folder")?)?;
        fs::copy(&file, &copy)?;
    }
    Ok(())
}

/// Finds a server's newest write-ahead log file, which is the last one under `log/` by name.
pub fn newest_log(data: &Path) -> anyhow::Result<PathBuf> {
    let mut logs = files(data)?.into_iter().filter(|p| p.components().any(|c| c.as_os_str() == "log"));
    logs.rfind(|p| p.extension().is_some_and(|e| e == "log")).context("no log file")
}

/// Writes garbage after the last record of a log file, as a torn write would.
pub fn tear_tail(file: &Path, garbage: &[u8]) -> anyhow::Result<()> {
    let bytes = fs::read(file)?;
    // Take the record's length from its header (docs/design/log.md#format-version-1). Searching for the zeros after it would not work, because a record
    // may itself end in zeros.
    let last = bytes.windows(4).rposition(|magic| magic == b"FLJS").context("no record")?;
    let body = u32::from_le_bytes(bytes[last + 32..last + 36].try_into()?);
    let end = last + 44 + body as usize + 4;
    let mut file = OpenOptions::new().write(true).open(file)?;
    std::io::Seek::seek(&mut file, std::io::SeekFrom::Start(end as u64))?;
    file.write_all(garbage)?;
    Ok(file.sync_all()?)
}
