//! Finds the deletes that a snapshot's blocks do not reflect yet (docs/design/backup.md#later-deletes).
//!
//! They can be in the snapshot itself, in newer ones, and in the storage. A delete belongs to a customer's profiles, not to a life, so
//! those of the lives that have got these profiles by a restore count too.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, anyhow};
use flamelake_block::meta::{BlockMeta, Ulid};
use flamelake_catalog::DeletePredicate;
use flamelake_catalog::delete_objects::{self, FENCE, Fence, REQUEST, REWRITTEN, Request, UNDONE, decode};
use flamelake_model::TenantId;
use serde::de::DeserializeOwned;

use super::permission::{Kinship, Life};
use super::snapshot::TenantSnapshot;
use super::{Restore, Run};
use crate::history::Version;
use crate::index::Object;
use crate::objects::is_lost;
use crate::{Place, show_time};

/// The objects of one delete, by name.
type Folder = BTreeMap<String, Object>;
pub(super) type Folders = BTreeMap<Ulid, Folder>;

/// A delete that had not rewritten all blocks when the snapshot was taken.
#[derive(Debug)]
pub(super) struct Delete {
    pub(super) id: Ulid,
    pub(super) request: Request,
    pub(super) predicate: DeletePredicate,
    /// The log positions up to which the delete applies, if the snapshot has them. Otherwise the delete began after the snapshot, and
    /// applies to all of its rows.
    pub(super) fence: Option<Fence>,
    /// Whether an operator has undone it in an earlier restore.
    pub(super) is_undone: bool,
    /// Whether `--undo` names it.
    pub(super) is_named: bool,
}

impl Delete {
    pub(super) fn is_applied(&self) -> bool {
        !self.is_named && !self.is_undone
    }

    /// Whether the block can have rows from before the delete.
    pub(super) fn reaches(&self, block: &BlockMeta) -> bool {
        self.fence.as_ref().is_none_or(|fence| fence.holds(&block.log_ranges))
    }

    pub(super) fn describe(&self) -> String {
        // Debug quotes the selector, which is a user's text.
        format!("delete {} of {}, for {:?},", self.id, show_time(self.request.at_ms), self.request.selector)
    }
}

/// The ids of the deletes in some folders.
#[derive(Clone, Debug, Default)]
pub(super) struct KnownDeletes {
    pub(super) requested: BTreeSet<Ulid>,
    /// A restore into another storage or name stores only the fact that it has undone a delete, so these need not be among the requested.
    pub(super) undone: BTreeSet<Ulid>,
}

impl KnownDeletes {
    pub(super) fn add(&mut self, folders: &Folders) {
        let with = |name: &'static str| folders.iter().filter(move |(_, folder)| folder.contains_key(name));
        self.requested.extend(with(REQUEST).map(|(id, _)| *id));
        self.undone.extend(with(UNDONE).map(|(id, _)| *id));
    }
}

/// A tenant of the storage whose deletes apply to the snapshot.
#[derive(Debug)]
pub(super) struct StoredDeletes {
    pub(super) tenant: TenantId,
    pub(super) ignored: BTreeSet<Ulid>,
}

/// The deletes that one tenant has in one snapshot, or in the storage.
#[derive(Debug)]
struct DeleteSource<'a> {
    place: &'a Place,
    tenant: TenantId,
    folders: Folders,
}

impl<'a> DeleteSource<'a> {
    fn new(place: &'a Place, tenant: &TenantId, documents: impl IntoIterator<Item = Object>) -> Self {
        Self { place, tenant: tenant.clone(), folders: group_by_delete(documents) }
    }

    async fn list(place: &'a Place, tenant: &TenantId) -> anyhow::Result<Self> {
        Ok(Self::new(place, tenant, place.list_deletes(tenant).await?.into_iter().map(Object::listed)))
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
        decode(&bytes).map(Some).map_err(|why| anyhow!("{}: {why}", object.key))
    }
}

