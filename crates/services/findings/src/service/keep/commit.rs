//! Stores a change of a tenant's findings, and passes it on to the metrics and the receivers.

use std::sync::Arc;

use flamelake_detection::finding::Finding;
use flamelake_model::{StatusError, TenantId};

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
        finish: impl Fn(&mut FindingsDocument),
    ) -> Result<FindingsDocument, StatusError> {
        let change = |document: &mut FindingsDocument| {
            // Profiles were deleted after this check began. Its results may contain names from those profiles, so they must not be stored.
            if document.erased.last() != known.erased.last() {
                return Err(StatusError::unavailable(
                    "the results of the analysis for problems such as regressions and leaks were discarded, because some of the tenant's profiles were deleted while it ran. Try again",
                ));
            }
            document.apply(verdicts, self.now_ms());
            finish(document);
            Ok(())
        };
        self.change_findings(tenant, change).await
    }

    /// Changes the newest findings, and returns them.
    pub(crate) async fn change_findings(
        &self,
        tenant: &TenantId,
        change: impl Fn(&mut FindingsDocument) -> Result<(), StatusError>,
    ) -> Result<FindingsDocument, StatusError> {
        let (document, ()) = self.store.change(tenant, change).await?;
        self.announce_change(tenant);
        self.publish(tenant, &self.without_expired(tenant, document.clone())).await;
        Ok(document)
    }

    /// Passes the newest findings on, also if another querier has stored them. Returns what the check for incidents needs of them.
    pub(crate) async fn publish(&self, tenant: &TenantId, retained: &FindingsDocument) -> Arc<FindingsDocument> {
        self.update_open_gauge(tenant, retained);
        let known = self.remember(tenant, retained);
        Box::pin(self.queue_notifications(tenant, retained)).await;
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
