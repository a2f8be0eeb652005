//! Decides what is sent to a tenant's webhook in a round. A chat receives each finding once. An Alertmanager receives all open findings in
//! every round, because it forgets them when it restarts. It is also notified when each one ends.

use flamelake_analysis::finding::{Finding, FindingState};
use flamelake_model::{StatusError, TenantId};
use tracing::warn;

use crate::document::{Document, StoredFinding};
use crate::reader::is_watched;
use crate::service::Findings;
use crate::webhook::{Destination, Format, Undelivered};

/// One message to a chat has at most this many findings. The others follow in the next round.
const TOLD_MAX: usize = 20;

impl Findings {
    fn find_destination(&self, tenant: &TenantId) -> Option<Destination> {
        let found = self.webhook.choose(self.deps.limits.for_tenant(tenant).findings_webhook_url.expose());
        found.inspect_err(|error| warn!(%tenant, %error, "the findings of a tenant are not posted")).ok()?
    }

    /// Whether the next round has something to post.
    pub(crate) fn has_post(&self, tenant: &TenantId, document: &Document) -> bool {
        self.find_destination(tenant)
            .is_some_and(|destination| !self.list_post(tenant, document, destination.format).is_empty())
    }

    fn list_post(&self, tenant: &TenantId, document: &Document, format: Format) -> Vec<Finding> {
        let limits = self.deps.limits.for_tenant(tenant);
        let prices = self.prices(tenant);
        let now_ms = self.now_ms();
        let mut post = Vec::new();
        for stored @ StoredFinding { finding, alerted, .. } in &document.findings {
            let is_open = finding.state == FindingState::Open && is_watched(&limits, &finding.service);
            if is_open && (stored.is_news(now_ms) || stored.is_told && format == Format::Alertmanager) {
                post.push(finding.clone());
            }
            // Alertmanager identifies an alert by its labels. So the old alert is resolved when they change, as when a regression reaches
            // production.
            if let Some(labels) = alerted
                .clone()
                .filter(|labels| format == Format::Alertmanager && (!is_open || *labels != finding.labels))
            {
                post.push(Finding { state: FindingState::Resolved, labels, ..finding.clone() });
            }
        }
        post.truncate(if format == Format::Slack { TOLD_MAX } else { usize::MAX });
        post.iter_mut().for_each(|finding| finding.set_price(&prices));
        post
    }

    /// Posts what is due. Returns the new document.
    pub(crate) async fn tell(&self, tenant: &TenantId, mut document: Document) -> Result<Document, StatusError> {
        let Some(destination) = self.find_destination(tenant) else { return Ok(document) };
        let format = destination.format;
        let mut post = self.list_post(tenant, &document, destination.format);
        // Findings are marked as sent before they are posted. So a crash can lose a chat message, but never repeat one.
        if format == Format::Slack && !post.is_empty() {
            let claim = |document: &mut Document| {
                let post = self.list_post(tenant, document, format);
                mark(document, &post, |stored, _| stored.is_told = true);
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
            Err(Undelivered::Unknown) => "unknown",
            Err(Undelivered::Failed) => "failed",
        };
        self.metrics.notifications.with_label_values(&[outcome]).inc_by(post.len() as u64);
        let note: fn(&mut StoredFinding, &Finding) = match (format, result) {
            (Format::Slack, Err(Undelivered::Failed)) => |stored, _| stored.is_told = false,
            (Format::Alertmanager, Ok(())) => |stored, sent| {
                (stored.is_told, stored.alerted) =
                    (true, (sent.state == FindingState::Open).then(|| sent.labels.clone()));
            },
            _ => return Ok(document),
        };
        let change = |document: &mut Document| {
            mark(document, &post, note);
            Ok(())
        };
        Ok(self.store.change(tenant, change).await?.0)
    }
}

/// Changes each posted finding, given the first of its entries in the post.
fn mark(document: &mut Document, post: &[Finding], change: fn(&mut StoredFinding, &Finding)) {
    // In reverse, so that the first entry of a finding is applied last.
    for sent in post.iter().rev() {
        document.find_mut(&sent.id).into_iter().for_each(|stored| change(stored, sent));
    }
}
