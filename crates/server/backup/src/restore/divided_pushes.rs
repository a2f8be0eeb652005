//! Keeps the series of one push in one block (docs/design/backup.md#pushes-stay-whole).
//!
//! Labels on samples divide a push into several series, of which a delete or a damage may remove only some. Queries count a push once per
//! block, so rates and averages would be wrong if its restored series stayed in a block of their own. The live block with the rest of the
//! push is called its *host*.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use anyhow::{Context as _, bail};
use flamelake_block::meta::{BlockMeta, Ulid};
use flamelake_catalog::delete_objects::{DELETE_REQUEST_FILE_NAME, DELETION_APPLIED_FILE_NAME};
use flamelake_catalog::{
    BACKUP_RESTORE_LOG_NAME_PREFIX, RemovalReason, estimate_disk_bytes, is_non_final_block_of_flush,
};
use flamelake_compactor::BlockRewrite;
use flamelake_model::rows::ProfileRow;
use flamelake_model::{Labels, ProfileId, label_name};

use super::deletes::group_by_delete;
use super::reconciler::{BlockMoved, Reconciler, Window, group_services, is_near, period_of, read_rows};
use super::rewrite::ROWS_BYTES_MAX;
use super::snapshot::LocatedBlock;
use super::transfer::Transfer;
use crate::index::IndexEntry;
use crate::layout::ATTEMPTS_MAX;
use crate::objects::is_not_found;

/// Profile ids by the labels of their series.
pub(super) type Profiles = BTreeMap<Labels, Vec<ProfileId>>;

/// The profiles whose pushes have other series in the block `host`.
#[derive(Debug)]
pub(super) struct DividedPushes {
    pub(super) host: Arc<BlockMeta>,
    pub(super) profiles: Profiles,
}

/// A merge that makes pushes whole again.
#[derive(Debug)]
struct Join {
    host: Arc<BlockMeta>,
    restored: Vec<Arc<BlockMeta>>,
}

/// What all series of one push and profile type have in common: the service, the type, the time and the id.
type Push<'a> = (&'a str, &'a str, i64, ProfileId);

fn to_push<'a>(series: &'a Labels, row: &ProfileRow) -> Push<'a> {
    let service = series.value_or_empty(label_name::SERVICE_NAME);
    (service, series.value_or_empty(label_name::PROFILE_TYPE), row.time_ns, row.id)
}

fn can_be_joined(block: &BlockMeta) -> bool {
    !block.is_hourly && !is_non_final_block_of_flush(block)
}

impl Reconciler<'_> {
    /// Finds the hosts of the profiles of `block`, or only of the `chosen` ones. Profiles that have no host are left out.
    pub(super) async fn find_hosts(
        &self,
        block: &LocatedBlock,
        chosen: Option<&Profiles>,
    ) -> anyhow::Result<Vec<DividedPushes>> {
        for _ in 1..ATTEMPTS_MAX {
            match Box::pin(self.try_to_find_hosts(block, chosen)).await {
                Err(error) if error.is::<BlockMoved>() => {}
                outcome => return outcome,
            }
        }
        Box::pin(self.try_to_find_hosts(block, chosen)).await
    }

    async fn try_to_find_hosts(
        &self,
        block: &LocatedBlock,
        chosen: Option<&Profiles>,
    ) -> anyhow::Result<Vec<DividedPushes>> {
        let mut hosts = self.list_stored_blocks(None).await?;
        hosts.retain(|host| {
            host.meta.ulid != block.meta.ulid && can_be_joined(&host.meta) && is_near(&block.meta, &host.meta)
        });
        if hosts.is_empty() || !can_be_joined(&block.meta) {
            return Ok(Vec::new());
        }
        let mut divided = BTreeMap::<usize, Profiles>::new();
        for services in group_services(&block.open().await?.meta) {
            let window = Window { services: &services, period: period_of(&block.meta) };
            let own =
                read_rows(block, window, &|series| chosen.is_none_or(|chosen| chosen.contains_key(series))).await?;
            let mut stored = Vec::new();
            for host in &hosts {
                stored.push(self.read_stored_rows(host, window, &|_| true).await?);
            }
            let host_by_push = index_pushes(&stored);
            for (series, rows) in &own {
                let ids = chosen.map(|chosen| chosen[series].iter().collect::<HashSet<_>>());
                for row in rows.iter().filter(|row| ids.as_ref().is_none_or(|ids| ids.contains(&row.id))) {
                    // The same series in two blocks is a retried push, which a later merge removes.
                    let host = host_by_push.get(&to_push(series, row)).filter(|(_, other)| *other != series);
                    if let Some((host, _)) = host {
                        divided.entry(*host).or_default().entry(series.clone()).or_default().push(row.id);
                    }
                }
            }
        }
        Ok(divided
            .into_iter()
            .map(|(host, profiles)| DividedPushes { host: Arc::clone(&hosts[host].meta), profiles })
            .collect())
    }
}

