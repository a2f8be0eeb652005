//! The numbered ownership records in the bucket's folder `server/` (docs/design/log.md#records-of-single-servers). A server that runs
//! without a cluster takes over the bucket by writing the next record.

use anyhow::{Context as _, ensure};
use flamelake_object_storage::{Bucket, PutOutcome, StorageError};
use serde::{Deserialize, Serialize};

use super::disk::LogDisk;

const FORMAT: u32 = 1;
const FOLDER: &str = "server/";
/// The number of ownership records in `server/` that are kept. A server learns that it was replaced by finding the record that follows its
/// own. The number is high so that this record still exists when a process resumes after a long pause.
const RECORDS_KEPT: usize = 1000;

/// The information that a server leaves for its successor.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ServerRecord {
    format: u32,
    /// A random id. If the response to writing this record is lost, the server reads the record back, and recognises by the id that it is
    /// its own.
    writer: String,
    /// The folders outside the storage whose logs may hold rows that are not in any block.
    pub(super) disks: Vec<LogDisk>,
}

impl ServerRecord {
    pub(super) fn new(writer: u128, disks: Vec<LogDisk>) -> Self {
        Self { format: FORMAT, writer: format!("{writer:032x}"), disks }
    }

    /// Returns the newest record with its number, or an empty record and 0 if no record exists. Also deletes the oldest records.
    pub(super) async fn newest(bucket: &Bucket) -> anyhow::Result<(u64, Self)> {
        let (numbers, record) = Self::read(bucket).await?;
        let old: Vec<String> = numbers.iter().rev().skip(RECORDS_KEPT).map(|number| key(*number)).collect();
        bucket.delete_all(&old).await?;
        Ok((numbers.last().copied().unwrap_or(0), record))
    }

    /// Returns the numbers of all records, and the newest record.
    pub(super) async fn read(bucket: &Bucket) -> anyhow::Result<(Vec<u64>, Self)> {
        let entries = bucket.list(FOLDER).await?;
        let number_of = |key: &str| key.strip_prefix(FOLDER)?.strip_suffix(".server")?.parse::<u64>().ok();
        let numbers: Vec<u64> = entries.iter().filter_map(|entry| number_of(&entry.key)).collect();
        let Some(&number) = numbers.last() else { return Ok((numbers, Self::default())) };
        let damaged =
            || format!("{} is damaged: make sure that no other server runs, and delete this object", key(number));
        let record: Self = serde_json::from_slice(&bucket.get(&key(number)).await?).with_context(damaged)?;
        ensure!(
            record.format == FORMAT,
            "the object {} has format version {}, which this release cannot read: upgrade this binary",
            key(number),
            record.format
        );
        Ok((numbers, record))
    }

    pub(super) async fn exists(bucket: &Bucket, number: u64) -> Result<bool, StorageError> {
        Ok(bucket.get_object_metadata(&key(number)).await?.is_some())
    }

    /// Writes the record. Returns `false` if another server has already taken the number.
    pub(super) async fn create(&self, bucket: &Bucket, number: u64) -> anyhow::Result<bool> {
        let bytes = serde_json::to_vec(self)?;
        let put = bucket.put_if_absent(&key(number), bytes.clone().into()).await?;
        // If a response was lost, the retry finds that the key exists, so check whether it holds this record.
        Ok(put == PutOutcome::Created || bucket.get(&key(number)).await? == bytes)
    }
}

/// Returns the object key of the ownership record with this number. The suffix `.server` distinguishes it from files of the user, which a
/// `filesystem` bucket can also hold.
fn key(number: u64) -> String {
    format!("{FOLDER}{number:020}.server")
}
