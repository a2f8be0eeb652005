//! Checks the last minute of every service of a tenant for incidents (docs/design/findings.md#incidents).
//!
//! The check keeps each service's detector in memory. That is only a cache: a service that does not fit is read in full each time.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use async_trait::async_trait;
use flamelake_config::Limits;
use flamelake_detection::finding::{Finding, FindingState, FindingsOverview, TroubleKind};
use flamelake_detection::incident::HISTORY;
use flamelake_detection::incident::recovery::{Course, RecentProfiles};
use flamelake_detection::overview::FirstLead;
use flamelake_model::{DAY_MS, MINUTE_MS, StatusError, TenantId};
use flamelake_query_api::{
    IncidentVerdict, LOOKS_PER_FULL_READ, MinuteVerdicts, QueryApi, ServiceDetector, TenantMinute,
};
use futures::{StreamExt as _, stream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::hearing::{Excuse, HEARD_WITHIN_MS, Hearing};
use crate::scope::is_watched;
use crate::service::keep::document::FindingsDocument;
use crate::service::keep::fault::{Clues, Fault};
use crate::service::keep::life::StoredFinding;
use crate::service::keep::verdict::Verdict;

/// Even a slow agent sends each of its profile types within this time.
const SENDING_MS: i64 = 10 * MINUTE_MS;
/// Maximum number of a tenant's services that are checked concurrently. Each takes one turn in its tenant's queue.
const SERVICES_AT_ONCE: usize = 2;
/// The memory of a service besides what its detector has read.
const SERVICE_BYTES: usize = 4 << 10;

/// The check for incidents. Cheap to clone.
#[derive(Clone, Debug)]
pub struct MinuteCheck(pub(crate) Arc<dyn CheckMinute>);

impl MinuteCheck {
    /// Creates a check that reads through `api`, and whose cache may take `bytes_max`.
    pub fn new(api: QueryApi, bytes_max: usize) -> Self {
        let free_bytes = Arc::new(Semaphore::new(bytes_max.min(Semaphore::MAX_PERMITS)));
        Self(Arc::new(ProfileCheck { api, free_bytes }))
    }
}

/// Gives the verdicts of a minute. Tests of the later steps give their own.
#[async_trait]
pub(crate) trait CheckMinute: std::fmt::Debug + Send + Sync {
    async fn check(&self, task: MinuteTask<'_>, memory: &mut TenantMemory) -> Result<TenantVerdicts, StatusError>;
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct MinuteTask<'a> {
    pub(crate) tenant: &'a TenantId,
    /// The end of the minute.
    pub(crate) until_ms: i64,
    pub(crate) limits: &'a Limits,
    pub(crate) known: &'a FindingsDocument,
    pub(crate) hearing: &'a Hearing,
}

/// The result of one check of a tenant.
#[derive(Clone, Debug, Default)]
pub(crate) struct TenantVerdicts {
    /// The number of services that are checked.
    pub(crate) services: usize,
    pub(crate) verdicts: Vec<Verdict>,
    /// The harmless reasons for a higher cost.
    pub(crate) notes: Vec<FirstLead>,
    /// The services that have no new profiles, although they are not silent.
    pub(crate) excused: BTreeMap<Excuse, Vec<String>>,
    /// Whether no service sends profiles.
    pub(crate) is_stalled: bool,
    /// The services that could not be judged in full, each with the reason.
    pub(crate) failures: BTreeMap<String, String>,
}

/// What is kept from the previous check of a tenant.
#[derive(Debug, Default)]
pub(crate) struct TenantMemory {
    checks: u64,
    services: BTreeMap<String, ServiceMemory>,
    /// The services that have sent anything since the day before. They are checked even if they send nothing now.
    names: BTreeSet<String>,
    /// The end of the minute for which `names` were last listed in full.
    listed_ms: i64,
}

#[derive(Debug)]
struct ServiceMemory {
    detector: ServiceDetector,
    /// The types that the service was sending at the last full read. A new one can be the first sign of an incident.
    types: BTreeSet<String>,
    /// The share of the check's memory.
    bytes: Option<OwnedSemaphorePermit>,
}

/// What is stored of one service.
#[derive(Default)]
struct KnownService<'a> {
    overview: FindingsOverview,
    /// The incidents that are not resolved.
    incidents: Vec<&'a StoredFinding>,
    has_note: bool,
}

#[derive(Debug)]
struct ProfileCheck {
    api: QueryApi,
    /// Has one permit for each byte that is left for detectors.
    free_bytes: Arc<Semaphore>,
}

/// The check of one service in one minute.
struct ServiceCheck<'a> {
    minute: TenantMinute<'a>,
    service: String,
    known: KnownService<'a>,
    types: BTreeSet<String>,
    /// The services that have sent profiles in the last minutes.
    heard: &'a BTreeSet<String>,
    memory: ServiceMemory,
    is_full_read: bool,
    verdicts: Vec<Verdict>,
    hearing: &'a Hearing,
    /// Why its silence is not reported.
    excuse: Option<Excuse>,
}

