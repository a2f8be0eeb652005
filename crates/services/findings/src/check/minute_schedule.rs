//! Checks every tenant for incidents once a minute, stores what has changed, and posts it (docs/design/findings.md#incidents).
//!
//! A calm tenant costs no request to the bucket in most minutes, and an idle one none at all.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use flamelake_api::roles::ProfileAbsenceQuery;
use flamelake_detection::finding::{FindingState, FindingsOverview};
use flamelake_detection::incident::RECENT;
use flamelake_detection::overview::trouble::{KnownService, TenantTrouble};
use flamelake_model::{MINUTE_MS, SECOND_MS, StatusError, TenantId, TenantLife};
use flamelake_runtime::boxed;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::delivery::Topic;
use crate::document::{FindingsDocument, StoredFinding};
use crate::incidents::RETURN_MS;
use crate::reader::is_watched;
use crate::round::LATE_MS;
use crate::service::FindingsService;
use crate::watch::SILENT_EVERY_MS;
use crate::waves::{TenantIncidents, Waves};

/// A minute is judged this long after its end. The last profiles that began in it have then arrived from most agents.
const SETTLE_MS: i64 = 20 * SECOND_MS;
/// The wall clock can jump, so it is read this often.
const POLL: Duration = Duration::from_secs(1);
/// A round that takes longer is followed by a pause of this length, which leaves room for other work. The first round of a large tenant
/// takes minutes, so a pause as long as the round would delay its incidents.
const LONG_ROUND: Duration = Duration::from_secs(30);
/// The delay before the first check. Without it, every service would seem silent after the server itself has been down.
const START_DELAY_MS: i64 = RECENT as i64 * MINUTE_MS;

/// What the job remembers between its rounds. It is only a cache, so losing it is harmless.
#[derive(Debug, Default)]
pub(crate) struct IncidentJobState(BTreeMap<TenantLife, TenantState>);

#[derive(Debug, Default)]
struct TenantState {
    /// The stored document without its history. `None` if the tenant is idle, or the document must be read again.
    known: Option<FindingsDocument>,
    is_mute: bool,
    /// The time since which the tenant has been idle, and the time of the next query for its profiles.
    idle_since_ms: Option<i64>,
    next_ms: i64,
}

impl FindingsService {
    /// Checks the tenants that this process is responsible for once a minute, until `stop` is cancelled.
    #[boxed]
    pub async fn run_incident_job(self, stop: CancellationToken) {
        let clock = &self.deps.clock;
        let rounds = async {
            let mut state = IncidentJobState::default();
            let start_ms = self.now_ms();
            let mut judged_ms = None;
            loop {
                let started = clock.monotonic();
                let now_ms = self.now_ms();
                let until_ms = now_ms - now_ms.rem_euclid(MINUTE_MS);
                let is_settled = now_ms >= until_ms + SETTLE_MS && (now_ms - start_ms).abs() >= START_DELAY_MS;
                if is_settled && judged_ms.replace(until_ms) != Some(until_ms) {
                    match Box::pin(self.check_for_incidents(&mut state)).await {
                        Ok(()) => self.metrics.incidents_checked.set(until_ms / SECOND_MS),
                        Err(error) => info!(%error, "cannot list the tenants to check for incidents; will retry"),
                    }
                }
                let spent = clock.monotonic().saturating_sub(started);
                clock.sleep(if spent > LONG_ROUND { LONG_ROUND } else { POLL }).await;
            }
        };
        stop.run_until_cancelled(rounds).await;
    }

    /// Runs one round.
    pub(crate) async fn check_for_incidents(&self, state: &mut IncidentJobState) -> Result<(), StatusError> {
        let limits = &self.deps.limits;
        let unflushed = (self.deps.list_unflushed_tenants)().await;
        let mut tenants = self.list_tenants_to_check().await?;
        tenants.extend(unflushed.iter().cloned());
        tenants.retain(|tenant| (self.deps.owns)(tenant) && limits.for_tenant(tenant).findings_enabled);
        let lives = limits.lives();
        let owned = BTreeSet::from_iter(tenants.iter().map(|tenant| lives.current(tenant)));
        state.0.retain(|life, _| owned.contains(life));

        for life in owned {
            let tenant = &life.tenant.clone();
            let own = state.0.entry(life).or_default();
            if !self.is_active(tenant, own, unflushed.contains(tenant)).await {
                own.known = None;
            } else if let Err(error) = Box::pin(self.check_tenant(tenant, own)).await {
                warn!(%tenant, %error, "cannot check this tenant for incidents; will retry in a minute");
            }
        }
        let is_active =
            |tenant: &TenantId| state.0.get(&lives.current(tenant)).is_some_and(|it| it.idle_since_ms.is_none());
        self.deps.incidents.retain_tenants(&is_active);
        Box::pin(self.post_incidents(state)).await;
        Ok(())
    }

