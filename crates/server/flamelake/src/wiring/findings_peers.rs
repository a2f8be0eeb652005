//! Finds the owner of a tenant's findings in the ring.

use std::sync::Arc;

use async_trait::async_trait;
use flamelake_api::roles::broadcast::ClusterBroadcastTopic;
use flamelake_cluster::ClusterRequestBroadcaster;
use flamelake_findings::FindingsPeers;
use flamelake_model::{StatusError, TenantId};
use flamelake_ring::{ClusterMemberRecord, ClusterRole, MemberId, RingHandle};

use super::Deps;

pub(super) struct RingPeers {
    /// `None` in a single server.
    ring: Option<RingHandle>,
    own: MemberId,
    broadcaster: Arc<ClusterRequestBroadcaster>,
}

impl RingPeers {
    pub(super) fn new(deps: &Deps<'_>) -> Self {
        Self {
            ring: (!deps.cluster.is_single_server()).then(|| deps.cluster.ring_handle()),
            own: deps.cluster.local_member_id().clone(),
            broadcaster: Arc::clone(&deps.broadcaster),
        }
    }

    /// Remove in 0.10.0: the members of 0.8.0 are those without the id of their cluster.
    fn has_previous(&self, is_meant: impl Fn(&ClusterMemberRecord) -> bool) -> bool {
        let Some(snapshot) = self.ring.as_ref().map(RingHandle::snapshot) else { return false };
        snapshot.members().iter().any(|seen| seen.healthy && seen.member.cluster_id.is_none() && is_meant(&seen.member))
    }
}

#[async_trait]
impl FindingsPeers for RingPeers {
    fn own_name(&self) -> &str {
        self.own.as_str()
    }

    async fn ask_owner(&self, tenant: &TenantId, request: Vec<u8>) -> Option<Result<Vec<u8>, StatusError>> {
        let owner = self.ring.as_ref()?.snapshot().querier_for_recording_rules(tenant)?;
        if owner.id == self.own {
            return None;
        }
        Some(self.broadcaster.ask_member(&owner, ClusterBroadcastTopic::Checks, request).await)
    }

    fn has_previous_member(&self) -> bool {
        self.has_previous(|_| true)
    }

    fn has_previous_querier(&self) -> bool {
        self.has_previous(|member| member.roles.contains(&ClusterRole::Querier))
    }
}
