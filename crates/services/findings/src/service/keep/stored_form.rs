//! Converts between the document in memory and the one in the bucket, which earlier releases read and write too
//! (docs/design/life.md#release-070).

use flamelake_detection::finding::{Dismissal, FindingEventKind, FindingKind, FindingState, TroubleKind};
use flamelake_model::is_gauge_profile_type;

use super::document::FindingsDocument;
use super::life::{EVERY_RECEIVER, FLAPPING_MS, StoredFinding, Told};

impl FindingsDocument {
    pub(crate) fn from_stored(mut stored: Self, now_ms: i64) -> Self {
        stored.findings.append(&mut stored.incidents);
        let old =
            Vec::from_iter((0..stored.findings.len()).filter(|at| stored.findings[*at].finding.events.is_empty()));
        old.iter().for_each(|place| stored.findings[*place].adopt(now_ms));
        for place in old {
            if stored.findings[place].finding.kind.is_incident() {
                stored.link(place, now_ms);
            }
        }
        stored.settle(now_ms);
        stored
    }

    pub(crate) fn into_stored(mut self) -> Self {
        self.incidents = self.take_incidents();
        self
    }
}

impl StoredFinding {
    /// Gives a life to a finding that 0.7.0 or an earlier release has written.
    fn adopt(&mut self, now_ms: i64) {
        let finding = &mut self.finding;
        finding.trouble = match (finding.kind, self.clues.mark.as_str()) {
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
        let flapping_ms = if finding.kind.is_incident() && self.is_told { FLAPPING_MS } else { 0 };
        self.ends_ms = finding.resolved_ms.map(|at_ms| at_ms + flapping_ms);
        self.known_amount = finding.amount;
        if self.is_told {
            let is_open = !self.has_ended(now_ms) || self.alerted.is_some();
            self.told.insert(EVERY_RECEIVER.to_owned(), Told { is_open, ..Told::default() });
        }
        self.record(FindingEventKind::Opened, found_ms);
        if let Some(at_ms) = self.finding.resolved_ms {
            self.record(FindingEventKind::Resolved, at_ms);
        }
    }
}
