//! Adds and removes silences, and shows on each finding the one that matches it. Nothing else sets a finding's `dismissal`.

use std::collections::{BTreeMap, BTreeSet};

use flamelake_detection::finding::{Dismissal, keep_environment_labels, list_routing_label_names};
use flamelake_model::{ErrorCode, StatusError};

use super::document::FindingsDocument;
use super::life::StoredFinding;
use super::silence::Silence;
use super::subject::AlertSubject;

/// Maximum number of dismissals per tenant: of services, and of findings.
const SILENCES_MAX: usize = 2000;

impl FindingsDocument {
    /// Dismisses an episode, which may be in the history, and those that are listed as one with it.
    pub(crate) fn dismiss(
        &mut self,
        episode: &StoredFinding,
        dismissal: &Dismissal,
        now_ms: i64,
    ) -> Result<(), StatusError> {
        let is_replaced = |silence: &Silence| silence.has_key(&episode.finding.key);
        self.check_room(&episode.finding.service, false, is_replaced)?;
        for part in self.list_parts(episode) {
            if dismissal.outlasts_episode() || !part.has_ended(now_ms) {
                self.add_silence(&part, dismissal);
            }
        }
        self.settle_silences(now_ms);
        Ok(())
    }

    pub(super) fn add_silence(&mut self, stored: &StoredFinding, dismissal: &Dismissal) {
        let finding = &stored.finding;
        // Dismissing only the episode that has broken through must not end the dismissal of the later ones.
        let is_kept = |old: &Silence| {
            let is_broken = old.target.as_ref().is_some_and(|target| target.broken_by == finding.id);
            is_broken && old.dismissal.outlasts_episode() && !dismissal.outlasts_episode()
        };
        let silences = self.silences.entry(finding.service.clone()).or_default();
        silences.retain(|old| !old.has_key(&finding.key) || is_kept(old));
        silences.push(Silence::of_finding(stored, dismissal));
    }

    pub(crate) fn restore(&mut self, episode: &StoredFinding, by: &str, now_ms: i64) -> Result<(), StatusError> {
        let finding = &self.find(&episode.finding.id).unwrap_or(episode).finding;
        if let Some(service) = finding.dismissal.as_ref().and_then(|dismissal| dismissal.service.as_ref()) {
            let why = format!(
                "cannot restore this finding alone, because all of {service:?} is dismissed: restore the service"
            );
            return Err(StatusError::new(ErrorCode::FailedPrecondition, why));
        }
        let keys: BTreeSet<_> = self.list_parts(episode).into_iter().map(|part| part.finding.key).collect();
        if let Some(silences) = self.silences.get_mut(&episode.finding.service) {
            silences.retain(|silence| !keys.iter().any(|key| silence.has_key(key)));
        }
        for stored in self.findings.iter_mut().filter(|stored| keys.contains(&stored.finding.key)) {
            stored.restore(by, now_ms);
        }
        self.settle_silences(now_ms);
        Ok(())
    }

    /// Returns the newest state of an episode, with the findings that are listed as one with it.
    fn list_parts(&self, episode: &StoredFinding) -> Vec<StoredFinding> {
        let Some(stored) = self.find(&episode.finding.id) else { return vec![episode.clone()] };
        let listed = stored.explained_by.as_ref().unwrap_or(&stored.finding.id);
        let is_part = |it: &&StoredFinding| it.explained_by.as_ref().unwrap_or(&it.finding.id) == listed;
        self.findings.iter().filter(is_part).cloned().collect()
    }

    /// Dismisses the present and future findings of a service, in the environment that the `dismissal` names.
    pub(crate) fn dismiss_service(
        &mut self,
        service: &str,
        dismissal: &Dismissal,
        now_ms: i64,
    ) -> Result<(), StatusError> {
        let is_replaced = |old: &Silence| is_of_environment(old, &dismissal.environment);
        self.check_room(service, true, is_replaced)?;
        let silences = self.silences.entry(service.to_owned()).or_default();
        silences.retain(|old| !is_replaced(old));
        let dismissal = Dismissal { service: Some(service.to_owned()), for_good: false, ..dismissal.clone() };
        silences.push(Silence { dismissal, target: None });
        self.settle_silences(now_ms);
        Ok(())
    }

    /// Ends the dismissal of a service in one `environment`, or all its dismissals if that is empty. Returns whether there was one.
    pub(crate) fn restore_service(
        &mut self,
        service: &str,
        environment: &str,
        by: &str,
        now_ms: i64,
    ) -> Result<bool, StatusError> {
        let is_meant = |it: &mut Silence| {
            if environment.is_empty() { it.target.is_none() } else { is_of_environment(it, environment) }
        };
        let own = self.silences.get_mut(service).into_iter();
        let ended: Vec<_> = own.flat_map(|silences| silences.extract_if(.., is_meant)).map(|it| it.dismissal).collect();
        if ended.is_empty() {
            return self.find_similar_dismissal(service, environment).map_or(Ok(false), Err);
        }
        let is_hidden = |it: &&mut StoredFinding| it.finding.dismissal.as_ref().is_some_and(|own| ended.contains(own));
        for stored in self.findings.iter_mut().filter(is_hidden) {
            stored.restore(by, now_ms);
        }
        self.settle_silences(now_ms);
        Ok(true)
    }

