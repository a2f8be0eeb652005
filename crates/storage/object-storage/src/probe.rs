//! The check of the object store at startup. The write-ahead log and the catalog need conditional creates to be atomic, and listings to
//! show every finished put. A longer check helps operators to evaluate a store.

use std::collections::BTreeSet;

use bytes::Bytes;
use flamelake_runtime::{boxed, format_error_chain};
use futures::future::{join, join_all};

use crate::{Bucket, PutOutcome, StorageError};

/// Number of test keys in one round of the check that conditional creates are atomic. Only two writers race for each key, because some
/// stores delay every further writer for seconds.
const NAMES: usize = 8;
/// Number of rounds of racing creates when an operator runs the full check of an object store. The check at startup runs only one round.
const EXAMINED_ROUNDS: usize = 8;
/// The sizes of the two parts in the test of multipart uploads: the smallest first part that S3 accepts, and a small
/// last part.
const PARTS_BYTES: [usize; 2] = [5 << 20, 1 << 10];
/// The version id that stores report if versioning is off or suspended.
const NO_VERSION: &str = "null";

/// The result of checking one feature of an object store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoreFeatureCheck {
    /// The feature that was checked.
    pub what: &'static str,
    /// A description of the result. An error says what to do.
    pub outcome: Result<String, String>,
}

impl Bucket {
    /// Checks that the store's conditional creates are atomic. For each of several keys, the probe sends two concurrent creates and then a
    /// third. Only one may succeed, the object must hold its bytes, and a listing must show it. The probe also lists from a key. An error
    /// says what to do. This takes about 40 small requests.
    ///
    /// A store that fails one of these tests would lose data without an error. Other defects make requests fail, so only
    /// [`check_required_store_features`](Self::check_required_store_features) looks for them.
    ///
    /// A local folder on a full disk passes without being checked, so that its data can still be read. That is safe, because a folder
    /// creates objects with hard links. Without support for those, creates fail instead of overwriting.
    #[boxed]
    pub async fn probe_put_if_absent(&self) -> Result<(), StorageError> {
        let name = format!("{:032x}", rand::random::<u128>());
        let folder = format!("probe/{name}");
        let keys = names_in(&folder);
        let result = self.probe_in(&folder).await;
        let deleted = self.delete_all(&keys).await;
        match result {
            Err(error @ StorageError::OutOfSpace { .. }) if self.is_local() => {
                tracing::warn!(
                    error = &error as &dyn std::error::Error,
                    "the disk is full, so the startup check of the storage folder was skipped"
                );
                deleted
            }
            result => {
                result.and(deleted)?;
                self.detect_folders("probe/", &name, &keys).await
            }
        }
    }

    /// Tests every feature that a server needs from an object store. It tests the store's own conditional creates, even if etcd is
    /// configured to decide between writers (`log.arbiter`). Writes 5 MiB and deletes them again.
    ///
    /// If `should_check_versioning` is true, it also reports whether the bucket keeps old versions of objects. Set it only for stores in
    /// which a version id implies that, such as S3 and Azure.
    #[boxed]
    pub async fn check_required_store_features(&self, should_check_versioning: bool) -> Vec<StoreFeatureCheck> {
        let bucket = self.clone().without_arbiter();
        let folder = format!("probe/{:032x}", rand::random::<u128>());
        let finding = |what, outcome: Result<String, StorageError>| StoreFeatureCheck {
            what,
            outcome: outcome.map_err(|error| format_error_chain(&error)),
        };
        let creates = bucket.probe_rounds(&folder).await;
        let creates =
            creates.map(|()| "only one of several concurrent creates succeeds; log.arbiter can stay empty".to_owned());
        let needs_arbiter = creates.is_err();
        let mut findings = vec![
            finding("conditional creates", creates),
            finding("listings", bucket.probe_listings(&format!("{folder}/listings")).await),
            finding("overwrites and copies", bucket.probe_copies(&format!("{folder}/copies"), needs_arbiter).await),
            finding("uploads in parts", bucket.probe_parts(&format!("{folder}/parts")).await),
        ];
        if should_check_versioning {
            findings.push(finding(
                "old versions",
                bucket.keeps_old_object_versions().await.map(|keeps| match keeps {
                    true => BUCKET_VERSIONING_WARNING.to_owned(),
                    false => "not kept".to_owned(),
                }),
            ));
        }
        findings.push(finding("deletes", bucket.probe_deletes(&folder).await));
        findings
    }

