//! Finds the tenants that a token or group has lost, because they were erased and their names are in use again.

use std::collections::HashMap;

use flamelake_model::{TenantId, TenantLife};

use crate::records::Records;

/// Maps each fingerprint to the tenants that it has lost. Only the receipts of names that are in use again count, such as `acme@0`.
pub(crate) fn index_lost_tenants(records: &Records) -> HashMap<String, Vec<TenantId>> {
    let mut lost = HashMap::<String, Vec<TenantId>>::new();
    for (key, record) in records.tenants.iter().filter(|(_, record)| !record.former_access.is_empty()) {
        let Some(ended) = TenantLife::parse(key).filter(|life| life.tenant.as_str() != key) else { continue };
        for fingerprint in &record.former_access {
            lost.entry(fingerprint.clone()).or_default().push(ended.tenant.clone());
        }
    }
    lost
}
