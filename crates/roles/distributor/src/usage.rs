//! Finds the usage groups (named sets of profiles) to which a profile belongs, and decides whether sampling keeps it
//! (docs/ingest.md#usage-groups-and-sampling).

use flamelake_config::Limits;
use flamelake_formats::ProfileContent;
use flamelake_tenant_rules::usage_group::{ApplicableSamplingRule, UsageGroup, UsageGroupSamplingRules, UsageGroups};
use serde_json::json;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::labels;

/// The usage groups and the sampling rules of a tenant. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub(crate) struct UsageRules {
    groups: UsageGroups,
    sampling: UsageGroupSamplingRules,
    /// The rules of the sender, if it samples and has other rules than the tenant.
    of_sender: Option<Box<Self>>,
}

/// What sampling does with a profile.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SamplingDecision {
    /// The profile is stored, because no sampling rule with a probability below 1 applies to it.
    Kept,
    /// A sampling rule applies and keeps the profile. The string is the value of the annotation `pyroscope.ingest.sampled` that the profile
    /// gets.
    Sampled(String),
    /// The profile's stacks are dropped, and only its total values are stored.
    Stripped,
    /// The profile is not stored, and the push succeeds.
    Dropped,
}

impl UsageRules {
    pub(crate) fn new(limits: &Limits) -> Self {
        Self {
            groups: limits.distributor_usage_groups.clone(),
            sampling: limits.distributor_sampling.clone(),
            of_sender: None,
        }
    }

    /// Adds the sampling rules of the tenant that has sent the push.
    pub(crate) fn with_sender(self, sender: &Limits) -> Self {
        let is_same = sender.distributor_sampling == self.sampling && sender.distributor_usage_groups == self.groups;
        let adds_rules = !sender.distributor_sampling.is_empty() && !is_same;
        Self { of_sender: adds_rules.then(|| Box::new(Self::new(sender))), ..self }
    }

    /// The usage groups that match the labels, or `None` if the tenant has no groups.
    pub(crate) fn groups(&self, labels: &[(String, String)]) -> Option<Vec<UsageGroup>> {
        (!self.groups.is_empty()).then(|| self.groups.groups_of_series(labels))
    }

    /// The content hash that [`decide`](Self::decide) needs. Without sampling rules it returns 0, which saves a pass over the bytes.
    pub(crate) fn hash(&self, content: &ProfileContent) -> u128 {
        if self.sampling.is_empty() && self.of_sender.is_none() { 0 } else { content.hash() }
    }

    fn kept_share(&self, groups: &[UsageGroup]) -> f64 {
        self.sampling.applicable_rule(groups).map_or(1.0, |rule| rule.probability)
    }

    /// Decides whether sampling keeps a profile. It uses a hash of content and labels instead of a random number, so that a retried push
    /// gets the same decision.
    ///
    /// If both the sender and the tenant have a rule for the profile, the one that keeps less applies.
    pub(crate) fn decide(&self, groups: &[UsageGroup], labels: &[(String, String)], content: u128) -> SamplingDecision {
        if let Some(sender) = &self.of_sender {
            let senders_groups = sender.groups(labels).unwrap_or_default();
            if sender.kept_share(&senders_groups) < self.kept_share(groups) {
                return sender.decide(&senders_groups, labels, content);
            }
        }
        let Some(ApplicableSamplingRule { group, probability }) =
            self.sampling.applicable_rule(groups).filter(|rule| rule.probability < 1.0)
        else {
            return SamplingDecision::Kept;
        };
        // Map the hash to a number between 0 and 1, using the 53 bits of precision that an `f64` has.
        let position =
            (xxh3_64_with_seed(&content.to_le_bytes(), labels::hash(labels)) >> 11) as f64 / (1_u64 << 53) as f64;
        match position < probability {
            true => SamplingDecision::Sampled(annotation(&group.name, probability)),
            false if self.sampling.keep_stripped_profiles => SamplingDecision::Stripped,
            false => SamplingDecision::Dropped,
        }
    }
}

fn annotation(group: &str, probability: f64) -> String {
    json!({"body": {"source": {"usageGroup": group, "probability": probability}}}).to_string()
}

#[cfg(test)]
mod tests {
    use flamelake_config::ConfigValueType as _;

    use super::*;

    #[test]
    fn about_the_share_is_kept_and_always_the_same() {
        let limits = Limits {
            distributor_usage_groups: UsageGroups::from_text("{a: '{service_name=\"a\"}'}").unwrap(),
            distributor_sampling: UsageGroupSamplingRules::from_text("{usage_groups: {a: {probability: 0.3}}}")
                .unwrap(),
            ..Limits::default()
        };
        let rules = UsageRules::new(&limits);
        let labels = |service: &str| vec![("service_name".to_owned(), service.to_owned())];
        let kept = |service: &str| {
            let labels = labels(service);
            let profiles = 0..10_000_u32;
            let groups = rules.groups(&labels).unwrap();
            profiles.filter(|at| rules.decide(&groups, &labels, u128::from(*at)) != SamplingDecision::Dropped).count()
        };
        assert!((2_800..3_200).contains(&kept("a")), "{}", kept("a"));
        assert_eq!(kept("a"), kept("a"));
        assert_eq!(kept("b"), 10_000);
        assert_eq!(annotation("a \"b\"", 0.3), r#"{"body":{"source":{"probability":0.3,"usageGroup":"a \"b\""}}}"#);
    }
}
