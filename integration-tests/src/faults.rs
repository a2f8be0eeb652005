//! Helpers for injecting faults: random delays, and finding, copying and damaging a server's files.

use std::fs::{self, OpenOptions};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context as _;
use rand::Rng;
use rand::rngs::StdRng;

/// A random duration between 0.3 and 1.7 times `mean`.
pub fn around(rng: &mut StdRng, mean: Duration) -> Duration {
    mean.mul_f64(rng.random_range(0.3..1.7))
}

/// Lists all files under a folder recursively, sorted by path. A running server may delete files and folders meanwhile, so a folder below
/// the given one may vanish. Read the files of a running server with [`unless_deleted`].
pub fn files(root: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    let mut folders = vec![root.to_owned()];
    while let Some(folder) = folders.pop() {
        let listing = fs::read_dir(&folder).and_then(Iterator::collect::<io::Result<Vec<_>>>);
        let listing = if folder == root { listing.map(Some) } else { unless_deleted(listing) };
        for entry in listing.with_context(|| format!("list {}", folder.display()))?.unwrap_or_default() {
            match unless_deleted(entry.file_type())? {
                Some(kind) if kind.is_dir() || entry.path().is_dir() => folders.push(entry.path()),
                Some(_) => found.push(entry.path()),
                None => {}
            }
        }
    }
    found.sort();
    Ok(found)
}

/// Returns `None` instead of the error for a file that no longer exists.
pub fn unless_deleted<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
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