impl Run<'_> {
    pub(super) async fn read_deletes(
        &self,
        snapshot: &TenantSnapshot,
        version: Version<'_>,
        stored: &[StoredDeletes],
    ) -> anyhow::Result<Vec<Delete>> {
        let Restore { storage, backup, undo, .. } = self.request;
        let own = DeleteSource::new(backup, &snapshot.tenant, snapshot.documents.iter().cloned());
        let mut later = self.list_newer_sources(snapshot, version).await?;
        for StoredDeletes { tenant, ignored } in stored {
            later.push(DeleteSource::list(storage, tenant).await?.without(ignored));
        }
        let sources = Vec::from_iter([&own].into_iter().chain(&later));
        let mut known = KnownDeletes::default();
        sources.iter().for_each(|source| known.add(&source.folders));

        let mut deletes = Vec::new();
        for id in known.requested.into_iter().filter(|id| !own.has(*id, REWRITTEN)) {
            let request = read_request(&sources, id).await?;
            deletes.push(Delete {
                id,
                predicate: request.predicate()?,
                request,
                fence: own.read(id, FENCE).await?,
                is_undone: known.undone.contains(&id),
                is_named: undo.deletes.contains(&id),
            });
        }
        // The snapshot has already lost some rows of such a delete, so it cannot undo it.
        deletes.retain(|delete| !(delete.is_named && own.has(delete.id, REQUEST)));
        Ok(deletes)
    }

    /// Lists the deletes of the newer snapshots of the same customer.
    async fn list_newer_sources(
        &self,
        snapshot: &TenantSnapshot,
        version: Version<'_>,
    ) -> anyhow::Result<Vec<DeleteSource<'_>>> {
        let Restore { backup, report, .. } = self.request;
        let tenant = &snapshot.tenant;
        let versions = self.history.list_versions(tenant.as_str());
        let is_newer = |other: &&Version<'_>| {
            other.manifest.number > version.manifest.number
                && other.manifest.installation == version.manifest.installation
        };
        let mut sources = Vec::new();
        let mut is_newest_damaged = self.history.is_newest_damaged();
        let newer = Vec::from_iter(versions.iter().filter(is_newer));
        for (position, other) in newer.iter().enumerate() {
            let (catalog, documents) = match self.history.read_tenant(tenant, other.part).await {
                // A tenant keeps the objects of its deletes, so each snapshot has those of the ones before it.
                Err(error) if is_lost(&error) => {
                    report.note(format!("{tenant}: its snapshot of {} is damaged", show_time(other.date().at_ms)));
                    is_newest_damaged |= position + 1 == newer.len();
                    continue;
                }
                read => read?,
            };
            let source = DeleteSource::new(backup, tenant, documents);
            match snapshot.life().find_kinship(Life { tenant, settings: &other.part.settings, catalog: &catalog }) {
                Kinship::Same | Kinship::PossibleHeir => sources.push(source),
                Kinship::Heir { earlier_deletes } => sources.push(source.without(&earlier_deletes)),
                Kinship::Unrelated => {}
            }
        }
        // The layout has the deletes of the newest snapshot, and each of their objects has its own checksum.
        if is_newest_damaged {
            sources.push(DeleteSource::list(backup, tenant).await?);
        }
        Ok(sources)
    }
}

/// Takes the request from the last source in which it can be read.
async fn read_request(sources: &[&DeleteSource<'_>], id: Ulid) -> anyhow::Result<Request> {
    let mut outcome = Ok(None);
    for source in sources.iter().rev().filter(|source| source.has(id, REQUEST)) {
        outcome = source.read(id, REQUEST).await;
        if outcome.is_ok() {
            break;
        }
    }
    outcome?.with_context(|| format!("the request of delete {id} is missing"))
}

pub(super) fn delete_key(tenant: &TenantId, delete: Ulid, name: &str) -> String {
    format!("{}{delete}/{name}", delete_objects::folder(tenant))
}

/// Returns the delete that a key belongs to, and the name of the object.
pub(super) fn delete_of(key: &str) -> Option<(Ulid, &str)> {
    let ["tenants", _, "deletes", id, name] = Vec::from_iter(key.split('/'))[..] else { return None };
    Some((id.parse().ok()?, name))
}

pub(super) fn group_by_delete(objects: impl IntoIterator<Item = Object>) -> Folders {
    let mut folders = Folders::new();
    for object in objects {
        if let Some((id, name)) = delete_of(&object.key) {
            folders.entry(id).or_default().insert(name.to_owned(), object.clone());
        }
    }
    folders
}
