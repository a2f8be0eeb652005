//! Stores a small document per tenant, such as its settings (`docs/formats/documents.md#settings`). Each change stores a complete new
//! version of the document under the next number. If several writers try the same number, put-if-absent lets only one of them succeed. The
//! code calls a version a *state*.

use std::future::ready;
use std::marker::PhantomData;
use std::time::Duration;

use flamelake_model::{StatusError, TenantId};
use flamelake_runtime::clock::SharedClock;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::{Bucket, StorageError, StoredObjectMetadata};

const FORMAT: u32 = 1;
/// Maximum number of attempts to read or change a document while other writers change it too.
const ATTEMPTS_MAX: usize = 16;
/// How long an old version of a document is kept after the next version was written.
const OLD_VERSION_RETENTION: Duration = Duration::from_secs(600);
/// Maximum number of old versions of a document that are deleted after one change.
const SWEEP_MAX: usize = 1000;

/// One version of a document, in the form in which it is written. The fields of the content are flattened into the same JSON object.
#[derive(Debug, Serialize)]
struct NewState<'a, T> {
    format: u32,
    /// A random id, generated for each change. The writer reads it back to see whether the stored version is its own.
    writer: &'a str,
    /// The random id (`writer`) of the document's previous version.
    previous: &'a str,
    #[serde(flatten)]
    content: &'a T,
}

#[derive(Debug, Deserialize)]
struct StoredState<T> {
    format: u32,
    writer: String,
    #[serde(default)]
    previous: String,
    #[serde(flatten)]
    content: T,
}

/// Identifies one version of a document. The default value means that no version exists yet.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DocumentVersionId {
    /// The version's sequence number, starting at 1. The number 0 means that no version exists yet.
    pub number: u64,
    writer: String,
}

/// What the callback of [`VersionedTenantDocument::update`] has decided.
#[derive(Debug)]
pub struct DocumentUpdate<T, R> {
    /// The content of the next version, or `None` to leave the document unchanged.
    pub new_content: Option<T>,
    /// The value that `update` returns to its caller.
    pub return_value: R,
}

/// The result of [`VersionedTenantDocument::write_next_version`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum VersionWriteOutcome {
    /// The content is stored as this version.
    Written(DocumentVersionId),
    /// The content was not stored, because another writer created the next version first.
    Conflict,
}

/// Reads and changes a small JSON document that each tenant has, such as its settings. Each change writes a new numbered version, and is
/// retried if another writer was faster.
#[derive(Debug)]
pub struct VersionedTenantDocument<T> {
    bucket: Bucket,
    clock: SharedClock,
    /// The document's folder, relative to the tenant's folder.
    folder: &'static str,
    /// If set, the document's versions are stored in this folder instead of `tenants/<tenant>/<folder>/`.
    root: Option<String>,
    /// What error messages call the document. It is inserted into texts such as "cannot read the …".
    what: &'static str,
    content: PhantomData<fn() -> T>,
}

impl<T> Clone for VersionedTenantDocument<T> {
    fn clone(&self) -> Self {
        let Self { bucket, clock, folder, root, what, content } = self;
        let bucket = bucket.clone();
        let clock = SharedClock::clone(clock);
        Self { bucket, clock, folder: *folder, root: root.clone(), what: *what, content: *content }
    }
}

impl<T: Serialize + DeserializeOwned> VersionedTenantDocument<T> {
    /// How long after a read [`has_newer_version`](Self::has_newer_version) reliably detects changes to the document. After that time, read
    /// the document's newest version again.
    pub const MAX_POLL_INTERVAL: Duration = Duration::from_secs(OLD_VERSION_RETENTION.as_secs() / 2);

    /// Creates a handle to a document whose versions are stored in `tenants/<tenant>/<folder>/`. Error messages call the document
    /// `display_name`.
    pub fn new(bucket: Bucket, clock: SharedClock, folder: &'static str, display_name: &'static str) -> Self {
        Self { bucket, clock, folder, root: None, what: display_name, content: PhantomData }
    }

