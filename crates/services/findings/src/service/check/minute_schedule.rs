//! Has every tenant checked for incidents once a minute, and stores the verdicts (docs/design/findings.md#incidents).
//!
//! Tenants are checked side by side, and a minute does not wait for the one before it. So a large tenant delays only itself.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use flamelake_api::roles::ProfileAbsenceQuery;
use flamelake_detection::incident::RECENT;
use flamelake_detection::overview::FirstLead;
use flamelake_model::{MINUTE_MS, SECOND_MS, StatusError, TenantId, TenantLife};
use flamelake_readings::reading::QueryResultCaveat;
use flamelake_runtime::boxed;
use futures::StreamExt as _;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use super::hearing::{Hearing, find_listening_start_ms};
use super::minute::{MinuteTask, TenantMemory, TenantVerdicts};
use super::round::LATE_MS;
use super::round_schedule::SILENT_EVERY_MS;
use crate::scope::is_watched;
use crate::service::keep::apply::RETURN_MS;
use crate::service::keep::document::{CALM_CHECK_EVERY_MS, FindingsDocument, IncidentCheck, service_key};
use crate::service::{CLOCK_POLL, FindingsService};

/// A minute is judged this long after its end. The last profiles that began in it have then arrived from most agents.
const SETTLE_MS: i64 = 20 * SECOND_MS;
/// A check that takes longer is followed by a pause of this length, which leaves room for other work. The first check of a large tenant
/// takes minutes, so a pause as long as the check would delay its incidents.
const LONG_CHECK: Duration = Duration::from_secs(30);
/// The delay before the first check. Without it, every service would seem silent after the server itself has been down.
const START_DELAY_MS: i64 = RECENT as i64 * MINUTE_MS;
/// Maximum number of tenants that are checked concurrently.
const TENANTS_AT_ONCE: usize = 4;

/// What the schedule remembers between minutes. It is only a cache, so losing it is harmless.
#[derive(Debug)]
pub(crate) struct MinuteSchedule {
    tenants: Mutex<BTreeMap<TenantLife, Arc<ScheduledTenant>>>,
    /// The tenants with an incident that has not ended. They are checked even if they send nothing.
    troubled: Mutex<BTreeSet<TenantId>>,
    turns: Semaphore,
}

impl Default for MinuteSchedule {
    fn default() -> Self {
        Self { tenants: Mutex::default(), troubled: Mutex::default(), turns: Semaphore::new(TENANTS_AT_ONCE) }
    }
}

#[derive(Debug, Default)]
struct ScheduledTenant {
    /// The running check holds this lock.
    state: tokio::sync::Mutex<TenantState>,
    /// The one check that may wait for it holds this one.
    next: tokio::sync::Mutex<()>,
}

#[derive(Debug, Default)]
struct TenantState {
    /// The stored document without its history. `None` if the tenant is idle, or the document must be read again.
    known: Option<FindingsDocument>,
    memory: TenantMemory,
    /// The time since which the tenant has been idle, and the time of the next query for its profiles.
    idle_since_ms: Option<i64>,
    next_ms: i64,
    /// The end of the pause after a long check, on the monotonic clock.
    rests_until: Duration,
}

impl FindingsService {
    /// Checks the tenants that this process is responsible for once a minute, until `stop` is cancelled.
    #[boxed]
    pub async fn run_incident_job(self, stop: CancellationToken) {
        let start_ms = self.now_ms();
        let mut begun_ms = None;
        let mut minutes = FuturesUnordered::new();
        loop {
            let now_ms = self.now_ms();
            let until_ms = start_of_minute(now_ms);
            let is_settled = now_ms >= until_ms + SETTLE_MS && (now_ms - start_ms).abs() >= START_DELAY_MS;
            if is_settled && begun_ms.replace(until_ms) != Some(until_ms) {
                minutes.push(self.check_for_incidents());
            }
            tokio::select! {
                biased;
                () = stop.cancelled() => return,
                Some(()) = minutes.next() => {}
                () = self.deps.clock.sleep(CLOCK_POLL) => {}
            }
        }
    }

    /// Checks the last whole minute of all tenants.
    pub(crate) async fn check_for_incidents(&self) {
        let until_ms = start_of_minute(self.now_ms());
        self.directories.forget_old(until_ms);
        let unflushed = (self.deps.list_unflushed_tenants)().await;
        let tenants = match self.schedule_tenants(&unflushed).await {
            Ok(tenants) => tenants,
            Err(error) => return info!(%error, "cannot list the tenants to check for incidents; will retry"),
        };
        let mut checks = Vec::new();
        for (TenantLife { tenant, .. }, own) in &tenants {
            checks.push(self.take_turn(tenant, own, unflushed.contains(tenant)));
        }
        if join_all(checks).await.into_iter().all(|has_had_turn| has_had_turn) {
            self.metrics.incidents_checked.set(until_ms / SECOND_MS);
        }
    }

    async fn schedule_tenants(
        &self,
        unflushed: &BTreeSet<TenantId>,
    ) -> Result<BTreeMap<TenantLife, Arc<ScheduledTenant>>, StatusError> {
        let limits = &self.deps.limits;
        let mut tenants = BTreeSet::from_iter(self.list_tenants_to_check().await?);
        tenants.extend(unflushed.iter().cloned());
        tenants.retain(|tenant| (self.deps.owns)(tenant) && limits.for_tenant(tenant).findings_enabled);
        self.minutes.troubled.lock().retain(|tenant| tenants.contains(tenant));
        let lives = limits.lives();
        let mut scheduled = self.minutes.tenants.lock();
        let mut old = std::mem::take(&mut *scheduled);
        for life in tenants.iter().map(|tenant| lives.current(tenant)) {
            let own = old.remove(&life).unwrap_or_default();
            scheduled.insert(life, own);
        }
        Ok(scheduled.clone())
    }

