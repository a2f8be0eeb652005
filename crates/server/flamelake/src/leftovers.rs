//! Removes the unfinished files that a killed process left in a `filesystem` bucket, before this process writes to it.

use std::io;
use std::path::Path;
use std::time::{Duration, SystemTime};

use flamelake_object_storage::remove_unfinished_files;
use flamelake_runtime::clock::SharedClock;
use tracing::{info, warn};

use crate::config::ServerSettings;

/// The age above which an unfinished file counts as abandoned in a shared folder, where other members may still be writing.
const WRITE_TIME_MAX: Duration = Duration::from_secs(24 * 3600);

/// The subfolders of the storage folder that are cleaned. The rest is left alone, because the storage folder, such as `data`, may also hold
/// files of the user.
const SERVER_FOLDERS: [&str; 3] = ["log", "probe", "tenants"];

/// Removes the unfinished files that killed processes left in the storage folder. Failures are only logged, because the first query will
/// report an unreadable folder.
pub(crate) async fn remove(settings: &ServerSettings, clock: &SharedClock) {
    if settings.storage.backend != "filesystem" {
        return;
    }
    let is_alone = settings.ring.etcd.endpoints.is_empty();
    let now = SystemTime::UNIX_EPOCH + Duration::from_nanos(u64::try_from(clock.unix_nanos()).unwrap_or(0));
    let folder = Path::new(&settings.storage.filesystem.dir).join(&settings.storage.prefix);
    let clean = move || {
        // A single server removes all unfinished files, because no other process is writing. That includes files dated in the future, which
        // occur after the clock was set back.
        let before = if is_alone { now + WRITE_TIME_MAX } else { now.min(read_clock_of(&folder)?) - WRITE_TIME_MAX };
        SERVER_FOLDERS.iter().map(|name| remove_unfinished_files(&folder.join(name), before)).sum::<io::Result<u64>>()
    };
    match flamelake_runtime::spawn_blocking(clean).await {
        Ok(Ok(0)) => {}
        Ok(Ok(files)) => info!(files, "removed unfinished files that a killed process left behind"),
        Ok(Err(error)) => warn!(%error, "cannot remove unfinished files that a killed process left behind"),
        Err(error) => warn!(%error, "the task that removes unfinished files of killed processes failed"),
    }
}

/// Returns the current time by the file system's clock. A member whose own clock is ahead would otherwise remove files that others are
/// still writing.
fn read_clock_of(folder: &Path) -> io::Result<SystemTime> {
    tempfile::tempfile_in(folder)?.metadata()?.modified()
}

#[cfg(test)]
mod tests {
    use std::fs::{create_dir_all, write};

    use super::*;

    #[tokio::test]
    async fn files_of_the_user_stay() {
        let folder = tempfile::tempdir().unwrap();
        let at = |name: &str| folder.path().join(name);
        for name in &["raw", "tenants/a/blocks/1"] {
            create_dir_all(at(name)).unwrap();
        }
        for name in &["run#3", "tenants/a/blocks/1/x#1"] {
            write(at(name), "x").unwrap();
        }
        let mut settings = ServerSettings::default();
        settings.storage.backend = "filesystem".into();
        settings.storage.filesystem.dir = folder.path().display().to_string();
        remove(&settings, &flamelake_runtime::clock::SystemClock::shared()).await;
        assert!(at("raw").exists() && at("run#3").exists());
        assert!(!at("tenants/a").exists());
    }

    #[tokio::test]
    async fn a_member_whose_clock_is_ahead_removes_only_what_is_old_by_the_folders_clock() {
        let folder = tempfile::tempdir().unwrap();
        let [fresh, old] = ["probe/fresh#1", "probe/old#1"].map(|name| folder.path().join(name));
        create_dir_all(folder.path().join("probe")).unwrap();
        write(&fresh, "x").unwrap();
        let now = fresh.metadata().unwrap().modified().unwrap();
        std::fs::File::create(&old).unwrap().set_modified(now - 2 * WRITE_TIME_MAX).unwrap();
        let mut settings = ServerSettings::default();
        settings.storage.backend = "filesystem".into();
        settings.storage.filesystem.dir = folder.path().display().to_string();
        settings.ring.etcd.endpoints = vec!["127.0.0.1:1".to_owned()];
        let ahead = (now + 2 * WRITE_TIME_MAX).duration_since(SystemTime::UNIX_EPOCH).unwrap();
        remove(&settings, &flamelake_testkit::FakeClock::at_unix_nanos(ahead.as_nanos() as i64).to_shared_clock())
            .await;
        assert!(fresh.exists() && !old.exists());
    }
}
