//! Decides which damaged blocks of the target a restore replaces, and keeps their files (docs/design/backup.md#damaged-blocks).

use std::collections::{BTreeMap, HashSet};

use anyhow::ensure;
use flamelake_block::meta::BlockMeta;
use flamelake_block::writer::block_folder;
use flamelake_catalog::damaged_blocks_folder;
use flamelake_model::{ProfileId, label_name};
use futures::stream::{self, StreamExt as _, TryStreamExt as _};

use super::census::{Census, Window, group_services, is_near, period_of, read_rows};
use super::plan::Scope;
use super::snapshot::LocatedBlock;
use super::transfer::Transfer;
use super::{OBJECTS_AT_ONCE, RestoreRequest};
use crate::format_timestamp;
use crate::objects::is_missing_or_damaged;

/// At most so many services are named in a note.
const SERVICES_NAMED_MAX: usize = 10;

/// A live block of the target that cannot be read completely, and whose profiles the snapshot has, all or some.
#[derive(Debug)]
pub(super) struct DamagedBlock {
    pub(super) block: LocatedBlock,
    /// Its profiles that the snapshot lacks, by service. `None` if they cannot be listed.
    lost: Option<BTreeMap<String, LostProfiles>>,
}

/// The profiles of one service that only a damaged block has.
#[derive(Clone, Copy, Debug)]
struct LostProfiles {
    count: usize,
    first_ns: i64,
    last_ns: i64,
}

