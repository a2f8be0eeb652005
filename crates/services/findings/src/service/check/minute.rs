//! Checks the last minute of this querier's services of a tenant for incidents (docs/design/findings.md#incidents).
//!
//! The check keeps each service's detector in memory. That is only a cache: a service that does not fit is read in full each time.

mod service;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use async_trait::async_trait;
use flamelake_detection::incident::HISTORY;
use flamelake_detection::incident::changes::{ChangeRanking, ChangeWindow};
use flamelake_detection::overview::Badge;
use flamelake_model::{DAY_MS, MINUTE_MS, StatusError, TenantId};
use flamelake_overview::{Overviews, TenantMinute};
use futures::future::join_all;
use tokio::sync::{OnceCell, Semaphore};

use self::service::{KnownService, ServiceCheck, ServiceCheckResult, ServiceCheckState, list_known_services};
use super::ingestion_health::{IngestionHealth, RECENT_PUSH_MS, SuppressionReason};
use super::turn::Turn;
use crate::scope::is_watched;
use crate::service::FindingsService;
use crate::service::keep::change::CheckSummary;
use crate::service::keep::document::FindingsDocument;
use crate::service::keep::verdict::Verdict;

/// Even a slow agent sends each of its profile types within this time.
const SENDING_MS: i64 = 10 * MINUTE_MS;
const HISTORY_MS: i64 = HISTORY as i64 * MINUTE_MS;
/// The records of a batch have about this size. Its detectors run side by side, and take several times as much.
const BATCH_BYTES: usize = 4 << 20;
/// The size that is assumed for a service which has not been read yet.
const UNREAD_BYTES: usize = BATCH_BYTES / 32;

/// The check for incidents. Cheap to clone.
#[derive(Clone, Debug)]
pub struct MinuteCheck(pub(crate) Arc<dyn CheckMinute>);

impl MinuteCheck {
    /// Creates a check that reads through `api`, and whose cache may take `bytes_max`.
    pub fn new(api: Overviews, bytes_max: usize) -> Self {
        let free_bytes = Arc::new(Semaphore::new(bytes_max.min(Semaphore::MAX_PERMITS)));
        Self(Arc::new(ProfileCheck { api, free_bytes }))
    }
}

/// Gives the verdicts of a minute, and the rankings for alerts. Tests of the later steps give their own.
#[async_trait]
pub(crate) trait CheckMinute: std::fmt::Debug + Send + Sync {
    async fn check(&self, task: MinuteTask<'_>, memory: &mut TenantCheckState) -> Result<TenantVerdicts, StatusError>;

    async fn rank_changes(
        &self,
        tenant: &TenantId,
        selector: &str,
        window: ChangeWindow,
    ) -> Result<ChangeRanking, StatusError>;
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct MinuteTask<'a> {
    pub(crate) findings: &'a FindingsService,
    pub(crate) tenant: &'a TenantId,
    /// The end of the minute.
    pub(crate) until_ms: i64,
    pub(crate) known: &'a FindingsDocument,
    pub(crate) ingestion_health: &'a IngestionHealth,
    pub(crate) turn: &'a Turn<'a>,
}

/// The result of one check of a tenant.
#[derive(Clone, Debug, Default)]
pub(crate) struct TenantVerdicts {
    /// The number of services that are checked.
    pub(crate) services: usize,
    /// The verdicts that are not stored yet.
    pub(crate) verdicts: Vec<Verdict>,
    /// The harmless reasons for a higher cost.
    pub(crate) notes: Vec<Badge>,
    /// The services that have no new profiles, although they are not silent.
    pub(crate) suppressed: BTreeMap<SuppressionReason, Vec<String>>,
    /// Whether no service sends profiles.
    pub(crate) is_stalled: bool,
    /// The services that could not be judged in full, each with the reason.
    pub(crate) failures: BTreeMap<String, String>,
}

/// What is kept from the previous check of a tenant.
#[derive(Debug, Default)]
pub(crate) struct TenantCheckState {
    services: BTreeMap<String, ServiceCheckState>,
    /// The services that have sent anything since the day before. They are checked even if they send nothing now.
    names: BTreeSet<String>,
    /// The end of the minute for which `names` were last listed in full.
    listed_ms: i64,
}

#[derive(Debug)]
struct ProfileCheck {
    api: Overviews,
    /// Has one permit for each byte that is left for detectors.
    free_bytes: Arc<Semaphore>,
}

/// What the checks of all services share in one minute.
struct SharedMinute<'a> {
    task: MinuteTask<'a>,
    /// The services that have sent profiles in the last minutes. They are listed only if an incident is open.
    heard: BTreeSet<String>,
    has_current_catalog: OnceCell<()>,
}

#[async_trait]
impl CheckMinute for ProfileCheck {
    async fn rank_changes(
        &self,
        tenant: &TenantId,
        selector: &str,
        window: ChangeWindow,
    ) -> Result<ChangeRanking, StatusError> {
        self.api.rank_changes_for_alert(tenant, selector, window).await
    }

