//! Applies verdicts, dismissals and the passing of time to a tenant's findings. It finds the findings that an input concerns, and `life`
//! changes them.

use std::collections::BTreeMap;

use flamelake_detection::finding::{Dismissal, Finding, FindingKind, Release, ReleaseVerdict};
use flamelake_model::{ErrorCode, HOUR_MS, StatusError};

use super::document::{FindingsDocument, StoredRelease, finding_id};
use super::fault::Fault;
use super::life::StoredFinding;
use super::verdict::Verdict;

/// The same trouble opens its earlier incident again for this long. That is as far as the detector looks back.
pub(crate) const RETURN_MS: i64 = 3 * HOUR_MS;
/// Maximum number of dismissed services per tenant.
const DISMISSALS_MAX: usize = 2000;

impl FindingsDocument {
    pub(crate) fn apply(&mut self, verdicts: &[Verdict], now_ms: i64) {
        for verdict in verdicts.iter().cloned() {
            match verdict {
                Verdict::Fault(fault) => self.apply_fault(*fault, now_ms),
                Verdict::Lasts { id, at_ms } => {
                    if let Some(it) = self.find_mut(&id) {
                        it.confirm(at_ms);
                    }
                }
                Verdict::Over { id, at_ms, ending } => {
                    if let Some(it) = self.find_mut(&id) {
                        it.resolve(at_ms, ending, now_ms);
                    }
                }
                Verdict::Release(release) => self.apply_release(*release),
                Verdict::LeaksChecked(key, coverage) => _ = self.leak_coverage.insert(key, coverage),
            }
        }
        self.trim();
        self.settle(now_ms);
        self.follow_firings(now_ms);
    }

    fn apply_fault(&mut self, mut fault: Fault, now_ms: i64) {
        let Some(place) = self.find_same_trouble(&fault.finding) else {
            let Finding { id, service, trouble, function, seen_ms, .. } = &mut fault.finding;
            if id.is_empty() {
                *id = finding_id(FindingKind::Incident, service, &format!("{seen_ms} {trouble:?} {function}"));
            }
            self.findings.push(StoredFinding::open(fault, now_ms));
            return self.link(self.findings.len() - 1, now_ms);
        };
        let may_return = self.findings[place].has_ended(now_ms) && fault.finding.resolved_ms.is_none();
        self.findings[place].renew(fault, now_ms);
        if may_return {
            self.link(place, now_ms);
        }
    }

    fn find_same_trouble(&self, new: &Finding) -> Option<usize> {
        let mut all = self.findings.iter().map(|stored| &stored.finding).enumerate();
        if !new.kind.is_incident() {
            return all.position(|(_, old)| old.id == new.id);
        }
        let is_named_alike = |old: &Finding| old.to_trouble().is_named_alike(new.to_trouble());
        let is_same = |old: &Finding| {
            let may_return = old.resolved_ms.is_none_or(|at_ms| new.seen_ms < at_ms + RETURN_MS);
            // Two verdicts of one check are two troubles.
            let is_taken = old.seen_ms == new.seen_ms && !is_named_alike(old);
            may_return && !is_taken && old.to_trouble().is_same(new.to_trouble())
        };
        let same = all.filter(|(_, old)| old.kind.is_incident() && old.service == new.service && is_same(old));
        same.max_by_key(|(_, old)| (old.resolved_ms.is_none(), is_named_alike(old), old.seen_ms))
            .map(|(place, _)| place)
    }

