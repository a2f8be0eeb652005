//! Removes expired snapshots, and then the objects that no retained snapshot refers to. This is how deleted data eventually leaves a
//! backup.
//!
//! If a manifest or an index cannot be read, the objects that it might refer to are not removed (promise P9 in ARCHITECTURE.md).

use std::collections::{BTreeMap, BTreeSet, HashSet};

use anyhow::Context as _;
use flamelake_block::meta::Ulid;
use flamelake_catalog::CatalogState;
use flamelake_model::TenantId;
use flamelake_object_storage::StoredObjectMetadata;
use futures::stream::{self, StreamExt as _};

use super::copies::keep_by_checksum;
use super::expiry::{self, SnapshotDecision};
use super::{BackupReport, BackupRequest, TENANTS_AT_ONCE};
use crate::format_timestamp;
use crate::history::History;
use crate::index::{BY_CHECKSUM, Index, IndexEntry};
use crate::layout::ADMIN;
use crate::lease::{Lease, LeaseKind};
use crate::manifest::{DIRECTORY, Manifest};
use crate::objects::is_missing_or_damaged;
use crate::progress::count;
use crate::stored_block::{blocks_folder, parse_block_key};
use crate::timeline::measure_ages;

/// The objects that the remaining snapshots still need, either for one tenant or for the list of tenants and tokens.
#[derive(Debug, Default)]
struct NamedObjects {
    /// The objects that the newest snapshot needs. `None` if the newest snapshot has no copy of this tenant or list.
    newest: Option<Index>,
    blocks: BTreeSet<Ulid>,
    /// The keys of the needed objects other than blocks, such as a tenant's settings.
    keys: HashSet<String>,
    /// The checksums of the needed objects other than blocks, including the files that list the contents of a snapshot.
    checksums: HashSet<String>,
}

/// The two leases that a backup run must hold while it removes anything: one for writing, and one for removing.
#[derive(Clone, Copy, Debug)]
struct Leases<'a> {
    writing: &'a Lease<'a>,
    removing: &'a Lease<'a>,
}

impl Leases<'_> {
    async fn check(self) -> anyhow::Result<()> {
        self.writing.check().await?;
        self.removing.check().await
    }
}

