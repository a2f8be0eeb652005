//! Finds the delete requests whose rows may still be in a snapshot's blocks (docs/design/backup.md#later-deletes). They can be recorded in
//! the snapshot itself, in newer snapshots, or in the servers' bucket.
//!
//! An earlier restore may have copied the profiles to another tenant of the same customer. The delete requests of that tenant apply too.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, anyhow};
use flamelake_block::meta::{BlockMeta, Ulid};
use flamelake_catalog::DeletePredicate;
use flamelake_catalog::delete_objects::{
    self, DELETE_LOG_POSITIONS_FILE_NAME, DELETE_REQUEST_FILE_NAME, DELETE_UNDO_RECORD_FILE_NAME,
    DELETION_APPLIED_FILE_NAME, LogPositionsAtDeleteStart, StoredDeleteRequest, verify_and_decode_record,
};
use flamelake_model::TenantId;
use serde::de::DeserializeOwned;

use super::permission::{Life, Lineage};
use super::snapshot::TenantSnapshot;
use super::{RestoreRequest, Run};
use crate::history::PartVersion;
use crate::index::IndexEntry;
use crate::objects::is_missing_or_damaged;
use crate::{StorageOrBackup, format_timestamp};

/// The objects in the folder of one delete request, by file name.
type Folder = BTreeMap<String, IndexEntry>;
pub(super) type Folders = BTreeMap<Ulid, Folder>;

/// A delete request whose rows may still be in the snapshot, because it was unfinished or did not exist yet when the snapshot was taken.
#[derive(Debug)]
pub(super) struct Delete {
    pub(super) id: Ulid,
    pub(super) request: StoredDeleteRequest,
    pub(super) predicate: DeletePredicate,
    /// The last position in each write-ahead log to which the delete request applies. Rows that were pushed later are not deleted. `None`
    /// if the request began after the snapshot, so that it applies to all rows of the snapshot.
    pub(super) fence: Option<LogPositionsAtDeleteStart>,
    /// Whether an earlier restore has undone this delete.
    pub(super) is_undone: bool,
    /// Whether the operator has passed this delete to `--undo`.
    pub(super) is_named: bool,
}

impl Delete {
    pub(super) fn is_applied(&self) -> bool {
        !self.is_named && !self.is_undone
    }

    /// Whether the block may contain rows that were pushed before this delete request was made. Only such rows can be deleted by it.
    pub(super) fn reaches(&self, block: &BlockMeta) -> bool {
        self.fence.as_ref().is_none_or(|fence| fence.may_cover_any_rows(&block.log_ranges))
    }

    pub(super) fn describe(&self) -> String {
        // Format the selector with `Debug` to quote and escape it, because it is user input.
        format!("delete {} of {}, for {:?},", self.id, format_timestamp(self.request.at_ms), self.request.selector)
    }
}

/// The ids of the delete requests that are recorded in a snapshot or in the storage.
#[derive(Clone, Debug, Default)]
pub(super) struct KnownDeletes {
    pub(super) requested: BTreeSet<Ulid>,
    /// The delete requests that an earlier restore has undone. They can be missing from `requested`, because a restore into another storage
    /// or under another tenant name does not copy an undone request.
    pub(super) undone: BTreeSet<Ulid>,
}

impl KnownDeletes {
    pub(super) fn add(&mut self, folders: &Folders) {
        let with = |name: &'static str| folders.iter().filter(move |(_, folder)| folder.contains_key(name));
        self.requested.extend(with(DELETE_REQUEST_FILE_NAME).map(|(id, _)| *id));
        self.undone.extend(with(DELETE_UNDO_RECORD_FILE_NAME).map(|(id, _)| *id));
    }
}

/// A tenant in the servers' bucket whose delete requests must be applied to the restored profiles, except for the requests in `ignored`.
#[derive(Debug)]
pub(super) struct StoredDeletes {
    pub(super) tenant: TenantId,
    pub(super) ignored: BTreeSet<Ulid>,
}