    /// Stores the document in the folder `folder_path` instead of the tenant's folder, so that it survives the removal of the
    /// tenant. The result must be used for only one tenant.
    #[must_use]
    pub fn with_storage_folder(self, folder_path: String) -> Self {
        Self { root: Some(folder_path), ..self }
    }

    /// Returns the bucket in which the document is stored.
    pub fn bucket(&self) -> &Bucket {
        &self.bucket
    }

    /// Returns the id and the content of the document's newest version, or `None` if it has never been written.
    pub async fn read_newest(&self, tenant: &TenantId) -> Result<Option<(DocumentVersionId, T)>, StatusError> {
        for _ in 0..ATTEMPTS_MAX {
            let Some((number, _)) = self.list(tenant).await?.pop() else { return Ok(None) };
            // If the listed version was deleted before it could be read, a newer one exists, so list again.
            if let Some(state) = self.read(&self.key(tenant, number)).await? {
                return Ok(Some((DocumentVersionId { number, writer: state.writer }, state.content)));
            }
        }
        Err(StatusError::unavailable(format!(
            "cannot read the {}: the stored file disappeared from the bucket during each attempt, probably because other requests keep replacing it. Try again",
            self.what
        )))
    }

    /// Whether the document has a newer version than `version`. One small request checks whether the next version number exists.
    ///
    /// That next version is eventually deleted too. Trust the answer only if `version` was known to be the newest within the last
    /// [`Self::MAX_POLL_INTERVAL`].
    pub async fn has_newer_version(&self, tenant: &TenantId, version: &DocumentVersionId) -> Result<bool, StatusError> {
        let next = self.bucket.get_object_metadata(&self.key(tenant, version.number.saturating_add(1))).await;
        Ok(next.map_err(|error| StatusError::from_error_with_code(&error))?.is_some())
    }

    /// Like [`Self::update`], but `change` edits the content in place, and the result is always written.
    pub async fn update_with(
        &self,
        tenant: &TenantId,
        change: impl Fn(&mut T) -> Result<(), StatusError>,
    ) -> Result<(), StatusError>
    where
        T: Default,
    {
        self.update(tenant, move |mut content| {
            ready(change(&mut content).map(|()| DocumentUpdate { new_content: Some(content), return_value: () }))
        })
        .await
    }

    /// Reads the newest version of the document, passes its content to `make_next_content`, and writes the result as a new version. If
    /// another writer was faster, it repeats these steps.
    ///
    /// `make_next_content` returns the content to write, if any, and a result for the caller. The new version is durable when this returns.
    pub async fn update<R, F>(&self, tenant: &TenantId, make_next_content: impl Fn(T) -> F) -> Result<R, StatusError>
    where
        T: Default,
        F: Future<Output = Result<DocumentUpdate<T, R>, StatusError>>,
    {
        for _ in 0..ATTEMPTS_MAX {
            let (place, content) = self.read_newest(tenant).await?.unwrap_or_default();
            let DocumentUpdate { new_content, return_value } = make_next_content(content).await?;
            let Some(content) = new_content else { return Ok(return_value) };
            if self.write_next_version(&place, tenant, &content).await? != VersionWriteOutcome::Conflict {
                return Ok(return_value);
            }
        }
        Err(StatusError::unavailable(format!(
            "cannot save the {}, because other requests kept changing this document at the same time: try again",
            self.what
        )))
    }

    /// Writes `content` as the version that follows `previous_version`. After an error, the version may or may not have been written.
    pub async fn write_next_version(
        &self,
        previous_version: &DocumentVersionId,
        tenant: &TenantId,
        content: &T,
    ) -> Result<VersionWriteOutcome, StatusError> {
        let own = DocumentVersionId {
            number: previous_version.number.saturating_add(1),
            writer: format!("{:032x}", self.clock.random()),
        };
        let state = NewState { format: FORMAT, writer: &own.writer, previous: &previous_version.writer, content };
        let bytes = serde_json::to_vec(&state).map_err(|error| StatusError::internal(error.to_string()))?;
        let key = self.key(tenant, own.number);
        self.bucket
            .put_if_absent(&key, bytes.into())
            .await
            .map_err(|error| StatusError::from_error_with_code(&error))?;
        // Read the object back to see who wrote it. The put's result is not reliable: if its response was lost, the retry reports that the
        // object already exists.
        if self.read(&key).await?.is_none_or(|state| state.writer != own.writer) {
            return Ok(VersionWriteOutcome::Conflict);
        }
        self.confirm_and_sweep(tenant, &own).await?;
        Ok(VersionWriteOutcome::Written(own))
    }

