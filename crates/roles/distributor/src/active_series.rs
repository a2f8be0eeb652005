//! Limits the active series of a tenant (`max_global_series_per_tenant`, docs/compatibility/ingest.md#active-series). This stops labels
//! with unbounded values, which cost memory and planning time in every later component.
//!
//! A tenant's agents reach every distributor in turn, so each distributor counts all series by itself. A series stays active for five to
//! ten minutes after its last push.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use flamelake_model::TenantId;
use flamelake_runtime::clock::SharedClock;
use parking_lot::Mutex;

/// The length of one counting period. A series is active if it was pushed in the current or the previous period.
const PERIOD: Duration = Duration::from_secs(300);

/// The active series of all tenants that have a limit.
#[derive(Debug)]
pub(crate) struct ActiveSeries {
    clock: SharedClock,
    tenants: Mutex<HashMap<TenantId, RecentSeries>>,
}

/// The label hashes of a tenant's series in the current and the previous period. Neither set exceeds the limit.
#[derive(Debug)]
struct RecentSeries {
    since: Duration,
    current: HashSet<u64>,
    previous: HashSet<u64>,
}

impl RecentSeries {
    fn rotate(&mut self, now: Duration) {
        let passed = now.saturating_sub(self.since);
        if passed >= PERIOD {
            self.previous = std::mem::take(&mut self.current);
            self.since = now;
        }
        if passed >= 2 * PERIOD {
            self.previous.clear();
        }
    }

    fn is_active(&self, series: u64) -> bool {
        self.current.contains(&series) || self.previous.contains(&series)
    }

    fn count(&self) -> usize {
        self.current.len() + self.previous.difference(&self.current).count()
    }
}

impl ActiveSeries {
    pub(crate) fn new(clock: SharedClock) -> Self {
        Self { clock, tenants: Mutex::default() }
    }

    /// Admits all series of a profile. If its new series would exceed `max`, admits none and returns the number of active series. 0 = no
    /// limit.
    pub(crate) fn admit(&self, tenant: &TenantId, max: usize, series: &[u64]) -> Result<(), usize> {
        if max == 0 {
            return Ok(());
        }
        let now = self.clock.monotonic();
        let mut tenants = self.tenants.lock();
        let recent = tenants.entry(tenant.clone()).or_insert_with(|| RecentSeries {
            since: now,
            current: HashSet::new(),
            previous: HashSet::new(),
        });
        recent.rotate(now);
        let new = series.iter().filter(|series| !recent.is_active(**series)).count();
        // Counting is expensive, so skip it in the common case that all series are known.
        if new > 0 {
            let active = recent.count();
            if active + new > max {
                return Err(active);
            }
        }
        recent.current.extend(series);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use flamelake_testkit::FakeClock;

    use super::*;

    #[test]
    fn new_series_are_refused_at_the_limit_and_old_ones_make_room() {
        let clock = FakeClock::default();
        let active = ActiveSeries::new(Arc::new(clock.clone()));
        let tenant = TenantId::anonymous();
        assert_eq!(active.admit(&tenant, 3, &[1, 2]), Ok(()));
        assert_eq!(active.admit(&tenant, 3, &[3, 4]), Err(2), "all of a profile or nothing");
        assert_eq!(active.admit(&tenant, 3, &[3]), Ok(()));
        clock.advance(PERIOD);
        assert_eq!(active.admit(&tenant, 3, &[1, 2]), Ok(()), "known series pass");
        assert_eq!(active.admit(&tenant, 3, &[5]), Err(3));
        clock.advance(PERIOD);
        assert_eq!(active.admit(&tenant, 3, &[5]), Ok(()), "3 was not pushed for ten minutes");
        clock.advance(3 * PERIOD);
        assert_eq!(active.admit(&tenant, 3, &[6, 7, 8]), Ok(()));
        assert_eq!(active.admit(&tenant, 0, &[9, 10, 11]), Ok(()), "0 = no limit");
    }
}
