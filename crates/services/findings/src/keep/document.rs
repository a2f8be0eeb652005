//! The stored document with a tenant's findings and releases, and the changes that can be applied to it
//! (docs/formats/documents.md#findings).
//!
//! A finding's id depends only on what it is about. So two processes that find the same thing change the same entry, and a chat is notified
//! only once.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use flamelake_detection::finding::{Finding, FindingKind, FindingState, Release, ReleaseVerdict};
use flamelake_detection::overview::FirstLead;
use flamelake_detection::watch::{
    LeakDetectionSensitivity, REGRESSION_LOOKBACK_MS, RELEASE_OBSERVATION_MIN_MS, RegressionOnset,
};
use flamelake_model::selector::Selector;
use flamelake_model::{DAY_MS, HOUR_MS, TimeRange, label_name};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::Xxh3;

use crate::metrics::OpenCounts;

/// The maximum number of findings, incidents, releases and delete request ids that are stored per tenant. Above a limit, the oldest entries are
/// dropped. Resolved findings are dropped before unresolved ones.
const FINDINGS_MAX: usize = 2000;
const INCIDENTS_MAX: usize = 2000;
const RELEASES_MAX: usize = 2000;
const ERASED_MAX: usize = 256;
/// An open finding that no check has confirmed for this long is resolved, because its service or process has gone.
const UNSEEN_MS: i64 = 2 * DAY_MS;
/// The same for an outlier or an incident, which are checked far more often.
const FLEETING_UNSEEN_MS: i64 = 3 * HOUR_MS;

/// What is stored for one tenant: its findings, its releases, and how far the periodic checks have got.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct FindingsDocument {
    /// The time up to which the periodic checks have examined the tenant's profiles, in Unix milliseconds. A check that a client requests
    /// does not advance it.
    pub(crate) watched_ms: Option<i64>,
    pub(crate) census: Option<ServiceCounts>,
    /// For each service, the kinds of leaks that the last check had enough profiles to detect. The key is the hashed service name from
    /// [`service_key`].
    pub(crate) leak_coverage: BTreeMap<String, LeakDetectionSensitivity>,
    pub(crate) findings: Vec<StoredFinding>,
    /// The findings of the check that runs every minute. They are stored separately, because release 0.6.0 cannot read their kinds. It
    /// ignores this field, and drops it when it writes.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) incidents: Vec<StoredFinding>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) incident_check: Option<IncidentCheck>,
    pub(crate) releases: Vec<StoredRelease>,
    /// The ids of the most recent requests to delete profiles that have been applied to this document. Applying a request drops the
    /// findings and releases that may be derived from its profiles.
    pub(crate) erased: Vec<String>,
}

/// The last stored check for incidents.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct IncidentCheck {
    /// The end of the minutes that were judged.
    pub(crate) until_ms: i64,
    pub(crate) services: usize,
    /// The number of services that could not be judged.
    pub(crate) failed: usize,
    /// The harmless reasons for a higher cost, such as more traffic.
    pub(crate) notes: Vec<FirstLead>,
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
pub(crate) struct StoredFinding {
    /// The finding, without prices. Those are added when it is read, so that they follow the current settings.
    pub(crate) finding: Finding,
    /// Whether the finding has been sent to the webhook.
    #[serde(rename = "is_told")]
    pub(crate) is_notified: bool,
    /// The labels with which the finding was sent to an Alertmanager. `None` unless that alert is still open.
    pub(crate) alerted: Option<BTreeMap<String, String>>,
    /// How the regression began. It is unused for other kinds of findings.
    pub(crate) onset: RegressionOnset,
    /// For an incident, the kind of its mark, such as `silence`.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(crate) mark: String,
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

/// One result of checking a service, expressed as a change to the tenant's stored findings and releases.
#[derive(Clone, Debug)]
pub(crate) enum DocumentChange {
    /// A check has produced this finding. Its state is `Resolved` if the problem has already ended.
    Found(Box<StoredFinding>),
    /// The problem behind the finding with this id ended at the given time.
    Gone(String, i64),
    Judged(Box<StoredRelease>),
    /// The service with this [`service_key`] was checked for leaks.
    LeaksChecked(String, LeakDetectionSensitivity),
}

/// Returns the id of the finding of this kind about `subject`, such as a version or a function.
pub(crate) fn finding_id(kind: FindingKind, service: &str, subject: &str) -> String {
    let mut hash = Xxh3::new();
    for part in [kind.name(), service, subject] {
        hash.update(part.as_bytes());
        // Separate the parts with a byte that never occurs in UTF-8, so that `("ab", "c")` and `("a", "bc")` hash differently.
        hash.update(&[0xff]);
    }
    format!("{:016x}", hash.digest())
}

/// Returns a hash of a service's name. It is stored instead of the name, because names must be removed when the service's profiles are
/// deleted or expire.
pub(crate) fn service_key(service: &str) -> String {
    finding_id(FindingKind::Leak, service, "")
}

impl StoredFinding {
    /// Returns the timestamp from which the finding's retention period is counted: when it began for a regression, and otherwise when it
    /// was last seen.
    ///
    /// A regression contains the name of the service's previous version, so it must expire at the same time as its release.
    pub(crate) fn age_ms(&self) -> i64 {
        if self.finding.kind == FindingKind::Regression { self.finding.since_ms } else { self.finding.seen_ms }
    }

