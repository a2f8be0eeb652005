//! Restores what a tenant has besides its blocks: settings, rules, findings, uploaded files, and the objects of its deletes.

use std::collections::{BTreeMap, BTreeSet};

use flamelake_catalog::delete_objects::{EMPTIED, FENCE, Fence, REQUEST, Request, encode};
use futures::stream::{self, StreamExt as _, TryStreamExt as _};

use super::deletes::{delete_key, delete_of};
use super::transfer::Transfer;
use super::{OBJECTS_AT_ONCE, Restore};
use crate::index::Object;
use crate::layout::key_for;
use crate::objects::{is_lost, put};

impl Transfer<'_> {
    /// A damaged document is reported, and the others are restored all the same.
    pub(super) async fn copy_documents(&self, documents: &[&Object]) -> anyhow::Result<()> {
        let Restore { storage, backup, report, .. } = self.run.request;
        let objects = backup.objects_of(self.plan.snapshot.tenant.as_str());
        let copy = async |document: &Object| {
            let key = key_for(&document.key, &self.target.tenant);
            match objects.copy(document, &storage.bucket, &key, *report).await {
                Err(error) if is_lost(&error) => self.faults.add(&key, &format!("{error:#}")),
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

    /// Stores a delete for the compactor to finish, and returns its keys.
    pub(super) async fn store_delete(&self, request: &Request, fence: &Fence) -> anyhow::Result<[String; 2]> {
        let Restore { storage, report, .. } = self.run.request;
        let fence_key = delete_key(&self.target.tenant, request.id, FENCE);
        let request_key = delete_key(&self.target.tenant, request.id, REQUEST);
        // A request without its fence would also remove rows that are pushed after the restore.
        put(&storage.bucket, &fence_key, encode(fence).into(), *report).await?;
        put(&storage.bucket, &request_key, encode(request).into(), *report).await?;
        Ok([fence_key, request_key])
    }

    /// Adds the documents that the target lacks, while servers may use it.
    pub(super) async fn add_documents(&self) -> anyhow::Result<()> {
        let Restore { storage, report, .. } = self.run.request;
        let target = &self.target.tenant;
        let listed = [storage.list_documents(target).await?, storage.list_deletes(target).await?].concat();
        let present = BTreeSet::from_iter(listed.into_iter().map(|entry| entry.key));
        let own_folders = self.list_own_folders(&present);

        let mut documents = Vec::new();
        let mut requests = Vec::new();
        for document in &self.plan.snapshot.documents {
            if present.contains(&key_for(&document.key, target)) {
                continue;
            }
            match delete_of(&document.key) {
                None if folder_of(&document.key).is_some_and(|folder| own_folders.contains(folder)) => {}
                None => documents.push(document),
                // Unfinished deletes are stored after the blocks.
                Some((id, _)) if self.plan.target.deletes.contains(&id) => {}
                Some((id, _)) if self.plan.deletes.iter().any(|delete| delete.id == id) => {}
                // These name segments of logs, which mean other rows in the target.
                Some((_, name)) if name == FENCE || name.starts_with(EMPTIED) => {}
                Some((id, REQUEST)) => requests.push((id, document)),
                Some(_) => documents.push(document),
            }
        }
        self.copy_documents(&documents).await?;

        // The compactor begins to work on a delete once it has a request, so that comes last.
        for (id, request) in requests {
            let fence = Fence::new(id.timestamp_ms() as i64, 0, BTreeMap::new());
            put(&storage.bucket, &delete_key(target, id, FENCE), encode(&fence).into(), *report).await?;
            self.copy_documents(&[request]).await?;
        }
        Ok(())
    }

    /// Returns the folders in which the target has documents that the snapshot lacks. The restore leaves these folders alone, because
    /// documents are numbered versions, and two histories must not be mixed.
    fn list_own_folders<'k>(&self, present: &'k BTreeSet<String>) -> BTreeSet<&'k str> {
        let target = &self.target.tenant;
        let wanted =
            BTreeSet::from_iter(self.plan.snapshot.documents.iter().map(|document| key_for(&document.key, target)));
        let own =
            BTreeSet::from_iter(present.iter().filter(|key| !wanted.contains(*key)).filter_map(|key| folder_of(key)));
        let left_out =
            wanted.difference(present).filter_map(|key| folder_of(key)).filter(|folder| own.contains(folder));
        for folder in BTreeSet::from_iter(left_out) {
            let note = format!("{target}: it has its own documents in {folder}/, so those of the backup are left out");
            self.run.request.report.note(note);
        }
        own
    }
}

/// Returns `settings` for `tenants/acme/settings/…`. Each delete has a folder of its own, so `deletes` does not count.
fn folder_of(key: &str) -> Option<&str> {
    key.split('/').nth(2).filter(|folder| *folder != "deletes")
}
