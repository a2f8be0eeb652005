//! Tells the check for incidents what has arrived, so that it reads late profiles, and blames no service for those that were not stored.

use flamelake_api::roles::inquiry::{ClusterBroadcastTopic, ClusterBroadcaster};
use flamelake_model::{MINUTE_MS, TenantId};
use flamelake_wire::pushes::{Arrivals, LateProfiles, PushOutcome};

use crate::Distributor;
use crate::error::DiscardReason::{InflightBytes, RateLimited, StoredBytesLimit, TenantRefused};
use crate::refusals::find_outcome;
use crate::reports::Inquiry;

/// A check that has paused for longer than this can miss late profiles.
const LATE_KEPT_MS: i64 = 30 * MINUTE_MS;

/// The late profiles of one service, with at most one entry for each minute.
#[derive(Debug, Default)]
pub(crate) struct LateArrivals(Vec<LateProfiles>);

impl LateArrivals {
    /// Notes a profile that began at `start_ms`, if it is late.
    pub(crate) fn add(&mut self, start_ms: i64, now_ms: i64) {
        if now_ms - start_ms <= LateProfiles::AFTER_MS {
            return;
        }
        let arrived_ms = now_ms - now_ms.rem_euclid(MINUTE_MS);
        self.0.retain(|late| is_kept(late, now_ms));
        match self.0.iter_mut().find(|late| late.arrived_ms == arrived_ms) {
            Some(late) => late.oldest_ms = late.oldest_ms.min(start_ms),
            None => self.0.push(LateProfiles { arrived_ms, oldest_ms: start_ms }),
        }
    }

    pub(crate) fn list(&self, now_ms: i64) -> Vec<LateProfiles> {
        self.0.iter().copied().filter(|late| is_kept(late, now_ms)).collect()
    }
}

fn is_kept(late: &LateProfiles, now_ms: i64) -> bool {
    (now_ms - late.arrived_ms).abs() < LATE_KEPT_MS
}

/// Asks all distributors. One that does not answer, or runs an older release, adds nothing.
pub async fn read_arrivals(members: &(dyn ClusterBroadcaster + 'static), tenant: &TenantId) -> Arrivals {
    let request = (Inquiry::Arrivals, [tenant.as_str()]);
    let answers = members.broadcast::<Vec<Arrivals>>(ClusterBroadcastTopic::Pushes, &request).await;
    let mut all = Arrivals::default();
    answers.into_iter().filter_map(|answer| answer.result.ok()).flatten().for_each(|own| all.merge(own));
    all
}

impl Distributor {
    pub(crate) fn list_arrivals(&self, tenant: &TenantId) -> Arrivals {
        let costs = &self.metrics.costs;
        let mut arrivals = Arrivals {
            accepted_ms: costs.list_last_pushes(tenant),
            late: costs.list_late_profiles(tenant),
            ..Arrivals::default()
        };
        // The newest refusal comes last, and replaces the others.
        for refusal in self.metrics.refusals.for_tenant(tenant).into_iter().rev() {
            match (refusal.reason, find_outcome(&refusal)) {
                (RateLimited | InflightBytes | StoredBytesLimit | TenantRefused, _) => {
                    arrivals.limited_ms = Some(refusal.time_ms);
                }
                (_, PushOutcome::Refused) => _ = arrivals.refused_ms.insert(refusal.service_name, refusal.time_ms),
                (_, PushOutcome::Dropped) => _ = arrivals.dropped_ms.insert(refusal.service_name, refusal.time_ms),
                (_, PushOutcome::Stored) => {}
            }
        }
        arrivals
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_late_profile_of_each_minute_is_kept_for_half_an_hour() {
        let mut late = LateArrivals::default();
        for (start_s, now_s) in [(6000, 6060), (5000, 6070), (4000, 6119), (5500, 6120)] {
            late.add(start_s * 1000, now_s * 1000);
        }
        let list = |now_s: i64| {
            Vec::from_iter(late.list(now_s * 1000).iter().map(|it| [it.arrived_ms, it.oldest_ms].map(|ms| ms / 1000)))
        };
        assert_eq!(list(6120), [[6060, 4000], [6120, 5500]]);
        assert_eq!(list(6060 + 1800), [[6120, 5500]]);
    }
}
