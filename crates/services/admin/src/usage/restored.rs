//! Keeps restored profiles out of the bill. They were billed when they were pushed.
//!
//! Once blocks are merged, counting their profiles cannot distinguish restored profiles from new ones. So a restore records in advance how
//! many profiles it will add for each day and service. The next usage count marks that increase as restored.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use flamelake_block::meta::BlockMeta;
use flamelake_catalog::{CatalogState, CatalogStore};
use flamelake_model::{DAY_MS, StatusError, TenantId, TenantLife, TimestampMs, error_for_client};
use flamelake_object_storage::Bucket;
use flamelake_runtime::boxed;

use super::blocks::{BlockCounter, days_of, list_blocks_of_day, read_ids};
use super::statement::{DayUsage, Month, Statement, to_date};
use crate::changes::to_status;
use crate::directory::TenantDirectory;

/// Records the blocks of a restore in the tenant's usage statements, so that their profiles are not billed again.
#[derive(Debug)]
pub struct RestoreBillingExempter {
    directory: Arc<TenantDirectory>,
    catalog: Arc<CatalogStore>,
    life: TenantLife,
    /// The days for which this restore has already recorded the profiles of a block.
    begun_days: BTreeSet<i64>,
}

impl RestoreBillingExempter {
    pub(crate) fn new(directory: Arc<TenantDirectory>, catalog: Arc<CatalogStore>, life: TenantLife) -> Self {
        Self { directory, catalog, life, begun_days: BTreeSet::new() }
    }

    /// Records the profiles of a block that is about to be restored. Call it before the block is committed. The block's files are read from
    /// the tenant `source_tenant` in `source_bucket`, and `target_catalog` is the catalog that will receive it.
    #[boxed]
    pub async fn exempt_block_from_billing(
        &mut self,
        source_bucket: &Bucket,
        source_tenant: &TenantId,
        block: &BlockMeta,
        target_catalog: &CatalogState,
    ) -> Result<(), StatusError> {
        // Skip a block whose profiles were replaced by one sum per hour, because such sums are not billed as profiles.
        if block.is_hourly || block.profile_count() == 0 {
            return Ok(());
        }
        for day in days_of(block) {
            let times =
                [TimestampMs(day * DAY_MS).to_ns(), TimestampMs((day + 1) * DAY_MS - 1).last_ns_of_millisecond()];
            let failed = |error| {
                StatusError::unavailable(format!(
                    "cannot count the profiles of a restored block: {}",
                    error_for_client(&error)
                ))
            };
            let mut gained = read_ids(source_bucket, source_tenant, block, times).await.map_err(failed)?;
            gained.retain(|_, ids| !ids.is_empty());
            if gained.is_empty() {
                continue;
            }
            let stored =
                if self.begun_days.insert(day) { Some(self.count_stored(target_catalog, day).await?) } else { None };
            let credit = |statement: &mut Statement| {
                let usage = statement.days.entry(to_date(day).to_string()).or_default();
                if let Some(stored) = &stored {
                    usage.record_losses(stored);
                }
                for (service, ids) in &gained {
                    usage.service(service).restoring_profiles += ids.len() as u64;
                }
                Ok(())
            };
            self.directory.statements(Month::from_day(day), &self.life).update_with(&self.life.tenant, credit).await?;
        }
        Ok(())
    }

    /// Records that a repair has replaced `damaged` without some of its profiles, which stay on the bill. Otherwise as many later pushes for
    /// the same day would be free. The next usage count may come too late for that, and skips a month that has no blocks left.
    #[boxed]
    pub async fn record_lost_profiles(&self, damaged: &BlockMeta) -> Result<(), StatusError> {
        if damaged.is_hourly {
            return Ok(());
        }
        let tenant = &self.life.tenant;
        let state = self.catalog.load(tenant).await.map_err(to_status)?;
        for day in days_of(damaged) {
            let stored = self.count_stored(&state, day).await?;
            let record = |statement: &mut Statement| {
                if let Some(usage) = statement.days.get_mut(&to_date(day).to_string()) {
                    usage.record_losses(&stored);
                }
                Ok(())
            };
            self.directory.statements(Month::from_day(day), &self.life).update_with(tenant, record).await?;
        }
        Ok(())
    }

    async fn count_stored(&self, state: &CatalogState, day: i64) -> Result<BTreeMap<String, u64>, StatusError> {
        let counter = BlockCounter { bucket: &self.directory.bucket, catalog: &self.catalog };
        Ok(counter.count_profiles(&self.life.tenant, &list_blocks_of_day(state, day), day).await?.services)
    }
}

impl DayUsage {
    /// Records the profiles that the day has lost since its last count, so that they do not cancel out against profiles that a restore or a
    /// push adds next. `stored` is the number of profiles per service that are in blocks now.
    fn record_losses(&mut self, stored: &BTreeMap<String, u64>) {
        // The keys of `self.services` can differ from the names in `stored`: long names are shortened, and services above the limit share
        // one entry. `set_stored` applies these rules, so run it on a copy to get the new counts under matching keys.
        let mut counted = self.clone();
        counted.set_stored(stored.clone());
        for (name, service) in &mut self.services {
            let now = counted.services[name].stored_profiles;
            // Fewer profiles are stored than at the last usage count, so record the difference as removed. If blocks are being removed
            // right now, the count that follows their removal records it instead.
            if now < service.stored_profiles && self.removal.is_none() {
                service.removed_profiles += service.stored_profiles - now;
                service.stored_profiles = now;
            }
            // The count may have grown since it was last recorded. Record only the profiles that an earlier restore was expected to add. The
            // rest were pushed, and are recorded when the day is next counted.
            service.stored_profiles += service.note_restored(now.saturating_sub(service.stored_profiles));
            // Any profiles that are still expected now belong to an earlier restore that was interrupted. Reset their number, because that
            // restore will not add them.
            service.restoring_profiles = 0;
        }
        self.digest = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shop(count: u64) -> BTreeMap<String, u64> {
        [("shop".to_owned(), count)].into()
    }

    /// Simulates a restore that finds `stored` profiles and announces `restored` more.
    fn announce(usage: &mut DayUsage, stored: u64, restored: u64) {
        usage.record_losses(&shop(stored));
        usage.service("shop").restoring_profiles += restored;
    }

    fn bill(mut usage: DayUsage, stored: u64) -> u64 {
        usage.set_stored(shop(stored));
        let service = usage.service("shop");
        service.stored_profiles + service.removed_profiles - service.restored_profiles
    }

    #[test]
    fn a_loss_that_no_count_has_seen_does_not_make_later_pushes_free() {
        let mut usage = DayUsage::default();
        usage.set_stored(shop(10));
        announce(&mut usage, 6, 4);
        assert_eq!(bill(usage, 10 + 3), 13);
    }

    #[test]
    fn an_interrupted_restore_is_credited_once() {
        let mut usage = DayUsage::default();
        // The first run has added 5 of the 7 announced profiles.
        announce(&mut usage, 0, 7);
        announce(&mut usage, 5, 2);
        assert_eq!(bill(usage, 7 + 3), 3);
    }
}
