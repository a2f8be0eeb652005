//! Plans the restore of one snapshot of a tenant. This module does not write anything.

use std::collections::BTreeSet;

use anyhow::{Context as _, bail};
use flamelake_admin::{TenantSettings, TenantsAndTokensSnapshot};
use flamelake_block::meta::{BlockMeta, Ulid};
use flamelake_catalog::CatalogState;
use flamelake_model::TenantId;

use super::deletes::{Delete, KnownDeletes, StoredDeletes, group_by_delete};
use super::permission::{Life, Lineage, Relation, Target};
use super::snapshot::{LocatedBlock, TenantSnapshot};
use super::{RestoreRequest, Run};
use crate::history::PartVersion;
use crate::index::IndexEntry;

/// The folder with a marker for each tenant whose restore is in progress. A repeated restore may overwrite the objects of a marked tenant.
const RESTORING: &str = "restoring/";

pub(super) fn restoring_key(tenant: &TenantId) -> String {
    format!("{RESTORING}{tenant}")
}

/// Whether selected tenants or a whole installation are being restored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RestoreMode {
    Named,
    /// A whole installation is restored. The storage has already been checked for conflicting tenants.
    Installation,
}

/// Which profiles of the snapshot are restored. Profiles that a later delete matches are always left out, unless that delete is undone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Scope {
    All,
    /// Only the profiles that were removed by the deletes given to `--undo`.
    Undone,
}

/// How the restored blocks are added to the tenant's catalog.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Method {
    /// The blocks keep their ids, and the whole catalog is written at once. The catalog then still knows how much of each write-ahead log
    /// is in blocks, so a log that is found later creates no duplicates. This requires that no server runs, and that the storage has no
    /// data of the tenant.
    Checkpoint,
    /// The missing rows are committed as new blocks.
    Additions,
}

/// The decisions for restoring one snapshot of a tenant, which are made before anything is written.
#[derive(Debug)]
pub(super) struct Plan {
    pub(super) snapshot: TenantSnapshot,
    pub(super) target: StoredTenant,
    pub(super) relation: Relation,
    /// The delete requests whose matching rows may still be in the snapshot, oldest first.
    pub(super) deletes: Vec<Delete>,
    /// The delete requests that the target tenant made before the snapshot's profiles were first restored into it. They do not apply to the
    /// restored profiles.
    pub(super) earlier_deletes: BTreeSet<Ulid>,
    /// Whether all delete requests made after the snapshot are known. That is the case if the snapshot's tenant still exists in the
    /// servers' bucket.
    pub(super) knows_all_deletes: bool,
    pub(super) scope: Scope,
    pub(super) method: Method,
}

/// The current state of a tenant in the storage.
#[derive(Debug)]
pub(super) struct StoredTenant {
    pub(super) name: TenantId,
    pub(super) settings: TenantSettings,
    pub(super) has_record: bool,
    catalog: CatalogState,
    pub(super) deletes: BTreeSet<Ulid>,
    /// Whether the tenant has no objects, apart from those of an interrupted restore that no server has used.
    is_unused: bool,
}

impl StoredTenant {
    pub(super) fn has_blocks(&self) -> bool {
        !self.catalog.blocks.is_empty()
    }

    fn life(&self) -> Life<'_> {
        Life { tenant: &self.name, settings: &self.settings, catalog: &self.catalog }
    }
}

