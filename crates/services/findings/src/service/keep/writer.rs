//! The one writer of a tenant's findings (docs/design/life.md#one-writer).
//!
//! Every querier sends its changes to the tenant's owner. The changes that arrive during one write are stored together by the next.

use std::collections::BTreeMap;

use flamelake_model::{StatusError, TenantId, TenantLife};
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tracing::{debug, warn};

use super::change::{Change, Outcome};
use super::document::FindingsDocument;
use super::history;
use super::ownership::Owner;
use super::request::OwnerRequest;
use crate::service::FindingsService;

/// Maximum number of changes of one tenant that wait for the next write.
const WAITING_MAX: usize = 10_000;

type Reply = oneshot::Sender<Result<Outcome, StatusError>>;

/// The changes that wait for the next write. A tenant has an entry for as long as its writer runs.
#[derive(Debug, Default)]
pub(crate) struct WriteQueues(Mutex<BTreeMap<TenantLife, Vec<(Change, Reply)>>>);

/// Removes the entry of a writer that has panicked or was cancelled, so that the next change starts another.
struct QueueGuard<'a> {
    queues: &'a WriteQueues,
    life: &'a TenantLife,
    is_drained: bool,
}

impl QueueGuard<'_> {
    /// Takes the waiting changes. Returns `None` if the queue is empty, and the writer must then end.
    fn take_batch(&mut self) -> Option<(Vec<Change>, Vec<Reply>)> {
        let mut queues = self.queues.0.lock();
        let waiting = std::mem::take(queues.get_mut(self.life)?);
        self.is_drained = waiting.is_empty();
        if self.is_drained {
            queues.remove(self.life);
            return None;
        }
        Some(waiting.into_iter().unzip())
    }
}

impl Drop for QueueGuard<'_> {
    fn drop(&mut self) {
        if !self.is_drained {
            self.queues.0.lock().remove(self.life);
        }
    }
}

impl FindingsService {
    /// Has the tenant's owner store a change. The change is durable when this returns.
    pub(crate) async fn submit(&self, tenant: &TenantId, change: Change) -> Result<Outcome, StatusError> {
        let request = OwnerRequest::Change { tenant: tenant.to_string(), change: &change };
        match self.ask_owner(tenant, &request).await {
            Some(Ok(outcome)) => return Ok(outcome),
            // A dead owner stays in the ring until its lease ends, and users must be able to dismiss meanwhile. A conditional create
            // keeps this write safe. If the owner has refused the change, this process refuses it too.
            Some(Err(error)) => {
                debug!(%tenant, %error, "the owner has not stored a change of findings; trying it here")
            }
            None => {}
        }
        self.write(tenant, change).await
    }

    /// Stores a change in this process, together with the others that are waiting.
    pub(crate) async fn write(&self, tenant: &TenantId, change: Change) -> Result<Outcome, StatusError> {
        let (reply, outcome) = oneshot::channel();
        self.enqueue(tenant, change, reply)?;
        let stopped =
            || StatusError::unavailable("cannot save the findings, because the server is stopping: try again");
        outcome.await.unwrap_or_else(|_| Err(stopped()))
    }

    fn enqueue(&self, tenant: &TenantId, change: Change, reply: Reply) -> Result<(), StatusError> {
        let life = self.deps.limits.lives().current(tenant);
        let mut queues = self.write_queues.0.lock();
        let has_writer = queues.contains_key(&life);
        let waiting = queues.entry(life.clone()).or_default();
        if waiting.len() >= WAITING_MAX {
            let why =
                format!("{WAITING_MAX} changes of the tenant's findings are waiting to be saved: try again later");
            return Err(StatusError::unavailable(why));
        }
        waiting.push((change, reply));
        drop(queues);
        // The writer is a task of its own, so that a client that hangs up does not cancel the changes of others.
        if !has_writer {
            tokio::spawn(self.clone().drain(life));
        }
        Ok(())
    }

    async fn drain(self, life: TenantLife) {
        let mut guard = QueueGuard { queues: &self.write_queues, life: &life, is_drained: false };
        while let Some((changes, replies)) = guard.take_batch() {
            let outcomes = Box::pin(self.write_batch(&life.tenant, &changes)).await;
            let outcomes = outcomes.unwrap_or_else(|error| vec![Err(error); changes.len()]);
            for (reply, outcome) in replies.into_iter().zip(outcomes) {
                // The sender of a change may have stopped waiting.
                _ = reply.send(outcome);
            }
        }
    }

    async fn write_batch(
        &self,
        tenant: &TenantId,
        changes: &[Change],
    ) -> Result<Vec<Result<Outcome, StatusError>>, StatusError> {
        let apply = |document: &mut FindingsDocument| {
            let now_ms = self.now_ms();
            let outcomes: Vec<_> = changes.iter().map(|change| document.apply_change(change, now_ms)).collect();
            if self.must_take_over(tenant, document) {
                document.owner = Some(Owner::succeed(document.owner.as_ref(), self.deps.peers.own_name(), now_ms));
            }
            // Remove in 0.10.0: a member of 0.8.0 needs the sentences of an incident, and would drop its figures.
            if self.deps.peers.has_previous_member() {
                for stored in &mut document.findings {
                    stored.finding.write_summary();
                }
            }
            Ok(outcomes)
        };
        let (mut document, outcomes) = self.store.change(tenant, apply).await?;
        if self.must_move_ended(tenant, &document) {
            match Box::pin(self.store.move_ended(tenant, &document)).await {
                Ok(smaller) => document = smaller,
                Err(error) => warn!(%tenant, %error, "cannot move ended findings to the history; will retry"),
            }
        }
        self.announce_change(tenant);
        let retained = self.without_expired(tenant, document);
        // A receipt has no news for the receivers, and an Alertmanager would get all alerts once more.
        if changes.iter().all(|change| matches!(change, Change::Receipt(_))) {
            self.remember(tenant, &retained);
        } else {
            self.publish(tenant, &retained).await;
        }
        Ok(outcomes)
    }

    /// A tenant that has never had anything to send needs no owner in its document.
    pub(crate) fn must_take_over(&self, tenant: &TenantId, document: &FindingsDocument) -> bool {
        let is_foreign = |owner: &Owner| owner.name != self.deps.peers.own_name();
        (self.deps.owns)(tenant) && document.owner.as_ref().map_or(!document.has_nothing_to_tell(), is_foreign)
    }

    pub(super) fn must_move_ended(&self, tenant: &TenantId, document: &FindingsDocument) -> bool {
        // Remove in 0.10.0: a member of 0.8.0 would neither list the history nor erase it.
        let may_move = (self.deps.owns)(tenant) && !self.deps.peers.has_previous_member();
        may_move && !history::list_due(&document.findings, self.now_ms()).is_empty()
    }
}
