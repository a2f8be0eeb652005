//! Has every tenant checked for incidents once a minute, and stores the verdicts (docs/design/findings.md#incidents).
//!
//! Tenants are checked side by side, and a minute does not wait for the one before it. A tenant gives up its turn after each batch
//! of services, so a large tenant delays only itself.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use flamelake_api::roles::ProfileAbsenceQuery;
use flamelake_detection::incident::RECENT;
use flamelake_model::{MINUTE_MS, SECOND_MS, StatusError, TenantId, TenantLife};
use flamelake_runtime::boxed;
use flamelake_runtime::fair::FairSemaphore;
use futures::StreamExt as _;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use super::ingestion_health::IngestionHealth;
use super::minute::{MinuteTask, TenantCheckState, TenantVerdicts};
use super::round::LATE_MS;
use super::round_schedule::SILENT_EVERY_MS;
use super::turn::Turn;
use crate::service::keep::change::CheckSummary;
use crate::service::keep::document::{FindingsDocument, IncidentCheck};
use crate::service::keep::verdict::Verdict;
use crate::service::{CLOCK_POLL, FindingsService};

/// A minute is judged this long after its end. The last profiles that began in it have then arrived from most agents.
const SETTLE_MS: i64 = 20 * SECOND_MS;
/// A check that takes longer is followed by a pause of this length, which leaves room for other work. The first check of a large tenant
/// takes minutes, so a pause as long as the check would delay its incidents.
const LONG_CHECK: Duration = Duration::from_secs(30);
/// The delay before the first check, unless other queriers are checking. Without it, every service would seem silent after the server itself has been down.
const START_DELAY_MS: i64 = RECENT as i64 * MINUTE_MS;
/// Maximum number of tenants that are checked concurrently.
const TENANTS_AT_ONCE: usize = 4;
/// While the server keeps refusing pushes, the end of that gap is stored only this often.
const GAP_STORED_EVERY_MS: i64 = 10 * MINUTE_MS;

/// What the schedule remembers between minutes. It is only a cache, so losing it is harmless.
#[derive(Debug)]
pub(crate) struct MinuteSchedule {
    tenants: Mutex<BTreeMap<TenantLife, Arc<ScheduledTenant>>>,
    turns: FairSemaphore<TenantId>,
}

