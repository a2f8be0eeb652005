//! Shares the services of a tenant among the queriers, and joins what they know (docs/design/findings.md#sharing-a-tenant).

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use flamelake_api::roles::broadcast::ClusterBroadcastTopic;
use flamelake_model::{MINUTE_MS, StatusError, TenantId};
use flamelake_readings::reading::QueryResultCaveat;

use super::ingestion_health::find_listening_start_ms;
use super::progress::{KnownDocument, PeerProgress, PeerRequest, PeerStatus};
use crate::scope::is_watched;
use crate::service::FindingsService;
use crate::service::keep::apply::RETURN_MS;
use crate::service::keep::document::{FindingsDocument, IncidentCheck};
use crate::service::keep::request::OwnerRequest;

/// The start page says that the check is behind if a minute has waited for this long after its end.
const BEHIND_MS: i64 = 3 * MINUTE_MS;
/// A tenant's document is read again after this time, because a compactor changes it without the owner.
const RELOAD_EVERY_MS: i64 = 30 * MINUTE_MS;

/// What this querier has learned of the others.
#[derive(Debug, Default)]
pub(crate) struct Peers {
    /// Whether another querier was checking when this one started. If so, this start is not a gap of the server.
    has_joined: AtomicBool,
}

impl FindingsService {
    /// Asks the other queriers at startup whether any of them is already checking, and returns that.
    pub(super) async fn discover_peers(&self) -> bool {
        let answers =
            self.deps.members.broadcast::<PeerStatus>(ClusterBroadcastTopic::Checks, &PeerRequest::Status).await;
        let has_joined = answers.iter().any(|answer| answer.result.as_ref().is_ok_and(|status| status.is_checking));
        self.peers.has_joined.store(has_joined, Ordering::Relaxed);
        has_joined
    }

    /// Returns since when the server has listened to a tenant without a gap, if there was one.
    pub(crate) fn find_listening_start_ms(&self, known: &FindingsDocument) -> Option<i64> {
        let has_joined = self.peers.has_joined.load(Ordering::Relaxed);
        find_listening_start_ms(known, if has_joined { i64::MIN } else { self.started_ms })
    }

    /// Returns the tenant's document, from memory if that copy is current.
    pub(super) async fn find_known(&self, tenant: &TenantId) -> Result<Arc<FindingsDocument>, StatusError> {
        let kept = self.progress.of(tenant).known.clone();
        if let Some(known) = kept
            && self.is_current(tenant, &known).await
        {
            return Ok(known.document);
        }
        Ok(self.publish_read(tenant, &self.load_retained(tenant).await?).await)
    }

    /// The owner has made every change itself, and the other queriers ask it. A new owner may find notifications that are not sent yet.
    async fn is_current(&self, tenant: &TenantId, known: &KnownDocument) -> bool {
        let is_recent = (self.now_ms() - known.read_ms).abs() < RELOAD_EVERY_MS;
        // Remove in 0.10.0: a querier of 0.8.0 writes the document itself.
        if !is_recent || known.is_owned != (self.deps.owns)(tenant) || self.deps.peers.has_previous_querier() {
            return false;
        }
        let request = OwnerRequest::IsCurrent { tenant: tenant.to_string(), revision: known.document.revision };
        self.ask_owner(tenant, &request).await.is_none_or(|answer| answer.unwrap_or(false))
    }

    /// Remove in 0.10.0: tells the queriers of 0.8.0 that the tenant's document has changed.
    pub(crate) fn announce_change(&self, tenant: &TenantId) {
        self.progress.of(tenant).changed_ms = Some(self.now_ms());
    }

    /// Keeps the tenant's newest `document` for the next check for incidents.
    pub(crate) fn remember(&self, tenant: &TenantId, document: &FindingsDocument) -> Arc<FindingsDocument> {
        let now_ms = self.now_ms();
        let limits = self.deps.limits.for_tenant(tenant);
        let known = Arc::new(without_history(document.clone(), now_ms));
        let is_owned = (self.deps.owns)(tenant);
        let mut own = self.progress.of(tenant);
        own.is_troubled =
            document.list_incidents().any(|it| !it.has_ended(now_ms) && is_watched(&limits, &it.finding.service));
        own.known = Some(KnownDocument { document: Arc::clone(&known), read_ms: now_ms, is_owned });
        known
    }

    /// Loads the tenant's findings, with the progress that the queriers have in memory.
    pub(crate) async fn load_with_progress(&self, tenant: &TenantId) -> Result<FindingsDocument, StatusError> {
        let mut document = self.load_retained(tenant).await?;
        let shares = self.ask_for_shares(tenant, &document).await;
        document.incident_check = join_checks(&shares).or(document.incident_check);
        let shares = || shares.iter().flatten();
        document.watched_ms = shares().filter_map(|share| share.watched_ms).chain(document.watched_ms).max();
        if let Some(service_counts) = &mut document.service_counts {
            service_counts.until_ms =
                shares().filter_map(|share| share.counted_ms).fold(service_counts.until_ms, i64::max);
        }
        document.delay = shares().filter_map(|share| share.due_ms).min().and_then(|it| note_delay(it, self.now_ms()));
        Ok(document)
    }

    /// Returns the check of all the tenant's services, or `None` if the part of a querier is missing.
    pub(super) async fn join_with_peers(&self, tenant: &TenantId, known: &FindingsDocument) -> Option<IncidentCheck> {
        join_checks(&self.ask_for_shares(tenant, known).await)
    }

    /// Has `None` for each querier that has not answered.
    async fn ask_for_shares(&self, tenant: &TenantId, document: &FindingsDocument) -> Vec<Option<PeerProgress>> {
        let request = PeerRequest::Share { tenant: tenant.to_string(), last_delete: document.erased.last().cloned() };
        let answers = self.deps.members.broadcast::<PeerProgress>(ClusterBroadcastTopic::Checks, &request).await;
        answers.into_iter().map(|answer| answer.result.ok()).collect()
    }
}

/// Returns `None` unless every querier has a check, because the services of the others would seem calm.
fn join_checks(shares: &[Option<PeerProgress>]) -> Option<IncidentCheck> {
    let checks: Option<Vec<IncidentCheck>> = shares.iter().map(|share| share.as_ref()?.check.clone()).collect();
    checks?.into_iter().reduce(IncidentCheck::join)
}

fn note_delay(due_ms: i64, now_ms: i64) -> Option<QueryResultCaveat> {
    let minutes = (now_ms - due_ms) / MINUTE_MS;
    let text = format!("The check for incidents is {minutes} minutes behind, so new incidents may be missing.");
    (now_ms - due_ms >= BEHIND_MS).then(|| QueryResultCaveat::new("check_behind", text))
}

/// Drops what cannot matter to the next check, because the rest stays in memory.
fn without_history(mut document: FindingsDocument, now_ms: i64) -> FindingsDocument {
    document.findings.retain(|stored| stored.finding.resolved_ms.is_none());
    // Only a rise that began with a version is blamed on it, and the detector sees no further back.
    document.releases.retain(|stored| stored.release.since_ms + 2 * RETURN_MS > now_ms);
    document.leak_coverage.clear();
    document.silences.clear();
    document.firings.clear();
    document
}
