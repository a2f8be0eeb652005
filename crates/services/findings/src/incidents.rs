//! Applies the result of a check for incidents to a tenant's document (docs/design/findings.md#incidents).
//!
//! A service has at most one open incident, because profiles do not show which of two faults has caused the other.

use flamelake_detection::finding::{Finding, FindingKind, FindingState};
use flamelake_detection::incident::{HISTORY, YOUNG};
use flamelake_detection::overview::FirstLead;
use flamelake_detection::overview::trouble::{ServiceTrouble, TenantTrouble};
use flamelake_model::MINUTE_MS;

use crate::document::{FindingsDocument, IncidentCheck, StoredFinding, finding_id};

/// An incident that returns within this time has only flapped, so its alert stays open for that long.
pub(crate) const FLAPPING_MS: i64 = YOUNG as i64 * MINUTE_MS;
/// An incident with the same cause opens the earlier finding again for this long. After that, it becomes a new finding.
pub(crate) const RETURN_MS: i64 = HISTORY as i64 * MINUTE_MS;
/// Two faults of a service that began within this time are one incident, even if the detector names them differently.
const SAME_ONSET_MS: i64 = 3 * FLAPPING_MS;
/// A calm tenant's check is stored only this often, because each write costs requests.
const STORE_EVERY_MS: i64 = 10 * MINUTE_MS;
/// A stored check that is older than this does not describe the present.
const CURRENT_MS: i64 = STORE_EVERY_MS + 5 * MINUTE_MS;

impl StoredFinding {
    /// Whether the incident goes on, or may only be flapping.
    pub(crate) fn is_recent(&self, now_ms: i64) -> bool {
        self.finding.resolved_ms.is_none_or(|at_ms| now_ms < at_ms + FLAPPING_MS)
    }

    fn is_continued_by(&self, new: &Self) -> bool {
        let (old, found) = (&self.finding, &new.finding);
        let has_same_cause = old.function == found.function && (!old.function.is_empty() || self.mark == new.mark);
        let may_return = old.resolved_ms.is_none_or(|at_ms| found.seen_ms < at_ms + RETURN_MS);
        let has_same_onset = self.is_recent(found.seen_ms) && (old.since_ms - found.since_ms).abs() <= SAME_ONSET_MS;
        old.service == found.service && (has_same_cause && may_return || has_same_onset)
    }

    /// Takes the newest figures. The id, the alert and a dismissal stay.
    fn continue_with(&mut self, new: Self) {
        let has_begun_earlier = self.is_recent(new.finding.seen_ms) && self.finding.since_ms <= new.finding.since_ms;
        let old = std::mem::replace(&mut self.finding, new.finding);
        self.mark = new.mark;
        self.finding.id = old.id;
        self.finding.found_ms = old.found_ms;
        if has_begun_earlier {
            self.finding.since_ms = old.since_ms;
            self.finding.is_onset_known = old.is_onset_known;
        }
        if old.state == FindingState::Dismissed {
            self.finding.state = old.state;
        }
    }

    fn to_mark(&self) -> FirstLead {
        let Finding { service, summary, change, function, .. } = self.finding.clone();
        FirstLead { service, tenant: None, kind: self.mark.clone(), is_fault: true, text: summary, change, function }
    }
}

impl FindingsDocument {
    /// Returns the last check for incidents, if it describes the present.
    pub(crate) fn find_current_check(&self, now_ms: i64) -> Option<&IncidentCheck> {
        self.incident_check.as_ref().filter(|check| (now_ms - check.until_ms).abs() < CURRENT_MS)
    }

    /// Whether [`Self::apply_check`] would change anything that is worth a write.
    pub(crate) fn needs_check(&self, found: &TenantTrouble) -> bool {
        let Some(check) = &self.incident_check else { return true };
        let shown = |mark: &FirstLead| (mark.service.clone(), mark.change.clone());
        (found.until_ms - check.until_ms).abs() >= STORE_EVERY_MS
            || (check.failed == 0) != found.failures.is_empty()
            || self.incidents.iter().any(|stored| stored.finding.resolved_ms.is_none())
            || !found.troubles.iter().map(|trouble| shown(&trouble.mark)).eq(check.notes.iter().map(shown))
    }

    /// Opens, renews and resolves incidents. Those of a service that could not be judged stay as they are.
    pub(crate) fn apply_check(&mut self, found: &TenantTrouble) {
        // Another querier has already stored a newer check.
        if self.find_current_check(found.until_ms).is_some_and(|check| check.until_ms > found.until_ms) {
            return;
        }
        let mut ongoing = Vec::new();
        for ServiceTrouble { mark, incident } in &found.troubles {
            let Some(finding) = incident.clone() else { continue };
            ongoing.push(self.add_incident(StoredFinding {
                finding,
                mark: mark.kind.clone(),
                ..StoredFinding::default()
            }));
        }
        for (place, stored) in self.incidents.iter_mut().enumerate() {
            if !ongoing.contains(&place) && !found.failures.contains_key(&stored.finding.service) {
                stored.resolve(found.until_ms);
            }
        }
        let notes = found.troubles.iter().filter(|trouble| !trouble.mark.is_fault);
        self.incident_check = Some(IncidentCheck {
            until_ms: found.until_ms,
            services: found.services,
            failed: found.failures.len(),
            notes: notes.map(|trouble| trouble.mark.clone()).collect(),
        });
    }

    /// Returns the place of the incident in `incidents`.
    fn add_incident(&mut self, mut new: StoredFinding) -> usize {
        let same = self.incidents.iter().enumerate().filter(|(_, old)| old.is_continued_by(&new));
        if let Some((place, _)) = same.max_by_key(|(_, old)| old.finding.seen_ms) {
            self.incidents[place].continue_with(new);
            return place;
        }
        let subject = format!("{} {}", new.finding.seen_ms, new.finding.function);
        new.finding.id = finding_id(FindingKind::Incident, &new.finding.service, &subject);
        self.incidents.push(new);
        self.incidents.len() - 1
    }

    /// Lists the marks of the open incidents, and then the harmless ones.
    pub(crate) fn list_marks(&self) -> impl Iterator<Item = FirstLead> {
        let open = self.incidents.iter().filter(|it| it.finding.resolved_ms.is_none() && !self.is_dismissed(it));
        open.map(StoredFinding::to_mark).chain(self.incident_check.iter().flat_map(|check| check.notes.clone()))
    }

    /// Whether a user has dismissed the incident, or the finding that is listed in its place.
    pub(crate) fn is_dismissed(&self, incident: &StoredFinding) -> bool {
        let mut shown = [incident].into_iter().chain(self.find_explanation(incident));
        shown.any(|stored| stored.finding.state == FindingState::Dismissed)
    }

    /// Moves the incidents among the other findings. One that a regression, a leak or an outlier explains becomes part of that finding.
    pub(crate) fn fold_incidents(&mut self) {
        let explained = self.findings.len();
        for StoredFinding { finding: incident, .. } in std::mem::take(&mut self.incidents) {
            let Some(StoredFinding { finding, .. }) =
                self.findings[..explained].iter_mut().find(|stored| stored.finding.explains(&incident))
            else {
                self.findings.push(StoredFinding { finding: incident, ..StoredFinding::default() });
                continue;
            };
            // Restarts are more urgent than the leak that causes them, so the finding shows their figures.
            if incident.kind == FindingKind::Restarts && incident.resolved_ms.is_none() {
                finding.change = incident.change;
                finding.chart = incident.chart;
            }
            finding.place = finding.place.take().or(incident.place.filter(|_| incident.function == finding.function));
            finding.replaces.push(incident.id);
        }
    }
}
