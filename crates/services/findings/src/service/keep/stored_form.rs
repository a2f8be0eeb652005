//! Converts between the document in memory and the one in the bucket, which any earlier release may have written
//! (docs/design/life.md#documents-of-earlier-releases).

use std::collections::BTreeMap;

use flamelake_detection::finding::{
    Dismissal, FindingEventKind, FindingKind, FindingState, TroubleKind, keep_environment_labels,
};
use flamelake_model::{MINUTE_MS, is_gauge_profile_type};
use serde::{Deserialize, Serialize};

use super::document::{FindingsDocument, StoredRelease};
use super::key::set_key;
use super::life::{EVERY_RECEIVER, FLAPPING_MS, NotificationLogEntry, StoredFinding};
use super::silence::Silence;
use super::size::Size;

/// The live document in the bucket. It has the layout of release 0.8.0, whose members read and write it during an upgrade.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct VersionedDocument {
    #[serde(flatten)]
    document: FindingsDocument,
    /// A fleet has thousands. As a part of the flattened `document`, they would be copied into a buffer before they are parsed.
    releases: Vec<StoredRelease>,
    /// The findings of the slower check.
    findings: Vec<VersionedFinding>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    incidents: Vec<VersionedFinding>,
    /// The silences that match a service in all its environments, by the service's name.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    dismissals: BTreeMap<String, Dismissal>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct VersionedFinding {
    #[serde(flatten)]
    stored: StoredFinding,
    /// Releases up to 0.7.0 had one receiver, and stored only whether it was told.
    #[serde(default, skip_serializing)]
    #[serde(rename = "is_told")]
    is_notified: bool,
}

impl FindingsDocument {
    pub(super) fn from_stored(versioned: VersionedDocument, now_ms: i64) -> Self {
        let VersionedDocument { mut document, releases, findings, incidents, dismissals } = versioned;
        document.releases = releases;
        for (service, dismissal) in dismissals {
            document.silences.entry(service).or_default().push(Silence { dismissal, target: None });
        }
        let mut unlinked = Vec::new();
        for VersionedFinding { mut stored, is_notified } in findings.into_iter().chain(incidents) {
            if stored.finding.events.is_empty() {
                stored.adopt(is_notified, now_ms);
                if stored.finding.kind.is_incident() {
                    unlinked.push(document.findings.len());
                }
            }
            if stored.finding.key.is_empty() {
                document.adopt_without_key(&mut stored);
            }
            if stored.finding.kind.is_incident() {
                stored.finding.summary = drop_durations(&stored.finding.summary);
            }
            document.findings.push(stored);
        }
        for place in unlinked {
            document.link(place, now_ms);
        }
        // A claim lasts two minutes, and one from a clock that was far ahead must not block the chat.
        document.claims.retain(|_, until_ms| (1..=4 * MINUTE_MS).contains(&until_ms.saturating_sub(now_ms)));
        document.settle(now_ms);
        document
    }

    /// Gives a key to a finding that 0.8.0 or an earlier release has written, and turns its dismissal into a silence.
    fn adopt_without_key(&mut self, stored: &mut StoredFinding) {
        let finding = &mut stored.finding;
        let is_outage =
            matches!(finding.trouble, TroubleKind::Silence | TroubleKind::Fall) && finding.process.is_empty();
        if !is_outage {
            finding.environment = keep_environment_labels(&finding.labels);
        }
        set_key(finding);
        stored.known_size.complete(finding);
        // Without an end, such a dismissal held for every return of a leak or a regression, but not for the next day's incident.
        let is_incident = finding.kind.is_incident();
        if let Some(dismissal) = finding.dismissal.as_mut().filter(|dismissal| dismissal.service.is_none()) {
            dismissal.for_good = dismissal.until_ms.is_none() && !is_incident;
            let dismissal = dismissal.clone();
            let silence = Silence::of_finding(stored, &dismissal);
            self.silences.entry(stored.finding.service.clone()).or_default().push(silence);
        }
    }

