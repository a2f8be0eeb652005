//! Tells whether the look-back limit or the retention shortens the range of a query.

use std::fmt;
use std::time::Duration;

use flamelake_config::format_duration;
use flamelake_model::{TenantId, TimestampMs};
use flamelake_wire::moment::format_rfc_3339;

use crate::limits::{QueryLimits, TenantLimits};

/// Records that a query's range was shortened, because it starts before the oldest readable data. `Display` writes a notice for the user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RangeClamp {
    now: TimestampMs,
    end: i64,
    /// The maximum age of data that may be read. The start of the query's range was moved forward to this age.
    lookback: Duration,
    /// The configuration key of the retention, if the retention rather than `max_query_lookback` sets `lookback`.
    retention_key: Option<&'static str>,
    /// In a request of several tenants, the one that is cut most.
    tenant: Option<TenantId>,
    /// The number of further tenants that are cut.
    other_tenants: usize,
}

fn subtract(now: TimestampMs, age: Duration) -> i64 {
    now.0.saturating_sub(i64::try_from(age.as_millis()).unwrap_or(i64::MAX))
}

impl RangeClamp {
    /// Checks whether the look-back limit or the retention shortens a query's range.
    ///
    /// Returns `None` if only a negligible part of the range is lost. For example, a query for the last 30 days with a retention of 30 days
    /// starts slightly too early, which is not worth a notice.
    pub fn check(start: i64, end: i64, now: TimestampMs, limits: &QueryLimits) -> Option<Self> {
        let length = end.min(now.0).saturating_sub(start);
        let negligible = (length / 200).max((length / 20).min(60_000)).max(0);
        let is_passed = |age: &Duration| !age.is_zero() && subtract(now, *age).saturating_sub(start) > negligible;
        let lookback = Some(limits.lookback).filter(|age| is_passed(age) && start != 0 && start <= end)?;
        let key = if limits.hourly_after.is_zero() { "retention_period" } else { "hourly_retention_period" };
        Some(Self {
            now,
            end,
            lookback,
            retention_key: (limits.lookback == limits.retention).then_some(key),
            tenant: None,
            other_tenants: 0,
        })
    }

    /// Like [`Self::check`], but by the limits of each of the `tenants` if there are any.
    pub(crate) fn check_tenants(
        start: i64,
        end: i64,
        now: TimestampMs,
        limits: &QueryLimits,
        tenants: &[TenantLimits],
    ) -> Option<Self> {
        if tenants.is_empty() {
            return Self::check(start, end, now, limits);
        }
        let check = |own: &TenantLimits| {
            Some(Self { tenant: Some(own.tenant.clone()), ..Self::check(start, end, now, &own.limits)? })
        };
        let cuts: Vec<_> = tenants.iter().filter_map(check).collect();
        let shortest = cuts.iter().min_by_key(|cut| cut.lookback)?;
        Some(Self { other_tenants: cuts.len() - 1, ..shortest.clone() })
    }
}

impl fmt::Display for RangeClamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let limit = format_duration(self.lookback);
        let oldest = subtract(self.now, self.lookback);
        let result = if self.end < oldest { "the whole range is older" } else { "the range was cut there" };
        let oldest = format_rfc_3339(oldest);
        if let Some(tenant) = &self.tenant {
            if self.other_tenants > 0 {
                write!(f, "The range of {} tenants was cut, each by its own limits. ", self.other_tenants + 1)?;
            }
            write!(f, "Tenant {tenant}: ")?;
        }
        match self.retention_key {
            Some(key) => {
                write!(f, "Profiles are kept for {limit} ({key}), so queries look back only to {oldest}: {result}.")
            }
            None => write!(f, "Queries look back at most {limit} (max_query_lookback), to {oldest}: {result}."),
        }
    }
}

/// Builds one notice for the user from two optional ones: that the query's range was shortened, and that part of it is stored as hourly
/// sums.
pub fn join(cut: Option<RangeClamp>, sums: Option<String>) -> Option<String> {
    cut.map(|cut| cut.to_string()).into_iter().chain(sums).reduce(|cut, sums| format!("{cut} {sums}"))
}

#[cfg(test)]
mod tests {
    use flamelake_config::Limits;

    use super::*;

    const HOUR: i64 = 3_600_000;
    const DAY: i64 = 24 * HOUR;
    /// 2026-11-22T16:00:00Z.
    const NOW: i64 = 1_795_363_200_000;

    fn sentence(limits: &Limits, start_ago: i64, end_ago: i64) -> Option<String> {
        let cut =
            RangeClamp::check(NOW - start_ago, NOW - end_ago, TimestampMs(NOW), &QueryLimits::from_limits(limits));
        cut.map(|cut| cut.to_string())
    }

    #[test]
    fn the_sentence_names_the_limit_that_cuts() {
        let kept = "Profiles are kept for 30d (retention_period), so queries look back only to 2026-10-23T16:00:00Z";
        assert_eq!(sentence(&Limits::default(), 31 * DAY, 0), Some(format!("{kept}: the range was cut there.")));
        assert_eq!(
            sentence(&Limits::default(), 32 * DAY, 31 * DAY),
            Some(format!("{kept}: the whole range is older."))
        );
        let short = Limits { max_query_lookback: Duration::from_secs(3600), ..Limits::default() };
        let expected =
            "Queries look back at most 1h (max_query_lookback), to 2026-11-22T15:00:00Z: the range was cut there.";
        assert_eq!(sentence(&short, 2 * HOUR, -365 * DAY).as_deref(), Some(expected));
    }

    #[test]
    fn a_range_that_loses_next_to_nothing_is_not_reported() {
        for start_ago in [HOUR, 30 * DAY, 30 * DAY + 5000, 30 * DAY + HOUR] {
            assert_eq!(sentence(&Limits::default(), start_ago, -5000), None, "{start_ago}");
        }
        assert!(sentence(&Limits::default(), 30 * DAY + 5000, 30 * DAY - 5000).is_some(), "half of it is lost");
        assert_eq!(sentence(&Limits { retention_period: Duration::ZERO, ..Limits::default() }, 999 * DAY, 0), None);
    }
}