/// The objects of one tenant's delete requests, either in one snapshot or in the servers' storage.
#[derive(Debug)]
struct DeleteSource<'a> {
    place: &'a StorageOrBackup,
    tenant: TenantId,
    folders: Folders,
}

impl<'a> DeleteSource<'a> {
    fn new(place: &'a StorageOrBackup, tenant: &TenantId, documents: impl IntoIterator<Item = IndexEntry>) -> Self {
        Self { place, tenant: tenant.clone(), folders: group_by_delete(documents) }
    }

    async fn list(place: &'a StorageOrBackup, tenant: &TenantId) -> anyhow::Result<Self> {
        Ok(Self::new(place, tenant, place.list_deletes(tenant).await?.into_iter().map(IndexEntry::from_listing)))
    }

    fn without(mut self, ignored: &BTreeSet<Ulid>) -> Self {
        self.folders.retain(|id, _| !ignored.contains(id));
        self
    }

    fn has(&self, id: Ulid, name: &str) -> bool {
        self.folders.get(&id).is_some_and(|folder| folder.contains_key(name))
    }

    async fn read<T: DeserializeOwned>(&self, id: Ulid, name: &str) -> anyhow::Result<Option<T>> {
        let Some(object) = self.folders.get(&id).and_then(|folder| folder.get(name)) else { return Ok(None) };
        let bytes = self.place.objects_of(self.tenant.as_str()).read(object).await?;
        verify_and_decode_record(&bytes).map(Some).map_err(|why| anyhow!("{}: {why}", object.key))
    }
}

impl Run<'_> {
    pub(super) async fn read_deletes(
        &self,
        snapshot: &TenantSnapshot,
        version: PartVersion<'_>,
        stored: &[StoredDeletes],
    ) -> anyhow::Result<Vec<Delete>> {
        let RestoreRequest { storage, backup, undo, .. } = self.request;
        let own = DeleteSource::new(backup, &snapshot.tenant, snapshot.documents.iter().cloned());
        let mut later = self.list_newer_sources(snapshot, version).await?;
        for StoredDeletes { tenant, ignored } in stored {
            later.push(DeleteSource::list(storage, tenant).await?.without(ignored));
        }
        let sources: Vec<_> = [&own].into_iter().chain(&later).collect();
        let mut known = KnownDeletes::default();
        for source in &sources {
            known.add(&source.folders);
        }

        let mut deletes = Vec::new();
        for id in known.requested.into_iter().filter(|id| !own.has(*id, DELETION_APPLIED_FILE_NAME)) {
            let request = read_request(&sources, id).await?;
            deletes.push(Delete {
                id,
                predicate: request.predicate()?,
                request,
                fence: own.read(id, DELETE_LOG_POSITIONS_FILE_NAME).await?,
                is_undone: known.undone.contains(&id),
                is_named: undo.deletes.contains(&id),
            });
        }
        // Ignore a delete request given to `--undo` if it began before the snapshot was taken. The snapshot already lacks the deleted rows,
        // so restoring it cannot undo that request.
        deletes.retain(|delete| !(delete.is_named && own.has(delete.id, DELETE_REQUEST_FILE_NAME)));
        Ok(deletes)
    }

    /// Reads the tenant's delete requests that apply to the rows of one of its blocks that is not live.
    pub(super) async fn read_deletes_of_former_block(
        &self,
        tenant: &TenantId,
        former: &BlockMeta,
    ) -> anyhow::Result<Vec<Delete>> {
        let stored = DeleteSource::list(self.request.storage, tenant).await?;
        let mut known = KnownDeletes::default();
        known.add(&stored.folders);
        let written_ms = former.ulid.timestamp_ms() as i64;
        let mut deletes = Vec::new();
        for id in known.requested {
            let request = read_request(&[&stored], id).await?;
            let fence: Option<LogPositionsAtDeleteStart> = stored.read(id, DELETE_LOG_POSITIONS_FILE_NAME).await?;
            // The fence alone is not enough. Once the block had left the catalog, the catalog may have forgotten its logs, and
            // later fences then lack them.
            if request.at_ms >= written_ms || fence.is_none_or(|fence| fence.applies_to(former)) {
                let is_undone = known.undone.contains(&id);
                deletes.push(Delete {
                    id,
                    predicate: request.predicate()?,
                    request,
                    fence: None,
                    is_undone,
                    is_named: false,
                });
            }
        }
        Ok(deletes)
    }

    /// Lists the delete requests that are recorded in later snapshots of this tenant. Snapshots of an unrelated tenant with the same name
    /// are skipped.
    async fn list_newer_sources(
        &self,
        snapshot: &TenantSnapshot,
        version: PartVersion<'_>,
    ) -> anyhow::Result<Vec<DeleteSource<'_>>> {
        let RestoreRequest { backup, report, .. } = self.request;
        let tenant = &snapshot.tenant;
        let versions = self.history.list_versions(tenant.as_str());
        let is_newer = |other: &&PartVersion<'_>| {
            other.manifest.number > version.manifest.number
                && other.manifest.installation == version.manifest.installation
        };
        let mut sources = Vec::new();
        let mut is_newest_damaged = self.history.is_newest_damaged();
        let newer: Vec<_> = versions.iter().filter(is_newer).collect();
        for (position, other) in newer.iter().enumerate() {
            let (catalog, documents) = match self.history.read_tenant(tenant, other.part).await {
                // Skip this damaged snapshot. Delete requests are kept for ever, so any later snapshot contains its delete requests too.
                Err(error) if is_missing_or_damaged(&error) => {
                    report
                        .note(format!("{tenant}: the snapshot of {} is damaged", format_timestamp(other.date().at_ms)));
                    is_newest_damaged |= position + 1 == newer.len();
                    continue;
                }
                read => read?,
            };
            let source = DeleteSource::new(backup, tenant, documents);
            match snapshot.life().find_lineage(Life { tenant, settings: &other.part.settings, catalog: &catalog }) {
                Lineage::Same | Lineage::PossiblyRestoredFrom => sources.push(source),
                Lineage::RestoredFrom { earlier_deletes } => sources.push(source.without(&earlier_deletes)),
                Lineage::Unrelated => {}
            }
        }
        // If the newest snapshot is damaged, find its delete requests by listing the tenant's folder in the backup. They can still be
        // verified, because each of these objects contains its own checksum.
        if is_newest_damaged {
            sources.push(DeleteSource::list(backup, tenant).await?);
        }
        Ok(sources)
    }
}

