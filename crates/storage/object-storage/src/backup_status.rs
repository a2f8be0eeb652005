//! Records the results of backups. `flamelake admin backup` writes the record into the bucket that it backs up, and
//! compactors export it as metrics.
//!
//! The record is used only for alerts, and no backup or restore depends on it. Each destination and each named tenant
//! has its own entry, so that the success of one job does not hide the failure of another.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{Bucket, StorageError};

/// The key of the object with the backup status, at the root of the bucket.
pub(crate) const BACKUP_STATUS_KEY: &str = "last-backup.json";
/// The placeholder `*`, which the backup status uses instead of a tenant name. Its entry applies to all tenants without an entry of their
/// own, and to data that belongs to no tenant.
pub const ALL_TENANTS_WILDCARD: &str = "*";
/// Maximum number of attempts to record a run while other backup jobs overwrite the same object.
const ATTEMPTS_MAX: u32 = 5;

/// The results of the latest backups, as they are stored in the bucket.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupStatus {
    /// A summary of all destinations and tenants: the oldest of their last successes, and the newest of their failures.
    #[serde(flatten)]
    pub worst: LastBackupTimes,
    /// The results by backup destination, and then by tenant.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub places: BTreeMap<String, BTreeMap<String, LastBackupTimes>>,
}

/// The last success and failure of the backups of one tenant to one destination. Times are in Unix milliseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastBackupTimes {
    /// When the last successful run began.
    pub succeeded_at_ms: Option<i64>,
    /// When the last run ended, if it failed.
    pub failed_at_ms: Option<i64>,
}

/// The result of one backup run, which [`record_backup_run`] adds to the stored status.
#[derive(Clone, Debug, Default)]
pub struct BackupRunResult {
    /// The destination of the backup.
    pub place: String,
    /// When the run began, in Unix milliseconds.
    pub began_ms: i64,
    /// When the run ended, in Unix milliseconds.
    pub ended_ms: i64,
    /// Whether the backup run included every tenant. If so, the entry [`ALL_TENANTS_WILDCARD`] in `outcomes` applies to each tenant that
    /// has no entry of its own.
    pub covers_all: bool,
    /// The outcome for each tenant name, or for [`ALL_TENANTS_WILDCARD`].
    pub outcomes: BTreeMap<String, BackupOutcome>,
}

/// The outcome of a backup run for one tenant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BackupOutcome {
    /// The backup has the tenant's current data.
    Succeeded,
    /// The backup has only older data of the tenant, or no data.
    Failed,
    /// No further backups are expected for the tenant, so its entry is removed.
    Retired,
}

impl BackupStatus {
    fn apply(&mut self, run: &BackupRunResult) {
        // A status that Flamelake 0.3.0 wrote has no entries per destination and tenant, only one time of the last successful backup. The
        // new entries inherit that time.
        let inherited_ms = self.worst.succeeded_at_ms.filter(|_| self.places.is_empty());
        let before = self.places.remove(&run.place).unwrap_or_default();
        let mut entries = if run.covers_all { BTreeMap::new() } else { before.clone() };
        for (tenant, outcome) in &run.outcomes {
            let last = before.get(tenant).or(before.get(ALL_TENANTS_WILDCARD));
            let last_success_ms = last.map_or(inherited_ms, |times| times.succeeded_at_ms);
            let times = match outcome {
                BackupOutcome::Succeeded => LastBackupTimes { succeeded_at_ms: Some(run.began_ms), failed_at_ms: None },
                BackupOutcome::Failed => {
                    LastBackupTimes { succeeded_at_ms: last_success_ms, failed_at_ms: Some(run.ended_ms) }
                }
                BackupOutcome::Retired => {
                    entries.remove(tenant);
                    continue;
                }
            };
            entries.insert(tenant.clone(), times);
        }
        if !entries.is_empty() {
            self.places.insert(run.place.clone(), entries);
        }

        let all = || self.places.values().flat_map(BTreeMap::values);
        if all().next().is_some() || !before.is_empty() {
            self.worst = LastBackupTimes {
                succeeded_at_ms: all().map(|times| times.succeeded_at_ms).min().flatten(),
                failed_at_ms: all().filter_map(|times| times.failed_at_ms).max(),
            };
        }
    }
}

