//! The steps of an upload: initiate, receive and finish (`docs/formats/debuginfo.md`).

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use flamelake_api::debuginfo::v1alpha1 as v1;
use flamelake_api::roles::UploadQuota;
use flamelake_debug_files::source_map::source_map_content_hash;
use flamelake_model::{ErrorCode, HasErrorCode as _, StatusError, TenantId};
use flamelake_object_storage::Bucket;
use flamelake_rpc::RequestMemoryAccount;
use flamelake_runtime::clock::SharedClock;
use futures::{Stream, StreamExt as _};
use tokio::sync::Semaphore;

use crate::build_id::BuildId;
use crate::config::SymbolizerConfig;
use crate::convert::convert_elf_to_symbol_table;
use crate::source_map;
use crate::store::{FileMetadata, PendingUpload, Store, StoredObjects, StoredTable};
use crate::symboliser::Symboliser;
use crate::uses::describe_use;

/// The size of the parts in which an upload is stored.
const PART_BYTES: usize = 8 << 20;
/// Maximum length of each string in a file's metadata.
const TEXT_BYTES_MAX: usize = 4096;

/// The service that accepts, lists and deletes debug information. Cheap to clone.
#[derive(Clone, Debug)]
pub struct DebugInfoUploads {
    config: SymbolizerConfig,
    pub(crate) store: Store,
    quota: Arc<dyn UploadQuota>,
    clock: SharedClock,
    /// This process's symboliser, which learns of new tables at once. Other processes find them at their next refresh.
    symboliser: Option<Symboliser>,
    /// Ensures that only one binary is in memory at a time.
    conversions: Arc<Semaphore>,
}

impl DebugInfoUploads {
    /// Creates the service, which stores uploads in `bucket`.
    pub fn new(
        config: SymbolizerConfig,
        bucket: Bucket,
        quota: Arc<dyn UploadQuota>,
        clock: SharedClock,
        symboliser: Option<Symboliser>,
    ) -> Self {
        let conversions = Arc::new(Semaphore::new(1));
        Self { config, store: Store::new(bucket), quota, clock, symboliser, conversions }
    }

