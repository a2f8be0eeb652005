//! The *history*: a second document with the episodes that have ended (docs/design/life.md#the-history).
//!
//! No check and no sender reads it, so its size does not add to the cost of a minute.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use flamelake_detection::finding::{Finding, FindingKind};
use flamelake_model::DAY_MS;
use serde::{Deserialize, Serialize};

use super::life::StoredFinding;

/// Maximum number of episodes in a tenant's history. Above it, the oldest are dropped.
const EPISODES_MAX: usize = 4000;
/// Each move rewrites the history, so this many ended episodes may gather in the live document.
const GATHERED_MAX: usize = 20;
/// An ended episode leaves the live document after this time, even if it is alone or a receiver has not heard of its end.
const LIVE_FOR_MS: i64 = DAY_MS;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct History {
    /// The newest first.
    pub(crate) findings: Vec<StoredFinding>,
}

/// What the live document knows of the history.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct HistoryIndex {
    /// The latest end of an episode.
    pub(crate) until_ms: i64,
    /// The end of each day that has episodes. The episodes of one day are removed together when they have expired.
    pub(super) days: BTreeSet<i64>,
}

impl History {
    /// Adds episodes. Adding one again replaces it, so an interrupted move can be repeated.
    pub(super) fn add(&mut self, ended: &[StoredFinding]) {
        let ids: BTreeSet<_> = ended.iter().map(|stored| &stored.finding.id).collect();
        self.findings.retain(|stored| !ids.contains(&stored.finding.id));
        self.findings.extend(ended.iter().map(StoredFinding::to_history_entry));
        self.findings.sort_by_key(|stored| Reverse(stored.finding.seen_ms));
        self.findings.truncate(EPISODES_MAX);
    }

    /// Drops the episodes of the days up to the one that ends at `day_ms`.
    pub(super) fn drop_days_until(&mut self, day_ms: i64) {
        self.findings.retain(|stored| find_end_of_day(stored) > day_ms);
    }
}

impl HistoryIndex {
    pub(super) fn add(&mut self, ended: &StoredFinding) {
        self.until_ms = self.until_ms.max(ended.finding.resolved_ms.unwrap_or_default());
        self.days.insert(find_end_of_day(ended));
    }
}

fn find_end_of_day(stored: &StoredFinding) -> i64 {
    (stored.age_ms().div_euclid(DAY_MS) + 1) * DAY_MS
}

/// Lists the `live` episodes that should move to the history now.
pub(super) fn list_due(live: &[StoredFinding], now_ms: i64) -> Vec<&StoredFinding> {
    let is_old = |stored: &StoredFinding| stored.has_ended(now_ms - LIVE_FOR_MS);
    let is_done = |stored: &&StoredFinding| {
        let is_awaited = stored.is_open_at_a_receiver() || stored.explained_by.is_some();
        // A regression is a part of its release's verdict, and the check follows it after its end.
        let stays = stored.finding.kind == FindingKind::Regression || stored.finding.dismissal.is_some();
        !stays && stored.has_ended(now_ms) && (!is_awaited || is_old(stored))
    };
    let done: Vec<_> = live.iter().filter(is_done).collect();
    let is_due = done.len() > GATHERED_MAX || done.iter().any(|stored| is_old(stored));
    if is_due { done } else { Vec::new() }
}

impl StoredFinding {
    /// Leaves out what only checks and senders need.
    fn to_history_entry(&self) -> Self {
        Self {
            finding: Finding { enclosing: Vec::new(), ..self.finding.clone() },
            explained_by: self.explained_by.clone(),
            known_size: self.known_size.clone(),
            ends_ms: self.ends_ms,
            ..Self::default()
        }
    }
}
