//! Takes the names of deleted services out of the reports that each distributor keeps in memory (docs/design/deletes.md#no-answer).

use std::sync::Arc;

use async_trait::async_trait;
use flamelake_api::roles::broadcast::{ClusterBroadcastTopic, ClusterBroadcaster, MemberResponse};
use flamelake_api::roles::{DeletedProfiles, ProfileRemovalListener};
use flamelake_model::selector::Selector;
use flamelake_model::{StatusError, TenantId, label_name};

use crate::Distributor;
use crate::reports::ReportKind;

/// Passes a delete from the compactor on to all distributors.
pub struct PushStatisticsEraser(pub Arc<dyn ClusterBroadcaster>);

#[async_trait]
impl ProfileRemovalListener for PushStatisticsEraser {
    async fn erase(&self, tenant: &TenantId, deleted: &DeletedProfiles) -> Result<(), StatusError> {
        let request = (ReportKind::Erase { selector: deleted.selector.to_string() }, [tenant.as_str()]);
        for MemberResponse { member, result } in self.0.broadcast::<()>(ClusterBroadcastTopic::Pushes, &request).await {
            if let Err(error) = result {
                return Err(StatusError::new(error.code, format!("distributor {member}: {}", error.message)));
            }
        }
        Ok(())
    }
}

impl std::fmt::Debug for PushStatisticsEraser {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("PushStatisticsEraser")
    }
}

impl Distributor {
    /// The reports know only the names of services, so every service that the selector can match is affected.
    pub(crate) fn erase_from_reports(&self, tenant: &TenantId, selector: &Selector) {
        let is_affected = |service: &str| selector.may_match_series_with_label(label_name::SERVICE_NAME, service);
        self.metrics.costs.hide_services(tenant, is_affected);
        self.metrics.refusals.remove_services(tenant, is_affected);
    }
}
