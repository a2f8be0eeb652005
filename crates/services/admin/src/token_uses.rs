//! Collects when and from which address each token was last used, from running processes and from the records that stopped processes have
//! saved.

use flamelake_api::roles::broadcast::{decode_cluster_message_from_json, encode_cluster_message_as_json};
use flamelake_model::{DAY_MS, StatusError};
use flamelake_object_storage::{StorageError, StoredObjectMetadata};
use futures::future::join_all;

use crate::access_tracker::{LastTokenUses, merge_uses};
use crate::changes::{REQUESTS_AT_ONCE, to_status};
use crate::members::MemberRequest;
use crate::service::AdminService;

pub(crate) const USES_FOLDER: &str = "admin/token-uses/";

impl AdminService {
    pub(crate) async fn collect_uses(&self) -> Result<LastTokenUses, StatusError> {
        let saved = self.bucket.list(USES_FOLDER).await.map_err(to_status)?;
        let mut uses = self.read_uses(&saved).await?;
        for more in self.query_members(MemberRequest::TokenUses).await {
            merge_uses(&mut uses, more);
        }
        Ok(uses)
    }

    async fn read_uses(&self, entries: &[StoredObjectMetadata]) -> Result<LastTokenUses, StatusError> {
        let mut uses = LastTokenUses::new();
        for some in entries.chunks(REQUESTS_AT_ONCE) {
            let read = join_all(some.iter().map(|entry| self.bucket.get(&entry.key))).await;
            for bytes in read.into_iter().filter(|read| !matches!(read, Err(StorageError::NotFound { .. }))) {
                merge_uses(&mut uses, decode_cluster_message_from_json(&bytes.map_err(to_status)?).unwrap_or_default());
            }
        }
        Ok(uses)
    }

    /// Merges old records of token use into a single object. Each process saves its own record of when each token was last used. A record
    /// is old once it has not changed for a day.
    pub(crate) async fn join_old_uses(&self) -> Result<(), StatusError> {
        let mut old = self.bucket.list(USES_FOLDER).await.map_err(to_status)?;
        old.retain(|entry| entry.last_modified_ms < self.now_ms() - DAY_MS);
        if old.len() > 1 {
            let key = format!("{USES_FOLDER}{:032x}.json", self.deps.directory.clock.random());
            self.bucket
                .put(&key, encode_cluster_message_as_json(&self.read_uses(&old).await?).into())
                .await
                .map_err(to_status)?;
            self.bucket
                .delete_all(&old.into_iter().map(|entry| entry.key).collect::<Vec<_>>())
                .await
                .map_err(to_status)?;
        }
        Ok(())
    }
}
