//! Builds a month's usage report from the stored statements and the current usage counters, or from the bills of a closed month.

use std::collections::{BTreeMap, BTreeSet};

use flamelake_model::{ErrorCode, NamePattern, StatusError, TenantId, TenantLife};
use flamelake_wire::admin::{UsageReport, UsageRow};
use futures::future::try_join_all;
use tracing::warn;

use super::bill::{Bill, Charged, Grouping};
use super::closed::{ClosedMonth, Closing};
use super::meters::Meters;
use super::statement::{FOLDER, Month, Statement};
use crate::changes::{REQUESTS_AT_ONCE, to_status};
use crate::service::AdminService;

const ROWS_MAX: usize = 400_000;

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

/// What the bills of all tenants in one month have in common.
#[derive(Debug)]
pub(super) struct Period {
    pub(super) month: Month,
    /// `None` if the month is open. Only then are the other fields filled.
    pub(super) closing: Option<Closing>,
    /// The closed months that directly precede this one, the newest first. Their late usage belongs to this month.
    pub(super) closed_before: Vec<(Month, Closing)>,
    pub(super) meters: Meters,
}

/// Adds up the rows of all tenants for each day and service. The sums have the pattern in place of a tenant.
pub(crate) fn add_up_tenants(pattern: &NamePattern, rows: Vec<UsageRow>) -> Vec<UsageRow> {
    let mut sums = BTreeMap::<_, UsageRow>::new();
    for row in rows {
        let sum = sums.entry((row.day, row.service)).or_default();
        sum.work.add(&row.work);
        sum.is_estimate |= row.is_estimate;
        sum.is_bytes_estimate |= row.is_bytes_estimate;
        sum.late_profiles += row.late_profiles;
        sum.late_bytes += row.late_bytes;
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
    ) -> Result<UsageReport, StatusError> {
        let directory = &self.deps.directory;
        // Fail if the list of tenants is unreadable. The report needs that list to distinguish the current tenant from removed tenants with
        // the same name.
        directory.state.read().check()?;
        let period = self.read_period(month, tenants.only()).await?;
        let mut rows = Vec::new();
        let list_lives = |tenant: &TenantId| {
            let current = directory.life_of(tenant);
            let first = if reader == ReportAudience::Tenant { current.number } else { 0 };
            (first..=current.number).map(move |number| TenantLife { number, ..current.clone() })
        };
        let lives: BTreeSet<TenantLife> = match tenants {
            ReportedTenants::Named(names) => names.iter().flat_map(list_lives).collect(),
            ReportedTenants::Matching(pattern) => self.list_lives_with_usage(&period, pattern).await?,
        };
        for some in lives.into_iter().collect::<Vec<_>>().chunks(REQUESTS_AT_ONCE) {
            let bills = try_join_all(some.iter().map(|life| self.read_bill(&period, life))).await?;
            for (life, bill) in some.iter().zip(bills) {
                let is_damaged = bill.is_none();
                let is_earlier_life = life.number < directory.life_of(&life.tenant).number;
                let of_meters = || Bill::from_statement(life, month, Statement::default(), &period.meters);
                let mut own = bill.unwrap_or_else(of_meters).into_rows(month, grouping);
                // If the tenant's stored usage for the month is damaged, add an empty row, so that the tenant does not silently disappear
                // from the report.
                own.extend((is_damaged && own.is_empty()).then(UsageRow::default));
                rows.extend(own.into_iter().map(|row| UsageRow {
                    tenant: life.tenant.to_string(),
                    life: life.number,
                    is_earlier_life,
                    is_estimate: row.is_estimate || is_damaged,
                    is_bytes_estimate: row.is_bytes_estimate || is_damaged,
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
        let closed_at_ms = period.closing.map(|closing| closing.at_ms);
        Ok(UsageReport { month: month.to_string(), closed_at_ms, rows, ..UsageReport::default() })
    }

    pub(super) fn closed_month(&self, month: Month) -> ClosedMonth<'_> {
        ClosedMonth { bucket: &self.bucket, month }
    }

    pub(super) async fn read_period(&self, month: Month, only: Option<&TenantId>) -> Result<Period, StatusError> {
        let closing = self.closed_month(month).read_closing().await?;
        let mut period = Period { month, closing, closed_before: Vec::new(), meters: Meters::new() };
        if period.closing.is_none() {
            period.meters = self.read_meters(month.days(), only).await?;
            let mut earlier = month.previous();
            while let Some(closing) = self.closed_month(earlier).read_closing().await? {
                period.closed_before.push((earlier, closing));
                earlier = earlier.previous();
            }
        }
        Ok(period)
    }

    pub(super) async fn list_lives_with_usage(
        &self,
        period: &Period,
        pattern: &NamePattern,
    ) -> Result<BTreeSet<TenantLife>, StatusError> {
        let mut keys: BTreeSet<String> = period.meters.values().flat_map(|day| day.0.keys().cloned()).collect();
        if let Some(closing) = &period.closing {
            keys.extend(closing.lives.iter().cloned());
        } else {
            let mut months = vec![period.month];
            months.extend(period.closed_before.iter().map(|(month, _)| *month));
            for month in months {
                keys.extend(self.bucket.list_folders(&format!("{FOLDER}{month}/")).await.map_err(to_status)?);
            }
        }
        let lives = keys.iter().filter_map(|key| TenantLife::parse(key));
        Ok(lives.filter(|life| pattern.matches(life.tenant.as_str())).collect())
    }

    /// Returns `None` if the month is open and its statement is damaged.
    pub(super) async fn read_bill(&self, period: &Period, life: &TenantLife) -> Result<Option<Bill>, StatusError> {
        if let Some(closing) = &period.closing {
            return self.closed_month(period.month).read_bill(closing, life).await.map(Some);
        }
        let Some(statement) = self.read_statement(period.month, life).await? else { return Ok(None) };
        let mut bill = Bill::from_statement(life, period.month, statement, &period.meters);
        let mut charged = Charged::default();
        for (month, closing) in &period.closed_before {
            charged.add(self.closed_month(*month).read_bill(closing, life).await?);
            // If this statement is damaged, its late usage is charged once it has been repaired.
            let statement = self.read_statement(*month, life).await?.unwrap_or_default();
            bill.lines.extend(charged.take_late_lines(Bill::from_statement(life, *month, statement, &Meters::new())));
        }
        Ok(Some(bill))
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