#[async_trait]
impl CheckMinute for ProfileCheck {
    async fn check(&self, task: MinuteTask<'_>, memory: &mut TenantMemory) -> Result<TenantVerdicts, StatusError> {
        let minute = TenantMinute { api: &self.api, tenant: task.tenant, until_ms: task.until_ms };
        let mut known = list_known_services(task.known);
        let mut services = memory.list_services(minute).await?;
        let mut heard = BTreeSet::new();
        let troubled = Vec::from_iter(known.iter().filter(|(_, it)| !it.incidents.is_empty()).map(|(name, _)| *name));
        if !troubled.is_empty() {
            heard = list_heard(minute).await?;
            troubled.into_iter().for_each(|service| _ = services.entry(service.to_owned()).or_default());
        }
        services.retain(|service, _| is_watched(task.limits, service));

        let mut old = std::mem::take(&mut memory.services);
        let mut runs = Vec::new();
        for (place, (service, types)) in (0..).zip(services) {
            let new =
                || ServiceMemory { detector: ServiceDetector::new(&service), types: BTreeSet::new(), bytes: None };
            runs.push(
                ServiceCheck {
                    minute,
                    known: known.remove(service.as_str()).unwrap_or_default(),
                    memory: old.remove(&service).unwrap_or_else(new),
                    service,
                    types,
                    heard: &heard,
                    // The services take turns, so that each minute has a part of the full reads.
                    is_full_read: (memory.checks + place).is_multiple_of(LOOKS_PER_FULL_READ),
                    verdicts: Vec::new(),
                    hearing: task.hearing,
                    excuse: None,
                }
                .run(),
            );
        }
        drop(old);

        let mut found = TenantVerdicts { services: runs.len(), ..TenantVerdicts::default() };
        let mut results = stream::iter(runs).buffered(SERVICES_AT_ONCE);
        while let Some((check, result)) = results.next().await {
            found.verdicts.extend(check.verdicts);
            if let Some(excuse) = check.excuse {
                found.excused.entry(excuse).or_default().push(check.service.clone());
            }
            match result {
                Ok(note) => {
                    found.notes.extend(note);
                    memory.services.extend(self.reserve(check.memory).map(|kept| (check.service, kept)));
                }
                // What was read while some data was missing must not be used again.
                Err(error) => _ = found.failures.insert(check.service, error.message),
            }
        }
        let is_troubled = !found.verdicts.is_empty() || task.known.list_incidents().next().is_some();
        found.is_stalled = is_troubled && heard.is_empty() && list_heard(minute).await?.is_empty();
        memory.checks += 1;
        Ok(found)
    }
}

impl ProfileCheck {
    /// Returns `None` if the cache has no room for the service.
    fn reserve(&self, mut memory: ServiceMemory) -> Option<ServiceMemory> {
        drop(memory.bytes.take());
        let bytes = u32::try_from(SERVICE_BYTES + memory.detector.memory_bytes()).ok()?;
        memory.bytes = Some(Arc::clone(&self.free_bytes).try_acquire_many_owned(bytes).ok()?);
        Some(memory)
    }
}

impl TenantMemory {
    /// Lists the services since the day before, each with the profile types that it sends now.
    async fn list_services(
        &mut self,
        minute: TenantMinute<'_>,
    ) -> Result<BTreeMap<String, BTreeSet<String>>, StatusError> {
        let until_ms = minute.until_ms;
        let mut services = minute.list_services(until_ms - SENDING_MS).await?;
        if (until_ms - self.listed_ms).abs() >= LOOKS_PER_FULL_READ as i64 * MINUTE_MS {
            self.names =
                minute.list_services(until_ms - HISTORY as i64 * MINUTE_MS - DAY_MS).await?.into_keys().collect();
            self.listed_ms = until_ms;
        }
        self.names.extend(services.keys().cloned());
        self.names.iter().for_each(|service| _ = services.entry(service.clone()).or_default());
        Ok(services)
    }
}

