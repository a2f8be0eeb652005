//! Ranks what has changed in a service at a given time (docs/design/changes.md).
//!
//! An alert has proved the harm and gives the time. So nothing is detected here, and a change only has to stand out from the noise.
//!
//! 1. `window` has the minutes that are compared.
//! 2. `shifts` finds the functions whose cost has risen, in the whole service and in single pods.
//! 3. `paths` traces these rises to call paths, and scores them.
//! 4. `pods` finds the pods that have died, restarted or stopped working.
//! 5. `text` writes the rows.

mod window;
mod shifts;
mod paths;
mod pods;
mod text;

use flamelake_readings::reading::QueryResultCaveat;
use flamelake_readings::report::SourceFileLine;
use flamelake_readings::topic::ProfileCategory;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use self::paths::EFFECT_WEIGHT;
pub use self::shifts::Shift;
pub use self::window::ChangeWindow;
use super::cause::Cause;
use crate::destination::ProfileQueryDescription;
use crate::finding::{Finding, FindingKind, TroubleKind};

/// A ranking has at most this many changes.
const CHANGES_MAX: usize = 3;
/// Beside the first change, code with less than this share of its score would only distract.
const SCORE_SHARE_MIN: f64 = 0.05;

/// The response of `/api/v1/overview/changes`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ChangeRanking {
    /// The value of `service_name`.
    pub service: String,
    /// When the trouble was noticed, as by an alert. The baseline is the hour before it.
    pub since_ms: i64,
    /// The end of the last minute or two, which were compared with the baseline.
    pub until_ms: i64,
    /// Up to three changes, the most telling first.
    pub changes: Vec<Change>,
    /// The display names of the kinds of measurement that were compared. Without changes, nothing has changed in these.
    pub compared: Vec<String>,
    /// The display names of the kinds of measurement that could not be compared.
    pub not_compared: Vec<String>,
    /// What the service's profiles do not show.
    pub unseen: Vec<ProfileCategory>,
    /// A few sentences of plain text that say what was compared, and what the profiles do not show.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub summary: String,
    /// Caveats, such as a query that has failed.
    pub notes: Vec<QueryResultCaveat>,
}

/// The response of `/api/v1/findings/explanation`: what has changed in the service that an alert is about.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct AlertExplanation {
    /// The tenant of the service. It is set only if the request is for several tenants, or for a pattern.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub tenant: String,
    /// The service. Empty if the labels fit none.
    pub service: String,
    /// The first change as plain text, or why the ranking is empty.
    pub text: String,
    /// The id of the finding that has begun or grown with the alert. It can be empty.
    pub finding: String,
    /// The changes of the service.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ranking: Option<ChangeRanking>,
}

/// What has happened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "RankedChangeKind")]
pub enum ChangeKind {
    /// A call path costs more.
    #[default]
    Rise,
    /// Most code costs more, as with more traffic.
    MoreWork,
    /// The garbage collector costs more.
    Collector,
    /// The cost of all code has fallen.
    Fall,
    /// The service or some pods no longer send profiles.
    Silence,
    /// Processes have restarted.
    Restart,
    /// The profiles of some pods were interrupted. The processes may have restarted, or their pushes may have failed.
    Interruption,
    /// New pods have replaced others.
    Deploy,
}

/// One difference between the last minutes and the baseline.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(rename = "RankedChange")]
pub struct Change {
    /// What has happened.
    pub kind: ChangeKind,
    /// The change in one line of plain text, without its time.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub text: String,
    /// The display name of the kind of measurement.
    pub title: String,
    /// The cost of `function` per pod in the baseline. For more work or a fall, it is the cost of all code.
    pub before: f64,
    /// The same cost in the last minutes.
    pub now: f64,
    /// The unit of the costs, such as `cores`.
    pub unit: String,
    /// Up to four frames: where the request entered, `function`, and where the cost is spent. Empty if the change is not about code.
    pub path: Vec<String>,
    /// The frame of `path` that decides.
    pub function: String,
    /// The costliest line of `function`, if that is the service's own code.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub place: Option<SourceFileLine>,
    /// Up to three of the pods that have the change. Empty if it is about the whole service.
    pub pods: Vec<String>,
    /// The number of these pods.
    pub pod_count: usize,
    /// For a deploy, the version of the new pods, if it is a new one.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub version: String,
    /// The start of the minute in which it began, if that is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since_ms: Option<i64>,
    /// A reference to the profiles that show it.
    pub to: ProfileQueryDescription,
}

