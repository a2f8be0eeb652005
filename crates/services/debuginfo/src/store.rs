//! The names and contents of the debug information objects in the bucket.

use std::collections::BTreeMap;

use bytes::Bytes;
use flamelake_model::{StatusError, TenantId};
use flamelake_object_storage::{Bucket, SpacePurpose, SpaceReservation, StorageError};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::address::BinaryLayout;
use crate::build_id::BuildId;
use crate::error::damaged;

/// Maximum number of concurrent requests per call.
const REQUESTS_MAX: usize = 8;

/// The metadata that the uploader supplied.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct FileMetadata {
    pub(crate) go_build_id: String,
    pub(crate) otel_file_id: String,
    pub(crate) name: String,
    /// The numeric value of `FileMetadata.Type`.
    pub(crate) kind: i32,
}

impl FileMetadata {
    /// Whether the file is a source map whose metadata includes a hash of its content. The build id of a source map identifies only its
    /// script, so two different maps can have the same build id.
    pub(crate) fn is_map_with_content_id(&self) -> bool {
        self.kind == 0 && self.name.ends_with(".map") && !self.otel_file_id.is_empty()
    }

    /// Whether this upload replaces `other`, which has the same build id. Only source maps are replaced, because an agent could otherwise
    /// replace debug information with a stripped binary.
    pub(crate) fn replaces(&self, other: &Self) -> bool {
        self.is_map_with_content_id() && self.otel_file_id != other.otel_file_id
    }
}

/// The contents of `upload.json`, which marks an upload in progress.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PendingUpload {
    pub(crate) file: FileMetadata,
    pub(crate) started_at_ms: i64,
}

/// The contents of `object.json`, which marks the symbol table as complete.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredTable {
    pub(crate) file: FileMetadata,
    pub(crate) started_at_ms: i64,
    pub(crate) finished_at_ms: i64,
    /// The size of the binary.
    pub(crate) file_bytes: u64,
    pub(crate) rows: u64,
    /// The checksum of the table, as eight hex digits.
    pub(crate) crc32c: String,
    /// The path of the supplementary debug file (from `dwz`), if the binary refers to one that was not uploaded.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) missing_supplement: String,
    #[serde(flatten)]
    pub(crate) layout: BinaryLayout,
}

/// The sizes and modification times of a symbol table's two objects, by which a listing reveals that the table has changed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct TableStamp {
    marker: (u64, i64),
    symbols: (u64, i64),
}

/// The objects that are stored for one build id.
#[derive(Clone, Debug, Default)]
pub(crate) struct StoredObjects {
    pub(crate) has_table: bool,
    pub(crate) stamp: TableStamp,
    pub(crate) has_upload: bool,
    /// The size of each uploaded part, by offset.
    pub(crate) parts: BTreeMap<u64, u64>,
    /// The names of the objects that record whether the symbol table has resolved any frames.
    pub(crate) uses: Vec<String>,
}

impl StoredObjects {
    /// Returns how many bytes have been uploaded, counted from the start of the file up to the first gap.
    pub(crate) fn bytes(&self) -> u64 {
        self.parts.iter().fold(0, |at, (offset, bytes)| if *offset == at { at + bytes } else { at })
    }
}

/// Reads and writes uploads and symbol tables in the bucket.
#[derive(Clone, Debug)]
pub(crate) struct Store {
    bucket: Bucket,
}

impl Store {
    pub(crate) fn new(bucket: Bucket) -> Self {
        Self { bucket }
    }

    /// Lists the objects of all build ids of a tenant.
    pub(crate) async fn list(&self, tenant: &TenantId) -> Result<BTreeMap<BuildId, StoredObjects>, StatusError> {
        self.list_below(&folder(tenant)).await
    }

    /// Lists the objects of one build id.
    pub(crate) async fn list_one(&self, tenant: &TenantId, id: &BuildId) -> Result<StoredObjects, StatusError> {
        let found = self.list_below(&format!("{}{id}/", folder(tenant))).await?;
        Ok(found.into_values().next().unwrap_or_default())
    }