impl Transfer<'_> {
    /// Repairs the damaged blocks that the snapshot has under the same id, by writing their files again.
    pub(super) async fn repair_in_place(&self, census: &Census<'_>) -> anyhow::Result<()> {
        let state = self.run.request.storage.catalog.load(&self.target.tenant).await?;
        let is_live =
            |block: &&LocatedBlock| block.tenant == self.target.tenant && state.blocks.contains_key(&block.meta.ulid);
        let repair = async |block: &LocatedBlock| match self.copy_under_own_id(block).await {
            Err(error) if is_missing_or_damaged(&error) => {
                self.faults.add_block(block.meta.ulid, &error);
                Ok(())
            }
            copied => copied,
        };
        let blocks = stream::iter(census.list_blocks().into_iter().filter(is_live));
        blocks.map(repair).buffer_unordered(OBJECTS_AT_ONCE).try_collect().await
    }

    /// Returns the damaged blocks that must leave the catalog when their profiles are restored. Queries would count the profiles twice.
    pub(super) async fn list_blocks_to_replace(&self, census: &Census<'_>) -> anyhow::Result<Vec<DamagedBlock>> {
        let mut to_replace = Vec::new();
        for block in census.find_damaged_blocks().await? {
            let id = block.meta.ulid;
            let lost = match self.find_lost_profiles(&block).await {
                Err(error) if is_missing_or_damaged(&error) => None,
                found => found?,
            };
            let lost_count = lost.as_ref().map(|lost| lost.values().map(|profiles| profiles.count as u64).sum::<u64>());
            if lost_count == Some(block.meta.profile_count()) {
                self.unrelated_damage.borrow_mut().insert(id);
                self.run.request.report.note(format!(
                    "{}: block {id} is damaged in the storage, and the snapshot has none of its profiles: see docs/runbooks/storage.md#flamelakeblockdamaged",
                    self.target.tenant
                ));
                continue;
            }
            ensure!(
                self.plan.scope == Scope::All,
                "cannot undo the delete, because block {id} is damaged in the storage: restore the tenant without --undo first"
            );
            to_replace.push(DamagedBlock { block, lost });
        }
        Ok(to_replace)
    }

    /// Compares the profile ids of a damaged block with those of the snapshot. Returns `None` if sums are involved, which have other ids.
    async fn find_lost_profiles(
        &self,
        damaged: &LocatedBlock,
    ) -> anyhow::Result<Option<BTreeMap<String, LostProfiles>>> {
        let sources =
            Vec::from_iter(self.plan.snapshot.blocks.iter().filter(|block| is_near(&block.meta, &damaged.meta)));
        if damaged.meta.is_hourly || sources.iter().any(|block| block.meta.is_hourly) {
            return Ok(None);
        }
        let mut lost = BTreeMap::new();
        for services in group_services(&damaged.open().await?.meta) {
            let window = Window { services: &services, period: period_of(&damaged.meta) };
            let mut backed_up = BTreeMap::<_, HashSet<ProfileId>>::new();
            for source in &sources {
                for (series, rows) in read_rows(source, window, &|_| true).await? {
                    backed_up.entry(series).or_default().extend(rows.iter().map(|row| row.id));
                }
            }
            for (series, rows) in read_rows(damaged, window, &|_| true).await? {
                let service = series.value_or_empty(label_name::SERVICE_NAME);
                for row in rows.iter().filter(|row| backed_up.get(&series).is_none_or(|ids| !ids.contains(&row.id))) {
                    let none = LostProfiles { count: 0, first_ns: row.time_ns, last_ns: row.time_ns };
                    lost.entry(service.to_owned()).or_insert(none).add(row.time_ns);
                }
            }
        }
        Ok(Some(lost))
    }

    /// Copies what is left of a block to the tenant's folder for damaged blocks, where no cleanup deletes it. Returns the original keys.
    pub(super) async fn keep_files(&self, damaged: &DamagedBlock) -> anyhow::Result<Vec<String>> {
        let RestoreRequest { storage, .. } = self.run.request;
        let folder = block_folder(&self.target.tenant, damaged.block.meta.ulid);
        let keys = Vec::from_iter(storage.bucket.list(&folder).await?.into_iter().map(|file| file.key));
        for key in &keys {
            let copy = key.replacen(&folder, &self.folder_for_damaged(&damaged.block.meta), 1);
            storage.bucket.copy(key, &copy).await?;
        }
        Ok(keys)
    }

    /// Tells the operator that a block was replaced, and which of its profiles are gone.
    pub(super) fn report_replacement(&self, DamagedBlock { block, lost }: &DamagedBlock) {
        let meta = &block.meta;
        let loss = match lost {
            Some(lost) if lost.is_empty() => format!("The backup had all its {} profiles", meta.profile_count()),
            Some(lost) => describe_loss(lost, meta.profile_count()),
            None => format!(
                "It had {} profiles from {}, which cannot be listed. The backup does not have those that were pushed after {}",
                meta.profile_count(),
                describe_period(meta.min_time_ns, meta.max_time_ns),
                format_timestamp(self.plan.snapshot.at_ms)
            ),
        };
        self.run.request.report.note(format!(
            "{}: the damaged block {} was replaced, and its files are kept in {}. {loss}",
            self.target.tenant,
            meta.ulid,
            self.folder_for_damaged(meta)
        ));
    }

    fn folder_for_damaged(&self, meta: &BlockMeta) -> String {
        format!("{}{}/", damaged_blocks_folder(&self.target.tenant), meta.ulid)
    }
}

impl LostProfiles {
    fn add(&mut self, time_ns: i64) {
        self.count += 1;
        self.first_ns = self.first_ns.min(time_ns);
        self.last_ns = self.last_ns.max(time_ns);
    }
}

fn describe_loss(lost: &BTreeMap<String, LostProfiles>, all_profiles: u64) -> String {
    let describe = |(service, profiles): (&String, &LostProfiles)| {
        format!("{} of {service:?} from {}", profiles.count, describe_period(profiles.first_ns, profiles.last_ns))
    };
    let mut parts = Vec::from_iter(lost.iter().take(SERVICES_NAMED_MAX).map(describe));
    if lost.len() > SERVICES_NAMED_MAX {
        parts.push(format!("and those of {} more services", lost.len() - SERVICES_NAMED_MAX));
    }
    let count: usize = lost.values().map(|profiles| profiles.count).sum();
    format!("The backup did not have {count} of its {all_profiles} profiles: {}", parts.join(", "))
}

fn describe_period(first_ns: i64, last_ns: i64) -> String {
    format!("{} to {}", format_timestamp(first_ns / 1_000_000), format_timestamp(last_ns / 1_000_000))
}
