//! Helpers for injecting faults: random delays, and finding, copying and damaging a server's files.

use std::fs::{self, OpenOptions};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context as _;
use rand::RngExt;
use rand::rngs::StdRng;

/// A random duration between 0.3 and 1.7 times `mean`.
pub fn random_duration_around(rng: &mut StdRng, mean: Duration) -> Duration {
    mean.mul_f64(rng.random_range(0.3..1.7))
}

/// Lists all files under a folder recursively, sorted by path. Subfolders that a running server deletes meanwhile are skipped. A listed
/// file can also be deleted before it is read, so wrap such reads in [`none_if_not_found`].
pub fn list_files(root: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    let mut folders = vec![root.to_owned()];
    while let Some(folder) = folders.pop() {
        let listing = fs::read_dir(&folder).and_then(Iterator::collect::<io::Result<Vec<_>>>);
        let listing = if folder == root { listing.map(Some) } else { none_if_not_found(listing) };
        for entry in listing.with_context(|| format!("list {}", folder.display()))?.unwrap_or_default() {
            match none_if_not_found(entry.file_type())? {
                Some(kind) if kind.is_dir() || entry.path().is_dir() => folders.push(entry.path()),
                Some(_) => found.push(entry.path()),
                None => {}
            }
        }
    }
    found.sort();
    Ok(found)
}

/// Converts a "not found" error into `Ok(None)`, for files that a running server may have deleted.
pub fn none_if_not_found<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

/// Copies all files under a folder recursively.
pub fn copy_folder(from: &Path, to: &Path) -> anyhow::Result<()> {
    for file in list_files(from)? {
        let copy = to.join(file.strip_prefix(from)?);
        fs::create_dir_all(copy.parent().context("the path has no parent folder")?)?;
        fs::copy(&file, &copy)?;
    }
    Ok(())
}

/// Finds a server's newest write-ahead log file, which is the last one under `log/` by name.
pub fn newest_log_file(data: &Path) -> anyhow::Result<PathBuf> {
    let mut logs = list_files(data)?.into_iter().filter(|p| p.components().any(|c| c.as_os_str() == "log"));
    logs.rfind(|p| p.extension().is_some_and(|e| e == "log")).context("the data folder has no write-ahead log file")
}

/// Writes garbage after the last record of a log file, as a torn write would.
pub fn simulate_torn_write(file: &Path, garbage: &[u8]) -> anyhow::Result<()> {
    let bytes = fs::read(file)?;
    // Take the record's length from its header (docs/design/log.md#format-version-1). Searching for the zeros after it would not work, because a record
    // may itself end in zeros.
    let last =
        bytes.windows(4).rposition(|magic| magic == b"FLJS").context("the write-ahead log file has no record")?;
    let body = u32::from_le_bytes(bytes[last + 32..last + 36].try_into()?);
    let end = last + 44 + body as usize + 4;
    let mut file = OpenOptions::new().write(true).open(file)?;
    std::io::Seek::seek(&mut file, std::io::SeekFrom::Start(end as u64))?;
    file.write_all(garbage)?;
    Ok(file.sync_all()?)
}