    async fn list_below(&self, prefix: &str) -> Result<BTreeMap<BuildId, StoredObjects>, StatusError> {
        let mut out: BTreeMap<BuildId, StoredObjects> = BTreeMap::new();
        for entry in self.bucket.list(prefix).await.map_err(status)? {
            let Some((_, rest)) = entry.key.split_once("/debuginfo/") else { continue };
            let Some((id, name)) = rest.split_once('/') else { continue };
            let Some(id) = BuildId::parse(id) else { continue };
            let listed = out.entry(id).or_default();
            match name {
                TABLE => {
                    listed.has_table = true;
                    listed.stamp.marker = (entry.bytes, entry.last_modified_ms);
                }
                SYMBOLS => listed.stamp.symbols = (entry.bytes, entry.last_modified_ms),
                UPLOAD => listed.has_upload = true,
                name if name.starts_with(USES) => listed.uses.push(name[USES.len()..].to_owned()),
                name => {
                    let offset = name.strip_prefix(PARTS).and_then(|digits| u64::from_str_radix(digits, 16).ok());
                    listed.parts.extend(offset.map(|offset| (offset, entry.bytes)));
                }
            }
        }
        Ok(out)
    }

    pub(crate) async fn read_pending_upload(
        &self,
        tenant: &TenantId,
        id: &BuildId,
    ) -> Result<Option<PendingUpload>, StatusError> {
        self.json(&key(tenant, id, UPLOAD)).await
    }

    pub(crate) async fn read_table(&self, tenant: &TenantId, id: &BuildId) -> Result<Option<StoredTable>, StatusError> {
        self.json(&key(tenant, id, TABLE)).await
    }

    /// Reads the table and verifies its checksum. Returns `None` if it has been deleted.
    pub(crate) async fn table_bytes(
        &self,
        tenant: &TenantId,
        id: &BuildId,
        crc32c: &str,
    ) -> Result<Option<Bytes>, StatusError> {
        let key = key(tenant, id, SYMBOLS);
        let Some(bytes) = self.get(&key).await? else { return Ok(None) };
        let found = format!("{:08x}", crc32c::crc32c(&bytes));
        if found != crc32c {
            return Err(damaged(&key, format!("checksum mismatch: found {found}, expected {crc32c}")));
        }
        Ok(Some(bytes))
    }

    pub(crate) async fn begin_upload(
        &self,
        tenant: &TenantId,
        id: &BuildId,
        upload: &PendingUpload,
    ) -> Result<(), StatusError> {
        self.put(&key(tenant, id, UPLOAD), json(upload).into()).await
    }

    pub(crate) async fn put_part(
        &self,
        tenant: &TenantId,
        id: &BuildId,
        offset: u64,
        bytes: Bytes,
    ) -> Result<(), StatusError> {
        let _room = self.reserve_space(bytes.len() as u64).await?;
        self.put(&part_key(tenant, id, offset), bytes).await
    }

    pub(crate) async fn put_use(&self, tenant: &TenantId, id: &BuildId, name: &str) -> Result<(), StatusError> {
        self.put(&key(tenant, id, &format!("{USES}{name}")), Bytes::new()).await
    }

    pub(crate) async fn drop_uses(
        &self,
        tenant: &TenantId,
        id: &BuildId,
        listed: &StoredObjects,
    ) -> Result<(), StatusError> {
        let keys: Vec<_> = listed.uses.iter().map(|name| key(tenant, id, &format!("{USES}{name}"))).collect();
        self.bucket.delete_all(&keys).await.map_err(status)
    }

    /// Assembles the uploaded file from its parts, up to the first gap.
    pub(crate) async fn read_file(
        &self,
        tenant: &TenantId,
        id: &BuildId,
        listed: &StoredObjects,
    ) -> Result<Vec<u8>, StatusError> {
        let mut file = Vec::with_capacity(usize::try_from(listed.bytes()).unwrap_or(0));
        let offsets: Vec<u64> = listed.parts.keys().copied().collect();
        for offsets in offsets.chunks(REQUESTS_MAX) {
            let keys: Vec<String> = offsets.iter().map(|offset| part_key(tenant, id, *offset)).collect();
            let read = futures::future::try_join_all(keys.iter().map(|key| self.bucket.get(key)));
            for (offset, bytes) in offsets.iter().zip(read.await.map_err(status)?) {
                if *offset == file.len() as u64 {
                    file.extend_from_slice(&bytes);
                }
            }
        }
        Ok(file)
    }

