//! Records the outcome of processing each profile in the metrics, in `/api/v1/discarded`, and in the totals per service and per usage
//! group. `sent_profiles.rs` counts the valid profiles. Most refusals of a whole request are recorded by the code that refuses it, not here.

use std::borrow::Cow;

use flamelake_tenant_rules::usage_group::UsageGroup;

use crate::error::{DiscardReason, PushError};
use crate::metrics::Metrics;
use crate::refusals::{self, DiscardReport};
use crate::request::Request;

/// Why a profile is not stored.
#[derive(Debug)]
pub(crate) enum NotStored {
    /// The profile has no samples, and a rule or a limit refused it. No data is lost, so the push succeeds.
    Empty,
    /// The profile is dropped on purpose. The push succeeds.
    Dropped(DroppedData),
    /// The profile is refused, and the client gets an error.
    Refused(PushError),
}

/// Data that is dropped although the push succeeds.
#[derive(Debug)]
pub(crate) struct DroppedData {
    reason: DiscardReason,
    /// The number of profiles to count as discarded. Each dropped series counts as one profile. It is 0 if only details were dropped, such
    /// as some labels.
    profiles: u64,
    message: Cow<'static, str>,
}

impl DroppedData {
    pub(crate) fn new(reason: DiscardReason, profiles: u64, message: impl Into<Cow<'static, str>>) -> Self {
        Self { reason, profiles, message: message.into() }
    }
}

impl<E: Into<PushError>> From<E> for NotStored {
    fn from(error: E) -> Self {
        Self::Refused(error.into())
    }
}

/// Measurements that the processing steps collect for one profile, whether or not it is stored. They are added to the metrics at the end.
#[derive(Debug, Default)]
pub(crate) struct ProfileStats {
    /// The size of the profile in bytes. It starts as the size that the client sent, and becomes the uncompressed size including labels
    /// after decompression.
    pub(crate) bytes: u64,
    /// Whether the profile counts as received in the metrics. It does if it could be decompressed, and its request is within the size
    /// limit.
    pub(crate) is_received: bool,
    /// When the profile began, if it says so.
    pub(crate) start_ms: Option<i64>,
    /// The usage groups to which the profile belongs. A usage group is a named set of a tenant's profiles. `None` if the tenant has no
    /// groups, or if the profile has not passed the rate limit yet.
    pub(crate) groups: Option<Vec<UsageGroup>>,
    /// The number of label names that were sanitised.
    pub(crate) sanitized: usize,
    /// Parts of the profile that were dropped, while the rest was processed further.
    pub(crate) dropped_parts: Vec<DroppedData>,
}

impl ProfileStats {
    /// Adds one profile's measurements to the metrics. `outcome` is the number of samples that go to an ingester, or the reason why the
    /// profile is not stored.
    pub(crate) fn count(
        self,
        metrics: &Metrics,
        request: &Request,
        labels: &[(String, String)],
        outcome: Result<u64, &NotStored>,
    ) {
        let tenant = &request.tenant;
        let service = refusals::service_name(labels);
        let bytes = self.bytes;
        if self.is_received {
            metrics.record_received(tenant, bytes);
        }
        if let Some(groups) = &self.groups {
            metrics.record_usage_received(tenant, groups, bytes);
        }
        metrics.record_sanitized(tenant, self.sanitized);
        for DroppedData { reason, profiles, message } in &self.dropped_parts {
            let part = DiscardReport { reason: *reason, profiles: *profiles, bytes: 0, service, message };
            metrics.record_discarded(tenant, part);
        }
        let (reason, profiles, message) = match outcome {
            Ok(samples) => return metrics.record_samples(tenant, samples),
            Err(NotStored::Dropped(all)) => (all.reason, all.profiles, &*all.message),
            // Do not count this profile here. If a request is too large, all its profiles are counted together when the request is refused.
            Err(NotStored::Refused(PushError::Rejected { reason: DiscardReason::BodySizeLimitExceeded, .. })) => return,
            Err(NotStored::Refused(PushError::Rejected { reason, message })) => (*reason, 1, &**message),
            Err(NotStored::Empty | NotStored::Refused(_)) => return,
        };
        metrics.record_discarded(tenant, DiscardReport { reason, profiles, bytes, service, message });
        if counts_for_usage_groups(reason)
            && let Some(groups) = self.groups.or_else(|| request.usage.groups(labels))
        {
            metrics.record_usage_discarded(tenant, &groups, reason, bytes);
        }
    }
}

