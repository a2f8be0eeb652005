//! Shares the services of a tenant among the queriers, and joins what they know (docs/design/findings.md#sharing-a-tenant).

use std::collections::BTreeSet;
use std::sync::Arc;

use flamelake_api::roles::broadcast::ClusterBroadcastTopic;
use flamelake_model::{MINUTE_MS, StatusError, TenantId};
use flamelake_readings::reading::QueryResultCaveat;
use parking_lot::Mutex;

use super::ingestion_health::find_listening_start_ms;
use super::progress::{PeerProgress, PeerRequest, PeerStatus};
use crate::scope::is_watched;
use crate::service::FindingsService;
use crate::service::keep::apply::RETURN_MS;
use crate::service::keep::document::{FindingsDocument, IncidentCheck};

/// The start page says that the check is behind if a minute has waited for this long after its end.
const BEHIND_MS: i64 = 3 * MINUTE_MS;

/// The last known state of the other queriers.
#[derive(Debug, Default)]
pub(crate) struct Peers(Mutex<PeerState>);

#[derive(Debug, Default)]
struct PeerState {
    /// The queriers that have answered.
    names: BTreeSet<String>,
    /// Whether another querier was checking when this one started. If so, this start is not a gap of the server.
    has_joined: bool,
}

impl FindingsService {
    /// Asks the other queriers at startup whether any of them is already checking, and returns that.
    pub(super) async fn discover_peers(&self) -> bool {
        let answers =
            self.deps.members.broadcast::<PeerStatus>(ClusterBroadcastTopic::Checks, &PeerRequest::Status).await;
        let has_joined = answers.iter().any(|answer| answer.result.as_ref().is_ok_and(|status| status.is_checking));
        self.peers.0.lock().has_joined = has_joined;
        has_joined
    }

    /// Returns since when the server has listened to a tenant without a gap, if there was one.
    pub(crate) fn find_listening_start_ms(&self, known: &FindingsDocument) -> Option<i64> {
        find_listening_start_ms(known, if self.peers.0.lock().has_joined { i64::MIN } else { self.started_ms })
    }

    /// Asks all queriers, once for all tenants, which documents they have changed.
    pub(super) async fn poll_peers(&self) {
        let answers =
            self.deps.members.broadcast::<PeerStatus>(ClusterBroadcastTopic::Checks, &PeerRequest::Status).await;
        let names: BTreeSet<_> = answers.iter().filter(|it| it.result.is_ok()).map(|it| it.member.clone()).collect();
        let mut peers = self.peers.0.lock();
        // A querier that has gone may have stored incidents, and sent none of them.
        let has_lost_one = !peers.names.is_subset(&names);
        peers.names = names;
        drop(peers);
        let is_alone = answers.len() == 1;
        let changed: BTreeSet<_> =
            answers.into_iter().filter_map(|it| it.result.ok()).flat_map(|it| it.changed).collect();
        self.progress.forget_documents(|tenant| has_lost_one || !is_alone && changed.contains(tenant.as_str()));
    }

    /// Tells the other queriers that the tenant's document has changed.
    pub(crate) fn announce_change(&self, tenant: &TenantId) {
        self.progress.of(tenant).changed_ms = Some(self.now_ms());
    }

    /// Keeps the tenant's newest `document` for the next check for incidents.
    pub(crate) fn remember(&self, tenant: &TenantId, document: &FindingsDocument) -> Arc<FindingsDocument> {
        let now_ms = self.now_ms();
        let limits = self.deps.limits.for_tenant(tenant);
        let known = Arc::new(without_history(document.clone(), now_ms));
        let mut own = self.progress.of(tenant);
        own.is_troubled =
            document.list_incidents().any(|it| !it.has_ended(now_ms) && is_watched(&limits, &it.finding.service));
        own.known = Some((Arc::clone(&known), now_ms));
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
    document.firings.clear();
    document
}