    /// Whether the tenant has profiles of the last hour. The longer the tenant has been idle, the less often this is queried.
    async fn is_active(&self, tenant: &TenantId, state: &mut TenantState, has_unflushed_rows: bool) -> bool {
        let now_ms = self.now_ms();
        if (now_ms..=now_ms + SILENT_EVERY_MS).contains(&(state.next_ms - 1)) && !has_unflushed_rows {
            return false;
        }
        let query = ProfileAbsenceQuery {
            tenant: tenant.clone(),
            start_ms: now_ms - LATE_MS,
            end_ms: now_ms,
            is_confirmed: false,
        };
        let is_idle = self.deps.querier.is_silent(query).await;
        state.idle_since_ms = is_idle.then(|| state.idle_since_ms.unwrap_or(now_ms));
        state.next_ms = state.idle_since_ms.map_or(0, |since_ms| now_ms + (now_ms - since_ms).min(SILENT_EVERY_MS));
        !is_idle
    }

    async fn check_tenant(&self, tenant: &TenantId, state: &mut TenantState) -> Result<(), StatusError> {
        let mut known = match state.known.take() {
            Some(known) => known,
            None => self.load_retained(tenant).await?,
        };
        let limits = self.deps.limits.for_tenant(tenant);
        let services = list_known_services(&known);
        let find =
            |service: &str| is_watched(&limits, service).then(|| services.get(service).cloned().unwrap_or_default());
        let found = self.deps.incidents.search(tenant, &find).await?;
        self.report_failures(tenant, &known, &found);

        // A dismissal must end an alert, so the document is also read again while one is open.
        if known.needs_check(&found) || known.incidents.iter().any(|stored| stored.alerted.is_some()) {
            known = self.commit(tenant, &known, &[], |document| document.apply_check(&found)).await?;
        }
        state.known = Some(without_history(known, self.now_ms()));
        state.is_mute = found.is_mute;
        Ok(())
    }

    fn report_failures(&self, tenant: &TenantId, known: &FindingsDocument, found: &TenantTrouble) {
        let failed = found.failures.len();
        self.metrics.incident_checks.with_label_values(&["ok"]).inc_by((found.services - failed) as u64);
        self.metrics.incident_checks.with_label_values(&["failed"]).inc_by(failed as u64);
        let is_new = known.incident_check.as_ref().is_none_or(|check| check.failed == 0);
        if let Some((service, error)) = found.failures.first_key_value().filter(|_| is_new) {
            warn!(%tenant, failed, service, error, "cannot check some services for incidents; will retry every minute");
        }
    }

    /// Posts after all tenants have been checked, because one event can concern several of them.
    async fn post_incidents(&self, state: &mut IncidentJobState) {
        let mut by_webhook = BTreeMap::<String, Vec<(&TenantId, &mut TenantState)>>::new();
        for (life, own) in state.0.iter_mut().filter(|(_, own)| own.known.is_some()) {
            let limits = self.deps.limits.for_tenant(&life.tenant);
            by_webhook.entry(limits.findings_webhook_url.expose().to_owned()).or_default().push((&life.tenant, own));
        }
        for tenants in by_webhook.into_values() {
            let describe = |(tenant, own): &(&TenantId, &mut TenantState)| TenantIncidents {
                tenant: (*tenant).clone(),
                is_mute: own.is_mute,
                members: own.known.iter().flat_map(|known| self.list_wave_members(tenant, known)).collect(),
            };
            let waves = Waves::find(&Vec::from_iter(tenants.iter().map(describe)));
            for (tenant, own) in tenants {
                let Some(known) = own.known.take() else { continue };
                match self.post_findings(tenant, known, Topic::Incidents(&waves)).await {
                    Ok(known) => own.known = Some(without_history(known, self.now_ms())),
                    Err(error) => {
                        warn!(%tenant, %error, "cannot store which incidents have been posted; will retry in a minute")
                    }
                }
            }
        }
    }
}

fn list_known_services(document: &FindingsDocument) -> BTreeMap<&str, KnownService> {
    let mut services = BTreeMap::<&str, KnownService>::new();
    for finding in document.findings.iter().map(|stored| &stored.finding).filter(|it| it.state == FindingState::Open) {
        services.entry(&finding.service).or_default().findings.open_findings.push(finding.clone());
    }
    for release in document.releases.iter().map(|stored| &stored.release) {
        let FindingsOverview { newest_releases, .. } = &mut services.entry(&release.service).or_default().findings;
        newest_releases.push(release.clone());
    }
    for finding in document.incidents.iter().map(|stored| &stored.finding).filter(|it| it.resolved_ms.is_none()) {
        services.entry(&finding.service).or_default().has_incident = true;
    }
    for note in document.incident_check.iter().flat_map(|check| &check.notes) {
        services.entry(&note.service).or_default().has_note = true;
    }
    services
}

/// Drops what cannot matter to the next check, because the rest stays in memory.
fn without_history(mut document: FindingsDocument, now_ms: i64) -> FindingsDocument {
    let matters = |stored: &StoredFinding| stored.is_recent(now_ms) || stored.alerted.is_some();
    document.retain_findings(matters);
    // Only a rise that began with a version is blamed on it, and the detector sees no further back.
    document.releases.retain(|stored| stored.release.since_ms + 2 * RETURN_MS > now_ms);
    document.leak_coverage.clear();
    document
}
