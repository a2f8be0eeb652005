//! Removes what may be derived from deleted profiles (docs/design/life.md#deletes).

use flamelake_api::roles::DeletedProfiles;
use flamelake_detection::finding::{FindingKind, ReleaseVerdict};
use flamelake_detection::watch::{REGRESSION_LOOKBACK_MS, RELEASE_OBSERVATION_MIN_MS};

use super::document::{FindingsDocument, StoredRelease, finding_id};
use super::life::StoredFinding;

/// The document keeps the ids of this many deletes.
const ERASED_MAX: usize = 256;

/// Whether an entry about the time from `from_ms` to `until_ms` may be derived from deleted profiles.
fn is_hit(deleted: &DeletedProfiles, service: &str, from_ms: i64, until_ms: i64) -> bool {
    // An entry is also derived from the earlier profiles with which it was compared.
    let compared_from_ms = from_ms - REGRESSION_LOOKBACK_MS - RELEASE_OBSERVATION_MIN_MS;
    deleted.concerns(service) && deleted.range.start().0 <= until_ms && compared_from_ms <= deleted.range.end().0
}

/// Drops the findings that may be derived from deleted profiles.
pub(super) fn erase_findings(findings: &mut Vec<StoredFinding>, deleted: &DeletedProfiles) {
    findings
        .retain(|StoredFinding { finding, .. }| !is_hit(deleted, &finding.service, finding.since_ms, finding.seen_ms));
}

impl FindingsDocument {
    /// Drops every finding and release that may be derived from deleted profiles. These entries do not record all labels of their profiles,
    /// so only the service and the time are compared.
    pub(crate) fn erase(&mut self, deleted: &DeletedProfiles) {
        if self.erased.contains(&deleted.id) {
            return;
        }
        let is_hit = |service: &str, from_ms: i64, until_ms: i64| is_hit(deleted, service, from_ms, until_ms);
        erase_findings(&mut self.findings, deleted);
        self.firings.retain(|firing| {
            let read = firing.find_time_read();
            !is_hit(&firing.subject.service, read.from_ms, read.until_ms)
        });
        for (service, silences) in self.silences.iter_mut().filter(|(service, _)| deleted.selects_whole(service)) {
            silences.retain(|it| !is_hit(service, it.dismissal.since_ms, it.dismissal.since_ms));
        }
        self.silences.retain(|_, silences| !silences.is_empty());
        // A receiver's answer can quote what it was sent.
        for reason in self.failures.values_mut() {
            "its last request failed".clone_into(reason);
        }
        // Its notes can name functions and pods. Without it, the start page judges the services itself until the next check.
        self.incident_check = None;
        self.releases.retain(|StoredRelease { release, .. }| {
            let judged_ms = release.evidence.as_ref().map_or(0, |evidence| evidence.candidate.until_ms);
            let id = finding_id(FindingKind::Regression, &release.service, &release.version);
            let latest_ms = release.environments.last().map_or(release.since_ms, |environment| environment.since_ms);
            // If the finding of a failed release was dropped, drop the release too. The release's `reason` text repeats the function name
            // from that finding.
            let has_lost_finding = release.verdict == ReleaseVerdict::Fail
                && deleted.concerns(&release.service)
                && self.findings.iter().all(|stored| stored.finding.id != id);
            !has_lost_finding
                && !is_hit(&release.service, release.since_ms, judged_ms.max(latest_ms + RELEASE_OBSERVATION_MIN_MS))
        });
        self.erased.push(deleted.id.clone());
        self.erased.drain(..self.erased.len().saturating_sub(ERASED_MAX));
    }
}