    /// Checks a tenant. Returns false if it has to skip this minute, because an earlier one is still waiting.
    async fn take_turn(&self, tenant: &TenantId, own: &ScheduledTenant, has_unflushed_rows: bool) -> bool {
        let clock = &self.deps.clock;
        let Ok(waiting) = own.next.try_lock() else { return false };
        let mut state = own.state.lock().await;
        if state.rests_until > clock.monotonic() {
            clock.sleep(state.rests_until.saturating_sub(clock.monotonic())).await;
        }
        let _turn = self.minutes.turns.acquire().await;
        drop(waiting);

        let started = clock.monotonic();
        let is_troubled = self.minutes.troubled.lock().contains(tenant);
        if !is_troubled && !self.is_active(tenant, &mut state, has_unflushed_rows).await {
            state.known = None;
            state.memory = TenantMemory::default();
        } else if let Err(error) = Box::pin(self.check_tenant(tenant, &mut state)).await {
            warn!(%tenant, %error, "cannot check this tenant for incidents; will retry in a minute");
        }
        if clock.monotonic().saturating_sub(started) > LONG_CHECK {
            state.rests_until = clock.monotonic() + LONG_CHECK;
        }
        true
    }

    /// Remembers whether the tenant's newest `document` has an incident that must be followed.
    pub(crate) fn note_incidents(&self, tenant: &TenantId, document: &FindingsDocument) {
        let now_ms = self.now_ms();
        let limits = self.deps.limits.for_tenant(tenant);
        let mut troubled = self.minutes.troubled.lock();
        match document.list_incidents().any(|it| !it.has_ended(now_ms) && is_watched(&limits, &it.finding.service)) {
            true => troubled.insert(tenant.clone()),
            false => troubled.remove(tenant),
        };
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
        let known = match state.known.take() {
            Some(known) => known,
            None => {
                // The previous owner of the tenant may have left news behind.
                let known = self.load_retained(tenant).await?;
                self.note_incidents(tenant, &known);
                self.queue_news(tenant, &known).await;
                known
            }
        };
        let last_delete = known.erased.last().cloned();
        let Err(error) = Box::pin(self.check_and_store(tenant, state, known)).await else { return Ok(()) };
        let known = self.load_retained(tenant).await?;
        if known.erased.last() == last_delete.as_ref() {
            return Err(error);
        }
        // A delete has voided the verdicts, and what was read before it.
        state.memory = TenantMemory::default();
        Box::pin(self.check_and_store(tenant, state, known)).await
    }

    async fn check_and_store(
        &self,
        tenant: &TenantId,
        state: &mut TenantState,
        mut known: FindingsDocument,
    ) -> Result<(), StatusError> {
        let until_ms = start_of_minute(self.now_ms());
        let arrivals = (self.deps.read_arrivals)(tenant.clone()).await;
        let hearing = &Hearing::new(until_ms, arrivals, find_listening_start_ms(&known, self.started_ms));
        let task =
            MinuteTask { tenant, until_ms, limits: &self.deps.limits.for_tenant(tenant), known: &known, hearing };
        let found = self.deps.incidents.0.check(task, &mut state.memory).await?;
        self.report_failures(tenant, &known, &found);

        let check = IncidentCheck {
            until_ms,
            services: found.services,
            failed: found.failures.len(),
            notes: found.notes,
            unjudged: found.failures.keys().chain(found.excused.values().flatten()).map(|it| service_key(it)).collect(),
            excuses: hearing.write_notes(&found.excused),
            listening_since_ms: hearing.since_ms,
            is_stalled: found.is_stalled,
        };
        let is_troubled = self.minutes.troubled.lock().contains(tenant);
        if is_troubled
            || !found.verdicts.is_empty()
            || known.incident_check.as_ref().is_none_or(|old| differs(old, &check))
        {
            let finish = |document: &mut FindingsDocument| {
                // Another querier may have stored a newer check.
                if document.find_current_check(until_ms).is_none_or(|stored| stored.until_ms <= until_ms) {
                    document.incident_check = Some(check.clone());
                }
            };
            known = self.commit(tenant, &known, &found.verdicts, finish).await?;
        }
        state.known = Some(without_history(known, until_ms));
        Ok(())
    }

    fn report_failures(&self, tenant: &TenantId, known: &FindingsDocument, found: &TenantVerdicts) {
        let failed = found.failures.len();
        self.metrics.incident_checks.with_label_values(&["ok"]).inc_by((found.services - failed) as u64);
        self.metrics.incident_checks.with_label_values(&["failed"]).inc_by(failed as u64);
        let is_new = known.incident_check.as_ref().is_none_or(|check| check.failed == 0);
        if let Some((service, error)) = found.failures.first_key_value().filter(|_| is_new) {
            warn!(%tenant, failed, service, error, "cannot check some services for incidents; will retry every minute");
        }
    }
}

fn start_of_minute(at_ms: i64) -> i64 {
    at_ms - at_ms.rem_euclid(MINUTE_MS)
}

/// Whether the `new` check of a calm tenant is worth a write.
fn differs(old: &IncidentCheck, new: &IncidentCheck) -> bool {
    let shown = |note: &FirstLead| (note.service.clone(), note.change.clone());
    let kind = |note: &QueryResultCaveat| note.kind.clone();
    (new.until_ms - old.until_ms).abs() >= CALM_CHECK_EVERY_MS
        || (old.failed == 0) != (new.failed == 0)
        || old.unjudged != new.unjudged
        || !old.notes.iter().map(shown).eq(new.notes.iter().map(shown))
        || !old.excuses.iter().map(kind).eq(new.excuses.iter().map(kind))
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
