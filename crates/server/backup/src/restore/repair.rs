//! `flamelake admin blocks repair`: repairs the damaged blocks of one tenant, and restores nothing else
//! (docs/design/backup.md#repairing-a-block).

use std::collections::BTreeSet;

use anyhow::{Context as _, ensure};
use flamelake_admin::{TenantsAndTokensSnapshot, TenantsInRestoreTarget};
use flamelake_block::meta::{BlockMeta, Ulid};
use flamelake_model::TenantId;
use futures::future::LocalBoxFuture;

use super::plan::{Plan, RestoreMode};
use super::reconciler::Reconciler;
use super::transfer::{RestoreErrors, Transfer};
use super::{ChangesToUndo, RestoreRequest, Run};
use crate::place::PlaceKind;
use crate::{ProgressReporter, StorageOrBackup, format_timestamp};

/// The parameters of a repair. Servers may use the storage meanwhile.
#[derive(Debug)]
pub struct RepairRequest<'a> {
    /// The storage with the damaged blocks.
    pub storage: &'a StorageOrBackup,
    /// The backup that supplies the profiles which cannot be read. Without one, they are lost.
    pub backup: Option<&'a StorageOrBackup>,
    /// The tenant to repair.
    pub tenant: TenantId,
    /// The only block to check, or `None` for all blocks.
    pub block: Option<Ulid>,
    /// The flag `--at`: use the newest snapshot up to this time.
    pub at_ms: Option<i64>,
    /// Receives progress and events.
    pub report: ProgressReporter<'a>,
}

/// The result of a repair.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RepairCounts {
    /// The number of damaged blocks that were repaired or replaced.
    pub blocks: u64,
    /// The number of their profiles that could not be read, and were in no other copy either.
    pub lost: u64,
    /// The number of profiles that were brought back from the folder `damaged/`.
    pub recovered: u64,
}

impl<'a> RepairRequest<'a> {
    /// Repairs as much as possible. It is safe to interrupt a repair at any time, and to repeat it.
    pub fn run(self) -> LocalBoxFuture<'a, anyhow::Result<RepairCounts>> {
        Box::pin(async move {
            ensure!(
                self.storage.kind().await? == PlaceKind::Storage,
                "cannot repair, because --storage.* names a backup. To repair a backup, run `flamelake admin backup --verify`"
            );
            // A repair without a backup is a repair with an empty one.
            let empty = StorageOrBackup::temporary(&self.storage.clock)?;
            let restore = RestoreRequest {
                backup: self.backup.unwrap_or(&empty),
                storage: self.storage,
                tenants: BTreeSet::from([self.tenant.clone()]),
                new_name: None,
                at_ms: self.at_ms,
                undo: ChangesToUndo::default(),
                evidence_of_use: None,
                report: self.report,
            };
            let repair = async |run: &Run<'_>| Box::pin(self.repair(run)).await;
            restore.with_lease(Box::pin(restore.with_run(repair))).await
        })
    }

    async fn repair(&self, run: &Run<'_>) -> anyhow::Result<RepairCounts> {
        let Self { storage, tenant, .. } = self;
        self.check_names(run).await?;
        let plan = self.plan(run).await?;
        let directory = TenantsInRestoreTarget::open(&storage.bucket, &storage.clock).await?;
        let faults = RestoreErrors::new(self.report, tenant);
        let transfer = Transfer::new(run, &directory, &plan, plan.target.settings.clone(), &faults);
        let is_chosen = |block: Ulid| self.block.is_none_or(|chosen| chosen == block);

        transfer.adopt_interrupted_commit().await?;
        let reconciler = Reconciler::new(&transfer, BTreeSet::new()).await?;
        let mut counts =
            Box::pin(transfer.repair_blocks(&reconciler, &|meta: &BlockMeta| is_chosen(meta.ulid))).await?;
        for block in storage.list_kept_blocks(tenant).await?.into_iter().filter(|block| is_chosen(*block)) {
            counts.recovered += Box::pin(transfer.recover_kept_block(block)).await?;
        }
        ensure!(
            faults.is_empty() && run.backup_logs.damage.is_empty(),
            "the repair of {tenant} is incomplete: the lines marked FAILED say why"
        );
        Ok(counts)
    }

    /// Fails for a misspelt tenant or block, which would otherwise pass as intact.
    async fn check_names(&self, run: &Run<'_>) -> anyhow::Result<()> {
        let Self { storage, tenant, .. } = self;
        ensure!(
            !run.is_unused(tenant).await?,
            "{} has no data of the tenant {tenant}: check the name and the --storage.* flags",
            storage.name
        );
        let Some(block) = self.block else { return Ok(()) };
        let state = storage.catalog.load(tenant).await?;
        ensure!(
            state.blocks.contains_key(&block)
                || state.removed.contains_key(&block)
                || storage.list_kept_blocks(tenant).await?.contains(&block),
            "the tenant {tenant} has no block {block}: leave out the id to check all blocks"
        );
        Ok(())
    }

    async fn plan(&self, run: &Run<'_>) -> anyhow::Result<Plan> {
        let tenant = &self.tenant;
        if self.backup.is_none() {
            return run.plan_without_backup(tenant, None, Vec::new()).await;
        }
        let newest = *run.choose_versions(tenant).await?.first().context("the backup has no snapshot of the tenant")?;
        let stored = TenantsAndTokensSnapshot::read(&self.storage.bucket).await?;
        let plan = Box::pin(run.plan(tenant, newest, &stored, RestoreMode::Named)).await?;
        self.report.note(format!("{tenant}: using the snapshot of {}", format_timestamp(plan.snapshot.at_ms)));
        Ok(plan)
    }
}
