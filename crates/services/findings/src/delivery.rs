//! Decides which findings are sent to a tenant's webhook after each periodic check. A chat such as Slack receives each finding once. An
//! Alertmanager receives all open findings every time, because it forgets its alerts when it restarts. It is also notified when a finding
//! is resolved.

use flamelake_analysis::finding::{Finding, FindingState};
use flamelake_model::{StatusError, TenantId};
use tracing::warn;

use crate::document::{FindingsDocument, StoredFinding};
use crate::reader::is_watched;
use crate::service::FindingsService;
use crate::webhook::{DeliveryFailure, Destination, WebhookFormat};

/// One message to a chat has at most this many findings. The others follow after the next periodic check.
const CHAT_FINDINGS_MAX: usize = 20;

impl FindingsService {
    fn find_destination(&self, tenant: &TenantId) -> Option<Destination> {
        let found = self.webhook.choose(self.deps.limits.for_tenant(tenant).findings_webhook_url.expose());
        found
            .inspect_err(
                |error| warn!(%tenant, %error, "cannot post findings: the tenant's webhook setting is invalid"),
            )
            .ok()?
    }

    /// Whether the tenant has findings that must be posted to its webhook.
    pub(crate) fn has_pending_notifications(&self, tenant: &TenantId, document: &FindingsDocument) -> bool {
        self.find_destination(tenant)
            .is_some_and(|destination| !self.list_notifications(tenant, document, destination.format).is_empty())
    }

    fn list_notifications(
        &self,
        tenant: &TenantId,
        document: &FindingsDocument,
        format: WebhookFormat,
    ) -> Vec<Finding> {
        let limits = self.deps.limits.for_tenant(tenant);
        let prices = self.prices(tenant);
        let now_ms = self.now_ms();
        let retained_from_ms = self.retained_from_ms(tenant);
        let mut post = Vec::new();
        for stored @ StoredFinding { finding, alerted, .. } in &document.findings {
            let is_shown = stored.age_ms() >= retained_from_ms && is_watched(&limits, &finding.service);
            let is_open = is_shown && finding.state == FindingState::Open;
            if is_open
                && (stored.needs_notification(now_ms) || stored.is_notified && format == WebhookFormat::Alertmanager)
            {
                post.push(finding.clone());
            }
            // Alertmanager identifies an alert by its labels. If a finding's labels change, for example because a regression reaches
            // production, resolve the alert with the old labels.
            if let Some(labels) = alerted
                .clone()
                .filter(|labels| format == WebhookFormat::Alertmanager && (!is_open || *labels != finding.labels))
            {
                post.push(Finding { state: FindingState::Resolved, labels, ..finding.clone() });
            }
        }
        post.truncate(if format == WebhookFormat::Slack { CHAT_FINDINGS_MAX } else { usize::MAX });
        post.iter_mut().for_each(|finding| finding.set_yearly_cost(&prices));
        post
    }

    /// Posts the tenant's pending findings to its webhook, and stores which of them were sent. Returns the tenant's updated findings and
    /// releases.
    pub(crate) async fn post_findings(
        &self,
        tenant: &TenantId,
        mut document: FindingsDocument,
    ) -> Result<FindingsDocument, StatusError> {
        let Some(destination) = self.find_destination(tenant) else { return Ok(document) };
        let format = destination.format;
        let mut post = self.list_notifications(tenant, &document, destination.format);
        // Findings are marked as sent before they are posted. So a crash can lose a chat message, but never repeat one.
        if format == WebhookFormat::Slack && !post.is_empty() {
            let claim = |document: &mut FindingsDocument| {
                let post = self.list_notifications(tenant, document, format);
                mark(document, &post, |stored, _| stored.is_notified = true);
                Ok(post)
            };
            (document, post) = self.store.change(tenant, claim).await?;
        }
        if post.is_empty() {
            return Ok(document);
        }
        let result = self.webhook.post(&destination, tenant, &post, self.now_ms()).await;
        let outcome = match result {
            Ok(()) => "sent",
            Err(DeliveryFailure::Unknown) => "unknown",
            Err(DeliveryFailure::Failed) => "failed",
        };
        self.metrics.notifications.with_label_values(&[outcome]).inc_by(post.len() as u64);
        let note: fn(&mut StoredFinding, &Finding) = match (format, result) {
            (WebhookFormat::Slack, Err(DeliveryFailure::Failed)) => |stored, _| stored.is_notified = false,
            (WebhookFormat::Alertmanager, Ok(())) => |stored, sent| {
                stored.is_notified = true;
                stored.alerted = (sent.state == FindingState::Open).then(|| sent.labels.clone());
            },
            _ => return Ok(document),
        };
        let change = |document: &mut FindingsDocument| {
            mark(document, &post, note);
            Ok(())
        };
        Ok(self.store.change(tenant, change).await?.0)
    }
}

/// Applies `change` to each stored finding that occurs in `post`. If a finding occurs several times, its first entry
/// takes precedence.
fn mark(document: &mut FindingsDocument, post: &[Finding], change: fn(&mut StoredFinding, &Finding)) {
    // If a finding occurs several times in `post`, its first entry must win. Iterating in reverse applies that entry last.
    for sent in post.iter().rev() {
        document.find_mut(&sent.id).into_iter().for_each(|stored| change(stored, sent));
    }
}
