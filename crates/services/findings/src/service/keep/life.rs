//! The state machine of one episode, which is the same for all kinds (docs/design/life.md#states).
//!
//! No other code changes a finding's state, and each change adds an event.

use std::collections::BTreeMap;

use flamelake_detection::finding::{
    Dismissal, Ending, Finding, FindingEvent, FindingEventKind, FindingKind, FindingState,
};
use flamelake_model::{DAY_MS, MINUTE_MS};
use serde::{Deserialize, Serialize};

use super::fault::{DetectorState, Fault};
use super::size::Size;

/// An incident that returns within this time has only flapped, so receivers hear of its end that much later.
pub(crate) const FLAPPING_MS: i64 = 10 * MINUTE_MS;
const EVENTS_MAX: usize = 50;
/// The name under which a stored finding records that all receivers were told.
pub(super) const EVERY_RECEIVER: &str = "*";

/// One episode of a trouble, with what only the server needs of it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct StoredFinding {
    /// The finding, without prices. Those are added when it is read, so that they follow the current settings.
    pub(crate) finding: Finding,
    #[serde(flatten)]
    pub(crate) detector_state: DetectorState,
    /// For an incident, the id of the regression, leak or outlier that accounts for it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) explained_by: Option<String>,
    /// The size that people know of, and how often it has become much worse.
    #[serde(flatten)]
    pub(super) known_size: Size,
    pub(crate) worsenings: u32,
    /// Whether it follows an episode of the same key. The detector may then take the onset of that one for its own.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) has_predecessor: bool,
    /// When receivers are to hear of the end.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) ends_ms: Option<i64>,
    /// The last notification to each receiver, by its name.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[serde(rename = "told")]
    pub(super) notification_log: BTreeMap<String, NotificationLogEntry>,
    /// The labels of its alert, other than those that every alert has. Alertmanager knows an alert by its labels, so they must stay.
    pub(crate) alerted: Option<BTreeMap<String, String>>,
}

/// The state of a finding that a receiver was last notified of.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct NotificationLogEntry {
    pub(crate) is_open: bool,
    pub(crate) worsenings: u32,
    pub(crate) at_ms: i64,
}

impl StoredFinding {
    pub(super) fn open(Fault { mut finding, detector_state }: Fault, now_ms: i64) -> Self {
        let resolved_ms = finding.resolved_ms.take();
        let mut new = Self { known_size: Size::of(&finding), finding, detector_state, ..Self::default() };
        new.record_with_figures(FindingEventKind::Opened, now_ms);
        if let Some(at_ms) = resolved_ms {
            new.resolve(at_ms, at_ms, Ending::Recovered, now_ms);
        }
        new
    }

    /// Whether a verdict with the same key shows that the trouble has returned after this episode's end.
    pub(super) fn is_followed_by(&self, new: &Finding, now_ms: i64) -> bool {
        let Finding { kind, seen_ms, resolved_ms, .. } = self.finding;
        let Some(resolved_ms) = resolved_ms.filter(|_| self.has_ended(now_ms)) else { return false };
        let is_recollection = new.resolved_ms.is_some() && new.since_ms <= resolved_ms;
        kind != FindingKind::Regression && new.seen_ms > seen_ms.max(resolved_ms) && !is_recollection
    }

    /// Takes the verdict that the trouble shows.
    pub(super) fn renew(&mut self, fault: Fault, now_ms: i64) {
        let Finding { seen_ms, resolved_ms, .. } = fault.finding;
        let is_return = resolved_ms.is_none() && self.finding.resolved_ms.is_some();
        let is_after_end = is_return && self.has_ended(now_ms);
        if seen_ms < self.finding.seen_ms || is_after_end && self.finding.kind != FindingKind::Regression {
            return;
        }
        let gains_harm = self.finding.harm.is_none() && fault.finding.harm.is_some();
        self.take_figures(fault);
        if is_return {
            self.reopen(is_after_end, now_ms);
        }
        match resolved_ms {
            Some(at_ms) => self.resolve(at_ms, at_ms, Ending::Recovered, now_ms),
            None if gains_harm => {
                // The alert needs the label `harm`, so that it takes the route to the pager.
                self.alerted = None;
                self.worsen(now_ms);
            }
            None if self.known_size.is_far_exceeded_by(&self.finding) => self.worsen(now_ms),
            None => {}
        }
    }