/// Reads the backup status. Returns `None` if no run has been recorded. A damaged object is returned as a status
/// without any successful backup.
pub async fn read_backup_status(bucket: &Bucket) -> Result<Option<BackupStatus>, StorageError> {
    match bucket.get(BACKUP_STATUS_KEY).await {
        Ok(bytes) => Ok(Some(serde_json::from_slice(&bytes).unwrap_or_default())),
        Err(StorageError::NotFound { .. }) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Updates the stored backup status with the result of one run. Entries of other destinations and tenants are not
/// changed.
pub async fn record_backup_run(bucket: &Bucket, run: &BackupRunResult) -> Result<(), StorageError> {
    // Two jobs can finish at the same time and overwrite each other, so read the status back until it contains this
    // run.
    for _ in 0..ATTEMPTS_MAX {
        let stored = read_backup_status(bucket).await?.unwrap_or_default();
        let mut status = stored.clone();
        status.apply(run);
        if status == stored {
            break;
        } else if status == BackupStatus::default() {
            bucket.delete(BACKUP_STATUS_KEY).await?;
        } else {
            bucket.put(BACKUP_STATUS_KEY, serde_json::json!(status).to_string().into()).await?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use BackupOutcome::{Failed, Retired, Succeeded};

    use super::*;

    /// Records a run that begins and ends at `at_ms`, and returns the oldest success and the newest failure.
    async fn play(bucket: &Bucket, place: &str, at_ms: i64, outcomes: &[(&str, BackupOutcome)]) -> [Option<i64>; 2] {
        let outcomes: BTreeMap<_, _> =
            outcomes.iter().map(|(tenant, outcome)| ((*tenant).to_owned(), *outcome)).collect();
        let covers_all = outcomes.get(ALL_TENANTS_WILDCARD).is_some_and(|outcome| *outcome != Failed);
        let run = BackupRunResult { place: place.to_owned(), began_ms: at_ms, ended_ms: at_ms, covers_all, outcomes };
        record_backup_run(bucket, &run).await.unwrap();
        let worst = read_backup_status(bucket).await.unwrap().unwrap_or_default().worst;
        [worst.succeeded_at_ms, worst.failed_at_ms]
    }

    #[tokio::test]
    async fn a_failure_keeps_the_last_success_and_a_success_clears_the_failure() {
        let bucket = Bucket::in_memory();
        assert_eq!(read_backup_status(&bucket).await.unwrap(), None);
        assert_eq!(play(&bucket, "a", 1, &[("*", Failed)]).await, [None, Some(1)]);
        assert_eq!(play(&bucket, "a", 2, &[("*", Succeeded)]).await, [Some(2), None]);
        assert_eq!(play(&bucket, "a", 3, &[("*", Failed)]).await, [Some(2), Some(3)]);
        bucket.put(BACKUP_STATUS_KEY, "{".into()).await.unwrap();
        assert_eq!(read_backup_status(&bucket).await.unwrap(), Some(BackupStatus::default()));
    }

    #[tokio::test]
    async fn only_a_run_for_the_same_tenant_and_place_clears_a_failure() {
        let bucket = Bucket::in_memory();
        play(&bucket, "a", 1, &[("*", Succeeded)]).await;
        assert_eq!(play(&bucket, "a", 2, &[("*", Succeeded), ("trial", Failed)]).await, [Some(1), Some(2)]);
        assert_eq!(play(&bucket, "b", 3, &[("*", Succeeded)]).await, [Some(1), Some(2)]);
        assert_eq!(play(&bucket, "a", 4, &[("acme", Succeeded)]).await, [Some(1), Some(2)]);
        assert_eq!(play(&bucket, "a", 5, &[("trial", Succeeded)]).await, [Some(2), None]);
        assert_eq!(play(&bucket, "a", 6, &[("*", Retired)]).await, [Some(3), None]);
        play(&bucket, "b", 7, &[("*", Retired)]).await;
        assert_eq!(read_backup_status(&bucket).await.unwrap(), None);
    }

    #[tokio::test]
    async fn the_success_that_release_0_3_0_has_recorded_is_kept() {
        let bucket = Bucket::in_memory();
        bucket.put(BACKUP_STATUS_KEY, r#"{"succeeded_at_ms":1,"failed_at_ms":null}"#.into()).await.unwrap();
        assert_eq!(play(&bucket, "once", 2, &[("*", Retired)]).await, [Some(1), None]);
        assert_eq!(play(&bucket, "a", 3, &[("*", Failed)]).await, [Some(1), Some(3)]);
    }
}