    async fn check(&self, task: MinuteTask<'_>, memory: &mut TenantCheckState) -> Result<TenantVerdicts, StatusError> {
        let MinuteTask { findings, tenant, until_ms, .. } = task;
        let minute = &TenantMinute::new(&self.api, tenant, until_ms);
        let known = list_known_services(task.known);
        let mut shared = SharedMinute { task, heard: BTreeSet::new(), has_current_catalog: OnceCell::new() };
        if known.values().any(KnownService::has_incident) {
            shared.refresh_catalog().await?;
            shared.heard = list_recently_pushed(minute, until_ms).await?;
        }
        let services = memory.list_services(minute, until_ms).await?;
        let checks = shared.prepare_checks(services, known, memory);

        let mut found = TenantVerdicts { services: checks.len(), ..TenantVerdicts::default() };
        let mut is_troubled = task.known.list_incidents().next().is_some();
        for (number, batch) in split_into_batches(checks).into_iter().enumerate() {
            if number > 0 {
                task.turn.let_others_run().await;
            }
            let runs: Vec<_> = batch.into_iter().map(|check| Box::pin(check.run(minute.add_service()))).collect();
            let (checked_services, ()) = futures::join!(join_all(runs), minute.serve_batch());
            let has_new_fault = checked_services.iter().any(|checked| checked.has_new_fault);
            for checked in checked_services {
                self.keep(checked, &mut found, memory);
            }
            is_troubled |= has_new_fault;
            // The other batches can take minutes. If this fails, the verdicts are stored with the last ones.
            if has_new_fault
                && findings.commit(tenant, task.known, &found.verdicts, CheckSummary::default()).await.is_ok()
            {
                found.verdicts.clear();
            }
        }
        found.is_stalled =
            is_troubled && shared.heard.is_empty() && list_recently_pushed(minute, until_ms).await?.is_empty();
        Ok(found)
    }
}

impl ProfileCheck {
    fn keep(&self, checked: ServiceCheckResult, found: &mut TenantVerdicts, memory: &mut TenantCheckState) {
        let ServiceCheckResult { service, verdicts, suppression, note, .. } = checked;
        found.verdicts.extend(verdicts);
        if let Some(suppression) = suppression {
            found.suppressed.entry(suppression).or_default().push(service.clone());
        }
        match note {
            Ok(note) => {
                found.notes.extend(note);
                memory.services.extend(checked.memory.reserve(&self.free_bytes).map(|kept| (service, kept)));
            }
            // What was read while some data was missing must not be used again.
            Err(error) => _ = found.failures.insert(service, error.message),
        }
    }
}

impl SharedMinute<'_> {
    /// Background queries may plan with an old catalog. A fault must not rest on that.
    async fn refresh_catalog(&self) -> Result<(), StatusError> {
        let refresh = || self.task.findings.refresh_catalog(self.task.tenant);
        self.has_current_catalog.get_or_try_init(refresh).await.copied()
    }

    /// Returns the checks of the services that this querier is responsible for, and forgets the other services.
    fn prepare_checks<'a>(
        &'a self,
        mut services: BTreeMap<String, BTreeSet<String>>,
        mut known: BTreeMap<&str, KnownService<'a>>,
        memory: &mut TenantCheckState,
    ) -> Vec<ServiceCheck<'a>> {
        let MinuteTask { findings, tenant, .. } = self.task;
        let limits = findings.deps.limits.for_tenant(tenant);
        let troubled = known.iter().filter(|(_, known)| known.has_incident());
        for (service, _) in troubled {
            services.entry((*service).to_owned()).or_default();
        }
        services.retain(|service, _| is_watched(&limits, service) && (findings.deps.owns_service)(tenant, service));

        let mut old = std::mem::take(&mut memory.services);
        let to_check = |(service, types): (String, BTreeSet<String>)| {
            let known = known.remove(service.as_str()).unwrap_or_default();
            let memory = old.remove(&service).unwrap_or_else(|| ServiceCheckState::new(&service));
            ServiceCheck { shared: self, service, known, types, memory }
        };
        services.into_iter().map(to_check).collect()
    }
}

/// The services whose history must be read come last, so that they do not delay the others.
fn split_into_batches(mut checks: Vec<ServiceCheck<'_>>) -> Vec<Vec<ServiceCheck<'_>>> {
    checks.sort_by_key(|check| check.memory.reserved_bytes().is_none());
    let mut batches = Vec::<Vec<ServiceCheck<'_>>>::new();
    let mut room = 0;
    for check in checks {
        let bytes = check.memory.reserved_bytes().unwrap_or(UNREAD_BYTES);
        match batches.last_mut().filter(|_| bytes <= room) {
            Some(batch) => batch.push(check),
            None => {
                batches.push(vec![check]);
                room = BATCH_BYTES;
            }
        }
        room = room.saturating_sub(bytes);
    }
    batches
}

impl TenantCheckState {
    /// Lists the services since the day before, each with the profile types that it sends now.
    async fn list_services(
        &mut self,
        minute: &TenantMinute<'_>,
        until_ms: i64,
    ) -> Result<BTreeMap<String, BTreeSet<String>>, StatusError> {
        let mut services = minute.list_services(until_ms - SENDING_MS).await?;
        if (until_ms - self.listed_ms).abs() >= HISTORY_MS {
            self.names = minute.list_services(until_ms - HISTORY_MS - DAY_MS).await?.into_keys().collect();
            self.listed_ms = until_ms;
        }
        self.names.extend(services.keys().cloned());
        for service in self.names.iter() {
            services.entry(service.clone()).or_default();
        }
        Ok(services)
    }
}

/// Lists the services that have profiles of the last minutes.
async fn list_recently_pushed(minute: &TenantMinute<'_>, until_ms: i64) -> Result<BTreeSet<String>, StatusError> {
    Ok(minute.list_services(until_ms - RECENT_PUSH_MS).await?.into_keys().collect())
}
