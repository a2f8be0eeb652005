//! Stores the receivers that a tenant has set for itself (docs/formats/documents.md#receivers). They are a document of their own, because
//! they change rarely, and must outlast the findings.

use std::collections::BTreeMap;
use std::sync::Arc;

use flamelake_config::{ReceiverConfig, Secret};
use flamelake_model::{StatusError, TenantId};
use flamelake_object_storage::VersionedTenantDocument;
use serde::{Deserialize, Serialize};

use crate::service::FindingsService;

/// The own receivers of one tenant. This type has no `Debug`, because the URLs are secrets.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct OwnReceivers {
    /// The key is the receiver's name.
    #[serde(default)]
    pub(super) receivers: BTreeMap<String, StoredReceiver>,
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct StoredReceiver {
    pub(super) url: String,
    pub(super) format: String,
    pub(super) kinds: Vec<String>,
    pub(super) changed_at_ms: i64,
    pub(super) changed_by: String,
}

impl StoredReceiver {
    /// A tenant cannot set the other fields, which name files of the server, or another tenant at an Alertmanager.
    pub(super) fn to_config(&self, name: &str) -> ReceiverConfig {
        ReceiverConfig {
            name: name.to_owned(),
            url: Secret::new(&self.url),
            format: self.format.clone(),
            kinds: self.kinds.clone(),
            ..ReceiverConfig::default()
        }
    }
}

impl FindingsService {
    pub(super) fn own_receivers_document(&self) -> VersionedTenantDocument<OwnReceivers> {
        VersionedTenantDocument::new(self.deps.bucket.clone(), Arc::clone(&self.deps.clock), "receivers", "receivers")
    }

    pub(super) async fn read_own_receivers(&self, tenant: &TenantId) -> Result<OwnReceivers, StatusError> {
        let newest = Box::pin(self.own_receivers_document().read_newest(tenant)).await?;
        Ok(newest.map(|(_, own)| own).unwrap_or_default())
    }
}
