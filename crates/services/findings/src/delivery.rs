//! Decides which findings are sent to a tenant's webhook after each periodic check. A chat such as Slack receives each finding once. An
//! Alertmanager receives all open findings every time, because it forgets its alerts when it restarts. It is also notified when a finding
//! is resolved.

use flamelake_detection::finding::{Finding, FindingKind, FindingState};
use flamelake_detection::overview::lead::LeadKind;
use flamelake_model::{StatusError, TenantId};
use flamelake_readings::amount::format_count_with_noun;
use tracing::warn;

use crate::document::{FindingsDocument, StoredFinding};
use crate::reader::is_watched;
use crate::service::FindingsService;
use crate::waves::{Member, Part, Waves};
use crate::webhook::{DeliveryFailure, Destination, WebhookFormat};

/// One message to a chat has at most this many findings. The others follow after the next periodic check.
const CHAT_FINDINGS_MAX: usize = 20;

/// Which findings are posted. Each check posts its own.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Topic<'a> {
    Incidents(&'a Waves),
    Others,
}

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
        self.find_destination(tenant).is_some_and(|destination| {
            !self.list_notifications(tenant, document, destination.format, Topic::Others).is_empty()
        })
    }

    fn list_notifications(
        &self,
        tenant: &TenantId,
        document: &FindingsDocument,
        format: WebhookFormat,
        topic: Topic<'_>,
    ) -> Vec<Finding> {
        let mut post = match topic {
            Topic::Incidents(waves) => self.list_incident_notifications(tenant, document, format, waves),
            Topic::Others => self.list_other_notifications(tenant, document, format),
        };
        post.truncate(if format == WebhookFormat::Slack { CHAT_FINDINGS_MAX } else { usize::MAX });
        let prices = self.prices(tenant);
        post.iter_mut().for_each(|finding| finding.set_yearly_cost(&prices));
        post
    }

    /// Lists the incidents that are ongoing or may only be flapping, if the tenant has enabled their notifications.
    fn list_wanted_incidents<'a>(&self, tenant: &TenantId, document: &'a FindingsDocument) -> Vec<&'a StoredFinding> {
        let limits = self.deps.limits.for_tenant(tenant);
        let now_ms = self.now_ms();
        let recent = document.incidents.iter().filter(|it| limits.findings_notify_incidents && it.is_recent(now_ms));
        recent.filter(|it| is_watched(&limits, &it.finding.service) && !document.is_dismissed(it)).collect()
    }

    pub(crate) fn list_wave_members(&self, tenant: &TenantId, document: &FindingsDocument) -> Vec<Member> {
        let to_member = |stored: &StoredFinding| Member {
            id: stored.finding.id.clone(),
            since_ms: stored.finding.since_ms,
            is_silence: stored.mark == LeadKind::Silence.name(),
            is_told: stored.is_notified && stored.finding.since_ms <= stored.finding.found_ms,
            is_news: is_news(document, stored),
        };
        self.list_wanted_incidents(tenant, document).into_iter().map(to_member).collect()
    }

    fn list_incident_notifications(
        &self,
        tenant: &TenantId,
        document: &FindingsDocument,
        format: WebhookFormat,
        waves: &Waves,
    ) -> Vec<Finding> {
        let is_alert = format == WebhookFormat::Alertmanager;
        let mut post = Vec::new();
        for stored in self.list_wanted_incidents(tenant, document) {
            let part = waves.find_part(tenant, &stored.finding.id);
            let has_returned = is_alert && stored.is_notified && stored.finding.resolved_ms.is_none();
            let begins = (is_news(document, stored) || has_returned) && part != Some(Part::Follower);
            if begins || is_alert && stored.alerted.is_some() {
                post.push(to_open_notification(stored, part));
            }
        }
        for StoredFinding { finding, alerted, .. } in document.incidents.iter().filter(|_| is_alert) {
            if let Some(labels) = alerted.clone().filter(|_| post.iter().all(|open| open.id != finding.id)) {
                post.push(Finding { state: FindingState::Resolved, labels, ..finding.clone() });
            }
        }
        post
    }

    fn list_other_notifications(
        &self,
        tenant: &TenantId,
        document: &FindingsDocument,
        format: WebhookFormat,
    ) -> Vec<Finding> {
        let limits = self.deps.limits.for_tenant(tenant);
        let now_ms = self.now_ms();
        let retained_from_ms = self.retained_from_ms(tenant);
        let mut post = Vec::new();
        for stored @ StoredFinding { finding, alerted, .. } in &document.findings {
            let is_shown = stored.age_ms() >= retained_from_ms && is_watched(&limits, &finding.service);
            let is_open = is_shown && finding.state == FindingState::Open;
            // One cause gives one message. An Alertmanager gets the finding when the alert of its incident has ended.
            let is_told_as_incident =
                |it: &StoredFinding| it.is_notified && (format == WebhookFormat::Slack || it.alerted.is_some());
            let is_news =
                stored.needs_notification(now_ms) && !document.list_explained(finding).any(is_told_as_incident);
            if is_open && (is_news || stored.is_notified && format == WebhookFormat::Alertmanager) {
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
        post
    }

    /// Posts the tenant's pending findings to its webhook, and stores which of them were sent. Returns the tenant's updated findings and
    /// releases.
    pub(crate) async fn post_findings(
        &self,
        tenant: &TenantId,
        mut document: FindingsDocument,
        topic: Topic<'_>,
    ) -> Result<FindingsDocument, StatusError> {
        let Some(destination) = self.find_destination(tenant) else { return Ok(document) };
        let format = destination.format;
        let mut post = self.list_notifications(tenant, &document, format, topic);
        // Findings are marked as sent before they are posted. So a crash can lose a chat message, but never repeat one.
        if format == WebhookFormat::Slack && !post.is_empty() {
            let claim = |document: &mut FindingsDocument| {
                let post = self.list_notifications(tenant, document, format, topic);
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
        // Repeating an alert does not change the document, so skip the requests to the bucket.
        let mut noted = document.clone();
        mark(&mut noted, &post, note);
        if noted == document {
            return Ok(document);
        }
        let change = |document: &mut FindingsDocument| {
            mark(document, &post, note);
            Ok(())
        };
        Ok(self.store.change(tenant, change).await?.0)
    }
}

/// Whether an incident is ongoing, and has not been sent to the webhook. Restarts are sent even if the leak behind them has been sent.
fn is_news(document: &FindingsDocument, incident: &StoredFinding) -> bool {
    let explanation = document.find_explanation(incident).filter(|_| incident.finding.kind != FindingKind::Restarts);
    !incident.is_notified && incident.finding.resolved_ms.is_none() && explanation.is_none_or(|it| !it.is_notified)
}

fn to_open_notification(stored: &StoredFinding, part: Option<Part>) -> Finding {
    let mut finding = Finding { state: FindingState::Open, ..stored.finding.clone() };
    if let Some(Part::Leader(others)) = part {
        finding.title = format!("{} and {}", finding.title, format_count_with_noun(others, "other service"));
        // A wave affects several teams, so drop the labels that would route it to one.
        finding.labels.clear();
    }
    // Alertmanager identifies an alert by its labels, so they keep their first values, including the kind.
    finding.labels.insert("kind".to_owned(), finding.kind.name().to_owned());
    finding.labels = stored.alerted.clone().unwrap_or(finding.labels);
    finding
}

/// Applies `change` to each stored finding that occurs in `post`. If a finding occurs several times, its first entry
/// takes precedence.
fn mark(document: &mut FindingsDocument, post: &[Finding], change: fn(&mut StoredFinding, &Finding)) {
    // If a finding occurs several times in `post`, its first entry must win. Iterating in reverse applies that entry last.
    for sent in post.iter().rev() {
        document.find_mut(&sent.id).into_iter().for_each(|stored| change(stored, sent));
    }
}
