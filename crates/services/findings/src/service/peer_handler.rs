//! Answers the requests of the other queriers.

use async_trait::async_trait;
use flamelake_api::roles::broadcast::{
    ClusterBroadcastHandler, decode_cluster_message_from_json, encode_cluster_message_as_json,
};
use flamelake_model::{StatusError, TenantId};

use super::FindingsService;
use super::keep::request::OwnerRequest;

/// Handles the topic `Checks`: the requests to all queriers for their progress, and those to the owner of a tenant.
#[derive(Debug)]
pub struct PeerHandler(pub(super) FindingsService);

#[async_trait]
impl ClusterBroadcastHandler for PeerHandler {
    async fn answer(&self, request: &[u8]) -> Result<Vec<u8>, StatusError> {
        let Self(service) = self;
        if let Ok(for_progress) = decode_cluster_message_from_json(request) {
            return service.progress.answer(for_progress);
        }
        let parse = |tenant: &str| TenantId::parse(tenant).map_err(|error| StatusError::from_error_with_code(&error));
        Ok(match decode_cluster_message_from_json::<OwnerRequest>(request)? {
            // It is not passed on again, because two queriers can each take the other for the owner.
            OwnerRequest::Change { tenant, change } => {
                encode_cluster_message_as_json(&service.write(&parse(&tenant)?, *change).await?)
            }
            OwnerRequest::IsCurrent { tenant, revision } => {
                encode_cluster_message_as_json(&service.progress.is_current(&parse(&tenant)?, revision))
            }
        })
    }
}
