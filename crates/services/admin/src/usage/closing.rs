//! Closes a month: counts each tenant, stores its bill, and then records the month as closed (docs/design/billing.md#closed-months).

use std::collections::BTreeSet;
use std::time::Duration;

use flamelake_model::{ErrorCode, NamePattern, StatusError, TenantId, TenantLife};
use flamelake_wire::admin::TenantState;
use flamelake_wire::billing::MonthClosing;
use futures::future::try_join_all;
use tracing::info;

use super::closed::Closing;
use super::meters::Meters;
use super::report::Period;
use super::statement::Month;
use crate::service::AdminService;

/// After this time, a request begins no further counts, and tells the client to repeat it. It then ends before a gateway gives up.
const WORK_PER_REQUEST: Duration = Duration::from_secs(20);
const TENANTS_AT_ONCE: usize = 4;

impl AdminService {
    /// Performs the next steps of closing a month. It can be interrupted, repeated, and run by several processes at once.
    pub(crate) async fn close_month(&self, by: &str, month: Month) -> Result<MonthClosing, StatusError> {
        let progress =
            |closed_at_ms, tenants_left| MonthClosing { month: month.to_string(), closed_at_ms, tenants_left };
        let period = self.read_period(month, None).await?;
        if let Some(closing) = &period.closing {
            return Ok(progress(Some(closing.at_ms), 0));
        }
        if self.now_ms() < month.end_ms() {
            let why = format!("cannot close the month {month}, because it has not ended in UTC");
            return Err(StatusError::new(ErrorCode::FailedPrecondition, why));
        }
        self.require_format_4("close a month")?;

        let started = self.deps.directory.clock.monotonic();
        let folder = self.closed_month(month);
        let lives = self.list_lives_to_close(&period).await?;
        let written = folder.list_written().await?;
        let due: Vec<_> = lives.difference(&written).collect();
        // Each count copies the meters into the statement. Without newer meters, a bill has exactly what was counted.
        let period = Period { meters: Meters::new(), ..period };
        let mut left = due.len();
        for some in due.chunks(TENANTS_AT_ONCE) {
            try_join_all(some.iter().map(|life| self.write_final_bill(&period, life))).await?;
            left -= some.len();
            if left > 0 && self.deps.directory.clock.monotonic().saturating_sub(started) >= WORK_PER_REQUEST {
                return Ok(progress(None, left));
            }
        }

        let lives = lives.union(&written).map(TenantLife::to_string).collect();
        folder.write_closing(&Closing { at_ms: self.now_ms(), by: by.to_owned(), lives }).await?;
        info!(audit = "month", by, %month, "the month was closed");
        Ok(progress(folder.read_closing().await?.map(|closing| closing.at_ms), 0))
    }

    /// Lists the lives with recorded usage, and all current tenants, whose profiles may never have been counted.
    async fn list_lives_to_close(&self, period: &Period) -> Result<BTreeSet<TenantLife>, StatusError> {
        let mut lives = self.list_lives_with_usage(period, &NamePattern::any()).await?;
        for row in self.list_tenants(None).await?.into_iter().filter(|row| row.state < TenantState::Erasing) {
            lives.extend(TenantId::parse(&row.tenant).map(|tenant| TenantLife { tenant, number: row.life }));
        }
        Ok(lives)
    }

    async fn write_final_bill(&self, period: &Period, life: &TenantLife) -> Result<(), StatusError> {
        let directory = &self.deps.directory;
        let month = period.month;
        let explain = |error: StatusError| {
            let why =
                format!("the month {month} stays open, because the tenant {life} cannot be counted: {}", error.message);
            StatusError::new(error.code, why)
        };
        if directory.life_of(&life.tenant) == *life && directory.state_of(&life.tenant)? < TenantState::Erasing {
            self.recount(&life.tenant).await.map_err(explain)?;
        }
        let Some(bill) = self.read_bill(period, life).await? else {
            let why = "its statement is damaged, and the server logs name the object";
            return Err(explain(StatusError::new(ErrorCode::DataLoss, why)));
        };
        self.closed_month(month).write_bill(life, &bill).await
    }
}
