//! The requests that other queriers send to the owner of a tenant's findings.

use flamelake_api::roles::broadcast::{decode_cluster_message_from_json, encode_cluster_message_as_json};
use flamelake_model::{StatusError, TenantId};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::change::Change;
use crate::service::FindingsService;

/// The sender borrows its change, and the owner decodes one of its own.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum OwnerRequest<C = Box<Change>> {
    /// Gets an [`Outcome`](super::change::Outcome).
    Change { tenant: String, change: C },
    /// Gets whether the sender's copy of the document, which has this `revision`, is current.
    IsCurrent { tenant: String, revision: u64 },
}

impl FindingsService {
    /// Returns `None` if no other querier owns the tenant.
    pub(crate) async fn ask_owner<T: DeserializeOwned>(
        &self,
        tenant: &TenantId,
        request: &OwnerRequest<&Change>,
    ) -> Option<Result<T, StatusError>> {
        if (self.deps.owns)(tenant) {
            return None;
        }
        let answer = self.deps.peers.ask_owner(tenant, encode_cluster_message_as_json(request)).await?;
        Some(answer.and_then(|json| decode_cluster_message_from_json(&json)))
    }
}
