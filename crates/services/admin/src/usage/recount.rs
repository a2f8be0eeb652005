//! Updates the stored records of a tenant's usage per month. Any process can safely do this at any time.

use std::collections::BTreeSet;
use std::sync::Arc;

use async_trait::async_trait;
use flamelake_api::roles::{BlockThatMayLoseProfiles, DeletedProfiles, ProfileRemovalListener};
use flamelake_block::meta::Ulid;
use flamelake_catalog::{CatalogState, CatalogStore};
use flamelake_model::{DAY_MS, HOUR_MS, StatusError, TenantId, TenantLife, TimeRange};
use flamelake_object_storage::DocumentUpdate;
use futures::future::try_join_all;

use super::blocks::{BlockCounter, days_of, list_blocks_of_day, to_day};
use super::meters::Meters;
use super::statement::{DayUsage, FOLDER, Month, PendingRemoval, Statement, to_date};
use crate::changes::to_status;
use crate::service::AdminService;

/// How long after the end of a day its usage can still change. By then, its rows are in merged blocks and its usage counters are saved.
const SETTLING_MS: i64 = 4 * HOUR_MS;
/// How often a count is repeated because its blocks were replaced meanwhile.
const RECOUNTS_MAX: usize = 3;

/// The parameters of one run that counts a tenant's usage. They apply to each month that the run updates.
#[derive(Clone, Copy, Debug)]
struct Count<'a> {
    /// The usage counters of all days before `end_day` that are still stored.
    meters: &'a Meters,
    /// The first day that is not counted.
    end_day: i64,
    occasion: Occasion<'a>,
}

