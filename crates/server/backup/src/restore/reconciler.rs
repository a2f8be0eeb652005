//! Reads the profile rows of a snapshot's blocks and of the target tenant, so that they can be compared. A profile counts as stored
//! only in a block whose files all have their checksums, because a query needs all of them.
//!
//! The comparison runs twice: first to find the profiles to add, and afterwards to verify the result.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use anyhow::bail;
use flamelake_block::meta::{BlockMeta, RowTimeBounds, Ulid, WriteAheadLogRange};
use flamelake_block::reader::{BlockReader, PartitionDataToRead};
use flamelake_model::rows::ProfileRow;
use flamelake_model::{HOUR_MS, Labels, TimeRange, TimestampNs, hourly};
use futures::stream::{self, StreamExt as _, TryStreamExt as _};

use super::OBJECTS_AT_ONCE;
use super::comparison::{ComparedRows, Comparison, Purpose, Row, Rows, Tally};
use super::deletes::Delete;
use super::plan::Scope;
use super::profile_set::ProfileSet;
use super::snapshot::LocatedBlock;
use super::transfer::Transfer;
use crate::layout::ATTEMPTS_MAX;
use crate::objects::is_missing_or_damaged;

/// The services of a block are compared in groups of about this many profiles, which bounds the memory. A larger service is one group.
const GROUP_PROFILES: u64 = 250_000;
const HOUR_NS: i64 = HOUR_MS * 1_000_000;

/// Compares the profiles of one snapshot with those of the tenant that is being restored.
#[derive(Debug)]
pub(super) struct Reconciler<'a> {
    transfer: &'a Transfer<'a>,
    /// Temporary blocks with those rows of the destination tenant that are so far stored only in write-ahead logs.
    logged: Vec<LocatedBlock>,
    /// The live blocks of the target that are incomplete or damaged. Their profiles do not count as stored.
    unreadable: RefCell<BTreeSet<Ulid>>,
    /// Rows before this time are older than the target's retention period, in Unix nanoseconds.
    retained_from_ns: i64,
}

/// The services and the time period to read from each block for one comparison.
#[derive(Clone, Copy, Debug)]
pub(super) struct Window<'a> {
    pub(super) services: &'a BTreeSet<String>,
    pub(super) period: RowTimeBounds,
}

/// The error for a block of the target that was merged and deleted while it was being read. The comparison is then retried.
#[derive(Debug, thiserror::Error)]
#[error("the tenant's blocks kept changing while they were compared with the snapshot: run the command again")]
pub(super) struct BlockMoved;

impl<'a> Reconciler<'a> {
    /// Prepares the comparison of a snapshot with the destination tenant. `damaged` lists blocks of that tenant that are known to be
    /// unreadable.
    pub(super) async fn new(transfer: &'a Transfer<'a>, damaged: BTreeSet<Ulid>) -> anyhow::Result<Self> {
        let storage = transfer.run.request.storage;
        let target = &transfer.target.tenant;
        let mut state = storage.catalog.load_and_detect_lost_commits(target).await?.as_ref().clone();
        let logged = transfer.run.build_logged_blocks(&transfer.run.storage_logs, target, &mut state).await?;
        let retention_ns = transfer.settings.retention().and_then(|retention| i64::try_from(retention.as_nanos()).ok());
        let retained_from_ns = retention_ns.map_or(i64::MIN, |retention_ns| storage.clock.unix_nanos() - retention_ns);
        Ok(Self { transfer, logged, unreadable: RefCell::new(damaged), retained_from_ns })
    }

    /// Verifies the chosen blocks of the target, and returns the damaged ones.
    pub(super) async fn find_damaged_blocks(
        &self,
        is_chosen: &dyn Fn(&BlockMeta) -> bool,
    ) -> anyhow::Result<Vec<LocatedBlock>> {
        let mut stored = self.list_stored_blocks(None).await?;
        stored.retain(|stored| is_chosen(&stored.meta));
        let verify = async |block: LocatedBlock| match self.verify_stored_block(&block).await {
            Err(error) if error.is::<BlockMoved>() => Ok(None),
            verified => verified.map(|is_intact| (!is_intact).then_some(block)),
        };
        let damaged: Vec<_> = stream::iter(stored).map(verify).buffered(OBJECTS_AT_ONCE).try_collect().await?;
        Ok(damaged.into_iter().flatten().collect())
    }

    /// Records that the files of a damaged block were written again.
    pub(super) fn note_repaired(&self, block: Ulid) {
        self.unreadable.borrow_mut().remove(&block);
    }