    /// Links the finding that has just opened at `place` with those that the other check has for the same cost.
    pub(super) fn link(&mut self, place: usize, now_ms: i64) {
        let is_incident = self.findings[place].finding.kind.is_incident();
        // Harm causes a notification, even if the cost is known.
        if self.findings[place].finding.harm.is_some() {
            return;
        }
        for other in 0..self.findings.len() {
            let [incident, explanation] = if is_incident { [place, other] } else { [other, place] };
            if !explains(&self.findings[explanation].finding, &self.findings[incident].finding) {
                continue;
            }
            self.findings[incident].explained_by = Some(self.findings[explanation].finding.id.clone());
            // A user who has dismissed a trouble does not want to see it again under another name.
            if let Some(dismissal) = self.findings[other].find_own_dismissal().cloned()
                && self.findings[place].finding.dismissal.is_none()
            {
                self.findings[place].dismiss(&dismissal, now_ms);
            }
        }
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

    /// Dismisses a finding, and those that are listed as one with it.
    pub(crate) fn dismiss(&mut self, id: &str, dismissal: &Dismissal) {
        self.change_with_partners(id, |stored| stored.dismiss(dismissal, dismissal.since_ms));
    }

    pub(crate) fn restore(&mut self, id: &str, by: &str, now_ms: i64) -> Result<(), StatusError> {
        if let Some(service) = self.find(id).and_then(|stored| stored.finding.dismissal.as_ref()?.service.as_ref()) {
            let why = format!(
                "cannot restore this finding alone, because all of {service:?} is dismissed: restore the service"
            );
            return Err(StatusError::new(ErrorCode::FailedPrecondition, why));
        }
        self.change_with_partners(id, |stored| stored.restore(by, now_ms));
        self.settle(now_ms);
        Ok(())
    }

    fn change_with_partners(&mut self, id: &str, change: impl Fn(&mut StoredFinding)) {
        let listed = self.find(id).and_then(|stored| stored.explained_by.clone()).unwrap_or_else(|| id.to_owned());
        let is_part = |it: &&mut StoredFinding| *it.explained_by.as_ref().unwrap_or(&it.finding.id) == listed;
        for stored in self.findings.iter_mut().filter(is_part) {
            change(stored);
        }
    }

    /// Dismisses the present and future findings of a service.
    pub(crate) fn dismiss_service(&mut self, service: &str, dismissal: &Dismissal) -> Result<(), StatusError> {
        if self.dismissals.len() >= DISMISSALS_MAX && !self.dismissals.contains_key(service) {
            return Err(StatusError::resource_exhausted(format!(
                "a tenant can dismiss at most {DISMISSALS_MAX} services: restore one, or use findings.ignored-services"
            )));
        }
        self.dismissals
            .insert(service.to_owned(), Dismissal { service: Some(service.to_owned()), ..dismissal.clone() });
        self.settle(dismissal.since_ms);
        Ok(())
    }

    pub(crate) fn restore_service(&mut self, service: &str, by: &str, now_ms: i64) {
        self.dismissals.remove(service);
        let is_covered = |it: &&mut StoredFinding| it.finding.service == service && it.find_own_dismissal().is_none();
        for stored in self.findings.iter_mut().filter(is_covered) {
            stored.restore(by, now_ms);
        }
    }

    /// Brings the findings into line with the time, with the dismissals of their services, and with their explanations.
    pub(crate) fn settle(&mut self, now_ms: i64) {
        self.dismissals.retain(|_, dismissal| dismissal.is_in_force(now_ms));
        let explanations = self.findings.iter().map(|stored| &stored.finding).filter(|it| !it.kind.is_incident());
        let are_resolved: BTreeMap<_, _> = explanations.map(|it| (it.id.clone(), it.resolved_ms.is_some())).collect();
        for stored in &mut self.findings {
            stored.settle(self.dismissals.get(&stored.finding.service), now_ms);
            // An incident that outlasts its explanation stands alone again.
            let goes_on = stored.finding.resolved_ms.is_none();
            stored.explained_by.take_if(|id| are_resolved.get(id).is_none_or(|is_resolved| *is_resolved && goes_on));
        }
    }
}

fn explains(finding: &Finding, incident: &Finding) -> bool {
    let has_outlasted =
        finding.resolved_ms.is_none_or(|at_ms| incident.resolved_ms.is_some() && at_ms >= incident.since_ms);
    incident.kind.is_incident()
        && finding.service == incident.service
        && finding.since_ms <= incident.seen_ms
        && has_outlasted
        && incident.to_trouble().is_explained_by(finding)
}
