//! The limits of a query. A query of several tenants is checked against the widest of their limits, and then cut for each tenant
//! (docs/design/teams.md#queries).

use std::time::Duration;

use flamelake_config::{FlameGraphNodeLimit, Limits};
use flamelake_model::{StatusError, TenantId};

/// The tenant limits that apply to a query. A value of 0 disables a limit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueryLimits {
    /// The maximum age of data that is read: the look-back limit or the retention, whichever is shorter.
    pub lookback: Duration,
    /// How long profiles are kept.
    pub retention: Duration,
    /// The age at which the compactor may replace single profiles with one sum per hour. It can do so later, so only the blocks show which
    /// profiles have been replaced.
    pub(crate) hourly_after: Duration,
    /// The maximum length of the time range.
    pub length: Duration,
    /// The maximum number of stored samples that a query may cover in one tenant's blocks.
    pub samples: u64,
    /// The node limit of a flame graph if the request sets none.
    pub(crate) nodes_default: i64,
    /// The largest node limit that a request may set.
    pub(crate) nodes_max: i64,
    /// If true, `nodes_default` and `nodes_max` also apply to merged pprof profiles.
    pub(crate) nodes_on_merge_profile: bool,
    /// The maximum number of the tenants' queries that run at the same time.
    pub(crate) concurrency: usize,
}

/// The limits of one tenant of a request.
#[derive(Clone, Debug)]
pub struct TenantLimits {
    /// The tenant.
    pub tenant: TenantId,
    /// Its limits.
    pub limits: QueryLimits,
}

/// The limits of all tenants of a request.
#[derive(Debug)]
pub struct RequestLimits {
    /// Sorted by tenant.
    pub each: Vec<TenantLimits>,
    /// For each limit, the most permissive value among the tenants.
    pub widest: QueryLimits,
}

impl FromIterator<TenantLimits> for RequestLimits {
    fn from_iter<I: IntoIterator<Item = TenantLimits>>(each: I) -> Self {
        let each: Vec<_> = each.into_iter().collect();
        let widest = each.iter().map(|own| own.limits.clone()).reduce(QueryLimits::wider);
        Self { widest: widest.unwrap_or_else(QueryLimits::unlimited), each }
    }
}

impl QueryLimits {
    /// Returns limits that restrict nothing.
    pub(crate) fn unlimited() -> Self {
        Self {
            lookback: Duration::ZERO,
            retention: Duration::ZERO,
            hourly_after: Duration::ZERO,
            length: Duration::ZERO,
            samples: 0,
            nodes_default: 0,
            nodes_max: 0,
            nodes_on_merge_profile: false,
            concurrency: 0,
        }
    }

    /// Extracts the query limits of one tenant.
    pub(crate) fn from_limits(limits: &Limits) -> Self {
        // Never read further back than the retention. Expired data is deleted only after a delay, and answers must not depend on whether
        // that has happened.
        let lookback = least(limits.max_query_lookback, limits.longest_retention_period());
        // Disable `max_query_length` if it is at least as long as the look-back period. A longer range only adds time that is too old to
        // read or is in the future, so there is no reason to reject it.
        let covers_all = !lookback.is_zero() && limits.max_query_length >= lookback;
        Self {
            lookback,
            retention: limits.longest_retention_period(),
            hourly_after: limits.profile_age_for_hourly_sums().unwrap_or_default(),
            length: if covers_all { Duration::ZERO } else { limits.max_query_length },
            samples: limits.max_query_samples,
            nodes_default: limits.max_flamegraph_nodes_default,
            nodes_max: limits.max_flamegraph_nodes_max,
            nodes_on_merge_profile: limits.max_flamegraph_nodes_on_select_merge_profile,
            concurrency: limits.max_query_concurrency,
        }
    }

    /// Returns the limits for a query that needs individual profiles. Old profiles are replaced by one sum per hour, so such a query cannot
    /// look back beyond the age at which that happens.
    pub fn for_single_profiles(&self) -> Self {
        let [lookback, retention] = [self.lookback, self.retention].map(|age| least(age, self.hourly_after));
        Self { lookback, retention, hourly_after: Duration::ZERO, ..self.clone() }
    }

    /// Returns the age at which this tenant's part must be cut from a query that keeps to `widest`, or `None` if that is not necessary.
    pub(crate) fn find_shorter_reach(&self, widest: &Self) -> Option<Duration> {
        if self.lookback != widest.lookback {
            return Some(self.lookback);
        }
        // The first time bucket of a chart reaches beyond the look-back limit, but never beyond the retention.
        (self.retention != widest.retention).then_some(self.retention)
    }

    /// Validates the node limit that a request asks for, and applies the tenant's default and maximum.
    pub fn max_nodes(&self, asked: i64) -> Result<FlameGraphNodeLimit, StatusError> {
        FlameGraphNodeLimit::from_requested_limit(asked, self.nodes_default, self.nodes_max)
    }

    /// Combines two sets of limits. For each limit, the value that allows more is used.
    fn wider(self, other: Self) -> Self {
        Self {
            lookback: most(self.lookback, other.lookback),
            retention: most(self.retention, other.retention),
            hourly_after: most(self.hourly_after, other.hourly_after),
            length: most(self.length, other.length),
            samples: most(self.samples, other.samples),
            nodes_default: most(self.nodes_default, other.nodes_default),
            nodes_max: most(self.nodes_max, other.nodes_max),
            nodes_on_merge_profile: self.nodes_on_merge_profile && other.nodes_on_merge_profile,
            concurrency: most(self.concurrency, other.concurrency),
        }
    }
}

/// Returns the smaller of two limits, where the default value (zero) means no limit.
fn least<T: Ord + Default>(left: T, right: T) -> T {
    match (left > T::default(), right > T::default()) {
        (true, true) => left.min(right),
        (true, false) => left,
        _ => right,
    }
}

/// Returns the larger of two limits, where the default value (zero) means no limit.
fn most<T: Ord + Default>(left: T, right: T) -> T {
    if left > T::default() && right > T::default() { left.max(right) } else { T::default() }
}

/// Adds to an error the tenant whose limit has caused it.
pub fn name_tenant(tenant: &TenantId, error: StatusError) -> StatusError {
    StatusError::new(error.code, format!("tenant {tenant}: {}", error.message))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_value_that_allows_more_wins() {
        let long = QueryLimits { lookback: Duration::from_secs(9), nodes_max: 7, ..QueryLimits::unlimited() };
        let short = QueryLimits { lookback: Duration::from_secs(5), concurrency: 3, ..QueryLimits::unlimited() };
        let both = QueryLimits { lookback: long.lookback, ..QueryLimits::unlimited() };
        assert_eq!(long.clone().wider(short.clone()), both);
        assert_eq!(short.clone().wider(long.clone()), both);
        assert_eq!(long.find_shorter_reach(&both), None);
        assert_eq!(short.find_shorter_reach(&both), Some(short.lookback));
    }
}