impl ServiceCheck<'_> {
    async fn run(mut self) -> (Self, Result<Option<FirstLead>, StatusError>) {
        let result = Box::pin(self.give_verdicts()).await;
        (self, result)
    }

    /// Adds the verdicts, and returns the service's note. The faults that were found stay even if a query has failed.
    async fn give_verdicts(&mut self) -> Result<Option<FirstLead>, StatusError> {
        self.known.overview.listening_since_ms = self.hearing.find_start_ms(&self.service);
        let MinuteVerdicts { incidents, note, failure } = self.detect().await?;
        let mut unreported = self.known.incidents.clone();
        unreported.retain(|known| !incidents.iter().any(|new| is_named_alike(&known.finding, &new.finding)));
        for (rank, IncidentVerdict { finding, mark, recovery }) in incidents.into_iter().enumerate() {
            let clues = Clues { mark, rank: Some(rank), recovery: Some(recovery), ..Clues::default() };
            self.verdicts.push(Verdict::Fault(Box::new(Fault { finding, clues })));
        }
        if let Some(failure) = failure {
            return Err(failure);
        }
        for incident in unreported {
            let verdict = self.test_recovery(incident).await?;
            self.verdicts.extend(verdict);
        }
        Ok(note)
    }

    /// New trouble is confirmed by a full read, so that the cache cannot cause a false alarm.
    async fn detect(&mut self) -> Result<MinuteVerdicts, StatusError> {
        if !self.is_full_read && !self.memory.detector.is_empty() && self.types.is_subset(&self.memory.types) {
            let found = self.judge(false).await?;
            let known = &self.known;
            let is_known =
                |new: &IncidentVerdict| known.incidents.iter().any(|it| is_named_alike(&it.finding, &new.finding));
            if found.incidents.iter().all(is_known) && (known.has_note || found.note.is_none()) {
                return Ok(found);
            }
        }
        self.memory.types.clone_from(&self.types);
        self.judge(true).await
    }

    async fn judge(&mut self, is_full_read: bool) -> Result<MinuteVerdicts, StatusError> {
        let mut found = self.memory.detector.judge(self.minute, &self.known.overview, is_full_read).await?;
        let is_silence = |verdict: &IncidentVerdict| verdict.finding.trouble == TroubleKind::Silence;
        self.excuse = self.hearing.excuse_silence(&self.service).filter(|_| found.incidents.iter().any(is_silence));
        found.incidents.retain(|verdict| self.excuse.is_none() || !is_silence(verdict));
        Ok(found)
    }

    async fn test_recovery(&self, incident: &StoredFinding) -> Result<Option<Verdict>, StatusError> {
        let test = incident.clues.recovery.clone().unwrap_or_default();
        let grid = self.memory.detector.read_for_recovery(self.minute, &test).await?;
        let at_ms = self.minute.until_ms;
        let recent = RecentProfiles {
            until_ms: at_ms,
            grid: grid.as_ref(),
            is_service_heard: self.heard.contains(&self.service),
            is_tenant_heard: !self.heard.is_empty(),
        };
        let id = incident.finding.id.clone();
        Ok(match test.judge(&incident.finding, recent) {
            Course::Lasts => Some(Verdict::Lasts { id, at_ms }),
            Course::Over(ending) => Some(Verdict::Over { id, at_ms, ending }),
            Course::Unknown => None,
        })
    }
}

/// Lists the services that have profiles of the last minutes.
async fn list_heard(minute: TenantMinute<'_>) -> Result<BTreeSet<String>, StatusError> {
    Ok(minute.list_services(minute.until_ms - HEARD_WITHIN_MS).await?.into_keys().collect())
}

fn is_named_alike(one: &Finding, other: &Finding) -> bool {
    one.to_trouble().is_named_alike(other.to_trouble())
}

fn list_known_services(document: &FindingsDocument) -> BTreeMap<&str, KnownService<'_>> {
    let mut services = BTreeMap::<&str, KnownService<'_>>::new();
    for stored in document.findings.iter().filter(|stored| stored.finding.resolved_ms.is_none()) {
        let known = services.entry(&stored.finding.service).or_default();
        if stored.finding.kind.is_incident() {
            known.incidents.push(stored);
        } else if stored.finding.state == FindingState::Open {
            known.overview.open_findings.push(stored.finding.clone());
        }
    }
    for release in document.releases.iter().map(|stored| &stored.release) {
        services.entry(&release.service).or_default().overview.newest_releases.push(release.clone());
    }
    for note in document.incident_check.iter().flat_map(|check| &check.notes) {
        services.entry(&note.service).or_default().has_note = true;
    }
    services
}