    /// Whether the finding is open and has yet to be sent to the webhook. Advice is never sent. Neither is a finding that was found or last
    /// seen more than a day ago, for example in imported profiles.
    pub(crate) fn needs_notification(&self, now_ms: i64) -> bool {
        let Finding { kind, state, found_ms, seen_ms, .. } = self.finding;
        !self.is_notified
            && kind != FindingKind::Advice
            && state == FindingState::Open
            && found_ms.min(seen_ms) + DAY_MS > now_ms
    }

    /// Replaces the finding with the result of a newer check, but keeps whether it was dismissed and whether it was sent.
    fn renew(&mut self, mut new: Self) {
        let old = &self.finding;
        // Ignore the result of re-checking an older range, because the stored finding is more recent.
        if new.finding.seen_ms < old.seen_ms {
            return;
        }
        // If a problem reappears more than a day after it was resolved, treat it as new, so that it is sent to the webhook again.
        // Regressions are never treated as new in this way.
        let is_back = old.kind != FindingKind::Regression
            && old.state == FindingState::Resolved
            && old.resolved_ms.is_some_and(|at_ms| at_ms + DAY_MS < new.finding.seen_ms);
        if !is_back {
            new.is_notified = self.is_notified;
            new.finding.found_ms = old.found_ms;
            if old.state != FindingState::Resolved && old.since_ms < new.finding.since_ms {
                new.finding.since_ms = old.since_ms;
                new.finding.version = old.version.clone();
            }
        }
        if old.state == FindingState::Dismissed {
            new.finding.state = FindingState::Dismissed;
        }
        new.alerted = self.alerted.take();
        *self = new;
    }

    pub(crate) fn resolve(&mut self, at_ms: i64) {
        self.finding.resolved_ms.get_or_insert(at_ms);
        if self.finding.state == FindingState::Open {
            self.finding.state = FindingState::Resolved;
        }
    }
}

impl FindingsDocument {
    pub(crate) fn find(&self, id: &str) -> Option<&StoredFinding> {
        self.list_all().find(|stored| stored.finding.id == id)
    }

    pub(crate) fn find_mut(&mut self, id: &str) -> Option<&mut StoredFinding> {
        self.findings.iter_mut().chain(&mut self.incidents).find(|stored| stored.finding.id == id)
    }

    fn list_all(&self) -> impl Iterator<Item = &StoredFinding> {
        self.findings.iter().chain(&self.incidents)
    }

    /// Keeps the findings and incidents that `keep` accepts.
    pub(crate) fn retain_findings(&mut self, keep: impl Fn(&StoredFinding) -> bool) {
        self.findings.retain(&keep);
        self.incidents.retain(&keep);
    }

