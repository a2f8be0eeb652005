//! Keeps the firings of a team's own alerts, and finds what coincides with each (docs/design/life.md#the-teams-own-alerts).
//!
//! Nothing is detected here. The answer to an alert is what the checks have stored about its service.

use std::cmp::Reverse;

use flamelake_detection::finding::{FindingEventKind, FindingKind};
use flamelake_detection::overview::Badge;
use flamelake_model::DAY_MS;
use flamelake_model::label_meaning::WellKnownLabelKind;
use flamelake_wire::alerts::AlertReceipt;

use super::apply::RETURN_MS;
use super::document::{FindingsDocument, service_key};
use super::firing::{FOLLOW_UP_MS, FiringAlert};
use super::life::StoredFinding;

/// An alert that began longer ago is not answered, so its repeats need not be remembered.
const STALE_MS: i64 = DAY_MS;
/// At most this many firings are followed at a time. Their answers fill a few messages.
const FOLLOWED_MAX: usize = 100;
/// Maximum number of firings that are remembered per tenant.
const FIRINGS_MAX: usize = 1000;

/// What the checks know of a service.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Explanation<'a> {
    Finding(&'a StoredFinding),
    /// A harmless reason for a higher cost.
    Note(&'a Badge),
    Calm,
    /// There is no current check, or it may not have seen this service.
    Unknown,
}

impl FindingsDocument {
    /// Stores the firings that are new.
    pub(crate) fn add_firings(&mut self, firings: &[FiringAlert], now_ms: i64) -> AlertReceipt {
        let mut receipt = AlertReceipt::default();
        let mut room = FOLLOWED_MAX.saturating_sub(self.firings.iter().filter(|it| it.is_followed(now_ms)).count());
        for new in firings {
            let is_stale = new.starts_ms.is_some_and(|starts_ms| starts_ms + STALE_MS < now_ms);
            if is_stale || self.dismissals.contains_key(&new.service) {
                receipt.passed_over += 1;
            } else if self.firings.iter().any(|known| known.covers(new)) {
                receipt.known += 1;
            } else if room == 0 {
                receipt.left_out += 1;
            } else {
                self.firings.push(new.clone());
                room -= 1;
                receipt.accepted += 1;
            }
        }
        self.follow_firings(now_ms);
        receipt
    }

    /// Makes each recent firing an event of the finding that coincides with it, and forgets the old ones.
    pub(super) fn follow_firings(&mut self, now_ms: i64) {
        let mut firings = std::mem::take(&mut self.firings);
        firings.retain(|firing| now_ms < firing.received_ms + FOLLOW_UP_MS + STALE_MS);
        firings.drain(..firings.len().saturating_sub(FIRINGS_MAX));
        for firing in firings.iter_mut().filter(|it| it.finding.is_none() && it.is_followed(now_ms)) {
            firing.finding =
                self.find_cause(&firing.service, &firing.namespace, now_ms).map(|it| it.finding.id.clone());
            if let Some(stored) = firing.finding.as_ref().and_then(|id| self.find_mut(id)) {
                stored.record(FindingEventKind::Alerted, now_ms).detail.clone_from(&firing.name);
            }
        }
        self.firings = firings;
    }

    /// Returns the service's most telling trouble that goes on. A regression of last week has not changed today.
    fn find_cause(&self, service: &str, namespace: &str, now_ms: i64) -> Option<&StoredFinding> {
        let coincides = |stored: &&StoredFinding| {
            let finding = &stored.finding;
            let is_current = match finding.kind {
                FindingKind::Advice => false,
                FindingKind::Regression => finding.resolved_ms.is_none() && now_ms < finding.since_ms + RETURN_MS,
                _ => finding.resolved_ms.is_none(),
            };
            let own = WellKnownLabelKind::Namespace.label_names().iter().find_map(|name| finding.labels.get(*name));
            finding.service == service && is_current && (namespace.is_empty() || own.is_none_or(|own| own == namespace))
        };
        self.findings.iter().filter(coincides).min_by_key(|it| {
            let rank = it.detector_state.rank.unwrap_or(usize::MAX);
            (!it.finding.kind.is_incident(), Reverse(it.finding.seen_ms), rank)
        })
    }

    pub(crate) fn explain(&self, service: &str, namespace: &str, now_ms: i64) -> Explanation<'_> {
        if let Some(stored) = self.find_cause(service, namespace, now_ms) {
            return Explanation::Finding(stored);
        }
        let Some(check) = self.find_current_check(now_ms) else { return Explanation::Unknown };
        match check.notes.iter().find(|note| note.service == service) {
            Some(note) => Explanation::Note(note),
            None if check.unjudged.contains(&service_key(service)) => Explanation::Unknown,
            None => Explanation::Calm,
        }
    }
}

impl Explanation<'_> {
    /// Says what the profiles of `service` show. It never says that this has caused the alert. `write_row` writes the row of a finding.
    pub(crate) fn describe(self, service: &str, write_row: impl FnOnce(&StoredFinding) -> String) -> String {
        match self {
            Self::Finding(stored) => format!("coincides with {}", write_row(stored)),
            Self::Note(note) => format!("coincides with {service} · {} · no function is to blame", note.change),
            Self::Calm => format!("is about {service}, and nothing has changed in its profiles so far"),
            Self::Unknown => format!("is about {service}, whose profiles have not been checked"),
        }
    }
}
