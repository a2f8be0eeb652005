//! Ensures that the backup has an intact copy of each block, and of each other object of a tenant, such as its settings. Objects whose
//! checksums are known from the previous snapshot are not read again unless they may have changed.

use std::collections::{BTreeMap, HashMap};

use anyhow::Context as _;
use flamelake_block::meta::{Ulid, has_valid_json_checksum};
use flamelake_model::TenantId;
use flamelake_object_storage::{Bucket, StoredObjectMetadata};
use futures::stream::{self, StreamExt as _, TryStreamExt as _};

use super::BackupRequest;
use crate::index::{IndexEntry, OwnedObjects};
use crate::manifest::Part;
use crate::objects::{Digest, ExpectedContent, SourceObject, is_missing_or_damaged};
use crate::stored_block::{StoredBlock, block_json_key, parse_block_key};
use crate::{ProgressCounters, ProgressReporter};

/// Maximum number of documents or blocks of one tenant that are copied at the same time.
pub(super) const OBJECTS_AT_ONCE: usize = 4;
/// Documents with an embedded checksum are never larger than this. The limit avoids reading a huge object into memory.
const SELF_CHECKED_BYTES_MAX: u64 = 8 << 20;

/// The backup's existing objects for one tenant, or for the directory of tenants and tokens.
#[derive(Debug)]
pub(super) struct BackupObjects<'a> {
    request: &'a BackupRequest<'a>,
    owner: &'a str,
    /// The objects of the last snapshot, by key.
    earlier: HashMap<&'a str, &'a IndexEntry>,
    /// The objects that are in the backup now, by key.
    present: BTreeMap<String, StoredObjectMetadata>,
    /// For each block, when its newest file was modified.
    blocks_modified_ms: HashMap<Ulid, i64>,
    /// Objects that were last modified before this time were verified by an earlier run, and are not read again.
    verified_ms: i64,
}

impl<'a> BackupObjects<'a> {
    /// `owner` is a tenant's name, or `@directory` for the list of tenants and tokens. `listed` has the objects that the backup currently
    /// stores for it.
    pub(super) fn new(request: &'a BackupRequest<'a>, owner: &'a str, listed: Vec<StoredObjectMetadata>) -> Self {
        let mut blocks_modified_ms = HashMap::<Ulid, i64>::new();
        for (block, entry) in listed.iter().filter_map(|entry| Some((parse_block_key(&entry.key)?, entry))) {
            let newest = blocks_modified_ms.entry(block).or_insert(i64::MIN);
            *newest = entry.last_modified_ms.max(*newest);
        }
        Self {
            request,
            owner,
            earlier: HashMap::new(),
            present: listed.into_iter().map(|entry| (entry.key.clone(), entry)).collect(),
            blocks_modified_ms,
            verified_ms: i64::MIN,
        }
    }

    /// Registers the `objects` of an earlier backup run, whose manifest entry is `part`. The objects that the earlier run verified are not
    /// read again, unless `--verify` is set.
    pub(super) fn continue_from(&mut self, part: &Part, objects: &'a [IndexEntry]) {
        self.earlier = objects.iter().map(|object| (object.key.as_str(), object)).collect();
        self.verified_ms = part.verified_ms.filter(|_| !self.request.verify_all).unwrap_or(i64::MIN);
    }

    /// Forces the selected objects to be verified again, whatever their modification times.
    pub(super) fn distrust(&mut self, is_doubted: impl Fn(&str) -> bool) {
        for entry in self.present.values_mut().filter(|entry| is_doubted(&entry.key)) {
            entry.last_modified_ms = i64::MAX;
        }
    }

    /// Copies the `documents` that are missing or outdated in the backup. Returns all documents with their checksums.
    pub(super) async fn store_documents(&self, documents: &[IndexEntry]) -> anyhow::Result<Vec<IndexEntry>> {
        let copies = stream::iter(documents).map(|document| Box::pin(self.store_document(document)));
        copies.buffer_unordered(OBJECTS_AT_ONCE).try_collect().await
    }

