//! Restores a tenant's objects other than blocks: settings, rules, findings, and the records of deletes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use flamelake_catalog::delete_objects::{
    DELETE_LOG_POSITIONS_FILE_NAME, DELETE_REQUEST_FILE_NAME, EMPTIED_BLOCK_RECORD_PREFIX, LogPositionsAtDeleteStart,
    StoredDeleteRequest, encode_delete_record,
};
use flamelake_object_storage::VersionedTenantDocument;
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use serde_json::{Map, Value};

use super::deletes::{delete_key, parse_delete_key};
use super::permission::Relation;
use super::transfer::Transfer;
use super::uploads::is_part_of_upload;
use super::{OBJECTS_AT_ONCE, RestoreRequest};
use crate::index::IndexEntry;
use crate::layout::key_for_tenant;
use crate::objects::{is_missing_or_damaged, put};

/// The documents whose entries have their own names (docs/formats/documents.md): the folder of each, and the field with its entries.
const ENTRY_FIELDS: [(&str, &str); 2] = [("settings", "settings"), ("recording-rules", "rules")];

impl Transfer<'_> {
    /// Copies documents to the storage. A damaged document is reported and skipped.
    pub(super) async fn copy_documents<'s>(&'s self, documents: &[&'s IndexEntry]) -> anyhow::Result<()> {
        let copy = |document: &&'s IndexEntry| Box::pin(self.copy_document(document));
        stream::iter(documents).map(copy).buffer_unordered(OBJECTS_AT_ONCE).map_ok(drop).try_collect().await
    }

    /// Copies one document. Returns `false` if it is damaged in the backup, which is reported.
    pub(super) async fn copy_document(&self, document: &IndexEntry) -> anyhow::Result<bool> {
        let RestoreRequest { storage, backup, report, .. } = self.run.request;
        let key = key_for_tenant(&document.key, &self.target.tenant);
        match backup.objects_of(self.plan.snapshot.tenant.as_str()).copy(document, &storage.bucket, &key, *report).await
        {
            Err(error) if is_missing_or_damaged(&error) => {
                self.faults.add(&key, &format!("{error:#}"));
                Ok(false)
            }
            copied => copied.map(|_| true),
        }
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
        let present: BTreeSet<_> = listed.into_iter().map(|entry| entry.key).collect();
        let own_folders = self.list_own_folders(&present);

        let mut documents = Vec::new();
        let mut requests = Vec::new();
        for document in &self.plan.snapshot.documents {
            if present.contains(&key_for_tenant(&document.key, target)) || is_part_of_upload(&document.key) {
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
        self.add_uploads().await?;
        for folder in own_folders {
            self.add_entries(folder).await?;
        }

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
        let wanted: BTreeSet<_> =
            self.plan.snapshot.documents.iter().map(|document| key_for_tenant(&document.key, target)).collect();
        let folders_of = |keys: &mut dyn Iterator<Item = &String>| {
            keys.filter_map(|key| folder_of(key)).map(str::to_owned).collect::<BTreeSet<_>>()
        };
        let in_snapshot = folders_of(&mut wanted.iter());
        let with_own_objects = folders_of(&mut present.difference(&wanted));
        let with_missing_objects = folders_of(&mut wanted.difference(present));
        // Another tenant's first version has the same key as the snapshot's, so the keys alone do not show whose it is.
        let is_other_tenant = self.plan.relation != Relation::Itself;
        let is_own = |folder: &&str| match has_entries(folder) && is_other_tenant {
            true => in_snapshot.contains(*folder),
            false => with_own_objects.contains(*folder) && with_missing_objects.contains(*folder),
        };
        present.iter().filter_map(|key| folder_of(key)).filter(is_own).collect()
    }

    /// Adds the settings or rules of the snapshot that the tenant's own document in `folder` lacks.
    ///
    /// If the tenant is the one that was backed up, its document is a later version. What that lacks was deleted on purpose.
    async fn add_entries(&self, folder: &str) -> anyhow::Result<()> {
        let RestoreRequest { storage, backup, report, .. } = self.run.request;
        let target = &self.target.tenant;
        let known =
            ENTRY_FIELDS.iter().find(|(name, _)| *name == folder).filter(|_| self.plan.relation != Relation::Itself);
        let versions = self.plan.snapshot.documents.iter().filter(|document| folder_of(&document.key) == Some(folder));
        let Some((&(folder, field), newest)) = known.zip(versions.max_by_key(|document| &document.key)) else {
            report.note(format!(
                "{target}: the tenant has its own documents in {folder}/, so this folder is not restored"
            ));
            return Ok(());
        };
        let content = backup.objects_of(self.plan.snapshot.tenant.as_str()).read(newest).await?;
        let backed_up: Value = serde_json::from_slice(&content)?;
        let entries = backed_up[field].as_object().cloned().unwrap_or_default();
        let add_missing = |document: &mut Map<String, Value>| {
            let mut merged = entries.clone();
            merged.extend(document.get(field).and_then(Value::as_object).cloned().unwrap_or_default());
            document.insert(field.to_owned(), merged.into());
            Ok(())
        };
        let documents =
            VersionedTenantDocument::new(storage.bucket.clone(), Arc::clone(&storage.clock), folder, folder);
        documents.update_with(target, add_missing).await?;
        report.note(format!(
            "{target}: the tenant has all {} entries of the snapshot's {folder}/. Its own entries were kept",
            entries.len()
        ));
        Ok(())
    }
}

/// Returns the tenant's subfolder in a key, such as `settings` for `tenants/acme/settings/…`. Returns `None` for deletes and uploads,
/// which are independent of each other.
fn folder_of(key: &str) -> Option<&str> {
    key.split('/').nth(2).filter(|folder| *folder != "deletes" && !is_part_of_upload(key))
}

fn has_entries(folder: &str) -> bool {
    ENTRY_FIELDS.iter().any(|(name, _)| *name == folder)
}