impl BackupRequest<'_> {
    /// Removes expired snapshots and their objects. The last manifest of `history` must be the one that this run has written.
    pub(super) async fn prune(
        &self,
        history: History<'_>,
        writing: &Lease<'_>,
        outcomes: &mut BackupReport,
    ) -> anyhow::Result<()> {
        if !history.damaged.is_empty() && !self.force_replace {
            for key in &history.damaged {
                self.report.fault(format!(
                    "no snapshot is removed while the manifest {key} is damaged: remove it with --replace"
                ));
            }
            outcomes.has_shared_fault = true;
            return Ok(());
        }
        let removing = Lease::announce(self.backup, LeaseKind::Removing).await?;
        let work = async {
            if removing.is_held_by_another(LeaseKind::Reading).await? {
                let note =
                    "a restore is reading this backup, or was just killed: a later run removes the old snapshots";
                self.report.note(note.to_owned());
                return Ok(());
            }
            self.remove_old(history, Leases { writing, removing: &removing }, outcomes).await
        };
        removing.hold(Box::pin(work)).await
    }

    async fn remove_old(
        &self,
        history: History<'_>,
        leases: Leases<'_>,
        outcomes: &mut BackupReport,
    ) -> anyhow::Result<()> {
        let History { manifests, damaged, .. } = history;
        let times: Vec<_> = manifests.iter().map(|manifest| manifest.at_ms).collect();
        let ages = measure_ages(&times);
        let keeps_ms = self.list_keeps(&manifests);
        if ages.is_clock_suspect && keeps_ms.values().any(|keep_ms| *keep_ms > 0) {
            let note = "the current time is inconsistent with the times of earlier snapshots, so it is ignored for --keep: check the clock";
            self.report.note(note.to_owned());
        }
        let expiry = expiry::plan(&manifests, &ages.ages_ms, &keeps_ms);

        leases.check().await?;
        self.backup.bucket.delete_all(&damaged).await?;
        // Remove manifests before objects, so that an interruption never leaves a snapshot whose objects are missing.
        let kept = self.apply_fates(manifests, expiry.fates).await?;

        let mut owners: BTreeSet<_> = keeps_ms.into_keys().collect();
        owners.extend(self.list_stored_owners().await?);
        // Leave the objects of a failed tenant alone, so that the next run need not copy the same blocks again.
        let has_failed = |owner: &String| kept.last().is_some_and(|newest| newest.failures.contains_key(owner));
        owners.retain(|owner| !has_failed(owner) || expiry.shortened.contains(owner));

        let remove = async |owner: &String| (owner.clone(), Box::pin(self.remove_objects(owner, &kept, leases)).await);
        let removed: Vec<_> = stream::iter(&owners).map(remove).buffer_unordered(TENANTS_AT_ONCE).collect().await;
        for (owner, outcome) in removed {
            if let Err(error) = outcome {
                self.report.fault(format!("{owner}: {error:#}"));
                outcomes.add_failure(&owner);
            }
        }
        Ok(())
    }

    /// Returns how long old copies are kept (`--keep`), for each tenant whose old copies this backup run may remove. These are the tenants
    /// that the run backs up, and those that the newest snapshot no longer contains. The list of tenants and tokens is treated like a
    /// tenant.
    fn list_keeps(&self, manifests: &[Manifest]) -> BTreeMap<String, u64> {
        let Some(newest) = manifests.last() else { return BTreeMap::new() };
        let mut keeps_ms = BTreeMap::new();
        // Later entries overwrite earlier ones, so each name ends up with the `--keep` of its newest copy.
        for manifest in manifests {
            for owner in manifest.list_owners() {
                let own_ms = manifest.part(owner).and_then(|part| part.keep_ms).unwrap_or(manifest.keep_ms);
                let has_left = newest.part(owner).is_none();
                let is_covered = self.covers(owner);
                if has_left {
                    // The newest snapshot no longer contains `owner`. Use `--keep` if this run has that flag and includes `owner`.
                    // Otherwise use the longer of the owner's last `--keep` and the backup's default.
                    let keep_ms = self.keep_ms().filter(|_| is_covered).unwrap_or(own_ms.max(newest.keep_ms));
                    keeps_ms.insert(owner.to_owned(), keep_ms);
                } else if is_covered {
                    keeps_ms.insert(owner.to_owned(), own_ms);
                }
            }
        }
        keeps_ms
    }

    /// Deletes or rewrites each manifest according to `fates`, and returns the manifests that remain.
    async fn apply_fates(
        &self,
        manifests: Vec<Manifest>,
        fates: Vec<SnapshotDecision>,
    ) -> anyhow::Result<Vec<Manifest>> {
        let bucket = &self.backup.bucket;
        // With `--keep 0`, every run removes the previous snapshot, which is not worth a note.
        let has_history = manifests.last().is_some_and(|newest| newest.keep_ms > 0);
        let mut kept = Vec::new();
        for (mut manifest, fate) in manifests.into_iter().zip(fates) {
            match fate {
                SnapshotDecision::Removed => {
                    bucket.delete(&manifest.key()).await?;
                    if has_history {
                        self.report.note(format!("the snapshot of {} is removed", format_timestamp(manifest.at_ms)));
                    }
                }
                SnapshotDecision::Kept(expired) => {
                    if !expired.is_empty() {
                        for owner in &expired {
                            manifest.expire_part(owner);
                        }
                        manifest.write(bucket).await?;
                    }
                    kept.push(manifest);
                }
            }
        }
        Ok(kept)
    }

    /// Lists the names under which the backup stores objects: tenants, and `@directory` for the list of tenants and tokens. It includes
    /// names that have only leftovers of interrupted backup runs.
    async fn list_stored_owners(&self) -> anyhow::Result<Vec<String>> {
        let mut owners = self.backup.bucket.list_folders(BY_CHECKSUM).await?;
        owners.extend(self.backup.catalog.tenants().await?.iter().map(TenantId::to_string));
        Ok(owners)
    }

    async fn remove_objects(&self, owner: &str, kept: &[Manifest], leases: Leases<'_>) -> anyhow::Result<()> {
        let backup = self.backup;
        // If this run backs up only selected tenants, leave the objects of other tenants alone. The exception is a tenant that the newest
        // snapshot no longer contains.
        if !self.covers(owner) && kept.last().is_some_and(|newest| newest.part(owner).is_some()) {
            return Ok(());
        }
        let named = match self.read_named_objects(owner, kept).await {
            Err(error) if is_missing_or_damaged(&error) => {
                self.report.note(format!("{owner}: nothing is removed while a kept snapshot is damaged: {error:#}"));
                return Ok(());
            }
            read => read?,
        };
        let tenant = TenantId::parse(owner).ok();
        let mut outdated = match &tenant {
            Some(tenant) => [backup.list_documents(tenant).await?, backup.list_deletes(tenant).await?].concat(),
            None if owner == DIRECTORY => backup.bucket.list(ADMIN).await?,
            None => return Ok(()),
        };
        // Objects such as settings and rules keep their original keys only while they belong to the newest snapshot. Those that only older
        // snapshots need move to keys derived from their checksums.
        let current: HashSet<&String> =
            named.newest.iter().flat_map(Index::documents).map(|document| &document.key).collect();
        outdated.retain(|entry| !current.contains(&entry.key));
        for entry in outdated.iter().filter(|entry| named.keys.contains(&entry.key)) {
            self.keep_if_named(owner, entry, &named).await?;
        }
        if let Some(tenant) = &tenant {
            outdated.extend(self.list_outdated_blocks(tenant, &named).await?);
        }
        count(&self.report.progress.removed, outdated.len() as u64);

        let mut unnamed = backup.bucket.list(&format!("{BY_CHECKSUM}{owner}/")).await?;
        unnamed.retain(|entry| entry.key.rsplit('/').next().is_none_or(|sha256| !named.checksums.contains(sha256)));
        let keys: Vec<_> = outdated.into_iter().chain(unnamed).map(|entry| entry.key).collect();
        if !keys.is_empty() {
            leases.check().await?;
        }
        backup.bucket.delete_all(&keys).await.context("cannot remove the objects of old snapshots from the backup")
    }

    async fn read_named_objects(&self, owner: &str, kept: &[Manifest]) -> anyhow::Result<NamedObjects> {
        let mut named = NamedObjects::default();
        for (age, manifest) in kept.iter().rev().enumerate() {
            let Some(part) = manifest.part(owner).filter(|part| !named.checksums.contains(&part.index)) else {
                continue;
            };
            let index = self.backup.objects_of(owner).read_index(&part.index).await?;
            named.checksums.insert(part.index.clone());
            named.checksums.extend(index.documents().map(|document| document.sha256.clone()));
            named.keys.extend(index.documents().map(|document| document.key.clone()));
            if owner != DIRECTORY {
                named.blocks.extend(index.catalog()?.blocks.into_keys());
            }
            if age == 0 {
                named.newest = Some(index);
            }
        }
        Ok(named)
    }

    async fn keep_if_named(
        &self,
        owner: &str,
        entry: &StoredObjectMetadata,
        named: &NamedObjects,
    ) -> anyhow::Result<()> {
        let listed = IndexEntry::from_listing(entry.clone());
        let document = listed.with_digest(listed.source_at(&self.backup.bucket, &listed.key).verify().await?);
        if named.checksums.contains(&document.sha256) {
            keep_by_checksum(self.backup.objects_of(owner), &document).await?;
        }
        Ok(())
    }

    /// Returns the files of the blocks that no remaining snapshot needs.
    ///
    /// It also updates the tenant's catalog in the backup, in case a server is started on a file-by-file copy of the backup. Blocks that
    /// only older snapshots need are marked as removed there. That server would otherwise find their files and treat them as current data.
    async fn list_outdated_blocks(
        &self,
        tenant: &TenantId,
        named: &NamedObjects,
    ) -> anyhow::Result<Vec<StoredObjectMetadata>> {
        let backup = self.backup;
        let mut files = backup.bucket.list(&blocks_folder(tenant)).await?;
        // No retained snapshot contains the tenant, so all its blocks and its catalog are removed.
        if named.checksums.is_empty() {
            files.extend(backup.bucket.list(&format!("tenants/{tenant}/catalog/")).await?);
            return Ok(files);
        }
        let mut state = match &named.newest {
            Some(index) => index.catalog()?,
            None => CatalogState::default().into_backup_copy(),
        };
        let older = named.blocks.iter().filter(|block| !state.blocks.contains_key(block));
        state.removed = older.map(|block| (*block, 0)).collect::<BTreeMap<_, _>>();
        if backup.catalog.read_backup_copy(tenant).await?.as_ref() != Some(&state) {
            backup.catalog.write_backup_copy(tenant, &state).await?;
        }
        files.retain(|entry| parse_block_key(&entry.key).is_some_and(|block| !named.blocks.contains(&block)));
        Ok(files)
    }
}
