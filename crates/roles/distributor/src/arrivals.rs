//! Tells the check for incidents what has arrived, so that it reads late profiles, and blames no service for those that were not stored.

use flamelake_api::roles::broadcast::{ClusterBroadcastTopic, ClusterBroadcaster};
use flamelake_model::TenantId;
use flamelake_wire::pushes::{Arrivals, PushOutcome};

use crate::Distributor;
use crate::error::DiscardReason::{InflightBytes, RateLimited, ServerFailure, StoredBytesLimit, TenantRefused};
use crate::refusals::find_outcome;
use crate::reports::ReportKind;

/// Asks all distributors. One that does not answer adds nothing.
pub async fn read_arrivals(members: &(dyn ClusterBroadcaster + 'static), tenant: &TenantId) -> Arrivals {
    let request = (ReportKind::Arrivals, [tenant.as_str()]);
    let answers = members.broadcast::<Vec<Arrivals>>(ClusterBroadcastTopic::Pushes, &request).await;
    let mut all = Arrivals::default();
    for own in answers.into_iter().filter_map(|answer| answer.result.ok()).flatten() {
        all.merge(own);
    }
    all
}

impl Distributor {
    pub(crate) fn list_arrivals(&self, tenant: &TenantId) -> Arrivals {
        let costs = &self.metrics.costs;
        let mut arrivals = Arrivals {
            accepted_ms: costs.list_last_pushes(tenant),
            failed_ms: costs.list_last_failures(tenant),
            late: costs.list_late_profiles(tenant),
            ..Arrivals::default()
        };
        // The newest refusal comes last, and replaces the others.
        for refusal in self.metrics.refusals.for_tenant(tenant).into_iter().rev() {
            match (refusal.reason, find_outcome(&refusal)) {
                (ServerFailure, _) => {}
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
