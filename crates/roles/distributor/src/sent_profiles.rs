//! Counts a valid profile as accepted or failed once an ingester has answered, so that a failure of the server is never called a success.

use std::time::Duration;

use flamelake_model::TenantId;

use crate::Distributor;
use crate::costs::AcceptedProfile;
use crate::error::DiscardReason;
use crate::refusals::DiscardReport;
use crate::report::Outcome;

/// The profiles of a push that are on their way to the ingesters.
pub(crate) struct SentProfiles<'a> {
    distributor: &'a Distributor,
    tenant: &'a TenantId,
    /// The service and the cost of each profile in the request. `None` if the profile is not sent.
    profiles: Vec<Option<(String, AcceptedProfile)>>,
    sent_at: Duration,
}

impl<'a> SentProfiles<'a> {
    /// A client that gives up after this time has waited for the server. An earlier one has merely gone away.
    const PATIENCE: Duration = Duration::from_secs(2);

    pub(crate) fn new(
        distributor: &'a Distributor,
        tenant: &'a TenantId,
        profiles: Vec<Option<(String, AcceptedProfile)>>,
    ) -> Self {
        Self { distributor, tenant, profiles, sent_at: distributor.clock.monotonic() }
    }

    /// Counts each profile as accepted or failed. Clears the error of a profile without samples, because nothing is lost with it.
    pub(crate) fn count(mut self, outcomes: &mut [Outcome], stores_sizes: bool) {
        let now_ms = self.distributor.clock.unix_nanos() / 1_000_000;
        for (sent, outcome) in std::mem::take(&mut self.profiles).into_iter().zip(outcomes) {
            let Some((service, cost)) = sent else { continue };
            match outcome {
                Ok(()) => {
                    self.distributor.metrics.costs.add(self.tenant, &service, cost);
                    self.distributor.usage_meter().record_usage(now_ms, self.tenant, &service, |work| {
                        work.profiles += 1;
                        work.bytes += cost.bytes;
                        work.countable_bytes += if stores_sizes { cost.bytes } else { 0 };
                    });
                }
                Err(_) if cost.samples == 0 => *outcome = Ok(()),
                Err(error) => self.count_failure(&service, cost, &error.to_string()),
            }
        }
    }

    fn count_failure(&self, service: &str, cost: AcceptedProfile, message: &str) {
        let metrics = &self.distributor.metrics;
        let reason = DiscardReason::ServerFailure;
        metrics
            .record_discarded(self.tenant, DiscardReport { reason, profiles: 1, bytes: cost.bytes, service, message });
        metrics.costs.add_failure(self.tenant, service);
    }
}

/// A request is dropped when its client closes the connection.
impl Drop for SentProfiles<'_> {
    fn drop(&mut self) {
        if self.profiles.is_empty() || self.distributor.clock.monotonic().saturating_sub(self.sent_at) < Self::PATIENCE
        {
            return;
        }
        for (service, cost) in self.profiles.iter().flatten() {
            self.count_failure(service, *cost, "the client stopped waiting before the server had stored the profile");
        }
    }
}
