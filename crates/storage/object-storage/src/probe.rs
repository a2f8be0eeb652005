//! The check at start that a store keeps the two properties that log and catalog rest on, and a longer one for who chooses a store.

use std::collections::BTreeSet;

use bytes::Bytes;
use flamelake_runtime::with_causes;
use futures::future::try_join_all;

use crate::{Bucket, PutOutcome, StorageError};

/// Names raced for.
const ROUNDS: usize = 4;
/// Racers a name.
const RACERS: usize = 8;
/// The smallest part that S3 takes, and a little more in a second one.
const PARTS_BYTES: [usize; 2] = [5 << 20, 1 << 10];
/// What stores without versions, or with suspended ones, call the version of an object.
const NO_VERSION: &str = "null";

/// What one check found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// What was tried.
    pub what: &'static str,
    /// What came out. An error says what to do.
    pub outcome: Result<String, String>,
}

impl Bucket {
    /// Races several creates of one name, several times: exactly one must win, the object must hold the winner's bytes, and LIST
    /// must show it. A store that fails is refused with an error that names the remedy. Costs some 50 small requests.
    ///
    /// A full disk is let through: what lies there can be read, and a folder that cannot link names cannot create anything either.
    pub async fn probe_put_if_absent(&self) -> Result<(), StorageError> {
        let folder = format!("probe/{:032x}", rand::random::<u128>());
        let result = self.probe_in(&folder).await;
        for round in 0..ROUNDS {
            self.delete(&format!("{folder}/{round}")).await?;
        }
        match result {
            Err(error @ StorageError::OutOfSpace { .. }) if self.is_local() => {
                tracing::warn!(error = &error as &dyn std::error::Error, "the disk is full: the store was not checked");
                Ok(())
            }
            result => result,
        }
    }

    /// Tries everything that a server asks of a store, without the arbiter, which this tells whether it is needed. Writes 5 MiB, and leaves nothing.
    /// `counts_versions`: a version of an object means that old ones are kept, which is so on S3 and Azure.
    pub async fn examine(&self, counts_versions: bool) -> Vec<Finding> {
        let bucket = self.clone().without_arbiter();
        let folder = format!("probe/{:032x}", rand::random::<u128>());
        let finding = |what, outcome: Result<String, StorageError>| Finding {
            what,
            outcome: outcome.map_err(|error| with_causes(&error)),
        };
        let creates = bucket.probe_in(&folder).await;
        let creates =
            creates.map(|()| "of several creates of one name, one wins; log.arbiter can stay empty".to_owned());
        let mut findings = vec![
            finding("conditional creates", creates),
            finding("uploads in parts", bucket.probe_parts(&format!("{folder}/parts")).await),
        ];
        if counts_versions {
            findings.push(finding(
                "old versions",
                bucket.keeps_versions().await.map(|keeps| match keeps {
                    true => KEEPS_VERSIONS.to_owned(),
                    false => "not kept".to_owned(),
                }),
            ));
        }
        findings.push(finding("deletes", bucket.probe_deletes(&folder).await));
        findings
    }

    async fn probe_parts(&self, key: &str) -> Result<String, StorageError> {
        let parts = PARTS_BYTES.map(|bytes| Bytes::from(vec![u8::from(bytes == PARTS_BYTES[0]); bytes]));
        let mut upload = self.upload(key).await?;
        for part in &parts {
            upload.write(part.clone()).await?;
        }
        upload.finish().await?;
        let seam = PARTS_BYTES[0] as u64;
        let [first, second] = [seam - 2..seam, seam..seam + PARTS_BYTES[1] as u64];
        if self.get_ranges(key, &[first, second]).await? == [parts[0].slice(..2), parts[1].clone()] {
            return Ok("the object has the bytes of its parts".to_owned());
        }
        Err(StorageError::Unusable { reason: "an object does not hold the bytes of its parts".to_owned() })
    }

    async fn probe_deletes(&self, folder: &str) -> Result<String, StorageError> {
        let keys = |entries: Vec<crate::ObjectEntry>| entries.into_iter().map(|entry| entry.key).collect::<Vec<_>>();
        let listed = keys(self.list(&format!("{folder}/")).await?);
        self.delete_all(&listed).await?;
        let left = keys(self.list(&format!("{folder}/")).await?);
        if left.is_empty() {
            return Ok(format!("{} objects deleted, and none is listed any more", listed.len()));
        }
        Err(StorageError::Unusable { reason: format!("LIST still shows deleted objects: {}", left.join(" ")) })
    }

    /// Does the bucket keep what is deleted? Then it needs a lifecycle rule. Of no use on Google Cloud Storage, which numbers the versions of every
    /// object.
    pub async fn keeps_versions(&self) -> Result<bool, StorageError> {
        let key = format!("probe/{:032x}/version", rand::random::<u128>());
        let version = self.put_version(&key, Bytes::new()).await?;
        self.delete(&key).await?;
        Ok(version.is_some_and(|version| version != NO_VERSION))
    }

    async fn probe_in(&self, folder: &str) -> Result<(), StorageError> {
        for round in 0..ROUNDS {
            self.probe_round(&format!("{folder}/{round}")).await?;
        }
        let listed: BTreeSet<String> =
            self.list(&format!("{folder}/")).await?.into_iter().map(|entry| entry.key).collect();
        if (0..ROUNDS).all(|round| listed.contains(&format!("{folder}/{round}"))) {
            return Ok(());
        }
        refuse("its LIST does not show objects just written; it must be strongly consistent")
    }

    async fn probe_round(&self, key: &str) -> Result<(), StorageError> {
        let bytes_of = |racer: usize| Bytes::from(format!("racer {racer}"));
        let racers = (0..RACERS).map(|racer| self.put_if_absent(key, bytes_of(racer)));
        let outcomes = try_join_all(racers).await?;
        let winners: Vec<usize> = (0..RACERS).filter(|racer| outcomes[*racer] == PutOutcome::Created).collect();
        let late = self.put_if_absent(key, Bytes::from_static(b"late")).await?;
        match winners.as_slice() {
            [winner] if late == PutOutcome::AlreadyExists => {
                if self.get(key).await? == bytes_of(*winner) {
                    return Ok(());
                }
                refuse("an object does not hold the bytes of the create that won")
            }
            // A lost answer can make a race without a winner; the object then must be there and stay.
            [] if late == PutOutcome::AlreadyExists => Ok(()),
            _ => refuse(
                "it does not honour conditional creates (If-None-Match: *): of several creates of one name more than one won",
            ),
        }
    }
}

/// For a bucket that keeps versions.
pub const KEEPS_VERSIONS: &str = "the bucket keeps old versions: without the lifecycle rules of docs/operations/storage.md, everything that is \
    deleted stays and costs, and listings get slower until ingesters cannot start";

fn refuse(fault: &str) -> Result<(), StorageError> {
    let reason = format!(
        "the object store failed the probe at start: {fault}. Use a store with atomic conditional creates \
         (AWS S3, GCS, Azure, MinIO, Cloudflare R2, Ceph from Squid on, or a local folder), or set log.arbiter: etcd, with which etcd decides whose create wins"
    );
    Err(StorageError::Unusable { reason })
}
