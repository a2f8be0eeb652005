//! Converts between the document in memory and the one in the bucket, which any earlier release may have written
//! (docs/design/life.md#documents-of-earlier-releases).

use flamelake_detection::finding::{Dismissal, FindingEventKind, FindingKind, FindingState, TroubleKind};
use flamelake_model::is_gauge_profile_type;
use serde::{Deserialize, Serialize};

use super::document::FindingsDocument;
use super::life::{EVERY_RECEIVER, FLAPPING_MS, NotificationLogEntry, StoredFinding};

/// The document in the bucket, with the fields that only earlier releases have written.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct VersionedDocument {
    #[serde(flatten)]
    document: FindingsDocument,
    findings: Vec<VersionedFinding>,
    /// Releases 0.7.0 and 0.8.0 stored incidents apart from the other findings.
    #[serde(skip_serializing)]
    incidents: Vec<VersionedFinding>,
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
        let VersionedDocument { mut document, findings, incidents } = versioned;
        let mut unlinked = Vec::new();
        for VersionedFinding { mut stored, is_notified } in findings.into_iter().chain(incidents) {
            if stored.finding.events.is_empty() {
                stored.adopt(is_notified, now_ms);
                if stored.finding.kind.is_incident() {
                    unlinked.push(document.findings.len());
                }
            }
            document.findings.push(stored);
        }
        for place in unlinked {
            document.link(place, now_ms);
        }
        document.settle(now_ms);
        document
    }

    pub(super) fn into_stored(mut self) -> VersionedDocument {
        let findings = self.findings.drain(..).map(|stored| VersionedFinding { stored, is_notified: false }).collect();
        VersionedDocument { document: self, findings, incidents: Vec::new() }
    }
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
        self.known_amount = finding.amount;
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
