//! Backs up the data that all tenants share: the directory of tenants and tokens, and the usage records (docs/design/admin.md).

use std::collections::BTreeSet;

use flamelake_admin::TenantsAndTokensSnapshot;

use super::copies::BackupObjects;
use super::{BackupRequest, Run};
use crate::index::IndexEntry;
use crate::layout::{ADMIN, ATTEMPTS_MAX};
use crate::manifest::{DIRECTORY, Part};
use crate::objects::{is_missing_or_damaged, is_not_found};

/// The newest readable copy of the tenants and tokens in the backup.
#[derive(Debug)]
pub(super) struct LastDirectory<'a> {
    part: &'a Part,
    pub(super) directory: TenantsAndTokensSnapshot,
    documents: Vec<IndexEntry>,
}

impl Run<'_> {
    /// Reads the newest intact copy of the list of tenants and tokens in the backup. Damaged copies are skipped, so that they cannot
    /// prevent a new snapshot.
    pub(super) async fn read_last_directory(&self) -> anyhow::Result<Option<LastDirectory<'_>>> {
        for part in self.list_earlier_parts(DIRECTORY) {
            match self.history.read_directory(part).await {
                Ok((directory, documents)) => return Ok(Some(LastDirectory { part, directory, documents })),
                Err(error) if is_missing_or_damaged(&error) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(None)
    }

    pub(super) async fn copy_directory(&self, directory: &TenantsAndTokensSnapshot) -> anyhow::Result<Part> {
        let last = self.read_last_directory().await?;
        for _ in 1..ATTEMPTS_MAX {
            match self.copy_admin_folder(directory, last.as_ref()).await {
                // Servers keep deleting outdated usage records, so a listed object can vanish before it is copied. List again.
                Err(error) if is_not_found(&error) => {}
                outcome => return outcome,
            }
        }
        self.copy_admin_folder(directory, last.as_ref()).await
    }

    async fn copy_admin_folder(
        &self,
        directory: &TenantsAndTokensSnapshot,
        last: Option<&LastDirectory<'_>>,
    ) -> anyhow::Result<Part> {
        let BackupRequest { storage, backup, .. } = self.request;
        let mut copies = BackupObjects::new(self.request, DIRECTORY, backup.bucket.list(ADMIN).await?);
        if let Some(last) = last {
            copies.continue_from(last.part, &last.documents);
        }
        // Always verify the change records from which the list of tenants and tokens is built. One damaged byte would make a restored
        // server refuse all tenants.
        copies.distrust(|key| directory.is_required_change_key(key));

        let mut index = storage.list_directory(directory).await?;
        index.objects = copies.store_documents(&index.objects).await?;
        let earlier = last.map_or(&[][..], |last| &last.documents);
        for lost in list_lost(earlier, &index.objects) {
            match copies.verify_document(lost).await {
                Ok(()) => index.objects.push(lost.clone()),
                Err(error) if is_missing_or_damaged(&error) => {}
                Err(error) => return Err(error),
            }
        }
        directory.write_version_marker(&backup.bucket).await?;

        let intact = last.map(|last| last.part.index.as_str());
        let index = backup.objects_of(DIRECTORY).write_index(index, intact).await?;
        Ok(Part { index, at_ms: self.at_ms, keep_ms: Some(self.keep_ms_of(DIRECTORY)), ..Part::default() })
    }
}

/// Returns the objects of the last snapshot that are missing from the servers' bucket, although servers never delete them. These are the
/// changes to tenants and tokens, the bills of closed months, and the last usage statement of each month. The backup has the only copy of such an object and must keep
/// it.
fn list_lost<'a>(earlier: &'a [IndexEntry], now: &[IndexEntry]) -> Vec<&'a IndexEntry> {
    // Returns the name by which an object is recognised in both lists. For a change or a bill, that is its key. For a usage
    // statement, it is its folder, because servers replace a statement with a newer one in the same folder.
    let lasting_name = |object: &IndexEntry| match object.key.strip_prefix(ADMIN)?.split('/').next()? {
        "changes" | "bills" => Some(object.key.clone()),
        "usage" => Some(object.key.rsplit_once('/')?.0.to_owned()),
        _ => None,
    };
    let stored: BTreeSet<_> = now.iter().filter_map(lasting_name).collect();
    earlier.iter().filter(|object| lasting_name(object).is_some_and(|name| !stored.contains(&name))).collect()
}
