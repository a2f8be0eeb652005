//! Brings the statements of a tenant up to date. Any process can do so at any time.

use std::collections::BTreeSet;

use async_trait::async_trait;
use flamelake_api::roles::DerivedData;
use flamelake_catalog::CatalogState;
use flamelake_model::selector::Selector;
use flamelake_model::{DAY_MS, HOUR_MS, StatusError, TenantId, TenantLife, TimeRange, TimestampNs};
use futures::future::try_join_all;

use super::blocks::{ProfileCounts, days_of};
use super::meters::Meters;
use super::statement::{DayUsage, FOLDER, Month, Statement, to_date};
use crate::changes::to_status;
use crate::service::Admin;

/// By this long after its end, the rows of a day are in blocks and merged, and its meters are saved.
const SETTLING_MS: i64 = 4 * HOUR_MS;

impl Admin {
    pub(crate) fn first_open_day(&self) -> i64 {
        (self.now_ms() - SETTLING_MS).div_euclid(DAY_MS)
    }

    /// Counts everything that was acknowledged before the call.
    pub(crate) async fn recount(&self, tenant: &TenantId) -> Result<(), StatusError> {
        self.flush_and_count(tenant, BTreeSet::new()).await
    }

    async fn flush_and_count(&self, tenant: &TenantId, months: BTreeSet<Month>) -> Result<(), StatusError> {
        let meters = self.read_meters(0..=i64::MAX, Some(tenant)).await?;
        self.deps.ingesters.confirm().await.map_err(|(_, error)| error)?;
        try_join_all(self.deps.ingesters.all_for_admin().iter().map(|member| member.api.flush(Some(tenant.clone()))))
            .await?;
        self.count_days(tenant, &meters, i64::MAX, months).await
    }

    /// Lists the months in which any tenant has a statement.
    async fn list_months(&self) -> Result<BTreeSet<Month>, StatusError> {
        let months = self.bucket.list_folders(FOLDER).await.map_err(to_status)?;
        Ok(months.iter().filter_map(|it| Month::parse(it)).collect())
    }

    /// Counts all months, also those whose last blocks are gone. If profiles go and come between two counts, only the difference shows.
    pub(crate) async fn count_removed(&self, tenant: &TenantId) -> Result<(), StatusError> {
        let (months, meters) = (self.list_months().await?, self.read_meters(0..=i64::MAX, Some(tenant)).await?);
        self.count_days(tenant, &meters, i64::MAX, months).await
    }

    /// Counts the days before `end_day`, and the bytes that are stored today. `meters` has all days that are left.
    pub(crate) async fn count_days(
        &self,
        tenant: &TenantId,
        meters: &Meters,
        end_day: i64,
        mut months: BTreeSet<Month>,
    ) -> Result<(), StatusError> {
        let life = self.deps.directory.life_of(tenant);
        let (state, key) = (self.deps.catalog.load_unlisted(tenant).await.map_err(to_status)?, life.to_string());
        months.extend(
            state.blocks.values().filter(|block| !block.is_hourly).flat_map(|block| days_of(block)).map(Month::of),
        );
        months.extend(meters.iter().filter(|(_, all)| all.0.contains_key(&key)).map(|(day, _)| Month::of(*day)));
        months.extend((!state.blocks.is_empty()).then(|| Month::of(self.today())));
        let life = &life;
        for month in months {
            let count = |before: Statement| async move {
                // The catalog is read after the statement, so that a statement never goes back to an older version of the catalog.
                let state = self.deps.catalog.load_unlisted(tenant).await.map_err(to_status)?;
                if self.deps.directory.life_of(tenant) != *life {
                    let why = format!("the tenant {tenant} was created again during its count: try again");
                    return Err(StatusError::unavailable(why));
                }
                let after = self.count_month(life, &state, meters, (month, end_day), before.clone()).await?;
                Ok(((after.days != before.days).then_some(after), ()))
            };
            self.deps.directory.statements(month, life).update(tenant, count).await?;
        }
        Ok(())
    }

    async fn count_month(
        &self,
        life: &TenantLife,
        state: &CatalogState,
        meters: &Meters,
        (month, end_day): (Month, i64),
        mut statement: Statement,
    ) -> Result<Statement, StatusError> {
        let (tenant, key) = (&life.tenant, life.to_string());
        for day in month.days() {
            let usage = statement.days.entry(to_date(day).to_string()).or_default();
            let blocks = Vec::from_iter(
                state.blocks.values().map(|it| &**it).filter(|it| !it.is_hourly && days_of(it).contains(&day)),
            );
            let digest = blocks.iter().fold(0, |digest, block| digest ^ block.ulid.random() as u64);
            // A damaged block may have been restored since.
            if day < end_day && (std::mem::replace(&mut usage.digest, digest) != digest || usage.is_estimate) {
                let before = Vec::from_iter(
                    usage
                        .services
                        .iter_mut()
                        .map(|(name, own)| (name.clone(), std::mem::take(&mut own.stored_profiles))),
                );
                let ProfileCounts { services, is_estimate } = self.count_profiles(tenant, &blocks, day).await?;
                for (service, count) in services {
                    usage.service(&service).stored_profiles += count;
                }
                for (service, count) in before {
                    let own = usage.service(&service);
                    own.removed_profiles += count.saturating_sub(own.stored_profiles);
                    own.note_restored(count);
                }
                let has_removed = usage.services.values().any(|own| own.removed_profiles > 0);
                usage.is_estimate = is_estimate || (usage.is_estimate && has_removed);
            }
            let metered = meters.get(&day).and_then(|all| all.0.get(&key));
            if let Some(metered) = metered.filter(|_| (statement.metered_before..end_day).contains(&day)) {
                usage.services.values_mut().for_each(|own| drop(std::mem::take(&mut own.metered)));
                metered.iter().for_each(|(service, work)| usage.service(service).metered.add(work));
            }
            if day == self.today() {
                usage.services.values_mut().for_each(|own| own.stored_bytes = 0);
                self.divide_bytes(tenant, state)
                    .await?
                    .into_iter()
                    .for_each(|(service, bytes)| usage.service(&service).stored_bytes += bytes);
                usage.has_stored_bytes = true;
            }
        }
        statement.days.retain(|_, usage| *usage != DayUsage::default());
        Ok(Statement { metered_before: self.first_open_day().min(end_day), ..statement })
    }
}

/// Deleted and expired profiles were accepted all the same. Billing must not keep them from going, so a failure is only reported.
#[async_trait]
impl DerivedData for Admin {
    async fn before_rewrite(&self, tenant: &TenantId) {
        self.report("usage", self.count_removed(tenant).await);
    }

    async fn around_expiry(&self, tenant: &TenantId, newest_ns: i64) {
        let count = async {
            // The blocks that have just gone may have been the last of their month.
            let (end_day, months) = (self.first_open_day(), self.list_months().await?);
            // Only an open day can have rows in the ingesters. If they cannot flush, the blocks are counted all the same.
            if TimestampNs(newest_ns).to_ms().0.div_euclid(DAY_MS) >= end_day {
                let counted = self.flush_and_count(tenant, months).await;
                return if counted.is_ok() { counted } else { self.count_removed(tenant).await };
            }
            let meters = self.read_meters(0..=end_day - 1, Some(tenant)).await?;
            self.count_days(tenant, &meters, end_day, months).await
        };
        self.report("usage", count.await);
    }

    async fn erase(&self, tenant: &TenantId, _: &str, _: &Selector, _: TimeRange) -> Result<(), StatusError> {
        self.before_rewrite(tenant).await;
        Ok(())
    }
}