/// Whether a discarded profile is also counted for its usage groups, which are named sets of profiles with their own counters. Three
/// reasons are not counted:
///
/// - The rate limit, because it applies to the whole tenant.
/// - Relabelling rules, because they drop profiles on purpose.
/// - Negative values, because a profile without positive values is not considered a loss.
fn counts_for_usage_groups(reason: DiscardReason) -> bool {
    !matches!(reason, DiscardReason::RateLimited | DiscardReason::DroppedByRelabelRules | DiscardReason::NegativeValues)
}

#[cfg(test)]
mod tests {
    use flamelake_config::{ConfigValueType as _, Limits};
    use flamelake_model::TenantId;
    use flamelake_tenant_rules::relabel::RelabelRules;
    use flamelake_tenant_rules::usage_group::UsageGroups;
    use flamelake_testkit::FakeClock;
    use prometheus::Registry;

    use super::*;
    use crate::refusals::Refusals;

    /// Counts a profile of ten bytes for a tenant with one usage group. Checks the non-zero counters, and that it has no cost yet.
    fn check(is_received: bool, dropped_parts: Vec<DroppedData>, outcome: Result<u64, NotStored>, expected: &[&str]) {
        let registry = Registry::new();
        let tenant = TenantId::anonymous();
        let metrics = Metrics::register(
            &registry,
            Refusals::new(FakeClock::default().to_shared_clock(), flamelake_model::TenantLives::default()),
            10,
        );
        let groups = UsageGroups::from_text("{all: '{}'}").unwrap();
        let limits = Limits { distributor_usage_groups: groups, ..Limits::default() };
        let request = Request::new(tenant.clone(), &limits, &limits, &RelabelRules::default());
        let labels = [("service_name".to_owned(), "s".to_owned())];
        let tally = ProfileStats { bytes: 10, is_received, dropped_parts, ..ProfileStats::default() };
        tally.count(&metrics, &request, &labels, outcome.as_ref().copied());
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
        assert_eq!(metrics.costs.for_tenant(&tenant), []);
    }

    const RECEIVED: [&str; 2] = ["distributor_received_bytes 10", "distributor_received_profiles 1"];

    #[test]
    fn what_is_sent_has_samples() {
        let expected = [&RECEIVED[..], &["distributor_received_samples 3"]].concat();
        check(true, Vec::new(), Ok(3), &expected);
        check(true, Vec::new(), Err(NotStored::Empty), &RECEIVED);
    }

    #[test]
    fn refusals_count_for_usage_groups_but_for_the_rate() {
        let refused = |reason| Err(PushError::Rejected { reason, message: String::new() }.into());
        let malformed = [
            "discarded_bytes malformed_profile 10",
            "discarded_profiles malformed_profile 1",
            "usage_group_discarded_bytes malformed_profile 10",
        ];
        check(false, Vec::new(), refused(DiscardReason::MalformedProfile), &malformed);
        let too_fast = ["discarded_bytes rate_limited 10", "discarded_profiles rate_limited 1"];
        check(true, Vec::new(), refused(DiscardReason::RateLimited), &[&too_fast[..], &RECEIVED].concat());
        check(false, Vec::new(), refused(DiscardReason::BodySizeLimitExceeded), &[]);
    }

    #[test]
    fn parts_have_no_bytes() {
        let part = || DroppedData::new(DiscardReason::DroppedByRelabelRules, 2, "part");
        let dropped = "discarded_profiles dropped_by_relabel_rules 2";
        let samples = "distributor_received_samples 3";
        check(true, vec![part()], Ok(3), &[&[dropped], &RECEIVED[..], &[samples]].concat());
        let all = ["discarded_bytes dropped_by_relabel_rules 10", dropped];
        check(true, Vec::new(), Err(NotStored::Dropped(part())), &[&all[..], &RECEIVED].concat());
    }
}
