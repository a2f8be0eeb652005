//! Stores the results of a check, and passes a tenant's newest findings on to the metrics and the receivers.

use std::sync::Arc;

use flamelake_detection::finding::Finding;
use flamelake_model::{StatusError, TenantId};
use tracing::warn;

use super::change::{Change, CheckSummary};
use super::document::FindingsDocument;
use super::verdict::Verdict;
use crate::scope::is_watched;
use crate::service::FindingsService;

impl FindingsService {
    /// Applies the verdicts of a check to the tenant's stored findings. `known` is what was stored when the check began.
    pub(crate) async fn commit(
        &self,
        tenant: &TenantId,
        known: &FindingsDocument,
        verdicts: &[Verdict],
        summary: CheckSummary,
    ) -> Result<(), StatusError> {
        let last_delete = known.erased.last().cloned();
        let change = Change::Check { last_delete, verdicts: verdicts.to_vec(), summary: Box::new(summary) };
        self.submit(tenant, change).await.map(drop)
    }

    /// Like [`Self::publish`] for findings that were just read. An owner that has just got the tenant also takes it over.
    pub(crate) async fn publish_read(&self, tenant: &TenantId, retained: &FindingsDocument) -> Arc<FindingsDocument> {
        let known = self.publish(tenant, retained).await;
        if (self.must_take_over(tenant, retained) || self.must_move_ended(tenant, retained))
            && let Err(error) = self.write(tenant, Change::Upkeep).await
        {
            warn!(%tenant, %error, "cannot save the tenant's findings; will retry");
        }
        known
    }

    /// Passes the newest findings on. Only the owner sends them. Returns what the check for incidents needs of them.
    pub(super) async fn publish(&self, tenant: &TenantId, retained: &FindingsDocument) -> Arc<FindingsDocument> {
        self.update_open_gauge(tenant, retained);
        let known = self.remember(tenant, retained);
        if (self.deps.owns)(tenant) {
            self.rankings.update(tenant, retained, self.now_ms());
            Box::pin(self.queue_notifications(tenant, retained)).await;
        }
        known
    }

    /// Sets the gauge of open findings. Only the querier that owns the tenant exports it, so that a sum over all
    /// queriers counts each finding once.
    fn update_open_gauge(&self, tenant: &TenantId, document: &FindingsDocument) {
        let limits = self.deps.limits.for_tenant(tenant);
        let is_owner = (self.deps.owns)(tenant);
        // Users alert on this gauge, so it has the incidents only if the tenant has asked for them.
        let is_wanted = |it: &Finding| limits.findings_notify_incidents || !it.kind.is_incident();
        self.metrics
            .set_open(tenant, document.count_open(|it| is_owner && is_watched(&limits, &it.service) && is_wanted(it)));
    }
}
