//! The *live document*, with a tenant's findings and releases (docs/formats/documents.md#findings).

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use flamelake_detection::finding::{Finding, FindingKind, FindingState, Release};
use flamelake_detection::overview::Badge;
use flamelake_detection::watch::LeakDetectionSensitivity;
use flamelake_model::MINUTE_MS;
use flamelake_readings::reading::QueryResultCaveat;
use serde::{Deserialize, Serialize};

use super::firing::FiringAlert;
use super::history::HistoryIndex;
pub(crate) use super::key::finding_id;
use super::life::StoredFinding;
use super::ownership::Owner;
use super::silence::Silence;
use crate::metrics::OpenCounts;

/// The maximum number of incidents, other findings and releases that are stored per tenant. Above a limit, the oldest entries are dropped.
/// Resolved findings are dropped before unresolved ones.
const INCIDENTS_MAX: usize = 2000;
const FINDINGS_MAX: usize = 2000;
const RELEASES_MAX: usize = 2000;
/// A check that is older than this does not describe the present.
const CURRENT_MS: i64 = 15 * MINUTE_MS;

/// What is stored for one tenant: its findings, its releases, and how far the periodic checks have got.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct FindingsDocument {
    /// Counts the writes, so that a querier can ask the owner whether its copy is current.
    pub(crate) revision: u64,
    /// The querier that may post to the tenant's chats.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) owner: Option<Owner>,
    /// The time up to which the periodic checks have examined the tenant's profiles, in Unix milliseconds. A check that a client requests
    /// does not advance it.
    pub(crate) watched_ms: Option<i64>,
    #[serde(rename = "census")]
    pub(crate) service_counts: Option<ServiceCounts>,
    /// For each service, the kinds of leaks that the last check had enough profiles to detect. The key is the hashed service name from
    /// [`service_key`].
    pub(crate) leak_coverage: BTreeMap<String, LeakDetectionSensitivity>,
    /// Stored as a field of [`VersionedDocument`](super::stored_form::VersionedDocument).
    #[serde(skip)]
    pub(crate) findings: Vec<StoredFinding>,
    /// Says which times have episodes in the history.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) history: Option<HistoryIndex>,
    /// The dismissals in force, by the name of their service.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) silences: BTreeMap<String, Vec<Silence>>,
    /// The team's own alerts of the last day, the oldest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) firings: Vec<FiringAlert>,
    /// Remove in 0.10.0: for each chat to which a querier of 0.8.0 is posting, the time until which no other querier may.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) claims: BTreeMap<String, i64>,
    /// For each receiver or replica whose last request has failed, the reason.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) failures: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) incident_check: Option<IncidentCheck>,
    /// Says by how much the check for incidents is behind. It is not stored.
    #[serde(skip)]
    pub(crate) delay: Option<QueryResultCaveat>,
    /// Stored as a field of [`VersionedDocument`](super::stored_form::VersionedDocument).
    #[serde(skip)]
    pub(crate) releases: Vec<StoredRelease>,
    /// The ids of the most recent requests to delete profiles that have been applied to this document. Applying a request drops the
    /// findings and releases that may be derived from its profiles.
    pub(crate) erased: Vec<String>,
}

/// A check for incidents, of all services or of those of one querier.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct IncidentCheck {
    /// The end of the minutes that were judged.
    pub(crate) until_ms: i64,
    pub(crate) services: usize,
    /// The number of services that could not be judged.
    pub(crate) failed: usize,
    /// The harmless reasons for a higher cost, such as more traffic.
    pub(crate) notes: Vec<Badge>,
    /// Why some absences of profiles are not incidents.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[serde(rename = "excuses")]
    pub(crate) suppressions: Vec<QueryResultCaveat>,
    /// The end of the last gap that the server itself may have caused.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) listening_since_ms: Option<i64>,
    /// Whether no service of the tenant sends profiles.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_stalled: bool,
}

impl IncidentCheck {
    /// Adds the check of another querier's services.
    pub(crate) fn join(mut self, other: Self) -> Self {
        self.notes.extend(other.notes);
        for suppression in other.suppressions {
            self.suppressions.extend((!self.suppressions.contains(&suppression)).then_some(suppression));
        }
        Self {
            until_ms: self.until_ms.min(other.until_ms),
            services: self.services + other.services,
            failed: self.failed + other.failed,
            listening_since_ms: self.listening_since_ms.max(other.listening_since_ms),
            is_stalled: self.is_stalled || other.is_stalled,
            ..self
        }
    }
}

/// How many services the last full check of a tenant saw: in total, with version labels, and with profiles that can show leaks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ServiceCounts {
    pub(crate) until_ms: i64,
    pub(crate) services: usize,
    pub(crate) with_versions: usize,
    pub(crate) with_memory: usize,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct StoredRelease {
    /// The release without its `finding`, which is stored separately and added when the release is read.
    pub(crate) release: Release,
    /// When to check the release for regressions again, in Unix milliseconds. `None` if no further check is scheduled.
    pub(crate) next_ms: Option<i64>,
    /// The number of attempts to judge the release that failed because of a query error.
    pub(crate) failures: u32,
}

/// Returns a hash of a service's name. It is stored instead of the name, because names must be removed when the service's profiles are
/// deleted or expire.
pub(crate) fn service_key(service: &str) -> String {
    finding_id(FindingKind::Leak, service, "")
}

impl FindingsDocument {
    pub(crate) fn find(&self, id: &str) -> Option<&StoredFinding> {
        self.findings.iter().find(|stored| stored.finding.id == id)
    }

