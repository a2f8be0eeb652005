//! Copies everything of a tenant that is neither a block nor its catalog: settings, rules, findings, uploaded files, symbols and deletes.

use std::collections::BTreeMap;

use anyhow::ensure;
use flamelake_model::TenantId;
use flamelake_object_storage::{Bucket, ObjectEntry};
use futures::stream::{self, StreamExt as _, TryStreamExt as _};

use crate::place::tenant_folder;
use crate::{Direction, Transfer};

/// The folders of a tenant that are copied in another way, or that a compactor writes again. All others are documents.
const NOT_DOCUMENTS: [&str; 5] = ["blocks", "catalog", "deletes", "grace", "live"];
/// The folders outside `tenants/` with an empty object for each tenant that has such documents.
const INDEXES: [&str; 2] = ["findings", "recording-rules"];
const DOCUMENTS_AT_ONCE: usize = 4;
/// A restore compares a document with its source in pieces of this size.
const COMPARED_BYTES: u64 = 8 << 20;

/// Lists the documents other than deletes.
pub(crate) async fn list_documents(bucket: &Bucket, tenant: &TenantId) -> anyhow::Result<Vec<ObjectEntry>> {
    let (root, mut documents) = (tenant_folder(tenant), Vec::new());
    for folder in bucket.list_folders(&root).await?.iter().filter(|folder| !NOT_DOCUMENTS.contains(&folder.as_str())) {
        documents.extend(bucket.list(&format!("{root}{folder}/")).await?);
        if INDEXES.contains(&folder.as_str()) {
            documents.extend(bucket.head(&format!("{folder}/{tenant}")).await?);
        }
    }
    Ok(documents)
}

impl Transfer<'_> {
    /// Copies those of the source's `documents` that are not among the `present` ones, or have changed since.
    pub(crate) async fn copy_documents(
        &self,
        documents: &[ObjectEntry],
        present: &[ObjectEntry],
    ) -> anyhow::Result<()> {
        let present: BTreeMap<&str, &ObjectEntry> = present.iter().map(|entry| (entry.key.as_str(), entry)).collect();
        let is_new = |entry: &&ObjectEntry| {
            let differs =
                |copy: &&ObjectEntry| copy.bytes != entry.bytes || copy.last_modified_ms < entry.last_modified_ms;
            self.direction == Direction::Restore || present.get(entry.key.as_str()).is_none_or(differs)
        };
        let copies = stream::iter(documents.iter().filter(is_new)).map(|entry| self.copy_document(entry));
        copies.buffer_unordered(DOCUMENTS_AT_ONCE).try_collect().await
    }

    async fn copy_document(&self, ObjectEntry { key, bytes, .. }: &ObjectEntry) -> anyhow::Result<()> {
        self.copy_object(key, *bytes, None).await?;
        for start in (0..*bytes).step_by(COMPARED_BYTES as usize).filter(|_| self.direction == Direction::Restore) {
            let range = [start..(start + COMPARED_BYTES).min(*bytes)];
            let (read, written) =
                (self.source.bucket.get_ranges(key, &range).await?, self.target.bucket.get_ranges(key, &range).await?);
            ensure!(read == written, "{key} differs from the backup after it was written");
        }
        Ok(())
    }
}
