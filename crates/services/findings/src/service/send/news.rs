//! Compares the findings with what one receiver was told. Chats and Alertmanagers share this one rule for what deserves their attention.

use flamelake_config::Limits;
use flamelake_detection::finding::FindingEventKind;
use flamelake_model::{DAY_MS, HOUR_MS, MINUTE_MS};

use super::receiver::{Format, Receiver};
use crate::scope::is_watched;
use crate::service::keep::document::FindingsDocument;
use crate::service::keep::firing::{FOLLOW_UP_MS, Firing};
use crate::service::keep::life::{StoredFinding, Told};

/// An Alertmanager gets an end for this long, as from Prometheus, because a replica may have missed it.
const END_REPEATED_MS: i64 = 15 * MINUTE_MS;
/// How long an alert stays open without being sent again. It must outlast a restart, and the move of a tenant to another querier.
pub(super) const EXPIRY_MS: i64 = HOUR_MS;
/// What happened longer ago is not news, as with imported profiles or a new receiver.
const STALE_MS: i64 = DAY_MS;
/// The slower check judges the last hour once an hour, so it can still see a trouble this long after its end.
const SLOW_CHECK_LAG_MS: i64 = 2 * HOUR_MS;

/// What a receiver is to hear of a finding. The order is that of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum News {
    Open,
    Worse,
    End,
}

/// One receiver's view of one tenant.
#[derive(Clone, Copy)]
pub(super) struct Audience<'a> {
    pub(super) receiver: &'a Receiver,
    pub(super) limits: &'a Limits,
    pub(super) document: &'a FindingsDocument,
    pub(super) now_ms: i64,
}

/// A replica that is failing gets an end until the alert has expired anyway.
pub(super) fn repeat_end_for_ms(is_failing: bool) -> i64 {
    if is_failing { EXPIRY_MS } else { END_REPEATED_MS }
}

impl News {
    /// Returns what a receiver knows when it has accepted this news.
    pub(super) fn to_told(self, stored: &StoredFinding, at_ms: i64) -> Told {
        Told { is_open: self != Self::End, worsenings: stored.worsenings, at_ms }
    }
}

impl<'a> Audience<'a> {
    pub(super) fn list_news(self) -> impl Iterator<Item = (News, &'a StoredFinding)> {
        let choose = match self.receiver.address.format {
            Format::Slack => Self::choose_for_chat,
            Format::Alertmanager => Self::choose_for_alertmanager,
        };
        self.document.findings.iter().filter_map(move |stored| Some((choose(self, stored)?, stored)))
    }

    /// Lists the team's own alerts that a chat has no answer to, or only one without the cause that has shown since.
    pub(super) fn list_unanswered(self) -> impl Iterator<Item = &'a Firing> {
        let is_wanted = self.receiver.address.format == Format::Slack && self.receiver.wishes.includes_answers();
        self.document.firings.iter().filter(move |firing| {
            let told = firing.told.get(&self.receiver.name);
            let is_news = told.is_none_or(|had_cause| !had_cause && firing.finding.is_some());
            // The last follow-up may have to wait for its turn, but a chat that was down for long needs no answer.
            is_wanted && is_news && firing.is_followed(self.now_ms - FOLLOW_UP_MS)
        })
    }

    pub(super) fn has_news(self) -> bool {
        self.list_news().next().is_some() || self.list_unanswered().next().is_some()
    }

    /// A chat gets only changes.
    fn choose_for_chat(self, stored: &StoredFinding) -> Option<News> {
        let news = match stored.find_told(&self.receiver.name).filter(|told| told.is_open) {
            None => self.deserves_attention(stored).then_some(News::Open),
            Some(_) if stored.has_ended(self.now_ms) => self.is_wanted(stored).then_some(News::End),
            Some(told) => (told.worsenings < stored.worsenings && self.is_active(stored)).then_some(News::Worse),
        };
        // A finding that its partner has stood for is news when that partner ends.
        news.filter(|_| {
            self.has_changed_lately(stored) || self.document.list_partners(stored).any(|it| self.has_changed_lately(it))
        })
    }

    /// An Alertmanager gets the whole state.
    fn choose_for_alertmanager(self, stored: &StoredFinding) -> Option<News> {
        let is_failing = self.document.failures.contains_key(&self.receiver.title);
        match stored.find_told(&self.receiver.name) {
            Some(told) if told.is_open && self.is_active(stored) => Some(News::Open),
            Some(told) if told.is_open => stored.alerted.is_some().then_some(News::End),
            _ if self.deserves_attention(stored) => Some(News::Open),
            Some(told) if self.now_ms < told.at_ms + repeat_end_for_ms(is_failing) => Some(News::End),
            _ => None,
        }
    }

    /// Whether a receiver that does not take the finding for open should hear of it.
    fn deserves_attention(self, stored: &StoredFinding) -> bool {
        self.is_active(stored)
            && self.now_ms < stored.finding.seen_ms + STALE_MS
            && !self.document.list_partners(stored).any(|partner| self.stands_for(partner, stored))
    }

    /// Whether the receiver hears of the trouble of `stored` through its `partner`. If it knows neither, it gets the incident.
    fn stands_for(self, partner: &StoredFinding, stored: &StoredFinding) -> bool {
        let told = partner.find_told(&self.receiver.name);
        if stored.finding.kind.is_incident() {
            return told.is_some_and(|told| told.is_open) && self.is_active(partner);
        }
        let has_just_ended =
            partner.ends_ms.is_some_and(|ends_ms| stored.finding.seen_ms < ends_ms + SLOW_CHECK_LAG_MS);
        self.is_active(partner) || told.is_some() && has_just_ended
    }

    fn is_active(self, stored: &StoredFinding) -> bool {
        stored.finding.dismissal.is_none() && !stored.has_ended(self.now_ms) && self.is_wanted(stored)
    }

    fn is_wanted(self, stored: &StoredFinding) -> bool {
        self.receiver.wishes.includes(&stored.finding, self.limits) && is_watched(self.limits, &stored.finding.service)
    }

    fn has_changed_lately(self, stored: &StoredFinding) -> bool {
        let mut recent = stored.finding.events.iter().filter(|event| self.now_ms < event.at_ms + STALE_MS);
        recent.any(|event| !matches!(event.kind, FindingEventKind::Sent | FindingEventKind::EndSent))
    }
}
