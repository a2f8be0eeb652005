//! Stores each tenant's findings in the bucket as numbered versions of one document. Conditional creates resolve
//! conflicts between writers, so any process may change the document.

use async_trait::async_trait;
use bytes::Bytes;
use flamelake_api::roles::{DeletedProfiles, ProfileRemovalListener};
use flamelake_model::{ErrorCode, StatusError, TenantId};
use flamelake_object_storage::{Bucket, DocumentUpdate, StorageError, VersionedTenantDocument};
use flamelake_runtime::clock::SharedClock;

use super::document::FindingsDocument;
use super::stored_form::VersionedDocument;

/// The name of two folders in the bucket. Within each tenant's folder, it holds the stored versions of that tenant's findings.
///
/// At the top level, it holds one empty object per tenant that has ever had a finding or a release. A single listing thus finds all tenants
/// whose findings can expire, even if they no longer send profiles.
const FOLDER: &str = "findings";

/// The findings and releases of all tenants.
#[derive(Clone, Debug)]
pub struct FindingStore {
    documents: VersionedTenantDocument<VersionedDocument>,
    clock: SharedClock,
}

impl FindingStore {
    /// Creates the store without sending a request.
    pub fn new(bucket: Bucket, clock: SharedClock) -> Self {
        Self { documents: VersionedTenantDocument::new(bucket, clock.clone(), FOLDER, "findings"), clock }
    }

    pub(crate) async fn load(&self, tenant: &TenantId) -> Result<FindingsDocument, StatusError> {
        let stored = self.documents.read_newest(tenant).await?.map(|(_, document)| document).unwrap_or_default();
        Ok(self.open(stored))
    }

    fn open(&self, stored: VersionedDocument) -> FindingsDocument {
        FindingsDocument::from_stored(stored, self.clock.unix_nanos() / 1_000_000)
    }

    /// Applies a change to the newest version of the document, and retries if another writer was faster. Returns the
    /// new document and the result of the change.
    pub(crate) async fn change<T>(
        &self,
        tenant: &TenantId,
        change: impl Fn(&mut FindingsDocument) -> Result<T, StatusError>,
    ) -> Result<(FindingsDocument, T), StatusError> {
        let next = move |stored: VersionedDocument| {
            let before = self.open(stored);
            let mut after = before.clone();
            let result = change(&mut after);
            async move {
                let result = result?;
                // Write the tenant's marker object before its findings. The job that removes expired findings lists these markers, and must
                // not miss a tenant.
                if before.oldest_ms().is_none() && after.oldest_ms().is_some() {
                    self.bucket().put(&format!("{FOLDER}/{tenant}"), Bytes::new()).await.map_err(to_status)?;
                }
                let new_content = (after != before).then(|| after.clone().into_stored());
                Ok(DocumentUpdate { new_content, return_value: (after, result) })
            }
        };
        self.documents.update(tenant, next).await
    }

    /// Deletes all stored versions of the tenant's findings except the newest `kept`. Old versions would otherwise keep names from deleted
    /// or expired profiles until the next change.
    pub(crate) async fn delete_states(&self, tenant: &TenantId, kept: usize) -> Result<(), StatusError> {
        let listed = self.bucket().list(&format!("tenants/{tenant}/{FOLDER}/")).await.map_err(to_status)?;
        let mut keys: Vec<String> = listed.into_iter().map(|entry| entry.key).collect();
        // The version numbers in the keys are zero-padded, so sorting the keys sorts the versions.
        keys.sort_unstable();
        keys.truncate(keys.len().saturating_sub(kept));
        self.bucket().delete_all(&keys).await.map_err(to_status)
    }

    /// All tenants that have any data in the bucket.
    pub(crate) async fn list_tenants(&self) -> Result<Vec<TenantId>, StatusError> {
        let names = self.bucket().list_folders("tenants/").await.map_err(to_status)?;
        Ok(names.iter().filter_map(|name| TenantId::parse(name).ok()).collect())
    }

    /// The tenants that have ever had a finding or a release.
    pub(crate) async fn list_tenants_with_findings(&self) -> Result<Vec<TenantId>, StatusError> {
        let prefix = format!("{FOLDER}/");
        let listed = self.bucket().list(&prefix).await.map_err(to_status)?;
        Ok(listed.iter().filter_map(|entry| TenantId::parse(entry.key.strip_prefix(&prefix)?).ok()).collect())
    }

    fn bucket(&self) -> &Bucket {
        self.documents.bucket()
    }
}

#[async_trait]
impl ProfileRemovalListener for FindingStore {
    async fn erase(&self, tenant: &TenantId, deleted: &DeletedProfiles) -> Result<(), StatusError> {
        // Record the delete request even if no findings are stored yet. A check that is under way must notice it, and discard what it has
        // read.
        let erase = |document: &mut FindingsDocument| {
            document.erase(deleted);
            Ok(())
        };
        match self.change(tenant, erase).await {
            // A damaged document must not block a delete, so discard it. Later checks recreate the findings that still
            // apply.
            Err(error) if error.code == ErrorCode::DataLoss => {
                tracing::warn!(%tenant, %error, "discarding all of the tenant's findings (detected regressions, leaks and similar problems), because their file is damaged and blocks a request to delete profiles. Findings that you dismissed may reappear");
                self.delete_states(tenant, 0).await?;
                self.change(tenant, erase).await?;
            }
            other => drop(other?),
        }
        self.delete_states(tenant, 1).await
    }
}

#[expect(clippy::needless_pass_by_value, reason = "it is passed to `map_err`")]
fn to_status(error: StorageError) -> StatusError {
    StatusError::from_error_with_code(&error)
}
