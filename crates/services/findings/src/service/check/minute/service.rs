//! Checks one minute of one service: decides how much must be read, and turns what the detector finds into verdicts.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use flamelake_detection::finding::{FindingState, FindingsOverview, TroubleKind};
use flamelake_detection::incident::recovery::{RecentProfiles, RecoveryStatus};
use flamelake_detection::overview::Badge;
use flamelake_model::StatusError;
use flamelake_overview::{IncidentVerdict, MinuteVerdicts, Reading, ServiceDetector, ServiceMinute};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::SharedMinute;
use crate::service::check::ingestion_health::SuppressionReason;
use crate::service::keep::document::FindingsDocument;
use crate::service::keep::fault::{DetectorState, Fault};
use crate::service::keep::key::find_continuation;
use crate::service::keep::life::StoredFinding;
use crate::service::keep::verdict::Verdict;

/// The memory of a service besides what its detector has read.
const SERVICE_BYTES: usize = 8 << 10;

/// What is kept from the previous check of a service.
#[derive(Debug)]
pub(super) struct ServiceCheckState {
    detector: ServiceDetector,
    /// The types that the service was sending at the last full read. A new one can be the first sign of an incident.
    types: BTreeSet<String>,
    /// The end of the last minute that was judged.
    judged_ms: i64,
    has_note: bool,
    /// The share of the check's memory.
    bytes: Option<OwnedSemaphorePermit>,
}

/// What is stored of one service.
#[derive(Default)]
pub(super) struct KnownService<'a> {
    overview: FindingsOverview,
    /// The incidents that are not resolved.
    incidents: Vec<&'a StoredFinding>,
}

/// The check of one service in one minute.
pub(super) struct ServiceCheck<'a> {
    pub(super) shared: &'a SharedMinute<'a>,
    pub(super) service: String,
    pub(super) known: KnownService<'a>,
    /// The types that the service sends now.
    pub(super) types: BTreeSet<String>,
    pub(super) memory: ServiceCheckState,
}

/// The result of a [`ServiceCheck`].
pub(super) struct ServiceCheckResult {
    pub(super) service: String,
    pub(super) memory: ServiceCheckState,
    /// The faults that were found stay even if a query has failed.
    pub(super) verdicts: Vec<Verdict>,
    pub(super) has_new_fault: bool,
    /// Why its silence is not reported.
    pub(super) suppression: Option<SuppressionReason>,
    /// The harmless reason for a higher cost, or why the service could not be judged in full.
    pub(super) note: Result<Option<Badge>, StatusError>,
}

impl ServiceCheckState {
    pub(super) fn new(service: &str) -> Self {
        Self {
            detector: ServiceDetector::new(service),
            types: BTreeSet::new(),
            judged_ms: 0,
            has_note: false,
            bytes: None,
        }
    }

    /// Returns `None` if the service has not been read yet.
    pub(super) fn reserved_bytes(&self) -> Option<usize> {
        self.bytes.as_ref().map(OwnedSemaphorePermit::num_permits)
    }

    /// Returns `None` if the cache has no room for the service.
    pub(super) fn reserve(mut self, free_bytes: &Arc<Semaphore>) -> Option<Self> {
        drop(self.bytes.take());
        let bytes = u32::try_from(SERVICE_BYTES + self.detector.memory_bytes()).ok()?;
        self.bytes = Some(Arc::clone(free_bytes).try_acquire_many_owned(bytes).ok()?);
        Some(self)
    }
}

impl KnownService<'_> {
    pub(super) fn has_incident(&self) -> bool {
        !self.incidents.is_empty()
    }

    fn has_all(&self, found: &[IncidentVerdict]) -> bool {
        found
            .iter()
            .all(|new| self.incidents.iter().any(|known| find_continuation(&known.finding, &new.finding).is_some()))
    }
}