/// A change before the ranking. The caller fills in its reference and its line.
#[derive(Clone, Debug)]
pub struct Candidate {
    /// What the ranking will show.
    pub change: Change,
    /// The code that it is in. Its function is empty if the change is not about code.
    pub cause: Cause,
    /// How telling it is. A cost that has just doubled has about 1.
    score: f64,
}

impl ChangeKind {
    fn is_death(self) -> bool {
        matches!(self, Self::Silence | Self::Restart | Self::Interruption)
    }
}

impl ChangeRanking {
    /// Whether the service has sent any profiles at that time, or in the day before.
    pub fn has_profiles(&self) -> bool {
        !self.compared.is_empty() || !self.not_compared.is_empty()
    }

    /// Lists the changes that began with the alert, or while it was waiting to fire.
    pub fn list_fresh_changes(&self) -> impl Iterator<Item = &Change> {
        let window = ChangeWindow { since_ms: self.since_ms, until_ms: self.until_ms };
        self.changes.iter().filter(move |change| change.since_ms.is_some_and(|onset_ms| window.is_fresh(onset_ms)))
    }
}

impl Change {
    /// Whether both changes tell the same, perhaps in different kinds of measurement.
    pub fn is_like(&self, other: &Self) -> bool {
        match (self.kind, other.kind) {
            (ChangeKind::Rise, ChangeKind::Rise) => self.function == other.function,
            (ChangeKind::Restart | ChangeKind::Interruption, ChangeKind::Restart | ChangeKind::Interruption) => true,
            (kind, other_kind) => kind == other_kind,
        }
    }

    /// Whether a finding reports this change.
    pub fn is_about(&self, finding: &Finding) -> bool {
        match (self.kind, finding.trouble) {
            _ if finding.kind == FindingKind::Advice => false,
            (ChangeKind::Rise | ChangeKind::Collector, _) => {
                self.function == finding.function || finding.path.iter().skip(1).any(|frame| *frame == self.function)
            }
            (ChangeKind::Fall, trouble) => trouble == TroubleKind::Fall,
            (ChangeKind::Silence, trouble) => matches!(trouble, TroubleKind::Silence | TroubleKind::Restarts),
            (ChangeKind::Restart | ChangeKind::Interruption, trouble) => trouble == TroubleKind::Restarts,
            (ChangeKind::MoreWork | ChangeKind::Deploy, _) => false,
        }
    }

    fn with_pods<'a>(self, names: impl IntoIterator<Item = &'a String>) -> Self {
        let mut pods: Vec<_> = names.into_iter().filter(|name| !name.is_empty()).cloned().collect();
        pods.dedup();
        let pod_count = pods.len();
        pods.truncate(text::PODS_MAX);
        Self { pods, pod_count, ..self }
    }
}

/// Keeps the most telling `candidates`, and one of those that are alike. Each comes with a value of the caller.
pub fn rank_candidates<T>(mut candidates: Vec<(Candidate, T)>) -> Vec<(Candidate, T)> {
    put_deaths_before_their_effects(&mut candidates);
    candidates.sort_by(|(left, _), (right, _)| right.score.total_cmp(&left.score));
    let least = candidates.first().map_or(0.0, |(first, _)| SCORE_SHARE_MIN * first.score);
    candidates.retain(|(candidate, _)| candidate.score >= least || candidate.change.path.is_empty());
    let mut ranked = Vec::<(Candidate, T)>::new();
    for (candidate, value) in candidates {
        if ranked.len() < CHANGES_MAX && !ranked.iter().any(|(known, _)| known.change.is_like(&candidate.change)) {
            ranked.push((candidate, value));
        }
    }
    ranked
}

/// A process that starts does much that is unusual, and the pods that are left take over the work of one that has died.
fn put_deaths_before_their_effects<T>(candidates: &mut [(Candidate, T)]) {
    let deaths = candidates.iter().map(|(candidate, _)| candidate).filter(|candidate| candidate.change.kind.is_death());
    let telling = deaths.filter(|death| death.score >= EFFECT_WEIGHT);
    let first = telling.filter_map(|death| Some((death.change.since_ms?, death.score))).min_by_key(|(ms, _)| *ms);
    let Some((death_ms, death_score)) = first else { return };
    for (Candidate { change, score, .. }, _) in candidates {
        if !change.kind.is_death() && change.since_ms >= Some(death_ms) {
            // The effects keep their order.
            *score = death_score * *score / (1.0 + *score);
        }
    }
}

#[cfg(test)]
mod tests;