    /// Returns an error if the service is dismissed in other letters, or in another environment.
    fn find_similar_dismissal(&self, service: &str, environment: &str) -> Option<StatusError> {
        let name = |service: &str, environment: &str| match environment {
            "" => format!("{service:?}"),
            _ => format!("{service:?} in {environment:?}"),
        };
        let similar = self.list_service_dismissals().find_map(|dismissal| {
            let other = dismissal.service.as_deref()?;
            (other.to_lowercase() == service.trim().to_lowercase()).then(|| name(other, &dismissal.environment))
        })?;
        let why = format!("the service {} is not dismissed, but {similar} is", name(service, environment));
        Some(StatusError::new(ErrorCode::NotFound, why))
    }

    fn check_room(
        &self,
        service: &str,
        is_of_service: bool,
        is_replaced: impl Fn(&Silence) -> bool,
    ) -> Result<(), StatusError> {
        let count = self.silences.values().flatten().filter(|it| it.target.is_none() == is_of_service).count();
        if count < SILENCES_MAX || self.silences.get(service).into_iter().flatten().any(is_replaced) {
            return Ok(());
        }
        let what = if is_of_service { "services" } else { "findings" };
        Err(StatusError::resource_exhausted(format!("a tenant can dismiss at most {SILENCES_MAX} {what}: restore one")))
    }

    pub(crate) fn list_service_dismissals(&self) -> impl Iterator<Item = &Dismissal> {
        self.silences.values().flatten().filter(|it| it.target.is_none()).map(|it| &it.dismissal)
    }

    /// Whether a dismissal of a service covers all that an alert is about.
    pub(crate) fn is_subject_dismissed(&self, subject: &AlertSubject) -> bool {
        let Some(silences) = self.silences.get(&subject.service) else { return false };
        let selector = subject.to_selector();
        let find = |name: &str| Some((name.to_owned(), selector.find_required_value(name)?.to_owned()));
        let environment = keep_environment_labels(&list_routing_label_names().filter_map(find).collect());
        silences.iter().any(|it| it.target.is_none() && it.matches_environment(&environment))
    }

    /// Whether the newest episode of some dismissed key is in the history.
    pub(crate) fn has_silence_without_finding(&self) -> bool {
        let keys: BTreeSet<_> = self.findings.iter().map(|stored| &stored.finding.key).collect();
        let mut targets = self.silences.values().flatten().filter_map(|silence| silence.target.as_ref());
        targets.any(|target| !keys.contains(&target.key))
    }

    /// Moves the silences of a key to another. Remove in 0.10.0: only the incidents of 0.8.0 change their key.
    pub(super) fn rename_key(&mut self, service: &str, old: &str, new: &str) {
        let targets = self.silences.get_mut(service).into_iter().flatten().filter_map(|it| it.target.as_mut());
        for target in targets.filter(|target| target.key == old) {
            new.clone_into(&mut target.key);
        }
    }

    /// Drops the silences that have ended, and matches the others with the findings.
    pub(super) fn settle_silences(&mut self, now_ms: i64) {
        self.drop_ended_silences(now_ms);
        let newest = self.list_newest_episodes();
        for stored in &mut self.findings {
            let silences = self.silences.get_mut(&stored.finding.service).map(Vec::as_mut_slice).unwrap_or_default();
            let has_ended = stored.has_ended(now_ms);
            for silence in silences.iter_mut() {
                silence.keep_with(stored);
                if !has_ended && silence.yield_to(&stored.finding) {
                    stored.break_through(now_ms);
                }
            }
            // The last episode of a dismissed key stays dismissed after its end, so that a user can find it and restore it.
            let is_newest = newest.contains(&stored.finding.id);
            let applies = |it: &&Silence| !has_ended || is_newest && it.dismissal.outlasts_episode();
            let matching = silences.iter().filter(applies).filter(|it| it.matches(&stored.finding));
            let chosen = matching.min_by_key(|it| (it.target.is_none(), it.dismissal.environment.len()));
            stored.show_dismissal(chosen.map(|it| &it.dismissal), now_ms);
        }
    }

    fn drop_ended_silences(&mut self, now_ms: i64) {
        let running = self.findings.iter().filter(|stored| !stored.has_ended(now_ms));
        let running: BTreeSet<_> = running.map(|stored| &stored.finding.id).collect();
        let lasts = |silence: &Silence| {
            let has_episode = silence.target.as_ref().is_none_or(|target| running.contains(&target.episode));
            silence.dismissal.is_in_force(now_ms) && (has_episode || silence.dismissal.outlasts_episode())
        };
        for silences in self.silences.values_mut() {
            silences.retain(lasts);
        }
        self.silences.retain(|_, silences| !silences.is_empty());
    }

    /// Returns the id of the newest episode of each key.
    fn list_newest_episodes(&self) -> BTreeSet<String> {
        let mut by_key = BTreeMap::<&str, &StoredFinding>::new();
        for stored in &self.findings {
            let newest = by_key.entry(&stored.finding.key).or_insert(stored);
            if stored.finding.seen_ms > newest.finding.seen_ms {
                *newest = stored;
            }
        }
        by_key.into_values().map(|stored| stored.finding.id.clone()).collect()
    }
}

fn is_of_environment(silence: &Silence, environment: &str) -> bool {
    silence.target.is_none() && silence.dismissal.environment.eq_ignore_ascii_case(environment)
}