impl ServiceCheck<'_> {
    pub(super) async fn run(mut self, minute: ServiceMinute<'_>) -> ServiceCheckResult {
        self.known.overview.listening_since_ms = self.shared.task.ingestion_health.find_start_ms(&self.service);
        let (found, suppression) = Box::pin(self.detect(&minute))
            .await
            .unwrap_or_else(|error| (MinuteVerdicts { failure: Some(error), ..MinuteVerdicts::default() }, None));
        let has_new_fault = !self.known.has_all(&found.incidents);
        let mut verdicts = Vec::new();
        let note = Box::pin(self.give_verdicts(&minute, found, &mut verdicts)).await;
        self.memory.judged_ms = self.shared.task.until_ms;
        self.memory.has_note = matches!(note, Ok(Some(_)));
        ServiceCheckResult { service: self.service, memory: self.memory, verdicts, has_new_fault, suppression, note }
    }

    /// Adds the verdicts, and returns the service's note.
    async fn give_verdicts(
        &self,
        minute: &ServiceMinute<'_>,
        MinuteVerdicts { incidents, note, failure }: MinuteVerdicts,
        verdicts: &mut Vec<Verdict>,
    ) -> Result<Option<Badge>, StatusError> {
        let mut unreported = self.known.incidents.clone();
        unreported
            .retain(|known| !incidents.iter().any(|new| find_continuation(&known.finding, &new.finding).is_some()));
        for (rank, IncidentVerdict { finding, badge, recovery }) in incidents.into_iter().enumerate() {
            let detector_state =
                DetectorState { badge, rank: Some(rank), recovery: Some(recovery), ..DetectorState::default() };
            verdicts.push(Verdict::Fault(Box::new(Fault { finding, detector_state })));
        }
        if let Some(failure) = failure {
            return Err(failure);
        }
        for incident in unreported {
            verdicts.extend(self.test_recovery(minute, incident).await?);
        }
        Ok(note)
    }

    /// New trouble is confirmed by a full read with a current catalog, so that no cache can cause a false alarm.
    async fn detect(
        &mut self,
        minute: &ServiceMinute<'_>,
    ) -> Result<(MinuteVerdicts, Option<SuppressionReason>), StatusError> {
        let ServiceCheckState { detector, types, judged_ms, .. } = &self.memory;
        if !detector.needs_full_read() && self.types.is_subset(types) {
            let late_ms = self.shared.task.ingestion_health.find_oldest_late_ms(&self.service, *judged_ms);
            let (found, suppression) = self.judge(minute, Reading::New { late_ms }).await?;
            if self.known.has_all(&found.incidents) && (self.memory.has_note || found.note.is_none()) {
                return Ok((found, suppression));
            }
        }
        self.shared.refresh_catalog().await?;
        self.memory.types.clone_from(&self.types);
        self.judge(minute, Reading::Full).await
    }

    async fn judge(
        &mut self,
        minute: &ServiceMinute<'_>,
        reading: Reading,
    ) -> Result<(MinuteVerdicts, Option<SuppressionReason>), StatusError> {
        let mut found = self.memory.detector.judge(minute, &self.known.overview, reading).await?;
        let is_silence = |verdict: &IncidentVerdict| verdict.finding.trouble == TroubleKind::Silence;
        let is_silent = found.incidents.iter().any(is_silence);
        let suppression =
            self.shared.task.ingestion_health.find_suppression_reason(&self.service).filter(|_| is_silent);
        found.incidents.retain(|verdict| suppression.is_none() || !is_silence(verdict));
        Ok((found, suppression))
    }

    async fn test_recovery(
        &self,
        minute: &ServiceMinute<'_>,
        incident: &StoredFinding,
    ) -> Result<Option<Verdict>, StatusError> {
        let SharedMinute { task, heard, .. } = self.shared;
        let test = incident.detector_state.recovery.clone().unwrap_or_default();
        let grid = self.memory.detector.read_for_recovery(minute, &test).await?;
        let at_ms = task.until_ms;
        let recent = RecentProfiles {
            until_ms: at_ms,
            grid: grid.as_ref(),
            is_service_heard: heard.contains(&self.service),
            is_tenant_heard: !heard.is_empty(),
        };
        let id = incident.finding.id.clone();
        Ok(match test.judge(&incident.finding, recent) {
            RecoveryStatus::Lasts => Some(Verdict::Lasts { id, at_ms }),
            RecoveryStatus::Over(ending) => {
                Some(Verdict::Over { id, at_ms, ended_ms: test.find_end_ms(&incident.finding, recent, ending), ending })
            }
            RecoveryStatus::Unknown => None,
        })
    }
}

pub(super) fn list_known_services(document: &FindingsDocument) -> BTreeMap<&str, KnownService<'_>> {
    let mut services = BTreeMap::<&str, KnownService<'_>>::new();
    for stored in document.findings.iter().filter(|stored| stored.finding.resolved_ms.is_none()) {
        let known = services.entry(&stored.finding.service).or_default();
        if stored.finding.kind.is_incident() {
            known.incidents.push(stored);
        } else if stored.finding.state == FindingState::Open {
            known.overview.findings.push(stored.finding.clone());
        }
    }
    for release in document.releases.iter().map(|stored| &stored.release) {
        services.entry(&release.service).or_default().overview.newest_releases.push(release.clone());
    }
    services
}
