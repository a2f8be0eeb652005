//! One backup or restore: checks the target, reads the logs, and then copies the tenants.

use std::cell::Cell;
use std::collections::BTreeSet;

use anyhow::{bail, ensure};
use flamelake_catalog::CatalogState;
use flamelake_model::TenantId;
use futures::future::LocalBoxFuture;
use futures::stream::{self, StreamExt as _};

use crate::spool::Spool;
use crate::{Direction, Event, Transfer};

const TENANTS_AT_ONCE: usize = 4;

impl<'a> Transfer<'a> {
    /// Copies all that it can, and fails if it has reported any fault. It can be interrupted at any time, and run again.
    pub fn run(self) -> LocalBoxFuture<'a, anyhow::Result<()>> {
        Box::pin(async move {
            let (faults, forward) = (Cell::new(0), self.report);
            let report = |event: Event| {
                faults.update(|faults| faults + usize::from(matches!(event, Event::Fault(_))));
                forward(event);
            };
            let transfer = Transfer { report: &report, ..self };
            let tenants = transfer.copy_tenants().await?;
            ensure!(
                faults.get() == 0,
                "the copy is incomplete: correct what the lines with FAILED name, and run the command again"
            );
            if transfer.direction == Direction::Restore {
                transfer.target.end_restore(&tenants).await?;
            }
            Ok(())
        })
    }

    async fn copy_tenants(&self) -> anyhow::Result<BTreeSet<TenantId>> {
        if self.direction != Direction::Restore {
            self.target.begin_backup().await?;
        }
        let (spool, from_backup) = (&Spool::read_logs(self).await?, self.source.is_backup().await?);
        let tenants = self.choose_tenants(spool).await?;
        if self.direction == Direction::Restore {
            ensure!(!tenants.is_empty(), "the backup has no tenants: check the flags --backup.…");
            self.target.begin_restore(&tenants).await?;
        }
        // It comes first, so that a restored tenant never lacks its retention.
        self.copy_directory().await?;
        let copy = |tenant: TenantId| async move {
            (self.report)(match self.copy_and_verify(&tenant, spool, from_backup).await {
                Ok(CatalogState { blocks, .. }) => Event::Done {
                    tenant,
                    blocks: blocks.len(),
                    profiles: blocks.values().map(|meta| meta.profiles()).sum(),
                },
                Err(error) => Event::Fault(format!("{tenant}: {error:#}")),
            });
        };
        stream::iter(tenants.clone()).for_each_concurrent(TENANTS_AT_ONCE, copy).await;
        Ok(tenants)
    }

    async fn choose_tenants(&self, spool: &Spool) -> anyhow::Result<BTreeSet<TenantId>> {
        let all: BTreeSet<TenantId> =
            self.source.catalog.tenants().await?.into_iter().chain(spool.tenants.keys().cloned()).collect();
        if let Some(unknown) = self.tenants.difference(&all).next() {
            bail!("the source has no tenant {unknown}");
        } else if !self.tenants.is_empty() {
            return Ok(self.tenants.clone());
        } else if self.direction != Direction::Restore {
            // A storage can lack a tenant by mistake, which is what the backup is for.
            for tenant in self.target.catalog.tenants().await?.iter().filter(|tenant| !all.contains(tenant)) {
                (self.report)(Event::Note(format!(
                    "{tenant}: the storage no longer has this tenant, and its backup stays"
                )));
            }
        }
        Ok(all)
    }

    async fn copy_and_verify(
        &self,
        tenant: &TenantId,
        spool: &Spool,
        from_backup: bool,
    ) -> anyhow::Result<CatalogState> {
        if self.direction != Direction::Restore {
            return self.copy_tenant(tenant, spool, from_backup).await;
        }
        self.target.mark_restoring(tenant).await?;
        let state = self.copy_tenant(tenant, spool, from_backup).await?;
        ensure!(
            self.target.catalog.read_copy(tenant).await?.as_ref() == Some(&state),
            "its catalog differs after it was written"
        );
        self.verify_blocks(tenant, &state).await;
        Ok(state)
    }
}