    pub(super) fn into_stored(mut self) -> VersionedDocument {
        let all = self.findings.drain(..).map(|stored| VersionedFinding { stored, is_notified: false });
        let (incidents, findings) = all.partition(|it| it.stored.finding.kind.is_incident());
        let mut dismissals = BTreeMap::new();
        for (service, silences) in &mut self.silences {
            let whole = silences.extract_if(.., |it| it.target.is_none() && it.dismissal.environment.is_empty());
            dismissals.extend(whole.map(|silence| (service.clone(), silence.dismissal)));
        }
        self.silences.retain(|_, silences| !silences.is_empty());
        let releases = std::mem::take(&mut self.releases);
        VersionedDocument { document: self, releases, findings, incidents, dismissals }
    }
}

/// Releases up to 0.8.0 stored an incident's sentences instead of its figures. Words such as `, for 5 minutes so far` in them are out of date
/// once the incident goes on or ends. The finding's own times say how long it has lasted.
fn drop_durations(summary: &str) -> String {
    let drop_duration = |sentence: &str| {
        let (start, end) = sentence.rsplit_once(" for ")?;
        let length = end.trim_start_matches("at least ").trim_end_matches('.').trim_end_matches(" so far");
        let (count, unit) = length.split_once(' ')?;
        let is_duration = count.parse::<u32>().is_ok() && matches!(unit, "minute" | "minutes" | "hour" | "hours");
        is_duration.then(|| format!("{}{}", start.trim_end_matches(','), if end.ends_with('.') { "." } else { "" }))
    };
    let sentences = summary.split(". ").map(|sentence| drop_duration(sentence).unwrap_or_else(|| sentence.to_owned()));
    sentences.collect::<Vec<_>>().join(". ")
}

impl StoredFinding {
    /// Gives a life to a finding that 0.7.0 or an earlier release has written.
    fn adopt(&mut self, is_notified: bool, now_ms: i64) {
        let finding = &mut self.finding;
        finding.trouble = match (finding.kind, self.detector_state.badge.as_str()) {
            (FindingKind::Restarts, _) => TroubleKind::Restarts,
            (FindingKind::Leak, _) => TroubleKind::Holding,
            (_, "silence") => TroubleKind::Silence,
            (_, "fall") => TroubleKind::Fall,
            (_, "waiting") => TroubleKind::Waiting,
            _ if is_gauge_profile_type(&finding.profile_type) => TroubleKind::Holding,
            _ => TroubleKind::Cost,
        };
        let found_ms = finding.found_ms;
        if finding.state == FindingState::Dismissed {
            finding.dismissal = Some(Dismissal { since_ms: found_ms, ..Dismissal::default() });
        }
        let flapping_ms = if finding.kind.is_incident() && is_notified { FLAPPING_MS } else { 0 };
        self.ends_ms = finding.resolved_ms.map(|at_ms| at_ms + flapping_ms);
        self.known_size = Size::of(finding);
        if is_notified {
            let is_open = !self.has_ended(now_ms) || self.alerted.is_some();
            self.notification_log
                .insert(EVERY_RECEIVER.to_owned(), NotificationLogEntry { is_open, ..NotificationLogEntry::default() });
        }
        self.record(FindingEventKind::Opened, found_ms);
        if let Some(at_ms) = self.finding.resolved_ms {
            self.record(FindingEventKind::Resolved, at_ms);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_sentences_of_an_earlier_release_lose_only_their_durations() {
        for (stored, read) in [
            ("CPU: 1 cores in a.b, which is new, for 30 minutes so far.", "CPU: 1 cores in a.b, which is new."),
            ("The service sent no profiles for at least 1 hour. Why?", "The service sent no profiles. Why?"),
            ("It waits for 2 locks. It rose, for 3 hours.", "It waits for 2 locks. It rose."),
        ] {
            assert_eq!(drop_durations(stored), read);
            assert_eq!(drop_durations(read), read);
        }
    }
}