    /// Checks that the version just written (`own`) is the newest, or that the next version builds on it. Then deletes old versions of the
    /// document.
    async fn confirm_and_sweep(&self, tenant: &TenantId, own: &DocumentVersionId) -> Result<(), StatusError> {
        let listed = self.list(tenant).await?;
        // The version just written is not the newest. Either another writer has built on it, or it reused the number of an old, deleted
        // version, and readers will never see it. Only in the first case does the next version name it as its predecessor.
        if listed.last().is_none_or(|(newest, _)| *newest != own.number) {
            let next = self.read(&self.key(tenant, own.number.saturating_add(1))).await?;
            if next.is_none_or(|next| next.previous != own.writer) {
                let why = format!(
                    "the change of the {} may not have been saved, because it took too long and newer changes were made meanwhile: try again",
                    self.what
                );
                return Err(StatusError::unavailable(why));
            }
        }
        let before_ms = self.clock.unix_nanos() / 1_000_000 - OLD_VERSION_RETENTION.as_millis() as i64;
        let is_old =
            |(number, entry): &(u64, StoredObjectMetadata)| *number < own.number && entry.last_modified_ms < before_ms;
        // Delete a version only if the version that replaced it is old enough. Its own age does not matter, because readers may have relied
        // on it until it was replaced.
        let replaced = listed.windows(2).filter(|pair| is_old(&pair[1]));
        let old: Vec<String> = replaced.take(SWEEP_MAX).map(|pair| pair[0].1.key.clone()).collect();
        if let Err(error) = self.bucket.delete_all(&old).await {
            let error = &error as &dyn std::error::Error;
            tracing::info!(%tenant, error, what = self.what, "cannot delete old versions of a document; the next change will try again");
        }
        Ok(())
    }

    /// Lists the stored versions of the document, sorted by number.
    async fn list(&self, tenant: &TenantId) -> Result<Vec<(u64, StoredObjectMetadata)>, StatusError> {
        let folder = self.folder(tenant);
        let entries = self.bucket.list(&folder).await.map_err(|error| StatusError::from_error_with_code(&error))?;
        let number =
            |entry: &StoredObjectMetadata| entry.key.strip_prefix(&folder)?.strip_suffix(".json")?.parse().ok();
        let mut listed: Vec<_> = entries.into_iter().filter_map(|entry| Some((number(&entry)?, entry))).collect();
        listed.sort_unstable_by_key(|(number, _)| *number);
        Ok(listed)
    }

    /// Reads one version of the document. Returns `None` if it does not exist.
    async fn read(&self, key: &str) -> Result<Option<StoredState<T>>, StatusError> {
        let bytes = match self.bucket.get(key).await {
            Ok(bytes) => bytes,
            Err(StorageError::NotFound { .. }) => return Ok(None),
            Err(error) => return Err(StatusError::from_error_with_code(&error)),
        };
        let damaged = |why: String| StatusError::damaged_object(key, why);
        let state: StoredState<T> = serde_json::from_slice(&bytes).map_err(|error| damaged(error.to_string()))?;
        if state.format != FORMAT {
            return Err(damaged(format!(
                "unknown format {}: a newer version of Flamelake wrote this object; upgrade this server",
                state.format
            )));
        }
        Ok(Some(state))
    }

    fn folder(&self, tenant: &TenantId) -> String {
        self.root.clone().unwrap_or_else(|| format!("tenants/{tenant}/{}/", self.folder))
    }

    fn key(&self, tenant: &TenantId, number: u64) -> String {
        format!("{}{number:020}.json", self.folder(tenant))
    }
}

#[cfg(test)]
mod tests;
