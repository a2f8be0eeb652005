//! Stores uploaded files in the bucket, one object per file.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;
use flamelake_model::{ErrorCode, StatusError, TenantId};
use flamelake_object_storage::{Bucket, SpacePurpose, StorageError};
use flamelake_rpc::RequestMemoryAccount;
use flamelake_runtime::clock::SharedClock;

const NAME_BYTES_MAX: usize = 128;
/// Maximum number of files per tenant.
const FILES_MAX: usize = 1000;
/// The id of an upload contains its file name, which is encoded in hex up to this length in bytes. Longer names use base64, because hex
/// would make the object's name too long for a file system.
const HEX_BYTES_MAX: usize = 100;
/// The length of a ULID as text.
const ULID_CHARS: usize = 26;

/// The id of a stored file, with the name and upload time that it encodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct StoredFile {
    pub(super) id: String,
    pub(super) name: String,
    pub(super) uploaded_at_ms: i64,
}

impl StoredFile {
    /// Returns `None` if the id is not well-formed.
    fn parse(id: &str) -> Option<Self> {
        let (ulid, name) = id.split_at_checked(ULID_CHARS)?;
        let uploaded_at_ms = i64::try_from(ulid::Ulid::from_string(ulid).ok()?.timestamp_ms()).ok()?;
        let name = match name.split_at_checked(1)? {
            ("-", digits) => hex::decode(digits).ok()?,
            ("~", letters) => URL_SAFE_NO_PAD.decode(letters).ok()?,
            _ => return None,
        };
        Some(Self { id: id.to_owned(), name: String::from_utf8(name).ok()?, uploaded_at_ms })
    }

    fn id(ulid: ulid::Ulid, name: &str) -> String {
        if name.len() <= HEX_BYTES_MAX {
            format!("{ulid}-{}", hex::encode(name))
        } else {
            format!("{ulid}~{}", URL_SAFE_NO_PAD.encode(name))
        }
    }
}

#[derive(Clone, Debug)]
pub(super) struct Store {
    bucket: Bucket,
    clock: SharedClock,
}

impl Store {
    pub(super) fn new(bucket: Bucket, clock: SharedClock) -> Self {
        Self { bucket, clock }
    }

    pub(super) async fn add(&self, tenant: &TenantId, name: &str, file: Bytes) -> Result<StoredFile, StatusError> {
        let bytes = name.len();
        if bytes == 0 || bytes > NAME_BYTES_MAX {
            let why = format!("the name of the file has {bytes} bytes; 1 to {NAME_BYTES_MAX} are allowed");
            return Err(StatusError::invalid_argument(why));
        }
        if self.list(tenant).await?.len() >= FILES_MAX {
            let why = format!("the tenant has reached the limit of {FILES_MAX} uploaded files: delete one first");
            return Err(StatusError::new(ErrorCode::ResourceExhausted, why));
        }
        self.bucket.check_free_space().map_err(status)?;
        let _room = self.bucket.reserve_space(file.len() as u64, SpacePurpose::Addition).await.map_err(status)?;
        let now_ms = u64::try_from(self.clock.unix_nanos() / 1_000_000).unwrap_or_default();
        let ulid = ulid::Ulid::from_parts(now_ms, self.clock.random());
        let id = StoredFile::id(ulid, name);
        self.bucket.put(&format!("{}{id}", folder(tenant)), file).await.map_err(status)?;
        StoredFile::parse(&id).ok_or_else(|| {
            StatusError::internal(
                "internal error: the id that was generated for the uploaded file is not valid; please report this",
            )
        })
    }

    pub(super) async fn get(&self, tenant: &TenantId, id: &str) -> Result<(StoredFile, Bytes), StatusError> {
        let stored = StoredFile::parse(id).ok_or_else(|| missing(id))?;
        match self.bucket.get(&format!("{}{id}", folder(tenant))).await {
            Ok(file) => {
                RequestMemoryAccount::current().reserve_bytes(file.len())?;
                Ok((stored, file))
            }
            Err(StorageError::NotFound { .. }) => Err(missing(id)),
            Err(error) => Err(status(error)),
        }
    }

    /// Deletes a file. Succeeds even if it is already deleted, so that a client can retry.
    pub(super) async fn delete(&self, tenant: &TenantId, id: &str) -> Result<(), StatusError> {
        // Only a well-formed id is certain to name an object in the tenant's folder.
        StoredFile::parse(id).ok_or_else(|| missing(id))?;
        self.bucket.delete(&format!("{}{id}", folder(tenant))).await.map_err(status)
    }

    /// Lists a tenant's files, newest first.
    pub(super) async fn list(&self, tenant: &TenantId) -> Result<Vec<StoredFile>, StatusError> {
        let folder = folder(tenant);
        let entries = self.bucket.list(&folder).await.map_err(status)?;
        let mut stored: Vec<StoredFile> =
            entries.iter().filter_map(|entry| StoredFile::parse(entry.key.strip_prefix(&folder)?)).collect();
        stored.sort_by(|a, b| b.id.cmp(&a.id));
        Ok(stored)
    }
}

fn folder(tenant: &TenantId) -> String {
    format!("tenants/{tenant}/adhoc/")
}

fn missing(id: &str) -> StatusError {
    StatusError::new(ErrorCode::NotFound, format!("there is no ad hoc profile {id:?}"))
}

fn status(error: StorageError) -> StatusError {
    StatusError::from_error_with_code(&error)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A file name can have 255 bytes, and the store adds a suffix while it writes the file.
    const OBJECT_BYTES_MAX: usize = 240;

    #[test]
    fn every_allowed_name_fits_into_a_file_system() {
        let ulid = ulid::Ulid::from_parts(7, 1);
        for bytes in 1..=NAME_BYTES_MAX {
            for name in [
                "x".repeat(bytes),
                "\u{7f}".repeat(bytes),
                format!("{}{}", "é".repeat(bytes / 2), "x".repeat(bytes % 2)),
            ] {
                let id = StoredFile::id(ulid, &name);
                assert!(id.len() <= OBJECT_BYTES_MAX, "{bytes}: {}", id.len());
                assert_eq!(StoredFile::parse(&id).unwrap(), StoredFile { id, name, uploaded_at_ms: 7 });
            }
        }
        // A bucket may still contain older ids that encode long names in hex.
        let older = format!("{ulid}-{}", hex::encode("y".repeat(NAME_BYTES_MAX)));
        assert_eq!(StoredFile::parse(&older).unwrap().name.len(), NAME_BYTES_MAX);
        for wrong in
            ["", "~", "01ARZ3NDEKTSV4RRFFQ69G5FAV", "01ARZ3NDEKTSV4RRFFQ69G5FAV~*", "01ARZ3NDEKTSV4RRFFQ69G5FAVé"]
        {
            assert_eq!(StoredFile::parse(wrong), None, "{wrong}");
        }
    }
}
