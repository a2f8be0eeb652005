//! Keeps the [accounts](crate::accounts) of a compactor up to date, so that quotas and storage limits take effect quickly
//! (docs/design/billing.md#quotas).

use std::time::Duration;

use flamelake_api::roles::meter::MonthlyBytes;
use flamelake_config::LimitsSource as _;
use flamelake_model::{StatusError, TenantLife};
use flamelake_wire::admin::TenantState;
use futures::future::join_all;

use crate::accounts::{Account, Count, needs_account};
use crate::changes::to_status;
use crate::members::MemberRequest;
use crate::service::AdminService;
use crate::usage::{Grouping, Month, ReportAudience, ReportedTenants};

/// The minimum time between two counts or flushes of one tenant. Each writes a block.
const CHECK_INTERVAL_MIN: Duration = Duration::from_secs(60);
const TENANTS_AT_ONCE: usize = 4;

/// The work that is due for one account.
#[derive(Debug)]
struct Check {
    life: TenantLife,
    needs_count: bool,
    /// The value of [`Account::received`] before the check.
    received: u64,
}

impl AdminService {
    /// Adds the growth of all meters to the accounts. Opens and drops accounts as tenants get and lose limits, or move among compactors.
    pub(crate) async fn read_meters_into_accounts(&self) {
        let mut answers = Vec::new();
        if self.has_any_tenant(needs_account) {
            answers = self.query_members::<(String, Vec<(String, i64, u64)>)>(MemberRequest::ReceivedBytes).await;
        }
        let first_day = self.today() - 1;
        let mut accounts = self.accounts.0.lock();
        for (run_id, readings) in answers {
            for (life, day, bytes) in readings {
                if let Some(life) = TenantLife::parse(&life).filter(|_| day >= first_day) {
                    accounts.entry(life).or_default().add_reading(day, &run_id, bytes);
                }
            }
        }
        accounts.retain(|life, _| self.keeps_account_of(life));
        for account in accounts.values_mut() {
            account.forget_readings_before(first_day);
        }
    }

    fn keeps_account_of(&self, life: &TenantLife) -> bool {
        let directory = &self.deps.directory;
        self.owns(&life.tenant)
            && directory.life_of(&life.tenant) == *life
            && directory.state_of(&life.tenant).is_ok_and(|state| state < TenantState::Erasing)
            && needs_account(&directory.limits.for_tenant(&life.tenant))
    }

    /// Counts the tenants that may have used up their quota, and flushes those that may have reached their storage limit.
    pub(crate) async fn check_accounts(&self) {
        if self.accounts.0.lock().is_empty() {
            return;
        }
        for some in self.list_due_checks().await.chunks(TENANTS_AT_ONCE) {
            for outcome in join_all(some.iter().map(|check| self.run_check(check))).await {
                self.record_outcome("quotas", outcome);
            }
        }
    }

    async fn list_due_checks(&self) -> Vec<Check> {
        let sizes = self.read_stored_bytes(true).await;
        let now = self.deps.directory.clock.monotonic();
        let interval = CHECK_INTERVAL_MIN.min(self.deps.cleanup_interval);
        let mut due = Vec::new();
        for (life, account) in self.accounts.0.lock().iter_mut() {
            let limits = self.deps.directory.limits.for_tenant(&life.tenant);
            let stored = sizes.get(life.tenant.as_str()).copied().unwrap_or(0);
            let needs_count = account.needs_count(limits.monthly_quota_bytes.0, self.now_ms(), now);
            let has_rested = account.checked_at.is_none_or(|at| now.saturating_sub(at) >= interval);
            if has_rested && (needs_count || account.needs_flush(stored, limits.max_stored_bytes.0)) {
                account.checked_at = Some(now);
                due.push(Check { life: life.clone(), needs_count, received: account.received });
            }
        }
        due
    }

    async fn run_check(&self, Check { life, needs_count, received }: &Check) -> Result<(), StatusError> {
        if *needs_count {
            // The quota must also hold while an ingester is down. The bill's estimate is then used instead of the exact count.
            let counted = self.recount(&life.tenant).await;
            self.copy_bill_into_account(life).await?;
            counted?;
        } else {
            self.flush(&life.tenant).await?;
            // The compactor shares the cache of catalogs, and reports the new size from there.
            self.deps.catalog.load_without_periodic_listing(&life.tenant).await.map_err(to_status)?;
        }
        self.change_account(life, |account| account.received_at_flush = *received);
        Ok(())
    }

    async fn copy_bill_into_account(&self, life: &TenantLife) -> Result<(), StatusError> {
        self.read_meters_into_accounts().await;
        let Some(received) = self.accounts.0.lock().get(life).map(|account| account.received) else { return Ok(()) };
        let month = Month::from_day(self.today());
        let tenants = ReportedTenants::Named(std::slice::from_ref(&life.tenant));
        let usage = self.report_usage(month, tenants, ReportAudience::Tenant, Grouping::default()).await?;
        let billed =
            MonthlyBytes { bytes: usage.rows.iter().map(|row| row.work.bytes).sum(), until_ms: month.end_ms() };
        let at = self.deps.directory.clock.monotonic();
        self.change_account(life, |account| account.count = Some(Count { billed, received, at }));
        Ok(())
    }

    fn change_account(&self, life: &TenantLife, change: impl FnOnce(&mut Account)) {
        if let Some(account) = self.accounts.0.lock().get_mut(life) {
            change(account);
        }
    }
}
