//! Removes the temporary files that a killed process leaves in a bucket that is a local folder. The storage client writes a file as
//! `NAME#1`, and renames it to `NAME` when it is complete. Listings do not show an unfinished file, so it would never be deleted. Its
//! folder would then look like a block that garbage collection cannot remove.

use std::fs::{read_dir, remove_dir, remove_file};
use std::io;
use std::path::Path;
use std::time::SystemTime;

/// Name of the lock file of a write-ahead log on a disk. A folder that contains it is not part of the bucket, and is
/// skipped.
const LOCK: &str = "lock";
/// Limits the recursion. Real keys are never nested this deeply.
const DEPTH_MAX: usize = 32;

/// Deletes the temporary files of unfinished writes below `folder`, if they were last written before `written_before`. Also deletes empty
/// folders. Returns the number of deleted files.
///
/// Call it before this process writes. `written_before` must be earlier than the start of any other process that may be writing there.
pub fn remove_unfinished_files(folder: &Path, written_before: SystemTime) -> io::Result<u64> {
    Ok(clean(folder, written_before, 0)?.removed)
}

#[derive(Default)]
struct FolderCleanup {
    removed: u64,
    /// Whether anything is left in the folder.
    is_used: bool,
}

fn clean(folder: &Path, before: SystemTime, depth: usize) -> io::Result<FolderCleanup> {
    let mut cleaned = FolderCleanup::default();
    if depth == DEPTH_MAX || folder.join(LOCK).is_file() {
        return Ok(FolderCleanup { is_used: true, ..cleaned });
    }
    let entries = match read_dir(folder) {
        Ok(entries) => entries,
        // Another process has removed the folder, or nothing was ever stored.
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(cleaned),
        Err(error) => return Err(error),
    };
    for entry in entries {
        let entry = entry?;
        let path = entry.path();
        // `file_type` does not follow symbolic links, so the cleanup never leaves the folder.
        if entry.file_type()?.is_dir() {
            let made = entry.metadata()?.modified()?;
            let below = clean(&path, before, depth + 1)?;
            cleaned.removed += below.removed;
            // Remove the folder if it is empty now. Spare a recent one that was empty already, because another process may be about to
            // write to it.
            let goes = !below.is_used && (below.removed > 0 || made < before) && remove_emptied_folder(&path).is_ok();
            cleaned.is_used |= !goes;
        } else if entry.file_name().to_str().is_some_and(is_unfinished) && entry.metadata()?.modified()? < before {
            remove_file(&path)?;
            cleaned.removed += 1;
        } else {
            cleaned.is_used |= !is_file_of_finder(&entry.file_name().to_string_lossy());
        }
    }
    Ok(cleaned)
}

/// Whether the last part of `path` names a file that macOS has added: Finder's `.DS_Store`, or the `._NAME` of a copy to another disk.
/// Such files are not data. Listings leave them out, and they do not keep a folder from being removed.
pub fn is_file_of_finder(path: &str) -> bool {
    let name = path.rsplit('/').next().unwrap_or(path);
    name == ".DS_Store" || name.starts_with("._")
}

/// Removes a folder that is empty apart from [the files that macOS adds](is_file_of_finder).
pub fn remove_emptied_folder(folder: &Path) -> io::Result<()> {
    let names = read_dir(folder)?.map(|entry| Ok(entry?.file_name())).collect::<io::Result<Vec<_>>>()?;
    if names.iter().all(|name| is_file_of_finder(&name.to_string_lossy())) {
        for name in &names {
            remove_file(folder.join(name))?;
        }
    }
    remove_dir(folder)
}

/// Recognises temporary files by the same rule as the `object_store` client.
fn is_unfinished(name: &str) -> bool {
    name.split_once('#')
        .is_some_and(|(_, number)| !number.is_empty() && number.bytes().all(|byte| byte.is_ascii_digit()))
}

#[cfg(test)]
mod tests {
    use std::fs::{create_dir_all, write};
    use std::time::Duration;

    use super::*;

    #[test]
    fn only_unfinished_files_go_and_folders_that_held_nothing_else() {
        let dir = tempfile::tempdir().unwrap();
        let files = [
            "t/blocks/1/a.parquet#1",
            "t/blocks/1/b#23",
            "t/blocks/2/a",
            "t/blocks/2/b#1",
            "t/blocks/1/.DS_Store",
            "t/c#x",
            "log/lock",
            "log/x#1",
        ];
        for file in files {
            let path = dir.path().join(file);
            create_dir_all(path.parent().unwrap()).unwrap();
            write(path, "x").unwrap();
        }
        create_dir_all(dir.path().join("t/fresh")).unwrap();
        let written = dir.path().join("t/c#x").metadata().unwrap().modified().unwrap();
        assert_eq!(
            remove_unfinished_files(dir.path(), written - Duration::from_secs(60)).unwrap(),
            0,
            "somebody may be writing"
        );
        assert!(dir.path().join("t/fresh").exists());
        assert_eq!(remove_unfinished_files(dir.path(), written + Duration::from_secs(60)).unwrap(), 3);
        let is_there = |path: &str| dir.path().join(path).exists();
        assert!(!is_there("t/blocks/1") && !is_there("t/blocks/2/b#1") && !is_there("t/fresh"));
        assert!(["t/blocks/2/a", "t/c#x", "log/x#1"].into_iter().all(is_there));
        assert_eq!(remove_unfinished_files(&dir.path().join("none"), written).unwrap(), 0);
    }
}