    /// Removes those of a damaged block's `profiles` that an intact block of the target has too. An interrupted restore of release 0.5.0
    /// could leave such duplicates.
    pub(super) async fn remove_stored(&self, damaged: &BlockMeta, profiles: &mut ProfileSet) -> anyhow::Result<()> {
        let services = profiles.list_services();
        let window = Window { services: &services, period: period_of(damaged) };
        let mut remove = async || {
            for stored in self.list_stored_blocks(None).await? {
                if overlaps(&stored.meta, window.period) && stored.meta.shard.overlaps(damaged.shard) {
                    profiles.remove(&self.read_stored_rows(&stored, window, &|_| true).await?);
                }
            }
            anyhow::Ok(())
        };
        for _ in 1..ATTEMPTS_MAX {
            match remove().await {
                Err(error) if error.is::<BlockMoved>() => {}
                outcome => return outcome,
            }
        }
        remove().await
    }

    /// Checks every byte of one of the target's blocks, unless this restore has already done so. Returns whether the block is intact.
    async fn verify_stored_block(&self, block: &LocatedBlock) -> anyhow::Result<bool> {
        let id = block.meta.ulid;
        if self.transfer.verified_blocks.borrow().contains(&id) {
            return Ok(true);
        }
        let verify = async {
            BlockReader::open(block.place.bucket.clone(), &block.tenant, id).await?;
            block.open().await?.verify().await
        };
        match verify.await {
            Ok(_) => {
                self.transfer.verified_blocks.borrow_mut().insert(id);
                Ok(true)
            }
            Err(error) if is_missing_or_damaged(&error) => self.note_unreadable(block).await.map(|()| false),
            Err(error) => Err(error),
        }
    }

    /// Records that one of the target's blocks cannot be read. Fails with [`BlockMoved`] if it is just not live any more.
    async fn note_unreadable(&self, block: &LocatedBlock) -> anyhow::Result<()> {
        let state = block.place.catalog.load(&block.tenant).await?;
        if !state.blocks.contains_key(&block.meta.ulid) {
            bail!(BlockMoved);
        }
        self.unreadable.borrow_mut().insert(block.meta.ulid);
        Ok(())
    }

