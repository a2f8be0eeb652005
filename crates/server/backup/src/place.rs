//! One end of a transfer, and the checks that keep a transfer from overwriting data that is in use.

use std::collections::BTreeSet;

use anyhow::{Context as _, ensure};
use bytes::Bytes;
use flamelake_catalog::CatalogStore;
use flamelake_journal::Segment;
use flamelake_model::TenantId;
use flamelake_object_storage::Bucket;

/// This empty object says that `flamelake admin backup` may remove objects here.
const BACKUP_MARK: &str = "flamelake-backup";
/// Has an empty object for each tenant of a restore that has not ended, so that it can be run again.
const RESTORING: &str = "restoring/";

/// The storage of servers, or a backup.
#[derive(Debug)]
pub struct Place {
    /// Its objects.
    pub bucket: Bucket,
    /// The catalogs in that bucket.
    pub catalog: CatalogStore,
}

impl Place {
    pub(crate) async fn is_backup(&self) -> anyhow::Result<bool> {
        Ok(self.bucket.head(BACKUP_MARK).await?.is_some() && !self.has_had_server().await?)
    }

    async fn has_had_server(&self) -> anyhow::Result<bool> {
        Ok(self.bucket.list_folders("").await?.iter().any(|folder| folder == "log" || folder == "server"))
    }

    /// Accepts a place that is empty or holds an earlier backup.
    pub(crate) async fn begin_backup(&self) -> anyhow::Result<()> {
        if self.is_backup().await? {
            return Ok(());
        }
        ensure!(
            !self.has_had_server().await? && self.catalog.tenants().await?.is_empty(),
            "the place for the backup holds the data of a server, or a plain copy of it: choose an empty folder, bucket or prefix"
        );
        Ok(self.bucket.put(BACKUP_MARK, Bytes::new()).await?)
    }

    /// Accepts a storage in which no log is open, and which has nothing of the tenants.
    pub(crate) async fn begin_restore(&self, tenants: &BTreeSet<TenantId>) -> anyhow::Result<()> {
        ensure!(
            self.bucket.head(BACKUP_MARK).await?.is_none(),
            "the storage to restore into is a backup: --storage.… names the target, and --backup.… the source"
        );
        self.refuse_open_logs().await?;
        for tenant in self.catalog.tenants().await?.iter().filter(|tenant| tenants.contains(tenant)) {
            let is_resumed =
                self.bucket.head(&restoring(tenant)).await?.is_some() && !self.catalog.has_commits(tenant).await?;
            ensure!(
                is_resumed || self.bucket.list(&tenant_folder(tenant)).await?.is_empty(),
                "the storage is in use: it already has data of tenant {tenant}. Restore into an empty storage, or name other tenants"
            );
        }
        Ok(())
    }

    pub(crate) async fn mark_restoring(&self, tenant: &TenantId) -> anyhow::Result<()> {
        Ok(self.bucket.put(&restoring(tenant), Bytes::new()).await?)
    }

    pub(crate) async fn end_restore(&self, tenants: &BTreeSet<TenantId>) -> anyhow::Result<()> {
        Ok(self.bucket.delete_all(&tenants.iter().map(restoring).collect::<Vec<_>>()).await?)
    }

    /// Logs on a disk are left to the caller, who can take the lock of their folder.
    async fn refuse_open_logs(&self) -> anyhow::Result<()> {
        let entries = self.bucket.list("log/").await?;
        let segments = entries.iter().filter_map(|entry| entry.key.rsplit_once('/'));
        let segments: Vec<_> = segments.filter(|(_, name)| name.parse::<u64>().is_ok()).collect();
        for (log, last) in segments.chunk_by(|a, b| a.0 == b.0).filter_map(<[_]>::last) {
            let in_use = || {
                format!(
                    "the storage is in use: {log} is open. Stop all servers cleanly, or restore into an empty storage"
                )
            };
            ensure!(
                Segment::is_tombstone(&self.bucket.get(&format!("{log}/{last}")).await.with_context(in_use)?),
                in_use()
            );
        }
        Ok(())
    }
}

fn restoring(tenant: &TenantId) -> String {
    format!("{RESTORING}{tenant}")
}

pub(crate) fn tenant_folder(tenant: &TenantId) -> String {
    format!("tenants/{tenant}/")
}