    /// Returns the regression, leak or outlier that is listed in the place of an incident.
    pub(crate) fn find_explanation(&self, incident: &StoredFinding) -> Option<&StoredFinding> {
        self.findings.iter().find(|stored| stored.finding.explains(&incident.finding))
    }

    /// Lists the incidents in whose place a finding is listed.
    pub(crate) fn list_explained<'a>(&'a self, finding: &'a Finding) -> impl Iterator<Item = &'a StoredFinding> {
        self.incidents.iter().filter(|stored| finding.explains(&stored.finding))
    }

    /// A user who has dismissed an incident does not want to see it again under another name.
    fn add_finding(&mut self, mut new: StoredFinding) {
        if self.list_explained(&new.finding).any(|stored| stored.finding.state == FindingState::Dismissed) {
            new.finding.state = FindingState::Dismissed;
        }
        self.findings.push(new);
    }

    pub(crate) fn find_release(&self, service: &str, version: &str) -> Option<&StoredRelease> {
        self.releases.iter().find(|stored| stored.release.service == service && stored.release.version == version)
    }

    pub(crate) fn apply(&mut self, change: DocumentChange) {
        match change {
            DocumentChange::Found(new) => match self.find_mut(&new.finding.id) {
                Some(old) => old.renew(*new),
                None => self.add_finding(*new),
            },
            DocumentChange::Gone(id, at_ms) => self.find_mut(&id).into_iter().for_each(|stored| stored.resolve(at_ms)),
            DocumentChange::Judged(new) => self.apply_release(*new),
            DocumentChange::LeaksChecked(key, coverage) => {
                self.leak_coverage.insert(key, coverage);
            }
        }
    }

    /// Stores the counts of the tenant's services. `with_memory` has the hashed names of the services whose profiles can show leaks. The
    /// results of earlier leak checks are dropped for all other services.
    pub(crate) fn set_census(&mut self, census: ServiceCounts, with_memory: &BTreeSet<String>) {
        self.census = Some(census);
        self.leak_coverage.retain(|key, _| with_memory.contains(key));
    }

    fn apply_release(&mut self, new: StoredRelease) {
        let Release { service, version, verdict, .. } = &new.release;
        // Never replace a release's final verdict with an undecided one. The profiles behind the verdict may have expired since, or the new
        // result may come from a check that began earlier.
        let is_judged = |release: &Release| {
            release.verdict.is_conclusive()
                || release.environments.iter().any(|environment| environment.verdict.is_conclusive())
        };
        if self.find_release(service, version).is_some_and(|old| is_judged(&old.release)) && !is_judged(&new.release) {
            return;
        }
        if *verdict == ReleaseVerdict::Pass {
            let id = finding_id(FindingKind::Regression, service, version);
            self.findings.retain(|stored| stored.finding.id != id);
        }
        self.releases.retain(|old| (&old.release.service, &old.release.version) != (service, version));
        self.releases.push(new);
    }

    /// Resolves the findings that no check has confirmed for a long time.
    pub(crate) fn resolve_unseen(&mut self, now_ms: i64) {
        for stored in self.findings.iter_mut().chain(&mut self.incidents) {
            let Finding { kind, seen_ms, found_ms, .. } = stored.finding;
            let unseen_max_ms =
                if kind == FindingKind::Outlier || kind.is_incident() { FLEETING_UNSEEN_MS } else { UNSEEN_MS };
            if seen_ms.max(found_ms) + unseen_max_ms < now_ms {
                stored.resolve(seen_ms);
            }
        }
    }

    /// Drops the findings and releases whose timestamp `is_dropped` accepts.
    pub(crate) fn drop_by_time(&mut self, is_dropped: impl Fn(i64) -> bool) {
        self.retain_findings(|stored| !is_dropped(stored.age_ms()));
        self.incident_check.take_if(|check| is_dropped(check.until_ms));
        self.releases.retain(|stored| !is_dropped(stored.release.since_ms));
    }