impl Run<'_> {
    /// Plans the restore of one backed-up copy of a tenant. `directory` must be the list of tenants and tokens of the destination, not that
    /// of the backup.
    pub(super) async fn plan(
        &self,
        tenant: &TenantId,
        version: PartVersion<'_>,
        directory: &TenantsAndTokensSnapshot,
        mode: RestoreMode,
    ) -> anyhow::Result<Plan> {
        let snapshot = self.open_snapshot(tenant, version).await?;
        let target = self.inspect(self.request.target_of(tenant), directory).await?;
        let can_write_catalog = self.evidence_of_use.is_none() && target.name == *tenant && target.is_unused;
        let method = if can_write_catalog { Method::Checkpoint } else { Method::Additions };
        let lineage = snapshot.life().find_lineage(target.life());
        let relation = match mode {
            RestoreMode::Installation => Relation::Itself,
            RestoreMode::Named => {
                let facts = Target {
                    name: &target.name,
                    settings: &target.settings,
                    has_same_name: target.name == *tenant,
                    is_in_same_installation: self.is_in_same_installation(&target, &snapshot, version),
                    has_profiles: self.has_profiles(&target, &lineage, method),
                    has_tokens: directory.has_tokens_for_tenant(&target.name),
                    is_removal_undone: self.request.undo.tenants.contains(tenant),
                    lineage: lineage.clone(),
                };
                facts.judge()?
            }
        };

        // Decide which of the target tenant's delete requests to ignore. Those made before it first received this customer's profiles were
        // meant for other data. All its other requests apply to the restored profiles.
        let ignored = match lineage {
            Lineage::Same | Lineage::PossiblyRestoredFrom => BTreeSet::new(),
            Lineage::RestoredFrom { earlier_deletes } => earlier_deletes,
            Lineage::Unrelated => target.deletes.clone(),
        };
        let mut stored = vec![StoredDeletes { tenant: target.name.clone(), ignored: ignored.clone() }];
        let mut knows_all_deletes = relation == Relation::Itself;
        if target.name != *tenant {
            let original = self.inspect(tenant, directory).await?;
            let is_in_same_installation = self.is_in_same_installation(&original, &snapshot, version);
            let ignored = match snapshot.life().find_lineage(original.life()) {
                Lineage::Same if is_in_same_installation => {
                    knows_all_deletes = !original.settings.has_erasure_begun();
                    Some(BTreeSet::new())
                }
                Lineage::PossiblyRestoredFrom => Some(BTreeSet::new()),
                Lineage::RestoredFrom { earlier_deletes } => Some(earlier_deletes),
                Lineage::Same | Lineage::Unrelated => None,
            };
            stored.extend(ignored.map(|ignored| StoredDeletes { tenant: tenant.clone(), ignored }));
        }
        let deletes =
            self.read_deletes(&snapshot, version, &stored).await.context("cannot read the tenant's delete requests")?;

        // If the delete requests given to `--undo` were made in the target tenant itself, restore only the profiles that they removed, not
        // the whole snapshot.
        let named: Vec<_> = deletes.iter().filter(|delete| delete.is_named).collect();
        let undoes_own_deletes = !named.is_empty() && named.iter().all(|delete| target.deletes.contains(&delete.id));
        let is_established = relation != Relation::Empty && !target.settings.has_unfinished_restore();
        let is_undo = mode == RestoreMode::Named && method == Method::Additions && is_established && undoes_own_deletes;
        let scope = if is_undo { Scope::Undone } else { Scope::All };
        Ok(Plan { snapshot, target, relation, deletes, earlier_deletes: ignored, knows_all_deletes, scope, method })
    }

    /// Plans the restore of `blocks`, which have the rows of the block `former` that the tenant once had. Both may be absent.
    pub(super) async fn plan_without_backup(
        &self,
        tenant: &TenantId,
        former: Option<&BlockMeta>,
        blocks: Vec<LocatedBlock>,
    ) -> anyhow::Result<Plan> {
        let storage = self.request.storage;
        let target = self.inspect(tenant, &TenantsAndTokensSnapshot::read(&storage.bucket).await?).await?;
        // The deletes are read second, so that a request is either among them or stops the restore as a new one.
        let deletes = match former {
            Some(former) => self.read_deletes_of_former_block(tenant, former).await?,
            None => Vec::new(),
        };
        let snapshot = TenantSnapshot {
            tenant: tenant.clone(),
            at_ms: storage.now_ms(),
            settings: target.settings.clone(),
            catalog: target.catalog.clone(),
            blocks,
            documents: Vec::new(),
        };
        Ok(Plan {
            snapshot,
            target,
            relation: Relation::Itself,
            deletes,
            earlier_deletes: BTreeSet::new(),
            knows_all_deletes: true,
            scope: Scope::All,
            method: Method::Additions,
        })
    }

    async fn inspect(&self, name: &TenantId, directory: &TenantsAndTokensSnapshot) -> anyhow::Result<StoredTenant> {
        let storage = self.request.storage;
        let is_unused = self.is_unused(name).await?;
        let catalog =
            if is_unused { CatalogState::default() } else { storage.catalog.preview_repair(name).await?.state };
        let mut known = KnownDeletes::default();
        known.add(&group_by_delete(storage.list_deletes(name).await?.into_iter().map(IndexEntry::from_listing)));
        Ok(StoredTenant {
            name: name.clone(),
            settings: directory.tenant_settings(name),
            has_record: directory.has_tenant(name),
            catalog,
            deletes: known.requested,
            is_unused,
        })
    }

    /// Whether the storage has no objects of the tenant, apart from those of an interrupted restore that no server has used.
    pub(super) async fn is_unused(&self, tenant: &TenantId) -> anyhow::Result<bool> {
        let RestoreRequest { storage, .. } = self.request;
        if storage.bucket.get_object_metadata(&restoring_key(tenant)).await?.is_some()
            && !storage.catalog.has_commits(tenant).await?
        {
            return Ok(true);
        }
        // The tenant is unused if its folder has no subfolders or no objects. The second check is needed because some object stores still
        // list a subfolder after it was emptied.
        let folder = format!("tenants/{tenant}/");
        Ok(storage.bucket.list_folders(&folder).await?.is_empty() || storage.bucket.list(&folder).await?.is_empty())
    }

    fn has_profiles(&self, target: &StoredTenant, lineage: &Lineage, method: Method) -> bool {
        // Profiles in the destination's write-ahead logs normally count as profiles that the target tenant already has. Ignore them if the
        // tenant is restored from its own snapshot with `Method::Checkpoint`. The restored catalog then records how much of each log is in
        // blocks, so the next server replays only the rest.
        let are_logs_its_own = method == Method::Checkpoint && *lineage == Lineage::Same;
        let has_logged_rows = self.storage_logs.has_rows_above(&target.name, &target.catalog);
        !target.catalog.blocks.is_empty() || (has_logged_rows && !are_logs_its_own)
    }

    /// Whether the tenant `stored` is in the Flamelake installation that the snapshot was taken from. The same bucket address is not
    /// enough: the tenant must also have data there, because an empty bucket is a new installation.
    fn is_in_same_installation(
        &self,
        stored: &StoredTenant,
        snapshot: &TenantSnapshot,
        version: PartVersion<'_>,
    ) -> bool {
        let has_data = !stored.is_unused || self.storage_logs.has_rows_above(&stored.name, &stored.catalog);
        // The names of write-ahead logs contain random ids. If the snapshot and the storage both know the same log, they must be from the
        // same installation.
        let stored_logs = stored.catalog.last_flushed_segments();
        let is_stored = |log: &String| stored_logs.contains_key(log) || self.storage_logs.has_log(&stored.name, log);
        let shares_log = snapshot.catalog.covered.keys().any(|log| !log.starts_with('@') && is_stored(log));
        has_data && (shares_log || self.is_storage_of(version.manifest))
    }

    /// Fails if a delete given to `--undo` affects none of the chosen snapshots. This catches a misspelt id before anything is written.
    pub(super) async fn check_undone_deletes(
        &self,
        chosen: &[(TenantId, Vec<PartVersion<'_>>)],
        directory: &TenantsAndTokensSnapshot,
        mode: RestoreMode,
    ) -> anyhow::Result<()> {
        let mut unknown = self.request.undo.deletes.clone();
        let mut first_error = None;
        for (tenant, versions) in chosen {
            for version in versions {
                if unknown.is_empty() {
                    return Ok(());
                }
                match Box::pin(self.plan(tenant, *version, directory, mode)).await {
                    Ok(plan) => unknown.retain(|id| plan.deletes.iter().all(|delete| delete.id != *id)),
                    Err(error) => drop(first_error.get_or_insert(error.context(tenant.to_string()))),
                }
            }
        }
        match (unknown.first(), first_error) {
            (None, _) => Ok(()),
            // The unknown delete request may belong to a tenant whose restore could not be planned, so report that tenant's error instead.
            (Some(_), Some(error)) => Err(error),
            (Some(id), None) => {
                bail!(
                    "cannot undo the delete request {id}: either the id is wrong, or the profiles were already deleted when the snapshot was taken. \
                     Check the id given to --undo, or choose an earlier snapshot with --at"
                )
            }
        }
    }
}
