//! Applies verdicts and the passing of time to a tenant's findings. It finds the episode that a verdict concerns, and `life` changes it.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use flamelake_detection::finding::{Finding, FindingKind, Release, ReleaseVerdict};
use flamelake_model::HOUR_MS;

use super::document::{FindingsDocument, StoredRelease};
use super::fault::Fault;
use super::key::{Continuation, find_continuation, finding_id, may_share_environment, set_key, write_episode_id};
use super::life::StoredFinding;
use super::verdict::Verdict;

/// How far the detector looks back.
pub(crate) const RETURN_MS: i64 = 3 * HOUR_MS;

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
                Verdict::Over { id, at_ms, ended_ms, ending } => {
                    if let Some(it) = self.find_mut(&id) {
                        it.resolve(at_ms, ended_ms, ending, now_ms);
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
        set_key(&mut fault.finding);
        let last = self.find_last_episode(&fault.finding, now_ms);
        let Some((place, how)) = last else { return self.open(fault, None, now_ms) };
        let stored = &mut self.findings[place];
        if stored.is_followed_by(&fault.finding, now_ms) {
            let previous_end_ms = stored.finding.resolved_ms;
            return self.open(fault, previous_end_ms, now_ms);
        }
        // Several parts of one call path can have a verdict in the same minute. The figures of one are enough.
        let adds_harm = fault.finding.harm.is_some() && stored.finding.harm.is_none();
        if how == Continuation::SameCost && fault.finding.seen_ms == stored.finding.seen_ms && !adds_harm {
            return;
        }
        let may_return = stored.has_ended(now_ms) && fault.finding.resolved_ms.is_none();
        stored.renew(fault, now_ms);
        if how == Continuation::Inherited {
            let old_key = stored.finding.key.clone();
            set_key(&mut stored.finding);
            let Finding { service, key, .. } = stored.finding.clone();
            self.rename_key(&service, &old_key, &key);
        }
        if may_return {
            self.link(place, now_ms);
        }
    }

    /// Finds the running episode that a verdict continues, or else the last one with its key.
    fn find_last_episode(&self, new: &Finding, now_ms: i64) -> Option<(usize, Continuation)> {
        let fit = |old: &StoredFinding| match old.finding.key == new.key {
            true => Some(Continuation::SameKey),
            false if new.kind.is_incident() && !old.has_ended(now_ms) => find_continuation(&old.finding, new),
            false => None,
        };
        let fitting = self.findings.iter().enumerate().filter_map(|(place, old)| Some((place, fit(old)?)));
        fitting.min_by_key(|(place, how)| {
            let old = &self.findings[*place];
            (old.has_ended(now_ms), *how, Reverse(old.finding.seen_ms))
        })
    }

    fn open(&mut self, mut fault: Fault, previous_end_ms: Option<i64>, now_ms: i64) {
        let finding = &mut fault.finding;
        finding.since_ms = finding.since_ms.max(previous_end_ms.unwrap_or(i64::MIN));
        let has_predecessor = previous_end_ms.is_some();
        finding.id = write_episode_id(finding, !has_predecessor && self.history.is_none());
        self.findings.push(StoredFinding { has_predecessor, ..StoredFinding::open(fault, now_ms) });
        self.link(self.findings.len() - 1, now_ms);
    }

    /// Links the finding that has just opened at `place` with those that the other check has for the same function and environment.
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
            // A user who has dismissed a trouble does not want to hear of it again from the other check.
            if let Some(dismissal) = self.findings[other].find_own_dismissal().cloned()
                && dismissal.is_in_force(now_ms)
                && self.findings[place].finding.dismissal.is_none()
            {
                self.add_silence(&self.findings[place].clone(), &dismissal);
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

    /// Brings the findings into line with the time, with the silences, and with their explanations.
    pub(crate) fn settle(&mut self, now_ms: i64) {
        self.settle_silences(now_ms);
        let explanations = self.findings.iter().map(|stored| &stored.finding).filter(|it| !it.kind.is_incident());
        let are_resolved: BTreeMap<_, _> = explanations.map(|it| (it.id.clone(), it.resolved_ms.is_some())).collect();
        for stored in &mut self.findings {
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
        && finding.function == incident.function
        && may_share_environment(finding, incident)
        && finding.since_ms <= incident.seen_ms
        && has_outlasted
        && incident.to_trouble().is_explained_by(finding)
}
