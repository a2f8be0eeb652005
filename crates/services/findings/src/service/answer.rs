//! Ranks what has changed for each firing of the team's own alerts (docs/design/life.md#the-teams-own-alerts).
//!
//! The owner of a tenant does that in the background, and stores the ranking in the firing. The senders take it from there.

use std::collections::{BTreeMap, BTreeSet};

use flamelake_detection::incident::changes::{ChangeRanking, ChangeWindow};
use flamelake_model::{MINUTE_MS, SECOND_MS, StatusError, TenantId};
use flamelake_runtime::boxed;
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;
use tracing::warn;

use super::keep::change::Change;
use super::keep::document::FindingsDocument;
use super::keep::firing::{FiringAlert, RankedFiring};
use super::keep::subject::AlertSubject;
use super::send::shorten_names;
use super::{CLOCK_POLL, FindingsService};

/// Maximum number of tenants whose alerts are ranked concurrently.
const TENANTS_AT_ONCE: usize = 4;
/// A tenant's turn ends after this many rankings, so that its storm does not delay the answers of others.
const RANKINGS_PER_TURN: usize = 5;
/// The pause after a turn in which the bucket has failed.
const RETRY_MS: i64 = 10 * SECOND_MS;

/// When the next ranking of each tenant is due.
#[derive(Debug, Default)]
pub(crate) struct RankingSchedule {
    due_ms: Mutex<BTreeMap<TenantId, i64>>,
    has_changed: Notify,
}

impl RankingSchedule {
    /// Plans the next ranking of the firings in a tenant's `document`.
    pub(crate) fn update(&self, tenant: &TenantId, document: &FindingsDocument, now_ms: i64) {
        if let Some(next_ms) = document.firings.iter().filter_map(|firing| firing.find_next_ranking_ms(now_ms)).min() {
            // A tenant that has just had its turn goes to the end of the queue.
            self.plan(tenant, next_ms.max(now_ms));
        }
    }

    fn plan(&self, tenant: &TenantId, at_ms: i64) {
        self.due_ms.lock().entry(tenant.clone()).and_modify(|due_ms| *due_ms = at_ms.min(*due_ms)).or_insert(at_ms);
        self.has_changed.notify_one();
    }

    /// Removes the tenant that has waited longest and is not `busy`. Its turn plans the next one.
    pub(crate) fn take_due(&self, busy: &BTreeSet<TenantId>, now_ms: i64) -> Option<TenantId> {
        let mut all = self.due_ms.lock();
        let waiting = all.iter().filter(|(tenant, due_ms)| **due_ms <= now_ms && !busy.contains(*tenant));
        let tenant = waiting.min_by_key(|(_, due_ms)| **due_ms)?.0.clone();
        all.remove(&tenant);
        Some(tenant)
    }

    fn has_plans(&self) -> bool {
        !self.due_ms.lock().is_empty()
    }
}

impl FindingsService {
    /// Ranks the changes for the team's own alerts, until `stop` is cancelled.
    #[boxed]
    pub async fn run_answers(self, stop: CancellationToken) {
        let service = &self;
        let mut busy = BTreeSet::new();
        let mut turns = FuturesUnordered::new();
        while !stop.is_cancelled() {
            while busy.len() < TENANTS_AT_ONCE
                && let Some(tenant) = self.rankings.take_due(&busy, self.now_ms())
            {
                busy.insert(tenant.clone());
                turns.push(Box::pin(async move {
                    service.rank_due_firings(&tenant).await;
                    tenant
                }));
            }
            tokio::select! {
                () = stop.cancelled() => {}
                Some(tenant) = turns.next() => {
                    busy.remove(&tenant);
                }
                () = self.rankings.has_changed.notified() => {}
                () = self.deps.clock.sleep(CLOCK_POLL), if self.rankings.has_plans() => {}
            }
        }
    }

    /// Takes one turn of a tenant.
    pub(crate) async fn rank_due_firings(&self, tenant: &TenantId) {
        if !(self.deps.owns)(tenant) {
            return;
        }
        if let Err(error) = Box::pin(self.store_due_rankings(tenant)).await {
            warn!(%tenant, %error, "cannot store the answers to the tenant's alerts; will retry");
            self.rankings.plan(tenant, self.now_ms() + RETRY_MS);
        }
    }

    async fn store_due_rankings(&self, tenant: &TenantId) -> Result<(), StatusError> {
        let document = self.load_retained(tenant).await?;
        let now_ms = self.now_ms();
        let mut due: Vec<_> = document.firings.iter().filter(|firing| firing.is_due(now_ms)).collect();
        if due.is_empty() {
            self.rankings.update(tenant, &document, now_ms);
            return Ok(());
        }
        // First answers come before follow-ups.
        due.sort_by_key(|firing| firing.ranked_ms);
        let mut ranked = Vec::new();
        for alike in group_alike(due).into_iter().take(RANKINGS_PER_TURN) {
            let at_ms = self.now_ms();
            let ranking = self.rank_subject(tenant, &alike[0].subject, alike[0].to_window(at_ms)).await;
            let ranking = ranking.inspect_err(|error| warn!(%tenant, %error, "cannot read the profiles for an alert"));
            let ids = alike.iter().map(|firing| firing.to_id()).collect();
            ranked.push(RankedFiring { ids, at_ms, ranking: ranking.ok().map(shorten_names) });
        }
        self.submit(tenant, Change::Rankings(ranked)).await.map(drop)
    }

    pub(crate) async fn rank_subject(
        &self,
        tenant: &TenantId,
        subject: &AlertSubject,
        window: ChangeWindow,
    ) -> Result<ChangeRanking, StatusError> {
        self.deps.incidents.0.rank_changes(tenant, &subject.to_selector().to_string(), window).await
    }
}

/// Groups the firings that share a ranking, because they are about the same profiles and began in the same minute. The order stays.
fn group_alike(firings: Vec<&FiringAlert>) -> Vec<Vec<&FiringAlert>> {
    let to_minute = |firing: &FiringAlert| firing.find_since_ms() / MINUTE_MS;
    let mut groups = Vec::<Vec<&FiringAlert>>::new();
    for firing in firings {
        let is_alike = |other: &FiringAlert| other.subject == firing.subject && to_minute(other) == to_minute(firing);
        match groups.iter_mut().find(|group| is_alike(group[0])) {
            Some(group) => group.push(firing),
            None => groups.push(vec![firing]),
        }
    }
    groups
}
