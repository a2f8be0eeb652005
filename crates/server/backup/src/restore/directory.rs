//! Restores the tenants, tokens and usage records as part of a full restore (docs/design/backup.md#the-directory).

use std::collections::BTreeSet;

use anyhow::{Context as _, bail};
use flamelake_admin::{RollbackOutcome, TenantsAndTokensRollback, TenantsAndTokensSnapshot};
use flamelake_model::{ErrorCode, TenantId};
use futures::stream::{self, StreamExt as _, TryStreamExt as _};

use super::{RestoreRequest, Run};
use crate::format_timestamp;
use crate::index::IndexEntry;
use crate::manifest::{DIRECTORY, Manifest, Part};
use crate::objects::is_missing_or_damaged;

const CHANGES: &str = "admin/changes/";
const BILLS: &str = "admin/bills/";
const DOCUMENTS_AT_ONCE: usize = 16;

/// The tenants, tokens and usage records that a full restore writes to the storage.
#[derive(Debug)]
pub(super) struct WantedDirectory {
    pub(super) records: TenantsAndTokensSnapshot,
    /// The objects to copy: the usage records as of the chosen snapshot, and the change history of tenants and tokens as of the newest
    /// snapshot.
    pub(super) documents: Vec<IndexEntry>,
    /// Whether the list of tenants and tokens is damaged in every snapshot of the backup. `records` then has the tenants' settings, but no
    /// tokens.
    pub(super) is_damaged: bool,
}

/// The list of tenants and tokens in one snapshot, with the objects that hold its change history and the usage records.
#[derive(Clone, Debug, Default)]
struct DirectorySnapshot {
    records: TenantsAndTokensSnapshot,
    documents: Vec<IndexEntry>,
}

/// Whether an object is a change or belongs to a closed month. A restore of an earlier snapshot takes back neither.
fn is_permanent(document: &IndexEntry) -> bool {
    document.key.starts_with(CHANGES) || document.key.starts_with(BILLS)
}

