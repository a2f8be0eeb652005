//! Restores a tenant's objects other than blocks: settings, rules, findings, uploaded files, and the records of deletes.

use std::collections::{BTreeMap, BTreeSet};

use flamelake_catalog::delete_objects::{
    DELETE_LOG_POSITIONS_FILE_NAME, DELETE_REQUEST_FILE_NAME, EMPTIED_BLOCK_RECORD_PREFIX, LogPositionsAtDeleteStart,
    StoredDeleteRequest, encode_delete_record,
};
use futures::stream::{self, StreamExt as _, TryStreamExt as _};

use super::deletes::{delete_key, parse_delete_key};
use super::transfer::Transfer;
use super::{OBJECTS_AT_ONCE, RestoreRequest};
use crate::index::IndexEntry;
use crate::layout::key_for_tenant;
use crate::objects::{is_missing_or_damaged, put};

impl Transfer<'_> {
    /// Copies documents to the storage. A damaged document is reported and skipped.
    pub(super) async fn copy_documents(&self, documents: &[&IndexEntry]) -> anyhow::Result<()> {
        let RestoreRequest { storage, backup, report, .. } = self.run.request;
        let objects = backup.objects_of(self.plan.snapshot.tenant.as_str());
        let copy = async |document: &IndexEntry| {
            let key = key_for_tenant(&document.key, &self.target.tenant);
            match objects.copy(document, &storage.bucket, &key, *report).await {
                Err(error) if is_missing_or_damaged(&error) => self.faults.add(&key, &format!("{error:#}")),
                copied => drop(copied?),
            }
            anyhow::Ok(())
        };
        stream::iter(documents)
            .map(|document| Box::pin(copy(document)))
            .buffer_unordered(OBJECTS_AT_ONCE)
            .try_collect()
            .await
    }

    /// Writes a delete request to the destination, where the compactor will finish it. Returns the keys of the two objects that it wrote.
    pub(super) async fn store_delete(
        &self,
        request: &StoredDeleteRequest,
        fence: &LogPositionsAtDeleteStart,
    ) -> anyhow::Result<[String; 2]> {
        let RestoreRequest { storage, report, .. } = self.run.request;
        let fence_key = delete_key(&self.target.tenant, request.id, DELETE_LOG_POSITIONS_FILE_NAME);
        let request_key = delete_key(&self.target.tenant, request.id, DELETE_REQUEST_FILE_NAME);
        // First write the cutoff (`fence`): the last position in each write-ahead log to which the delete applies. Without it, the request
        // would also remove rows that are pushed after the restore.
        put(&storage.bucket, &fence_key, encode_delete_record(fence).into(), *report).await?;
        put(&storage.bucket, &request_key, encode_delete_record(request).into(), *report).await?;
        Ok([fence_key, request_key])
    }

    /// Adds the documents that the target tenant lacks. It is safe to call while servers are running.
    pub(super) async fn add_documents(&self) -> anyhow::Result<()> {
        let RestoreRequest { storage, report, .. } = self.run.request;
        let target = &self.target.tenant;
        let listed = [storage.list_documents(target).await?, storage.list_deletes(target).await?].concat();
        let present = BTreeSet::from_iter(listed.into_iter().map(|entry| entry.key));
        let own_folders = self.list_own_folders(&present);

        let mut documents = Vec::new();
        let mut requests = Vec::new();
        for document in &self.plan.snapshot.documents {
            if present.contains(&key_for_tenant(&document.key, target)) {
                continue;
            }
            match parse_delete_key(&document.key) {
                None if folder_of(&document.key).is_some_and(|folder| own_folders.contains(folder)) => {}
                None => documents.push(document),
                // Skip the delete requests that the target tenant already has. Also skip the unfinished delete requests, because the
                // restore writes them later, after the blocks.
                Some((id, _)) if self.plan.target.deletes.contains(&id) => {}
                Some((id, _)) if self.plan.deletes.iter().any(|delete| delete.id == id) => {}
                // Skip the objects of a delete request that refer to positions in write-ahead logs. In the target tenant, these positions
                // would select different rows.
                Some((_, name))
                    if name == DELETE_LOG_POSITIONS_FILE_NAME || name.starts_with(EMPTIED_BLOCK_RECORD_PREFIX) => {}
                Some((id, DELETE_REQUEST_FILE_NAME)) => requests.push((id, document)),
                Some(_) => documents.push(document),
            }
        }
        self.copy_documents(&documents).await?;

        // Write each request last, because the compactor starts a delete as soon as its request exists.
        for (id, request) in requests {
            let fence = LogPositionsAtDeleteStart::new(id.timestamp_ms() as i64, 0, BTreeMap::new());
            put(
                &storage.bucket,
                &delete_key(target, id, DELETE_LOG_POSITIONS_FILE_NAME),
                encode_delete_record(&fence).into(),
                *report,
            )
            .await?;
            self.copy_documents(&[request]).await?;
        }
        Ok(())
    }

    /// Returns the folders that the restore must not write to, such as `settings`. In these folders, the target tenant has objects that the
    /// snapshot lacks. The objects are numbered versions, so adding the snapshot's versions would mix two different histories.
    fn list_own_folders<'k>(&self, present: &'k BTreeSet<String>) -> BTreeSet<&'k str> {
        let target = &self.target.tenant;
        let wanted = BTreeSet::from_iter(
            self.plan.snapshot.documents.iter().map(|document| key_for_tenant(&document.key, target)),
        );
        let own =
            BTreeSet::from_iter(present.iter().filter(|key| !wanted.contains(*key)).filter_map(|key| folder_of(key)));
        let left_out =
            wanted.difference(present).filter_map(|key| folder_of(key)).filter(|folder| own.contains(folder));
        for folder in BTreeSet::from_iter(left_out) {
            let note =
                format!("{target}: the tenant has its own documents in {folder}/, so this folder is not restored");
            self.run.request.report.note(note);
        }
        own
    }
}

/// Returns the tenant's subfolder in a key, such as `settings` for `tenants/acme/settings/…`. Returns `None` for `deletes`, where each
/// delete is independent.
fn folder_of(key: &str) -> Option<&str> {
    key.split('/').nth(2).filter(|folder| *folder != "deletes")
}
