//! Stores each tenant's live document and history in the bucket, each as numbered versions. A conditional create refuses a version that is
//! not based on the newest one, so a former owner or a compactor cannot undo a change.

use std::collections::BTreeSet;

use async_trait::async_trait;
use bytes::Bytes;
use flamelake_api::roles::{DeletedProfiles, ProfileRemovalListener};
use flamelake_model::{ErrorCode, StatusError, TenantId};
use flamelake_object_storage::{Bucket, DocumentUpdate, StorageError, VersionedTenantDocument};
use flamelake_runtime::clock::SharedClock;

use super::document::FindingsDocument;
use super::erase::erase_findings;
use super::history::{self, History};
use super::stored_form::VersionedDocument;

/// The name of two folders in the bucket. Within each tenant's folder, it holds the stored versions of that tenant's findings.
///
/// At the top level, it holds one empty object per tenant that has ever had a finding or a release. A single listing thus finds all tenants
/// whose findings can expire, even if they no longer send profiles.
const FOLDER: &str = "findings";
const HISTORY_FOLDER: &str = "findings-history";

/// The findings and releases of all tenants.
#[derive(Clone, Debug)]
pub struct FindingStore {
    documents: VersionedTenantDocument<VersionedDocument>,
    histories: VersionedTenantDocument<History>,
    clock: SharedClock,
}

impl FindingStore {
    /// Creates the store without sending a request.
    pub fn new(bucket: Bucket, clock: SharedClock) -> Self {
        let documents = VersionedTenantDocument::new(bucket.clone(), clock.clone(), FOLDER, "findings");
        let histories = VersionedTenantDocument::new(bucket, clock.clone(), HISTORY_FOLDER, "history of findings");
        Self { documents, histories, clock }
    }

    pub(crate) async fn load(&self, tenant: &TenantId) -> Result<FindingsDocument, StatusError> {
        let stored = self.documents.read_newest(tenant).await?.map(|(_, document)| document).unwrap_or_default();
        Ok(self.open(stored))
    }

    fn open(&self, stored: VersionedDocument) -> FindingsDocument {
        FindingsDocument::from_stored(stored, self.now_ms())
    }

    fn now_ms(&self) -> i64 {
        self.clock.unix_nanos() / 1_000_000
    }

    pub(super) async fn load_history(&self, tenant: &TenantId) -> Result<History, StatusError> {
        Ok(self.histories.read_newest(tenant).await?.map(|(_, history)| history).unwrap_or_default())
    }

    /// Copies the ended episodes of the `live` document to the history, and then removes them. Returns what is left.
    pub(super) async fn move_ended(
        &self,
        tenant: &TenantId,
        live: &FindingsDocument,
    ) -> Result<FindingsDocument, StatusError> {
        let ended: Vec<_> = history::list_due(&live.findings, self.now_ms()).into_iter().cloned().collect();
        let ended = &ended;
        let copy = |mut history: History| async move {
            // A delete writes the live document and then the history. So it is either seen here, or it erases this copy afterwards.
            if self.load(tenant).await?.erased.last() != live.erased.last() {
                return Err(StatusError::unavailable("profiles were deleted meanwhile"));
            }
            history.add(ended);
            Ok(DocumentUpdate { new_content: Some(history), return_value: () })
        };
        self.histories.update(tenant, copy).await?;

        let ids: BTreeSet<_> = ended.iter().map(|stored| &stored.finding.id).collect();
        let remove = |document: &mut FindingsDocument| {
            for stored in document.findings.extract_if(.., |stored| ids.contains(&stored.finding.id)) {
                document.history.get_or_insert_default().add(&stored);
            }
            Ok(())
        };
        Ok(self.change(tenant, remove).await?.0)
    }

    /// Removes the episodes of the days up to the one that ends at `day_ms`.
    pub(super) async fn expire_history(&self, tenant: &TenantId, day_ms: i64) -> Result<(), StatusError> {
        self.rewrite_history(tenant, |history| history.drop_days_until(day_ms)).await
    }

    /// Writes a new version of the history even if nothing changes, and deletes the older ones.
    async fn rewrite_history(&self, tenant: &TenantId, change: impl Fn(&mut History)) -> Result<(), StatusError> {
        let change = |history: &mut History| {
            change(history);
            Ok(())
        };
        match self.histories.update_with(tenant, change).await {
            Err(error) if error.code == ErrorCode::DataLoss => {
                tracing::warn!(%tenant, %error, "discarding the tenant's history of ended findings, because its file is damaged and may hold names that must be removed");
                self.delete_states(tenant, HISTORY_FOLDER, 0).await?;
                self.histories.update_with(tenant, change).await?;
            }
            other => other?,
        }
        self.delete_states(tenant, HISTORY_FOLDER, 1).await
    }

    /// Applies a change to the newest version of the document, and retries if another writer was faster. Returns the
    /// new document and the result of the change.
    pub(super) async fn change<T>(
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
                let is_changed = after != before;
                after.revision += u64::from(is_changed);
                let new_content = is_changed.then(|| after.clone().into_stored());
                Ok(DocumentUpdate { new_content, return_value: (after, result) })
            }
        };
        self.documents.update(tenant, next).await
    }

    /// Deletes all versions of the live document but the newest. They would otherwise keep names from deleted or expired profiles until
    /// the next change.
    pub(super) async fn delete_old_versions(&self, tenant: &TenantId) -> Result<(), StatusError> {
        self.delete_states(tenant, FOLDER, 1).await
    }

    async fn delete_states(&self, tenant: &TenantId, folder: &str, kept: usize) -> Result<(), StatusError> {
        let listed = self.bucket().list(&format!("tenants/{tenant}/{folder}/")).await.map_err(to_status)?;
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
                self.delete_states(tenant, FOLDER, 0).await?;
                self.change(tenant, erase).await?;
            }
            other => drop(other?),
        }
        self.delete_old_versions(tenant).await?;
        self.rewrite_history(tenant, |history| erase_findings(&mut history.findings, deleted)).await
    }
}

#[expect(clippy::needless_pass_by_value, reason = "it is passed to `map_err`")]
fn to_status(error: StorageError) -> StatusError {
    StatusError::from_error_with_code(&error)
}
