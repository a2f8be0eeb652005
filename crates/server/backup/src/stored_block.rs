//! Verifies and copies whole blocks. `block.json` has the checksums of the other files, and marks the block as complete.

use bytes::Bytes;
use flamelake_block::meta::{
    BLOCK_META_FILE_NAME, BlockMeta, FileMeta, Ulid, WriteAheadLogRange, add_checksum_to_json,
};
use flamelake_block::writer::block_folder;
use flamelake_model::TenantId;
use flamelake_object_storage::{Bucket, SpacePurpose};
use serde_json::{Map, Value, json};

use crate::ProgressReporter;
use crate::objects::{DamagedObject, Digest, ExpectedContent, SourceObject, delete_folder, put};

/// A block in a bucket, with its whole `block.json`.
#[derive(Clone, Debug)]
pub(crate) struct StoredBlock {
    bucket: Bucket,
    folder: String,
    pub(crate) meta: BlockMeta,
    /// The bytes of `block.json`.
    pub(crate) description: Bytes,
}

/// The location of a block: its bucket, tenant and id.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BlockAddress<'a> {
    pub(crate) bucket: &'a Bucket,
    pub(crate) tenant: &'a TenantId,
    pub(crate) id: Ulid,
}

impl BlockAddress<'_> {
    /// Deletes the files of a block that is not live. `block.json` goes first, so that the rest never looks complete.
    pub(crate) async fn discard(self) -> anyhow::Result<()> {
        self.bucket.delete(&block_json_key(self.tenant, self.id)).await?;
        delete_folder(self.bucket, &block_folder(self.tenant, self.id)).await
    }
}

impl StoredBlock {
    pub(crate) async fn open(bucket: &Bucket, tenant: &TenantId, block: Ulid) -> anyhow::Result<Self> {
        let key = block_json_key(tenant, block);
        let description = bucket.get(&key).await?;
        let meta = BlockMeta::from_json(&description).map_err(|error| DamagedObject(format!("{key}: {error}")))?;
        Ok(Self { bucket: bucket.clone(), folder: block_folder(tenant, block), meta, description })
    }

    /// Verifies the checksums of all files of the block. Returns the size and checksum of `block.json`.
    pub(crate) async fn verify(&self) -> anyhow::Result<Digest> {
        for file in &self.meta.files {
            self.source(&format!("{}{}", self.folder, file.name), file).verify().await?;
        }
        Ok(Digest::from_content(&self.description))
    }

    /// Copies the block to the same keys in `bucket`. `block.json` is written last.
    pub(crate) async fn copy_to(&self, bucket: &Bucket, report: ProgressReporter<'_>) -> anyhow::Result<()> {
        self.copy_tables(bucket, &self.folder, report).await?;
        put(bucket, &format!("{}{BLOCK_META_FILE_NAME}", self.folder), self.description.clone(), report).await
    }

    /// Copies all files but `block.json` into `folder`.
    pub(crate) async fn copy_tables(
        &self,
        bucket: &Bucket,
        folder: &str,
        report: ProgressReporter<'_>,
    ) -> anyhow::Result<()> {
        for file in &self.meta.files {
            let from = format!("{}{}", self.folder, file.name);
            let to = format!("{folder}{}", file.name);
            self.source(&from, file).copy_to(bucket, &to, report).await?;
        }
        Ok(())
    }

    /// Copies all files but `block.json` to a new block in a storage, without using up the reserve of its disk. After an error, the caller
    /// must [discard](BlockAddress::discard) the block.
    pub(crate) async fn upload_tables(
        &self,
        address: BlockAddress<'_>,
        purpose: SpacePurpose,
        report: ProgressReporter<'_>,
    ) -> anyhow::Result<()> {
        let BlockAddress { bucket, tenant, id } = address;
        bucket.check_free_space_for_block(self.meta.bytes, purpose)?;
        self.copy_tables(bucket, &block_folder(tenant, id), report).await?;
        Ok(bucket.check_free_space_for_block(self.description.len() as u64, purpose)?)
    }

    /// Returns this block with the shard of `other`, which must include all its services. Nothing is written.
    pub(crate) fn to_shard_of(&self, address: BlockAddress<'_>, other: &BlockMeta) -> anyhow::Result<Self> {
        self.relabel(address, [("shard", json!(other.shard)), ("version", json!(self.meta.version.max(other.version)))])
    }

    /// Returns this block with new metadata for storing it at `address`. The metadata makes it look like a block that an ingester has
    /// flushed from the log segments in `range`. Nothing is written.
    pub(crate) fn to_flush(&self, address: BlockAddress<'_>, range: WriteAheadLogRange) -> anyhow::Result<Self> {
        self.relabel(address, [("log_ranges", json!([range])), ("sources", json!([]))])
    }

    /// Returns this block with the metadata of a rewritten copy of `original`, for storing it at `address`. Nothing is written.
    pub(crate) fn to_rewrite_of(&self, address: BlockAddress<'_>, original: &BlockMeta) -> anyhow::Result<Self> {
        let changes = [
            ("log_ranges", json!(original.log_ranges)),
            ("sources", json!([original.ulid])),
            ("level", json!(original.level)),
            ("shard", json!(original.shard)),
            // Earlier versions cannot express every shard and log range.
            ("version", json!(self.meta.version.max(original.version))),
        ];
        self.relabel(address, changes)
    }

    /// Writes `block.json`, which completes the block.
    pub(crate) async fn write_description(&self, report: ProgressReporter<'_>) -> anyhow::Result<()> {
        put(&self.bucket, &format!("{}{BLOCK_META_FILE_NAME}", self.folder), self.description.clone(), report).await
    }

    fn relabel(
        &self,
        address: BlockAddress<'_>,
        changes: impl IntoIterator<Item = (&'static str, Value)>,
    ) -> anyhow::Result<Self> {
        // Edit the metadata as plain JSON, because `BlockMeta` would drop the copies of the Parquet footers.
        let mut fields: Map<String, Value> = serde_json::from_slice(&self.description)?;
        fields.retain(|name, _| name != "crc32c" && name != "is_split");
        fields.insert("ulid".to_owned(), json!(address.id));
        fields.insert("tenant".to_owned(), json!(address.tenant.as_str()));
        fields.extend(changes.into_iter().map(|(name, value)| (name.to_owned(), value)));
        let description = Bytes::from(add_checksum_to_json(&serde_json::to_vec(&fields)?));
        let meta = BlockMeta::from_json(&description)?;
        let folder = block_folder(address.tenant, address.id);
        Ok(Self { bucket: address.bucket.clone(), folder, meta, description })
    }

    fn source<'a>(&'a self, key: &'a str, file: &'a FileMeta) -> SourceObject<'a> {
        SourceObject { bucket: &self.bucket, key, bytes: file.bytes, expected: ExpectedContent::BlockFile(file) }
    }
}

pub(crate) fn block_json_key(tenant: &TenantId, block: Ulid) -> String {
    format!("{}{BLOCK_META_FILE_NAME}", block_folder(tenant, block))
}

pub(crate) fn blocks_folder(tenant: &TenantId) -> String {
    format!("tenants/{tenant}/blocks/")
}

/// Returns the block that a key belongs to.
pub(crate) fn parse_block_key(key: &str) -> Option<Ulid> {
    let ["tenants", _, "blocks", block, ..] = key.split('/').collect::<Vec<_>>()[..] else { return None };
    block.parse().ok()
}
