//! Keeps the firings of a team's own alerts with their rankings, and finds the open finding that each is about
//! (docs/design/life.md#the-teams-own-alerts).

use flamelake_detection::finding::FindingEventKind;
use flamelake_detection::incident::changes::ChangeRanking;
use flamelake_model::DAY_MS;
use flamelake_wire::alerts::AlertReceipt;

use super::document::FindingsDocument;
use super::firing::{FOLLOW_UP_MS, FiringAlert, RankedFiring};
use super::life::StoredFinding;
use super::subject::AlertSubject;

/// An alert that began longer ago is not answered, so its repeats need not be remembered.
const STALE_MS: i64 = DAY_MS;
/// At most this many firings are followed at a time. Their answers fill a few messages.
const FOLLOWED_MAX: usize = 100;
/// Maximum number of firings that are remembered per tenant.
const FIRINGS_MAX: usize = 1000;

impl FindingsDocument {
    /// Stores the firings that are new.
    pub(crate) fn add_firings(&mut self, firings: &[FiringAlert], now_ms: i64) -> AlertReceipt {
        let mut receipt = AlertReceipt::default();
        let mut room = FOLLOWED_MAX.saturating_sub(self.firings.iter().filter(|it| it.is_followed(now_ms)).count());
        for new in firings {
            let is_stale = new.starts_ms.is_some_and(|starts_ms| starts_ms + STALE_MS < now_ms);
            if is_stale || self.is_subject_dismissed(&new.subject) {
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

    pub(super) fn add_rankings(&mut self, ranked: &[RankedFiring], now_ms: i64) {
        for firing in self.firings.iter_mut().filter(|firing| firing.is_worth_sending(now_ms)) {
            let id = firing.to_id();
            if let Some(new) = ranked.iter().find(|new| new.ids.contains(&id)) {
                firing.take_ranking(new);
            }
        }
        self.follow_firings(now_ms);
    }

    /// Makes each recent firing an event of the finding that coincides with it, and forgets the old ones.
    pub(super) fn follow_firings(&mut self, now_ms: i64) {
        let mut firings = std::mem::take(&mut self.firings);
        firings.retain(|firing| now_ms < firing.received_ms + FOLLOW_UP_MS + STALE_MS);
        firings.drain(..firings.len().saturating_sub(FIRINGS_MAX));
        for firing in firings.iter_mut().filter(|firing| !firing.is_worth_sending(now_ms)) {
            firing.ranking = None;
        }
        for firing in firings.iter_mut().filter(|it| it.finding.is_none() && it.is_followed(now_ms)) {
            let found = firing.ranking.as_ref().and_then(|ranking| self.find_coinciding(&firing.subject, ranking));
            firing.finding = found.map(|stored| stored.finding.id.clone());
            if let Some(stored) = firing.finding.as_ref().and_then(|id| self.find_mut(id)) {
                stored.record(FindingEventKind::Alerted, now_ms).detail.clone_from(&firing.name);
            }
        }
        self.firings = firings;
    }

    /// Returns the open finding that has begun or grown with an alert, as its `ranking` shows.
    pub(crate) fn find_coinciding(&self, subject: &AlertSubject, ranking: &ChangeRanking) -> Option<&StoredFinding> {
        let open =
            || self.findings.iter().filter(|it| it.finding.resolved_ms.is_none() && subject.includes(&it.finding));
        ranking.list_fresh_changes().find_map(|change| open().find(|stored| change.is_about(&stored.finding)))
    }
}
