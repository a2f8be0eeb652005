//! Says whose cost the figures of a finding are (docs/findings.md#figures).

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Finding, FindingKind, TroubleKind};

/// Whose cost a pair of figures is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum CostScope {
    /// The cost in one affected pod.
    PerPod,
    /// The sum of all pods.
    AllPods,
}

impl CostScope {
    /// The minute's check judges each pod by itself. Only a silence or a fall that names no pods is about the sum.
    pub(crate) fn of_incident(trouble: TroubleKind, names_pods: bool) -> Self {
        let is_outage = matches!(trouble, TroubleKind::Silence | TroubleKind::Fall);
        if is_outage && !names_pods { Self::AllPods } else { Self::PerPod }
    }

    /// Returns the words that follow a figure.
    fn describe(self) -> &'static str {
        match self {
            Self::PerPod => "per pod",
            Self::AllPods => "for all pods",
        }
    }

    /// Appends these words to `figures`, unless it has them already.
    pub fn qualify(self, figures: &str) -> String {
        let words = self.describe();
        if figures.contains(words) { figures.to_owned() } else { format!("{figures} {words}") }
    }

    /// The same if `text` has a pair of costs. A text such as `3 restarts` needs no scope.
    pub(crate) fn qualify_pair(self, text: &str) -> String {
        if text.contains('→') { self.qualify(text) } else { text.to_owned() }
    }
}

impl Finding {
    /// Returns whose cost the figures are. It follows from the kind, so it is also known for the findings of earlier releases.
    pub fn find_scope(&self) -> CostScope {
        match self.kind {
            FindingKind::Incident | FindingKind::Restarts => {
                CostScope::of_incident(self.trouble, !self.process.is_empty())
            }
            // Goroutines that are blocked for ever are counted in the whole service.
            FindingKind::Leak if self.unit == "goroutines" => CostScope::AllPods,
            FindingKind::Leak | FindingKind::Outlier => CostScope::PerPod,
            FindingKind::Regression | FindingKind::Advice => CostScope::AllPods,
        }
    }

    /// Returns `change` with its scope.
    pub fn describe_change(&self) -> String {
        match self.kind.is_incident() || self.change.is_empty() {
            true => self.find_scope().qualify_pair(&self.change),
            false => self.find_scope().qualify(&self.change),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::FindingKind::{Advice, Incident, Leak, Regression, Restarts};
    use super::*;

    #[test]
    fn each_cost_names_its_scope_once() {
        for (kind, trouble, change, expected) in [
            (Incident, TroubleKind::Cost, "CPU 1 → 2 cores", "CPU 1 → 2 cores per pod"),
            (Incident, TroubleKind::Cost, "CPU 1 → 2 cores per pod", "CPU 1 → 2 cores per pod"),
            (Incident, TroubleKind::Fall, "CPU 2 → 0 cores", "CPU 2 → 0 cores for all pods"),
            (Incident, TroubleKind::Silence, "No profiles", "No profiles"),
            (Restarts, TroubleKind::Restarts, "3 restarts", "3 restarts"),
            (Regression, TroubleKind::Cost, "CPU 1 → 2 cores", "CPU 1 → 2 cores for all pods"),
            (Regression, TroubleKind::Cost, "", ""),
            (Leak, TroubleKind::Holding, "Goroutines +9 an hour", "Goroutines +9 an hour per pod"),
            (Advice, TroubleKind::Cost, "boxes numbers: 1 cores", "boxes numbers: 1 cores for all pods"),
        ] {
            let finding = Finding { kind, trouble, change: change.to_owned(), ..Finding::default() };
            assert_eq!(finding.describe_change(), expected);
        }
    }
}
