//! Counts the profiles and bytes of each service in a tenant's blocks. It reads no samples.

use std::collections::{BTreeMap, HashMap};
use std::ops::RangeInclusive;

use flamelake_block::meta::BlockMeta;
use flamelake_block::reader::{BlockReader, PartitionDataToRead, ReadError};
use flamelake_catalog::{CatalogState, CatalogStore};
use flamelake_model::rows::ProfileRow;
use flamelake_model::{
    DAY_MS, ErrorCode, HasErrorCode as _, ProfileId, StatusError, TenantId, TimestampMs, TimestampNs, error_for_client,
};
use flamelake_object_storage::{Bucket, StorageError};
use flamelake_runtime::yield_to_other_tasks;
use tracing::warn;

use super::tally::{Amount, ProfileCounts};
use crate::changes::to_status;

/// Roughly the maximum number of profile ids in memory while counting. A day with more profiles is counted in several time ranges.
/// Duplicates of a profile have the same timestamp, so they fall into the same range and are still detected.
const ROWS_MAX: u64 = 2_000_000;

/// The size in which each profile was pushed, by its id. A size of 0 is unknown.
#[derive(Debug, Default)]
pub(super) struct Sizes(HashMap<ProfileId, u32>);

impl Sizes {
    /// Rows with the same id are one profile. One copy can lack its size, if it was pushed before the switch to storage format 4.
    fn add(&mut self, profiles: impl IntoIterator<Item = (ProfileId, u32)>) {
        for (id, bytes) in profiles {
            let known = self.0.entry(id).or_default();
            *known = bytes.max(*known);
        }
    }

    pub(super) fn total(&self) -> Amount {
        Amount { profiles: self.0.len() as u64, bytes: self.0.values().map(|bytes| u64::from(*bytes)).sum() }
    }
}

/// The rows of one service in a block, according to the catalog.
struct ServiceRows {
    service: String,
    samples: u64,
    profiles: u64,
}

/// Counts profiles and bytes in the blocks of a storage, for both servers and restores.
#[derive(Clone, Copy, Debug)]
pub(super) struct BlockCounter<'a> {
    pub(super) bucket: &'a Bucket,
    pub(super) catalog: &'a CatalogStore,
}

pub(super) fn to_day(time_ns: i64) -> i64 {
    TimestampNs(time_ns).to_ms().0.div_euclid(DAY_MS)
}

pub(super) fn days_of(block: &BlockMeta) -> RangeInclusive<i64> {
    to_day(block.min_time_ns)..=to_day(block.max_time_ns)
}

/// Returns the catalog's blocks that have individual profiles on `day`. Blocks whose profiles were replaced by hourly sums are excluded,
/// because they are not billed per profile.
pub(super) fn list_blocks_of_day(state: &CatalogState, day: i64) -> Vec<&BlockMeta> {
    let blocks = state.blocks.values().map(|block| &**block);
    blocks.filter(|block| !block.is_hourly && days_of(block).contains(&day)).collect()
}

