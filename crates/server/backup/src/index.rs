//! The index: the list of the objects that a snapshot has for one tenant, or for the list of tenants and tokens
//! (docs/design/backup.md#format).
//!
//! A *document* is an object that belongs neither to a block nor to the catalog, such as a tenant's settings. It is stored under its
//! original key. When a later backup run replaces or removes it, it moves to a key derived from its checksum.

use std::collections::BTreeSet;

use anyhow::{Context as _, anyhow, ensure};
use bytes::Bytes;
use flamelake_admin::TenantsAndTokensSnapshot;
use flamelake_block::meta::Ulid;
use flamelake_catalog::CatalogState;
use flamelake_object_storage::{Bucket, StoredObjectMetadata};
use serde::{Deserialize, Serialize};

use crate::ProgressReporter;
use crate::objects::{Digest, ExpectedContent, SourceObject, is_missing_or_damaged, is_not_found};
use crate::stored_block::parse_block_key;

pub(crate) const BY_CHECKSUM: &str = "objects/";

/// The objects in a bucket that belong to `owner`. That is a tenant's name, or `@directory` for the list of tenants and tokens.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OwnedObjects<'a> {
    pub(crate) bucket: &'a Bucket,
    pub(crate) owner: &'a str,
}

/// The contents of a snapshot for one tenant, or for the directory of tenants and tokens.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Index {
    /// For a tenant, its serialised catalog. For the list of tenants and tokens, that list as JSON.
    pub(crate) state: String,
    pub(crate) objects: Vec<IndexEntry>,
    /// The blocks that were older than the retention period, and so about to be deleted, when the snapshot was taken.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) expiring: BTreeSet<Ulid>,
}

/// One object of a snapshot. It is either the `block.json` of a block, or an object outside the blocks, such as a tenant's settings.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct IndexEntry {
    pub(crate) key: String,
    pub(crate) bytes: u64,
    /// The SHA-256 checksum in hex. Empty if the object was only listed and its content has not been read.
    pub(crate) sha256: String,
    /// The object's modification time in the storage. If this time and the size are unchanged, a document is not copied again.
    pub(crate) modified_ms: i64,
}

impl OwnedObjects<'_> {
    pub(crate) fn checksum_key(self, sha256: &str) -> String {
        format!("{BY_CHECKSUM}{}/{sha256}", self.owner)
    }

    pub(crate) async fn read_index(self, sha256: &str) -> anyhow::Result<Index> {
        let key = self.checksum_key(sha256);
        let source =
            SourceObject { bucket: self.bucket, key: &key, bytes: 0, expected: ExpectedContent::Sha256(sha256) };
        let (content, _) = source.read_whole().await?;
        Ok(serde_json::from_slice(&content)?)
    }

    /// Stores an index, and returns its checksum. `intact` is the checksum of an index that is known to be stored. If the new index has the
    /// same checksum, nothing is written.
    pub(crate) async fn write_index(self, mut index: Index, intact: Option<&str>) -> anyhow::Result<String> {
        index.objects.sort_unstable_by(|a, b| a.key.cmp(&b.key));
        let content = Bytes::from(serde_json::to_vec(&index)?);
        let sha256 = Digest::from_content(&content).sha256;
        if intact != Some(&sha256) {
            write_and_compare(self.bucket, &self.checksum_key(&sha256), content).await?;
        }
        Ok(sha256)
    }

    /// Reads a small object of a snapshot into memory.
    pub(crate) async fn read(self, document: &IndexEntry) -> anyhow::Result<Bytes> {
        self.find(document, async |source| Ok(source.read_whole().await?.0)).await
    }

    pub(crate) async fn verify(self, document: &IndexEntry) -> anyhow::Result<()> {
        self.find(document, async |source| source.verify().await).await.map(drop)
    }

    /// Copies a document to `key` in `target`, and reads the copy back. Returns the document with its checksum.
    pub(crate) async fn copy(
        self,
        document: &IndexEntry,
        target: &Bucket,
        key: &str,
        report: ProgressReporter<'_>,
    ) -> anyhow::Result<IndexEntry> {
        let digest = self.find(document, async |source| source.copy_to(target, key, report).await).await?;
        let copy = document.with_digest(digest);
        copy.source_at(target, key).verify().await.with_context(|| {
            format!("copied the file {key}, but cannot verify the copy: check the destination storage, and run the command again")
        })?;
        Ok(copy)
    }

    /// Finds an object of a snapshot and calls `read` on it. It tries the original key first. If that object is missing or damaged, it
    /// tries the key derived from the checksum, where older versions are kept.
    async fn find<T>(
        self,
        document: &IndexEntry,
        read: impl AsyncFn(SourceObject<'_>) -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        match read(document.source_at(self.bucket, &document.key)).await {
            Err(first) if is_missing_or_damaged(&first) && !document.sha256.is_empty() => {
                let moved = read(document.source_at(self.bucket, &self.checksum_key(&document.sha256))).await;
                // If the second key does not exist, report the first error, which describes the real problem.
                moved.map_err(|second| if is_not_found(&second) { first } else { second })
            }
            outcome => outcome,
        }
    }
}

impl Index {
    pub(crate) fn catalog(&self) -> anyhow::Result<CatalogState> {
        CatalogState::from_checkpoint(self.state.as_bytes())
            .map_err(|why| anyhow!("cannot read the tenant's catalog from the snapshot: {why}"))
    }

    pub(crate) fn directory(&self) -> anyhow::Result<TenantsAndTokensSnapshot> {
        serde_json::from_str(&self.state).context("cannot read the tenants and tokens from the snapshot")
    }

    pub(crate) fn documents(&self) -> impl Iterator<Item = &IndexEntry> {
        self.objects.iter().filter(|object| parse_block_key(&object.key).is_none())
    }
}

impl IndexEntry {
    pub(crate) fn from_listing(StoredObjectMetadata { key, bytes, last_modified_ms }: StoredObjectMetadata) -> Self {
        Self { key, bytes, sha256: String::new(), modified_ms: last_modified_ms }
    }

    pub(crate) fn with_digest(&self, Digest { bytes, sha256 }: Digest) -> Self {
        Self { key: self.key.clone(), bytes, sha256, modified_ms: self.modified_ms }
    }

    /// Returns a reader for the object `key` in `bucket`. The reader checks the content against this entry's size, and against its checksum
    /// if that is known.
    pub(crate) fn source_at<'a>(&'a self, bucket: &'a Bucket, key: &'a str) -> SourceObject<'a> {
        let expected =
            if self.sha256.is_empty() { ExpectedContent::Anything } else { ExpectedContent::Sha256(&self.sha256) };
        SourceObject { bucket, key, bytes: self.bytes, expected }
    }
}

pub(crate) async fn write_and_compare(bucket: &Bucket, key: &str, content: Bytes) -> anyhow::Result<()> {
    bucket.put(key, content.clone()).await?;
    ensure!(
        bucket.get(key).await? == content,
        "verification failed: {key} does not contain the data that was just written"
    );
    Ok(())
}