/// Reads the delete request `id`. The `sources` are tried from last to first, and the first readable copy is returned.
async fn read_request(sources: &[&DeleteSource<'_>], id: Ulid) -> anyhow::Result<StoredDeleteRequest> {
    let mut outcome = Ok(None);
    for source in sources.iter().rev().filter(|source| source.has(id, DELETE_REQUEST_FILE_NAME)) {
        outcome = source.read(id, DELETE_REQUEST_FILE_NAME).await;
        if outcome.is_ok() {
            break;
        }
    }
    outcome?.with_context(|| {
        format!("cannot apply delete {id} to the restored profiles: the object that holds its request is missing")
    })
}

pub(super) fn delete_key(tenant: &TenantId, delete: Ulid, name: &str) -> String {
    format!("{}{delete}/{name}", delete_objects::delete_requests_folder(tenant))
}

/// Splits a key of the form `tenants/TENANT/deletes/ID/NAME` into the id of the delete request and the file name. Returns `None` for any
/// other key.
pub(super) fn parse_delete_key(key: &str) -> Option<(Ulid, &str)> {
    let ["tenants", _, "deletes", id, name] = key.split('/').collect::<Vec<_>>()[..] else { return None };
    Some((id.parse().ok()?, name))
}

pub(super) fn group_by_delete(objects: impl IntoIterator<Item = IndexEntry>) -> Folders {
    let mut folders = Folders::new();
    for object in objects {
        if let Some((id, name)) = parse_delete_key(&object.key) {
            folders.entry(id).or_default().insert(name.to_owned(), object.clone());
        }
    }
    folders
}