impl Run<'_> {
    pub(super) async fn roll_back_directory(
        &self,
        chosen: &Manifest,
        newest: &Manifest,
    ) -> anyhow::Result<WantedDirectory> {
        let RestoreRequest { undo, report, .. } = self.request;
        let now = self.read_newest_directory(newest).await?;
        let is_damaged = now.is_none();
        if is_damaged {
            // Report the fault but go on: tokens can be created again, whereas profiles cannot.
            report.fault("the tenants and tokens are damaged in all snapshots".to_owned());
        }
        let mut now = now.unwrap_or_default();
        let mut then = match &chosen.directory {
            Some(part) => self.read_directory_if_intact(part).await?.unwrap_or_else(|| now.clone()),
            None => DirectorySnapshot::default(),
        };
        add_named_tenants(&mut then.records, chosen);
        add_named_tenants(&mut now.records, newest);

        let roll_back = TenantsAndTokensRollback {
            then: &then.records,
            now: &now.records,
            tenants: &chosen.tenant_ids().collect(),
            undone_tenants: &undo.tenants,
            undone_tokens: &undo.tokens,
        };
        let RollbackOutcome { tenants_and_tokens: records, notes } = roll_back.compute_outcome()?;
        for note in notes {
            report.note(note);
        }
        let documents = self.choose_documents(then.documents, now.documents).await?;
        Ok(WantedDirectory { records, documents, is_damaged })
    }

    /// Returns the newest readable list of tenants and tokens in the backup. It is the best record of which tokens have been revoked.
    async fn read_newest_directory(&self, newest: &Manifest) -> anyhow::Result<Option<DirectorySnapshot>> {
        let Some(newest_part) = &newest.directory else { return Ok(Some(DirectorySnapshot::default())) };
        let versions = self.history.list_versions(DIRECTORY).into_iter().rev();
        let versions = versions.filter(|version| version.manifest.installation == newest.installation);
        let mut parts: Vec<_> = versions.map(|version| version.part).collect();
        // As a fallback, read the tenants and tokens of the last backup run from the paths that servers use, without the snapshot's index.
        // They can still be verified, because each stored change contains its own checksum.
        let layout = Part::default();
        let is_last_installation = self.history.manifests.last().is_some_and(|last| last.number == newest.number);
        if is_last_installation && !newest_part.index.is_empty() {
            parts.insert(usize::from(!self.history.is_newest_damaged()), &layout);
        }
        for (position, part) in parts.into_iter().enumerate() {
            let Some(directory) = self.read_directory_if_intact(part).await? else { continue };
            if position > 0 && !part.index.is_empty() {
                let time = format_timestamp(part.at_ms);
                self.request.report.note(format!(
                    "revocations, suspensions and removals after {time} are not in the backup: repeat them"
                ));
            }
            return Ok(Some(directory));
        }
        Ok(None)
    }

    async fn read_directory_if_intact(&self, part: &Part) -> anyhow::Result<Option<DirectorySnapshot>> {
        match self.history.read_directory(part).await {
            Ok((records, documents)) => Ok(Some(DirectorySnapshot { records, documents })),
            Err(error) if is_missing_or_damaged(&error) => {
                self.request.report.note(format!("a copy of the tenants and tokens is damaged: {error:#}"));
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }

    /// Chooses which usage records, and which recorded changes to tenants and tokens, to restore. `then` lists these objects in the chosen
    /// snapshot, and `now` in the newest snapshot.
    ///
    /// Returns those of `then`, plus the later changes in `now`. If any later change is damaged, all later changes are left out.
    async fn choose_documents(
        &self,
        mut then: Vec<IndexEntry>,
        now: Vec<IndexEntry>,
    ) -> anyhow::Result<Vec<IndexEntry>> {
        let objects = self.request.backup.objects_of(DIRECTORY);
        let known: BTreeSet<_> = then.iter().map(|document| &document.key).collect();
        let later = now.iter().filter(|document| is_permanent(document) && !known.contains(&document.key));
        let verified = stream::iter(later).map(|change| Box::pin(objects.verify(change)));
        match verified.buffer_unordered(DOCUMENTS_AT_ONCE).try_collect::<()>().await {
            Ok(()) => {
                then.retain(|document| !is_permanent(document));
                then.extend(now.into_iter().filter(is_permanent));
            }
            Err(error) if is_missing_or_damaged(&error) => self.request.report.note(format!(
                "the audit trail after this snapshot is damaged and is not restored, so the next backup needs another location or --replace: {error:#}"
            )),
            Err(error) => return Err(error),
        }
        Ok(then)
    }

    /// Returns the list of tenants and tokens that the destination had independently of this restore. Returns `None` if it has no list, or
    /// if its list came from this backup or from an interrupted restore.
    pub(super) async fn read_own_directory(
        &self,
        wanted: &WantedDirectory,
    ) -> anyhow::Result<Option<TenantsAndTokensSnapshot>> {
        let RestoreRequest { storage, backup, .. } = self.request;
        let Some(last) = storage.bucket.list(CHANGES).await?.pop() else { return Ok(None) };
        if let Some(change) = wanted.documents.iter().find(|document| document.key == last.key)
            && backup.objects_of(DIRECTORY).read(change).await? == storage.bucket.get(&last.key).await?
        {
            return Ok(None);
        }
        match TenantsAndTokensSnapshot::read(&storage.bucket).await {
            Err(error) if error.code == ErrorCode::DataLoss => {
                bail!(
                    "cannot restore, because the destination storage already contains a damaged list of tenants and tokens. \
                     Point the --storage.* flags to an empty bucket or folder, and run the restore again"
                )
            }
            read => Ok(Some(read?).filter(|own| !own.has_same_tenants_and_tokens(&wanted.records))),
        }
    }

    pub(super) async fn write_directory(&self, chosen: &Manifest, wanted: &WantedDirectory) -> anyhow::Result<()> {
        let RestoreRequest { storage, backup, report, .. } = self.request;
        let objects = backup.objects_of(DIRECTORY);
        let copy = async |document: &IndexEntry| {
            Box::pin(objects.copy(document, &storage.bucket, &document.key, *report)).await.map(drop)
        };
        let copies = stream::iter(&wanted.documents).map(copy).buffer_unordered(DOCUMENTS_AT_ONCE);
        copies.try_collect::<()>().await.context("the restore is incomplete: cannot copy the list of tenants, the tokens and the usage records from the backup")?;
        let action = format!("restore the snapshot of {}", format_timestamp(chosen.at_ms));
        Ok(wanted.records.write_to_bucket(&storage.bucket, &storage.clock, &action).await?)
    }
}

/// Adds the tenant settings from `manifest` to `records`. A backup of selected tenants does not copy the list of tenants and tokens, so
/// `records` may be older than the manifest, or empty.
fn add_named_tenants(records: &mut TenantsAndTokensSnapshot, manifest: &Manifest) {
    for tenant in manifest.tenant_ids() {
        let part = &manifest.tenants[tenant.as_str()];
        let is_newer = manifest.directory.as_ref().is_none_or(|directory| directory.at_ms < part.at_ms);
        if is_newer || !records.has_tenant(&tenant) {
            records.set_tenant_settings(&tenant, &part.settings);
        }
    }
    for (name, life) in &manifest.erased {
        if let Ok(tenant) = TenantId::parse(name) {
            records.mark_tenant_erased(&tenant, *life);
        }
    }
}