    /// Tests listings of folders and of more than one page. [`probe_in`](Self::probe_in) tests those from a key.
    async fn probe_listings(&self, folder: &str) -> Result<String, StorageError> {
        let keys = ["a/1", "a/2", "b/1"].map(|name| format!("{folder}/{name}"));
        for key in &keys {
            self.put(key, Bytes::new()).await?;
        }
        let prefix = format!("{folder}/");
        if self.list_folders(&prefix).await? != ["a", "b"] {
            return unusable("LIST with a delimiter does not return the folders");
        }
        if self.count_objects_in_small_pages(&prefix).await?.is_some_and(|count| count != keys.len()) {
            return unusable("LIST loses or repeats objects when it continues on the next page");
        }
        Ok(match self.lacks_listing_offsets() {
            true => {
                "the store cannot list from a key (start-after), so whole folders are listed, which takes more requests"
            }
            false => "by folder, page by page, and from a key",
        }
        .to_owned())
    }

    /// A running server copies objects only if it `needs_arbiter`.
    async fn probe_copies(&self, folder: &str, needs_arbiter: bool) -> Result<String, StorageError> {
        let [source, target] = ["source", "target"].map(|name| format!("{folder}/{name}"));
        for text in ["old", "newer"] {
            self.put(&source, text.into()).await?;
        }
        if self.get(&source).await? != "newer" {
            return unusable("an overwritten object was read back with its old content");
        }
        if self.get_object_metadata(&source).await?.is_none_or(|metadata| metadata.bytes != "newer".len() as u64) {
            return unusable("HEAD does not return the size of an object that was just written");
        }
        let can_copy =
            self.copy(&source, &target).await.is_ok() && self.get(&target).await.is_ok_and(|it| it == "newer");
        self.delete(&source).await?;
        if self.get_object_metadata(&source).await?.is_some() {
            return unusable("HEAD still finds a deleted object");
        }
        match (can_copy, needs_arbiter) {
            (true, _) => Ok("both were read back correctly".to_owned()),
            (false, false) => {
                Ok("overwrites work, but copies do not: a backup cannot be restored over existing data".to_owned())
            }
            (false, true) => unusable("copies do not work, and log.arbiter needs them"),
        }
    }

    /// Tests a listing that starts after the first of the objects `keys` of `folder`.
    async fn probe_listing_from_key(&self, folder: &str, keys: &[String]) -> Result<(), StorageError> {
        let later = self.list_after(&format!("{folder}/"), Some(&keys[0])).await?;
        if !later.iter().map(|entry| &entry.key).eq(&keys[1..]) {
            return unusable("LIST from a key (start-after) does not return the later objects");
        }
        Ok(())
    }

    async fn probe_parts(&self, key: &str) -> Result<String, StorageError> {
        let parts = PARTS_BYTES.map(|bytes| Bytes::from(vec![u8::from(bytes == PARTS_BYTES[0]); bytes]));
        let mut upload = self.start_upload(key).await?;
        for part in &parts {
            upload.write(part.clone()).await?;
        }
        upload.finish().await?;
        let seam = PARTS_BYTES[0] as u64;
        let first = seam - 2..seam;
        let second = seam..seam + PARTS_BYTES[1] as u64;
        if self.get_ranges(key, &[first, second]).await? == [parts[0].slice(..2), parts[1].clone()] {
            return Ok("a multipart upload was read back correctly".to_owned());
        }
        Err(StorageError::Unusable { reason: "a multipart upload was read back with different content".to_owned() })
    }