    /// Lists the blocks of the snapshot that may contain rows to restore.
    pub(super) fn list_blocks(&self) -> Vec<&'a LocatedBlock> {
        let plan = self.transfer.plan;
        let may_match = |block: &LocatedBlock| {
            plan.deletes.iter().any(|delete| delete.is_named && delete.predicate.may_match(&block.meta))
        };
        plan.snapshot.blocks.iter().filter(|block| plan.scope == Scope::All || may_match(block)).collect()
    }

    /// Counts how many of the snapshot's profiles the destination tenant should have, and how many of these it actually has.
    pub(super) async fn count(&self) -> anyhow::Result<Tally> {
        let compare = async |block: &'a LocatedBlock| (block, Box::pin(self.compare(block, None)).await);
        let mut comparisons = stream::iter(self.list_blocks()).map(compare).buffer_unordered(OBJECTS_AT_ONCE);
        let mut tally = Tally::default();
        while let Some((block, outcome)) = comparisons.next().await {
            match outcome {
                Ok(comparison) if self.transfer.displaced_blocks.borrow().contains(&block.meta.ulid) => {
                    tally.add(&comparison.tally.into_displaced());
                }
                Ok(comparison) => tally.add(&comparison.tally),
                // The block cannot be read, so take its number of profiles from the catalog. They count as expected and not found.
                Err(error) if is_missing_or_damaged(&error) => {
                    self.transfer.faults.add_block(block.meta.ulid, &error);
                    tally.expected += block.meta.profile_count();
                }
                Err(error) => return Err(error),
            }
        }
        self.report_unreadable().await?;
        Ok(tally)
    }

    async fn report_unreadable(&self) -> anyhow::Result<()> {
        let request = self.transfer.run.request;
        let target = &self.transfer.target.tenant;
        let state = request.storage.catalog.load(target).await?;
        for block in self.unreadable.borrow().iter().filter(|block| state.blocks.contains_key(block)) {
            // Queries may count some of its profiles beside the restored ones.
            let why = format!("block {block} is damaged in the storage, and was not repaired: run the command again");
            self.transfer.faults.add(&block.to_string(), &why);
        }
        Ok(())
    }

    /// Compares one block of the snapshot with the tenant that is being restored, to find the profiles that the tenant lacks.
    ///
    /// `own_flushes` is the range of log segments under which this restore has committed its blocks so far. The compactor may already have
    /// merged their profiles into one sum per hour. Such sums are ignored: they come from other blocks of the snapshot, so they cannot
    /// contain rows of `block`.
    pub(super) async fn compare(
        &self,
        block: &LocatedBlock,
        own_flushes: Option<&WriteAheadLogRange>,
    ) -> anyhow::Result<Comparison> {
        let description = block.open().await?.meta;
        let mut comparison = Comparison::new(self.retained_from_ns);
        'groups: for services in group_services(&description) {
            for _ in 0..ATTEMPTS_MAX {
                match Box::pin(self.read_sides(block, &services, own_flushes)).await {
                    Err(error) if error.is::<BlockMoved>() => {}
                    sides => {
                        comparison.add(&sides?);
                        continue 'groups;
                    }
                }
            }
            bail!(BlockMoved);
        }
        Ok(comparison)
    }

    async fn read_sides(
        &self,
        block: &LocatedBlock,
        services: &BTreeSet<String>,
        own_flushes: Option<&WriteAheadLogRange>,
    ) -> anyhow::Result<ComparedRows> {
        let exact = period_of(&block.meta);
        let hours = to_whole_hours(exact);
        let is_near = |other: &&LocatedBlock| is_near(&block.meta, &other.meta);
        let stored_blocks = self.list_stored_blocks(own_flushes).await?;
        let stored_blocks: Vec<_> = stored_blocks.iter().filter(is_near).collect();
        // Single profiles are matched by their series and id. If the snapshot or the target tenant has hourly sums, all rows of the same
        // hours must be compared.
        let has_sums = block.meta.is_hourly || stored_blocks.iter().any(|stored| stored.meta.is_hourly);
        let window = Window { services, period: if has_sums { hours } else { exact } };

        let mut sides = ComparedRows::default();
        self.read_snapshot_rows(block, window, &mut sides.block).await?;
        for stored in stored_blocks.into_iter().filter(|stored| overlaps(&stored.meta, window.period)) {
            let is_needed = |series: &Labels| has_sums || sides.block.contains_key(series);
            for (series, rows) in self.read_stored_rows(stored, window, &is_needed).await? {
                let rows = rows.iter().map(|row| to_row(&series, row, Purpose::Unaffected)).collect::<Vec<_>>();
                sides.stored.entry(series).or_default().extend(rows);
            }
        }
        if has_sums {
            let others = self.transfer.plan.snapshot.blocks.iter().filter(|other| other.meta.ulid != block.meta.ulid);
            for neighbour in others.filter(is_near) {
                match self.read_snapshot_rows(neighbour, window, &mut sides.neighbours).await {
                    // Ignore a damaged neighbouring block here. The damage is reported when that block itself is compared.
                    Err(error) if is_missing_or_damaged(&error) => {}
                    read => read?,
                }
            }
        }
        Ok(sides)
    }

    pub(super) async fn list_stored_blocks(
        &self,
        own_flushes: Option<&WriteAheadLogRange>,
    ) -> anyhow::Result<Vec<LocatedBlock>> {
        let storage = self.transfer.run.request.storage;
        let target = &self.transfer.target.tenant;
        let state = storage.catalog.load(target).await?;
        let is_own = |meta: &BlockMeta| {
            let is_in = |own: &WriteAheadLogRange| {
                meta.log_ranges.iter().all(|range| range.log == own.log && own.from <= range.from)
            };
            meta.is_hourly && !meta.log_ranges.is_empty() && own_flushes.is_some_and(is_in)
        };
        let unreadable = self.unreadable.borrow();
        let live = state.blocks.values().filter(|meta| !unreadable.contains(&meta.ulid) && !is_own(meta));
        Ok(live.map(|meta| LocatedBlock::new(storage, target, meta)).chain(self.logged.iter().cloned()).collect())
    }

    /// Reads the rows of one of the target's blocks. A damaged block counts as empty, so that its profiles are restored.
    pub(super) async fn read_stored_rows(
        &self,
        block: &LocatedBlock,
        window: Window<'_>,
        is_needed: &dyn Fn(&Labels) -> bool,
    ) -> anyhow::Result<Vec<(Labels, Vec<ProfileRow>)>> {
        if !self.verify_stored_block(block).await? {
            return Ok(Vec::new());
        }
        match read_rows(block, window, is_needed).await {
            Err(error) if is_missing_or_damaged(&error) => self.note_unreadable(block).await.map(|()| Vec::new()),
            read => read,
        }
    }

    /// Reads rows of the snapshot, and decides for each whether the target must have it.
    async fn read_snapshot_rows(
        &self,
        block: &LocatedBlock,
        window: Window<'_>,
        into: &mut Rows,
    ) -> anyhow::Result<()> {
        let plan = self.transfer.plan;
        for (series, rows) in read_rows(block, window, &|_| true).await? {
            let list_ranges = |is_chosen: fn(&Delete) -> bool| -> Vec<TimeRange> {
                let deletes = plan.deletes.iter().filter(|delete| is_chosen(delete) && delete.reaches(&block.meta));
                deletes.filter_map(|delete| delete.predicate.time_range_to_delete(&block.meta, &series)).collect()
            };
            let applied = list_ranges(Delete::is_applied);
            let named = list_ranges(|delete| delete.is_named);
            let judge = |row: &ProfileRow| {
                let is_in = |ranges: &[TimeRange]| ranges.iter().any(|range| range.contains(TimestampNs(row.time_ns)));
                match (is_in(&applied), is_in(&named)) {
                    (true, true) => Purpose::Withheld,
                    (true, false) => Purpose::Deleted,
                    (false, false) if plan.scope == Scope::Undone => Purpose::Unaffected,
                    (false, _) => Purpose::Wanted,
                }
            };
            let rows: Vec<_> = rows.iter().map(|row| to_row(&series, row, judge(row))).collect();
            into.entry(series).or_default().extend(rows);
        }
        Ok(())
    }
}