    async fn store_document(&self, document: &IndexEntry) -> anyhow::Result<IndexEntry> {
        let BackupRequest { storage, backup, report, .. } = self.request;
        let key = document.key.as_str();
        let held = self.read_digest(key).await?;
        let is_intact = |earlier: &&IndexEntry| held.as_ref().is_some_and(|held| held.sha256 == earlier.sha256);
        if let Some(earlier) = self.earlier.get(key).copied().filter(is_intact) {
            if earlier.bytes == document.bytes && earlier.modified_ms == document.modified_ms {
                return Ok(earlier.clone());
            }
            if is_damaged(&storage.bucket, document).await? {
                report.note(format!("{key} is damaged in the storage, so the backup keeps its previous copy"));
                return Ok(earlier.clone());
            }
        }
        if let Some(held) = held {
            // The copy in the backup can equal the original although their modification times differ, for example after a restore or an
            // interrupted run.
            if document.source_at(&storage.bucket, key).verify().await? == held {
                return Ok(document.with_digest(held));
            }
            // The object in the backup is about to be overwritten, but older snapshots still need its content. Copy it to a key derived
            // from its checksum.
            keep_by_checksum(backup.objects_of(self.owner), &document.with_digest(held)).await?;
        }
        storage.objects_of(self.owner).copy(document, &backup.bucket, key, *report).await
    }

    /// Returns the size and checksum of the object `key` in the backup. They are taken from the previous snapshot, unless the object may
    /// have changed and must be read.
    async fn read_digest(&self, key: &str) -> anyhow::Result<Option<Digest>> {
        let Some(StoredObjectMetadata { bytes, last_modified_ms, .. }) = self.present.get(key) else { return Ok(None) };
        Ok(Some(match self.earlier.get(key) {
            Some(earlier) if earlier.bytes == *bytes && *last_modified_ms < self.verified_ms => {
                Digest { bytes: *bytes, sha256: earlier.sha256.clone() }
            }
            _ => {
                let bucket = &self.request.backup.bucket;
                SourceObject { bucket, key, bytes: *bytes, expected: ExpectedContent::Anything }.verify().await?
            }
        }))
    }

    /// Fails unless the backup has an intact copy of this document of the previous snapshot.
    pub(super) async fn verify_document(&self, document: &IndexEntry) -> anyhow::Result<()> {
        if self.read_digest(&document.key).await?.is_none_or(|held| held.sha256 != document.sha256) {
            self.request.backup.objects_of(self.owner).verify(document).await?;
        }
        Ok(())
    }

    /// Returns the index entry of a block that is already in the backup. The block is verified unless an earlier run has done so and it has
    /// not changed since. Returns `None` if it is damaged or a file is missing.
    pub(super) async fn find_block(&self, tenant: &TenantId, block: Ulid) -> anyhow::Result<Option<IndexEntry>> {
        let is_unchanged = self.blocks_modified_ms.get(&block).is_some_and(|at_ms| *at_ms < self.verified_ms);
        if let Some(earlier) = self.earlier.get(block_json_key(tenant, block).as_str()).filter(|_| is_unchanged) {
            return Ok(Some((*earlier).clone()));
        }
        match self.verify_block(tenant, block).await {
            Err(error) if is_missing_or_damaged(&error) => {
                self.request.report.note(format!("{tenant}: block {block} is damaged in the backup: {error:#}"));
                Ok(None)
            }
            verified => verified.map(Some),
        }
    }

    pub(super) async fn copy_block(&self, tenant: &TenantId, block: Ulid) -> anyhow::Result<IndexEntry> {
        let BackupRequest { storage, backup, report, .. } = self.request;
        StoredBlock::open(&storage.bucket, tenant, block).await?.copy_to(&backup.bucket, *report).await?;
        self.verify_block(tenant, block).await.context("cannot verify the block after copying it to the backup")
    }

    async fn verify_block(&self, tenant: &TenantId, block: Ulid) -> anyhow::Result<IndexEntry> {
        let digest = StoredBlock::open(&self.request.backup.bucket, tenant, block).await?.verify().await?;
        Ok(IndexEntry {
            key: block_json_key(tenant, block),
            bytes: digest.bytes,
            sha256: digest.sha256,
            modified_ms: 0,
        })
    }
}

/// Copies a document to a key derived from its checksum. Older snapshots read it there after the original key was overwritten or deleted.
pub(super) async fn keep_by_checksum(objects: OwnedObjects<'_>, document: &IndexEntry) -> anyhow::Result<()> {
    let key = objects.checksum_key(&document.sha256);
    objects.copy(document, objects.bucket, &key, ProgressReporter::silent(&ProgressCounters::default())).await.map(drop)
}

/// Whether an object is damaged according to the checksum that is embedded in it. Only two kinds of object embed one: changes to tenants
/// and tokens, and the objects of delete requests.
async fn is_damaged(bucket: &Bucket, document: &IndexEntry) -> anyhow::Result<bool> {
    let has_checksum = ["admin/changes/", "admin/bills/"].iter().any(|folder| document.key.starts_with(folder))
        || document.key.split('/').nth(2) == Some("deletes");
    Ok(has_checksum
        && document.bytes <= SELF_CHECKED_BYTES_MAX
        && !has_valid_json_checksum(&bucket.get(&document.key).await?))
}
