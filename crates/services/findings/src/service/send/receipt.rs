//! Stores in a tenant's document what a receiver has accepted, or why it has not.

use std::collections::BTreeMap;

use flamelake_model::TenantId;
use tracing::warn;

use super::receiver::Receiver;
use crate::service::FindingsService;
use crate::service::keep::document::FindingsDocument;
use crate::service::keep::life::NotificationLogEntry;

/// The label of an alert whose finding has harm.
pub(super) const HARM_LABEL: &str = "harm";

/// The result of posting one tenant's notifications.
#[derive(Clone, Debug)]
pub(super) struct Receipt {
    pub(super) tenant: TenantId,
    pub(super) receiver: Receiver,
    /// What was accepted, or the reason for the failure.
    pub(super) outcome: Result<Vec<Delivery>, String>,
}

/// One line of a message, or one alert.
#[derive(Clone, Debug)]
pub(super) enum Delivery {
    /// The notification about a finding, with the figures that were sent and the labels of its alert.
    Finding { id: String, logged: NotificationLogEntry, change: String, labels: Option<BTreeMap<String, String>> },
    /// The answer to the firing of one of the team's own alerts, with the figures of its cause if it has one.
    Answer { id: String, cause: Option<String> },
}

impl Receipt {
    /// Returns whether the receipt could be stored.
    pub(super) async fn store(&self, service: &FindingsService) -> bool {
        let note = |document: &mut FindingsDocument| {
            self.note_in(document);
            Ok(())
        };
        let stored = Box::pin(service.store.change(&self.tenant, note)).await;
        stored
            .inspect_err(
                |error| warn!(tenant = %self.tenant, %error, "cannot store which findings were sent; will retry"),
            )
            .is_ok()
    }

    fn note_in(&self, document: &mut FindingsDocument) {
        let Receiver { name, title, .. } = &self.receiver;
        document.claims.remove(name);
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
            Self::Answer { id, cause } => {
                let Some(firing) = document.firings.iter_mut().find(|firing| firing.to_id() == *id) else { return };
                firing.notification_log.insert(receiver.to_owned(), cause.is_some());
                let (name, finding) = (firing.name.clone(), firing.finding.clone().unwrap_or_default());
                if let (Some(stored), Some(change)) = (document.find_mut(&finding), cause) {
                    stored.note_answer(&name, change);
                }
            }
        }
    }
}
