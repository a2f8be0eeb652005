//! Builds a month's usage report from the stored statements and the current usage counters.

use std::collections::{BTreeMap, BTreeSet};

use flamelake_model::{ErrorCode, NamePattern, StatusError, TenantId, TenantLife};
use flamelake_wire::admin::{ServiceUsageCounters, UsageRow};
use futures::future::try_join_all;
use tracing::warn;

use super::meters::Meters;
use super::statement::{FOLDER, Month, Statement, to_date};
use crate::changes::{REQUESTS_AT_ONCE, to_status};
use crate::service::AdminService;

const ROWS_MAX: usize = 400_000;

/// How the rows of a usage report are broken down within each tenant.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Grouping {
    pub(crate) by_day: bool,
    pub(crate) by_service: bool,
}

/// The audience of a usage report.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReportAudience {
    /// An operator also sees removed tenants that had the same name, because they must be billed too.
    Operator,
    Tenant,
}

/// The tenants of a usage report.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ReportedTenants<'a> {
    Named(&'a [TenantId]),
    /// All matching tenants that have usage in the month, even if they have no profiles any more.
    Matching(&'a NamePattern),
}

impl<'a> ReportedTenants<'a> {
    pub(crate) fn only(self) -> Option<&'a TenantId> {
        if let Self::Named([only]) = self { Some(only) } else { None }
    }
}

/// Adds up the rows of all tenants for each day and service. The sums have the pattern in place of a tenant.
pub(crate) fn add_up_tenants(pattern: &NamePattern, rows: Vec<UsageRow>) -> Vec<UsageRow> {
    let mut sums = BTreeMap::<_, UsageRow>::new();
    for row in rows {
        let sum = sums.entry((row.day, row.service)).or_default();
        sum.work.add(&row.work);
        sum.is_estimate |= row.is_estimate;
        sum.stored_bytes += row.stored_bytes;
        sum.stored_byte_days += row.stored_byte_days;
    }
    sums.into_iter()
        .map(|((day, service), sum)| UsageRow { tenant: pattern.to_string(), day, service, ..sum })
        .collect()
}

impl AdminService {
    /// Returns the usage of some tenants in a month.
    pub(crate) async fn report_usage(
        &self,
        month: Month,
        tenants: ReportedTenants<'_>,
        reader: ReportAudience,
        grouping: Grouping,
    ) -> Result<Vec<UsageRow>, StatusError> {
        let directory = &self.deps.directory;
        // Fail if the list of tenants is unreadable. The report needs that list to distinguish the current tenant from removed tenants with
        // the same name.
        directory.state.read().check()?;
        let meters = self.read_meters(month.days(), tenants.only()).await?;
        let mut rows = Vec::new();
        let list_lives = |tenant: &TenantId| {
            let current = directory.life_of(tenant);
            let first = if reader == ReportAudience::Tenant { current.number } else { 0 };
            (first..=current.number).map(move |number| TenantLife { number, ..current.clone() })
        };
        let lives: BTreeSet<TenantLife> = match tenants {
            ReportedTenants::Named(names) => names.iter().flat_map(list_lives).collect(),
            ReportedTenants::Matching(pattern) => {
                let stored = self.bucket.list_folders(&format!("{FOLDER}{month}/")).await.map_err(to_status)?;
                stored
                    .iter()
                    .chain(meters.values().flat_map(|day| day.0.keys()))
                    .filter_map(|key| TenantLife::parse(key))
                    .filter(|life| pattern.matches(life.tenant.as_str()))
                    .collect()
            }
        };
        for some in lives.into_iter().collect::<Vec<_>>().chunks(REQUESTS_AT_ONCE) {
            for (life, statement) in
                some.iter().zip(try_join_all(some.iter().map(|life| self.read_statement(month, life))).await?)
            {
                let is_damaged = statement.is_none();
                let is_earlier_life = life.number < directory.life_of(&life.tenant).number;
                let mut own = to_rows(life, month, statement.unwrap_or_default(), &meters, grouping);
                // If the tenant's stored usage for the month is damaged, add an empty row, so that the tenant does not silently disappear
                // from the report.
                own.extend((is_damaged && own.is_empty()).then(UsageRow::default));
                rows.extend(own.into_iter().map(|row| UsageRow {
                    tenant: life.tenant.to_string(),
                    life: life.number,
                    is_earlier_life,
                    is_estimate: row.is_estimate || is_damaged,
                    ..row
                }));
            }
            if rows.len() > ROWS_MAX {
                return Err(StatusError::new(
                    ErrorCode::ResourceExhausted,
                    format!("the usage report has more than {ROWS_MAX} rows: request one tenant at a time"),
                ));
            }
        }
        Ok(rows)
    }

    /// Reads a tenant's stored usage for a month. Returns `None` if it is damaged, so that the other tenants are still reported.
    pub(super) async fn read_statement(
        &self,
        month: Month,
        life: &TenantLife,
    ) -> Result<Option<Statement>, StatusError> {
        match self.deps.directory.statements(month, life).read_newest(&life.tenant).await {
            Err(error) if error.code == ErrorCode::DataLoss => {
                warn!(tenant = %life.tenant, error = error.message, "the tenant's usage record for a month is damaged. To fall back to its previous version, delete the object named in `error` from the bucket");
                Ok(None)
            }
            found => Ok(Some(found?.unwrap_or_default().1)),
        }
    }
}

fn to_rows(
    life: &TenantLife,
    month: Month,
    mut statement: Statement,
    meters: &Meters,
    grouping: Grouping,
) -> Vec<UsageRow> {
    let last_counted = statement.days.iter().rfind(|(_, usage)| usage.has_stored_bytes).map(|(date, _)| date.clone());
    let mut rows = BTreeMap::<_, UsageRow>::new();
    let key = life.to_string();
    for (day, date) in month.days().map(|day| (day, to_date(day).to_string())) {
        let counted = statement.days.remove(&date).unwrap_or_default();
        let mut usage = counted.clone();
        if let Some(metered) =
            meters.get(&day).and_then(|all| all.0.get(&key)).filter(|_| day >= statement.metered_before)
        {
            for own in usage.services.values_mut() {
                own.metered = ServiceUsageCounters::default();
            }
            for (service, work) in metered {
                usage.service(service).metered.add(work);
            }
        }
        for (service, own) in usage.services {
            let known = counted.services.get(&service).map_or(0, |counted| counted.metered.profiles);
            let row = rows
                .entry((grouping.by_day.then(|| date.clone()), grouping.by_service.then_some(service)))
                .or_default();
            let counted_profiles = (own.stored_profiles + own.removed_profiles).saturating_sub(own.restored_profiles);
            let profiles = counted_profiles + own.metered.profiles.saturating_sub(known);
            row.is_estimate |= own.metered.profiles != known || counted.is_estimate || counted.may_lack_profiles;
            row.work.add(&ServiceUsageCounters { profiles, last_refusal: None, ..own.metered });
            row.stored_byte_days += own.stored_bytes;
            row.stored_bytes +=
                if grouping.by_day || last_counted.as_ref() == Some(&date) { own.stored_bytes } else { 0 };
        }
    }
    rows.into_iter().map(|((day, service), row)| UsageRow { day, service, ..row }).collect()
}
