//! The stored form of one of the team's own alerts (docs/design/life.md#the-teams-own-alerts).

use std::collections::BTreeMap;

use flamelake_detection::incident::changes::{Change, ChangeRanking, ChangeWindow};
use flamelake_model::{MINUTE_MS, TimeRange};
use serde::{Deserialize, Serialize};

use super::subject::AlertSubject;

/// A change that shows within this time still coincides with an alert. The pods of one service that fire within it share one answer.
pub(crate) const FOLLOW_UP_MS: i64 = 15 * MINUTE_MS;
/// A firing is ranked this many minutes after it was received. A trouble that is still unfolding shows mostly in the first ones.
const RANKING_MINUTES: [i64; 5] = [0, 1, 2, 5, 12];
/// An alert can be quicker than the agents' pushes. So an empty ranking counts only this long after the alert began.
const EMPTY_AFTER_MS: i64 = MINUTE_MS;

/// One alert of a team, from when it began to fire.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct FiringAlert {
    pub(crate) name: String,
    #[serde(flatten)]
    pub(crate) subject: AlertSubject,
    /// A hash of all its labels.
    pub(crate) fingerprint: String,
    pub(crate) starts_ms: Option<i64>,
    pub(crate) received_ms: i64,
    /// When its changes were last ranked.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) ranked_ms: Option<i64>,
    /// The ranking that chats get. `None` if the profiles could not be read, and once it is no longer sent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) ranking: Option<ChangeRanking>,
    /// Whether `ranking` has replaced the first one. That happens only once.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_revised: bool,
    /// The id of the finding that is one of its changes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) finding: Option<String>,
    /// For each chat that has got an answer, whether that was the revised one.
    #[serde(rename = "told")]
    pub(crate) notification_log: BTreeMap<String, bool>,
}

/// The result of ranking the changes for some firings.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct RankedFiring {
    pub(crate) ids: Vec<String>,
    pub(crate) at_ms: i64,
    /// `None` if the profiles could not be read.
    pub(crate) ranking: Option<ChangeRanking>,
}

impl FiringAlert {
    pub(crate) fn is_followed(&self, now_ms: i64) -> bool {
        now_ms < self.received_ms + FOLLOW_UP_MS
    }

    /// The last follow-up may have to wait for the next round, but a chat that was down for long needs no answer.
    pub(crate) fn is_worth_sending(&self, now_ms: i64) -> bool {
        self.is_followed(now_ms - FOLLOW_UP_MS)
    }

    /// Returns when it began to fire. The clock of its sender may be ahead.
    pub(crate) fn find_since_ms(&self) -> i64 {
        self.starts_ms.unwrap_or(self.received_ms).min(self.received_ms)
    }

    /// Returns the times that a ranking compares at `now_ms`.
    pub(crate) fn to_window(&self, now_ms: i64) -> ChangeWindow {
        let since_ms = self.find_since_ms();
        ChangeWindow { since_ms, until_ms: now_ms.clamp(since_ms, since_ms + ChangeWindow::LENGTH_MAX_MS) }
    }

    /// Returns the time of all profiles that its rankings can read.
    pub(super) fn find_time_read(&self) -> TimeRange {
        let end_ms = self.received_ms + FOLLOW_UP_MS;
        TimeRange::half_open(self.to_window(end_ms).span().from_ms, end_ms)
    }

    pub(crate) fn find_next_ranking_ms(&self, now_ms: i64) -> Option<i64> {
        let mut times = RANKING_MINUTES.into_iter().map(|minutes| self.received_ms + minutes * MINUTE_MS);
        times.find(|at_ms| Some(*at_ms) > self.ranked_ms).filter(|_| !self.is_revised && self.is_followed(now_ms))
    }

    pub(crate) fn is_due(&self, now_ms: i64) -> bool {
        self.find_next_ranking_ms(now_ms).is_some_and(|at_ms| at_ms <= now_ms)
    }

    pub(crate) fn has_answer(&self) -> bool {
        let is_early =
            |it: &ChangeRanking| it.changes.is_empty() && it.until_ms < self.find_since_ms() + EMPTY_AFTER_MS;
        self.ranked_ms.is_some() && !self.ranking.as_ref().is_some_and(is_early)
    }

    /// Keeps the first ranking, and a later one that begins with a change which the first has not named.
    pub(super) fn take_ranking(&mut self, new: &RankedFiring) {
        if self.is_revised || self.ranked_ms >= Some(new.at_ms) {
            return;
        }
        let is_first = !self.has_answer();
        self.ranked_ms = Some(new.at_ms);
        let is_known = |change: &Change| self.ranking.iter().flat_map(|it| &it.changes).any(|it| it.is_like(change));
        let leading = new.ranking.as_ref().and_then(|ranking| ranking.changes.first());
        self.is_revised = !is_first && leading.is_some_and(|change| !is_known(change));
        if is_first || self.is_revised {
            self.ranking.clone_from(&new.ranking);
        }
    }

    /// Identifies the firing within its tenant.
    pub(crate) fn to_id(&self) -> String {
        format!("{}@{}", self.fingerprint, self.received_ms)
    }

    /// Whether the answer to this firing also stands for a `new` one.
    pub(super) fn covers(&self, new: &Self) -> bool {
        let is_alike = self.name == new.name && self.subject.covers(&new.subject);
        is_alike
            && match new.starts_ms {
                None => true,
                Some(_) if self.fingerprint == new.fingerprint => new.starts_ms <= self.starts_ms,
                Some(starts_ms) => self.is_followed(starts_ms),
            }
    }
}