    async fn probe_deletes(&self, folder: &str) -> Result<String, StorageError> {
        let keys =
            |entries: Vec<crate::StoredObjectMetadata>| entries.into_iter().map(|entry| entry.key).collect::<Vec<_>>();
        let listed = keys(self.list(&format!("{folder}/")).await?);
        self.delete_all(&listed).await?;
        let left = keys(self.list(&format!("{folder}/")).await?);
        if left.is_empty() {
            return Ok(format!("{} objects deleted, and none is listed any more", listed.len()));
        }
        Err(StorageError::Unusable { reason: format!("LIST still shows deleted objects: {}", left.join(" ")) })
    }

    /// Whether the bucket keeps old versions, in which case it needs a lifecycle rule. The result is meaningless on Google Cloud Storage,
    /// which gives every object a version.
    #[boxed]
    pub async fn keeps_old_object_versions(&self) -> Result<bool, StorageError> {
        let key = format!("probe/{:032x}/version", rand::random::<u128>());
        self.put(&key, Bytes::new()).await?;
        // Take the version id from a read, not from the put. Cloudflare R2 has no versioning, but still reports a version id for a put.
        let version = self.version(&key).await;
        self.delete(&key).await?;
        Ok(version?.is_some_and(|version| version != NO_VERSION))
    }

    async fn probe_rounds(&self, folder: &str) -> Result<(), StorageError> {
        for round in 0..EXAMINED_ROUNDS {
            self.probe_in(&format!("{folder}/{round}")).await?;
        }
        Ok(())
    }

    async fn probe_in(&self, folder: &str) -> Result<(), StorageError> {
        let keys = names_in(folder);
        // Wait for all requests, even if one fails. Otherwise a late request could create an object after the test objects were deleted.
        join_all(keys.iter().map(|key| self.probe_name(key)))
            .await
            .into_iter()
            .collect::<Result<(), StorageError>>()?;
        let listed: BTreeSet<String> =
            self.list(&format!("{folder}/")).await?.into_iter().map(|entry| entry.key).collect();
        if keys.iter().all(|key| listed.contains(key)) {
            return self.probe_listing_from_key(folder, &keys).await;
        }
        refuse("LIST does not show objects that were just written, but listings must be strongly consistent")
    }

    async fn probe_name(&self, key: &str) -> Result<(), StorageError> {
        let [first, second, late] = ["first", "second", "late"].map(Bytes::from);
        let racers = join(self.put_if_absent(key, first.clone()), self.put_if_absent(key, second.clone())).await;
        let outcomes = [(racers.0?, first), (racers.1?, second), (self.put_if_absent(key, late.clone()).await?, late)];
        let winners: Vec<Bytes> = outcomes
            .into_iter()
            .filter(|(outcome, _)| *outcome == PutOutcome::Created)
            .map(|(_, bytes)| bytes)
            .collect();
        match winners.as_slice() {
            [winner] => {
                if self.get(key).await? == *winner {
                    return Ok(());
                }
                refuse("after concurrent creates, the object does not contain the data of the successful request")
            }
            // None of the concurrent creates reported success. That is possible if the winner's response was lost, so accept it. The caller
            // still checks that the object is listed.
            [] => Ok(()),
            _ => refuse(
                "it does not honour conditional creates (If-None-Match: *): more than one create of the same object succeeded",
            ),
        }
    }
}

fn names_in(folder: &str) -> Vec<String> {
    (0..NAMES).map(|name| format!("{folder}/{name}")).collect()
}

/// The warning for a bucket that keeps old versions.
pub const BUCKET_VERSIONING_WARNING: &str = "the bucket keeps old versions: without the lifecycle rules of docs/operations/storage.md, everything that is \
    deleted is still stored and billed, and listings get slower until ingesters cannot start";

fn unusable<T>(fault: &str) -> Result<T, StorageError> {
    Err(StorageError::Unusable { reason: format!("{fault}. Use one of the stores in docs/operations/storage.md") })
}

fn refuse(fault: &str) -> Result<(), StorageError> {
    let reason = format!(
        "the object store failed the startup check: {fault}. Use a store with atomic conditional creates \
         (AWS S3, GCS, Azure, MinIO, Cloudflare R2, Ceph Squid or later, or a local folder). Alternatively, set log.arbiter: etcd, so that etcd decides between concurrent writers"
    );
    Err(StorageError::Unusable { reason })
}
