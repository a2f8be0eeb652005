//! A compactor's running totals for its tenants with a quota or a storage limit (docs/design/billing.md#quotas). This module does no I/O.

use std::collections::BTreeMap;
use std::time::Duration;

use flamelake_api::roles::meter::MonthlyBytes;
use flamelake_config::Limits;
use flamelake_model::TenantLife;
use parking_lot::Mutex;

/// How often the running total of a quota is replaced by an exact count, while the quota is not used up.
const COUNT_AGE_MAX: Duration = Duration::from_hours(24);

pub(crate) fn needs_account(limits: &Limits) -> bool {
    limits.monthly_quota_bytes.0 > 0 || limits.max_stored_bytes.0 > 0
}

#[derive(Debug, Default)]
pub(crate) struct Accounts(pub(crate) Mutex<BTreeMap<TenantLife, Account>>);

impl Accounts {
    pub(crate) fn list_monthly_bytes(&self, now_ms: i64) -> BTreeMap<String, MonthlyBytes> {
        let accounts = self.0.lock();
        accounts.iter().filter_map(|(life, account)| Some((life.to_string(), account.monthly_bytes(now_ms)?))).collect()
    }
}

/// The totals of one tenant. Times of the type `Duration` are those of the monotonic clock.
#[derive(Debug, Default)]
pub(crate) struct Account {
    /// The last reading of each meter, by its day and process.
    readings: BTreeMap<(i64, String), u64>,
    /// The sum of the growth of all meters. It does not fall when a process dies with its meter.
    pub(crate) received: u64,
    pub(crate) count: Option<Count>,
    /// The value of `received` before the tenant was last flushed to measure its blocks.
    pub(crate) received_at_flush: u64,
    /// When the last count or flush began, even if it failed.
    pub(crate) checked_at: Option<Duration>,
}

/// The bytes on a month's bill at one moment.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Count {
    pub(crate) billed: MonthlyBytes,
    /// The value of [`Account::received`] at that moment.
    pub(crate) received: u64,
    pub(crate) at: Duration,
}

impl Account {
    pub(crate) fn add_reading(&mut self, day: i64, run_id: &str, bytes: u64) {
        let last = self.readings.entry((day, run_id.to_owned())).or_default();
        self.received += bytes.saturating_sub(*last);
        *last = bytes.max(*last);
    }

    pub(crate) fn forget_readings_before(&mut self, first_day: i64) {
        self.readings.retain(|(day, _), _| *day >= first_day);
    }

    /// Returns `None` until the current month has been counted.
    fn monthly_bytes(&self, now_ms: i64) -> Option<MonthlyBytes> {
        let Count { billed, received, .. } = self.count.filter(|count| now_ms < count.billed.until_ms)?;
        Some(MonthlyBytes { bytes: billed.bytes + self.received.saturating_sub(received), ..billed })
    }

    /// Whether the month must be counted exactly. The meters include retries, so a total that reaches the quota is confirmed by a count.
    pub(crate) fn needs_count(&self, quota: u64, now_ms: i64, now: Duration) -> bool {
        let (Some(count), Some(used)) = (self.count, self.monthly_bytes(now_ms)) else { return quota > 0 };
        let has_grown = self.received > count.received;
        quota > 0 && has_grown && (used.bytes >= quota || now.saturating_sub(count.at) >= COUNT_AGE_MAX)
    }

    /// Whether the rows in the ingesters could take the tenant over its storage limit. Blocks are smaller than the pushes that they hold,
    /// so a tenant far from its limit is not flushed early.
    pub(crate) fn needs_flush(&self, stored: u64, limit: u64) -> bool {
        let unmeasured = self.received.saturating_sub(self.received_at_flush);
        limit > 0 && unmeasured > 0 && stored.saturating_add(unmeasured) > limit
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MONTH_END_MS: i64 = 1000;

    fn counted(bytes: u64, account: &mut Account) {
        let billed = MonthlyBytes { bytes, until_ms: MONTH_END_MS };
        account.count = Some(Count { billed, received: account.received, at: Duration::ZERO });
    }

    #[test]
    fn the_total_survives_a_process_and_ends_with_the_month() {
        let mut account = Account::default();
        account.add_reading(0, "killed", 10);
        counted(100, &mut account);
        for (run_id, bytes) in [("killed", 30), ("killed", 25), ("restarted", 5), ("restarted", 7)] {
            account.add_reading(0, run_id, bytes);
        }
        assert_eq!(account.monthly_bytes(0).map(|used| used.bytes), Some(100 + 20 + 7));
        assert_eq!(account.monthly_bytes(MONTH_END_MS), None);
    }

    #[test]
    fn a_count_is_due_at_first_at_the_quota_and_daily() {
        let mut account = Account::default();
        assert!(account.needs_count(100, 0, Duration::ZERO) && !account.needs_count(0, 0, Duration::ZERO));
        counted(90, &mut account);
        account.add_reading(0, "a", 9);
        assert!(!account.needs_count(100, 0, Duration::ZERO) && account.needs_count(100, 0, COUNT_AGE_MAX));
        account.add_reading(0, "a", 10);
        assert!(account.needs_count(100, 0, Duration::ZERO));
        counted(100, &mut account);
        assert!(!account.needs_count(100, 0, COUNT_AGE_MAX), "nothing has arrived since the count");
        assert!(account.needs_count(100, MONTH_END_MS, Duration::ZERO));
    }

    #[test]
    fn only_a_tenant_near_its_storage_limit_is_flushed() {
        let mut account = Account::default();
        assert!(!account.needs_flush(200, 100));
        account.add_reading(0, "a", 10);
        assert_eq!([90, 91].map(|stored| account.needs_flush(stored, 100)), [false, true]);
        assert!(!account.needs_flush(91, 0));
    }
}