impl Default for MinuteSchedule {
    fn default() -> Self {
        Self { tenants: Mutex::default(), turns: FairSemaphore::new(TENANTS_AT_ONCE) }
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
    memory: TenantCheckState,
    /// The last delete before the `memory` was filled.
    last_delete: Option<String>,
    /// The time since which the tenant has been idle, and the time of the next query for its profiles.
    idle_since_ms: Option<i64>,
    next_ms: i64,
    /// The end of the pause after a long check, on the monotonic clock.
    rests_until: Duration,
}

impl FindingsService {
    /// Checks the services that this process is responsible for once a minute, until `stop` is cancelled.
    #[boxed]
    pub async fn run_incident_job(self, stop: CancellationToken) {
        let start_ms = self.now_ms();
        let mut begun_ms = None;
        let mut discovered_ms = None;
        let mut has_joined = false;
        let mut minutes = FuturesUnordered::new();
        loop {
            let now_ms = self.now_ms();
            let until_ms = start_of_minute(now_ms);
            let is_delayed = (now_ms - start_ms).abs() < START_DELAY_MS;
            if is_delayed && !has_joined && minutes.is_empty() && discovered_ms.replace(until_ms) != Some(until_ms) {
                has_joined = stop.run_until_cancelled(self.discover_peers()).await.unwrap_or_default();
            }
            let is_settled = now_ms >= until_ms + SETTLE_MS && (has_joined || !is_delayed);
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
        self.report_lag();
        let unflushed = (self.deps.list_unflushed_tenants)().await;
        let tenants = match self.schedule_tenants(&unflushed).await {
            Ok(tenants) => tenants,
            Err(error) => {
                // These tenants are waiting for a check, which the lag must show.
                for tenant in &unflushed {
                    self.progress.of(tenant).share.due_ms.get_or_insert(until_ms);
                }
                return info!(%error, "cannot list the tenants to check for incidents; will retry");
            }
        };
        let mut checks = Vec::new();
        for (TenantLife { tenant, .. }, own) in &tenants {
            checks.push(self.check_when_permitted(tenant, own, unflushed.contains(tenant)));
        }
        if join_all(checks).await.into_iter().all(|was_permitted| was_permitted) {
            self.metrics.incidents_checked.set(until_ms / SECOND_MS);
        }
        self.report_lag();
    }

    /// Checks the last whole minute of one tenant, without waiting for the schedule or for the delay after the start.
    pub(crate) async fn check_for_incidents_now(&self, tenant: &TenantId) -> Result<(), StatusError> {
        let life = self.deps.limits.lives().current(tenant);
        let own = Arc::clone(self.minutes.tenants.lock().entry(life).or_default());
        let mut state = own.state.lock().await;
        let turn = Turn::take(&self.minutes.turns, tenant).await;
        Box::pin(self.check_tenant(tenant, &mut state, &turn)).await
    }

    fn report_lag(&self) {
        let lag_ms = self.progress.find_oldest_due_ms().map_or(0, |due_ms| self.now_ms() - due_ms);
        self.metrics.incidents_lag.set(lag_ms.max(0) / SECOND_MS);
    }

    async fn schedule_tenants(
        &self,
        unflushed: &BTreeSet<TenantId>,
    ) -> Result<BTreeMap<TenantLife, Arc<ScheduledTenant>>, StatusError> {
        let limits = &self.deps.limits;
        let mut tenants = self.list_tenants_to_check(unflushed).await?;
        tenants.retain(|tenant| (self.deps.is_active)(tenant) && limits.for_tenant(tenant).findings_enabled);
        let lives = limits.lives();
        let mut scheduled = self.minutes.tenants.lock();
        let mut old = std::mem::take(&mut *scheduled);
        for life in tenants.iter().map(|tenant| lives.current(tenant)) {
            let own = old.remove(&life).unwrap_or_default();
            scheduled.insert(life, own);
        }
        self.progress.begin_minute(|life| scheduled.contains_key(life));
        Ok(scheduled.clone())
    }

    /// Checks a tenant. Returns false if it has to skip this minute, because an earlier one is still waiting.
    async fn check_when_permitted(&self, tenant: &TenantId, own: &ScheduledTenant, has_unflushed_rows: bool) -> bool {
        let clock = &self.deps.clock;
        if has_unflushed_rows {
            self.progress.of(tenant).share.due_ms.get_or_insert(start_of_minute(self.now_ms()));
        }
        let Ok(waiting) = own.next.try_lock() else { return false };
        let mut state = own.state.lock().await;
        if state.rests_until > clock.monotonic() {
            clock.sleep(state.rests_until.saturating_sub(clock.monotonic())).await;
        }
        let turn = Turn::take(&self.minutes.turns, tenant).await;
        drop(waiting);

        let started = clock.monotonic();
        let is_troubled = self.progress.of(tenant).is_troubled;
        if !is_troubled && !self.is_sending(tenant, &mut state, has_unflushed_rows).await {
            self.progress.of(tenant).rest();
            state.memory = TenantCheckState::default();
        } else if let Err(error) = Box::pin(self.check_tenant(tenant, &mut state, &turn)).await {
            warn!(%tenant, %error, "cannot check this tenant for incidents; will retry in a minute");
        }
        if clock.monotonic().saturating_sub(started) > LONG_CHECK {
            state.rests_until = clock.monotonic() + LONG_CHECK;
        }
        true
    }

    /// Whether the tenant has profiles of the last hour. The longer the tenant has been idle, the less often this is queried.
    async fn is_sending(&self, tenant: &TenantId, state: &mut TenantState, has_unflushed_rows: bool) -> bool {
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

    async fn check_tenant(
        &self,
        tenant: &TenantId,
        state: &mut TenantState,
        turn: &Turn<'_>,
    ) -> Result<(), StatusError> {
        let known = self.find_known(tenant).await?;
        let Err(error) = Box::pin(self.check_and_store(tenant, state, &known, turn)).await else { return Ok(()) };
        let newer = self.publish_read(tenant, &self.load_retained(tenant).await?).await;
        if newer.erased.last() == known.erased.last() {
            return Err(error);
        }
        // A delete has voided the verdicts.
        Box::pin(self.check_and_store(tenant, state, &newer, turn)).await
    }

    async fn check_and_store(
        &self,
        tenant: &TenantId,
        state: &mut TenantState,
        known: &FindingsDocument,
        turn: &Turn<'_>,
    ) -> Result<(), StatusError> {
        let last_delete = known.erased.last().cloned();
        if state.last_delete != last_delete {
            // What was read before a delete may have names of deleted profiles.
            self.refresh_catalog(tenant).await?;
            state.memory = TenantCheckState::default();
            state.last_delete.clone_from(&last_delete);
        }
        let until_ms = start_of_minute(self.now_ms());
        let arrivals = (self.deps.read_arrivals)(tenant.clone()).await;
        let ingestion_health = &IngestionHealth::new(until_ms, arrivals, self.find_listening_start_ms(known));
        let task = MinuteTask { findings: self, tenant, until_ms, known, ingestion_health, turn };
        let found = self.deps.incidents.0.check(task, &mut state.memory).await?;
        self.report_failures(tenant, &found);

        let check = IncidentCheck {
            until_ms,
            services: found.services,
            failed: found.failures.len(),
            notes: found.notes,
            suppressions: ingestion_health.write_notes(&found.suppressed),
            listening_since_ms: ingestion_health.since_ms,
            is_stalled: found.is_stalled,
        };
        self.progress.of(tenant).finish_check(check.clone(), last_delete);
        Box::pin(self.store_check(tenant, known, &found.verdicts, check)).await
    }

    /// Stores the verdicts, together with the check of all queriers. Nothing is written for a calm tenant.
    async fn store_check(
        &self,
        tenant: &TenantId,
        known: &FindingsDocument,
        verdicts: &[Verdict],
        own: IncidentCheck,
    ) -> Result<(), StatusError> {
        // An incident ends some minutes after its last verdict, and the receivers must hear of that.
        let is_troubled = self.progress.of(tenant).is_troubled && (self.deps.owns)(tenant);
        let must_commit = is_troubled || !verdicts.is_empty();
        if !must_commit && !has_new_gap(known, &own) {
            return Ok(());
        }
        let check = self.join_with_peers(tenant, known).await;
        if !must_commit && check.is_none() {
            return Ok(());
        }
        self.commit(tenant, known, verdicts, CheckSummary { incident_check: check, ..CheckSummary::default() }).await
    }

    fn report_failures(&self, tenant: &TenantId, found: &TenantVerdicts) {
        let failed = found.failures.len();
        self.metrics.incident_checks.with_label_values(&["ok"]).inc_by((found.services - failed) as u64);
        self.metrics.incident_checks.with_label_values(&["failed"]).inc_by(failed as u64);
        let is_new = self.progress.of(tenant).share.check.as_ref().is_none_or(|check| check.failed == 0);
        if let Some((service, error)) = found.failures.first_key_value().filter(|_| is_new) {
            warn!(%tenant, failed, service, error, "cannot check some services for incidents; will retry every minute");
        }
    }
}

fn start_of_minute(at_ms: i64) -> i64 {
    at_ms - at_ms.rem_euclid(MINUTE_MS)
}

/// Whether a later process needs this `check` to know since when the server has listened. It takes any stored check for a sign of a restart.
fn has_new_gap(known: &FindingsDocument, check: &IncidentCheck) -> bool {
    let Some(stored) = &known.incident_check else { return true };
    check.listening_since_ms > stored.listening_since_ms.map(|since_ms| since_ms + GAP_STORED_EVERY_MS)
}
