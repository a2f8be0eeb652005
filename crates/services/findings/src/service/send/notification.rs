//! Compares the findings with the notification log of one receiver. Chats and Alertmanagers share this one rule for what deserves their attention.

use flamelake_config::Limits;
use flamelake_detection::finding::FindingEventKind;
use flamelake_model::{DAY_MS, HOUR_MS, MINUTE_MS};

use super::receiver::{Format, Receiver};
use crate::scope::is_watched;
use crate::service::keep::document::FindingsDocument;
use crate::service::keep::firing::FiringAlert;
use crate::service::keep::life::{NotificationLogEntry, StoredFinding};

/// An Alertmanager gets an end for this long, as from Prometheus, because a replica may have missed it.
const END_REPEATED_MS: i64 = 15 * MINUTE_MS;
/// How long an alert stays open without being sent again. It must outlast a restart, and the move of a tenant to another querier.
pub(super) const EXPIRY_MS: i64 = HOUR_MS;
/// What happened longer ago causes no notification, as with imported profiles or a new receiver.
const STALE_MS: i64 = DAY_MS;
/// The slower check judges the last hour once an hour, so it can still see a trouble this long after its end.
const SLOW_CHECK_LAG_MS: i64 = 2 * HOUR_MS;

/// A change of a finding that a receiver has not been notified of. The order is that of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum PendingNotification {
    Open,
    Worse,
    End,
}

/// One receiver's view of one tenant.
#[derive(Clone, Copy)]
pub(super) struct ReceiverView<'a> {
    pub(super) receiver: &'a Receiver,
    pub(super) limits: &'a Limits,
    pub(super) document: &'a FindingsDocument,
    pub(super) now_ms: i64,
}

/// A replica that is failing gets an end until the alert has expired anyway.
pub(super) fn repeat_end_for_ms(is_failing: bool) -> i64 {
    if is_failing { EXPIRY_MS } else { END_REPEATED_MS }
}

/// Whether the trouble has paused, and its dismissal has ended only during that pause. It is news only if it returns.
fn was_hidden_until_recovery(stored: &StoredFinding) -> bool {
    let mut since_recovery = stored.finding.events.iter().rev().take_while(|it| it.kind != FindingEventKind::Resolved);
    stored.finding.resolved_ms.is_some() && since_recovery.any(|event| event.kind == FindingEventKind::Restored)
}

impl PendingNotification {
    /// Returns what to log when a receiver has accepted this notification.
    pub(super) fn to_log_entry(self, stored: &StoredFinding, at_ms: i64) -> NotificationLogEntry {
        NotificationLogEntry { is_open: self != Self::End, worsenings: stored.worsenings, at_ms }
    }
}

impl<'a> ReceiverView<'a> {
    pub(super) fn list_pending(self) -> impl Iterator<Item = (PendingNotification, &'a StoredFinding)> {
        let choose = match self.receiver.address.format {
            Format::Slack => Self::choose_for_chat,
            Format::Alertmanager => Self::choose_for_alertmanager,
        };
        self.document.findings.iter().filter_map(move |stored| Some((choose(self, stored)?, stored)))
    }

    /// Lists the team's own alerts that a chat has no answer to, or only one whose ranking has changed since.
    pub(super) fn list_unanswered(self) -> impl Iterator<Item = &'a FiringAlert> {
        let is_wanted = self.receiver.address.format == Format::Slack && self.receiver.filter.includes_answers();
        self.document.firings.iter().filter(move |firing| {
            let logged = firing.notification_log.get(&self.receiver.name);
            let is_pending = firing.has_answer() && logged.is_none_or(|was_revised| !was_revised && firing.is_revised);
            is_wanted && is_pending && firing.is_worth_sending(self.now_ms)
        })
    }

    pub(super) fn has_pending(self) -> bool {
        self.list_pending().next().is_some() || self.list_unanswered().next().is_some()
    }

    /// Whether a chat has yet to hear of harm, or to get the answer to an alert. The engineer on call is waiting for these.
    pub(super) fn has_urgent(self) -> bool {
        let is_harm = |(notification, stored): (PendingNotification, &StoredFinding)| {
            notification != PendingNotification::End && stored.finding.harm.is_some()
        };
        let is_chat = self.receiver.address.format == Format::Slack;
        is_chat && (self.list_pending().any(is_harm) || self.list_unanswered().next().is_some())
    }

    /// A chat gets only changes.
    fn choose_for_chat(self, stored: &StoredFinding) -> Option<PendingNotification> {
        let notification = match stored.find_log_entry(&self.receiver.name).filter(|logged| logged.is_open) {
            None => self.deserves_attention(stored).then_some(PendingNotification::Open),
            Some(_) if stored.has_ended(self.now_ms) => self.is_wanted(stored).then_some(PendingNotification::End),
            Some(logged) => {
                (logged.worsenings < stored.worsenings && self.is_active(stored)).then_some(PendingNotification::Worse)
            }
        };
        // A finding that its partner has stood for is sent when that partner ends.
        notification.filter(|_| {
            self.has_changed_lately(stored) || self.document.list_partners(stored).any(|it| self.has_changed_lately(it))
        })
    }

    /// An Alertmanager gets the whole state.
    fn choose_for_alertmanager(self, stored: &StoredFinding) -> Option<PendingNotification> {
        let is_failing = self.document.failures.contains_key(&self.receiver.title);
        match stored.find_log_entry(&self.receiver.name) {
            Some(logged) if logged.is_open && self.is_active(stored) => Some(PendingNotification::Open),
            Some(logged) if logged.is_open => stored.alerted.is_some().then_some(PendingNotification::End),
            _ if self.deserves_attention(stored) => Some(PendingNotification::Open),
            Some(logged) if self.now_ms < logged.at_ms + repeat_end_for_ms(is_failing) => {
                Some(PendingNotification::End)
            }
            _ => None,
        }
    }

    /// Whether a receiver that does not take the finding for open should hear of it.
    fn deserves_attention(self, stored: &StoredFinding) -> bool {
        self.is_active(stored)
            && !was_hidden_until_recovery(stored)
            && self.now_ms < stored.finding.seen_ms + STALE_MS
            && !self.document.list_partners(stored).any(|partner| self.stands_for(partner, stored))
    }

    /// Whether the receiver hears of the trouble of `stored` through its `partner`. If it knows neither, it gets the incident.
    fn stands_for(self, partner: &StoredFinding, stored: &StoredFinding) -> bool {
        let logged = partner.find_log_entry(&self.receiver.name);
        if stored.finding.kind.is_incident() {
            return logged.is_some_and(|logged| logged.is_open) && self.is_active(partner);
        }
        let has_just_ended =
            partner.ends_ms.is_some_and(|ends_ms| stored.finding.seen_ms < ends_ms + SLOW_CHECK_LAG_MS);
        self.is_active(partner) || logged.is_some() && has_just_ended
    }

    fn is_active(self, stored: &StoredFinding) -> bool {
        stored.finding.dismissal.is_none() && !stored.has_ended(self.now_ms) && self.is_wanted(stored)
    }

    fn is_wanted(self, stored: &StoredFinding) -> bool {
        self.receiver.filter.includes(&stored.finding, self.limits) && is_watched(self.limits, &stored.finding.service)
    }

    fn has_changed_lately(self, stored: &StoredFinding) -> bool {
        let mut recent = stored.finding.events.iter().filter(|event| self.now_ms < event.at_ms + STALE_MS);
        recent.any(|event| !matches!(event.kind, FindingEventKind::Sent | FindingEventKind::EndSent))
    }
}