#[derive(Clone, Copy, Debug)]
enum Occasion<'a> {
    Routine,
    BeforeRemoval(&'a [BlockThatMayLoseProfiles]),
    AfterRemoval(&'a [BlockThatMayLoseProfiles]),
}

impl AdminService {
    /// Returns the first day whose usage can still change, in days since the Unix epoch.
    pub(crate) fn first_open_day(&self) -> i64 {
        (self.now_ms() - SETTLING_MS).div_euclid(DAY_MS)
    }

    /// Flushes the tenant's rows, and counts all profiles that were acknowledged before the call.
    pub(crate) async fn recount(&self, tenant: &TenantId) -> Result<(), StatusError> {
        let meters = self.read_meters(0..=i64::MAX, Some(tenant)).await?;
        self.flush(tenant).await?;
        self.count_days(tenant, &meters, i64::MAX).await
    }

    pub(crate) async fn flush(&self, tenant: &TenantId) -> Result<(), StatusError> {
        self.deps.ingesters.confirm().await.map_err(|(_, error)| error)?;
        let ingesters = self.deps.ingesters.all_ingesters();
        try_join_all(ingesters.iter().map(|member| member.api.flush(Some(tenant.clone())))).await?;
        Ok(())
    }

    /// Counts a tenant's usage on the days before `end_day`, and the bytes that it stores today. Only months that have blocks or usage
    /// counters are updated.
    pub(crate) async fn count_days(&self, tenant: &TenantId, meters: &Meters, end_day: i64) -> Result<(), StatusError> {
        let months = self.list_active_months(tenant, meters).await?;
        self.count_months(tenant, months, Count { meters, end_day, occasion: Occasion::Routine }).await
    }

    /// Counts the usage of a tenant whose blocks have all been deleted. The months of these blocks are unknown, so every month is updated.
    pub(crate) async fn count_erased(&self, tenant: &TenantId) -> Result<(), StatusError> {
        let meters = self.read_meters(0..=i64::MAX, Some(tenant)).await?;
        let mut months = self.list_active_months(tenant, &meters).await?;
        let folders = self.bucket.list_folders(FOLDER).await.map_err(to_status)?;
        months.extend(folders.iter().filter_map(|folder| Month::parse(folder)));
        let count = Count { meters: &meters, end_day: i64::MAX, occasion: Occasion::Routine };
        self.count_months(tenant, months, count).await
    }

    /// Counts a tenant's usage before or after `blocks` are removed. Only the months that these blocks cover are counted, so the cost does
    /// not grow with the age of the installation.
    async fn count_leaving(
        &self,
        tenant: &TenantId,
        blocks: &[BlockThatMayLoseProfiles],
        occasion: Occasion<'_>,
    ) -> Result<(), StatusError> {
        let days: BTreeSet<_> =
            blocks.iter().flat_map(|block| to_day(block.min_time_ns)..=to_day(block.max_time_ns)).collect();
        self.count_months_of_days(tenant, days, occasion).await
    }

    /// Counts the days in `range` on which a removal has begun, but whose count after it is missing.
    async fn finish_removals(&self, tenant: &TenantId, range: TimeRange) -> Result<(), StatusError> {
        let life = self.deps.directory.life_of(tenant);
        let in_range = range.start().0.div_euclid(DAY_MS)..=range.end().0.div_euclid(DAY_MS);
        let folders = self.bucket.list_folders(FOLDER).await.map_err(to_status)?;
        let months = folders.iter().filter_map(|folder| Month::parse(folder));
        let mut days = BTreeSet::new();
        for month in months.filter(|month| month.days().any(|day| in_range.contains(&day))).collect::<Vec<_>>() {
            let statement = self.read_statement(month, &life).await?.unwrap_or_default();
            let usage_of = |day: i64| statement.days.get(&to_date(day).to_string());
            days.extend(month.days().filter(|day| usage_of(*day).is_some_and(|usage| usage.removal.is_some())));
        }
        if days.is_empty() {
            return Ok(());
        }
        self.count_months_of_days(tenant, days, Occasion::Routine).await
    }

    async fn count_months_of_days(
        &self,
        tenant: &TenantId,
        days: BTreeSet<i64>,
        occasion: Occasion<'_>,
    ) -> Result<(), StatusError> {
        let first_open_day = self.first_open_day();
        let has_open_day = days.last().is_some_and(|day| *day >= first_open_day);
        let end_day = if has_open_day { i64::MAX } else { first_open_day };
        let meters = self.read_meters(0..=end_day - 1, Some(tenant)).await?;
        // The ingesters can hold unflushed rows only for recent days, so flush only if such a day is counted. If the flush fails, count the
        // existing blocks anyway.
        if has_open_day {
            self.flush(tenant).await.ok();
        }
        let months = days.into_iter().map(Month::from_day).collect();
        self.count_months(tenant, months, Count { meters: &meters, end_day, occasion }).await
    }

    async fn list_active_months(&self, tenant: &TenantId, meters: &Meters) -> Result<BTreeSet<Month>, StatusError> {
        let state = self.deps.catalog.load_without_periodic_listing(tenant).await.map_err(to_status)?;
        let life = self.deps.directory.life_of(tenant).to_string();
        let days_of_blocks = state.blocks.values().filter(|block| !block.is_hourly).flat_map(|block| days_of(block));
        let days_of_meters = meters.iter().filter(|(_, all)| all.0.contains_key(&life)).map(|(day, _)| *day);
        let today = (!state.blocks.is_empty()).then(|| self.today());
        Ok(days_of_blocks.chain(days_of_meters).chain(today).map(Month::from_day).collect())
    }

    async fn count_months(
        &self,
        tenant: &TenantId,
        months: BTreeSet<Month>,
        count: Count<'_>,
    ) -> Result<(), StatusError> {
        let life = &self.deps.directory.life_of(tenant);
        for month in months {
            let update = |before: Statement| async move {
                // Read the catalog after the month's usage record, not before. Otherwise this run could overwrite the record with counts
                // from an older catalog version than the record is based on.
                let before = &before;
                let count_month = |state: Arc<CatalogState>| async move {
                    if self.deps.directory.life_of(tenant) != *life {
                        let why =
                            format!("the tenant {tenant} was recreated while its usage was being counted: try again");
                        return Err(StatusError::unavailable(why));
                    }
                    self.count_month(life, &state, month, count, before.clone()).await
                };
                let after = count_live_blocks(&self.deps.catalog, tenant, count_month).await?;
                Ok(DocumentUpdate { new_content: (after.days != before.days).then_some(after), return_value: () })
            };
            self.deps.directory.statements(month, life).update(tenant, update).await?;
        }
        Ok(())
    }

    async fn count_month(
        &self,
        life: &TenantLife,
        state: &CatalogState,
        month: Month,
        count: Count<'_>,
        mut statement: Statement,
    ) -> Result<Statement, StatusError> {
        let counter = BlockCounter { bucket: &self.bucket, catalog: &self.deps.catalog };
        let life_name = life.to_string();
        for day in month.days() {
            let usage = statement.days.entry(to_date(day).to_string()).or_default();
            if day < count.end_day {
                let blocks = list_blocks_of_day(state, day);
                counter.recount_day(&life.tenant, day, &blocks, usage).await?;
                let leaving = count.occasion.list_leaving(usage.removal.take());
                usage.removal = PendingRemoval::from_blocks(&leaving, &blocks);
            }
            let metered = count.meters.get(&day).and_then(|all| all.0.get(&life_name));
            if let Some(metered) = metered.filter(|_| (statement.metered_before..count.end_day).contains(&day)) {
                for own in usage.services.values_mut() {
                    drop(std::mem::take(&mut own.metered));
                }
                for (service, work) in metered {
                    usage.service(service).metered.add(work);
                }
            }
            if day == self.today() {
                for own in usage.services.values_mut() {
                    own.stored_bytes = 0;
                }
                for (service, bytes) in counter.divide_bytes(&life.tenant, state).await? {
                    usage.service(&service).stored_bytes += bytes;
                }
                usage.has_stored_bytes = true;
            }
        }
        statement.days.retain(|_, usage| *usage != DayUsage::default());
        Ok(Statement { metered_before: self.first_open_day().min(count.end_day), ..statement })
    }
}

/// Runs `count` on the tenant's newest catalog. A slow count can outlast `catalog.delete-delay`, and then misses the files of blocks that were
/// merged meanwhile. So it is repeated if it is only an estimate, and some of its blocks have left the catalog.
async fn count_live_blocks<Counted: Future<Output = Result<Statement, StatusError>>>(
    catalog: &CatalogStore,
    tenant: &TenantId,
    count: impl Fn(Arc<CatalogState>) -> Counted,
) -> Result<Statement, StatusError> {
    let mut state = catalog.load_without_periodic_listing(tenant).await.map_err(to_status)?;
    for _ in 0..RECOUNTS_MAX {
        let statement = count(Arc::clone(&state)).await?;
        if !statement.days.values().any(|usage| usage.is_estimate) {
            return Ok(statement);
        }
        let newest = catalog.load_without_periodic_listing(tenant).await.map_err(to_status)?;
        if state.blocks.keys().all(|block| newest.blocks.contains_key(block)) {
            return Ok(statement);
        }
        state = newest;
    }
    count(state).await
}

impl Occasion<'_> {
    /// Returns the ids of the blocks whose removal is still pending once usage has been counted on this occasion. `before` has the blocks
    /// that were pending until now. `BeforeRemoval` adds its blocks to them, `AfterRemoval` takes its blocks out, and `Routine` changes
    /// nothing.
    fn list_leaving(self, before: Option<PendingRemoval>) -> BTreeSet<Ulid> {
        let mut leaving = before.unwrap_or_default().blocks;
        match self {
            Self::Routine => {}
            Self::BeforeRemoval(blocks) => leaving.extend(blocks.iter().map(|block| Ulid(block.id))),
            Self::AfterRemoval(blocks) => leaving.retain(|id| blocks.iter().all(|block| block.id != id.0)),
        }
        leaving
    }
}