    /// Returns the start of each service's earliest release.
    pub(crate) fn find_first_release_times(&self) -> BTreeMap<&str, i64> {
        let mut first_ms = BTreeMap::new();
        for StoredRelease { release, .. } in &self.releases {
            let earliest_ms = first_ms.entry(release.service.as_str()).or_insert(release.since_ms);
            *earliest_ms = release.since_ms.min(*earliest_ms);
        }
        first_ms
    }

    pub(crate) fn find_mut(&mut self, id: &str) -> Option<&mut StoredFinding> {
        self.findings.iter_mut().find(|stored| stored.finding.id == id)
    }

    pub(crate) fn has_nothing_to_tell(&self) -> bool {
        self.findings.is_empty() && self.firings.is_empty()
    }

    pub(crate) fn list_incidents(&self) -> impl Iterator<Item = &StoredFinding> {
        self.findings.iter().filter(|stored| stored.finding.kind.is_incident())
    }

    /// Lists the finding that explains `stored`, or else the incidents that `stored` explains.
    pub(crate) fn list_partners<'a>(&'a self, stored: &'a StoredFinding) -> impl Iterator<Item = &'a StoredFinding> {
        let explains =
            |one: &StoredFinding, other: &StoredFinding| other.explained_by.as_ref() == Some(&one.finding.id);
        self.findings.iter().filter(move |other| explains(stored, other) || explains(other, stored))
    }

    /// Returns the last check for incidents, if it describes the present.
    pub(crate) fn find_current_check(&self, now_ms: i64) -> Option<&IncidentCheck> {
        self.incident_check.as_ref().filter(|check| (now_ms - check.until_ms).abs() < CURRENT_MS)
    }

    pub(crate) fn find_release(&self, service: &str, version: &str) -> Option<&StoredRelease> {
        self.releases.iter().find(|stored| stored.release.service == service && stored.release.version == version)
    }

    /// Stores the counts of the tenant's services. `with_memory` has the hashed names of the services whose profiles can show leaks. The
    /// results of earlier leak checks are dropped for all other services.
    pub(crate) fn set_service_counts(&mut self, service_counts: ServiceCounts, with_memory: &BTreeSet<String>) {
        self.service_counts = Some(service_counts);
        self.leak_coverage.retain(|key, _| with_memory.contains(key));
    }

    /// Drops the findings and releases whose timestamp `is_dropped` accepts.
    pub(crate) fn drop_by_time(&mut self, is_dropped: impl Fn(i64) -> bool) {
        self.findings.retain(|stored| !is_dropped(stored.age_ms()));
        self.firings.retain(|firing| !is_dropped(firing.received_ms));
        self.incident_check.take_if(|check| is_dropped(check.until_ms));
        self.releases.retain(|stored| !is_dropped(stored.release.since_ms));
        self.silences.retain(|_, silences| {
            silences.retain(|silence| !silence.age_ms().is_some_and(&is_dropped));
            !silences.is_empty()
        });
        if let Some(history) = &mut self.history {
            history.days.retain(|day_ms| !is_dropped(*day_ms));
        }
        self.history.take_if(|history| history.days.is_empty());
    }

    /// Sorts the findings and releases, and drops those above the maximum number of entries.
    pub(crate) fn trim(&mut self) {
        let mut incidents = self.take_incidents();
        // Incidents come and go, so dismissed ones that have ended must make room too.
        incidents.sort_by_key(|it| (it.finding.resolved_ms.is_some(), Reverse(it.finding.seen_ms)));
        incidents.truncate(INCIDENTS_MAX);
        self.findings.sort_by_key(|it| (it.finding.state == FindingState::Resolved, Reverse(it.finding.seen_ms)));
        self.findings.truncate(FINDINGS_MAX);
        self.findings.append(&mut incidents);
        self.releases.sort_by_key(|stored| Reverse(stored.release.since_ms));
        self.releases.truncate(RELEASES_MAX);
    }

    fn take_incidents(&mut self) -> Vec<StoredFinding> {
        self.findings.extract_if(.., |stored| stored.finding.kind.is_incident()).collect()
    }

    /// The oldest timestamp among the findings and releases, in Unix milliseconds. That entry is the first to expire. `None` if there are
    /// no entries.
    pub(crate) fn oldest_ms(&self) -> Option<i64> {
        self.list_times().min()
    }

    /// Lists the timestamp of each finding and release from which its retention period is counted.
    pub(crate) fn list_times(&self) -> impl Iterator<Item = i64> {
        let releases = self.releases.iter().map(|stored| stored.release.since_ms);
        let has_names = |check: &&IncidentCheck| !check.notes.is_empty() || !check.suppressions.is_empty();
        let notes = self.incident_check.iter().filter(has_names).map(|check| check.until_ms);
        let firings = self.firings.iter().map(|firing| firing.received_ms);
        let days = self.history.iter().flat_map(|history| history.days.iter().copied());
        let silences = self.silences.values().flatten().filter_map(Silence::age_ms);
        self.findings
            .iter()
            .map(StoredFinding::age_ms)
            .chain(days)
            .chain(silences)
            .chain(releases)
            .chain(notes)
            .chain(firings)
    }

    /// Counts the open findings that `is_counted` accepts. An incident that another finding explains does not count.
    pub(crate) fn count_open(&self, is_counted: impl Fn(&Finding) -> bool) -> OpenCounts {
        let open = self.findings.iter().filter(|stored| stored.finding.state == FindingState::Open);
        let listed = open.filter(|stored| stored.explained_by.is_none());
        let counted: Vec<_> = listed.map(|stored| &stored.finding).filter(|finding| is_counted(finding)).collect();
        FindingKind::ALL.map(|kind| counted.iter().filter(|finding| finding.kind == kind).count())
    }
}