impl BlockCounter<'_> {
    /// Counts the distinct profiles of a day and their sizes by service. A profile that was pushed twice counts once, even if no merge has removed the
    /// duplicate yet.
    pub(super) async fn count_profiles(
        &self,
        tenant: &TenantId,
        blocks: &[&BlockMeta],
        day: i64,
    ) -> Result<ProfileCounts, StatusError> {
        let mut counts = BTreeMap::<String, Amount>::new();
        let mut shards = BTreeMap::<_, Vec<&BlockMeta>>::new();
        let mut damaged = BTreeMap::new();
        // Group the blocks that can contain duplicates of the same profile. A block's shard is the subset of the tenant's services that it
        // holds, so only blocks with overlapping shards can share a profile. Each block is grouped under the widest shard among `blocks`
        // that contains its own.
        for block in blocks {
            let largest = blocks
                .iter()
                .map(|other| other.shard)
                .filter(|shard| shard.contains(block.shard))
                .min_by_key(|shard| shard.hash_prefix_length());
            shards.entry(largest).or_default().push(block);
        }
        for blocks in shards.into_values() {
            let parts = blocks.iter().map(|block| block.profile_count()).sum::<u64>().div_ceil(ROWS_MAX).max(1) as i64;
            for part in 0..parts {
                let [from, until] =
                    [part, part + 1].map(|part| TimestampMs(day * DAY_MS + DAY_MS * part / parts).to_ns().0);
                let mut ids = BTreeMap::<String, Sizes>::new();
                for block in blocks.iter().filter(|block| block.min_time_ns < until && from <= block.max_time_ns) {
                    match read_ids(self.bucket, tenant, block, [from, until - 1].map(TimestampNs)).await {
                        Ok(read) => {
                            for (service, more) in read {
                                ids.entry(service).or_default().add(more.0);
                            }
                        }
                        Err(
                            error @ (ReadError::Damaged { .. }
                            | ReadError::Storage { source: StorageError::NotFound { .. }, .. }),
                        ) => {
                            warn!(%tenant, error = &error as &dyn std::error::Error, "block {} is damaged or missing, so the usage report can only estimate how many profiles it holds", block.ulid);
                            damaged.insert(block.ulid, *block);
                        }
                        Err(error) => {
                            return Err(StatusError::unavailable(format!(
                                "cannot count the profiles of {tenant} for its usage report: {}",
                                error_for_client(&error)
                            )));
                        }
                    }
                }
                for (service, ids) in ids {
                    *counts.entry(service).or_default() += ids.total();
                }
            }
        }
        // The catalog has no counts per day, so attribute all profiles of a damaged block to its first day.
        for block in damaged.values().filter(|block| *days_of(block).start() == day) {
            let mut rest = block.profile_count();
            for ServiceRows { service, profiles, .. } in self.list_services(tenant, block).await? {
                counts.entry(service).or_default().profiles += profiles;
                rest = rest.saturating_sub(profiles);
            }
            counts.entry(String::new()).or_default().profiles += rest;
        }
        counts.retain(|_, count| count.profiles > 0);
        Ok(ProfileCounts { services: counts, is_estimate: !damaged.is_empty() })
    }

    /// Lists the services of a block with their row counts. The list is empty if the block's stored list of partitions is damaged.
    async fn list_services(&self, tenant: &TenantId, block: &BlockMeta) -> Result<Vec<ServiceRows>, StatusError> {
        let listed = match block.summary {
            Some(_) => match self.catalog.partition_list(tenant, block.ulid).await {
                Err(error) if error.code() == ErrorCode::DataLoss => None,
                listed => listed.map_err(to_status)?,
            },
            None => None,
        };
        let listed =
            listed.as_deref().unwrap_or_default().iter().map(|part| (&part.service.name, part.samples, part.profiles));
        let all = block.partitions.iter().map(|part| (&part.service_name, part.samples, part.profiles)).chain(listed);
        Ok(all
            .map(|(service, samples, profiles)| ServiceRows { service: service.clone(), samples, profiles })
            .collect())
    }

    /// Returns the stored bytes of each service. Services share a block's files, so its size is divided in proportion to their rows. The
    /// shares add up exactly.
    pub(super) async fn divide_bytes(
        &self,
        tenant: &TenantId,
        state: &CatalogState,
    ) -> Result<BTreeMap<String, u64>, StatusError> {
        let mut sizes = BTreeMap::<String, u64>::new();
        for block in state.blocks.values() {
            let mut bytes = block.bytes;
            let mut rows = block.sample_count() + block.profile_count();
            for ServiceRows { service, samples, profiles } in self.list_services(tenant, block).await? {
                let own_rows = rows.min(samples + profiles);
                let own = (u128::from(bytes) * u128::from(own_rows) / u128::from(rows.max(1))) as u64;
                *sizes.entry(service).or_default() += own;
                bytes -= own;
                rows -= own_rows;
            }
            *sizes.entry(String::new()).or_default() += bytes;
        }
        sizes.retain(|_, bytes| *bytes > 0);
        Ok(sizes)
    }
}

/// Returns the ids and sizes of each service's profiles between two inclusive times.
pub(super) async fn read_ids(
    bucket: &Bucket,
    tenant: &TenantId,
    block: &BlockMeta,
    [from, to]: [TimestampNs; 2],
) -> Result<BTreeMap<String, Sizes>, ReadError> {
    let mut ids = BTreeMap::<String, Sizes>::new();
    let mut reader = BlockReader::open(bucket.clone(), tenant, block.ulid).await?;
    let parts = reader.meta().partitions.iter().filter(|part| part.min_time_ns <= to.0 && from.0 <= part.max_time_ns);
    let parts: Vec<_> = parts.map(|partition| partition.part).collect();
    let needs = PartitionDataToRead { profiles: true, ..PartitionDataToRead::default() };
    for run in reader.group_partitions_for_read_ahead(&parts, needs)? {
        let _ahead = reader.read_ahead(run, needs).await?;
        for &part in run {
            let partition = &reader.meta().partitions[usize::from(part)];
            let own = ids.entry(partition.service_name.clone()).or_default();
            let series: Vec<_> = (0..partition.series as u32).collect();
            reader
                .read_profile_rows(part, &series, from, to, &mut |_, rows: &[ProfileRow]| {
                    own.add(rows.iter().map(|row| (row.id, row.received_bytes)))
                })
                .await?;
            reader.evict_partition(part);
            yield_to_other_tasks().await;
        }
    }
    Ok(ids)
}
