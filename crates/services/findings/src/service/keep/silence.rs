//! A stored dismissal, and the findings that it matches (docs/design/life.md#dismissals).

use std::collections::BTreeMap;

use flamelake_detection::finding::{Dismissal, Finding, keep_environment_labels};
use serde::{Deserialize, Serialize};

use super::life::StoredFinding;
use super::size::Size;

/// A dismissal within one service. As a silence of Alertmanager does, it exists apart from the findings that it hides.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Silence {
    pub(super) dismissal: Dismissal,
    /// `None` if it matches the service, or an environment of it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) target: Option<Target>,
}

/// The trouble that a user has dismissed, as it was then.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Target {
    pub(super) key: String,
    /// The slower check has one key for all environments, so its findings are compared by this too.
    environment: BTreeMap<String, String>,
    /// The id of the episode that was dismissed.
    pub(super) episode: String,
    #[serde(flatten)]
    size: Size,
    has_harm: bool,
    /// The timestamp of the key's newest episode. The silence expires with that episode, because it has the name of a service.
    age_ms: i64,
    /// The id of the last episode that has broken through.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(super) broken_by: String,
}

impl Silence {
    pub(super) fn of_finding(stored: &StoredFinding, dismissal: &Dismissal) -> Self {
        let finding = &stored.finding;
        let mut size = stored.known_size.clone();
        size.raise_to(finding);
        let target = Target {
            key: finding.key.clone(),
            environment: finding.environment.clone(),
            episode: finding.id.clone(),
            size,
            has_harm: finding.harm.is_some(),
            age_ms: stored.age_ms(),
            broken_by: String::new(),
        };
        Self { dismissal: dismissal.clone(), target: Some(target) }
    }

    pub(super) fn has_key(&self, key: &str) -> bool {
        self.target.as_ref().is_some_and(|target| target.key == key)
    }

    /// Returns the timestamp from which its retention period is counted. The silence of a service does not expire.
    pub(super) fn age_ms(&self) -> Option<i64> {
        self.target.as_ref().map(|target| target.age_ms)
    }

    /// Keeps the silence for as long as an episode of its key is retained.
    pub(super) fn keep_with(&mut self, stored: &StoredFinding) {
        if let Some(target) = self.target.as_mut().filter(|target| target.key == stored.finding.key) {
            target.age_ms = target.age_ms.max(stored.age_ms());
        }
    }

    /// Lets a running episode break through if it has new harm or is much larger. Returns whether it has just done so.
    pub(super) fn yield_to(&mut self, finding: &Finding) -> bool {
        if !self.matches(finding) {
            return false;
        }
        let Some(target) = &mut self.target else { return false };
        // Release 0.8.0 did not count the pods.
        if target.episode == finding.id {
            target.size.complete(finding);
        }
        let breaks_through = finding.harm.is_some() && !target.has_harm || target.size.is_far_exceeded_by(finding);
        if breaks_through {
            target.broken_by.clone_from(&finding.id);
        }
        breaks_through
    }

    /// Whether it hides a finding of its service.
    pub(super) fn matches(&self, finding: &Finding) -> bool {
        let Some(target) = &self.target else {
            return self.matches_environment(&keep_environment_labels(&finding.labels));
        };
        let is_same_trouble =
            target.key == finding.key && (finding.kind.is_incident() || target.environment == finding.environment);
        is_same_trouble
            && target.broken_by != finding.id
            && (self.dismissal.outlasts_episode() || target.episode == finding.id)
    }

    /// Whether the dismissal of a service covers the pods with these `labels`.
    pub(super) fn matches_environment(&self, labels: &BTreeMap<String, String>) -> bool {
        let wanted = &self.dismissal.environment;
        let has_value = |wanted: &str| labels.values().any(|value| value.eq_ignore_ascii_case(wanted.trim()));
        // The name of a cluster can itself contain a slash.
        wanted.is_empty() || has_value(wanted) || wanted.split('/').all(has_value)
    }
}