    /// Replaces all that a check measures, and keeps the key and all that has happened.
    fn take_figures(&mut self, Fault { finding: mut new, mut detector_state }: Fault) {
        let old = std::mem::take(&mut self.finding);
        if old.since_ms < new.since_ms || self.has_predecessor {
            new.since_ms = old.since_ms;
            new.is_onset_known = old.is_onset_known;
            new.version = old.version;
        }
        if let (Some(test), Some(earlier)) = (&mut detector_state.recovery, &self.detector_state.recovery) {
            test.keep_stricter_goal(earlier);
        }
        // Harm near its threshold would otherwise page again and again.
        new.harm = old.harm.or(new.harm);
        if old.resolved_ms.is_none_or(|at_ms| new.seen_ms <= at_ms + DAY_MS) {
            new.found_ms = old.found_ms;
        }
        if new.kind.is_incident() && new.trouble.is_excess() && new.function != old.function {
            let named = std::mem::replace(&mut new.function, old.function);
            new.other_functions.retain(|name| *name != new.function);
            new.other_functions.insert(0, named);
            new.place = old.place;
            new.path = old.path;
            new.enclosing = old.enclosing;
        }
        // A regression that reaches production needs another route, and so another alert.
        if !new.kind.is_incident() && new.labels != old.labels {
            self.alerted = None;
        }
        // A long silence leaves no profiles from which the labels could be read.
        if new.kind.is_incident() && new.labels.is_empty() {
            new.labels = old.labels;
        }
        self.known_size.complete(&new);
        let Finding { id, key, state, resolved_ms, ending, earlier_periods, dismissal, events, .. } = old;
        self.finding = Finding { id, key, state, resolved_ms, ending, earlier_periods, dismissal, events, ..new };
        self.detector_state = detector_state;
    }

    /// Only a regression is opened again after its end. An incident has merely paused.
    fn reopen(&mut self, is_after_end: bool, now_ms: i64) {
        self.finding.resolved_ms = None;
        self.finding.ending = None;
        self.ends_ms = None;
        if is_after_end {
            self.notification_log.remove(EVERY_RECEIVER);
            self.alerted = None;
            self.known_size = Size::of(&self.finding);
        }
        self.record_with_figures(FindingEventKind::Opened, now_ms);
    }

    fn worsen(&mut self, now_ms: i64) {
        self.known_size = Size::of(&self.finding);
        self.worsenings += 1;
        self.explained_by = None;
        self.record_with_figures(FindingEventKind::Worsened, now_ms);
    }

    /// Takes the verdict that the trouble lasts.
    pub(super) fn confirm(&mut self, at_ms: i64) {
        if self.finding.resolved_ms.is_none() && at_ms > self.finding.seen_ms {
            self.finding.seen_ms = at_ms;
            // The badge of a service is an incident that the detector still reports, if there is one.
            self.detector_state.rank = None;
        }
    }

    /// Takes the verdict of the profiles up to `at_ms`, which show that the trouble was over at `ended_ms`.
    pub(super) fn resolve(&mut self, at_ms: i64, ended_ms: i64, ending: Ending, now_ms: i64) {
        let Finding { kind, seen_ms, resolved_ms, .. } = self.finding;
        // In the very same minute, the detector may have reported an incident under another name.
        let is_outdated = if kind.is_incident() { at_ms <= seen_ms } else { at_ms < seen_ms };
        if resolved_ms.is_some() || is_outdated {
            return;
        }
        self.ends_ms = Some(if kind.is_incident() { at_ms + FLAPPING_MS } else { now_ms });
        self.finding.resolved_ms = Some(ended_ms);
        self.finding.ending = Some(ending);
        self.record(FindingEventKind::Resolved, now_ms);
    }

    /// Shows the dismissal of the silence that matches now.
    pub(super) fn show_dismissal(&mut self, dismissal: Option<&Dismissal>, now_ms: i64) {
        if self.finding.dismissal.as_ref() == dismissal {
            return;
        }
        if let Some(dismissal) = dismissal {
            return self.dismiss(dismissal, now_ms);
        }
        if self.has_ended(now_ms) {
            self.finding.dismissal = None;
            return self.set_state();
        }
        let until_ms = self.finding.dismissal.as_ref().and_then(|ended| ended.until_ms);
        self.restore("", until_ms.map_or(now_ms, |until_ms| until_ms.min(now_ms)));
    }