/// Takes the rows of several blocks. Returns for each push the index of a block that has it, and one of its series there.
fn index_pushes(blocks: &[Vec<(Labels, Vec<ProfileRow>)>]) -> HashMap<Push<'_>, (usize, &Labels)> {
    let mut pushes = HashMap::new();
    for (block, stored) in blocks.iter().enumerate() {
        for (series, rows) in stored {
            pushes.extend(rows.iter().map(|row| (to_push(series, row), (block, series))));
        }
    }
    pushes
}

impl Transfer<'_> {
    /// Merges restored blocks into their hosts. It goes by the stored blocks alone, so it also completes an interrupted restore.
    pub(super) async fn join_divided_pushes(&self, reconciler: &Reconciler<'_>) -> anyhow::Result<()> {
        if !self.plan.target.has_blocks() {
            return Ok(());
        }
        let mut failure = None;
        for _ in 0..ATTEMPTS_MAX {
            let joins = Box::pin(self.plan_joins(reconciler)).await?;
            if joins.is_empty() {
                return Ok(());
            }
            self.check_deletes_have_rewritten().await?;
            for join in joins {
                // The compactor may merge the same blocks and delete their files. The next attempt then finds what is left to do.
                match Box::pin(self.join(&join)).await {
                    Err(error) if self.is_outdated(&join).await? => failure = Some(error),
                    joined => joined.context("cannot merge the restored profiles with the rest of their pushes")?,
                }
            }
        }
        Err(failure.unwrap_or_else(|| BlockMoved.into()))
    }

    async fn plan_joins(&self, reconciler: &Reconciler<'_>) -> anyhow::Result<Vec<Join>> {
        let wanted = reconciler.list_blocks();
        let is_restored = |block: &BlockMeta| {
            block.log_ranges.iter().any(|range| range.log.starts_with(BACKUP_RESTORE_LOG_NAME_PREFIX))
                && wanted.iter().any(|source| is_near(&source.meta, block))
        };
        let mut joins = BTreeMap::<Ulid, Join>::new();
        let mut joined = BTreeSet::new();
        for block in reconciler.list_stored_blocks(None).await? {
            if !is_restored(&block.meta) || joins.contains_key(&block.meta.ulid) {
                continue;
            }
            let hosts = match reconciler.find_hosts(&block, None).await {
                // A merge has replaced the block, and the cleanup has deleted it.
                Err(error) if is_not_found(&error) => continue,
                found => found?,
            };
            // A block takes part in only one merge at a time.
            let is_free = |host: &Arc<BlockMeta>| host.shard == block.meta.shard && !joined.contains(&host.ulid);
            if let Some(host) = hosts.into_iter().map(|divided| divided.host).find(is_free) {
                joined.insert(block.meta.ulid);
                joins.entry(host.ulid).or_insert(Join { host, restored: Vec::new() }).restored.push(block.meta);
            }
        }
        Ok(joins.into_values().collect())
    }

    /// Fails while a delete is rewriting blocks. Until it has finished, rows from before it must not be merged with later ones.
    async fn check_deletes_have_rewritten(&self) -> anyhow::Result<()> {
        let objects = self.run.request.storage.list_deletes(&self.target.tenant).await?;
        for (id, files) in group_by_delete(objects.into_iter().map(IndexEntry::from_listing)) {
            if files.contains_key(DELETE_REQUEST_FILE_NAME) && !files.contains_key(DELETION_APPLIED_FILE_NAME) {
                bail!(
                    "cannot merge the restored profiles with the rest of their pushes, because the delete request {id} is still deleting \
                     profiles. Wait until `flamelake admin delete show {id}` reports the state `purging`, and then run the command again"
                );
            }
        }
        Ok(())
    }

    async fn join(&self, Join { host, restored }: &Join) -> anyhow::Result<()> {
        let storage = self.run.request.storage;
        let tenant = &self.target.tenant;
        let bytes = restored.iter().chain([host]).map(|meta| estimate_disk_bytes(meta)).sum();
        self.run.make_room_for_replacement(bytes).await?;
        self.check_life().await?;
        let sources: Vec<_> = [host].into_iter().chain(restored).map(|meta| meta.ulid).collect();
        let state = storage.catalog.load(tenant).await?;
        let rewrite = BlockRewrite {
            bucket: &storage.bucket,
            tenant,
            // Earlier deletes spare the restored rows only in a block that counts as merged.
            source: &BlockMeta { level: host.level.max(1), ..BlockMeta::clone(host) },
            result: storage.catalog.generate_replacement_block_id(&state, &sources),
            is_format_2: state.supports_sharded_blocks(),
            rows_bytes_max: ROWS_BYTES_MAX,
        };
        let merged: Vec<_> = rewrite.merge_with(&sources[1..]).await?.into_iter().collect();
        storage.catalog.replace_blocks(tenant, &sources, merged, RemovalReason::Merged).await?;
        Ok(())
    }

    async fn is_outdated(&self, Join { host, restored }: &Join) -> anyhow::Result<bool> {
        let state = self.run.request.storage.catalog.load(&self.target.tenant).await?;
        Ok(restored.iter().chain([host]).any(|meta| !state.blocks.contains_key(&meta.ulid)))
    }
}