    pub(crate) async fn should_initiate(
        &self,
        tenant: &TenantId,
        request: v1::ShouldInitiateUploadRequest,
    ) -> Result<v1::ShouldInitiateUploadResponse, StatusError> {
        let file = request.file.ok_or_else(|| {
            StatusError::invalid_argument(
                "the ShouldInitiateUpload request has no `file` field: set it to the metadata of the file to upload",
            )
        })?;
        let id = parse(&file.gnu_build_id)?;
        let texts = [&file.go_build_id, &file.otel_file_id, &file.name];
        if texts.iter().any(|text| text.len() > TEXT_BYTES_MAX) {
            let why = format!("a string in the file's metadata is longer than {TEXT_BYTES_MAX} bytes");
            return Err(StatusError::invalid_argument(why));
        }
        let no = |reason: &str| {
            Ok(v1::ShouldInitiateUploadResponse { should_initiate_upload: false, reason: reason.to_owned() })
        };
        let listed = self.store.list_one(tenant, &id).await?;
        let v1::FileMetadata { go_build_id, otel_file_id, name, r#type: kind, .. } = file;
        let file = FileMetadata { go_build_id, otel_file_id, name, kind };
        if listed.has_table && !self.replaces_table(tenant, &id, &file).await? {
            return no("debug information for this build id has already been uploaded");
        }
        let now_ms = self.now_ms();
        if let Some(pending) = self.store.read_pending_upload(tenant, &id).await?
            && now_ms - pending.started_at_ms < self.config.upload_timeout.as_millis() as i64
            && !file.replaces(&pending.file)
        {
            return no("another client is uploading this file");
        }
        let files = if listed.has_upload || listed.has_table { 0 } else { self.store.list(tenant).await?.len() };
        if files >= self.config.files_max {
            let why = format!(
                "the tenant already has debug information for {files} files, which is the limit (symbolizer.max-files-per-tenant): delete some"
            );
            return Err(StatusError::new(ErrorCode::ResourceExhausted, why));
        }
        self.store.begin_upload(tenant, &id, &PendingUpload { file, started_at_ms: now_ms }).await?;
        Ok(v1::ShouldInitiateUploadResponse { should_initiate_upload: true, reason: String::new() })
    }

    /// Whether `file` is a source map whose content differs from that of the stored symbol table, so that the upload must replace the
    /// table.
    async fn replaces_table(&self, tenant: &TenantId, id: &BuildId, file: &FileMetadata) -> Result<bool, StatusError> {
        if !file.is_map_with_content_id() {
            return Ok(false);
        }
        Ok(self.store.read_table(tenant, id).await?.is_none_or(|stored| file.replaces(&stored.file)))
    }

    /// Whether a symbol table is stored for the build id, and is not about to be replaced by an unfinished upload.
    async fn is_complete(&self, tenant: &TenantId, id: &BuildId, listed: &StoredObjects) -> Result<bool, StatusError> {
        if !(listed.has_table && listed.has_upload) {
            return Ok(listed.has_table);
        }
        let Some(upload) = self.store.read_pending_upload(tenant, id).await? else { return Ok(true) };
        Ok(!self.replaces_table(tenant, id, &upload.file).await?)
    }

    /// The number of bytes received so far. Fails with `failed_precondition` if no upload is in progress.
    pub(crate) async fn offset(&self, tenant: &TenantId, id: &str) -> Result<u64, StatusError> {
        Ok(self.pending(tenant, &parse(id)?).await?.bytes())
    }

    /// Stores a body at `offset`, part by part as it arrives. An offset of 0 restarts the upload. `announced_bytes` is the length of the
    /// body, or 0 if the client has not stated it.
    pub(crate) async fn receive<E: std::fmt::Display>(
        &self,
        tenant: &TenantId,
        id: &str,
        offset: u64,
        announced_bytes: u64,
        body: impl Stream<Item = Result<Bytes, E>>,
    ) -> Result<(), StatusError> {
        let id = parse(id)?;
        let listed = self.pending(tenant, &id).await?;
        if offset == 0 {
            self.store.drop_parts(tenant, &id, &listed).await?;
        } else if offset != listed.bytes() {
            let why = format!(
                "the upload must continue at offset {}, not {offset}: send a HEAD request to get the current offset",
                listed.bytes()
            );
            return Err(StatusError::new(ErrorCode::OutOfRange, why));
        }
        self.store_parts(tenant, &id, offset, announced_bytes, body).await
    }

    /// Deletes an upload that was refused for lack of room. It would take room for ever, and keep others from uploading the same file.
    async fn drop_if_refused(
        &self,
        tenant: &TenantId,
        id: &BuildId,
        outcome: Result<(), StatusError>,
    ) -> Result<(), StatusError> {
        if outcome.as_ref().is_err_and(|error| error.code == ErrorCode::ResourceExhausted) {
            self.store.drop_upload(tenant, id, &self.store.list_one(tenant, id).await?).await?;
        }
        outcome
    }

    /// Refuses a file that is too large, and deletes its parts. The client may then send a smaller file in the same upload.
    async fn check_file_size(&self, tenant: &TenantId, id: &BuildId, bytes: u64) -> Result<(), StatusError> {
        let max = self.config.file_bytes_max.0;
        if bytes <= max {
            return Ok(());
        }
        self.store.drop_parts(tenant, id, &self.store.list_one(tenant, id).await?).await?;
        Err(StatusError::resource_exhausted(format!(
            "the file is larger than {max} bytes (symbolizer.max-symbol-size-bytes): send the debug file only (objcopy --only-keep-debug)"
        )))
    }

    async fn store_parts<E: std::fmt::Display>(
        &self,
        tenant: &TenantId,
        id: &BuildId,
        offset: u64,
        announced_bytes: u64,
        body: impl Stream<Item = Result<Bytes, E>>,
    ) -> Result<(), StatusError> {
        // Check the whole length first, so that a refusal comes at once and names all that is needed.
        self.check_file_size(tenant, id, offset.saturating_add(announced_bytes)).await?;
        let check_room = async {
            self.quota.check(tenant, announced_bytes).await?;
            drop(self.store.reserve_space(announced_bytes).await?);
            Ok(())
        };
        self.drop_if_refused(tenant, id, check_room.await).await?;
        let store_part = async |at: u64, part: Bytes| {
            let store = async {
                self.quota.check(tenant, part.len() as u64).await?;
                self.store.put_part(tenant, id, at, part).await
            };
            self.drop_if_refused(tenant, id, store.await).await
        };
        let mut at = offset;
        let mut part = BytesMut::new();
        let mut body = std::pin::pin!(body);
        while let Some(bytes) = body.next().await {
            let mut bytes = bytes.map_err(|error| StatusError::new(ErrorCode::Canceled, error.to_string()))?;
            self.check_file_size(tenant, id, at + (part.len() + bytes.len()) as u64).await?;
            while !bytes.is_empty() {
                part.extend_from_slice(&bytes.split_to(bytes.len().min(PART_BYTES - part.len())));
                if part.len() == PART_BYTES {
                    store_part(at, part.split().freeze()).await?;
                    RequestMemoryAccount::current().release_bytes(PART_BYTES);
                    at += PART_BYTES as u64;
                }
            }
        }
        if !part.is_empty() {
            store_part(at, part.freeze()).await?;
        }
        Ok(())
    }

    pub(crate) async fn finish(&self, tenant: &TenantId, id: &str) -> Result<v1::UploadFinishedResponse, StatusError> {
        let id = parse(id)?;
        let listed = self.store.list_one(tenant, &id).await?;
        if self.is_complete(tenant, &id, &listed).await? {
            return Ok(v1::UploadFinishedResponse {});
        }
        let upload = self.store.read_pending_upload(tenant, &id).await?;
        let upload = upload
            .ok_or_else(|| StatusError::new(ErrorCode::NotFound, format!("no upload was started for build id {id}")))?;
        if listed.bytes() == 0 {
            let why = format!("no data was uploaded for build id {id}: POST the file first");
            return Err(StatusError::new(ErrorCode::FailedPrecondition, why));
        }
        let (table, bytes) = self.convert_upload(tenant, &id, &listed, upload).await?;
        let replace = async {
            if listed.has_table {
                // The old table must stay if the new one has no room.
                drop(self.store.reserve_space(bytes.len() as u64).await?);
                self.store.drop_marker(tenant, &id).await?;
            }
            self.store.finish(tenant, &id, &table, bytes).await
        };
        self.drop_if_refused(tenant, &id, replace.await).await?;
        self.store.drop_uses(tenant, &id, &listed).await?;
        if let Err(error) = self.store.drop_upload(tenant, &id, &listed).await {
            tracing::info!(%tenant, %id, error = &error as &dyn std::error::Error, "cannot remove the uploaded binary after its conversion; it stays in the bucket until this debug information is deleted");
        }
        tracing::info!(%tenant, build_id = %id, name = table.file.name, rows = table.rows, "stored uploaded debug information");
        if let Some(symboliser) = &self.symboliser {
            symboliser.listing_cache().invalidate(tenant);
        }
        Ok(v1::UploadFinishedResponse {})
    }

    async fn convert_upload(
        &self,
        tenant: &TenantId,
        id: &BuildId,
        listed: &StoredObjects,
        upload: PendingUpload,
    ) -> Result<(StoredTable, Bytes), StatusError> {
        let _permit = self.conversions.acquire().await.map_err(|error| StatusError::internal(error.to_string()))?;
        let memory = RequestMemoryAccount::current();
        memory.reserve_bytes(usize::try_from(listed.bytes()).unwrap_or(usize::MAX))?;
        let file = self.store.read_file(tenant, id, listed).await?;
        if upload.file.is_map_with_content_id() && source_map_content_hash(&file) != upload.file.otel_file_id {
            let why = "the source map is incomplete, or another map of this script was uploaded at the same time: upload it again";
            self.store.drop_upload(tenant, id, listed).await?;
            return Err(StatusError::new(ErrorCode::FailedPrecondition, why));
        }
        let file_bytes = file.len() as u64;
        let unpacked_bytes_max = self.config.unpacked_bytes_max();
        let claimed = id.clone();
        let to_table = move || match source_map::is_source_map(&file) {
            true => source_map::convert(&file),
            false => convert_elf_to_symbol_table(&file, claimed.as_str(), unpacked_bytes_max),
        };
        let work = move || memory.run_as_current_account(to_table);
        let converted = flamelake_runtime::spawn_blocking(work).await;
        let converted = converted.map_err(|error| StatusError::internal(error.to_string()))?;
        let converted = match converted {
            Ok(converted) => converted,
            // The failure is temporary, so keep the upload. The client can finish it later.
            Err(error) if error.code() == ErrorCode::Unavailable => {
                return Err(StatusError::from_error_with_code(&error));
            }
            Err(error) => {
                // Retrying the conversion would fail again. Delete the uploaded file, so that the next upload starts from scratch.
                self.store.drop_upload(tenant, id, listed).await?;
                return Err(StatusError::from_error_with_code(&error));
            }
        };
        let PendingUpload { file, started_at_ms } = upload;
        Ok(converted.into_stored(file, file_bytes, started_at_ms, self.now_ms()))
    }

    pub(crate) async fn list(&self, tenant: &TenantId) -> Result<v1::ListDebuginfoResponse, StatusError> {
        let mut object = Vec::new();
        for (id, listed) in self.store.list(tenant).await? {
            if listed.has_table
                && let Some(table) = self.store.read_table(tenant, &id).await?
            {
                let (is_used, note) = describe_use(&table, &listed);
                object.push(v1::ObjectMetadata {
                    is_used,
                    note,
                    file: Some(metadata(&id, table.file)),
                    state: v1::object_metadata::State::Uploaded.into(),
                    started_at: Some(timestamp(table.started_at_ms)),
                    finished_at: Some(timestamp(table.finished_at_ms)),
                    size_bytes: i64::try_from(table.file_bytes).unwrap_or(i64::MAX),
                });
            } else if let Some(upload) = self.store.read_pending_upload(tenant, &id).await? {
                object.push(v1::ObjectMetadata {
                    is_used: false,
                    note: "the upload has not finished".to_owned(),
                    file: Some(metadata(&id, upload.file)),
                    state: v1::object_metadata::State::Uploading.into(),
                    started_at: Some(timestamp(upload.started_at_ms)),
                    finished_at: None,
                    size_bytes: i64::try_from(listed.bytes()).unwrap_or(i64::MAX),
                });
            }
        }
        Ok(v1::ListDebuginfoResponse { object })
    }

    /// Deletes a build id's debug information. Succeeds even if it does not exist.
    pub(crate) async fn delete(&self, tenant: &TenantId, id: &str) -> Result<v1::DeleteDebuginfoResponse, StatusError> {
        self.store.delete(tenant, &parse(id)?).await?;
        if let Some(symboliser) = &self.symboliser {
            symboliser.listing_cache().invalidate(tenant);
        }
        Ok(v1::DeleteDebuginfoResponse {})
    }

    async fn pending(&self, tenant: &TenantId, id: &BuildId) -> Result<StoredObjects, StatusError> {
        let listed = self.store.list_one(tenant, id).await?;
        if listed.has_upload && !self.is_complete(tenant, id, &listed).await? {
            return Ok(listed);
        }
        let why = format!("no upload is in progress for build id {id}: call ShouldInitiateUpload first");
        Err(StatusError::new(ErrorCode::FailedPrecondition, why))
    }

    fn now_ms(&self) -> i64 {
        self.clock.unix_nanos() / 1_000_000
    }
}

fn parse(id: &str) -> Result<BuildId, StatusError> {
    let why =
        || StatusError::invalid_argument(format!("invalid GNU build id {id:?}: it must have 2 to 128 hex digits"));
    BuildId::parse(id).ok_or_else(why)
}

fn metadata(id: &BuildId, file: FileMetadata) -> v1::FileMetadata {
    let FileMetadata { go_build_id, otel_file_id, name, kind } = file;
    v1::FileMetadata { gnu_build_id: id.to_string(), go_build_id, otel_file_id, name, r#type: kind }
}

fn timestamp(ms: i64) -> pbjson_types::Timestamp {
    pbjson_types::Timestamp { seconds: ms.div_euclid(1000), nanos: (ms.rem_euclid(1000) * 1_000_000) as i32 }
}
