//! What one of the team's own alerts is about: a service, in the environments that the alert's labels allow.

use flamelake_detection::finding::Finding;
use flamelake_model::label_name::SERVICE_NAME;
use flamelake_model::selector::Selector;
use serde::{Deserialize, Serialize};

/// The profiles that can explain an alert.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct AlertSubject {
    pub(crate) service: String,
    /// Selects the service and its environments, but no single pod. Empty if 0.8.0 has stored the alert.
    pub(crate) selector: String,
}

impl AlertSubject {
    pub(crate) fn to_selector(&self) -> Selector {
        let stored = Selector::parse(&self.selector).ok().filter(|selector| !selector.is_empty());
        stored.unwrap_or_else(|| Selector::all().with_equal(SERVICE_NAME, &self.service))
    }

    /// Returns the matchers besides that of the service, without braces.
    pub(crate) fn write_labels(&self) -> String {
        let others = self.to_selector().matchers().iter().filter(|it| it.name() != SERVICE_NAME).cloned().collect();
        let text = Selector::from_matchers(others).to_string();
        text[1..text.len() - 1].to_owned()
    }

    /// Whether the finding is about this service, and none of its labels names another environment.
    pub(crate) fn includes(&self, finding: &Finding) -> bool {
        if finding.service != self.service {
            return false;
        }
        let selector = self.to_selector();
        finding.labels.iter().all(|(name, value)| selector.may_match_series_with_label(name, value))
    }

    /// Whether the answer about this stored subject also stands for a `new` one.
    pub(crate) fn covers(&self, new: &Self) -> bool {
        self.service == new.service && (self.selector.is_empty() || self.selector == new.selector)
    }
}
