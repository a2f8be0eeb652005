//! Folders and file names of the log on a disk.

use std::fs::{self, File};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use crate::JournalError;
use crate::log::LogId;

/// The subfolder that keeps damaged files.
pub(super) const DAMAGED: &str = "damaged";

/// Creates a folder and any missing parents, and syncs the parent of each new folder.
pub(super) fn create_durable(path: &Path) -> Result<(), JournalError> {
    if path.is_dir() {
        return Ok(());
    }
    let parent = match path.parent() {
        Some(parent) if parent.as_os_str().is_empty() => Path::new("."),
        Some(parent) => parent,
        None => Path::new("/"),
    };
    create_durable(parent)?;
    match fs::create_dir(path) {
        Ok(()) => {}
        Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
        Err(error) => return Err(JournalError::io("cannot create the folder", path, error)),
    }
    sync_folder(parent)
}

/// Makes the entries of a folder durable.
pub(super) fn sync_folder(path: &Path) -> Result<(), JournalError> {
    let sync = || File::open(path)?.sync_all();
    sync().map_err(|error| JournalError::io("cannot flush (fsync) the folder", path, error))
}

/// Returns the sorted names of the subfolders. A missing folder counts as empty.
pub(super) fn folders(path: &Path) -> Result<Vec<String>, JournalError> {
    entries(path, |entry| entry.file_type().is_ok_and(|kind| kind.is_dir()))
}

/// Returns the files in the folder of one log, each with the number of its first segment, in ascending order. A missing folder counts as
/// empty.
pub(super) fn files(path: &Path) -> Result<Vec<(u64, PathBuf)>, JournalError> {
    let names = entries(path, |_| true)?;
    let first = |name: &String| name.strip_suffix(".log").filter(|stem| stem.len() == 20)?.parse().ok();
    Ok(names.iter().filter_map(|name| first(name).map(|first| (first, path.join(name)))).collect())
}

pub(super) fn file_name(first: u64) -> String {
    format!("{first:020}.log")
}

fn entries(path: &Path, keep: impl Fn(&fs::DirEntry) -> bool) -> Result<Vec<String>, JournalError> {
    let failed = |error| JournalError::io("cannot list", path, error);
    let listing = match fs::read_dir(path) {
        Ok(listing) => listing,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) => return Err(failed(error)),
    };
    let mut names = Vec::new();
    for entry in listing {
        let entry = entry.map_err(failed)?;
        if keep(&entry)
            && let Ok(name) = entry.file_name().into_string()
        {
            names.push(name);
        }
    }
    names.sort_unstable();
    Ok(names)
}

/// Hard-links a damaged file into the folder `damaged`, so that it survives the deletion of the log that it belongs to.
pub(super) fn preserve_damaged(root: &Path, log: &LogId, file: &Path) -> Result<PathBuf, JournalError> {
    let folder = root.join(DAMAGED);
    create_durable(&folder)?;
    let name = file.file_name().unwrap_or_default().to_string_lossy();
    let kept = folder.join(format!("{}-{}-{name}", log.ingester, log.epoch));
    match fs::hard_link(file, &kept) {
        Ok(()) => sync_folder(&folder)?,
        Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
        Err(error) => return Err(JournalError::io("cannot keep a copy of the damaged file", file, error)),
    }
    Ok(kept)
}