/// Counts profiles for billing before a delete request or the retention removes them, because removed profiles are billed too. Billing must
/// not block the removal, so a failure is only reported.
#[async_trait]
impl ProfileRemovalListener for AdminService {
    async fn before_removal(&self, tenant: &TenantId, blocks: &[BlockThatMayLoseProfiles]) {
        self.record_outcome("usage", self.count_leaving(tenant, blocks, Occasion::BeforeRemoval(blocks)).await);
    }

    async fn after_removal(&self, tenant: &TenantId, blocks: &[BlockThatMayLoseProfiles]) {
        self.record_outcome("usage", self.count_leaving(tenant, blocks, Occasion::AfterRemoval(blocks)).await);
    }

    /// Erases nothing, because deleted profiles remain billed. But a crash may have prevented the count after their removal, and the delete
    /// is about to destroy the old blocks. Without that count, later pushes would take the place of the deleted ones on the bill.
    async fn erase(&self, tenant: &TenantId, deleted: &DeletedProfiles) -> Result<(), StatusError> {
        self.record_outcome("usage", self.finish_removals(tenant, deleted.range).await);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use flamelake_block::meta::{BlockMeta, FIRST_BLOCK_VERSION};
    use flamelake_catalog::{CatalogConfig, Commit};
    use flamelake_object_storage::Bucket;
    use flamelake_runtime::clock::SystemClock;
    use prometheus::Registry;

    use super::*;

    /// The catalog lists a block without files. Returns whether the count is an estimate.
    async fn count_missing_block(is_removed_meanwhile: bool) -> bool {
        let bucket = Bucket::in_memory();
        let catalog =
            CatalogStore::new(bucket.clone(), SystemClock::shared(), CatalogConfig::default(), &Registry::new());
        let (catalog, tenant) = (&catalog, &TenantId::anonymous());
        let ulid = catalog.generate_block_id(&CatalogState::default());
        let block =
            BlockMeta { version: FIRST_BLOCK_VERSION, ulid, tenant: tenant.to_string(), ..BlockMeta::default() };
        catalog.commit(tenant, Commit { add: vec![Arc::new(block)], ..Commit::default() }).await.unwrap();
        let counter = BlockCounter { bucket: &bucket, catalog };
        let count = |state: Arc<CatalogState>| async move {
            if is_removed_meanwhile && state.blocks.contains_key(&ulid) {
                catalog.commit(tenant, Commit { remove: vec![ulid], ..Commit::default() }).await.unwrap();
            }
            let mut usage = DayUsage::default();
            counter.recount_day(tenant, 0, &list_blocks_of_day(&state, 0), &mut usage).await?;
            Ok(Statement { days: [(to_date(0).to_string(), usage)].into(), ..Statement::default() })
        };
        count_live_blocks(catalog, tenant, count).await.unwrap().days.values().any(|usage| usage.is_estimate)
    }

    #[tokio::test]
    async fn a_block_that_leaves_the_catalog_during_a_count_is_not_taken_for_damage() {
        assert!(!count_missing_block(true).await);
        assert!(count_missing_block(false).await);
    }
}
