//! Keeps each tenant's document in the bucket, as numbered states. Put-if-absent decides between writers, so any process may change it.

use async_trait::async_trait;
use bytes::Bytes;
use flamelake_api::roles::DerivedData;
use flamelake_model::selector::Selector;
use flamelake_model::{ErrorCode, StatusError, TenantId, TimeRange};
use flamelake_object_storage::{Bucket, NumberedDocument, StorageError};
use flamelake_runtime::clock::SharedClock;

use crate::document::Document;

/// The folder of the states within a tenant's, and the prefix of one empty marker for each tenant that has stored names. The markers let
/// retention find idle tenants without a request for each.
const FOLDER: &str = "findings";

/// The findings and releases of all tenants.
#[derive(Clone, Debug)]
pub struct FindingStore {
    documents: NumberedDocument<Document>,
}

impl FindingStore {
    /// Creates the store without sending a request.
    pub fn new(bucket: Bucket, clock: SharedClock) -> Self {
        Self { documents: NumberedDocument::new(bucket, clock, FOLDER, "findings") }
    }

    pub(crate) async fn load(&self, tenant: &TenantId) -> Result<Document, StatusError> {
        Ok(self.documents.newest(tenant).await?.map(|(_, document)| document).unwrap_or_default())
    }

    /// Applies a change to the newest state, again if another writer was faster. Returns the new state and the change's result.
    pub(crate) async fn change<T>(
        &self,
        tenant: &TenantId,
        change: impl Fn(&mut Document) -> Result<T, StatusError>,
    ) -> Result<(Document, T), StatusError> {
        let next = move |before: Document| {
            let mut after = before.clone();
            let result = change(&mut after);
            async move {
                let result = result?;
                // The marker comes first, so that retention finds every stored name.
                if before.oldest_ms().is_none() && after.oldest_ms().is_some() {
                    self.bucket().put(&format!("{FOLDER}/{tenant}"), Bytes::new()).await.map_err(to_status)?;
                }
                Ok(((after != before).then(|| after.clone()), (after, result)))
            }
        };
        self.documents.update(tenant, next).await
    }

    /// Deletes all states but the newest `kept`. They would otherwise keep removed names until the next change.
    pub(crate) async fn delete_states(&self, tenant: &TenantId, kept: usize) -> Result<(), StatusError> {
        let listed = self.bucket().list(&format!("tenants/{tenant}/{FOLDER}/")).await.map_err(to_status)?;
        let mut keys: Vec<String> = listed.into_iter().map(|entry| entry.key).collect();
        // The numbers in the names all have the same length.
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
    pub(crate) async fn list_marked(&self) -> Result<Vec<TenantId>, StatusError> {
        let prefix = format!("{FOLDER}/");
        let listed = self.bucket().list(&prefix).await.map_err(to_status)?;
        Ok(listed.iter().filter_map(|entry| TenantId::parse(entry.key.strip_prefix(&prefix)?).ok()).collect())
    }

    fn bucket(&self) -> &Bucket {
        self.documents.bucket()
    }
}

#[async_trait]
impl DerivedData for FindingStore {
    async fn erase(
        &self,
        tenant: &TenantId,
        delete_id: &str,
        selector: &Selector,
        range: TimeRange,
    ) -> Result<(), StatusError> {
        // The delete is recorded even if nothing is stored yet, because a check that is under way must discard what it has read.
        let erase = |document: &mut Document| {
            document.erase(delete_id, selector, range);
            Ok(())
        };
        match self.change(tenant, erase).await {
            // A document that cannot be read must not hold up a delete. The watch finds again what is still there.
            Err(error) if error.code == ErrorCode::DataLoss => {
                tracing::warn!(%tenant, %error, "the findings cannot be read: a delete discards them, with what was dismissed");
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
    StatusError::from_coded(&error)
}
