//! Notes in a tenant's document what a receiver has accepted, or why it has not.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::document::FindingsDocument;
use super::life::NotificationLogEntry;

/// The label of an alert whose finding has harm.
pub(crate) const HARM_LABEL: &str = "harm";

/// The result of posting one tenant's notifications to one receiver.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Receipt {
    /// The name and the title of the receiver.
    pub(crate) name: String,
    pub(crate) title: String,
    /// What was accepted, or the reason for the failure.
    pub(crate) outcome: Result<Vec<Delivery>, String>,
}

/// One line of a message, or one alert.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Delivery {
    /// The notification about a finding, with the figures that were sent and the labels of its alert.
    Finding { id: String, logged: NotificationLogEntry, change: String, labels: Option<BTreeMap<String, String>> },
    /// The answer to the firing of one of the team's own alerts, with the figures of the finding that it has named.
    Answer { id: String, is_revised: bool, cause: Option<String> },
}

impl Receipt {
    pub(super) fn note_in(&self, document: &mut FindingsDocument) {
        let Self { name, title, .. } = self;
        match &self.outcome {
            // A tenant that was removed meanwhile must not get a document again.
            Err(_) if document.has_nothing_to_tell() => {}
            Err(reason) => _ = document.failures.insert(title.clone(), reason.clone()),
            Ok(_) => _ = document.failures.remove(title),
        }
        for delivery in self.outcome.iter().flatten() {
            delivery.note_in(document, name);
        }
    }
}

impl Delivery {
    fn note_in(&self, document: &mut FindingsDocument, receiver: &str) {
        match self {
            Self::Finding { id, logged, change, labels } => {
                let Some(stored) = document.find_mut(id) else { return };
                stored.log_notification(receiver, *logged, change);
                // The finding may have gained harm during the request.
                let is_current =
                    |it: &BTreeMap<String, String>| it.contains_key(HARM_LABEL) == stored.finding.harm.is_some();
                let labels = labels.clone().filter(is_current);
                stored.alerted = stored.alerted.take().or(labels);
            }
            Self::Answer { id, is_revised, cause } => {
                let Some(firing) = document.firings.iter_mut().find(|firing| firing.to_id() == *id) else { return };
                firing.notification_log.insert(receiver.to_owned(), *is_revised);
                let (name, finding) = (firing.name.clone(), firing.finding.clone().unwrap_or_default());
                if let (Some(stored), Some(change)) = (document.find_mut(&finding), cause) {
                    stored.note_answer(&name, change);
                }
            }
        }
    }
}