    fn dismiss(&mut self, dismissal: &Dismissal, now_ms: i64) {
        if dismissal.service.is_none() {
            self.known_size.raise_to(&self.finding);
        }
        self.finding.dismissal = Some(dismissal.clone());
        let event = self.record(FindingEventKind::Dismissed, now_ms);
        event.by.clone_from(&dismissal.by);
        event.detail.clone_from(&dismissal.reason);
        event.until_ms = dismissal.until_ms;
        event.is_of_service = dismissal.service.is_some();
    }

    pub(super) fn restore(&mut self, by: &str, now_ms: i64) {
        if self.finding.dismissal.take().is_some() {
            self.record(FindingEventKind::Restored, now_ms).by = by.to_owned();
        }
    }

    /// Ends the finding's own dismissal, because the trouble has outgrown it.
    pub(super) fn break_through(&mut self, now_ms: i64) {
        if self.finding.dismissal.take_if(|dismissal| dismissal.service.is_none()).is_none() {
            return;
        }
        match self.finding.events.last() {
            Some(event) if event.kind == FindingEventKind::Worsened => self.set_state(),
            _ => self.worsen(now_ms),
        }
    }

    /// Records what a receiver has accepted. `change` has the figures of its message, which a check may have renewed since.
    pub(crate) fn log_notification(&mut self, receiver: &str, logged: NotificationLogEntry, change: &str) {
        let is_known =
            |known: NotificationLogEntry| known.is_open == logged.is_open && known.worsenings == logged.worsenings;
        if self.find_log_entry(receiver).is_some_and(is_known) {
            return;
        }
        self.notification_log.insert(receiver.to_owned(), logged);
        let kind = if logged.is_open { FindingEventKind::Sent } else { FindingEventKind::EndSent };
        let event = self.record(kind, logged.at_ms);
        event.detail = receiver.to_owned();
        event.change = if logged.is_open { change.to_owned() } else { String::new() };
    }

    /// Records the figures with which a chat got the answer to the team's alert of this `name`.
    pub(crate) fn note_answer(&mut self, name: &str, change: &str) {
        let is_firing = |event: &&mut FindingEvent| event.kind == FindingEventKind::Alerted && event.detail == name;
        if let Some(event) = self.finding.events.iter_mut().rfind(is_firing) {
            change.clone_into(&mut event.change);
        }
    }

    fn record_with_figures(&mut self, kind: FindingEventKind, at_ms: i64) {
        let change = self.finding.describe_change();
        self.record(kind, at_ms).change = change;
    }

    /// Adds an event, and sets the state that follows from it.
    pub(super) fn record(&mut self, kind: FindingEventKind, at_ms: i64) -> &mut FindingEvent {
        self.set_state();
        let events = &mut self.finding.events;
        if events.len() >= EVENTS_MAX {
            events.remove(1);
        }
        events.push_mut(FindingEvent { at_ms, kind, ..FindingEvent::default() })
    }

    fn set_state(&mut self) {
        let Finding { state, dismissal, resolved_ms, .. } = &mut self.finding;
        *state = match (dismissal, resolved_ms) {
            (None, None) => FindingState::Open,
            (Some(_), None) => FindingState::Dismissed,
            (Some(dismissal), Some(_)) if dismissal.outlasts_episode() => FindingState::Dismissed,
            (_, Some(_)) => FindingState::Resolved,
        };
    }

    pub(super) fn find_own_dismissal(&self) -> Option<&Dismissal> {
        self.finding.dismissal.as_ref().filter(|dismissal| dismissal.service.is_none())
    }

    pub(crate) fn find_log_entry(&self, receiver: &str) -> Option<NotificationLogEntry> {
        self.notification_log.get(receiver).or_else(|| self.notification_log.get(EVERY_RECEIVER)).copied()
    }

    /// Whether some receiver still takes the finding for open.
    pub(super) fn is_open_at_a_receiver(&self) -> bool {
        self.notification_log.values().any(|logged| logged.is_open)
    }

    /// Whether the trouble is over, and has not just paused.
    pub(crate) fn has_ended(&self, now_ms: i64) -> bool {
        self.ends_ms.is_some_and(|ends_ms| ends_ms <= now_ms)
    }

    /// Returns the timestamp from which the finding's retention period is counted: when it began for a regression, and otherwise when it
    /// was last seen.
    ///
    /// A regression contains the name of the service's previous version, so it must expire at the same time as its release.
    pub(crate) fn age_ms(&self) -> i64 {
        if self.finding.kind == FindingKind::Regression { self.finding.since_ms } else { self.finding.seen_ms }
    }

    pub(crate) fn to_fault(&self) -> Fault {
        Fault { finding: self.finding.clone(), detector_state: self.detector_state.clone() }
    }
}
