//! Stores in a tenant's document what a receiver has accepted, or why it has not.

use std::collections::BTreeMap;

use flamelake_model::TenantId;
use tracing::warn;

use super::receiver::Receiver;
use crate::service::FindingsService;
use crate::service::keep::document::FindingsDocument;
use crate::service::keep::life::Told;

/// The label of an alert whose finding has harm.
pub(super) const HARM_LABEL: &str = "harm";

/// The result of posting one tenant's news.
#[derive(Clone, Debug)]
pub(super) struct Receipt {
    pub(super) tenant: TenantId,
    pub(super) receiver: Receiver,
    /// What was accepted, or the reason for the failure.
    pub(super) outcome: Result<Vec<Delivery>, String>,
}

/// The news of one finding.
#[derive(Clone, Debug)]
pub(super) struct Delivery {
    pub(super) id: String,
    pub(super) told: Told,
    /// The labels of its alert.
    pub(super) labels: Option<BTreeMap<String, String>>,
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
            Err(_) if document.findings.is_empty() => {}
            Err(reason) => _ = document.failures.insert(title.clone(), reason.clone()),
            Ok(_) => _ = document.failures.remove(title),
        }
        for Delivery { id, told, labels } in self.outcome.iter().flatten() {
            if let Some(stored) = document.find_mut(id) {
                stored.note_told(name, *told);
                // The finding may have gained harm during the request.
                let is_current = |it: &BTreeMap<_, _>| it.contains_key(HARM_LABEL) == stored.finding.harm.is_some();
                let labels = labels.clone().filter(is_current);
                stored.alerted = stored.alerted.take().or(labels);
            }
        }
    }
}
