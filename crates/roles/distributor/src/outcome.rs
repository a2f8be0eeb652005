//! How a profile ends, and the one place that counts it: for metrics, `/api/v1/discarded`, costs and usage groups.

use std::borrow::Cow;
use std::time::Duration;

use flamelake_model::usage_group::UsageGroup;

use crate::error::{PushError, Reason};
use crate::metrics::Metrics;
use crate::refusals::{self, Discarded};
use crate::request::Request;

/// How a profile ends that is not stored.
#[derive(Debug)]
pub(crate) enum End {
    /// It holds no samples, which is no fault.
    Empty,
    /// A success that stores nothing.
    Dropped(LeftOut),
    /// An error for the client.
    Refused(PushError),
}

/// What is not stored though nobody gets an error.
#[derive(Debug)]
pub(crate) struct LeftOut {
    reason: Reason,
    /// A series that a rule drops counts as one; 0 for less than a series.
    profiles: u64,
    message: Cow<'static, str>,
}

impl LeftOut {
    pub(crate) fn new(reason: Reason, profiles: u64, message: impl Into<Cow<'static, str>>) -> Self {
        Self { reason, profiles, message: message.into() }
    }
}

impl<E: Into<PushError>> From<E> for End {
    fn from(error: E) -> Self {
        Self::Refused(error.into())
    }
}

/// What the steps learn about a profile that counts, whatever becomes of it.
#[derive(Debug, Default)]
pub(crate) struct Tally {
    /// As sent; once it is unpacked, uncompressed and with its labels.
    pub(crate) bytes: u64,
    /// It is unpacked, and its request is not too large.
    pub(crate) is_received: bool,
    /// Known once it is within the rate; `None` later too if the tenant has none.
    pub(crate) groups: Option<Vec<UsageGroup>>,
    /// Names of labels that were changed.
    pub(crate) sanitized: usize,
    /// Parts of it; the rest goes on.
    pub(crate) left_out: Vec<LeftOut>,
}

impl Tally {
    /// `samples`: of a profile that is handed on.
    pub(crate) fn count(
        self,
        metrics: &Metrics,
        request: &Request,
        labels: &[(String, String)],
        outcome: Result<u64, &End>,
        took: Duration,
    ) {
        let (tenant, service, bytes) = (&request.tenant, refusals::service(labels), self.bytes);
        if self.is_received {
            metrics.received(tenant, bytes);
        }
        if let Some(groups) = &self.groups {
            metrics.usage_received(tenant, groups, bytes);
        }
        metrics.sanitized(tenant, self.sanitized);
        for LeftOut { reason, profiles, message } in &self.left_out {
            let part = Discarded { reason: *reason, profiles: *profiles, bytes: 0, service, message };
            metrics.discarded(tenant, part);
        }
        let (reason, profiles, message) = match outcome {
            Ok(samples) => {
                metrics.samples(tenant, samples);
                return metrics.costs.add(tenant, service, bytes, samples, took);
            }
            Err(End::Dropped(all)) => (all.reason, all.profiles, &*all.message),
            // Profiles that are too large together are counted once, with their request.
            Err(End::Refused(PushError::Rejected { reason: Reason::BodySizeLimitExceeded, .. })) => return,
            Err(End::Refused(PushError::Rejected { reason, message })) => (*reason, 1, &**message),
            Err(End::Empty | End::Refused(_)) => return,
        };
        metrics.discarded(tenant, Discarded { reason, profiles, bytes, service, message });
        if counts_for_usage_groups(reason)
            && let Some(groups) = self.groups.or_else(|| request.usage.groups(labels))
        {
            metrics.usage_discarded(tenant, &groups, reason, bytes);
        }
    }
}

/// What comes too fast is not of one group, and what relabelling drops or holds no positive value is not missed.
fn counts_for_usage_groups(reason: Reason) -> bool {
    !matches!(reason, Reason::RateLimited | Reason::DroppedByRelabelRules | Reason::NegativeValues)
}

#[cfg(test)]
mod tests {
    use flamelake_config::{FromText as _, Limits};
    use flamelake_model::TenantId;
    use flamelake_model::usage_group::UsageGroups;
    use flamelake_testkit::FakeClock;
    use prometheus::Registry;

    use super::*;
    use crate::refusals::Refusals;
    use crate::relabel::PushRules;

    /// Ten bytes of a tenant with one usage group; the counters that are not 0 then, and how many profiles of the service have a cost.
    fn check(is_received: bool, left_out: Vec<LeftOut>, outcome: Result<u64, End>, expected: &[&str]) {
        let (registry, tenant) = (Registry::new(), TenantId::anonymous());
        let metrics = Metrics::register(&registry, Refusals::new(FakeClock::default().shared()), 10).unwrap();
        let groups = UsageGroups::from_text("{all: '{}'}").unwrap();
        let limits = Limits { distributor_usage_groups: groups, ..Limits::default() };
        let request = Request::new(tenant.clone(), &limits, PushRules::default());
        let labels = [("service_name".to_owned(), "s".to_owned())];
        let tally = Tally { bytes: 10, is_received, left_out, ..Tally::default() };
        let is_stored = outcome.is_ok();
        tally.count(&metrics, &request, &labels, outcome.as_ref().copied(), Duration::ZERO);
        let mut counted = Vec::new();
        for family in registry.gather() {
            let name = family.name().trim_start_matches("flamelake_").trim_end_matches("_total").to_owned();
            for metric in family.get_metric() {
                let reason = metric.get_label().iter().find(|label| label.name() == "reason");
                let reason = reason.map(|label| format!(" {}", label.value())).unwrap_or_default();
                let value = metric.get_counter().get_value();
                counted.extend((value > 0.0).then(|| format!("{name}{reason} {value}")));
            }
        }
        assert_eq!(counted, expected);
        assert_eq!(metrics.costs.of(&tenant).len(), usize::from(is_stored));
    }

    const RECEIVED: [&str; 2] = ["distributor_received_bytes 10", "distributor_received_profiles 1"];

    #[test]
    fn what_is_stored_has_samples_and_a_cost() {
        let expected = [&RECEIVED[..], &["distributor_received_samples 3"]].concat();
        check(true, Vec::new(), Ok(3), &expected);
        check(true, Vec::new(), Err(End::Empty), &RECEIVED);
    }

    #[test]
    fn refusals_count_for_usage_groups_but_for_the_rate() {
        let refused = |reason| Err(PushError::Rejected { reason, message: String::new() }.into());
        let malformed = [
            "discarded_bytes malformed_profile 10",
            "discarded_profiles malformed_profile 1",
            "usage_group_discarded_bytes malformed_profile 10",
        ];
        check(false, Vec::new(), refused(Reason::MalformedProfile), &malformed);
        let too_fast = ["discarded_bytes rate_limited 10", "discarded_profiles rate_limited 1"];
        check(true, Vec::new(), refused(Reason::RateLimited), &[&too_fast[..], &RECEIVED].concat());
        check(false, Vec::new(), refused(Reason::BodySizeLimitExceeded), &[]);
    }

    #[test]
    fn parts_have_no_bytes() {
        let part = || LeftOut::new(Reason::DroppedByRelabelRules, 2, "part");
        let dropped = "discarded_profiles dropped_by_relabel_rules 2";
        let samples = "distributor_received_samples 3";
        check(true, vec![part()], Ok(3), &[&[dropped], &RECEIVED[..], &[samples]].concat());
        let all = ["discarded_bytes dropped_by_relabel_rules 10", dropped];
        check(true, Vec::new(), Err(End::Dropped(part())), &[&all[..], &RECEIVED].concat());
    }
}