    /// Sorts the findings and releases, and drops those above the maximum number of entries.
    pub(crate) fn trim(&mut self) {
        let rank = |it: &StoredFinding| (it.finding.state == FindingState::Resolved, Reverse(it.finding.seen_ms));
        self.findings.sort_by_key(rank);
        // Incidents come and go, so dismissed ones that have ended must make room too.
        self.incidents.sort_by_key(|it| (it.finding.resolved_ms.is_some(), Reverse(it.finding.seen_ms)));
        self.incidents.truncate(INCIDENTS_MAX);
        self.releases.sort_by_key(|stored| Reverse(stored.release.since_ms));
        self.findings.truncate(FINDINGS_MAX);
        self.releases.truncate(RELEASES_MAX);
    }

    /// The oldest timestamp among the findings and releases, in Unix milliseconds. That entry is the first to expire. `None` if there are
    /// no entries.
    pub(crate) fn oldest_ms(&self) -> Option<i64> {
        self.list_times().min()
    }

    /// Lists the timestamp of each finding and release from which its retention period is counted.
    pub(crate) fn list_times(&self) -> impl Iterator<Item = i64> {
        let releases = self.releases.iter().map(|stored| stored.release.since_ms);
        let notes = self.incident_check.iter().filter(|check| !check.notes.is_empty()).map(|check| check.until_ms);
        self.list_all().map(StoredFinding::age_ms).chain(releases).chain(notes)
    }

    /// Drops every finding and release that may be derived from deleted profiles. These entries do not record all labels of their profiles,
    /// so only the service and the time are compared. An entry is dropped if the selector can match its service and `range` overlaps its
    /// time.
    pub(crate) fn erase(&mut self, delete_id: &str, selector: &Selector, range: TimeRange) {
        if self.erased.iter().any(|id| id == delete_id) {
            return;
        }
        // A finding or release is also derived from earlier profiles, with which it was compared. So extend its time range into the past.
        let is_hit = |service: &str, from_ms: i64, until_ms: i64| {
            selector.may_match_series_with_label(label_name::SERVICE_NAME, service)
                && range.start().0 <= until_ms
                && from_ms - REGRESSION_LOOKBACK_MS - RELEASE_OBSERVATION_MIN_MS <= range.end().0
        };
        self.retain_findings(|stored| {
            !is_hit(&stored.finding.service, stored.finding.since_ms, stored.finding.seen_ms)
        });
        // Its notes can name functions and pods. Without it, the start page judges the services itself until the next check.
        self.incident_check = None;
        self.releases.retain(|StoredRelease { release, .. }| {
            let judged_ms = release.evidence.as_ref().map_or(0, |evidence| evidence.candidate.until_ms);
            let id = finding_id(FindingKind::Regression, &release.service, &release.version);
            let latest_ms = release.environments.last().map_or(release.since_ms, |environment| environment.since_ms);
            // If the finding of a failed release was dropped, drop the release too. The release's `reason` text repeats the function name
            // from that finding.
            let has_lost_finding = release.verdict == ReleaseVerdict::Fail
                && selector.may_match_series_with_label(label_name::SERVICE_NAME, &release.service)
                && self.findings.iter().all(|stored| stored.finding.id != id);
            !has_lost_finding
                && !is_hit(&release.service, release.since_ms, judged_ms.max(latest_ms + RELEASE_OBSERVATION_MIN_MS))
        });
        self.erased.push(delete_id.to_owned());
        self.erased.drain(..self.erased.len().saturating_sub(ERASED_MAX));
    }

    /// Counts the open findings that `is_counted` accepts. An incident that another finding explains does not count.
    pub(crate) fn count_open(&self, is_counted: impl Fn(&Finding) -> bool) -> OpenCounts {
        let open = self.list_all().filter(|stored| stored.finding.state == FindingState::Open);
        let listed =
            open.filter(|stored| !stored.finding.kind.is_incident() || self.find_explanation(stored).is_none());
        let counted = Vec::from_iter(listed.map(|stored| &stored.finding).filter(|finding| is_counted(finding)));
        FindingKind::ALL.map(|kind| counted.iter().filter(|finding| finding.kind == kind).count())
    }
}