    /// Writes the symbol table and then `object.json`, which marks it as complete. Readers therefore never find that marker without a
    /// table.
    pub(crate) async fn finish(
        &self,
        tenant: &TenantId,
        id: &BuildId,
        table: &StoredTable,
        bytes: Bytes,
    ) -> Result<(), StatusError> {
        let _room = self.reserve_space(bytes.len() as u64).await?;
        self.put(&key(tenant, id, SYMBOLS), bytes).await?;
        self.put(&key(tenant, id, TABLE), json(table).into()).await
    }

    pub(crate) async fn drop_parts(
        &self,
        tenant: &TenantId,
        id: &BuildId,
        listed: &StoredObjects,
    ) -> Result<(), StatusError> {
        let keys: Vec<String> = listed.parts.keys().map(|offset| part_key(tenant, id, *offset)).collect();
        self.bucket.delete_all(&keys).await.map_err(status)?;
        Ok(())
    }

    /// Deletes the uploaded binary, which is not needed after [`finish`](Self::finish).
    pub(crate) async fn drop_upload(
        &self,
        tenant: &TenantId,
        id: &BuildId,
        listed: &StoredObjects,
    ) -> Result<(), StatusError> {
        self.drop_parts(tenant, id, listed).await?;
        self.bucket.delete_all(&[key(tenant, id, UPLOAD)]).await.map_err(status)?;
        Ok(())
    }

    /// Deletes `object.json`, which marks the symbol table as complete, so that readers ignore the table while it is replaced.
    pub(crate) async fn drop_marker(&self, tenant: &TenantId, id: &BuildId) -> Result<(), StatusError> {
        self.bucket.delete_all(&[key(tenant, id, TABLE)]).await.map_err(status)?;
        Ok(())
    }

    /// Deletes all objects of a build id. `object.json`, which marks the symbol table as complete, goes first, so that readers never find
    /// it without a table.
    pub(crate) async fn delete(&self, tenant: &TenantId, id: &BuildId) -> Result<(), StatusError> {
        let listed = self.list_one(tenant, id).await?;
        self.drop_marker(tenant, id).await?;
        self.bucket.delete_all(&[key(tenant, id, SYMBOLS)]).await.map_err(status)?;
        self.drop_uses(tenant, id, &listed).await?;
        self.drop_upload(tenant, id, &listed).await
    }

    /// Sets room aside below `compactor.retention-size`, or fails with `resource_exhausted`.
    pub(crate) async fn reserve_space(&self, bytes: u64) -> Result<SpaceReservation, StatusError> {
        self.bucket.reserve_space(bytes, SpacePurpose::Addition).await.map_err(status)
    }

    async fn put(&self, key: &str, bytes: Bytes) -> Result<(), StatusError> {
        self.bucket.check_free_space().map_err(status)?;
        self.bucket.put(key, bytes).await.map_err(status)
    }

    async fn get(&self, key: &str) -> Result<Option<Bytes>, StatusError> {
        match self.bucket.get(key).await {
            Ok(bytes) => Ok(Some(bytes)),
            Err(StorageError::NotFound { .. }) => Ok(None),
            Err(error) => Err(status(error)),
        }
    }

    async fn json<T: DeserializeOwned>(&self, key: &str) -> Result<Option<T>, StatusError> {
        let Some(bytes) = self.get(key).await? else { return Ok(None) };
        serde_json::from_slice(&bytes).map(Some).map_err(|error| damaged(key, error))
    }
}

const TABLE: &str = "object.json";
const UPLOAD: &str = "upload.json";
const SYMBOLS: &str = "symbols.parquet";
const PARTS: &str = "parts/";
const USES: &str = "uses/";

fn folder(tenant: &TenantId) -> String {
    format!("tenants/{tenant}/debuginfo/")
}

fn key(tenant: &TenantId, id: &BuildId, name: &str) -> String {
    format!("{}{id}/{name}", folder(tenant))
}

fn part_key(tenant: &TenantId, id: &BuildId, offset: u64) -> String {
    key(tenant, id, &format!("{PARTS}{offset:016x}"))
}

fn json(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).expect("strings, numbers and lists always serialise")
}

fn status(error: StorageError) -> StatusError {
    StatusError::from_error_with_code(&error)
}
