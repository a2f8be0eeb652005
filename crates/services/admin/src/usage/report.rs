//! Turns statements and meters into the rows of a month's report.

use std::collections::{BTreeMap, BTreeSet};

use flamelake_api::roles::meter::Work;
use flamelake_model::{ErrorCode, StatusError, TenantId};
use futures::future::try_join_all;
use serde::Serialize;

use super::meters::Meters;
use super::statement::{FOLDER, Month, Statement, to_date};
use crate::changes::{REQUESTS_AT_ONCE, to_status};
use crate::service::Admin;

const ROWS_MAX: usize = 400_000;

/// What a row stands for, besides a tenant.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Grouping {
    pub(crate) by_day: bool,
    pub(crate) by_service: bool,
}

#[derive(Debug, Default, Serialize)]
pub(crate) struct UsageRow {
    tenant: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    day: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    service: Option<String>,
    #[serde(flatten)]
    work: Work,
    /// Whether `profiles` includes pushes that have not been counted in blocks yet.
    is_estimate: bool,
    /// At the last count.
    stored_bytes: u64,
    /// The sum of the stored bytes of all days.
    stored_byte_days: u64,
}

impl Admin {
    /// Reports one tenant, or all.
    pub(crate) async fn report_usage(
        &self,
        month: Month,
        only: Option<&TenantId>,
        grouping: Grouping,
    ) -> Result<Vec<UsageRow>, StatusError> {
        let (meters, statements, mut rows) =
            (self.read_meters(month.days(), only).await?, self.statements(month), Vec::new());
        let mut names = BTreeSet::from_iter(only.cloned());
        if only.is_none() {
            let stored = self.bucket.list_folders(&format!("{FOLDER}{month}/")).await.map_err(to_status)?;
            names.extend(
                stored
                    .iter()
                    .chain(meters.values().flat_map(|day| day.0.keys()))
                    .flat_map(|name| TenantId::parse(name)),
            );
        }
        for some in Vec::from_iter(names).chunks(REQUESTS_AT_ONCE) {
            for (tenant, found) in
                some.iter().zip(try_join_all(some.iter().map(|tenant| statements.newest(tenant))).await?)
            {
                rows.extend(to_rows(tenant, month, found.unwrap_or_default().1, &meters, grouping));
            }
            if rows.len() > ROWS_MAX {
                return Err(StatusError::new(
                    ErrorCode::ResourceExhausted,
                    format!("the report has more than {ROWS_MAX} rows: ask for one tenant at a time"),
                ));
            }
        }
        Ok(rows)
    }
}

fn to_rows(
    tenant: &TenantId,
    month: Month,
    mut statement: Statement,
    meters: &Meters,
    grouping: Grouping,
) -> Vec<UsageRow> {
    let last_counted = statement.days.iter().rfind(|(_, usage)| usage.has_stored_bytes).map(|(date, _)| date.clone());
    let mut rows = BTreeMap::<_, UsageRow>::new();
    for (day, date) in month.days().map(|day| (day, to_date(day).to_string())) {
        let counted = statement.days.remove(&date).unwrap_or_default();
        let mut usage = counted.clone();
        if let Some(metered) =
            meters.get(&day).and_then(|all| all.0.get(tenant.as_str())).filter(|_| day >= statement.metered_before)
        {
            usage.services.values_mut().for_each(|own| own.metered = Work::default());
            metered.iter().for_each(|(service, work)| usage.service(service).metered.add(work));
        }
        for (service, own) in usage.services {
            let known = counted.services.get(&service).map_or(0, |counted| counted.metered.profiles);
            let row = rows
                .entry((grouping.by_day.then(|| date.clone()), grouping.by_service.then_some(service)))
                .or_default();
            let profiles = own.stored_profiles + own.removed_profiles + own.metered.profiles.saturating_sub(known);
            row.is_estimate |= own.metered.profiles != known;
            row.work.add(&Work { profiles, last_refusal: None, ..own.metered });
            row.stored_byte_days += own.stored_bytes;
            row.stored_bytes +=
                if grouping.by_day || last_counted.as_ref() == Some(&date) { own.stored_bytes } else { 0 };
        }
    }
    rows.into_iter().map(|((day, service), row)| UsageRow { tenant: tenant.to_string(), day, service, ..row }).collect()
}