pub(super) async fn read_rows(
    block: &LocatedBlock,
    window: Window<'_>,
    is_needed: &dyn Fn(&Labels) -> bool,
) -> anyhow::Result<Vec<(Labels, Vec<ProfileRow>)>> {
    let mut reader = BlockReader::open(block.place.bucket.clone(), &block.tenant, block.meta.ulid).await?;
    let partitions =
        reader.meta().partitions.iter().filter(|partition| window.services.contains(&partition.service_name));
    let parts: Vec<_> = partitions.map(|partition| partition.part).collect();
    let needs = PartitionDataToRead { profiles: true, ..PartitionDataToRead::default() };
    let from = TimestampNs(window.period.first_ns);
    let to = TimestampNs(window.period.last_ns);

    let mut found = Vec::new();
    for run in reader.group_partitions_for_read_ahead(&parts, needs)? {
        let _ahead = reader.read_ahead(run, needs).await?;
        for &part in run {
            let entries = reader.read_partition_series(part).await?;
            let numbered = (0..).zip(entries.iter());
            let series: Vec<_> =
                numbered.filter(|(_, entry)| is_needed(&entry.labels)).map(|(number, _)| number).collect();
            let mut collect = |number: u32, rows: &[ProfileRow]| {
                found.push((entries[number as usize].labels.clone(), rows.to_vec()));
            };
            reader.read_profile_rows(part, &series, from, to, &mut collect).await?;
            reader.evict_partition(part);
        }
    }
    Ok(found)
}

fn to_row(series: &Labels, row: &ProfileRow, purpose: Purpose) -> Row {
    // A very large hourly sum is stored as several rows, and only the first row has the number of profiles. Count each of the others as one
    // profile, so that the check notices if one is missing.
    let profiles = hourly::summarise_pushes_in_row(row, hourly::is_series_of_hourly_sums(series)).pushes.max(1);
    Row { id: row.id, time_ns: row.time_ns, total: row.total, profiles, purpose }
}

pub(super) fn group_services(block: &BlockMeta) -> Vec<BTreeSet<String>> {
    // Add up the profiles by service name, because a block can store a large service in several partitions.
    let mut sizes = BTreeMap::<&str, u64>::new();
    for partition in &block.partitions {
        *sizes.entry(&partition.service_name).or_default() += partition.profiles;
    }
    let mut groups = Vec::new();
    let mut group = BTreeSet::new();
    let mut group_profiles = 0;
    for (service, profiles) in sizes {
        if group_profiles + profiles > GROUP_PROFILES && !group.is_empty() {
            groups.push(std::mem::take(&mut group));
            group_profiles = 0;
        }
        group.insert(service.to_owned());
        group_profiles += profiles;
    }
    groups.extend((!group.is_empty()).then_some(group));
    groups
}

/// Whether two blocks can hold the same profile, singly or in an hourly sum.
pub(super) fn is_near(block: &BlockMeta, other: &BlockMeta) -> bool {
    overlaps(other, to_whole_hours(period_of(block))) && other.shard.overlaps(block.shard)
}

pub(super) fn period_of(block: &BlockMeta) -> RowTimeBounds {
    RowTimeBounds { first_ns: block.min_time_ns, last_ns: block.max_time_ns }
}

fn overlaps(block: &BlockMeta, period: RowTimeBounds) -> bool {
    block.min_time_ns <= period.last_ns && period.first_ns <= block.max_time_ns
}

fn to_whole_hours(period: RowTimeBounds) -> RowTimeBounds {
    let start_of_hour = |time_ns: i64| time_ns.saturating_sub(time_ns.rem_euclid(HOUR_NS));
    RowTimeBounds {
        first_ns: start_of_hour(period.first_ns),
        last_ns: start_of_hour(period.last_ns).saturating_add(HOUR_NS - 1),
    }
}
