//! Brings the statements of a tenant up to date. Any process can do so at any time.

use std::collections::BTreeSet;

use async_trait::async_trait;
use flamelake_api::roles::DerivedData;
use flamelake_catalog::CatalogState;
use flamelake_model::selector::Selector;
use flamelake_model::{DAY_MS, HOUR_MS, StatusError, TenantId, TimeRange};
use futures::future::try_join_all;

use super::blocks::days_of;
use super::meters::Meters;
use super::statement::{DayUsage, FOLDER, Month, Statement, to_date};
use crate::changes::to_status;
use crate::service::Admin;

const ATTEMPTS_MAX: usize = 8;
/// By this long after its end, the rows of a day are in blocks and merged, and its meters are saved.
const SETTLING_MS: i64 = 4 * HOUR_MS;

impl Admin {
    pub(crate) fn first_open_day(&self) -> i64 {
        (self.now_ms() - SETTLING_MS).div_euclid(DAY_MS)
    }

    /// Counts everything that was acknowledged before the call.
    pub(crate) async fn recount(&self, tenant: &TenantId) -> Result<(), StatusError> {
        let meters = self.read_meters(0..=i64::MAX, Some(tenant)).await?;
        self.deps.ingesters.confirm().await.map_err(|(_, error)| error)?;
        try_join_all(self.deps.ingesters.all_for_admin().iter().map(|member| member.api.flush(Some(tenant.clone()))))
            .await?;
        self.count_days(tenant, &meters, i64::MAX, BTreeSet::new()).await
    }

    /// Counts all months, also those whose last blocks are gone. If profiles go and come between two counts, only the difference shows.
    pub(crate) async fn count_removed(&self, tenant: &TenantId) -> Result<(), StatusError> {
        let months = self.bucket.list_folders(FOLDER).await.map_err(to_status)?;
        let (meters, months) = (
            self.read_meters(0..=i64::MAX, Some(tenant)).await?,
            months.iter().filter_map(|it| Month::parse(it)).collect(),
        );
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
        let state = self.deps.catalog.load_unlisted(tenant).await.map_err(to_status)?;
        months.extend(
            state.blocks.values().filter(|block| !block.is_hourly).flat_map(|block| days_of(block)).map(Month::of),
        );
        months.extend(
            meters.iter().filter(|(_, all)| all.0.contains_key(tenant.as_str())).map(|(day, _)| Month::of(*day)),
        );
        months.extend((!state.blocks.is_empty()).then(|| Month::of(self.today())));
        'months: for month in months {
            for _ in 0..ATTEMPTS_MAX {
                let (id, before) = self.statements(month).newest(tenant).await?.unwrap_or_default();
                // In this order, a statement never goes back to an older version of the catalog.
                let state = self.deps.catalog.load_unlisted(tenant).await.map_err(to_status)?;
                let after = self.count_month(tenant, &state, meters, (month, end_day), before.clone()).await?;
                if after.days == before.days || self.statements(month).put_after(&id, tenant, &after).await?.is_some() {
                    continue 'months;
                }
            }
            return Err(StatusError::unavailable(format!(
                "other processes are counting the usage of {tenant}: try again"
            )));
        }
        Ok(())
    }

    async fn count_month(
        &self,
        tenant: &TenantId,
        state: &CatalogState,
        meters: &Meters,
        (month, end_day): (Month, i64),
        mut statement: Statement,
    ) -> Result<Statement, StatusError> {
        for day in month.days() {
            let usage = statement.days.entry(to_date(day).to_string()).or_default();
            let blocks = Vec::from_iter(
                state.blocks.values().map(|it| &**it).filter(|it| !it.is_hourly && days_of(it).contains(&day)),
            );
            let digest = blocks.iter().fold(0, |digest, block| digest ^ block.ulid.random() as u64);
            if day < end_day && std::mem::replace(&mut usage.digest, digest) != digest {
                let before = Vec::from_iter(
                    usage
                        .services
                        .iter_mut()
                        .map(|(name, own)| (name.clone(), std::mem::take(&mut own.stored_profiles))),
                );
                for (service, count) in self.count_profiles(tenant, &blocks, day).await? {
                    usage.service(&service).stored_profiles += count;
                }
                for (service, count) in before {
                    let own = usage.service(&service);
                    own.removed_profiles += count.saturating_sub(own.stored_profiles);
                }
            }
            let metered = meters.get(&day).and_then(|all| all.0.get(tenant.as_str()));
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

/// Deleted profiles were accepted all the same. Billing must not hold up a delete, so a failure is only reported.
#[async_trait]
impl DerivedData for Admin {
    async fn before_rewrite(&self, tenant: &TenantId) {
        self.report("usage", self.count_removed(tenant).await);
    }

    async fn erase(&self, tenant: &TenantId, _: &str, _: &Selector, _: TimeRange) -> Result<(), StatusError> {
        self.before_rewrite(tenant).await;
        Ok(())
    }
}
