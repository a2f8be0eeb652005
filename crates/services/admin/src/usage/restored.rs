//! Keeps restored profiles out of the bill. They were billed when they were pushed.
//!
//! Once blocks are merged, counting their profiles cannot distinguish restored profiles from new ones. So a restore records in advance how
//! many profiles it will add for each day and service. The next usage count marks that increase as restored.

use std::collections::BTreeSet;
use std::sync::Arc;

use flamelake_block::meta::BlockMeta;
use flamelake_catalog::{CatalogState, CatalogStore};
use flamelake_model::{DAY_MS, StatusError, TenantId, TenantLife, TimestampMs, error_for_client};
use flamelake_object_storage::Bucket;
use flamelake_runtime::boxed;

use super::blocks::{BlockCounter, days_of, list_blocks_of_day, read_ids};
use super::statement::{DayUsage, Month, Statement, to_date};
use super::tally::{Amount, ProfileCounts};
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
            gained.retain(|_, ids| ids.total().profiles > 0);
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
                    usage.announce_restore(service, ids.total());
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

    async fn count_stored(&self, state: &CatalogState, day: i64) -> Result<ProfileCounts, StatusError> {
        let counter = BlockCounter { bucket: &self.directory.bucket, catalog: &self.catalog };
        counter.count_profiles(&self.life.tenant, &list_blocks_of_day(state, day), day).await
    }
}

impl DayUsage {
    fn announce_restore(&mut self, service: &str, expected: Amount) {
        let usage = self.service(service);
        usage.profiles.restoring += expected.profiles;
        usage.received.restoring += expected.bytes;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each profile has 100 bytes.
    fn amount(profiles: u64) -> Amount {
        Amount { profiles, bytes: 100 * profiles }
    }

    fn shop(profiles: u64) -> ProfileCounts {
        ProfileCounts { services: [("shop".to_owned(), amount(profiles))].into(), is_estimate: false }
    }

    /// Simulates a restore that finds `stored` profiles and announces `restored` more.
    fn announce(usage: &mut DayUsage, stored: u64, restored: u64) {
        usage.record_losses(&shop(stored));
        usage.announce_restore("shop", amount(restored));
    }

    fn bill(mut usage: DayUsage, stored: u64) -> u64 {
        usage.set_stored(&shop(stored));
        let service = usage.service("shop");
        assert_eq!(service.received.billed(), 100 * service.profiles.billed());
        service.profiles.billed()
    }

    #[test]
    fn a_block_that_is_damaged_for_a_time_is_billed_once() {
        let mut usage = DayUsage::default();
        usage.set_stored(&shop(10));
        let without_sizes = [("shop".to_owned(), Amount { profiles: 10, bytes: 0 })];
        usage.set_stored(&ProfileCounts { services: without_sizes.into(), is_estimate: true });
        assert_eq!(bill(usage, 10), 10);
    }

    #[test]
    fn a_loss_that_no_count_has_seen_does_not_make_later_pushes_free() {
        let mut usage = DayUsage::default();
        usage.set_stored(&shop(10));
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
